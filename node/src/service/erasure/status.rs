//! The status of an erasure for each store of a member: the user data that the store holds, and whether it is erased.
//!
//! A store counts as done only when the member has proved it. A member that does not answer proves nothing.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::ErasureProgress;
use bailiwick_proto::erasure_store::ErasureStore;
use bailiwick_proto::peer::ErasureAnswer;
use bailiwick_proto::v1;

use crate::service::user_controls::time_to_rfc3339;

/// The days for which the ids of erased events are recognized.
pub(super) const MARK_DAYS: u32 = 2;

/// A store with user data: its contents, the test for a finished erasure, and the reason why data is still there.
struct UserDataStore {
    kind: ErasureStore,
    contents: &'static str,
    waits_for: &'static str,
    is_erased: fn(&ErasureAnswer, &ErasureProgress) -> bool,
    rule: ErasureRule,
}

/// The time at which a store erases its data of a user.
#[derive(Clone, Copy)]
enum ErasureRule {
    /// As soon as the member applies the command. The leader has stamped its time.
    Immediate,
    /// Some time after the command. The function tells by when, if that is known.
    Deferred(fn(&ErasureAnswer, &ErasureProgress) -> Option<UnixMillis>),
    /// The erasure does not wait for it. The function tells the days for which the data outlives the erasure at most.
    Retained(fn(&KeptDays) -> u32),
}

/// The days for which a domain keeps what an erasure leaves.
pub(super) struct KeptDays {
    pub(super) tombstone: u32,
    pub(super) decisions: u32,
    pub(super) orders: u32,
}

fn has_applied(member: &ErasureAnswer, erasure: &ErasureProgress) -> bool {
    member.applied >= erasure.log_index
}

const STORES: [UserDataStore; 12] = [
    UserDataStore {
        kind: ErasureStore::Rows,
        contents: "consent, interests, profile, blocks, events, complaints, request facts, visitor slices",
        waits_for: "this member has yet to apply the erasure",
        is_erased: has_applied,
        rule: ErasureRule::Immediate,
    },
    UserDataStore {
        kind: ErasureStore::Keys,
        contents: "the person's data key, wrapped",
        waits_for: "this member has yet to apply the erasure",
        is_erased: has_applied,
        rule: ErasureRule::Immediate,
    },
    UserDataStore {
        kind: ErasureStore::Counters,
        contents: "the person in the counts of items",
        waits_for: "this member has yet to apply the erasure",
        is_erased: has_applied,
        rule: ErasureRule::Immediate,
    },
    UserDataStore {
        kind: ErasureStore::Marks,
        contents: "hashes that detect repeated events, under keys that name no person",
        waits_for: "they keep erased events from counting when they are sent again",
        is_erased: |member, erasure| has_applied(member, erasure) && member.unmarked,
        rule: ErasureRule::Retained(|_| MARK_DAYS),
    },
    UserDataStore {
        kind: ErasureStore::Buffer,
        contents: "encrypted events waiting for the shard; those from before the erasure are dropped",
        waits_for: "the group has yet to check older events, which takes at most 24 h",
        is_erased: |member, _| !member.waits,
        rule: ErasureRule::Deferred(|_, erasure| Some(erasure.erased_at.plus_ms(DAY_MS))),
    },
    UserDataStore {
        kind: ErasureStore::Lists,
        contents: "lists of items that people take together, in memory, and the copies that other domains have got",
        waits_for: "they are rebuilt within minutes, and sent to other domains within an hour; a domain that is cut off deletes its copy after seven days",
        is_erased: |member, erasure| {
            has_applied(member, erasure)
                && member.lists.is_none_or(|from| from >= erasure.log_index)
        },
        rule: ErasureRule::Deferred(|_, _| None),
    },
    UserDataStore {
        kind: ErasureStore::LogAndSnapshots,
        contents: "data encrypted with the person's data key, and the wrapped key",
        waits_for: "this member's next daily rewrite of its files",
        is_erased: |member, erasure| member.clean_index >= erasure.log_index,
        rule: ErasureRule::Deferred(|member, _| member.rewritten_by_ms.map(UnixMillis)),
    },
    UserDataStore {
        kind: ErasureStore::Backups,
        contents: "copies of the log and the snapshots, if the domain makes backups; not versions that a bucket keeps",
        waits_for: "the backups from before the erasure have yet to expire",
        is_erased: |member, _| member.backed_up_until_ms.is_none(),
        rule: ErasureRule::Deferred(|member, _| member.backed_up_until_ms.map(UnixMillis)),
    },
    UserDataStore {
        kind: ErasureStore::Orders,
        contents: "keyed hashes of the lines of orders, if any; they name no person, and no answer to a user shows them",
        waits_for: "they keep an order from counting twice",
        is_erased: |_, _| false,
        rule: ErasureRule::Retained(|days| days.orders),
    },
    UserDataStore {
        kind: ErasureStore::Tombstone,
        contents: "the time of the erasure, any refusal and a child's age, under a keyed hash of the person; a refusal does not expire",
        waits_for: "it keeps old data and an old consent from coming back",
        is_erased: |_, _| false,
        rule: ErasureRule::Retained(|days| days.tombstone),
    },
    UserDataStore {
        kind: ErasureStore::Requests,
        contents: "kind, times, reference and staff of the person's requests, if any, under a keyed hash; no text of the person",
        waits_for: "they are kept as proof of the answers",
        is_erased: |_, _| false,
        rule: ErasureRule::Retained(|days| days.tombstone),
    },
    UserDataStore {
        kind: ErasureStore::Decisions,
        contents: "the policy of each decision; no item, no query. They are unlinked from the person, except those from before anything was stored: these keep a keyed hash",
        waits_for: "it is kept as proof of the decisions; one under another policy, as on a journey, is kept for that policy's retention period",
        is_erased: |_, _| false,
        rule: ErasureRule::Retained(|days| days.decisions + 1),
    },
];

