//! The released popular items of a domain, and all that requests share of them.
//!
//! The first thousand follow the counters within seconds. The others are read from the domain's lists, when a filter or
//! a category needs them.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bailiwick_core::ids::ItemId;
use bailiwick_core::limits::LEADING_POPULAR_ITEMS_MAX;
use bailiwick_core::policy::CountFloors;
use bailiwick_core::ranking::{ExplorationCandidate, ItemLookup as _, RowId};
use bailiwick_learning::PopularItem;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::exploration::CandidatesBasis;
use super::kept::KeptValue;
use super::shared::SharedSlates;
use crate::catalog::CatalogView;

/// The age at which a cached list is computed again.
const CACHE_AGE_MAX: Duration = Duration::from_secs(1);
/// The same for a long list. It takes milliseconds to compute, and a few seconds of events hardly change it.
const LONG_LIST_AGE_MAX: Duration = Duration::from_secs(5);
const LONG_LIST_ITEMS_MIN: usize = 500;

/// The popular items under one floor.
#[derive(Default)]
pub struct PopularItems {
    /// The leading items of the counters with their weights, the heaviest first.
    counted: Vec<(ItemId, f64)>,
    listed: ListedAccess,
    /// The rows, by the catalog's revision.
    rows: KeptValue<u64, PopularRows>,
}

/// The counts that may be taken from the served lists. The default takes none.
#[derive(Clone, Copy, Default)]
struct ListedAccess {
    /// The users with which any item counts. `None` if the counters have told all such items.
    users_min: Option<u32>,
    /// The request's floor. If the lists keep it, all items count that are not sensitive.
    floors: Option<CountFloors>,
}

impl ListedAccess {
    fn can_use(self, catalog: &CatalogView<'_>, row: RowId, count: &PopularItem) -> bool {
        let lists = self.floors.zip(catalog.served_lists());
        self.users_min.is_some_and(|users_min| count.users >= users_min)
            // An item may have become sensitive since the lists were built.
            || lists.is_some_and(|(floors, it)| it.lists.has_floor(floors.for_ordinary_items()))
                && !catalog.is_sensitive(row)
    }

    fn list_weights(self, catalog: &CatalogView<'_>) -> impl Iterator<Item = (RowId, f64)> {
        catalog.served_lists().into_iter().flat_map(move |served| {
            served.lists.popular.as_slice().iter().filter_map(move |count| {
                let row = served.number_to_row(count.item)?;
                self.can_use(catalog, row, count).then_some((row, count.weight))
            })
        })
    }

    fn find_weight(self, catalog: &CatalogView<'_>, row: RowId) -> Option<f64> {
        let served = catalog.served_lists()?;
        let count = served.lists.popular.find(served.row_to_number(row)?)?;
        self.can_use(catalog, row, count).then_some(count.weight)
    }

    fn find_added_weight(self, catalog: &CatalogView<'_>, row: RowId) -> Option<f64> {
        let served = catalog.served_lists()?;
        let count = served.lists.popular.find(served.row_to_number(row)?)?;
        (count.users >= self.floors?.k_min).then_some(count.added_weight)
    }
}

impl From<Vec<(ItemId, f64)>> for PopularItems {
    /// Creates popular items that are these alone.
    fn from(counted: Vec<(ItemId, f64)>) -> Self {
        Self { counted, ..Self::default() }
    }
}

impl PopularItems {
    /// Creates the popular items of the counters and of the lists. `counted` is `None` on a node that lacks some groups.
    pub fn new(counted: Option<Vec<(ItemId, f64)>>, floors: CountFloors) -> Self {
        let are_all = counted.as_ref().is_some_and(|it| it.len() < LEADING_POPULAR_ITEMS_MAX);
        let users_min = (!are_all).then_some(floors.k_min);
        let listed = ListedAccess { users_min, floors: Some(floors) };
        Self { listed, ..Self::from(counted.unwrap_or_default()) }
    }

    pub(super) fn find_rows(&self, catalog: &CatalogView<'_>) -> Arc<PopularRows> {
        self.rows.get_or_derive(catalog.revision(), || {
            // An item may have counters under several ids.
            let mut weights = Vec::with_capacity(self.counted.len());
            let mut places = HashMap::with_capacity(self.counted.len());
            for (item, weight) in &self.counted {
                let Some(row) = catalog.find_stored_row(item) else { continue };
                let place = *places.entry(row).or_insert_with(|| {
                    let added = self.listed.find_added_weight(catalog, row).unwrap_or_default();
                    weights.push((row, added));
                    weights.len() - 1
                });
                if let Some((_, sum)) = weights.get_mut(place) {
                    *sum += weight;
                }
            }
            for (_, sum) in &mut weights {
                *sum = sum.max(0.0);
            }
            let counted_len = weights.len();
            weights.extend(self.listed.list_weights(catalog).take(LEADING_POPULAR_ITEMS_MAX));
            let has_more = weights.len() - counted_len == LEADING_POPULAR_ITEMS_MAX;
            PopularRows::from_weights(weights, has_more.then_some(self.listed))
        })
    }
}

/// The popular items in one revision of the catalog. The best one scores 1.
#[derive(Default)]
pub(super) struct PopularRows {
    /// The leading rows with their scores, best first.
    leading: Vec<(RowId, f32)>,
    /// The same, ascending by row.
    scores: Vec<(RowId, f32)>,
    /// The weight that scores 1.
    unit: f64,
    /// The way to the other rows, if the lists have more.
    further: Option<ListedAccess>,
    by_category: OnceLock<HashMap<String, Vec<RowId>>>,
    /// The items that exploration may draw.
    pub(super) exploration: KeptValue<CandidatesBasis, Arc<[ExplorationCandidate]>>,
    /// The slates that rest on these rows.
    pub(super) slates: SharedSlates,
}

