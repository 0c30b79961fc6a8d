//! The users who asked lately, with their records opened and all that rankings have derived from them.
//!
//! A replica drops a user as it applies a change of their records, before anybody who waits for that change wakes up. So an
//! open user is as fresh as the replica, and an erasure leaves nothing here.
//!
//! A node sees no changes of a group that it lacks, so it keeps no user whose records it has fetched.

use std::sync::{Arc, OnceLock};

use bailiwick_core::ids::ItemId;
use bailiwick_core::pinned::{LocalDomain, Pinned};
use bailiwick_core::policy::SignalSet;
use bailiwick_node_ranking::recommend::{CachedHistory, CachedValue};
use bailiwick_node_users::consent_receipt::LastReceipt;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::{UserCache, UserRecord};
use bailiwick_proto::failure::Failure;
use lru::LruCache;
use parking_lot::Mutex;

use super::UserShard;

/// The most bytes of all open users of a node.
const OPEN_BYTES_MAX: usize = 64 << 20;
/// An upper bound of the bytes of a user who has no items, and of those of each item besides its id.
const USER_BYTES: usize = 2048;
const ITEM_BYTES: usize = 192;

/// A user's record, and the history that the last ranking read.
pub(crate) struct CachedUser {
    pub(crate) key: UserKey,
    pub(crate) record: Pinned<UserRecord>,
    /// The history by the granted signals and the blocks from home.
    pub(crate) history: CachedValue<(SignalSet, Vec<ItemId>), CachedHistory>,
    pub(crate) last_receipt: LastReceipt,
    /// The user's name in the decision log.
    pub(crate) decision_subject: OnceLock<Vec<u8>>,
    /// The bytes of the record and of the history, which has its texts again.
    stored_bytes: usize,
}

impl CachedUser {
    fn count_bytes(&self) -> usize {
        let of_history = |history: Arc<CachedHistory>| {
            let blocked = history.blocked.iter().map(ItemId::as_str);
            count_text_bytes(blocked) + history.count_derived_bytes()
        };
        self.stored_bytes
            + self.last_receipt.count_bytes()
            + self.history.get_last().map_or(0, of_history)
    }
}

fn count_text_bytes<'a>(texts: impl Iterator<Item = &'a str>) -> usize {
    texts.map(|text| ITEM_BYTES + 2 * text.len()).sum()
}

fn count_stored_bytes(UserRecord { profile, interests, blocked_items, .. }: &UserRecord) -> usize {
    let items = profile.list_items().chain(blocked_items.iter().map(|block| &block.item));
    let names = [&interests.categories, &interests.creators, &interests.languages];
    let texts = names.into_iter().flatten().map(String::as_str).chain(items.map(ItemId::as_str));
    USER_BYTES + count_text_bytes(texts)
}

struct CacheState {
    /// Each user with their bytes.
    users: LruCache<UserKey, (Arc<CachedUser>, usize)>,
    bytes: usize,
    /// The changes so far, by the first byte of a user's key. A user who may have changed during a read is not kept.
    change_counts: [u64; 256],
}

impl CacheState {
    #[expect(clippy::indexing_slicing, reason = "each byte has its count")]
    fn change_count_of(&mut self, key: &UserKey) -> &mut u64 {
        &mut self.change_counts[usize::from(key.as_bytes()[0])]
    }

    fn remove_user(&mut self, key: &UserKey) {
        self.bytes -= self.users.pop(key).map_or(0, |(_, bytes)| bytes);
    }

    fn put_user(&mut self, user: &Arc<CachedUser>, bytes: usize, bytes_max: usize) {
        self.remove_user(&user.key);
        self.users.put(user.key, (Arc::clone(user), bytes));
        self.bytes += bytes;
        while self.bytes > bytes_max
            && let Some((_, (_, bytes))) = self.users.pop_lru()
        {
            self.bytes -= bytes;
        }
    }
}

/// The open users of a node. If they take too many bytes, the one who asked longest ago goes.
pub(crate) struct CachedUsers {
    state: Mutex<CacheState>,
    bytes_max: usize,
}

impl Default for CachedUsers {
    fn default() -> Self {
        let state = CacheState { users: LruCache::unbounded(), bytes: 0, change_counts: [0; _] };
        Self { state: Mutex::new(state), bytes_max: OPEN_BYTES_MAX }
    }
}

impl std::fmt::Debug for CachedUsers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("OpenUsers")
    }
}

impl CachedUsers {
    /// Returns a user as the shard has them now.
    pub(crate) fn open_user(
        &self,
        shard: &UserShard,
        key: &UserKey,
        local: &LocalDomain,
    ) -> Result<Arc<CachedUser>, Failure> {
        self.find_or_read(key, local, || shard.group.replica().is_some(), || shard.read_user(key))
    }

