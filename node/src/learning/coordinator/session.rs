//! One session of a run, on the coordinator's side. The coordinator sees only sums.
//!
//! The reachable domains read their users and agree on masks. Then they answer round after round. The session ends
//! when all rounds are done or a domain is lost.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, NodeId};
use bailiwick_learning::{
    ItemNumbering, ItemSupport, LearningError, PopulationStats, PrivacyBudget, TrainingRun,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::circle_command::Action;
use bailiwick_proto::store::{LearningPhase, PrivacySpent, SpendPrivacy};

use super::parties::{RoundSum, SessionParties};
use crate::learning::coordinator::participant_client::{ParticipantError, RoundWork, SessionSetup};
use crate::learning::coordinator::run::RunCoordinator;
use crate::learning::learner::draw_random_id;
use crate::learning::participant::domain::TrainingSession;
use crate::learning::{Census, RoundAttempt};

/// Number of sessions that a domain waits for the rest of its circle. Then it goes on alone.
const LONE_SESSIONS_MAX: u32 = 10;
/// Maximum number of failures of a domain without a finished round. Then the domain is left out.
const FAILURES_MAX: u32 = 3;
/// Number of progress reports in a run.
const PROGRESS_REPORTS_PER_RUN: u32 = 20;
/// Number of stretches of a run. Each has at most one checkpoint, and its sums are announced together.
const CHECKPOINTS_PER_RUN: u32 = 10;

/// The reason why a session ended early.
pub(crate) enum SessionError {
    /// A participant was lost. Another session may succeed.
    ParticipantLost(ParticipantError),
    /// This node can't read its users or its packs at the moment.
    NotReady(Failure),
    /// The circle has too few people. Their number stays out of `control`.
    TooFewPeople,
    /// The run can't continue.
    Failed(Failure),
}

impl From<ParticipantError> for SessionError {
    fn from(error: ParticipantError) -> Self {
        Self::ParticipantLost(error)
    }
}

impl From<Failure> for SessionError {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<LearningError> for SessionError {
    fn from(error: LearningError) -> Self {
        match error {
            LearningError::TooFewContributors { .. } => Self::TooFewPeople,
            _ => Self::Failed(Failure::new(error.kind(), error.to_string())),
        }
    }
}

impl RunCoordinator {
    /// Chooses the node that represents each domain of the circle. The coordinator's own domain gets this node. Any
    /// other gets a connected node, and another one after each failure.
    fn select_participants(&self) -> BTreeMap<DomainId, NodeId> {
        let view = self.learning.control.view();
        let mut participants = BTreeMap::new();
        for domain in self.terms.circle.domains() {
            let failures = self.failures.get(domain).copied().unwrap_or_default();
            let own = domain == self.learning.domain();
            let nodes = view.nodes.keys();
            let mut nodes: Vec<&NodeId> = nodes
                .filter(|node| node.domain == *domain)
                .filter(|name| own || self.learning.mesh.is_connected(name))
                .collect();
            if own {
                nodes = vec![&self.learning.node];
            }
            let at = usize::try_from(failures).ok().and_then(|at| at.checked_rem(nodes.len()));
            let node = at.and_then(|at| nodes.get(at));
            if let Some(node) = node
                && (own || failures < FAILURES_MAX)
            {
                participants.insert(domain.clone(), (*node).clone());
            }
        }
        participants
    }

    /// Runs one session, for as many rounds as its participants last.
    pub(crate) async fn run_session(&mut self) -> Result<(), SessionError> {
        let participants = self.select_participants();
        let is_left_alone = participants.len() == 1 && self.terms.circle.domains().len() > 1;
        if is_left_alone && self.stalled_sessions < LONE_SESSIONS_MAX {
            self.failures.clear();
            return Ok(self
                .wait_to_retry("the other domains of the circle can't be reached")
                .await?);
        }
        self.spend_privacy_budget().await?;
        self.run.attempts += u32::from(self.item_support_min.is_some());
        self.run.domains = participants.keys().map(ToString::to_string).collect();
        let setup = self.prepare_session(participants)?;
        let mut parties = SessionParties::connect(&self.learning, &setup).await?;
        if self.item_support_min.is_none() {
            return self.drop_rare_items(parties).await;
        }
        if self.training.is_none() {
            self.begin_training(&mut parties).await?;
        }
        self.report_progress(LearningPhase::Running, "").await;
        while self.run_round(&mut parties).await? {}
        parties.finish();
        Ok(())
    }

    /// Records the privacy cost of the coming sums, before any of them is requested. The first time these are all
    /// sums of the run. Later each sum that was requested in vain costs one more.
    async fn spend_privacy_budget(&mut self) -> Result<(), Failure> {
        let sums = self.budget.unpaid(self.sums_left());
        if sums == 0 {
            return Ok(());
        }
        let budget = self.options.budget;
        let spent = PrivacySpent {
            rho: budget.map(|budget| budget.cost_of_sums(self.options.sum_count(), sums).0),
            delta: budget.map_or(0.0, PrivacyBudget::delta),
            ..PrivacySpent::default()
        };
        let spend = SpendPrivacy { run: self.run.run.clone(), spent: Some(spent) };
        self.propose_until_accepted(Action::SpendPrivacy(spend)).await?;
        self.budget.record_payment(sums);
        Ok(())
    }

    /// Proposes a change until the control group accepts it. The run waits for that.
    pub(super) async fn propose_until_accepted(&mut self, change: Action) -> Result<(), Failure> {
        while let Err(failure) = self.learning.propose_action(change.clone()).await {
            if failure.kind == ErrorKind::Refused {
                return Err(failure);
            }
            self.wait_to_retry(&failure.message).await?;
        }
        Ok(())
    }

    /// Number of sums that the run still needs. Without noise the ledger has one entry for all of them.
    fn sums_left(&self) -> u64 {
        let sums = self.options.sum_count();
        let training = self.training.as_ref();
        match self.options.budget {
            None => 1,
            Some(_) => sums.saturating_sub(training.map_or(0, |t| t.progress().0 + 1)).into(),
        }
    }

    /// Counts the next sum as requested. With noise, `control` first learns of a whole stretch of sums. The next
    /// coordinator can't know which of them were answered, so it pays for them again.
    async fn reserve_next_sum(&mut self) -> Result<(), Failure> {
        if self.options.budget.is_none() {
            return Ok(());
        }
        if let Some(most) = self.budget.next_announcement(self.checkpoint_interval().into()) {
            self.run.asked = most;
            self.propose_until_accepted(self.progress_change()).await?;
            self.budget.record_announcement(most);
        }
        self.budget.record_request();
        Ok(())
    }

    fn checkpoint_interval(&self) -> u32 {
        (self.options.rounds / CHECKPOINTS_PER_RUN).max(1)
    }

    /// Returns whether a checkpoint is due after the current round.
    fn checkpoint_is_due(&self) -> bool {
        let done = self.run.done.saturating_add(1);
        let far = done.saturating_sub(self.last_checkpoint_round) >= self.checkpoint_interval();
        far && done < self.options.rounds && self.learning.checkpoints.is_due(&self.run.run)
    }

    fn prepare_session(
        &self,
        participants: BTreeMap<DomainId, NodeId>,
    ) -> Result<SessionSetup, Failure> {
        let id = draw_random_id()?;
        Ok(SessionSetup {
            session: TrainingSession { id, run: self.run.clone(), participants },
            numbering: Arc::clone(&self.numbering),
            dimensions: self.options.dimensions,
            person_items_max: self.options.person_items_max,
        })
    }

    fn attempt_for_round(&self, round: u32) -> RoundAttempt {
        RoundAttempt { round, attempt: self.run.attempts }
    }

    /// Sums the users of each item, and keeps the items that reach the floor. The next session learns only these.
    async fn drop_rare_items(&mut self, mut parties: SessionParties) -> Result<(), SessionError> {
        let total = parties
            .sum_census(self.attempt_for_round(0), Census::ItemUsers, self.numbering.len())
            .await?;
        parties.finish();
        let support = ItemSupport::from_update(&total);
        let view = self.learning.circle_view();
        let users_min = view.law().meet_floors(&self.terms.circle).support.item_min;
        let items = (0..).zip(self.numbering.item_ids());
        let kept = items.filter(|(number, _)| support.is_supported(*number, users_min));
        self.numbering = Arc::new(ItemNumbering::new(kept.map(|(_, item)| item.clone()).collect()));
        self.item_support_min = Some(users_min);
        if self.numbering.is_empty() { Err(SessionError::TooFewPeople) } else { Ok(()) }
    }

    /// Sums the population of all domains, and starts the training.
    async fn begin_training(&mut self, parties: &mut SessionParties) -> Result<(), SessionError> {
        let at = self.attempt_for_round(0);
        self.reserve_next_sum().await?;
        let population =
            PopulationStats::from_update(&parties.sum_census(at, Census::Population, 0).await?);
        self.user_count = population.people;
        self.training = Some(TrainingRun::start(self.options, self.numbering.len(), population)?);
        Ok(())
    }

    /// Runs one round. Returns false if none was left.
    async fn run_round(&mut self, parties: &mut SessionParties) -> Result<bool, SessionError> {
        let Some(training) = &self.training else { return Ok(false) };
        let Some(round) = training.next_round() else { return Ok(false) };
        let (done, rounds) = training.progress();
        let at = self.attempt_for_round(done + 1);
        let model = Arc::new(training.model_for_round());
        let work = RoundWork { attempt: at, round, model, user_count: self.user_count };
        self.reserve_next_sum().await?;
        self.learning.check_run(&self.run)?;
        let shape = round.update_shape(self.numbering.len(), self.options.dimensions);
        let total = parties.sum_round(&self.learning, work, shape).await?;
        if !self.apply_sum(total).await? {
            return Ok(true);
        }
        self.failures.clear();
        self.stalled_sessions = 0;
        self.run.done = done + 1;
        if self.run.done.is_multiple_of((rounds / PROGRESS_REPORTS_PER_RUN).max(1)) {
            self.report_progress(LearningPhase::Running, "").await;
        }
        Ok(true)
    }

    /// Takes a training step by a sum. Returns false if the sum overflowed. The round must then be repeated with
    /// larger steps, and as a new attempt, since a mask serves once.
    async fn apply_sum(&mut self, total: RoundSum) -> Result<bool, SessionError> {
        let Some(mut training) = self.training.take() else { return Ok(false) };
        let checkpoint = self.checkpoint_is_due();
        let writer = Arc::clone(&self.learning);
        let numbering = Arc::clone(&self.numbering);
        let run = self.run.run.clone();
        let options = self.options;
        let stepped = self.learning.offload.call(move || {
            let step = || total.into_update().and_then(|total| training.apply_update(&total));
            let counts = writer.offload.block_on_background(step)?;
            if checkpoint
                && counts.is_ok()
                && let Err(error) = writer.checkpoints.write(&run, &options, &numbering, &training)
            {
                tracing::warn!(%error, "a checkpoint of learning was not written");
            }
            Ok((training, counts))
        });
        let broken = |error: std::io::Error| Failure::broken(error);
        let (training, counts) = stepped.await.map_err(broken)?.map_err(broken)?;
        if checkpoint && counts.is_ok() {
            (self.last_checkpoint_round, _) = training.progress();
        }
        self.training = Some(training);
        if counts == Err(LearningError::Overflow) {
            self.training.as_mut().map_or(Ok(()), TrainingRun::coarsen_quantization)?;
            self.run.attempts += 1;
            tracing::debug!(round = self.run.done, "a sum overflowed");
            return Ok(false);
        }
        let counts = counts?;
        let loss = counts.loss / counts.examples.max(1.0);
        tracing::debug!(done = self.run.done, people = counts.people, loss, "summed a round");
        Ok(true)
    }
}