/// Returns whether a member has done all that an erasure waits for.
pub(super) fn is_member_done(erasure: &ErasureProgress, member: &ErasureAnswer) -> bool {
    STORES.iter().all(|store| {
        matches!(store.rule, ErasureRule::Retained(_)) || (store.is_erased)(member, erasure)
    })
}

/// Returns the status of every store of a member. If the member does not answer, no store counts as erased.
pub(super) fn stores_to_proto(
    erasure: &ErasureProgress,
    member: Option<&ErasureAnswer>,
    days: &KeptDays,
) -> Vec<v1::StoreErasure> {
    let to_proto = |store: &UserDataStore| {
        let done = member.is_some_and(|member| (store.is_erased)(member, erasure));
        let why = if member.is_some() { store.waits_for } else { "this member answers" };
        let (pending, kept, until) = match store.rule {
            _ if done => (None, None, None),
            ErasureRule::Immediate => (Some(why), None, None),
            ErasureRule::Deferred(until) => {
                (Some(why), None, member.and_then(|member| until(member, erasure)))
            }
            // The daily scan may come a day later.
            ErasureRule::Retained(count) => (
                None,
                Some(store.waits_for),
                Some(erasure.erased_at.plus_ms(i64::from(count(days) + 1) * DAY_MS)),
            ),
        };
        let is_erased_at_once = done && matches!(store.rule, ErasureRule::Immediate);
        let at = is_erased_at_once.then_some(erasure.erased_at);
        v1::StoreErasure {
            store: store.kind.as_str().to_owned(),
            what: store.contents.to_owned(),
            done,
            at: at.and_then(time_to_rfc3339),
            pending: pending.map(str::to_owned),
            kept: kept.map(str::to_owned),
            until: until.and_then(time_to_rfc3339),
        }
    };
    STORES.iter().map(to_proto).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn erasure() -> ErasureProgress {
        ErasureProgress {
            requested_at: UnixMillis(1),
            erased_at: UnixMillis(2),
            log_index: 7,
            due_at: UnixMillis(3),
            deadline_days: 30,
            slices: Vec::new(),
            former_homes: Vec::new(),
            holder_hash: Vec::new(),
            found: None,
            found_earlier: false,
            name: None,
            linked: Vec::new(),
            awaits_guests: false,
        }
    }

    fn check(answer: Option<ErasureAnswer>, done: &[&str]) {
        let stores = stores_to_proto(
            &erasure(),
            answer.as_ref(),
            &KeptDays { orders: 180, tombstone: 400, decisions: 180 },
        );
        let found: Vec<&str> = stores.iter().filter(|s| s.done).map(|s| s.store.as_str()).collect();
        assert_eq!(found, done, "{answer:?}");
        let waits = |store: &v1::StoreErasure| store.pending.is_some() || store.kept.is_some();
        assert!(stores.iter().all(|store| store.done != waits(store)));
        let kinds: Vec<_> = stores.iter().map(|it| ErasureStore::from_name(&it.store)).collect();
        assert_eq!(kinds, ErasureStore::ALL.map(Some));
    }

    #[test]
    fn a_store_is_done_when_its_member_says_so() {
        check(None, &[]);
        let behind = ErasureAnswer {
            applied: 6,
            lists: Some(5),
            waits: true,
            unmarked: true,
            backed_up_until_ms: Some(9),
            ..ErasureAnswer::default()
        };
        check(Some(behind), &[]);
        let applied = ErasureAnswer { applied: 7, unmarked: false, ..behind };
        check(Some(applied), &["rows", "keys", "counters"]);
        let all = ErasureAnswer {
            applied: 9,
            lists: Some(7),
            unmarked: true,
            clean_index: 7,
            ..ErasureAnswer::default()
        };
        let most = [
            "rows",
            "keys",
            "counters",
            "marks",
            "buffer",
            "lists",
            "log_and_snapshots",
            "backups",
        ];
        check(Some(all), &most);
        check(Some(ErasureAnswer { lists: None, ..all }), &most);
        assert!(
            is_member_done(&erasure(), &ErasureAnswer { unmarked: false, ..all }),
            "marks don't delay it"
        );
        assert!(!is_member_done(&erasure(), &ErasureAnswer { clean_index: 6, ..all }));
    }
}
