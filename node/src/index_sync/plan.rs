//! Decides what to do about the item index. The decision is pure, so nodes with the same input decide the same.

use std::time::Duration;

/// The most live rows per changed row at which a generation is shared. If a large index has changed less,
/// building the new part costs less than sending the whole file.
const LIVE_ROWS_PER_CHANGE_MAX: usize = 64;
/// The share of the waiting changes that may remain after an import: three quarters. An import must remove the
/// rest.
const REMAINING_BACKLOG_MAX: (usize, usize) = (3, 4);
/// The time that a node waits for another node's generation before it builds its own. Each waiting row adds to
/// it. The sum is about four times what a build takes on an idle machine.
const WAIT_BASE: Duration = Duration::from_secs(30);
const WAIT_PER_ROW: Duration = Duration::from_millis(4);
/// With this many values in unmerged vectors, a merge begins even during an upload. Each search scans them, in about three
/// milliseconds. With twice as many, a node waits no longer for another one's generation.
const UNMERGED_VALUES_MAX: usize = 1 << 26;

/// The outcome of an attempt to import a generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AttemptOutcome {
    /// The generation was imported, or brings nothing new. It is not tried again.
    Done,
    /// The generation was not available.
    Failed,
}

/// The latest generation that the group has published.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PublishedGeneration {
    /// The number of rows in it.
    pub(super) rows: usize,
    /// The outcome of the last attempt to import it; `None` before the first attempt.
    pub(super) outcome: Option<AttemptOutcome>,
}

/// The status of a node's index, which is the input of the decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct IndexStatus {
    pub(super) is_merge_due: bool,
    /// Many items have changed in the last seconds, so more will probably follow.
    pub(super) is_uploading: bool,
    /// The number of rows that a merge would bring up to date.
    pub(super) unmerged_changes: usize,
    /// The number of live rows.
    pub(super) live_rows: usize,
    /// The number of values in the mutable part, which every search scans.
    pub(super) unmerged_values: usize,
    /// This node leads the catalog group.
    pub(super) is_leader: bool,
    /// The latest published generation.
    pub(super) published: Option<PublishedGeneration>,
    /// The time that this node has waited for another node's generation.
    pub(super) waited: Duration,
}

/// The next action for the index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SyncAction {
    /// Nothing is due.
    Idle,
    /// Import the published generation.
    Import,
    /// Build a generation for this node alone.
    Build,
    /// Build a generation, and publish it for the others.
    BuildAndPublish,
    /// Wait until another node publishes a generation.
    Wait,
}

/// Returns the next action for a status.
pub(super) fn next_action(status: &IndexStatus) -> SyncAction {
    if !status.is_merge_due {
        return SyncAction::Idle;
    }
    let is_small =
        status.unmerged_changes.saturating_mul(LIVE_ROWS_PER_CHANGE_MAX) < status.live_rows;
    let useful = status.published.filter(|published| is_worth_importing(status, published));
    match useful.map(|published| published.outcome) {
        Some(None) if !is_small => SyncAction::Import,
        // One build after an upload takes half as long as linking its rows in several merges.
        _ if status.is_uploading && status.unmerged_values < UNMERGED_VALUES_MAX => {
            SyncAction::Idle
        }
        _ if is_small => SyncAction::Build,
        _ if status.is_leader => SyncAction::BuildAndPublish,
        Some(Some(AttemptOutcome::Failed)) => SyncAction::Build,
        _ if status.unmerged_values >= 2 * UNMERGED_VALUES_MAX
            || status.waited >= wait_limit(status.unmerged_changes) =>
        {
            SyncAction::Build
        }
        _ => SyncAction::Wait,
    }
}

/// Returns whether an import of this generation would remove enough of the waiting changes.
fn is_worth_importing(status: &IndexStatus, published: &PublishedGeneration) -> bool {
    let (part, whole) = REMAINING_BACKLOG_MAX;
    let left = status.live_rows.abs_diff(published.rows);
    left.saturating_mul(whole) <= status.unmerged_changes.saturating_mul(part)
}

