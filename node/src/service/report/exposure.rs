//! Counts what results have shown: the attention for creators in each row, and the draws of exploration.
//!
//! Counts are kept by month, and this month and the last are read. A count is released once `k_min` people stand behind it
//! in one of them. Sensitive items are never counted.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::ItemId;
use bailiwick_core::limits;
use bailiwick_core::ranking::{ItemLookup as _, RankingResult};
use bailiwick_core::report::{CreatorExposure, RowExposure, day_to_month, position_to_attention};
use bailiwick_core::rng::{CounterRng, hash_text};
use bailiwick_node_ranking::catalog::CatalogView;
use bailiwick_node_users::ReportChanges;
use bailiwick_node_users::read::{StoredExposure, read_exposure};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{ExposureChange, ExposureKind, ExposureLabel, ListLabel};
use parking_lot::Mutex;

use crate::service::{EventService, UserShard};

const ATTENTION_PARTS: f64 = 1000.0;
/// A `log_id` names its explored items by a hash below this, which takes two bytes.
const SHORT_HASHES: u64 = 1 << 14;

/// The creators and the explored items of one result.
#[derive(Default)]
pub(in crate::service) struct ResultExposure {
    /// The hash of each item's creator, with the item's attention in thousandths.
    creators: Vec<(u64, u64)>,
    explored: Vec<u64>,
    has_fair_attention: bool,
}

impl ResultExposure {
    pub(in crate::service) fn from_ranking(
        ranking: &RankingResult,
        catalog: &CatalogView<'_>,
        has_fair_attention: bool,
    ) -> Self {
        let find_counted = |row| catalog.metadata(row).filter(|item| !item.is_sensitive);
        let mut creators = Vec::new();
        for (position, item) in (1..).zip(&ranking.items) {
            if let Some(creator) = find_counted(item.index).and_then(|it| it.creator.as_deref()) {
                let attention = ATTENTION_PARTS * position_to_attention(position);
                creators.push((hash_text(creator), attention as u64));
            }
        }
        let explored = ranking.explored_items.iter().filter_map(|drawn| find_counted(drawn.index));
        let explored = explored.map(|item| item.id.stable_hash()).collect();
        Self { creators, explored, has_fair_attention }
    }

    /// Returns the explored items as a `log_id` carries them.
    pub(in crate::service) fn explored_hashes(&self) -> Vec<u32> {
        self.explored.iter().map(|hash| (hash % SHORT_HASHES) as u32).collect()
    }
}

/// Returns whether exploration has drawn an item into the list with this label.
pub(in crate::service) fn is_explored(label: &ListLabel, item: &ItemId) -> bool {
    label.explored.contains(&((item.stable_hash() % SHORT_HASHES) as u32))
}

/// A person has another bit for each subject, so the stored bits don't show what one person saw or opened.
fn hash_person(person: u64, subject: u64) -> u64 {
    CounterRng::new(person).draw_u64(subject)
}

/// Returns the change for a click on an explored item.
pub(in crate::service) fn build_click(
    label: &ListLabel,
    item: &ItemId,
    person: u64,
) -> ExposureChange {
    let subject = item.stable_hash();
    ExposureChange {
        month: *day_to_month(label.day).start(),
        label: Some(label_kind(ExposureKind::Clicks)),
        subject,
        count: 1,
        people: vec![hash_person(person, subject) as u32],
    }
}

pub(super) fn label_kind(kind: ExposureKind) -> ExposureLabel {
    ExposureLabel { kind: kind.into(), ..ExposureLabel::default() }
}

/// The name under which a row counts attention. Each arm of an A/B test has its own.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::service) struct RowArm {
    pub(super) row: String,
    /// 0 without a test.
    pub(super) experiment: u32,
    pub(super) is_control: bool,
}

impl RowArm {
    pub(in crate::service) fn from_label(label: &ListLabel) -> Self {
        Self { row: label.row.clone(), experiment: label.experiment, is_control: label.is_control }
    }

