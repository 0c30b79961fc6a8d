//! The coordinator of a run, inside its circle. It leads from the items to a finished model.
//!
//! A run consists of sessions (`session.rs`). A session ends when a domain is lost. The next one begins at the
//! unfinished round, with the domains that can be reached then.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::{DomainId, GroupId};
use bailiwick_core::policy::SupportFloor;
use bailiwick_learning::{CircleTerms, ItemNumbering, ScoreWeights, TrainingOptions, TrainingRun};
use bailiwick_node_ranking::models::ModelFile;
use bailiwick_node_users::read::CountScope;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::circle_command::Action;
use bailiwick_proto::store::{
    LearningPhase, LearningRun, ModelBlend, ModelManifest, ModelOrigin, NoteLearning,
};
use tokio::time::sleep;

use super::session::SessionError;
use crate::learning::checkpoint::LoadedCheckpoint;
use crate::learning::circles::terms_from_proto;
use crate::learning::coordinator::participant_client::ParticipantError;
use crate::learning::coordinator::privacy_budget::BudgetTracker;
use crate::learning::learner::{CALL_TIMEOUT, FederatedLearning};
use crate::learning::training_options;

/// Time between two sessions of a run.
const SESSION_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum number of sessions in a row without a finished round.
const STALLED_SESSIONS_MAX: u32 = 30;

/// Coordinates a run to its end.
pub(crate) async fn coordinate_run(learning: &Arc<FederatedLearning>, run: LearningRun) {
    let mut coordinator = RunCoordinator::new(Arc::clone(learning), run);
    if let Err(failure) = coordinator.run().await {
        tracing::warn!(%failure, "a run of learning failed");
        coordinator.report_progress(LearningPhase::Failed, &failure.message).await;
    }
}

/// The state of a run in progress.
pub(crate) struct RunCoordinator {
    pub(crate) learning: Arc<FederatedLearning>,
    pub(crate) run: LearningRun,
    pub(crate) terms: CircleTerms,
    pub(crate) options: TrainingOptions,
    pub(crate) numbering: Arc<ItemNumbering>,
    /// The floor that the numbered items are known to reach. `None` until their users are counted.
    pub(crate) item_support_min: Option<u32>,
    pub(crate) user_count: u64,
    pub(crate) training: Option<TrainingRun>,
    /// Failures of each domain since the last finished round.
    pub(crate) failures: BTreeMap<DomainId, u32>,
    pub(crate) stalled_sessions: u32,
    /// Tracks the sums that the run has paid for.
    pub(crate) budget: BudgetTracker,
    /// The round of the latest checkpoint.
    pub(crate) last_checkpoint_round: u32,
}

pub(crate) fn count_to_u32(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}

impl RunCoordinator {
    fn new(learning: Arc<FederatedLearning>, run: LearningRun) -> Self {
        let options = training_options(&run);
        let ledger = learning.control.view().learning_of(learning.domain()).privacy.clone();
        let budget = BudgetTracker::restore(&options, &ledger.unwrap_or_default(), &run);
        Self {
            terms: terms_from_proto(run.terms.as_ref()),
            learning,
            // Rounds of an earlier coordinator count only if its checkpoint has them.
            run: LearningRun { done: 0, ..run },
            options,
            numbering: Arc::default(),
            // Noise hides a user better than any floor.
            item_support_min: options.budget.map(|_| u32::MAX),
            user_count: 0,
            training: None,
            failures: BTreeMap::new(),
            stalled_sessions: 0,
            budget,
            last_checkpoint_round: 0,
        }
    }

    /// Leads the run from the items to a finished model.
    async fn run(&mut self) -> Result<(), Failure> {
        if !self.resume().await {
            self.number_items().await?;
        }
        while self.training.as_ref().is_none_or(|training| training.next_round().is_some()) {
            match self.run_session().await {
                Ok(()) => {}
                Err(SessionError::Failed(failure)) => return Err(failure),
                Err(SessionError::NotReady(failure)) => {
                    self.wait_to_retry(&failure.message).await?
                }
                Err(SessionError::TooFewPeople) => {
                    self.run.lacks_people = true;
                    // Other domains read the attempts, which would tell which of two counts was too small.
                    self.run.attempts = 0;
                    return Err(Failure::new(ErrorKind::Unavailable, self.describe_lack().await));
                }
                Err(SessionError::ParticipantLost(lost)) => {
                    self.handle_lost_participant(lost).await?
                }
            }
        }
        self.publish_model().await
    }

    /// Says what a circle with too few people lacks. A run's record keeps 200 characters.
    async fn describe_lack(&self) -> String {
        let circle = &self.terms.circle;
        let least = self.options.people_min;
        let shards = self.learning.shards.list();
        let groups =
            self.learning.collect_counts(&shards, CountScope::All).await.unwrap_or_default();
        let has_unlinked_events = groups
            .into_iter()
            .flat_map(|group| group.items)
            .any(|(_, count)| count.unlinked_users + count.former_users > 0);
        let floor = self.learning.domain_floors().support.item_min;
        let remedy = if has_unlinked_events {
            "events without consent teach only counts and pairs of orders; send consent, or import it as a column".into()
        } else {
            format!("an item needs {floor} adults; record or import more events")
        };
        format!("{circle} has fewer than {least} people with two items to learn from: {remedy}")
    }

