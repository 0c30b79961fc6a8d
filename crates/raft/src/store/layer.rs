//! One layer of a group's state: the rows that some entries of the log have changed or deleted.
//!
//! The newest changes gather in memory, and go to the database together: each of its batches costs a write to a file, and
//! each row a copy of its page. A crash loses only changes that the log has, and the next start applies those again.

use std::collections::HashSet;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::RwLock;

use super::engine::{StateDatabase, catch_panic};
use super::error::StoreError;
use super::rows::{FIRST_KEY, RESERVED_KEY_BYTE, STATE_KEY};
use super::set_hash::SetHash;
use super::state::AppliedState;
use super::view::{KeyRange, MergedChanges, RowChange, RowChanges};

/// The row with the hash of the layer's own rows, and of the state below it.
const HASH_KEY: &[u8] = &[RESERVED_KEY_BYTE, 1];
/// The last byte of a stored value. An empty value stands for a deleted row.
const VALUE_MARK: u8 = 1;
/// The bytes of changes after which they go to the database. They are those of a few hundred events.
const BUFFERED_BYTES_MAX: usize = 256 << 10;

/// The changes after one position of the log.
#[derive(Debug)]
pub(crate) struct ChangeLayer {
    database: StateDatabase,
    pub(super) path: PathBuf,
    /// The hash of the layer before its first batch.
    first_hash: SetHash,
    buffer: RwLock<WriteBuffer>,
    /// The beginnings of the database's keys. Most reads are for keys that it lacks, and need not ask it.
    stored_prefixes: RwLock<HashSet<KeyPrefix>>,
}

/// The first bytes of a key, filled up with zeros. They reach well into the key of a row's user.
type KeyPrefix = [u8; 16];

fn key_to_prefix(key: &[u8]) -> KeyPrefix {
    std::array::from_fn(|at| key.get(at).copied().unwrap_or(0))
}

/// The changes that the database lacks.
#[derive(Debug, Clone, Default)]
struct WriteBuffer {
    /// A scan keeps the changes of its start, so it misses none that move to the database meanwhile.
    changes: Arc<RowChanges>,
    bytes: usize,
    /// The state after them; `None` if the database has the newest one.
    state: Option<AppliedState>,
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
        let stored_prefixes = RwLock::default();
        Ok(Self { database, path, first_hash, buffer: RwLock::default(), stored_prefixes })
    }

    /// Reads all rows, and compares them with the hash that each batch stores. Returns the state after the layer, or
    /// `None` if it has no batch. A layer that was not new must be verified before it is read.
    pub(super) fn verify(&self) -> Result<Option<AppliedState>, StoreError> {
        catch_panic(|| {
            let mut found = self.first_hash;
            for row in self.database.range((Bound::Included(FIRST_KEY), Bound::Unbounded)) {
                let row = row?;
                found.add(&row.key, &row.value);
                self.stored_prefixes.write().insert(key_to_prefix(&row.key));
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
        if let Some(change) = self.buffer.read().changes.get(key) {
            return Ok(Some(change.clone()));
        }
        Ok(self.get_stored(key)?.as_ref().map(decode_value))
    }

    fn get_stored(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let may_have = self.stored_prefixes.read().contains(&key_to_prefix(key));
        if may_have { self.database.get(key) } else { Ok(None) }
    }

    /// Returns false if the database is known to have no key in a range.
    fn may_have_range(&self, (from, to): KeyRange<'_>) -> bool {
        let (
            Bound::Included(from) | Bound::Excluded(from),
            Bound::Included(to) | Bound::Excluded(to),
        ) = (from, to)
        else {
            return true;
        };
        let prefix = key_to_prefix(from);
        prefix != key_to_prefix(to) || self.stored_prefixes.read().contains(&prefix)
    }

    /// Returns the changes in a range that is not empty.
    pub(super) fn range<'k>(
        &self,
        (from, to): KeyRange<'k>,
    ) -> impl Iterator<Item = Result<RowChange, StoreError>> + use<'k> {
        let changes = Arc::clone(&self.buffer.read().changes);
        let mut next = from.map(Bytes::copy_from_slice);
        let buffered = std::iter::from_fn(move || {
            let rest = (next.as_ref().map(|key| &key[..]), to);
            let (key, value) = changes.range::<[u8], _>(rest).next()?;
            next = Bound::Excluded(key.clone());
            Some(Ok((key.clone(), value.clone())))
        });

        let stored = self.may_have_range((from, to)).then(|| self.database.range((from, to)));
        let stored = stored.into_iter().flatten();
        MergedChanges::new(
            stored.map(|row| row.map(|row| (row.key, decode_value(&row.value)))),
            buffered,
        )
    }

    /// Takes changes and the state after them. Readers see all of them or none.
    pub(super) fn write(
        &self,
        changes: Vec<RowChange>,
        state: &AppliedState,
    ) -> Result<(), StoreError> {
        let mut buffer = self.buffer.write();
        for (key, value) in &changes {
            buffer.bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
        }
        Arc::make_mut(&mut buffer.changes).extend(changes);
        buffer.state = Some(state.clone());
        let is_full = buffer.bytes >= BUFFERED_BYTES_MAX;
        drop(buffer);

        if is_full { self.empty_buffer() } else { Ok(()) }
    }

    /// Moves the buffered changes to the database, all or nothing. No other call may write meanwhile.
    pub(super) fn empty_buffer(&self) -> Result<(), StoreError> {
        let WriteBuffer { changes, state, .. } = self.buffer.read().clone();
        let Some(state) = state else { return Ok(()) };

        let mut hash = self.read_hash()?;
        let mut rows = Vec::with_capacity(changes.len() + 2);
        for (key, after) in changes.iter() {
            if let Some(before) = self.get_stored(key)? {
                hash.remove(key, &before);
            }
            let value = encode_value(after.as_ref());
            hash.add(key, &value);
            rows.push((&key[..], value));
        }
        rows.extend([(STATE_KEY, state.encode()), (HASH_KEY, hash.to_bytes())]);
        self.database.apply_batch(rows.into_iter())?;
        self.stored_prefixes.write().extend(changes.keys().map(|key| key_to_prefix(key)));

        *self.buffer.write() = WriteBuffer::default();
        Ok(())
    }

    /// Hands all changes to the system. No other call may write meanwhile.
    pub(super) fn flush(&self) -> Result<(), StoreError> {
        self.empty_buffer()?;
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
        layer.write(rows.into(), &AppliedState::default()).unwrap();
        layer.empty_buffer().unwrap();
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
