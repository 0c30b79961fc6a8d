//! The checkpoint: the position of each group's tree when the database was last made durable.
//!
//! It is a small file of its own. So a database that comes back older, or empty, is recognized.

use std::collections::BTreeMap;
use std::path::Path;

use bailiwick_core::ids::GroupId;
use prost::Message;

use super::error::StoreError;
use super::set_hash::SetHash;
use super::state::AppliedState;
use crate::store::checked_file::{read_checked, write_checked};
use crate::types::LogId;

/// The version that this build writes, and the newest that it reads.
const VERSION: u32 = 1;

/// The position of one group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CheckpointEntry {
    /// The last entry applied.
    pub last_applied: LogId,
    /// The hash of the group's rows.
    pub hash: SetHash,
}

/// The positions of all groups.
pub type CheckpointEntries = BTreeMap<GroupId, CheckpointEntry>;

#[derive(Clone, PartialEq, Message)]
struct CheckpointEntryForm {
    #[prost(string, tag = "1")]
    group: String,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
    #[prost(bytes = "vec", tag = "4")]
    hash: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct CheckpointForm {
    #[prost(uint32, tag = "1")]
    version: u32,
    #[prost(message, repeated, tag = "2")]
    marks: Vec<CheckpointEntryForm>,
}

/// Returns the checkpoint entry of a state, or `None` if nothing was applied yet.
#[must_use]
pub fn state_to_entry(state: &AppliedState) -> Option<CheckpointEntry> {
    state.last_applied.map(|last_applied| CheckpointEntry { last_applied, hash: state.hash })
}

/// Writes the checkpoint durably.
///
/// # Errors
/// [`StoreError::Io`].
pub fn write(path: &Path, entries: &CheckpointEntries) -> Result<(), StoreError> {
    let forms = entries.iter().map(|(group, entry)| CheckpointEntryForm {
        group: group.to_string(),
        term: entry.last_applied.leader_id.term,
        index: entry.last_applied.index,
        hash: entry.hash.to_bytes(),
    });
    let form = CheckpointForm { version: VERSION, marks: forms.collect() };
    write_checked(path, &form.encode_to_vec())
}

/// Reads the checkpoint. It has no entries before it is first written.
///
/// # Errors
/// [`StoreError`] when the file can't be read or is damaged.
pub fn read(path: &Path) -> Result<CheckpointEntries, StoreError> {
    let Some(body) = read_checked(path)? else { return Ok(CheckpointEntries::new()) };
    let damaged = |why: String| StoreError::Damaged { what: path.display().to_string(), why };
    let form = CheckpointForm::decode(body.as_slice()).map_err(|e| damaged(e.to_string()))?;
    if form.version != VERSION {
        return Err(damaged(format!("version {} is not {VERSION}", form.version)));
    }
    let entries = form.marks.into_iter().map(|m| {
        let group = m.group.parse().map_err(|_| damaged("a group's name".to_owned()))?;
        let hash = SetHash::from_bytes(&m.hash).ok_or_else(|| damaged("a hash".to_owned()))?;
        Ok((group, CheckpointEntry { last_applied: LogId::new_term_index(m.term, m.index), hash }))
    });
    entries.collect()
}
