//! Keeps the decisions of A/B tests with a goal. Each node may propose them, so a change is merged with what is stored.

use bailiwick_proto::store::{StoredShare, TestStateRecord};

use crate::records::command_batch::CommandBatch;
use crate::records::outcome::{ApplyError, skip_damaged};
use crate::records::schema::{FORMAT, test_state_key};

/// Enough points for a plot.
const SHARES_MAX: usize = 120;

pub(super) fn merge_test_state(
    batch: &mut CommandBatch<'_, '_>,
    change: &TestStateRecord,
) -> Result<(), ApplyError> {
    let key = test_state_key(change.experiment);
    let stored = skip_damaged(batch.get_plain(&key))?.flatten().unwrap_or_default();
    batch.put_plain(key, &merge_records(stored, change))
}

fn merge_records(mut row: TestStateRecord, change: &TestStateRecord) -> TestStateRecord {
    row.guarded_groups.extend_from_slice(&change.guarded_groups);
    row.guarded_groups.sort_unstable();
    row.guarded_groups.dedup();

    // A node that has not seen the verdict yet has an outdated share.
    if row.winner.is_none() || row.winner == change.winner {
        row.winner.clone_from(&change.winner);
        row.shares.extend_from_slice(&change.shares);
        row.shares.sort_by_key(|share| share.at_ms);
        thin_shares(&mut row.shares);
    }
    TestStateRecord { format: FORMAT, experiment: change.experiment, ..row }
}

/// Drops points where they are densest. The first and the last one stay.
fn thin_shares(shares: &mut Vec<StoredShare>) {
    while shares.len() > SHARES_MAX {
        let gaps = shares.array_windows().map(|[before, _, after]| after.at_ms - before.at_ms);
        let Some((_, densest)) = gaps.zip(1..).min() else { return };
        shares.remove(densest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build_change(at_ms: i64, winner: Option<&str>, guarded: &[&str]) -> TestStateRecord {
        TestStateRecord {
            winner: winner.map(str::to_owned),
            guarded_groups: guarded.iter().map(|group| (*group).to_owned()).collect(),
            shares: vec![StoredShare { at_ms, control_share: 500 }],
            ..TestStateRecord::default()
        }
    }

    #[test]
    fn the_first_winner_and_all_guards_stay() {
        let changes = [
            build_change(1, None, &["EU-ES"]),
            build_change(2, Some("main"), &[]),
            build_change(3, None, &["EU-ES", "EU-AT"]),
            build_change(4, Some("control"), &[]),
        ];
        let row = changes.iter().fold(TestStateRecord::default(), merge_records);
        assert_eq!((row.winner(), row.shares.len()), ("main", 2));
        assert_eq!(row.guarded_groups, ["EU-AT", "EU-ES"]);
    }

    #[test]
    fn a_long_test_keeps_few_shares_from_its_whole_time() {
        let mut row = TestStateRecord::default();
        for at_ms in 0..5000 {
            row = merge_records(row, &build_change(at_ms, None, &[]));
        }
        let times: Vec<_> = row.shares.iter().map(|share| share.at_ms).collect();
        assert_eq!((times.len(), times[0], times[SHARES_MAX - 1]), (SHARES_MAX, 0, 4999));
        assert!(times.windows(2).all(|pair| pair[1] - pair[0] < 130), "{times:?}");
    }
}
