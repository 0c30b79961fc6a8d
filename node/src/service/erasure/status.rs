//! The status of an erasure for each store of a member: the user data that the store holds, and whether it is erased.
//!
//! A store counts as done only when the member has proved it. A member that does not answer proves nothing.

use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_proto::peer::ErasureAnswer;
use bailiwick_proto::v1;

use crate::service::user_controls::time_to_rfc3339;
use crate::users::ErasureProgress;

/// A member's own answer about an erasure.
#[derive(Clone, Copy)]
pub(in crate::service) struct MemberAnswer<'a>(pub(in crate::service) &'a ErasureAnswer);

impl MemberAnswer<'_> {
    fn has_applied(self, erasure: &ErasureProgress) -> bool {
        self.0.applied >= erasure.log_index
    }

    fn has_rebuilt_neighbors(self, erasure: &ErasureProgress) -> bool {
        self.0.lists.is_none_or(|from| from >= erasure.log_index)
    }
}

/// A store with user data: its contents, the test for a finished erasure, and the reason why data is still there.
struct UserDataStore {
    name: &'static str,
    contents: &'static str,
    waits_for: &'static str,
    is_erased: fn(MemberAnswer<'_>, &ErasureProgress) -> bool,
    rule: ErasureRule,
}

/// The time at which a store erases its data of a user.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ErasureRule {
    /// As soon as the member applies the command. The leader has stamped its time.
    Immediate,
    /// Some time after the command.
    Deferred,
    /// Never: the data outlives the erasure.
    Retained,
}

const STORES: [UserDataStore; 8] = [
    UserDataStore {
        name: "rows",
        contents: "consent, interests, profile, blocks, events, request facts, visitor slices",
        waits_for: "this member has yet to apply the erasure",
        is_erased: |member, erasure| member.has_applied(erasure),
        rule: ErasureRule::Immediate,
    },
    UserDataStore {
        name: "keys",
        contents: "the person's data key, wrapped",
        waits_for: "this member has yet to apply the erasure",
        is_erased: |member, erasure| member.has_applied(erasure),
        rule: ErasureRule::Immediate,
    },
    UserDataStore {
        name: "counters",
        contents: "the person in the counts of items",
        waits_for: "this member has yet to apply the erasure",
        is_erased: |member, erasure| member.has_applied(erasure),
        rule: ErasureRule::Immediate,
    },
    UserDataStore {
        name: "marks",
        contents: "hashes that detect repeated events, under keys that name no person",
        waits_for: "the first events after the day that follows the erasure",
        is_erased: |member, erasure| member.has_applied(erasure) && member.0.unmarked,
        rule: ErasureRule::Deferred,
    },
    UserDataStore {
        name: "buffer",
        contents: "sealed events waiting for the group; those from before the erasure are dropped",
        waits_for: "the group has yet to check older events, which takes at most 24 h",
        is_erased: |member, _| !member.0.waits,
        rule: ErasureRule::Deferred,
    },
    UserDataStore {
        name: "lists",
        contents: "lists of items that people take together, in memory",
        waits_for: "they are rebuilt within minutes",
        is_erased: |member, erasure| {
            member.has_applied(erasure) && member.has_rebuilt_neighbors(erasure)
        },
        rule: ErasureRule::Deferred,
    },
    UserDataStore {
        name: "log_and_snapshots",
        contents: "data sealed under the person's data key, and the wrapped key",
        waits_for: "the key epoch that wrapped the data key is destroyed",
        is_erased: |member, erasure| member.0.epoch > erasure.epoch,
        rule: ErasureRule::Deferred,
    },
    UserDataStore {
        name: "decisions",
        contents: "the law of each decision, under a keyed hash; no item, no query",
        waits_for: "it is kept as proof of the decisions",
        is_erased: |_, _| false,
        rule: ErasureRule::Retained,
    },
];

/// Returns the status of every store of a member. If the member does not answer, no store counts as erased.
pub(super) fn stores_to_proto(
    erasure: &ErasureProgress,
    member: Option<MemberAnswer<'_>>,
) -> Vec<v1::StoreErasure> {
    let to_proto = |store: &UserDataStore| {
        let done = member.is_some_and(|member| (store.is_erased)(member, erasure));
        let at = Some(erasure.erased_at).filter(|_| done && store.rule == ErasureRule::Immediate);
        let why = if member.is_some() { store.waits_for } else { "this member answers" };
        let (pending, kept) = match store.rule {
            ErasureRule::Retained => (None, Some(store.waits_for.to_owned())),
            _ => ((!done).then(|| why.to_owned()), None),
        };
        v1::StoreErasure {
            store: store.name.to_owned(),
            what: store.contents.to_owned(),
            done,
            at: at.and_then(time_to_rfc3339),
            pending,
            kept,
        }
    };
    STORES.iter().map(to_proto).collect()
}

/// Returns the status of another domain's slice.
pub(super) fn slice_to_proto(slice: &(DomainId, Option<UnixMillis>)) -> v1::SliceErasure {
    let (domain, erased) = slice;
    v1::SliceErasure {
        domain: domain.to_string(),
        done: erased.is_some(),
        at: erased.and_then(time_to_rfc3339),
        pending: erased.is_none().then(|| "that domain has yet to confirm it".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn erasure() -> ErasureProgress {
        ErasureProgress {
            asked_at: UnixMillis(1),
            erased_at: UnixMillis(2),
            log_index: 7,
            epoch: 1,
            slices: Vec::new(),
            former_homes: Vec::new(),
            holder_hash: Vec::new(),
        }
    }

    fn check(answer: Option<ErasureAnswer>, done: &[&str]) {
        let stores = stores_to_proto(&erasure(), answer.as_ref().map(MemberAnswer));
        let found: Vec<&str> = stores.iter().filter(|s| s.done).map(|s| s.store.as_str()).collect();
        assert_eq!(found, done, "{answer:?}");
        let waits = |store: &v1::StoreErasure| store.pending.is_some() || store.kept.is_some();
        assert!(stores.iter().all(|store| store.done != waits(store)));
        assert_eq!(stores.len(), STORES.len());
    }

    #[test]
    fn a_store_is_done_when_its_member_says_so() {
        check(None, &[]);
        let behind =
            ErasureAnswer { applied: 6, lists: Some(5), waits: true, unmarked: true, epoch: 1 };
        check(Some(behind), &[]);
        let applied = ErasureAnswer { applied: 7, unmarked: false, ..behind };
        check(Some(applied), &["rows", "keys", "counters"]);
        let all =
            ErasureAnswer { applied: 9, lists: Some(7), waits: false, unmarked: true, epoch: 2 };
        let most = ["rows", "keys", "counters", "marks", "buffer", "lists", "log_and_snapshots"];
        check(Some(all), &most);
        check(Some(ErasureAnswer { lists: None, ..all }), &most);
    }
}
