//! The released popular items of a domain, summed over all its users groups.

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

/// A cache of the domain's popular items by `k_min`. Each list is computed at most once a second.
#[derive(Default)]
pub struct PopularityCache {
    lists: Mutex<BTreeMap<u32, (Instant, PopularItems)>>,
}

impl PopularityCache {
    /// Returns the list for `k_min`. `groups` returns what each users group releases at that `k_min`.
    ///
    /// Each user is in one group only, so the groups' counts add up. Each group holds back counts below
    /// `k_min`, which only makes the sum stricter.
    pub fn get_or_compute(
        &self,
        k_min: u32,
        groups: impl FnOnce() -> Vec<Vec<(ItemId, f64)>>,
    ) -> PopularItems {
        let mut lists = self.lists.lock();
        let now = Instant::now();
        match lists.get(&k_min) {
            Some((made, list)) if now.duration_since(*made) < CACHE_AGE_MAX => list.clone(),
            _ => {
                let list = Arc::new(merge_groups(groups()));
                lists.insert(k_min, (now, Arc::clone(&list)));
                list
            }
        }
    }
}

fn merge_groups(groups: Vec<Vec<(ItemId, f64)>>) -> Vec<(ItemId, f64)> {
    let mut sum: BTreeMap<ItemId, f64> = BTreeMap::new();
    for (item, weight) in groups.into_iter().flatten() {
        *sum.entry(item).or_default() += weight;
    }
    let mut list: Vec<(ItemId, f64)> = sum.into_iter().collect();
    list.sort_by(|a, b| b.1.total_cmp(&a.1).then_with(|| a.0.cmp(&b.0)));
    list
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_add_up() {
        let id = |text: &str| ItemId::new(text).unwrap();
        let list = PopularityCache::default().get_or_compute(20, || {
            vec![vec![(id("a"), 2.0), (id("b"), 1.5)], vec![(id("b"), 1.0)]]
        });
        assert_eq!(*list, [(id("b"), 2.5), (id("a"), 2.0)]);
    }
}
