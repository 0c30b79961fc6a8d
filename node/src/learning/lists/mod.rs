//! Keeps the lists of this domain up to date. The node that leads the domain builds them, and the others fetch them.
//!
//! ```text
//! each users group ── histories, counters ──> builder ── SharedLists, pinned ──> the domain's other nodes
//! ```

mod build;
mod held_back;
mod quality;
mod transfer;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bailiwick_base::clock::steady_ticks;
use bailiwick_core::policy::PrivacyThresholds;
use bailiwick_node_cluster::control::is_running;
use bailiwick_node_ranking::models::ServedLists;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::ListsStamp;
use futures::future::try_join_all;
use tokio::time::Instant;

use self::build::ListsDraft;
pub(super) use self::transfer::{decode_lists, encode_lists};
use super::FederatedLearning;
use super::sharing::ModelReview;
use crate::shards::UserShard;

/// A build counts as at least this long when the pause after it is chosen.
const BUILD_TIME_MIN: Duration = Duration::from_millis(250);
/// The longest pause between two builds while events arrive.
const PAUSE_MAX: Duration = Duration::from_secs(120);
/// Lists are rebuilt at this age even without events. Users who may no longer be learned from are then in none.
const LISTS_AGE_MAX: Duration = Duration::from_secs(600);
/// The blends are learned again at this age, or when the interactions have grown by half.
const BLENDS_AGE_MAX: Duration = Duration::from_secs(3600);
/// A node builds its own lists if the leading node gives none for this long. That one may run an earlier release.
const SILENCE_MAX: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Background task that builds or fetches the lists.
pub async fn maintain_lists(learning: Arc<FederatedLearning>) {
    let mut ticks = steady_ticks(learning.pause_after(Duration::ZERO) / 5);
    let mut builder = ListsBuilder::default();
    let mut fetched_at = Instant::now();
    loop {
        ticks.tick().await;
        if !learning.leads_domain() {
            learning.withdraw_release();
            match learning.fetch_lists().await {
                Ok(()) => {
                    (builder, fetched_at) = (ListsBuilder::from_served(&learning), Instant::now())
                }
                Err(failure) => tracing::debug!(%failure, "the lists were not fetched"),
            }
            if fetched_at.elapsed() < SILENCE_MAX {
                continue;
            }
        }
        let is_wanted = learning.are_lists_wanted.swap(false, Ordering::Relaxed);
        let mut built = builder.build_if_due(&learning, is_wanted).await;
        // One build follows the other, because each holds all histories in memory.
        if built.is_ok() {
            built = learning.renew_release(is_wanted).await;
        }
        if let Err(failure) = built {
            tracing::warn!(%failure, "the lists could not be built");
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

/// The terms of a build. When they change, the lists are built at once, and the blends are learned again.
#[derive(Clone, PartialEq)]
struct BuildTerms {
    /// The latest run that has ended, with its model in service.
    run: Vec<u8>,
    model: Option<Vec<u8>>,
    thresholds: PrivacyThresholds,
    /// The run of each release that another domain has sent.
    received_runs: BTreeMap<String, Vec<u8>>,
    received_model: Vec<u8>,
}

/// The state of all that a build reads.
#[derive(PartialEq)]
struct SourcePositions {
    /// The log index of each user shard.
    users: BTreeMap<String, u64>,
    /// No list depends on price or stock, so their changes don't count.
    catalog_changes: usize,
}

struct LatestBuild {
    positions: SourcePositions,
    ended_at: Instant,
    pause: Duration,
}

impl LatestBuild {
    /// Returns whether the next build can wait. `is_wanted` ends the pause, if anything has changed.
    fn is_resting(&self, positions: &SourcePositions, is_wanted: bool) -> bool {
        if self.positions == *positions {
            self.ended_at.elapsed() < LISTS_AGE_MAX
        } else {
            !is_wanted && self.ended_at.elapsed() < self.pause
        }
    }
}

impl FederatedLearning {
    /// Adds the blends and the quality to a draft. Recent blends stay, unless the data have grown by half.
    fn finish_lists(
        &self,
        mut draft: ListsDraft,
        are_blends_recent: bool,
    ) -> Result<ServedLists, Failure> {
        let ListsStamp { interactions, blends_interactions, .. } = draft.lists.stamp;
        // Orders without consent are no interactions, but their pairs choose blends too.
        let interactions = interactions + draft.lists.lists.orders.count_pairs() as u64;
        if !are_blends_recent || interactions > blends_interactions * 3 / 2 {
            draft.lists.blends = self.learn_blends(&mut draft)?;
            let stamp = &mut draft.lists.stamp;
            stamp.blends_ms = stamp.built_ms;
            stamp.blends_interactions = interactions;
            stamp.quality = None;
        }
        self.update_quality(draft)
    }
}

/// Decides when this node builds.
#[derive(Default)]
struct ListsBuilder {
    latest: Option<LatestBuild>,
    /// The terms of the served lists.
    terms: Option<BuildTerms>,
    review: ModelReview,
}

impl ListsBuilder {
    /// Goes on from fetched lists. So the blends, and with them the order of items, stay when the lead moves.
    fn from_served(learning: &FederatedLearning) -> Self {
        let served = learning.lists_stamp().unwrap_or_default();
        let terms = Some(learning.read_build_terms(&served))
            .filter(|it| it.run == served.run && it.received_runs == served.received_runs);
        Self { terms, ..Self::default() }
    }

    async fn build_if_due(
        &mut self,
        learning: &Arc<FederatedLearning>,
        is_wanted: bool,
    ) -> Result<(), Failure> {
        if learning.require_lease().is_err() {
            return Ok(());
        }
        let served = learning.lists_stamp().unwrap_or_default();
        // A release that arrives during the review must not count as served by this build.
        let terms = learning.read_build_terms(&served);
        learning.review_received_models(&mut self.review).await?;
        let terms = BuildTerms { received_model: learning.read_chosen_model(), ..terms };
        let shards = learning.shards.list();
        try_join_all(shards.iter().map(|shard| shard.group.open()).collect::<Vec<_>>()).await?;
        let positions = SourcePositions {
            users: read_positions(&shards),
            catalog_changes: learning.catalog.view().change_count(),
        };
        let has_same_terms = self.terms.as_ref() == Some(&terms);
        let is_resting =
            self.latest.as_ref().is_some_and(|it| it.is_resting(&positions, is_wanted));
        if has_same_terms && is_resting {
            return Ok(());
        }
        let built_ms = (learning.clock)().0.max(served.built_ms + 1);
        let shards = learning.confirm_users().await?;
        let stamp = ListsStamp {
            built_ms,
            run: terms.run.clone(),
            received_runs: terms.received_runs.clone(),
            received_model: terms.received_model.clone(),
            positions: read_positions(&shards),
            ..served
        };
        let blends_age = Duration::from_millis(built_ms.abs_diff(stamp.blends_ms));
        let are_blends_recent = has_same_terms && blends_age < BLENDS_AGE_MAX;
        let began = Instant::now();
        let thresholds = terms.thresholds;
        let draft = learning.draft_lists(shards, thresholds, stamp).await?;
        let pause = learning.pause_after(began.elapsed());
        let finished = learning.run_blocking(move |it| it.finish_lists(draft, are_blends_recent));
        learning.serve_lists(finished.await?).await?;
        self.terms = Some(terms);
        self.latest = Some(LatestBuild { positions, ended_at: Instant::now(), pause });
        Ok(())
    }
}

impl FederatedLearning {
    /// Returns the state that the served lists were built from.
    pub(crate) fn lists_stamp(&self) -> Option<ListsStamp> {
        self.catalog.view().served_lists().map(|lists| lists.stamp.clone())
    }

    /// Returns whether the served lists are as new as these log indexes. If not, the builder skips its pause.
    pub(crate) fn hurry_lists(&self, indexes: &BTreeMap<String, u64>) -> bool {
        let are_new = self.find_counted_positions().is_some_and(|positions| {
            positions.iter().all(|(group, index)| Some(index) >= indexes.get(group))
        });
        self.are_lists_wanted.store(!are_new, Ordering::Relaxed);
        are_new
    }

    /// Returns the strictest floors among the packs of this domain.
    pub(crate) fn domain_floors(&self) -> PrivacyThresholds {
        self.policy.release_thresholds(PrivacyThresholds::default(), (self.clock)())
    }

    fn pause_after(&self, build_time: Duration) -> Duration {
        build_time.max(BUILD_TIME_MIN).div_f64(self.settings.lists_share).min(PAUSE_MAX)
    }

    fn read_build_terms(&self, served: &ListsStamp) -> BuildTerms {
        let view = self.circle_view();
        let model = self.models.served_hash();
        let is_in_service =
            view.lawful_models(self.domain()).active.map(|active| active.sha256) == model;
        let ended = view.latest_run(self.domain()).filter(|run| !is_running(run) && is_in_service);
        let run = ended.map_or(&served.run, |run| &run.run).clone();
        BuildTerms {
            run,
            model,
            thresholds: self.domain_floors(),
            received_runs: self.list_received_runs(),
            received_model: self.read_chosen_model(),
        }
    }
}

/// Returns the log index that the rows of each group include.
fn read_positions(shards: &[UserShard]) -> BTreeMap<String, u64> {
    shards.iter().map(|it| (it.group.id().to_string(), it.group.reader().applied_index())).collect()
}
