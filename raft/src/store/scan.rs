//! A scan of a whole tree as it was at one moment, while further batches are applied.
//!
//! sled's iterators are not snapshots. So a scan reads page by page, under the same lock as the writing of batches.
//! Each batch saves old values in an overlay, for the keys that the scan has not reached yet.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::MutexGuard;

use super::error::StoreError;
use super::group::{GroupStoreInner, WriteState};
use super::rows::KeyValue;
use super::state::AppliedState;
use super::view::clamp_to_group_keys;

/// The number of rows in one page. No batch is written while a page is read, so a page is short.
const PAGE_ROWS: usize = 256;

/// The most bytes of old values that are kept for a scan. If it lags further behind, batches wait.
const OVERLAY_BYTES_MAX: usize = 64 << 20;

/// The old values of keys that changed after the scan began, and that it has not reached yet.
#[derive(Debug, Default)]
pub(crate) struct ScanOverlay {
    /// The number of the scan, which tells it from a later one.
    number: u64,
    cursor: Option<Bytes>,
    old_values: BTreeMap<Bytes, Option<Bytes>>,
    bytes: usize,
}

impl ScanOverlay {
    /// Saves the value that `key` had before its first change.
    pub(crate) fn save_old_value(&mut self, key: &Bytes, old: Option<Bytes>) {
        if self.cursor.as_ref().is_some_and(|cursor| key <= cursor)
            || self.old_values.contains_key(key)
        {
            return;
        }
        self.bytes += count_row_bytes(key, old.as_ref());
        self.old_values.insert(key.clone(), old);
    }

    /// Takes the lock for a batch, as soon as the scan's overlay has room.
    pub(crate) fn wait_for_room(group: &GroupStoreInner) -> MutexGuard<'_, WriteState> {
        let full =
            |w: &mut WriteState| w.overlay.as_ref().is_some_and(|o| o.bytes > OVERLAY_BYTES_MAX);
        let mut state = group.lock_write_state();
        group.overlay_room.wait_while(&mut state, full);
        state
    }

    /// Takes out the old values up to and including `upto`, or all of them if `upto` is absent.
    fn take_old_values(&mut self, upto: Option<&Bytes>) -> BTreeMap<Bytes, Option<Bytes>> {
        let rest = match upto {
            None => BTreeMap::new(),
            Some(upto) => {
                let mut rest = self.old_values.split_off(upto);
                if let Some((key, old)) = rest.remove_entry(upto) {
                    self.old_values.insert(key, old);
                }
                rest
            }
        };
        let taken = std::mem::replace(&mut self.old_values, rest);
        self.bytes -=
            taken.iter().map(|(key, old)| count_row_bytes(key, old.as_ref())).sum::<usize>();
        taken
    }
}

fn count_row_bytes(key: &Bytes, old: Option<&Bytes>) -> usize {
    key.len() + old.map_or(0, Bytes::len)
}

/// A scan of one group's state at one moment.
pub(crate) struct SnapshotScan {
    group: Arc<GroupStoreInner>,
    state: AppliedState,
    number: u64,
    done: bool,
}

impl SnapshotScan {
    pub(crate) fn start(group: &Arc<GroupStoreInner>) -> Self {
        let mut write_state = group.lock_write_state();
        let state = write_state.state.clone();
        write_state.scans += 1;
        let number = write_state.scans;
        write_state.overlay = Some(ScanOverlay { number, ..ScanOverlay::default() });
        drop(write_state);
        Self { group: group.clone(), state, number, done: false }
    }

    /// Returns the state that is scanned.
    pub(crate) fn applied_state(&self) -> &AppliedState {
        &self.state
    }

    /// Returns the next rows in the order of their keys. The page is empty at the end.
    pub(crate) fn next_page(&mut self) -> Result<Vec<KeyValue>, StoreError> {
        while !self.done {
            let page = self.read_page()?;
            self.group.overlay_room.notify_all();
            if !page.is_empty() {
                return Ok(page);
            }
        }
        Ok(Vec::new())
    }

    fn read_page(&mut self) -> Result<Vec<KeyValue>, StoreError> {
        let mut write_state = self.group.lock_write_state();
        let overlay = write_state.overlay.as_mut().filter(|o| o.number == self.number);
        let overlay = overlay.ok_or_else(interrupted_error)?;
        let from = overlay.cursor.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let Some(range) = clamp_to_group_keys((from, Bound::Unbounded)) else {
            return Err(interrupted_error());
        };
        let rows = self.group.read_tree(|tree| tree.scan_range(range, PAGE_ROWS))?;
        let upto = rows.last().filter(|_| rows.len() == PAGE_ROWS).map(|row| row.key.clone());
        self.done = upto.is_none();
        let mut page: BTreeMap<Bytes, Option<Bytes>> =
            rows.into_iter().map(|row| (row.key, Some(row.value))).collect();
        page.extend(overlay.take_old_values(upto.as_ref()));
        overlay.cursor = upto;
        let rows =
            page.into_iter().filter_map(|(key, value)| Some(KeyValue { key, value: value? }));
        Ok(rows.collect())
    }
}

fn interrupted_error() -> StoreError {
    StoreError::Damaged {
        what: "a scan".to_owned(),
        why: "the state was replaced, or another scan began".to_owned(),
    }
}

impl Drop for SnapshotScan {
    fn drop(&mut self) {
        let mut write_state = self.group.lock_write_state();
        if write_state.overlay.as_ref().is_some_and(|o| o.number == self.number) {
            write_state.overlay = None;
        }
        drop(write_state);
        self.group.overlay_room.notify_all();
    }
}
