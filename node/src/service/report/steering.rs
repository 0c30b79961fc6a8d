//! Brings released counts back to the ranking: the shares of A/B tests, the debts to creators, and the clicks on explored
//! items.
//!
//! Each node computes them from the domain's counts, and only for the rows that use them. While a user shard can't be
//! read, the last values stay.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::policy::{PrivacyThresholds, Ratio};
use bailiwick_core::ranking::ItemTrial;
use bailiwick_core::report::{CreatorDebts, TrafficSplit};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_ranking::recommend::{ItemTrials, ReleasedExposure};
use bailiwick_node_users::read::read_test_state;
use bailiwick_node_users::{ReportChanges, TallyPeriod};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{ExposureKind, ListLabel, StoredShare, TestStateRecord};
use bailiwick_proto::validate::{NamedRow, RowKind};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::experiments::{RunningTest, collect_tests};
use super::exposure::{CreatorDues, RowArm, label_kind};
use super::read_cells;
use crate::config::RankingConfig;
use crate::service::EventService;
use crate::service::recommend::label::shorten_row_name;

/// A count reaches its own node's rankings after one interval, and those of other nodes after two.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
/// With very many creators, the pause grows so that reading takes a tenth of the time.
const PAUSE_PER_READ: u32 = 10;
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// The interval at which the attention of rows without `fair_attention` is stored.
const REPORTED_EXPOSURE_INTERVAL: Duration = Duration::from_secs(60);
/// A share that has moved is noted for the plot after this time.
const SHARE_NOTE_INTERVAL_MS: i64 = 10_000;

/// The values that one node has last computed.
#[derive(Default)]
pub(crate) struct TrafficAllocation {
    /// By the id of their test.
    splits: Mutex<BTreeMap<u32, Arc<TrafficSplit>>>,
    exposure: Mutex<Option<Arc<ExposureRelease>>>,
    /// With the time of the tables that they come from.
    pub(super) dues: Mutex<Option<(Option<i64>, Arc<CreatorDues>)>>,
}

/// The released exposure of all rows.
pub(in crate::service) struct ExposureRelease {
    trials: ItemTrials,
    debts: BTreeMap<RowArm, Arc<CreatorDebts>>,
}

impl ExposureRelease {
    /// Returns the part for one list. It is empty if the reader's packs ask for a higher threshold.
    pub(in crate::service) fn select_for(
        &self,
        label: &ListLabel,
        thresholds: PrivacyThresholds,
    ) -> ReleasedExposure<'_> {
        if thresholds.k_min > self.trials.k_min {
            return ReleasedExposure::default();
        }
        ReleasedExposure {
            item_trials: Some(&self.trials).filter(|trials| !trials.by_item.is_empty()),
            creator_debts: self.debts.get(&RowArm::from_label(label)),
        }
    }
}

impl TrafficAllocation {
    pub(in crate::service) fn find_split(&self, experiment: u32) -> Option<Arc<TrafficSplit>> {
        self.splits.lock().get(&experiment).cloned()
    }

    fn exposure(&self) -> Option<Arc<ExposureRelease>> {
        self.exposure.lock().clone()
    }
}

/// Returns the arms under which a row counts attention, each with its definition if it has one.
pub(super) fn list_row_arms<'a>(
    name: &str,
    row: Option<&'a NamedRow>,
) -> Vec<(RowArm, Option<&'a NamedRow>)> {
    let main = RowArm { row: shorten_row_name(name).to_owned(), ..RowArm::default() };
    let Some(test) = row.and_then(|row| row.experiment.as_deref()) else {
        return vec![(main, row)];
    };
    let main = RowArm { experiment: test.id, ..main };
    let control = RowArm { is_control: true, ..main.clone() };
    vec![(main, row), (control, Some(&test.control))]
}

impl EventService {
    /// Returns the exposure counts that this node has last released.
    pub(in crate::service) fn exposure_release(&self) -> Option<Arc<ExposureRelease>> {
        self.traffic_allocation.exposure()
    }

    pub(crate) async fn maintain_steering(self: Arc<Self>, settings: RankingConfig) {
        let unsent = &self.unsent_counts.exposure;
        let mut reported_at = Instant::now();
        loop {
            self.flush_exposure(&unsent.steering).await;
            if reported_at.elapsed() >= REPORTED_EXPOSURE_INTERVAL {
                reported_at = Instant::now();
                self.flush_exposure(&unsent.reported).await;
            }

            let began = Instant::now();
            let thresholds = self
                .context
                .policy
                .release_thresholds(PrivacyThresholds::default(), self.context.now());
            if let Err(failure) = self.refresh_splits(thresholds.k_min).await {
                tracing::debug!(%failure, "A/B tests keep their last shares");
            }
            if let Err(failure) = self.refresh_exposure(&settings, thresholds.k_min).await {
                tracing::debug!(%failure, "rankings keep the last exposure");
            }
            sleep((began.elapsed() * PAUSE_PER_READ).clamp(REFRESH_INTERVAL, PAUSE_MAX)).await;
        }
    }