    pub(super) fn to_label(&self) -> ExposureLabel {
        let Self { row, experiment, is_control } = self.clone();
        ExposureLabel { kind: ExposureKind::Attention.into(), row, experiment, is_control }
    }
}

/// Counts by month, by the arm whose attention they are, and by subject. Showings have no arm.
type ExposureCounts = BTreeMap<(u32, Option<RowArm>), BTreeMap<u64, StoredExposure>>;

/// The exposure that the domain does not have yet.
#[derive(Default)]
pub(super) struct UnsentExposure {
    /// The counts that rankings wait for.
    pub(super) steering: Mutex<ExposureCounts>,
    /// The counts that only reports read. They wait longer, so that one write stands for many results.
    pub(super) reported: Mutex<ExposureCounts>,
}

impl UnsentExposure {
    pub(super) fn count_result(&self, label: &ListLabel, exposure: &ResultExposure, person: u64) {
        let month = *day_to_month(label.day).start();
        let add_count = |counts: &mut BTreeMap<u64, StoredExposure>, subject, count| {
            let own = counts.entry(subject).or_default();
            own.count += count;
            own.people.add_person(hash_person(person, subject));
        };
        if !exposure.creators.is_empty() {
            let unsent = if exposure.has_fair_attention { &self.steering } else { &self.reported };
            let mut unsent = unsent.lock();
            let counts = unsent.entry((month, Some(RowArm::from_label(label)))).or_default();
            for &(creator, attention) in &exposure.creators {
                add_count(counts, creator, attention);
            }
        }
        for &item in &exposure.explored {
            add_count(self.steering.lock().entry((month, None)).or_default(), item, 1);
        }
    }
}

/// The counts of one kind, by the hash of their subject.
#[derive(Default)]
pub(super) struct ReleasedCounts {
    /// The counts that have `k_min` people.
    pub(super) by_subject: BTreeMap<u64, u64>,
    /// The sum with all other counts.
    total: u64,
}

impl ReleasedCounts {
    /// Returns the sum of all counts, once one of them shows that `k_min` people stand behind it.
    pub(super) fn release_total(&self) -> Option<u64> {
        (!self.by_subject.is_empty()).then_some(self.total)
    }
}

/// Each creator of the catalog with its share of all users. It is empty until some creator's item has a released count.
#[derive(Default)]
pub(super) struct CreatorDues(Vec<(String, f64)>);

impl CreatorDues {
    fn from_catalog(catalog: &CatalogView<'_>) -> Self {
        let Some(served) = catalog.served_lists() else { return Self::default() };
        let mut users_by_creator = BTreeMap::<&str, u64>::new();
        for (row, item) in catalog.iter_items().filter(|(_, item)| !item.is_sensitive) {
            if let Some(creator) = &item.creator {
                let users =
                    served.index_to_number(row).map_or(0, |it| served.lists.count_users(it));
                *users_by_creator.entry(creator).or_default() += u64::from(users);
            }
        }
        let all: u64 = users_by_creator.values().sum();
        if all == 0 {
            return Self::default();
        }
        let to_due = |(name, users): (&str, u64)| (name.to_owned(), users as f64 / all as f64);
        Self(users_by_creator.into_iter().map(to_due).collect())
    }

    /// Returns `None` without dues, or while no creator's attention is released.
    pub(super) fn compare_attention(&self, counts: &ReleasedCounts) -> Option<RowExposure<'_>> {
        let total = counts.release_total().filter(|_| !self.0.is_empty())?;
        let to_attention = |count: &u64| *count as f64 / ATTENTION_PARTS;
        let creators = self.0.iter().map(|(creator, due_share)| CreatorExposure {
            creator,
            due_share: *due_share,
            attention: counts.by_subject.get(&hash_text(creator)).map(to_attention),
        });
        Some(RowExposure { creators: creators.collect(), attention: to_attention(&total) })
    }
}