    /// Resumes at the last coordinator's checkpoint. Returns false if there is none, or if it can't be used.
    async fn resume(&mut self) -> bool {
        let LoadedCheckpoint { numbering, training } =
            match self.learning.load_checkpoint(&self.run, self.options).await {
                Ok(Some(found)) => found,
                Ok(None) => return false,
                Err(failure) => {
                    tracing::warn!(%failure, "the run starts over without its checkpoint");
                    return false;
                }
            };
        self.run.done = training.progress().0;
        self.last_checkpoint_round = self.run.done;
        // A checkpoint of an earlier release has all items.
        let has_floor = numbering.len() < self.run.items as usize;
        self.item_support_min.get_or_insert(if has_floor {
            SupportFloor::default().item_min
        } else {
            0
        });
        self.user_count = training.population().people;
        self.numbering = Arc::new(numbering);
        self.training = Some(training);
        tracing::info!(done = self.run.done, "the run resumes at its checkpoint");
        true
    }

    async fn handle_lost_participant(&mut self, lost: ParticipantError) -> Result<(), Failure> {
        tracing::info!(%lost, "a domain was lost, a new session begins");
        *self.failures.entry(lost.domain.clone()).or_default() += 1;
        self.wait_to_retry(&lost.to_string()).await
    }

    /// Waits before the next session. Gives up after too many sessions without a finished round.
    pub(crate) async fn wait_to_retry(&mut self, why: &str) -> Result<(), Failure> {
        self.stalled_sessions += 1;
        if self.stalled_sessions > STALLED_SESSIONS_MAX {
            return Err(Failure::new(ErrorKind::Unavailable, format!("given up: {why}")));
        }
        self.report_progress(LearningPhase::Running, why).await;
        sleep(SESSION_RETRY_DELAY).await;
        Ok(())
    }

    /// Fixes the items of the run and their numbers.
    async fn number_items(&mut self) -> Result<(), Failure> {
        // The leader of the catalog group may have been lost together with the last coordinator.
        while let Err(failure) = self.confirm_catalog().await {
            self.wait_to_retry(&failure.message).await?;
        }
        let (ids, revision) = {
            let view = self.learning.catalog.view();
            let ids = view.iter_items().map(|(_, facts)| facts.id.clone());
            let ids: Vec<_> = ids.filter(|id| !view.is_replaced(id)).collect();
            (ids, view.applied_index())
        };
        self.numbering = Arc::new(ItemNumbering::new(ids));
        if self.numbering.is_empty() {
            return Err(Failure::new(ErrorKind::NotFound, "the catalog has no items to learn"));
        }
        self.run.items = count_to_u32(self.numbering.len());
        self.run.item_revision = revision;
        Ok(())
    }

    async fn confirm_catalog(&self) -> Result<(), Failure> {
        if let Some(catalog) = self.learning.groups.get(&GroupId::Catalog(0))
            && !self.learning.order.leases.is_alone()
        {
            catalog.read_barrier(CALL_TIMEOUT).await?;
        }
        Ok(())
    }

    /// Records the run's progress in the control group. If this fails, the run still goes on.
    pub(crate) async fn report_progress(&mut self, phase: LearningPhase, why: &str) {
        self.run.phase = phase.into();
        self.run.why = why.chars().take(200).collect();
        if let Err(failure) = self.learning.propose_action(self.progress_change()).await {
            tracing::debug!(%failure, "the run's progress was not recorded");
        }
    }

    /// The change that records the run's progress in the control group.
    pub(crate) fn progress_change(&self) -> Action {
        Action::NoteProgress(NoteLearning { run: Some(self.run.clone()) })
    }

    /// Writes the model, and hands it to the domains of the circle for their reviews.
    async fn publish_model(&mut self) -> Result<(), Failure> {
        let Some(training) = self.training.take() else { return Ok(()) };
        let manifest = ModelManifest {
            items: self.run.items,
            learned_ms: (self.learning.clock)().0,
            people: self.user_count,
            rounds: training.progress().0,
            run: self.run.run.clone(),
            domains: self.run.domains.clone(),
            terms: self.run.terms.clone(),
            ..ModelManifest::default()
        };
        let numbering = Arc::clone(&self.numbering);
        // The items reached the floor with the users of all domains.
        let is_whole = self.options.budget.is_some()
            || self.run.domains.len() == self.terms.circle.domains().len();
        let item_support_min = if is_whole { self.item_support_min.unwrap_or_default() } else { 0 };
        let written = self.learning.run_blocking(move |learning| {
            let model = training.into_model();
            let ScoreWeights { embedding: pooled, together: lists, texts } = ScoreWeights::DEFAULT;
            let blend = Some(ModelBlend { pooled, lists, texts, ..ModelBlend::default() });
            let origin = ModelOrigin { terms: manifest.terms.clone(), blend, item_support_min };
            let dimensions = count_to_u32(model.dimensions());
            let file = ModelFile { origin, ..ModelFile::new((*numbering).clone(), model) };
            let bytes = learning
                .block_on_background(|| file.with_index())?
                .map_err(Failure::broken)?
                .encode();
            let sha256 = sha256_of(&bytes).to_vec();
            let length = bytes.len() as u64;
            learning.models.expect_file(&manifest.run, &sha256);
            learning.models.put(&sha256, &bytes).map_err(Failure::broken)?;
            Ok(ModelManifest { sha256, length, dimensions, ..manifest })
        });
        let manifest = written.await?;
        while let Err(failure) = self.learning.offer_model(&manifest).await {
            self.wait_to_retry(&failure.message).await?;
        }
        self.propose_until_accepted(Action::Finish(manifest)).await
    }
}
