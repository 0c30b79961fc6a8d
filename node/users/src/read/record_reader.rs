//! The records of a users group: those of this node's replica, or the part of them that was fetched from another node.
//!
//! A read of records that were not fetched fails, and is noted. The node then fetches them, and
//! reads again. So one function serves both kinds, and missing records never pass for no records.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bailiwick_proto::peer::{RowRange, RowsAnswer};
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::{KeyValue, StateReader};
use bailiwick_raft::store::rows::first_key_after_prefix;
use bailiwick_raft::store::view::KeyRange;
use bailiwick_raft::types::LogVersion;
use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

/// A key after those of all records.
const END_KEY: [u8; 1] = [u8::MAX];

/// A reader of one group's records. Clones share what was fetched.
#[derive(Clone)]
pub struct RecordReader(Arc<RwLock<RecordSource>>);

#[derive(Clone)]
enum RecordSource {
    Replica(StateReader),
    Fetched(Arc<Mutex<FetchedRecords>>),
}

#[derive(Default)]
struct FetchedRecords {
    rows: BTreeMap<Bytes, Bytes>,
    /// The ranges of which `rows` has all, as end by start. No two touch.
    known: BTreeMap<Vec<u8>, Vec<u8>>,
    missed: Vec<RowRange>,
    applied: u64,
    log_version: u32,
}

fn key_after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Returns the end of the keys that begin with `prefix`.
pub fn prefix_to_end(prefix: &[u8]) -> Vec<u8> {
    first_key_after_prefix(prefix).unwrap_or(END_KEY.into())
}

fn to_bounds<'k>(from: &'k [u8], to: &'k [u8]) -> KeyRange<'k> {
    (Bound::Included(from), Bound::Excluded(to.max(from)))
}

impl FetchedRecords {
    fn scan(
        &mut self,
        (from, to): KeyRange<'_>,
        limit: usize,
    ) -> Result<Vec<KeyValue>, StoreError> {
        let from = match from {
            Bound::Included(key) => key.to_vec(),
            Bound::Excluded(key) => key_after(key),
            Bound::Unbounded => Vec::new(),
        };
        let to = match to {
            Bound::Included(key) => key_after(key),
            Bound::Excluded(key) => key.to_vec(),
            Bound::Unbounded => END_KEY.into(),
        };
        let around = self.known.range::<Vec<u8>, _>(..=&from).next_back();
        let known_to = around.map_or(&from, |(_, end)| end.max(&from)).min(&to);
        let rows = self.rows.range::<[u8], _>(to_bounds(&from, known_to)).take(limit);
        let rows: Vec<_> =
            rows.map(|(key, value)| KeyValue { key: key.clone(), value: value.clone() }).collect();
        if *known_to < to && rows.len() < limit {
            self.missed.push(RowRange { from: known_to.clone(), to });
            return Err(StoreError::Absent);
        }
        Ok(rows)
    }

    fn add_range(&mut self, RowRange { mut from, mut to }: RowRange) {
        let earlier = self.rows.range::<[u8], _>(to_bounds(&from, &to));
        for key in earlier.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.rows.remove(&key);
        }
        while let Some((start, end)) = self.known.range::<Vec<u8>, _>(..=&to).next_back()
            && *end >= from
        {
            let start = start.clone();
            let end = end.clone();
            self.known.remove(&start);
            from = from.min(start);
            to = to.max(end);
        }
        self.known.insert(from, to);
    }
}

impl From<StateReader> for RecordReader {
    fn from(replica: StateReader) -> Self {
        Self(Arc::new(RwLock::new(RecordSource::Replica(replica))))
    }
}

impl RecordReader {
    /// Creates a reader that has no records yet.
    pub fn without_records() -> Self {
        Self(Arc::new(RwLock::new(RecordSource::Fetched(Arc::default()))))
    }

    fn source(&self) -> RecordSource {
        self.0.read().clone()
    }

    /// Returns whether the records are this node's own, and not fetched.
    pub fn is_replica(&self) -> bool {
        matches!(*self.0.read(), RecordSource::Replica(_))
    }

    /// Reads from now on what `other` reads.
    pub fn replace_with(&self, other: &Self) {
        *self.0.write() = other.source();
    }

    /// Adds the records that a holder sent.
    pub fn add_fetched(&self, answer: RowsAnswer) {
        let RecordSource::Fetched(fetched) = self.source() else { return };
        let mut fetched = fetched.lock();
        for range in answer.ranges {
            fetched.add_range(range);
        }
        let rows = answer.keys.into_iter().zip(answer.values);
        fetched.rows.extend(rows.map(|(key, value)| (key.into(), value.into())));
        // Later parts are at least as new as the first.
        if fetched.log_version == 0 {
            fetched.applied = answer.applied;
            fetched.log_version = answer.log_version;
        }
    }

    /// Returns the ranges that reads have lacked since the last call.
    pub fn take_missed(&self) -> Vec<RowRange> {
        match self.source() {
            RecordSource::Replica(_) => Vec::new(),
            RecordSource::Fetched(fetched) => std::mem::take(&mut fetched.lock().missed),
        }
    }

    /// Returns the log index that the records include at least.
    pub fn applied_index(&self) -> u64 {
        match self.source() {
            RecordSource::Replica(replica) => *replica.watch_applied_index().borrow(),
            RecordSource::Fetched(fetched) => fetched.lock().applied,
        }
    }

    /// Returns the version of the log at that index.
    pub fn log_version(&self) -> LogVersion {
        match self.source() {
            RecordSource::Replica(replica) => replica.log_version(),
            RecordSource::Fetched(fetched) => LogVersion::from_number(fetched.lock().log_version),
        }
    }

