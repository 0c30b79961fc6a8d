//! The applied state of all groups of a node.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::ids::GroupId;
use parking_lot::Mutex;

use super::data_dir::{DataDir, remove_tree};
use super::error::StoreError;
use super::group::GroupStore;
use crate::store::log_reserve::LogReserve;

/// The options of the store.
#[derive(Debug, Clone)]
pub struct StoreOptions {
    /// The bytes of sled's page cache, for each group.
    pub cache_bytes: u64,
    /// The room that snapshots leave to the log.
    pub log_reserve: LogReserve,
}

impl Default for StoreOptions {
    fn default() -> Self {
        Self { cache_bytes: 4 << 20, log_reserve: LogReserve::default() }
    }
}

/// The applied state of all groups of a node.
#[derive(Debug, Clone)]
pub struct StateStore {
    inner: Arc<StateStoreInner>,
}

#[derive(Debug)]
struct StateStoreInner {
    groups: Mutex<BTreeMap<GroupId, GroupStore>>,
    options: StoreOptions,
    dir: DataDir,
}

impl StateStore {
    /// Opens the store of a data directory.
    ///
    /// # Errors
    /// [`StoreError`] when the file system refuses.
    pub fn open(dir: &DataDir, options: StoreOptions) -> Result<Self, StoreError> {
        dir.set_former_state_aside()?;
        let inner = StateStoreInner { dir: dir.clone(), groups: Mutex::default(), options };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Returns the data directory.
    pub fn data_dir(&self) -> &DataDir {
        &self.inner.dir
    }

    /// Returns the state of one group. It is empty if the node did not have the group yet. Blocks while the rows are
    /// checked that have changed since the snapshot.
    ///
    /// # Errors
    /// [`StoreError`] when rights or space forbid it.
    pub fn open_group(&self, id: &GroupId) -> Result<GroupStore, StoreError> {
        let mut groups = self.inner.groups.lock();
        if let Some(group) = groups.get(id) {
            return Ok(group.clone());
        }
        let group = GroupStore::open(id.clone(), &self.inner.dir, &self.inner.options)?;
        groups.insert(id.clone(), group.clone());
        Ok(group)
    }

    /// Removes a group's rows and snapshots, since the node has left it. Its log is not touched.
    ///
    /// # Errors
    /// [`StoreError`] when the file system refuses.
    pub fn remove_group(&self, id: &GroupId) -> Result<(), StoreError> {
        self.inner.groups.lock().remove(id).inspect(GroupStore::mark_removed);
        remove_tree(&self.inner.dir.layers_path(id))?;
        remove_tree(&self.inner.dir.snapshots_path(id))
    }

    /// Writes what sled holds in memory, so that the next start need not apply it again. Blocks on the disk.
    ///
    /// # Errors
    /// [`StoreError`] when sled fails.
    pub fn flush(&self) -> Result<(), StoreError> {
        let groups: Vec<_> = self.inner.groups.lock().values().cloned().collect();
        groups.iter().try_for_each(GroupStore::flush)
    }
}
