//! Finds the decisions about one user.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use bailiwick_proto::store::FoundDecisions;

use super::chain::ChainError;
use super::folder::{LogFileName, list_logs, list_record_files, read_member_ids};
use super::index::can_skip_file;
use super::visit_records;

/// The most records of one search.
pub const FOUND_RECORDS_MAX: usize = 2000;
/// Records are in the order of time, up to a clock that was set back by this much.
const DISORDER_MS_MAX: i64 = 10_000;

/// Searches each series from its newest file on, until enough is found or `has_time` says no. `subjects` are the names
/// that the user may have in a record.
pub fn find_decisions(
    dir: &Path,
    subjects: &[Vec<u8>],
    before_ms: i64,
    has_time: impl Fn() -> bool,
) -> Result<FoundDecisions, ChainError> {
    let mut found = FoundDecisions::default();
    let subjects: BTreeSet<_> = subjects.iter().map(Vec::as_slice).collect();
    for log in list_logs(dir).map_err(ChainError::io(dir))?.values() {
        found.members.extend(read_member_ids(log));
        let files = list_record_files(log).map_err(ChainError::io(log))?;
        for series in files.chunk_by(|(one, _), (next, _)| one.log_days == next.log_days) {
            search_series(series, &subjects, before_ms, &has_time, &mut found)?;
        }
    }
    Ok(found)
}

fn search_series(
    files: &[(LogFileName, PathBuf)],
    subjects: &BTreeSet<&[u8]>,
    before_ms: i64,
    has_time: impl Fn() -> bool,
    found: &mut FoundDecisions,
) -> Result<(), ChainError> {
    let mut reached_ms = before_ms;
    for (name, path) in files.iter().rev() {
        if name.day_end().0 <= found.since_ms {
            break;
        }
        if reached_ms < before_ms && (reached_ms <= found.since_ms || !has_time()) {
            found.since_ms = found.since_ms.max(reached_ms);
            break;
        }
        if name.began.0 > before_ms.saturating_add(DISORDER_MS_MAX) {
            continue;
        }
        if can_skip_file(path, subjects) {
            // The names of releases 0.1 and 0.2 don't tell the time of the first record.
            if name.log_days.is_some() {
                reached_ms = name.began.0.saturating_add(1).min(reached_ms);
            }
            continue;
        }
        visit_records(path, |record| {
            reached_ms = record.at_ms.saturating_add(1).min(reached_ms);
            if record.at_ms < before_ms && subjects.contains(record.subject) {
                found.records.push(record.to_record());
                if found.records.len() >= 2 * FOUND_RECORDS_MAX {
                    keep_newest(found);
                }
            }
        })?;
        keep_newest(found);
    }
    Ok(())
}

fn keep_newest(found: &mut FoundDecisions) {
    found.records.sort_by_key(|record| record.at_ms);
    let extra = found.records.len().saturating_sub(FOUND_RECORDS_MAX);
    if let Some(dropped) = found.records.drain(..extra).next_back() {
        found.since_ms = found.since_ms.max(dropped.at_ms + 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bailiwick_proto::store::DecisionRecord;

    use crate::decision_log::folder::add_member;
    use crate::decision_log::{DecisionLogWriter, PendingRecord};

    #[test]
    fn searches_that_stop_early_add_up_to_all_decisions_of_the_user_in_all_logs_and_series() {
        let dir = tempfile::tempdir().unwrap();
        for (raft_id, log) in [(1, dir.path().to_owned()), (2, dir.path().join("eu.2"))] {
            let record = |minute: i64| PendingRecord {
                record: DecisionRecord {
                    at_ms: minute * 60_000,
                    row_key: vec![u8::from(minute % 2 == 0); 8],
                    ..Default::default()
                },
                log_days: if minute % 3 == 0 { 365 } else { 180 },
            };
            DecisionLogWriter::open(&log)
                .unwrap()
                .append((1..=5000).map(record).collect())
                .unwrap();
            add_member(&log, &"eu".parse().unwrap(), raft_id).unwrap();
        }
        for has_time in [true, false] {
            let mut before_ms = i64::MAX;
            let mut searches = 0;
            let mut records = 0;
            while before_ms > 0 {
                let found =
                    find_decisions(dir.path(), &[vec![1; 8]], before_ms, || has_time).unwrap();
                assert_eq!(found.members, [1, 2]);
                records +=
                    found.records.iter().filter(|record| record.at_ms >= found.since_ms).count();
                searches += 1;
                before_ms = found.since_ms;
            }
            assert_eq!((searches == 3, records), (has_time, 5000), "{searches} searches");
        }
    }
}