    /// The value of `key`.
    ///
    /// # Errors
    /// [`StoreError`] when the database fails, or the record was not fetched.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        match self.source() {
            RecordSource::Replica(replica) => replica.get(key),
            RecordSource::Fetched(fetched) => {
                let range = (Bound::Included(key), Bound::Included(key));
                Ok(fetched.lock().scan(range, 1)?.pop().map(|row| row.value))
            }
        }
    }

    /// As [`StateReader::scan_prefix`].
    pub fn scan_prefix(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<KeyValue>, StoreError> {
        let from =
            after.filter(|after| *after >= prefix).map_or(Bound::Included(prefix), Bound::Excluded);
        self.scan_range((from, Bound::Excluded(&prefix_to_end(prefix))), limit)
    }

    /// As [`StateReader::scan_range`].
    pub fn scan_range(
        &self,
        range: KeyRange<'_>,
        limit: usize,
    ) -> Result<Vec<KeyValue>, StoreError> {
        match self.source() {
            RecordSource::Replica(replica) => replica.scan_range(range, limit),
            RecordSource::Fetched(fetched) => fetched.lock().scan(range, limit),
        }
    }
}

/// Adds the records of `ranges` to `answer`, until they have about `bytes_max`.
pub fn copy_records(
    replica: &StateReader,
    ranges: Vec<RowRange>,
    bytes_max: usize,
    answer: &mut RowsAnswer,
) -> Result<(), StoreError> {
    const RECORDS_AT_ONCE: usize = 64;
    let mut bytes = 0;
    for RowRange { from, to } in ranges {
        let mut reached = from.clone();
        while reached < to && bytes < bytes_max {
            let rows = if to.strip_suffix(&[0]) == Some(&reached[..]) {
                replica
                    .get(&reached)?
                    .map(|value| KeyValue { key: reached.clone().into(), value })
                    .into_iter()
                    .collect::<Vec<_>>()
            } else {
                replica.scan_range(to_bounds(&reached, &to), RECORDS_AT_ONCE)?
            };
            let mut is_whole = rows.len() < RECORDS_AT_ONCE;
            for KeyValue { key, value } in rows {
                reached = key_after(&key);
                bytes = bytes + key.len() + value.len();
                answer.keys.push(key.into());
                answer.values.push(value.into());
                if bytes >= bytes_max {
                    is_whole = false;
                    break;
                }
            }
            if is_whole {
                reached.clone_from(&to);
            }
        }
        answer.ranges.extend((from < reached).then_some(RowRange { from, to: reached }));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read::{EventReader, read_counts, read_user};
    use crate::testing::{UsersReplica, test_event, test_user_key};

    /// Repeats a read over fetched records until it lacks nothing. Each answer has one record.
    fn read_fetched<T>(from: &RecordReader, read: impl Fn(&RecordReader) -> T) -> T {
        let (RecordSource::Replica(replica), fetched) =
            (from.source(), RecordReader::without_records())
        else {
            panic!("no replica")
        };
        loop {
            let found = read(&fetched);
            let missed = fetched.take_missed();
            let mut answer = RowsAnswer::default();
            if missed.is_empty() {
                return found;
            }
            copy_records(&replica, missed, 1, &mut answer).unwrap();
            fetched.add_fetched(answer);
        }
    }

    #[test]
    fn rows_that_were_not_fetched_never_pass_for_an_unknown_user() {
        let replica = UsersReplica::new();
        let reader = RecordReader::without_records();
        let error = read_user(&reader, &replica.cipher, &test_user_key("anna")).unwrap_err();
        assert_eq!(error.kind(), bailiwick_core::error_kind::ErrorKind::Unavailable);
        assert_eq!(reader.take_missed().len(), 1);
    }

    #[test]
    fn fetched_baskets_read_as_those_of_the_replica() {
        let mut replica = UsersReplica::new();
        let lines = ["gas", "tent"].map(|item| test_event(item, item, "purchase"));
        let counting = crate::CountingPolicy::Counted;
        let command = replica.builder.record_anonymous_events(
            &replica.reader(),
            &test_user_key("anna"),
            &lines,
            counting,
            crate::testing::NOW,
        );
        replica.apply(command.unwrap()).unwrap();
        let read =
            |reader: &RecordReader| read_counts(reader, &replica.cipher, Default::default()).ok();
        assert_eq!(read_fetched(&replica.reader(), read).unwrap().baskets.len(), 1);
    }

    #[test]
    fn rows_that_come_one_by_one_read_as_those_of_the_replica() {
        let mut replica = UsersReplica::new();
        for (who, count) in [("anna", 100), ("bert", 3)] {
            let event = |at| test_event(&format!("e{at}"), &format!("i{at}"), "like");
            replica.record_events(who, &(0..count).map(event).collect::<Vec<_>>());
        }
        let read = |reader: &RecordReader| {
            let events = EventReader::open(reader, &replica.cipher, &test_user_key("anna"));
            let events = events.and_then(|events| events.count_signals()).ok()?;
            let all = reader.scan_prefix(&[], None, usize::MAX).ok()?;
            let all: Vec<_> = all.into_iter().map(|row| (row.key, row.value)).collect();
            Some((
                events,
                read_counts(reader, &replica.cipher, Default::default()).ok()?.items,
                all,
            ))
        };
        let expected = read(&replica.reader()).unwrap();
        assert_eq!((expected.0, expected.1.len()), (100, 100));
        assert!(read_fetched(&replica.reader(), read) == Some(expected));
    }
}