impl PopularRows {
    /// Creates the rows from their weights. Of two weights of one row, the first counts.
    fn from_weights(mut weights: Vec<(RowId, f64)>, further: Option<ListedAccess>) -> Self {
        let mut seen = HashSet::with_capacity(weights.len());
        weights.retain(|(row, _)| seen.insert(*row));
        weights.sort_by(|a, b| b.1.total_cmp(&a.1));
        let unit = weights.first().map_or(1.0, |(_, best)| best.max(f64::MIN_POSITIVE));
        let leading: Vec<_> =
            weights.into_iter().map(|(row, weight)| (row, (weight / unit) as f32)).collect();
        let mut scores = leading.clone();
        scores.sort_unstable_by_key(|(row, _)| *row);
        Self { leading, scores, unit, further, ..Self::default() }
    }

    /// Returns the leading rows with each score times a share. The best one scores 1 again.
    pub(super) fn scale_rows(&self, share_of: impl Fn(RowId) -> f32) -> Self {
        let scaled = self.leading.iter().map(|&(row, score)| (row, (score * share_of(row)).into()));
        Self::from_weights(scaled.filter(|(_, weight)| *weight > 0.0).collect(), None)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.leading.is_empty()
    }

    fn find_leading(&self, row: RowId) -> Option<f32> {
        let place = self.scores.binary_search_by_key(&row, |(own, _)| *own).ok()?;
        self.scores.get(place).map(|(_, score)| *score)
    }

    /// Returns the score of a row that has a released count.
    pub(super) fn score(&self, catalog: &CatalogView<'_>, row: RowId) -> Option<f32> {
        self.find_leading(row)
            .or_else(|| Some((self.further?.find_weight(catalog, row)? / self.unit) as f32))
    }

    /// Returns the rows that `may_pass` accepts, best first.
    pub(super) fn list_rows(
        &self,
        catalog: &CatalogView<'_>,
        may_pass: impl Fn(RowId) -> bool + Copy,
    ) -> impl Iterator<Item = RowId> {
        let further = self.further.into_iter().flat_map(|listed| listed.list_weights(catalog));
        let further = further.map(|(row, _)| row);
        let leading = self.leading.iter().map(|(row, _)| *row).filter(move |row| may_pass(*row));
        leading
            .chain(further.filter(move |row| may_pass(*row) && self.find_leading(*row).is_none()))
    }

    /// Sorts the rows that follow the leading ones, best first. Those without a count keep their sequence.
    pub(super) fn sort_further_rows<'r>(
        &self,
        catalog: &CatalogView<'_>,
        rows: impl Iterator<Item = RowId> + 'r,
    ) -> Box<dyn Iterator<Item = RowId> + 'r> {
        if self.further.is_none() {
            return Box::new(rows);
        }
        let mut rows: Vec<_> = rows.collect();
        // The bits of positive numbers sort as the numbers do.
        rows.sort_by_cached_key(|row| Reverse(self.score(catalog, *row).map(f32::to_bits)));
        Box::new(rows.into_iter())
    }

    /// Returns the leading rows of a category, best first.
    pub(super) fn rows_in_category(&self, catalog: &CatalogView<'_>, category: &str) -> &[RowId] {
        let by_category = self.by_category.get_or_init(|| {
            let mut by_category = HashMap::<_, Vec<_>>::new();
            for &(row, _) in &self.leading {
                for name in
                    catalog.metadata(row).into_iter().flat_map(|item| item.list_categories())
                {
                    by_category.entry(name.clone()).or_default().push(row);
                }
            }
            for rows in by_category.values_mut() {
                rows.dedup();
            }
            by_category
        });
        by_category.get(category).map_or(&[], Vec::as_slice)
    }
}

struct CachedList {
    floors: CountFloors,
    began: Instant,
    /// The time of the domain's lists at the beginning.
    lists_ms: i64,
    items: Arc<PopularItems>,
}

/// A cache of the domain's popular items by their floors.
#[derive(Default)]
pub struct PopularityCache {
    lists: Mutex<Vec<CachedList>>,
}

impl PopularityCache {
    /// Returns the items for some floors. They are counted when they are old, and when the domain's lists have another
    /// time. So counts are never older than the lists.
    pub fn get_or_compute(
        &self,
        floors: CountFloors,
        lists_ms: i64,
        count: impl FnOnce() -> Option<Vec<(ItemId, f64)>>,
    ) -> Arc<PopularItems> {
        let began = Instant::now();
        if let Some(cached) = self.lists.lock().iter_mut().find(|it| it.floors == floors)
            && cached.lists_ms == lists_ms
        {
            let age = began.saturating_duration_since(cached.began);
            let is_long = cached.items.counted.len() >= LONG_LIST_ITEMS_MIN;
            let age_max = if is_long { LONG_LIST_AGE_MAX } else { CACHE_AGE_MAX };
            if age < age_max {
                return Arc::clone(&cached.items);
            }
            // While one request computes, the others use a list that has only just expired.
            if age < age_max + CACHE_AGE_MAX {
                cached.began = began;
            }
        }
        let items = Arc::new(PopularItems::new(count(), floors));
        let mut lists = self.lists.lock();
        lists.retain(|other| other.floors != floors || other.began > began);
        if lists.iter().all(|other| other.floors != floors) {
            lists.push(CachedList { floors, began, lists_ms, items: Arc::clone(&items) });
        }
        items
    }
}
