//! The state as a command sees it: the stored rows, and over them the writes of the same batch.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::iter::Peekable;
use std::ops::Bound;

use bytes::Bytes;

use super::deleted_runs::{DeletedRun, DeletedRuns};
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
    deleted_runs: RefCell<&'a mut DeletedRuns>,
    visited_rows: Cell<u64>,
    fault: OnceCell<StoreError>,
}

impl<'a> StateView<'a> {
    pub(super) fn new(stored: &'a LayerStack, deleted_runs: &'a mut DeletedRuns) -> Self {
        Self {
            stored,
            changes: RowChanges::new(),
            deleted_runs: RefCell::new(deleted_runs),
            visited_rows: Cell::new(0),
            fault: OnceCell::new(),
        }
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
        let key = Bytes::copy_from_slice(key);
        self.deleted_runs.get_mut().note_row(&key);
        self.changes.insert(key, Some(value));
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

    /// Returns the first `limit` rows of a range of keys. Its work does not grow with the deleted rows that an earlier
    /// scan has passed.
    pub fn scan_range(&self, range: KeyRange<'_>, limit: usize) -> Vec<KeyValue> {
        self.try_scan(range, limit).unwrap_or_else(|error| self.record_failure(error))
    }

    fn try_scan(
        &self,
        (from, to): KeyRange<'_>,
        limit: usize,
    ) -> Result<Vec<KeyValue>, StoreError> {
        let mut deleted_runs = self.deleted_runs.borrow_mut();
        let mut rows = Vec::new();
        let mut run = None;
        let mut from = from.map(Bytes::copy_from_slice);
        'seek: while rows.len() < limit {
            let start = from.clone();
            for change in self.list_changes((start.as_ref().map(|key| &key[..]), to)) {
                self.visited_rows.set(self.visited_rows.get() + 1);
                let (key, value) = change?;
                let Some(value) = value else {
                    let run = run.get_or_insert_with(|| DeletedRun::new(key.clone()));
                    if let Some(end) = deleted_runs.extend_run(run, key) {
                        from = Bound::Included(end);
                        continue 'seek;
                    }
                    continue;
                };
                if let Some(run) = run.take() {
                    deleted_runs.keep_run(run);
                }
                rows.push(KeyValue { key, value });
                if rows.len() == limit {
                    break;
                }
            }
            break;
        }
        if let Some(run) = run {
            deleted_runs.keep_run(run);
        }
        Ok(rows)
    }

    /// Returns the rows and the markers of a range, with the changes of this batch.
    fn list_changes<'s>(&'s self, range: KeyRange<'s>) -> ChangeIterator<'s> {
        let Some(range) = clamp_to_group_keys(range) else { return Box::new(std::iter::empty()) };
        let changes = self.changes.range::<[u8], _>(range);
        let changes = changes.map(|(key, value)| Ok((key.clone(), value.clone())));
        Box::new(MergedChanges::new(self.stored.list_changes(range), changes))
    }

    /// Returns the number of rows, living or deleted, that the scans of this batch have visited. It differs between
    /// replicas, so only a test may read it.
    pub fn count_visited_rows(&self) -> u64 {
        self.visited_rows.get()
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

/// Rows and markers in the order of their keys.
pub(crate) type ChangeIterator<'a> = Box<dyn Iterator<Item = Result<RowChange, StoreError>> + 'a>;

/// Two ordered streams, merged into one. A change of the upper one hides that of the lower one.
///
/// Markers pass through, so each step reads at most one change of each layer.
pub(crate) struct MergedChanges<L: Iterator, U: Iterator> {
    lower: Peekable<L>,
    upper: Peekable<U>,
}

impl<L: Iterator, U: Iterator> MergedChanges<L, U> {
    pub(crate) fn new(lower: L, upper: U) -> Self {
        Self { lower: lower.peekable(), upper: upper.peekable() }
    }
}

impl<L, U> Iterator for MergedChanges<L, U>
where
    L: Iterator<Item = Result<RowChange, StoreError>>,
    U: Iterator<Item = Result<RowChange, StoreError>>,
{
    type Item = Result<RowChange, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        match (self.lower.peek(), self.upper.peek()) {
            (Some(Ok((lower, _))), Some(Ok((upper, _)))) if lower < upper => self.lower.next(),
            (Some(Ok((lower, _))), Some(Ok((upper, _)))) if lower == upper => {
                self.lower.next();
                self.upper.next()
            }
            (Some(Err(_)), _) | (_, None) => self.lower.next(),
            _ => self.upper.next(),
        }
    }
}
