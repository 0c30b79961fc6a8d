//! The released popular items of a domain, as requests read them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::ItemId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The age at which a cached list is computed again.
const CACHE_AGE_MAX: Duration = Duration::from_secs(1);

/// Items with their weight, most popular first.
pub type PopularItems = Arc<Vec<(ItemId, f64)>>;

/// A list with the time at which it was made, and that of the domain's lists then.
type CachedList = (Instant, i64, PopularItems);

/// A cache of the domain's popular items by `k_min`, with and without the rough counts.
#[derive(Default)]
pub struct PopularityCache {
    lists: Mutex<BTreeMap<(u32, bool), CachedList>>,
}

impl PopularityCache {
    /// Returns the list for a floor. It is computed once a second, and when the domain's lists have another time. So
    /// counts are never older than the lists.
    pub fn get_or_compute(
        &self,
        floor: (u32, bool),
        lists_ms: i64,
        compute: impl FnOnce() -> Vec<(ItemId, f64)>,
    ) -> PopularItems {
        let mut lists = self.lists.lock();
        match lists.get(&floor) {
            Some((made, beside, list)) if made.elapsed() < CACHE_AGE_MAX && *beside == lists_ms => {
                list.clone()
            }
            _ => {
                let list = Arc::new(compute());
                lists.insert(floor, (Instant::now(), lists_ms, Arc::clone(&list)));
                list
            }
        }
    }
}