impl EventService {
    /// Proposes each count once. After an unknown outcome, a second try could count it twice.
    pub(super) async fn flush_exposure(&self, unsent: &Mutex<ExposureCounts>) {
        let counts = std::mem::take(&mut *unsent.lock());
        let mut changes = Vec::new();
        for ((month, arm), by_subject) in counts {
            let label =
                arm.map_or_else(|| label_kind(ExposureKind::Showings), |arm| arm.to_label());
            for (subject, StoredExposure { count, people }) in by_subject {
                let label = Some(label.clone());
                changes.push(ExposureChange {
                    month,
                    label,
                    subject,
                    count,
                    people: people.list_bits(),
                });
            }
        }
        for exposures in changes.chunks(limits::EVENTS_MAX) {
            let changes = ReportChanges { exposures, ..ReportChanges::default() };
            if let Err(failure) = self.propose_tallies(0, changes).await {
                tracing::debug!(%failure, "some exposure is not counted");
                return;
            }
        }
    }

    /// Adds up the counts under some labels in some groups, and applies the threshold.
    pub(super) async fn release_exposure(
        &self,
        shards: &[UserShard],
        labels: &[ExposureLabel],
        k_min: u32,
    ) -> Result<ReleasedCounts, Failure> {
        let this_month = *day_to_month(self.today()).start();
        let last_month = *day_to_month(this_month.saturating_sub(1)).start();
        let mut sums = BTreeMap::<u64, (u64, bool)>::new();
        // A person has other bits in each month, so the months can't join their people.
        for month in [last_month, this_month] {
            for (subject, own) in read_month(shards, labels, month).await? {
                let (count, is_released) = sums.entry(subject).or_default();
                *count += own.count;
                *is_released |= own.people.count_people() >= k_min;
            }
        }

        let mut released = ReleasedCounts::default();
        for (subject, (count, is_released)) in sums {
            released.total += count;
            if is_released {
                released.by_subject.insert(subject, count);
            }
        }
        Ok(released)
    }

    /// Returns the dues by the served item-to-item tables, whose counts of users don't fade.
    pub(super) async fn find_dues(&self) -> Result<Arc<CreatorDues>, Failure> {
        let built_ms = self.catalog.view().served_lists().map(|lists| lists.stamp.built_ms);
        if let Some((_, dues)) =
            self.traffic_allocation.dues.lock().as_ref().filter(|it| it.0 == built_ms)
        {
            return Ok(Arc::clone(dues));
        }
        let catalog = Arc::clone(&self.catalog);
        let dues = self.offload.call(move || catalog.scan(CreatorDues::from_catalog)).await;
        let dues =
            Arc::new(dues.map_err(|error| Failure::new(ErrorKind::Broken, error.to_string()))?);
        *self.traffic_allocation.dues.lock() = Some((built_ms, Arc::clone(&dues)));
        Ok(dues)
    }

    /// Returns the misplaced share of the attention in some arms together, in whole hundredths.
    pub(super) async fn measure_misplaced(
        &self,
        arms: &[RowArm],
        k_min: u32,
    ) -> Result<Option<f64>, Failure> {
        let labels: Vec<_> = arms.iter().map(RowArm::to_label).collect();
        let counts = self.release_exposure(&[self.users.shards.first()], &labels, k_min).await?;
        if counts.by_subject.is_empty() {
            return Ok(None);
        }
        let dues = self.find_dues().await?;
        Ok(dues
            .compare_attention(&counts)
            .map(|row| (100.0 * row.measure_misplaced()).round() / 100.0))
    }
}

async fn read_month(
    shards: &[UserShard],
    labels: &[ExposureLabel],
    month: u32,
) -> Result<BTreeMap<u64, StoredExposure>, Failure> {
    let mut sums = BTreeMap::<u64, StoredExposure>::new();
    for shard in shards {
        for label in labels {
            let read = |rows| async move { Ok(read_exposure(&rows, month, label)?) };
            for (subject, stored) in shard.group.scan(read).await? {
                let sum = sums.entry(subject).or_default();
                sum.count += stored.count;
                sum.people.add_people(&stored.people);
            }
        }
    }
    Ok(sums)
}
