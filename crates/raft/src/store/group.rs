//! The applied state of one group. One applier writes it, many readers read it, and one builder at a time copies it.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use bailiwick_base::injected_bug;
use bailiwick_core::ids::GroupId;
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use super::data_dir::{DataDir, remove_tree};
use super::deleted_runs::DeletedRuns;
use super::error::StoreError;
use super::layer::ChangeLayer;
use super::layer_stack::LayerStack;
use super::open::StoreOptions;
use super::reader::StateReader;
use super::state::AppliedState;
use super::view::{RowChange, RowChanges, StateView};
use crate::snapshot::dir::SnapshotDir;
use crate::snapshot::table::SnapshotTable;
use crate::types::{LogId, LogVersion, StoredMembership};

/// The applied state of one group.
#[derive(Clone)]
pub struct GroupStore {
    inner: Arc<GroupStoreInner>,
}

impl std::fmt::Debug for GroupStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "GroupStore({})", self.inner.id)
    }
}

pub(crate) struct GroupStoreInner {
    pub(crate) id: GroupId,
    pub(crate) applied_index: watch::Sender<u64>,
    layers_dir: PathBuf,
    cache_bytes: u64,
    snapshots: SnapshotDir,
    stack: RwLock<Arc<LayerStack>>,
    /// Its lock is held while a batch is written, and while the stack changes.
    state: Mutex<AppliedState>,
    deleted_runs: Mutex<DeletedRuns>,
}

/// The change of a group's position by a batch.
#[derive(Debug, Clone, Default)]
pub struct AppliedUpdate {
    /// The newest applied entry, if it changed.
    pub last_applied: Option<LogId>,
    /// The newest membership, if it changed.
    pub membership: Option<StoredMembership>,
}

impl GroupStoreInner {
    pub(crate) fn stack(&self) -> Arc<LayerStack> {
        Arc::clone(&self.stack.read())
    }

    pub(crate) fn applied_state(&self) -> AppliedState {
        self.state.lock().clone()
    }

    pub(crate) fn log_version(&self) -> LogVersion {
        LogVersion::of_membership(self.state.lock().membership.membership())
    }

    fn change_stack(&self, change: impl FnOnce(&mut LayerStack)) {
        let mut changed = LayerStack::clone(&self.stack());
        change(&mut changed);
        // Closing a layer takes time, which readers must not wait for.
        let old = std::mem::replace(&mut *self.stack.write(), Arc::new(changed));
        drop(old);
    }

    /// Deletes the directories of layers that are not in the stack.
    fn remove_other_layers(&self) -> Result<(), StoreError> {
        let found: Vec<_> =
            fs::read_dir(&self.layers_dir).into_iter().flatten().flatten().collect();
        // Under this lock, a new layer is either not yet on disk or already in the stack.
        let stack = (self.state.lock(), self.stack()).1;
        let is_unused = |path: &PathBuf| stack.layers().all(|layer| layer.path != *path);
        found
            .iter()
            .map(fs::DirEntry::path)
            .filter(is_unused)
            .try_for_each(|path| remove_tree(&path))
    }
}

impl GroupStore {
    pub(super) fn open(
        id: GroupId,
        dir: &DataDir,
        options: &StoreOptions,
    ) -> Result<Self, StoreError> {
        let snapshots = SnapshotDir::open(&dir.snapshots_path(&id), options.log_reserve.clone())?;
        let layers_dir = dir.layers_path(&id);
        let cache_bytes = options.cache_bytes;
        let (stack, state) = LayerStack::open(&layers_dir, snapshots.current(), cache_bytes)?;
        let inner = GroupStoreInner {
            id,
            applied_index: watch::Sender::new(state.applied_index()),
            layers_dir,
            cache_bytes,
            snapshots,
            stack: RwLock::new(Arc::new(stack)),
            state: Mutex::new(state),
            deleted_runs: Mutex::default(),
        };
        inner.remove_other_layers()?;
        Ok(Self { inner: Arc::new(inner) })
    }

    /// The group.
    pub fn id(&self) -> &GroupId {
        &self.inner.id
    }

    /// Returns a handle for reading.
    pub fn reader(&self) -> StateReader {
        StateReader { group: self.inner.clone() }
    }

    /// Returns the applied position, membership and hash, all of one moment.
    pub fn applied_state(&self) -> AppliedState {
        self.inner.applied_state()
    }

    pub(crate) fn snapshots(&self) -> &SnapshotDir {
        &self.inner.snapshots
    }

    /// Returns the version of the log after the last entry applied.
    pub(crate) fn log_version(&self) -> LogVersion {
        self.inner.log_version()
    }

