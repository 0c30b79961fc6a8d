//! The released popular items of a domain, and all that requests share of them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bailiwick_core::ids::ItemId;
use bailiwick_core::ranking::{ItemLookup as _, RowId, RowSet};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::kept::KeptValue;
use super::shared::SharedSlates;
use crate::catalog::CatalogView;

/// The age at which a cached list is computed again.
const CACHE_AGE_MAX: Duration = Duration::from_secs(1);
/// The same for a long list. It takes milliseconds to compute, and a few seconds of events hardly change it.
const LONG_LIST_AGE_MAX: Duration = Duration::from_secs(5);
const LONG_LIST_ITEMS_MIN: usize = 500;
/// The number of newest items among which exploration looks for candidates.
const EXPLORATION_ITEMS_MAX: usize = 2000;

/// Items with their weight, most popular first.
#[derive(Default)]
pub struct PopularItems {
    ranked: Vec<(ItemId, f64)>,
    /// The rows, by the catalog's revision.
    rows: KeptValue<u64, PopularRows>,
}

impl From<Vec<(ItemId, f64)>> for PopularItems {
    fn from(ranked: Vec<(ItemId, f64)>) -> Self {
        Self { ranked, rows: KeptValue::default() }
    }
}

impl PopularItems {
    pub(super) fn is_empty(&self) -> bool {
        self.ranked.is_empty()
    }

    pub(super) fn find_rows(&self, catalog: &CatalogView<'_>) -> Arc<PopularRows> {
        let top = self.ranked.first().map_or(1.0, |(_, weight)| weight.max(f64::MIN_POSITIVE));
        let to_row = |(item, weight): &(ItemId, f64)| {
            Some((catalog.find_stored_row(item)?, (weight / top).clamp(0.0, 1.0) as f32))
        };
        self.rows.get_or_derive(catalog.revision(), || PopularRows {
            ranked: self.ranked.iter().filter_map(to_row).collect(),
            ..PopularRows::default()
        })
    }
}

/// The popular items in one revision of the catalog.
#[derive(Default)]
pub(super) struct PopularRows {
    /// The rows with their scores, best first.
    pub(super) ranked: Vec<(RowId, f32)>,
    by_category: OnceLock<HashMap<String, Vec<RowId>>>,
    uncounted: OnceLock<Vec<RowId>>,
    /// The slates that rest on these rows.
    pub(super) slates: SharedSlates,
}

impl PopularRows {
    /// Returns the rows with each score times a share. The best one scores 1 again.
    pub(super) fn scale_rows(&self, share_of: impl Fn(RowId) -> f32) -> Self {
        let mut ranked: Vec<_> =
            self.ranked.iter().map(|&(row, score)| (row, score * share_of(row))).collect();
        ranked.retain(|(_, score)| *score > 0.0);
        ranked.sort_by(|a, b| b.1.total_cmp(&a.1));
        let best = ranked.first().map_or(1.0, |(_, score)| *score);
        for (_, score) in &mut ranked {
            *score /= best;
        }
        Self { ranked, ..Self::default() }
    }

    pub(super) fn list_rows(&self) -> impl Iterator<Item = RowId> {
        self.ranked.iter().map(|(row, _)| *row)
    }

    /// Returns the rows of a category, best first.
    pub(super) fn rows_in_category(&self, catalog: &CatalogView<'_>, category: &str) -> &[RowId] {
        let by_category = self.by_category.get_or_init(|| {
            let mut by_category = HashMap::<_, Vec<_>>::new();
            for row in self.list_rows() {
                for name in catalog.metadata(row).into_iter().flat_map(|item| &item.category) {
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

    /// Returns the items that exploration may insert: the newest ones without a released count. So no user's choice
    /// influences them.
    pub(super) fn uncounted_rows(&self, catalog: &CatalogView<'_>) -> &[RowId] {
        self.uncounted.get_or_init(|| {
            let counted = RowSet::from_iter(self.list_rows());
            let newest = catalog.newest_rows().take(EXPLORATION_ITEMS_MAX);
            let mut rows: Vec<_> = newest.filter(|row| !counted.contains(*row)).collect();
            // Row numbers differ between nodes. Sorted by date and id, the items have one order on all nodes. So a
            // repeated request draws the same items on any node.
            rows.sort_by_key(|row| {
                catalog.metadata(*row).map(|it| (Reverse(it.published.unwrap_or_default()), &it.id))
            });
            rows
        })
    }
}

/// A list with the time at which it was begun, and that of the domain's lists then.
type CachedList = (Instant, i64, Arc<PopularItems>);

/// A cache of the domain's popular items by `k_min`, with and without the rough counts.
#[derive(Default)]
pub struct PopularityCache {
    lists: Mutex<BTreeMap<(u32, bool), CachedList>>,
}

impl PopularityCache {
    /// Returns the list for a floor. It is computed when it is old, and when the domain's lists have another time. So
    /// counts are never older than the lists.
    pub fn get_or_compute(
        &self,
        k_min: u32,
        has_rough_counts: bool,
        lists_ms: i64,
        compute: impl FnOnce() -> Vec<(ItemId, f64)>,
    ) -> Arc<PopularItems> {
        let floor = (k_min, has_rough_counts);
        let began = Instant::now();
        if let Some((made, beside, list)) = self.lists.lock().get_mut(&floor)
            && *beside == lists_ms
        {
            let age = began.saturating_duration_since(*made);
            let is_long = list.ranked.len() >= LONG_LIST_ITEMS_MIN;
            let age_max = if is_long { LONG_LIST_AGE_MAX } else { CACHE_AGE_MAX };
            if age < age_max {
                return Arc::clone(list);
            }
            // While one request computes, the others use a list that has only just expired.
            if age < age_max + CACHE_AGE_MAX {
                *made = began;
            }
        }
        let list = Arc::new(PopularItems::from(compute()));
        let mut lists = self.lists.lock();
        if lists.get(&floor).is_none_or(|(made, ..)| *made <= began) {
            lists.insert(floor, (began, lists_ms, Arc::clone(&list)));
        }
        list
    }
}