    async fn refresh_splits(&self, k_min: u32) -> Result<(), Failure> {
        let mut running = RunningTest::list_all(&self.catalog.view());
        running.retain(|_, test| test.goal.is_some());
        self.traffic_allocation
            .splits
            .lock()
            .retain(|id, _| running.keys().any(|(_, own)| own == id));
        if running.is_empty() {
            return Ok(());
        }

        // The stored verdicts also apply while some counts are out of reach.
        let stored = read_cells(&self.users.shards.list(), TallyPeriod::Experiment).await;
        let has_counts = stored.is_ok();
        let mut tests = collect_tests(stored.unwrap_or_default(), k_min);
        let mut changes = Vec::new();
        for (name, test) in running {
            let (_, id) = name;
            let state = self.read_test_state(id).await?;
            let cells = tests.remove(&name).unwrap_or_default().cells;
            let Some(split) = test.split_traffic(&state, &cells, k_min) else { continue };
            if has_counts {
                changes.extend(self.build_state_change(id, &state, &split));
            }
            self.traffic_allocation.splits.lock().insert(id, Arc::new(split));
        }

        for test_states in changes.chunks(bailiwick_core::limits::EVENTS_MAX) {
            self.propose_tallies(0, ReportChanges { test_states, ..ReportChanges::default() })
                .await?;
        }
        Ok(())
    }

    pub(super) async fn read_test_state(
        &self,
        experiment: u32,
    ) -> Result<TestStateRecord, Failure> {
        self.users.shards.first().group.read(|rows| read_test_state(rows, experiment)).await
    }

    /// Returns the change that stores a split, if it has a new verdict or its share is due to be noted.
    fn build_state_change(
        &self,
        experiment: u32,
        state: &TestStateRecord,
        split: &TrafficSplit,
    ) -> Option<TestStateRecord> {
        let share = StoredShare {
            at_ms: self.context.now().0,
            control_share: split.control_share.to_thousandths(),
        };
        let change = TestStateRecord {
            experiment,
            winner: split.verdicts.winner.map(String::from),
            guarded_groups: split.verdicts.guarded_groups.iter().cloned().collect(),
            shares: vec![share],
            ..TestStateRecord::default()
        };
        let has_verdict =
            change.winner != state.winner || change.guarded_groups != state.guarded_groups;
        let is_due = state.shares.last().is_none_or(|last| {
            let has_moved = last.control_share != share.control_share;
            share.at_ms - last.at_ms >= if has_moved { SHARE_NOTE_INTERVAL_MS } else { DAY_MS }
        });
        (has_verdict || is_due).then_some(change)
    }

    async fn refresh_exposure(&self, settings: &RankingConfig, k_min: u32) -> Result<(), Failure> {
        let fair_arms = self.list_fair_arms(settings);
        let is_exploring = self.is_exploration_enabled(settings);
        if fair_arms.is_empty() && !is_exploring {
            *self.traffic_allocation.exposure.lock() = None;
            return Ok(());
        }

        let first = [self.users.shards.first()];
        let mut debts = BTreeMap::new();
        for arm in fair_arms {
            let counts = self.release_exposure(&first, &[arm.to_label()], k_min).await?;
            if let Some(row) = self.find_dues().await?.compare_attention(&counts) {
                debts.insert(arm, Arc::new(row.compute_debts(k_min)));
            }
        }

        let mut trials =
            ItemTrials { k_min, released_at: self.context.now(), ..ItemTrials::default() };
        if is_exploring {
            let showings =
                self.release_exposure(&first, &[label_kind(ExposureKind::Showings)], k_min).await?;
            let shards = self.users.shards.list();
            let clicks =
                self.release_exposure(&shards, &[label_kind(ExposureKind::Clicks)], k_min).await?;
            trials.total = ItemTrial {
                showings: showings.release_total().unwrap_or_default(),
                clicks: clicks.release_total(),
            };
            for (item, showings) in showings.by_subject {
                let clicks = clicks.by_subject.get(&item).copied();
                trials.by_item.insert(item, ItemTrial { showings, clicks });
            }
        }
        *self.traffic_allocation.exposure.lock() =
            Some(Arc::new(ExposureRelease { trials, debts }));
        Ok(())
    }

    fn list_fair_arms(&self, settings: &RankingConfig) -> Vec<RowArm> {
        let catalog = self.catalog.view();
        let rows = catalog.named_rows();
        let built_in = RowKind::list_names().filter(|name| !rows.contains_key(*name));
        let mut arms: Vec<_> = built_in.flat_map(|name| list_row_arms(name, None)).collect();
        arms.extend(rows.iter().flat_map(|(name, row)| list_row_arms(name, Some(row))));
        arms.retain(|(_, row)| {
            row.and_then(|row| row.objectives).unwrap_or(settings.objectives).has_fair_attention()
        });
        arms.into_iter().map(|(arm, _)| arm).collect()
    }

    /// Returns true if the node's settings or any row allow exploration.
    pub(in crate::service) fn is_exploration_enabled(&self, settings: &RankingConfig) -> bool {
        let catalog = self.catalog.view();
        let mut arms = catalog.named_rows().values().flat_map(NamedRow::list_arms);
        settings.exploration_share_max > Ratio::ZERO
            || arms.any(|arm| arm.exploration > Some(Ratio::ZERO))
    }
}
