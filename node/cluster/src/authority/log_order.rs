//! The bounds of terms and log positions. openraft asserts them, so one bad message would end the process.

use bailiwick_core::ids::UnixMillis;
use bailiwick_raft::types::LogId;

/// The bound of terms on a machine whose clock says 1970.
const TERM_BOUND_MIN: u64 = 1 << 32;

/// Returns whether a term or an index leaves room to count on.
///
/// The bound is the time in milliseconds. It grows faster than elections do, so no group can get stuck at it. A bound
/// for each jump would not do: many jumps could lift one member out of the others' reach for good.
pub(super) fn is_within_bound(number: u64, now: UnixMillis) -> bool {
    number <= u64::try_from(now.0).unwrap_or_default().max(TERM_BOUND_MIN)
}

/// Returns whether a leader of `term` can have the entry `id`, given the last one that this replica has applied.
pub(super) fn fits_history(id: LogId, term: u64, applied: Option<LogId>) -> bool {
    let rewrites = applied.is_some_and(|applied| id.index <= applied.index && id > applied);
    id.leader_id.term <= term && !rewrites
}

/// Returns whether entries follow `before` without a gap, in terms that never fall.
pub(super) fn are_consecutive(
    mut before: Option<LogId>,
    mut ids: impl Iterator<Item = LogId>,
) -> bool {
    ids.all(|id| {
        let next_index = before.map_or(Some(0), |before| before.index.checked_add(1));
        before.replace(id) < Some(id) && next_index == Some(id.index)
    })
}

/// Returns whether the entry with the higher term also has the higher index.
pub(super) fn can_share_a_log(one: Option<LogId>, other: Option<LogId>) -> bool {
    one.zip(other).is_none_or(|(one, other)| one.cmp(&other) == one.index.cmp(&other.index))
}
