//! The state row of a layer: the group's position, its members and the hash of its rows.

use bytes::Bytes;
use prost::Message;

use super::error::StoreError;
use super::set_hash::SetHash;
use crate::types::codec::Encode;
use crate::types::{LogId, SnapshotMeta, StoredMembership};

/// The version of the state row that this build writes, and the newest that it reads.
const VERSION: u32 = 1;

/// The applied position, membership and hash of a group. They are written in the same batch as the rows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AppliedState {
    /// The last entry applied.
    pub last_applied: Option<LogId>,
    /// The last membership applied.
    pub membership: StoredMembership,
    /// The hash of all rows.
    pub hash: SetHash,
    /// The number of rows.
    pub rows: u64,
}

#[derive(Clone, PartialEq, Message)]
struct AppliedStateForm {
    #[prost(uint32, tag = "1")]
    version: u32,
    #[prost(bytes = "bytes", tag = "2")]
    meta: Bytes,
    #[prost(bytes = "vec", tag = "3")]
    hash: Vec<u8>,
    #[prost(uint64, tag = "4")]
    rows: u64,
}

impl AppliedState {
    /// Returns the position and membership that a snapshot of this state covers.
    pub fn snapshot_meta(&self) -> SnapshotMeta {
        SnapshotMeta { last_log_id: self.last_applied, last_membership: self.membership.clone() }
    }

    /// Returns the index of the last entry applied, or 0 if there is none.
    pub fn applied_index(&self) -> u64 {
        self.last_applied.map_or(0, |id| id.index)
    }

    /// Accounts for the change of one row.
    pub(crate) fn replace_row(&mut self, key: &[u8], old: Option<&Bytes>, new: Option<&Bytes>) {
        if let Some(old) = old {
            self.hash.remove(key, old);
            self.rows = self.rows.saturating_sub(1);
        }
        if let Some(new) = new {
            self.hash.add(key, new);
            self.rows += 1;
        }
    }

    /// Checks that the rows of a snapshot are those that this state announces.
    pub(crate) fn check_rows(&self, found: &Self) -> Result<(), StoreError> {
        let Self { hash, rows, .. } = self;
        if (&found.hash, &found.rows) == (hash, rows) {
            return Ok(());
        }
        let why = format!("{} rows with hash {}, not {rows} with {hash}", found.rows, found.hash);
        Err(StoreError::Damaged { what: "a snapshot".to_owned(), why })
    }

    /// Encodes the row.
    pub fn encode(&self) -> Vec<u8> {
        let form = AppliedStateForm {
            version: VERSION,
            meta: self.snapshot_meta().encode(),
            hash: self.hash.to_bytes(),
            rows: self.rows,
        };
        form.encode_to_vec()
    }

    /// Decodes the row.
    ///
    /// # Errors
    /// [`StoreError`] when the bytes are of a newer version or damaged.
    pub fn decode(bytes: Bytes) -> Result<Self, StoreError> {
        let damaged = |why: String| StoreError::Damaged { what: "a state row".to_owned(), why };
        let form = AppliedStateForm::decode(bytes).map_err(|e| damaged(e.to_string()))?;
        if form.version != VERSION {
            return Err(damaged(format!("version {} is not {VERSION}", form.version)));
        }
        let meta = SnapshotMeta::decode(form.meta)?;
        let hash = SetHash::from_bytes(&form.hash);
        Ok(Self {
            last_applied: meta.last_log_id,
            membership: meta.last_membership,
            hash: hash.ok_or_else(|| damaged("the hash is not 32 bytes long".to_owned()))?,
            rows: form.rows,
        })
    }
}