fn wait_limit(unmerged_changes: usize) -> Duration {
    WAIT_BASE + WAIT_PER_ROW.saturating_mul(u32::try_from(unmerged_changes).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A follower that has just loaded ten thousand items.
    const SEEN: IndexStatus = IndexStatus {
        is_merge_due: true,
        is_uploading: false,
        unmerged_changes: 10_000,
        live_rows: 10_000,
        unmerged_values: 0,
        is_leader: false,
        published: None,
        waited: Duration::ZERO,
    };

    fn named(rows: usize, outcome: Option<AttemptOutcome>) -> Option<PublishedGeneration> {
        Some(PublishedGeneration { rows, outcome })
    }

    fn check(status: IndexStatus, expected: SyncAction) {
        assert_eq!(next_action(&status), expected, "{status:?}");
    }

    #[test]
    fn one_builds_and_the_others_wait_within_a_bound() {
        check(IndexStatus { is_merge_due: false, is_leader: true, ..SEEN }, SyncAction::Idle);
        check(IndexStatus { is_leader: true, ..SEEN }, SyncAction::BuildAndPublish);
        check(SEEN, SyncAction::Wait);
        check(IndexStatus { waited: Duration::from_secs(69), ..SEEN }, SyncAction::Wait);
        check(IndexStatus { waited: Duration::from_secs(70), ..SEEN }, SyncAction::Build);
        check(IndexStatus { unmerged_values: 2 * UNMERGED_VALUES_MAX, ..SEEN }, SyncAction::Build);
    }

    #[test]
    fn a_generation_is_taken_once_by_whoever_it_helps() {
        for leads in [false, true] {
            check(
                IndexStatus { published: named(9_000, None), is_leader: leads, ..SEEN },
                SyncAction::Import,
            );
            check(
                IndexStatus { published: named(2_500, None), is_leader: leads, ..SEEN },
                SyncAction::Import,
            );
        }
        check(IndexStatus { published: named(2_400, None), ..SEEN }, SyncAction::Wait);
        check(
            IndexStatus { published: named(9_000, Some(AttemptOutcome::Done)), ..SEEN },
            SyncAction::Wait,
        );
        let leads = IndexStatus { is_leader: true, ..SEEN };
        check(
            IndexStatus { published: named(9_000, Some(AttemptOutcome::Done)), ..leads },
            SyncAction::BuildAndPublish,
        );
        // A generation from before most of the rows were removed is worse than none.
        check(IndexStatus { published: named(90_000, None), ..SEEN }, SyncAction::Wait);
    }

    #[test]
    fn one_that_can_t_be_had_is_built_at_once() {
        let failed = named(9_000, Some(AttemptOutcome::Failed));
        check(IndexStatus { published: failed, ..SEEN }, SyncAction::Build);
        check(
            IndexStatus { published: failed, is_leader: true, ..SEEN },
            SyncAction::BuildAndPublish,
        );
        // A useless generation is not missed.
        check(
            IndexStatus { published: named(10, Some(AttemptOutcome::Failed)), ..SEEN },
            SyncAction::Wait,
        );
    }

    #[test]
    fn a_build_waits_for_the_end_of_an_upload_within_a_bound() {
        let uploading = IndexStatus { is_uploading: true, is_leader: true, ..SEEN };
        check(uploading, SyncAction::Idle);
        check(IndexStatus { published: named(9_000, None), ..uploading }, SyncAction::Import);
        let long = IndexStatus { unmerged_values: UNMERGED_VALUES_MAX, ..uploading };
        check(long, SyncAction::BuildAndPublish);
    }

    #[test]
    fn a_large_index_that_changed_little_is_not_shipped() {
        let large = IndexStatus { live_rows: 640_001, ..SEEN };
        check(IndexStatus { is_leader: true, ..large }, SyncAction::Build);
        check(IndexStatus { published: named(640_001, None), ..large }, SyncAction::Build);
        check(
            IndexStatus { live_rows: 640_000, published: named(640_000, None), ..SEEN },
            SyncAction::Import,
        );
    }
}