    /// Runs `work` on a view of the current state. Writes its changes and the new position, all or nothing. Returns
    /// the rows written.
    ///
    /// Only the group's one applier may call this.
    pub fn apply(
        &self,
        work: impl FnOnce(&mut StateView<'_>) -> AppliedUpdate,
    ) -> Result<Vec<RowChange>, StoreError> {
        let stack = self.inner.stack();
        // The runs follow the batch, so they are lost with one that fails.
        let mut deleted_runs = std::mem::take(&mut *self.inner.deleted_runs.lock());
        let mut view = StateView::new(&stack, &mut deleted_runs);
        let update = work(&mut view);
        let changes = view.into_changes()?;
        self.write_changes(&changes, update)?;
        *self.inner.deleted_runs.lock() = deleted_runs;
        Ok(changes.into_iter().collect())
    }

    fn write_changes(&self, changes: &RowChanges, update: AppliedUpdate) -> Result<(), StoreError> {
        let inner = &self.inner;
        let mut writes = Vec::with_capacity(changes.len());
        let mut written_state = inner.state.lock();
        let mut state = written_state.clone();
        let stack = inner.stack();
        let live = match &stack.live {
            Some(live) => Arc::clone(live),
            None => {
                // A start finds the new layer by the last index of the frozen one.
                stack.layers().try_for_each(|frozen| frozen.empty_buffer())?;
                let live =
                    Arc::new(ChangeLayer::open(&inner.layers_dir, &state, inner.cache_bytes)?);
                inner.change_stack(|stack| stack.live = Some(Arc::clone(&live)));
                live
            }
        };
        for (key, after) in changes {
            let old = stack.get(key)?;
            if old != *after {
                state.replace_row(key, old.as_ref(), after.as_ref());
                writes.push((key.clone(), after.clone()));
            }
        }
        state.last_applied = update.last_applied.or(state.last_applied);
        // A start reads the members, the law and the catalog before it applies the log. These change seldom.
        let is_urgent = update.membership.is_some() || inner.id.pinned_to().is_none();
        if let Some(membership) = update.membership {
            state.membership = membership;
        }
        live.write(writes, &state)?;
        if is_urgent {
            live.empty_buffer()?;
        }
        *written_state = state;
        Ok(())
    }

    /// Publishes the applied index to the readers that wait for it.
    pub(crate) fn publish_applied_index(&self) {
        let mut index = self.inner.applied_state().applied_index();
        if injected_bug!(AppliedFalls) && index.is_multiple_of(16) {
            index = index.saturating_sub(8);
        }
        self.inner.applied_index.send_replace(index);
    }

    /// Returns the rows of the next snapshot, which no later batch changes. If an earlier snapshot failed, they are
    /// still its rows.
    pub(crate) fn freeze(&self) -> LayerStack {
        let state = self.inner.state.lock();
        self.inner.change_stack(|stack| {
            if stack.frozen.is_none() {
                stack.frozen = stack.live.take().map(|layer| (layer, state.clone()));
            }
        });
        LayerStack { live: None, ..LayerStack::clone(&self.inner.stack()) }
    }

    /// Puts the snapshot of the frozen rows in their place, and deletes their layer.
    pub(crate) fn replace_frozen(&self, snapshot: Arc<SnapshotTable>) -> Result<(), StoreError> {
        let state = self.inner.state.lock();
        self.inner.change_stack(|stack| (stack.snapshot, stack.frozen) = (Some(snapshot), None));
        drop(state);
        self.inner.remove_other_layers()
    }

    /// Makes the current snapshot the whole state. No batch may be applied meanwhile.
    pub(crate) fn reset_to_snapshot(&self) -> Result<(), StoreError> {
        let mut state = self.inner.state.lock();
        let fresh = LayerStack::from_snapshot(self.inner.snapshots.current());
        *state = fresh.state_below_live();
        *self.inner.deleted_runs.lock() = DeletedRuns::default();
        self.inner.change_stack(|stack| *stack = fresh);
        drop(state);
        self.inner.remove_other_layers()
    }

    pub(super) fn mark_removed(&self) {
        self.inner.change_stack(|stack| {
            *stack = LayerStack { is_removed: true, ..LayerStack::default() }
        });
    }

    /// Moves the changes that are only in memory to the database.
    pub(crate) fn empty_buffers(&self) -> Result<(), StoreError> {
        let _no_batch = self.inner.state.lock();
        self.inner.stack().layers().try_for_each(|layer| layer.empty_buffer())
    }

    pub(super) fn flush(&self) -> Result<(), StoreError> {
        let _no_batch = self.inner.state.lock();
        self.inner.stack().layers().try_for_each(|layer| layer.flush())
    }
}
