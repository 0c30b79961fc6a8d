//! Read access to a group's state, outside of the applying of commands.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::watch;

use super::error::StoreError;
use super::group::GroupStoreInner;
use super::rows::{self, KeyValue};
use super::state::AppliedState;
use super::view::{KeyRange, clamp_to_group_keys};
use crate::types::LogVersion;

/// A cheap, shared handle for reading the applied state of one group.
///
/// Each row that is read was applied. Several reads may see different states, if a batch is applied in between.
#[derive(Clone)]
pub struct StateReader {
    pub(crate) group: Arc<GroupStoreInner>,
}

impl std::fmt::Debug for StateReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "StateReader({})", self.group.id)
    }
}

impl StateReader {
    /// Returns the version of the log after the last entry applied.
    pub fn log_version(&self) -> LogVersion {
        self.group.log_version()
    }

    /// The value of `key`.
    ///
    /// # Errors
    /// [`StoreError`] when the database fails.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        match rows::check_key(key) {
            Ok(()) => self.group.stack().get(key),
            Err(_) => Ok(None),
        }
    }

    /// Returns the first `limit` rows whose keys begin with `prefix`. If `after` is given, only rows behind that key
    /// count. For the next page, pass the last key of this one.
    ///
    /// # Errors
    /// [`StoreError`] when the database fails.
    pub fn scan_prefix(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<KeyValue>, StoreError> {
        let end = rows::first_key_after_prefix(prefix);
        let from = match after {
            Some(after) if after >= prefix => Bound::Excluded(after),
            _ => Bound::Included(prefix),
        };
        self.scan_range((from, end.as_deref().map_or(Bound::Unbounded, Bound::Excluded)), limit)
    }

    /// Returns the first `limit` rows of a range of keys.
    ///
    /// # Errors
    /// [`StoreError`] when the database fails.
    pub fn scan_range(
        &self,
        range: KeyRange<'_>,
        limit: usize,
    ) -> Result<Vec<KeyValue>, StoreError> {
        match clamp_to_group_keys(range) {
            Some(range) => self.group.stack().range(range).take(limit).collect(),
            None => Ok(Vec::new()),
        }
    }

    /// Follows the index of the last applied entry, which is 0 before the first. So a read can wait for the index
    /// that its revision names.
    pub fn watch_applied_index(&self) -> watch::Receiver<u64> {
        self.group.applied_index.subscribe()
    }

    /// Returns the applied position, membership and hash, all of one moment.
    pub fn applied_state(&self) -> AppliedState {
        self.group.applied_state()
    }
}