    /// Returns a user who is open already.
    pub(crate) fn find_user(&self, shard: &UserShard, key: &UserKey) -> Option<Arc<CachedUser>> {
        let user = self.state.lock().users.peek(key).map(|(user, _)| Arc::clone(user));
        user.filter(|_| shard.group.replica().is_some())
    }

    fn find_or_read(
        &self,
        key: &UserKey,
        local: &LocalDomain,
        has_replica: impl Fn() -> bool,
        read: impl FnOnce() -> Result<Pinned<UserRecord>, Failure>,
    ) -> Result<Arc<CachedUser>, Failure> {
        let had_replica = has_replica();
        let changes_before = {
            let mut state = self.state.lock();
            if had_replica && let Some((user, _)) = state.users.get(key) {
                return Ok(Arc::clone(user));
            }
            *state.change_count_of(key)
        };
        let record = read()?;
        let can_keep = had_replica && has_replica();
        let stored_bytes = record.get_local(local).map_or(USER_BYTES, count_stored_bytes);
        let history = CachedValue::default();
        let user = Arc::new(CachedUser {
            key: *key,
            record,
            history,
            last_receipt: LastReceipt::default(),
            decision_subject: OnceLock::new(),
            stored_bytes,
        });
        let mut state = self.state.lock();
        if can_keep && changes_before == *state.change_count_of(key) {
            state.put_user(&user, stored_bytes, self.bytes_max);
        }
        Ok(user)
    }

    /// Counts the bytes that a request has added to a user.
    pub(crate) fn recount_bytes(&self, user: &Arc<CachedUser>) {
        let bytes = user.count_bytes();
        let mut state = self.state.lock();
        let kept = state.users.peek(&user.key);
        if kept.is_some_and(|(kept, counted)| Arc::ptr_eq(kept, user) && *counted != bytes) {
            state.put_user(user, bytes, self.bytes_max);
        }
    }

    /// Returns the bytes of all open users.
    pub(crate) fn count_bytes(&self) -> usize {
        self.state.lock().bytes
    }
}

impl UserCache for CachedUsers {
    fn forget_user(&self, user: &UserKey) {
        let mut state = self.state.lock();
        *state.change_count_of(user) += 1;
        state.remove_user(user);
    }

    fn forget_all(&self) {
        let mut state = self.state.lock();
        for count in &mut state.change_counts {
            *count += 1;
        }
        state.users.clear();
        state.bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u8) -> UserKey {
        UserKey::from_bytes([number; 32])
    }

    /// Opens a user, and returns whether that read their records.
    fn reads_rows(
        cache: &CachedUsers,
        number: u8,
        has_replica: bool,
        meanwhile: impl FnOnce(),
    ) -> bool {
        let local = LocalDomain::from_certificate("eu".parse().unwrap());
        let mut has_read = false;
        let read = || {
            meanwhile();
            has_read = true;
            Ok(Pinned::new(local.domain().clone(), UserRecord::default()))
        };
        cache.find_or_read(&key(number), &local, || has_replica, read).unwrap();
        has_read
    }

    #[test]
    fn a_user_is_read_again_after_a_change_even_if_it_came_during_the_read() {
        let cache = CachedUsers::default();
        assert!(reads_rows(&cache, 1, true, || cache.forget_user(&key(1))));
        assert!(reads_rows(&cache, 1, true, || cache.forget_all()));
        assert!(reads_rows(&cache, 1, true, || cache.forget_user(&key(2))));
        assert!(!reads_rows(&cache, 1, true, || ()));
        cache.forget_user(&key(1));
        assert_eq!(cache.count_bytes(), 0);
        assert!(reads_rows(&cache, 1, true, || ()));
    }

    #[test]
    fn a_node_without_the_group_neither_keeps_a_user_nor_uses_a_kept_one() {
        let cache = CachedUsers::default();
        assert!(reads_rows(&cache, 1, false, || ()));
        assert_eq!(cache.count_bytes(), 0);
        let reads =
            [true, true, false].map(|has_replica| reads_rows(&cache, 1, has_replica, || ()));
        assert_eq!(reads, [true, false, true]);
    }

    #[test]
    fn beyond_the_bound_the_user_who_asked_longest_ago_goes() {
        let cache = CachedUsers { bytes_max: 2 * USER_BYTES, ..CachedUsers::default() };
        let reads = [1, 2, 1, 3, 1, 2].map(|number| reads_rows(&cache, number, true, || ()));
        assert_eq!(reads, [true, true, false, true, false, true]);
        assert_eq!(cache.count_bytes(), 2 * USER_BYTES);
    }
}
