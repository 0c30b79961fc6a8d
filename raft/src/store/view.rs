//! The state as a command sees it: the stored rows, and over them the writes of the same batch.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::iter::Peekable;
use std::ops::Bound;

use bytes::Bytes;

use super::error::StoreError;
use super::layer_stack::LayerStack;
use super::rows::{self, KeyValue, RowError};

/// A key with its new value. Without a value, the row is deleted.
pub type RowChange = (Bytes, Option<Bytes>);

/// The rows of one batch of commands, not yet written.
pub(crate) type RowChanges = BTreeMap<Bytes, Option<Bytes>>;

/// The state as a command sees it. It includes every command that was applied before, in this batch or earlier.
///
/// Reads can't fail for a command. If the store fails, reads return nothing and the whole batch is thrown away. So no
/// command is applied to half a state.
#[derive(Debug)]
pub struct StateView<'a> {
    stored: &'a LayerStack,
    changes: RowChanges,
    fault: OnceCell<StoreError>,
}

impl<'a> StateView<'a> {
    pub(crate) fn new(stored: &'a LayerStack) -> Self {
        Self { stored, changes: RowChanges::new(), fault: OnceCell::new() }
    }

    /// The value of `key`.
    pub fn get(&self, key: &[u8]) -> Option<Bytes> {
        if let Some(changed) = self.changes.get(key) {
            return changed.clone();
        }
        rows::check_key(key).ok()?;
        self.stored.get(key).unwrap_or_else(|error| self.record_failure(error))
    }

    /// Sets the value of `key`.
    ///
    /// # Errors
    /// [`RowError`], the same on every replica, when the key or the value is refused. Nothing changes then.
    pub fn put(&mut self, key: &[u8], value: impl Into<Bytes>) -> Result<(), RowError> {
        let value = value.into();
        rows::check_row(key, &value)?;
        self.changes.insert(Bytes::copy_from_slice(key), Some(value));
        Ok(())
    }

    /// Deletes `key`. A key that does not exist, or is not valid, changes nothing.
    pub fn delete(&mut self, key: &[u8]) {
        if rows::check_key(key).is_ok() {
            self.changes.insert(Bytes::copy_from_slice(key), None);
        }
    }

    /// Returns the first `limit` rows whose keys begin with `prefix`. If `after` is given, only rows behind that key
    /// count.
    pub fn scan_prefix(&self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Vec<KeyValue> {
        let end = rows::first_key_after_prefix(prefix);
        let from = match after {
            Some(after) if after >= prefix => Bound::Excluded(after),
            _ => Bound::Included(prefix),
        };
        let to = end.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        self.scan_range((from, to), limit)
    }

    /// Returns the first `limit` rows of a range of keys.
    pub fn scan_range(&self, range: KeyRange<'_>, limit: usize) -> Vec<KeyValue> {
        let Some(range) = clamp_to_group_keys(range) else { return Vec::new() };
        let changes = self.changes.range::<[u8], _>(range);
        let changes = changes.map(|(key, value)| Ok((key.clone(), value.clone())));
        let rows = MergedRows::new(self.stored.range(range), changes).take(limit);
        rows.collect::<Result<_, _>>().unwrap_or_else(|error| self.record_failure(error))
    }

    /// Stops this replica at a command that it can't apply as the others do. Nothing of the batch is written, and the
    /// process ends with the reason.
    pub fn halt(&self, why: impl Into<String>) {
        self.record_failure(StoreError::Halted { why: why.into() })
    }

    fn record_failure<T: Default>(&self, error: StoreError) -> T {
        // Only the first failure counts; the later ones follow from it.
        let _ = self.fault.set(error);
        T::default()
    }

    /// Returns the number of rows that the batch has changed so far.
    pub(crate) fn len(&self) -> usize {
        self.changes.len()
    }

    /// Returns the changes of the batch, or the failure that spoilt it.
    pub(crate) fn into_changes(self) -> Result<RowChanges, StoreError> {
        match self.fault.into_inner() {
            None => Ok(self.changes),
            Some(fault) => Err(fault),
        }
    }
}

/// A range of keys.
pub type KeyRange<'k> = (Bound<&'k [u8]>, Bound<&'k [u8]>);

/// Returns the part of a range that a group may use. Returns `None` if that part is empty, since a `BTreeMap` may
/// panic on an empty range.
pub(crate) fn clamp_to_group_keys<'k>((from, to): KeyRange<'k>) -> Option<KeyRange<'k>> {
    let from = match from {
        Bound::Included(key) | Bound::Excluded(key) if key < rows::FIRST_KEY => {
            Bound::Included(rows::FIRST_KEY)
        }
        Bound::Unbounded => Bound::Included(rows::FIRST_KEY),
        other => other,
    };
    let empty = match (from, to) {
        (Bound::Included(a), Bound::Included(b)) => a > b,
        (Bound::Included(a) | Bound::Excluded(a), Bound::Excluded(b))
        | (Bound::Excluded(a), Bound::Included(b)) => a >= b,
        _ => false,
    };
    (!empty).then_some((from, to))
}

/// Two ordered streams, merged into one. The changes hide the rows of the tree.
pub(crate) struct MergedRows<T: Iterator, C: Iterator> {
    tree: Peekable<T>,
    changes: Peekable<C>,
}

impl<T: Iterator, C: Iterator> MergedRows<T, C> {
    pub(crate) fn new(tree: T, changes: C) -> Self {
        Self { tree: tree.peekable(), changes: changes.peekable() }
    }
}

impl<T, C> Iterator for MergedRows<T, C>
where
    T: Iterator<Item = Result<KeyValue, StoreError>>,
    C: Iterator<Item = Result<RowChange, StoreError>>,
{
    type Item = Result<KeyValue, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let key = match self.changes.peek() {
                None => return self.tree.next(),
                Some(Err(error)) => return Some(Err(error.clone())),
                Some(Ok((key, _))) => key,
            };
            if let Some(row) = self.tree.next_if(|row| row.as_ref().map_or(true, |r| r.key < *key))
            {
                return Some(row);
            }
            self.tree.next_if(|row| row.as_ref().is_ok_and(|r| r.key == *key));
            if let Some(Ok((key, Some(value)))) = self.changes.next() {
                return Some(Ok(KeyValue { key, value }));
            }
        }
    }
}
