//! The fuzzer's entry points to this crate's private decoders. They need the feature `fuzzing`.

use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;

use bailiwick_core::ids::GroupId;
use bytes::Bytes;

use crate::snapshot::part::PartFile;
use crate::snapshot::table::SnapshotTable;
use crate::snapshot::{SnapshotFile, SnapshotWriter};
use crate::store::error::StoreError;
use crate::store::log_reserve::LogReserve;
use crate::store::rows::KeyValue;
use crate::store::state::AppliedState;
use crate::types::codec::Encode as _;
use crate::types::{Entry, LogId, Vote};
use crate::wal::LogPosition;
use crate::wal::record::{self, LogRecord};

/// Decodes a frame of the log: first the bytes as they are, then the same bytes with a valid checksum.
pub fn decode_log_record(bytes: &[u8]) {
    let bytes = Bytes::copy_from_slice(bytes);
    record::decode(bytes.clone(), 5);
    record::has_later_sync(&bytes, 5, 100);
    let mut framed = Vec::new();
    record::append_frame(&bytes, 5, &mut framed);
    record::decode(framed.into(), 5);
}

/// Decodes the values that openraft keeps in the log.
pub fn decode_raft_values(bytes: &[u8]) {
    let bytes = Bytes::copy_from_slice(bytes);
    let _ = (Entry::decode(bytes.clone()), Vote::decode(bytes.clone()), LogId::decode(bytes));
}

/// Reads a snapshot to its last row.
pub fn read_snapshot(file: &Path) {
    let Ok(found) = SnapshotFile::open(file) else { return };
    let _ = found.verify();
    if let Ok(table) = SnapshotTable::build(found) {
        for row in table.range((Bound::Unbounded, Bound::Unbounded)) {
            drop(row);
        }
    }
}

/// Decodes the applied state of a group.
pub fn decode_applied_state(bytes: &[u8]) {
    let _ = AppliedState::decode(Bytes::copy_from_slice(bytes));
}

/// Builds the fuzzer's first inputs: frames of the log, an applied state, and a snapshot at `file`.
///
/// # Errors
/// [`StoreError`] when the snapshot can't be written.
pub fn build_seed_corpus(file: &Path) -> Result<SeedCorpus, StoreError> {
    let group: Arc<str> = "users-eu-0".into();
    let at = LogPosition { term: 3, index: 7 };
    let body = Bytes::from_static(b"\x01\x0a\x02");
    let entry = LogRecord::Entry { group: Arc::clone(&group), at, body: body.clone() };
    let mut log = Vec::new();
    for record in
        [entry, LogRecord::Vote { group: Arc::clone(&group), vote: body }, LogRecord::SyncMarker]
    {
        record::encode(&record, 5, 11, &mut log);
    }
    let state = AppliedState { rows: 1, ..AppliedState::default() };
    let part = PartFile::create(file.with_extension("part"), LogReserve::new(0))?;
    let mut snapshot = SnapshotWriter::new(part, &GroupId::Control, &state)?;
    snapshot.push(&KeyValue { key: Bytes::from_static(b"k"), value: Bytes::from_static(b"v") })?;
    let snapshot = snapshot.finish()?;
    std::fs::rename(snapshot.path(), file).map_err(StoreError::io("rename to", file))?;
    Ok(SeedCorpus { log, state: state.encode() })
}

/// The first inputs of the fuzzer.
pub struct SeedCorpus {
    /// Frames of the log.
    pub log: Vec<u8>,
    /// The applied state of a group.
    pub state: Vec<u8>,
}
