//! One layer of a group's state: the rows that some entries of the log have changed or deleted.

use std::ops::Bound;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::engine::{StateDatabase, catch_panic};
use super::error::StoreError;
use super::rows::{FIRST_KEY, RESERVED_KEY_BYTE, STATE_KEY};
use super::set_hash::SetHash;
use super::state::AppliedState;
use super::view::{KeyRange, RowChange};

/// The row with the hash of the layer's own rows, and of the state below it.
const HASH_KEY: &[u8] = &[RESERVED_KEY_BYTE, 1];
/// The last byte of a stored value. An empty value stands for a deleted row.
const VALUE_MARK: u8 = 1;

/// The changes after one position of the log.
#[derive(Debug)]
pub(crate) struct ChangeLayer {
    database: StateDatabase,
    pub(super) path: PathBuf,
    /// The hash of the layer before its first batch.
    first_hash: SetHash,
}

/// A change, with what the layer itself held for its key.
pub(super) struct LayerWrite<'a> {
    pub(super) key: &'a Bytes,
    pub(super) before: Option<Option<Bytes>>,
    pub(super) after: &'a Option<Bytes>,
}

fn encode_value(value: Option<&Bytes>) -> Vec<u8> {
    value.map(|value| [value, &[VALUE_MARK][..]].concat()).unwrap_or_default()
}

fn decode_value(marked: &Bytes) -> Option<Bytes> {
    marked.len().checked_sub(1).map(|length| marked.slice(..length))
}

impl ChangeLayer {
    /// Returns the directory of the layer over `below`. Its name is the first index that it may hold.
    pub(super) fn path_over(group_dir: &Path, below: &AppliedState) -> PathBuf {
        group_dir.join(below.last_applied.map_or(0, |id| id.index + 1).to_string())
    }

    /// Opens the layer over `below`, and creates it if necessary.
    pub(super) fn open(
        group_dir: &Path,
        below: &AppliedState,
        cache_bytes: u64,
    ) -> Result<Self, StoreError> {
        let path = Self::path_over(group_dir, below);
        let mut first_hash = SetHash::default();
        first_hash.add(STATE_KEY, &below.encode());
        let database = catch_panic(|| StateDatabase::open(&path, cache_bytes))?;
        Ok(Self { database, path, first_hash })
    }

    /// Reads all rows, and compares them with the hash that each batch stores. Returns the state after the layer, or
    /// `None` if it has no batch.
    pub(super) fn verify(&self) -> Result<Option<AppliedState>, StoreError> {
        catch_panic(|| {
            let mut found = self.first_hash;
            for row in self.database.range((Bound::Included(FIRST_KEY), Bound::Unbounded)) {
                row.map(|row| found.add(&row.key, &row.value))?;
            }
            if found != self.read_hash()? {
                let what = self.path.display().to_string();
                let why = "its hash does not match".into();
                return Err(StoreError::Damaged { what, why });
            }
            self.database.get(STATE_KEY)?.map(AppliedState::decode).transpose()
        })
    }

    fn read_hash(&self) -> Result<SetHash, StoreError> {
        let stored = self.database.get(HASH_KEY)?;
        Ok(stored.and_then(|bytes| SetHash::from_bytes(&bytes)).unwrap_or(self.first_hash))
    }

    /// Returns the change of `key`, or `None` if the layer has none.
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Option<Bytes>>, StoreError> {
        Ok(self.database.get(key)?.as_ref().map(decode_value))
    }

    pub(super) fn range<'k>(
        &self,
        range: KeyRange<'k>,
    ) -> impl Iterator<Item = Result<RowChange, StoreError>> + use<'k> {
        self.database.range(range).map(|row| row.map(|row| (row.key, decode_value(&row.value))))
    }

    /// Writes changes and the state after them, all or nothing.
    pub(super) fn write(
        &self,
        writes: &[LayerWrite<'_>],
        state: &AppliedState,
    ) -> Result<(), StoreError> {
        let mut hash = self.read_hash()?;
        let mut rows = Vec::with_capacity(writes.len() + 2);
        for LayerWrite { key, before, after } in writes {
            let value = encode_value(after.as_ref());
            if let Some(before) = before {
                hash.remove(key, &encode_value(before.as_ref()));
            }
            hash.add(key, &value);
            rows.push((&key[..], value));
        }
        rows.extend([(STATE_KEY, state.encode()), (HASH_KEY, hash.to_bytes())]);
        self.database.apply_batch(rows.into_iter())
    }

    pub(super) fn flush(&self) -> Result<(), StoreError> {
        self.database.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes two rows over the empty state, spoils the layer, and opens it over `below`.
    fn is_believed(spoil: &[(&[u8], &[u8])], below: &AppliedState) -> bool {
        let dir = tempfile::tempdir().unwrap();
        let layer = ChangeLayer::open(dir.path(), &AppliedState::default(), 1 << 20).unwrap();
        let rows = [(Bytes::from("a"), Some(Bytes::from("1"))), (Bytes::from("b"), None)];
        let writes = rows.each_ref().map(|(key, after)| LayerWrite { key, before: None, after });
        layer.write(&writes, &AppliedState::default()).unwrap();
        layer
            .database
            .apply_batch(spoil.iter().map(|(key, value)| (*key, value.to_vec())))
            .unwrap();
        drop(layer);
        ChangeLayer::open(dir.path(), below, 1 << 20).unwrap().verify().is_ok()
    }

    #[test]
    fn a_row_changed_added_or_revived_is_noticed_and_so_is_another_snapshot() {
        let empty = AppliedState::default();
        assert!(is_believed(&[], &empty));
        for key in [b"a", b"b", b"c"] {
            assert!(!is_believed(&[(key, b"3\x01")], &empty));
        }
        assert!(!is_believed(&[], &AppliedState { rows: 1, ..empty }));
    }
}
