//! Finds the decisions about one user. Only that user's records are decoded in full and checked against the chain.

use std::fs::{self, File};
use std::io::{self, BufReader, Read as _};
use std::path::Path;

use bailiwick_proto::store::{DecisionOwner, DecisionRecord, DecisionSearch, FoundDecisions};
use prost::Message as _;

use super::chain::{
    ChainHash, FILE_HEADER, LENGTH_BYTES, RECORD_BYTES_MAX, SYNCED_FLAG, next_hash,
};

/// The most records of one search.
pub(crate) const FOUND_RECORDS_MAX: usize = 2000;
/// Records are in the order of time, up to a clock that was set back by this much.
const DISORDER_MS_MAX: i64 = 10_000;

/// Searches the files from the newest on, until enough is found or `has_time` says no.
pub(crate) fn find_decisions(
    dir: &Path,
    search: &DecisionSearch,
    has_time: impl Fn() -> bool,
) -> io::Result<FoundDecisions> {
    let mut paths: Vec<_> =
        fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?;
    paths.retain(|path| path.extension().is_some_and(|ending| ending == "log"));
    paths.sort();
    let (mut found, mut reached_ms) = (FoundDecisions::default(), search.before_ms);
    for (age, path) in paths.iter().rev().enumerate() {
        if reached_ms < search.before_ms && (found.since_ms > 0 || !has_time()) {
            found.since_ms = found.since_ms.max(reached_ms);
            break;
        }
        match search_file(path, search, &mut found, &mut reached_ms) {
            // The writer may be in the middle of a record.
            Err(error) if age == 0 && error.kind() == io::ErrorKind::UnexpectedEof => {}
            outcome => outcome?,
        }
        keep_newest(&mut found);
    }
    Ok(found)
}

fn search_file(
    path: &Path,
    search: &DecisionSearch,
    found: &mut FoundDecisions,
    reached_ms: &mut i64,
) -> io::Result<()> {
    let damaged = || io::Error::from(io::ErrorKind::InvalidData);
    let mut file = BufReader::with_capacity(1 << 16, File::open(path)?);
    let (mut hash, mut length) = (ChainHash::default(), [0; LENGTH_BYTES]);
    let (mut record, mut owner) = (vec![0; FILE_HEADER.len()], DecisionOwner::default());
    file.read_exact(&mut record)?;
    file.read_exact(&mut hash)?;
    while !io::BufRead::fill_buf(&mut file)?.is_empty() {
        file.read_exact(&mut length)?;
        let bytes = (u32::from_le_bytes(length) & !SYNCED_FLAG) as usize;
        if bytes > RECORD_BYTES_MAX {
            return Err(damaged());
        }
        record.resize(bytes, 0);
        file.read_exact(&mut record)?;
        let previous = hash;
        file.read_exact(&mut hash)?;
        owner.clear();
        owner.merge(record.as_slice())?;
        if owner.at_ms > search.before_ms.saturating_add(DISORDER_MS_MAX) {
            break;
        }
        *reached_ms = owner.at_ms.saturating_add(1).min(*reached_ms);
        if owner.row_key != search.row_key || owner.at_ms >= search.before_ms {
            continue;
        }
        if hash != next_hash(&previous, &[&length, record.as_slice()].concat()) {
            return Err(damaged());
        }
        found.records.push(DecisionRecord::decode(record.as_slice())?);
        if found.records.len() >= 2 * FOUND_RECORDS_MAX {
            keep_newest(found);
        }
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
    use crate::decision_log::DecisionLogWriter;

    #[test]
    fn searches_that_stop_early_add_up_to_all_decisions_of_the_user() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = DecisionLogWriter::open(dir.path()).unwrap();
        for minute in 1..=5000 {
            let row_key = vec![u8::from(minute % 2 == 0); 32];
            writer
                .append(&DecisionRecord { at_ms: minute * 60_000, row_key, ..Default::default() })
                .unwrap();
        }
        for (has_time, expected) in [(true, 2), (false, 4)] {
            let mut search = DecisionSearch { row_key: vec![1; 32], before_ms: i64::MAX };
            let (mut searches, mut records) = (0, 0);
            while search.before_ms > 0 {
                let found = find_decisions(dir.path(), &search, || has_time).unwrap();
                records +=
                    found.records.iter().filter(|record| record.at_ms >= found.since_ms).count();
                (searches, search.before_ms) = (searches + 1, found.since_ms);
            }
            assert_eq!((searches, records), (expected, 2500));
        }
    }
}
