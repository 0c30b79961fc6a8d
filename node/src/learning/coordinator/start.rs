//! Starts runs: in all circles for an operator, or in this node's circle by the schedule.

use std::time::Duration;

use bailiwick_core::circles::LearningCircles;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_learning::CircleTerms;
use bailiwick_node_cluster::control::{default_options, is_automatic, is_training};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::circle_command::Action;
use bailiwick_proto::store::{LearningOptions, StartLearning};
use bailiwick_raft::types::LogVersion;

use super::schedule::{ScheduleWatch, TrainingStatus};
use crate::learning::FederatedLearning;
use crate::learning::circles::{CircleView, terms_to_proto};
use crate::learning::learner::draw_random_id;
use crate::learning::participant::terms::privacy_budget;

/// Returns whether a circle trains a run that a person started.
fn is_busy(view: &CircleView, terms: &CircleTerms) -> bool {
    let runs = terms.circle.domains().iter().filter_map(|domain| view.running_run(domain));
    runs.filter(|run| !is_automatic(run)).any(is_training)
}

impl FederatedLearning {
    /// Starts a run in each circle that has none but an automatic one. `asked` replaces the circles of the node's setting.
    pub(crate) async fn start_runs(
        &self,
        options: LearningOptions,
        asked: Option<&LearningCircles>,
        allowed_by: &str,
    ) -> Result<(), Failure> {
        self.control_group()?.require_log_version(LogVersion::CIRCLES)?;
        let can_stop = self.control_group()?.reader().log_version() >= LogVersion::EARLY_STOP;
        let options = LearningOptions { stops_early: options.stops_early && can_stop, ..options };
        let view = self.circle_view();
        let budget = privacy_budget(&options);
        let is_joint =
            asked.is_some_and(|named| named.circle_of(self.domain()).domains().len() > 1);
        if view.alone.is_some() && (is_joint || budget.is_some()) {
            return Err(Failure::unavailable(
                "this domain is cut off from the others; it can learn without `circles` and `epsilon`",
            ));
        }
        let plan = view.plan_circles(asked.or(self.settings.circles.as_ref()), budget);
        // A setting outlives changes of the law, so its circles may fall apart. But noise would then be spent in vain.
        if let Some((circle, refusal)) = plan.refusals.first()
            && (asked.is_some() || budget.is_some())
        {
            return Err(Failure::invalid_field(
                "circles",
                format!("{circle} may not learn together: {refusal}"),
            ));
        }
        let (own, others): (Vec<_>, Vec<_>) = plan
            .circles
            .iter()
            .filter(|terms| !is_busy(&view, terms))
            .partition(|terms| terms.circle.contains(self.domain()));
        if own.is_empty() || view.running_run(self.domain()).is_some_and(|run| !is_automatic(run)) {
            return Err(Failure::new(ErrorKind::Stale, "a run of learning is under way"));
        }
        // A client that sees this domain's run has seen the start of all others.
        for terms in others.into_iter().chain(own) {
            self.start_run(terms, options, allowed_by).await?;
        }
        Ok(())
    }

    async fn start_run(
        &self,
        terms: &CircleTerms,
        options: LearningOptions,
        allowed_by: &str,
    ) -> Result<(), Failure> {
        let run = draw_random_id()?.to_vec();
        let start =
            StartLearning { run, options: Some(options), terms: Some(terms_to_proto(terms)) };
        self.order.commit_action(Action::Start(start), allowed_by).await
    }

    /// Starts a run with the options of the latest one, if the schedule wants one on a node that began at `started_at`.
    pub(super) async fn start_scheduled_run(
        &self,
        watch: &mut ScheduleWatch,
        started_at: UnixMillis,
    ) -> Result<(), Failure> {
        let view = self.circle_view();
        let version = self.control_group()?.reader().log_version();
        let latest = view.latest_run(self.domain());
        if view.running_run(self.domain()).is_some() || version < LogVersion::CIRCLES {
            return Ok(());
        }
        let options = latest.and_then(|run| run.options).unwrap_or_else(default_options);
        let models = view.lawful_models(self.domain());
        let lists = self.lists_stamp().unwrap_or_default();
        let status = TrainingStatus {
            last_run_started: latest
                .filter(|run| !run.lacks_people)
                .map(|run| UnixMillis(run.started_ms)),
            has_budget: options.epsilon.is_some(),
            model_items: models.waiting.or(models.active).map(|model| model.items),
            catalog_items: u32::try_from(self.catalog.view().len()).unwrap_or(u32::MAX),
            interactions: (lists.trainable_users >= options.people_min)
                .then_some(lists.interactions),
        };
        let uptime =
            Duration::from_millis(u64::try_from(view.now.0 - started_at.0).unwrap_or_default());
        if !watch.is_due(self.settings.schedule, view.now, uptime, &status) {
            return Ok(());
        }
        let plan = view.plan_circles(self.settings.circles.as_ref(), None);
        let own = plan.circles.iter().find(|terms| terms.circle.contains(self.domain()));
        // A run with a budget in any domain of the circle is that operator's choice too.
        let is_free = |domain| {
            view.running_run(domain).is_none()
                && view
                    .latest_run(domain)
                    .is_none_or(|run| run.options.unwrap_or_default().epsilon.is_none())
        };
        let Some(terms) = own.filter(|terms| terms.circle.domains().iter().all(is_free)) else {
            return Ok(());
        };
        let options = LearningOptions {
            automatic: version >= LogVersion::AUTOMATIC_RUNS,
            stops_early: version >= LogVersion::EARLY_STOP
                && options.rounds == default_options().rounds,
            ..options
        };
        self.start_run(terms, options, "the schedule of learning").await?;
        watch.record_start(uptime);
        Ok(())
    }
}
