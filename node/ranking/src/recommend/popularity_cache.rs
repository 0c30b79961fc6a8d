//! The cache of a domain's popular items. A request counts few counters itself, and a background task counts many.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::ItemId;
use bailiwick_core::policy::PrivacyThresholds;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::PopularItems;

/// The age at which a list is counted again.
const AGE_MAX: Duration = Duration::from_secs(1);
/// The same for a long list. A few seconds of events hardly change it.
const LONG_LIST_AGE_MAX: Duration = Duration::from_secs(5);
const LONG_LIST_ITEMS_MIN: usize = 500;
/// From this number of counters on, a count takes over a millisecond.
const COSTLY_COUNTERS_MIN: usize = 2000;
/// The time for which requests go on using a list that the background task should have replaced.
const OVERDUE_MAX: Duration = Duration::from_secs(5);
/// The background task keeps a list fresh for this long after its last use.
const IDLE_MAX: Duration = Duration::from_secs(600);

/// The result of counting the popular items.
#[derive(Default)]
pub struct PopularityCount {
    /// The released items with their weights. `None` on a node that lacks some user shards.
    pub items: Option<Vec<(ItemId, f64)>>,
    /// The number of counters of all user shards.
    pub counter_count: usize,
}

struct CachedList {
    thresholds: PrivacyThresholds,
    began: Instant,
    used_at: Instant,
    /// The time of the domain's item-to-item tables at the beginning. Counts must not stay older than those.
    lists_ms: i64,
    is_costly: bool,
    items: Arc<PopularItems>,
}

impl CachedList {
    fn age_max(&self) -> Duration {
        if self.items.count_leading() >= LONG_LIST_ITEMS_MIN { LONG_LIST_AGE_MAX } else { AGE_MAX }
    }

    fn is_due(&self, lists_ms: i64) -> bool {
        self.lists_ms != lists_ms || self.began.elapsed() >= self.age_max()
    }

    fn can_serve(&self, lists_ms: i64) -> bool {
        if self.is_costly {
            self.began.elapsed() < self.age_max() + OVERDUE_MAX
        } else {
            !self.is_due(lists_ms)
        }
    }
}

/// The domain's popular items by their privacy thresholds.
#[derive(Default)]
pub struct PopularityCache {
    lists: Mutex<Vec<CachedList>>,
}

impl PopularityCache {
    /// Returns the items for a request. `lists_ms` is the time of the domain's item-to-item tables.
    pub fn get_or_count(
        &self,
        thresholds: PrivacyThresholds,
        lists_ms: i64,
        count: impl FnOnce() -> PopularityCount,
    ) -> Arc<PopularItems> {
        if let Some(cached) = self.lists.lock().iter_mut().find(|it| it.thresholds == thresholds) {
            cached.used_at = Instant::now();
            if cached.can_serve(lists_ms) {
                return Arc::clone(&cached.items);
            }
        }
        self.recount(thresholds, lists_ms, count)
    }

    /// Returns the thresholds whose items the background task must count again.
    pub fn list_due(&self, lists_ms: i64) -> Vec<PrivacyThresholds> {
        let lists = self.lists.lock();
        let in_use = lists.iter().filter(|it| it.is_costly && it.used_at.elapsed() < IDLE_MAX);
        in_use.filter(|it| it.is_due(lists_ms)).map(|it| it.thresholds).collect()
    }

    /// Counts the items for some thresholds, and keeps them unless a later count has ended first.
    pub fn recount(
        &self,
        thresholds: PrivacyThresholds,
        lists_ms: i64,
        count: impl FnOnce() -> PopularityCount,
    ) -> Arc<PopularItems> {
        let began = Instant::now();
        let PopularityCount { items, counter_count } = count();
        let items = Arc::new(PopularItems::new(items, thresholds));
        let fresh = CachedList {
            thresholds,
            began,
            used_at: began,
            lists_ms,
            is_costly: counter_count >= COSTLY_COUNTERS_MIN,
            items: Arc::clone(&items),
        };

        let mut lists = self.lists.lock();
        match lists.iter_mut().find(|it| it.thresholds == thresholds) {
            Some(cached) if cached.began > began => {}
            Some(cached) => *cached = CachedList { used_at: cached.used_at, ..fresh },
            None => lists.push(fresh),
        }
        items
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::advance;

    use super::*;

    /// Makes a request, and returns whether it had to count.
    fn has_counted(cache: &PopularityCache, lists_ms: i64, counter_count: usize) -> bool {
        let has_counted = Cell::new(false);
        cache.get_or_count(PrivacyThresholds::default(), lists_ms, || {
            has_counted.set(true);
            PopularityCount { items: None, counter_count }
        });
        has_counted.get()
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_counts_few_counters_itself() {
        let cache = PopularityCache::default();
        assert_eq!(
            [0, 0, 1].map(|lists_ms| has_counted(&cache, lists_ms, 10)),
            [true, false, true]
        );
        advance(AGE_MAX).await;
        assert!(cache.list_due(1).is_empty() && has_counted(&cache, 1, 10));
    }

    #[tokio::test(start_paused = true)]
    async fn many_counters_are_left_to_the_background_task() {
        let cache = PopularityCache::default();
        assert!(has_counted(&cache, 0, COSTLY_COUNTERS_MIN));
        assert_eq!([0, 1].map(|lists_ms| cache.list_due(lists_ms).len()), [0, 1]);
        advance(AGE_MAX).await;
        assert!(!has_counted(&cache, 1, COSTLY_COUNTERS_MIN));
        assert_eq!(cache.list_due(0).len(), 1);

        advance(IDLE_MAX).await;
        assert!(cache.list_due(0).is_empty() && has_counted(&cache, 0, COSTLY_COUNTERS_MIN));
    }
}
