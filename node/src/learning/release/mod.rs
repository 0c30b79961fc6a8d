//! The way of a model into service and out of it. One node of each domain decides, by the domain's own users.
//!
//! ```text
//! finished ── review on probes ──> active ── watched on new events for a week ──> withdrawn, if it falls behind
//!                 └─ worse ──> waiting ── a person releases it ──> active
//! ```

mod cards;
mod evaluation;

use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::clock::steady_ticks;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::DAY_MS;
use bailiwick_node_cluster::control::is_running;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::circle_command::Action;
use bailiwick_proto::store::{AdoptModel, LearningRun, ModelManifest, StopRun, WithdrawModel};
use tokio::time::sleep;

use self::evaluation::TestItems;
use super::FederatedLearning;
use super::learner::CALL_TIMEOUT;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// The number of failed reviews after which a domain gives a model up.
const REVIEW_FAILURES_MAX: u32 = 60;
/// The time for which a newly served model is compared with the one before.
const WATCH_MS: i64 = 7 * DAY_MS;

/// Background task that reviews, watches and withdraws the models of this node's domain, while the node leads it.
pub async fn supervise_models(learning: Arc<FederatedLearning>) {
    let mut supervisor =
        ModelSupervisor { learning, review_failures: 0, watched_at: UnixMillis(0) };
    let mut ticks = steady_ticks(CHECK_INTERVAL);
    loop {
        ticks.tick().await;
        if supervisor.learning.leads_domain()
            && supervisor.learning.require_lease().is_ok()
            && let Err(failure) = supervisor.take_step().await
        {
            tracing::warn!(%failure, "the domain's models could not be reviewed");
            sleep(RETRY_DELAY).await;
        }
    }
}

struct ModelSupervisor {
    learning: Arc<FederatedLearning>,
    review_failures: u32,
    watched_at: UnixMillis,
}

impl ModelSupervisor {
    async fn take_step(&mut self) -> Result<(), Failure> {
        let view = self.learning.circle_view();
        let own = self.learning.domain().clone();
        let forbidden = view.list_forbidden_models(&own).next().cloned();
        if let Some(model) = forbidden {
            let notice = format!(
                "a model of {} was deleted, because their packs don't reach {own}",
                model.domains.join("+")
            );
            return self.withdraw_model(&model, notice).await;
        }
        match view.latest_run(&own).filter(|run| is_running(run)) {
            Some(run) => self.follow_run(run).await,
            None => self.watch_active_model().await,
        }
    }

    /// Reviews the run's model when it is finished. Ends a run that the domain may not or can't complete.
    async fn follow_run(&mut self, run: &LearningRun) -> Result<(), Failure> {
        let outcome = match (self.learning.check_run(run), &run.candidate) {
            (Ok(()), Some(candidate)) => self.review_model(candidate).await,
            (checked, _) => checked,
        };
        self.review_failures = if outcome.is_ok() { 0 } else { self.review_failures + 1 };
        match outcome {
            Err(failure)
                if failure.kind == ErrorKind::Refused
                    || self.review_failures > REVIEW_FAILURES_MAX =>
            {
                let why = failure.message.chars().take(128).collect();
                self.learning
                    .propose_action(Action::Stop(StopRun { run: run.run.clone(), why }))
                    .await
            }
            outcome => outcome,
        }
    }

    async fn review_model(&self, candidate: &ModelManifest) -> Result<(), Failure> {
        let learning = &self.learning;
        // A model from before circles has learned the probes, and must go in any case.
        let served = learning
            .circle_view()
            .lawful_models(learning.domain())
            .active
            .filter(|model| model.terms.is_some());
        let comparison =
            learning.compare_models(candidate, served.as_ref(), TestItems::Probes).await?;
        let waits =
            comparison.groups.iter().any(|group| group.clear_loss > learning.settings.loss_max);
        let card = learning.write_card(candidate, served.as_ref(), comparison).await?;
        if waits {
            tracing::warn!(
                "a new model is worse than the served one and waits; see `bailiwick learn status`"
            );
        }
        let adopt = AdoptModel {
            run: candidate.run.clone(),
            card_sha256: card.sha256.to_vec(),
            card_length: card.length,
            waits,
        };
        learning.propose_action(Action::Adopt(adopt)).await
    }

    /// Brings the model before back, if it finds the users' newest items better than the active one.
    async fn watch_active_model(&mut self) -> Result<(), Failure> {
        let learning = &self.learning;
        let view = self.learning.circle_view();
        let models = view.lawful_models(learning.domain());
        let (Some(active), Some(before)) = (&models.active, models.before.last()) else {
            return Ok(());
        };
        let rested_ms = view.now.0.saturating_sub(self.watched_at.0.max(active.released_ms));
        let is_due = u128::try_from(rested_ms)
            .is_ok_and(|ms| ms >= learning.settings.watch_interval.as_millis());
        if !is_due
            || view.now.0.saturating_sub(active.released_ms) > WATCH_MS
            || before.terms.is_none()
        {
            return Ok(());
        }
        let since = UnixMillis(active.learned_ms.max(before.learned_ms));
        let groups =
            learning.compare_models(active, Some(before), TestItems::Since(since)).await?.groups;
        // A person who released a worse model has accepted that much.
        let card = learning.load_card(active).await.unwrap_or_default();
        let accepted = if active.released_by.is_empty() {
            0.0
        } else {
            card.groups.iter().map(|group| group.clear_loss).fold(0.0, f64::max)
        };
        if groups.iter().any(|group| group.clear_loss > accepted + learning.settings.loss_max) {
            // An operator may have changed the model during the comparison.
            learning.order.confirm_view(CALL_TIMEOUT).await?;
            if learning.circle_view().lawful_models(learning.domain()) == models {
                self.withdraw_model(
                    active,
                    "the model before is back, because the newer one was worse on new events"
                        .into(),
                )
                .await?;
            }
        }
        self.watched_at = view.now;
        Ok(())
    }

    async fn withdraw_model(&self, model: &ModelManifest, notice: String) -> Result<(), Failure> {
        tracing::warn!(notice, "a model is withdrawn");
        self.learning
            .propose_action(Action::Withdraw(WithdrawModel {
                sha256: model.sha256.clone(),
                notice,
            }))
            .await
    }
}
