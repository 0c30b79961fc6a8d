//! The holders of the users who asked lately. A call that goes straight to a holder needs no forward.
//!
//! A hint only orders the nodes of this domain. So a wrong one, or a collision of two hashes, costs one forward, whose
//! answer replaces the hint.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::VerifiedToken;
use bailiwick_proto::holder_hint::HolderHint;
use bailiwick_proto::routes::CallEffect;
use lru::LruCache;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::topology::UpstreamNode;

/// About 15 MB with short names of nodes.
const HINTS_MAX: usize = 100_000;
const HINT_LIFE: Duration = Duration::from_secs(600);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(5);
/// A read leaves the preferred holder if it costs this many seconds more than another: it is far away, or busy.
const EXTRA_COST_S_MAX: f64 = 0.005;

/// The hash of a user's id under a random key of this process.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct HintKey(u64);

struct StoredHint {
    hint: HolderHint,
    stored_at: Instant,
}

/// The hints of this domain's nodes, in memory.
pub(crate) struct HintCache {
    hasher: RandomState,
    /// In the order of `stored_at`, so the random key does not decide which hint goes.
    hints: Mutex<LruCache<HintKey, StoredHint>>,
}

impl Default for HintCache {
    fn default() -> Self {
        Self { hasher: RandomState::new(), hints: Mutex::new(LruCache::unbounded()) }
    }
}

impl HintCache {
    /// Returns one key for all tokens of a user, and for an API key that names the user.
    pub(crate) fn hash_user(&self, token: &VerifiedToken) -> HintKey {
        HintKey(self.hasher.hash_one((&token.issuer, token.user_subject())))
    }

    pub(crate) fn find_hint(&self, key: HintKey) -> Option<HolderHint> {
        self.hints.lock().peek(&key).map(|stored| stored.hint.clone())
    }

    pub(crate) fn store_hint(&self, key: HintKey, hint: HolderHint) {
        let mut hints = self.hints.lock();
        hints.put(key, StoredHint { hint, stored_at: Instant::now() });
        if hints.len() > HINTS_MAX {
            hints.pop_lru();
        }
    }

    /// Drops each hint by the end of its life, also while the router is idle. Runs until it is cancelled.
    pub(crate) async fn run_expiry(&self) {
        loop {
            sleep(EXPIRY_INTERVAL).await;
            let mut hints = self.hints.lock();
            while let Some((_, oldest)) = hints.peek_lru()
                && oldest.stored_at.elapsed() + EXPIRY_INTERVAL >= HINT_LIFE
            {
                hints.pop_lru();
            }
        }
    }
}

/// Returns the position of the holder to call first, among those whose last call has not failed.
///
/// A holder names the leader first. A write must reach it anyway. A read finds the user's last write applied there, and
/// the user's rows open.
pub(super) fn choose_replica(
    nodes: &[&Arc<UpstreamNode>],
    hint: &HolderHint,
    effect: CallEffect,
) -> Option<usize> {
    let find_holder = |name: &str| {
        let mut nodes = nodes.iter().enumerate();
        let (at, node) = nodes.find(|(_, node)| {
            node.endpoint.site.name.as_str() == name && !node.health.has_failed()
        })?;
        Some((at, node.health.estimate_cost()))
    };
    let holders: Vec<_> = hint.list_names().filter_map(find_holder).collect();
    let cost_max = match effect {
        CallEffect::Write => f64::INFINITY,
        CallEffect::Read => {
            holders.iter().map(|(_, cost)| *cost).reduce(f64::min)? + EXTRA_COST_S_MAX
        }
    };
    holders.into_iter().find(|(_, cost)| *cost <= cost_max).map(|(at, _)| at)
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    fn store_hints(cache: &HintCache, users: impl IntoIterator<Item = u64>) {
        let hint = HolderHint::from_names(&["eu-1".parse().unwrap()]);
        for user in users {
            cache.store_hint(HintKey(user), hint.clone());
        }
    }

    fn list_first_users(cache: &HintCache) -> Vec<u64> {
        (0..3).filter(|user| cache.find_hint(HintKey(*user)).is_some()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_hint_is_gone_ten_minutes_after_its_last_answer() {
        let cache = HintCache::default();
        let wait_half_a_life = || timeout(HINT_LIFE / 2, cache.run_expiry());
        store_hints(&cache, 0..3);
        wait_half_a_life().await.unwrap_err();
        store_hints(&cache, [0]);
        assert_eq!(list_first_users(&cache), [0, 1, 2]);
        wait_half_a_life().await.unwrap_err();
        assert_eq!(list_first_users(&cache), [0]);
        wait_half_a_life().await.unwrap_err();
        assert!(cache.hints.lock().is_empty());
    }

    #[test]
    fn beyond_the_bound_the_oldest_hint_goes() {
        let cache = HintCache::default();
        store_hints(&cache, 0..HINTS_MAX as u64);
        store_hints(&cache, [0, u64::MAX]);
        assert_eq!(list_first_users(&cache), [0, 2]);
        assert_eq!(cache.hints.lock().len(), HINTS_MAX);
    }
}
