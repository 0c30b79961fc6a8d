//! The applied state of one group. One applier writes it, many readers read it, and one scan at a time copies it.

use std::sync::Arc;

use bailiwick_core::ids::GroupId;
use bytes::Bytes;
use parking_lot::{Condvar, Mutex, MutexGuard, RwLock};
use tokio::sync::watch;

use super::engine::{DatabaseTree, StateDatabase};
use super::error::StoreError;
use super::patch::{SnapshotPatch, drop_patch};
use super::reader::StateReader;
use super::rows::{KeyValue, STATE_KEY};
use super::scan::{ScanOverlay, SnapshotScan};
use super::state::AppliedState;
use super::view::{KeyRange, RowChanges, StateView};
use crate::mutant::{Mutant, is_planted};
use crate::types::{LogId, LogVersion, StoredMembership};

/// The applied state of one group.
#[derive(Clone)]
pub struct GroupStore {
    pub(crate) inner: Arc<GroupStoreInner>,
}

impl std::fmt::Debug for GroupStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "GroupStore({})", self.inner.id)
    }
}

pub(crate) struct GroupStoreInner {
    pub(crate) id: GroupId,
    pub(crate) applied_index: watch::Sender<u64>,
    /// Signalled when a scan has advanced or ended, so that its overlay has room again.
    pub(crate) overlay_room: Condvar,
    engine: Arc<StateDatabase>,
    active_tree: RwLock<ActiveTree>,
    write_state: Mutex<WriteState>,
}

/// The rows that readers see.
#[derive(Clone)]
pub(crate) struct ActiveTree {
    tree: DatabaseTree,
    /// Each snapshot that is loaded into a new tree increases the generation.
    generation: u64,
    /// The patch that is being merged into the tree.
    patch: Option<SnapshotPatch>,
    /// The number of times that the tree or the patch was exchanged.
    exchanges: u64,
}

impl ActiveTree {
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        match &self.patch {
            Some(patch) => patch.get(&self.tree, key),
            None => self.tree.get(key),
        }
    }

    pub(crate) fn scan_range(
        &self,
        range: KeyRange<'_>,
        limit: usize,
    ) -> Result<Vec<KeyValue>, StoreError> {
        match &self.patch {
            Some(patch) => patch.scan_range(&self.tree, range, limit),
            None => self.tree.range(range).take(limit).collect(),
        }
    }
}

/// The state that changes with every batch. Its lock keeps a batch and a page of a scan apart.
pub(crate) struct WriteState {
    pub(crate) state: AppliedState,
    pub(crate) overlay: Option<ScanOverlay>,
    /// The number of scans started so far.
    pub(crate) scans: u64,
}

/// The change of a group's position by a batch.
#[derive(Debug, Clone, Default)]
pub struct AppliedUpdate {
    /// The newest applied entry, if it changed.
    pub last_applied: Option<LogId>,
    /// The newest membership, if it changed.
    pub membership: Option<StoredMembership>,
}

/// Returns the name of a group's tree of one generation.
pub(crate) fn tree_name(group: &GroupId, generation: u64) -> String {
    format!("{group}/{generation}")
}

/// Returns the key of the row that names the generation in use. The row belongs to no group.
pub(crate) fn generation_key(group: &GroupId) -> String {
    format!("tree/{group}")
}

impl GroupStoreInner {
    fn active_tree(&self) -> ActiveTree {
        self.active_tree.read().clone()
    }

    /// Reads from the tree in use. The installation of a snapshot exchanges the tree or its patch. A read that was under
    /// way then fails or misses rows, so it is repeated.
    pub(crate) fn read_tree<T>(
        &self,
        read: impl Fn(&ActiveTree) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        loop {
            let active = self.active_tree();
            let found = read(&active);
            if self.active_tree().exchanges == active.exchanges {
                return found;
            }
        }
    }

    fn exchange_tree(&self, change: impl FnOnce(&mut ActiveTree)) {
        let mut active = self.active_tree.write();
        change(&mut active);
        active.exchanges += 1;
    }

    pub(crate) fn lock_write_state(&self) -> MutexGuard<'_, WriteState> {
        self.write_state.lock()
    }

    pub(crate) fn applied_state(&self) -> AppliedState {
        self.lock_write_state().state.clone()
    }
}

impl GroupStore {
    pub(crate) fn new(
        id: GroupId,
        engine: Arc<StateDatabase>,
        generation: u64,
        state: AppliedState,
    ) -> Result<Self, StoreError> {
        let tree = engine.open_tree(&tree_name(&id, generation))?;
        let inner = GroupStoreInner {
            id,
            applied_index: watch::Sender::new(state.applied_index()),
            overlay_room: Condvar::new(),
            engine,
            active_tree: RwLock::new(ActiveTree { tree, generation, patch: None, exchanges: 0 }),
            write_state: Mutex::new(WriteState { state, overlay: None, scans: 0 }),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// The group.
    #[must_use]
    pub fn id(&self) -> &GroupId {
        &self.inner.id
    }

    /// Returns a handle for reading.
    #[must_use]
    pub fn reader(&self) -> StateReader {
        StateReader { group: self.inner.clone() }
    }

    /// Returns the applied position, membership and hash, all of one moment.
    #[must_use]
    pub fn applied_state(&self) -> AppliedState {
        self.inner.applied_state()
    }

    /// Returns the version of the log after the last entry applied.
    pub(crate) fn log_version(&self) -> LogVersion {
        LogVersion::of_membership(self.inner.lock_write_state().state.membership.membership())
    }

    /// Runs `work` on a view of the current state. Writes its changes and the new position, all or nothing. Returns
    /// the rows written.
    ///
    /// Only the group's one applier may call this.
    pub fn apply(
        &self,
        work: impl FnOnce(&mut StateView<'_>) -> AppliedUpdate,
    ) -> Result<Vec<(Bytes, Option<Bytes>)>, StoreError> {
        let tree = self.inner.active_tree().tree;
        let mut view = StateView::new(&tree);
        let update = work(&mut view);
        let changes = view.into_changes()?;
        self.write_changes(&tree, &changes, update)?;
        Ok(changes.into_iter().collect())
    }

    fn write_changes(
        &self,
        tree: &DatabaseTree,
        changes: &RowChanges,
        update: AppliedUpdate,
    ) -> Result<(), StoreError> {
        let mut write_state = ScanOverlay::wait_for_room(&self.inner);
        let mut state = write_state.state.clone();
        for (key, value) in changes {
            let old = tree.get(key)?;
            update_hash_and_count(&mut state, key, old.as_ref(), value.as_ref());
            if let Some(overlay) = &mut write_state.overlay {
                overlay.save_old_value(key, old);
            }
        }
        state.last_applied = update.last_applied.or(state.last_applied);
        if let Some(membership) = update.membership {
            state.membership = membership;
        }
        let row = state.encode();
        let rows = changes.iter().map(|(k, v)| (&**k, v.as_deref()));
        tree.apply_batch(rows.chain(std::iter::once((STATE_KEY, Some(&*row)))))?;
        write_state.state = state;
        Ok(())
    }

    /// Publishes the applied index to the readers that wait for it.
    pub(crate) fn publish_applied_index(&self) {
        let mut index = self.inner.applied_state().applied_index();
        if is_planted(Mutant::AppliedFalls) && index.is_multiple_of(16) {
            index = index.saturating_sub(8);
        }
        self.inner.applied_index.send_replace(index);
    }

    /// Starts a scan of the present state. There is one scan at a time, so an earlier one is interrupted.
    pub(crate) fn start_scan(&self) -> SnapshotScan {
        SnapshotScan::start(&self.inner)
    }

    /// Replaces the whole state with `rows`. A kill at any moment leaves either the old state or the new one.
    pub(crate) fn replace_state(
        &self,
        rows: impl Iterator<Item = Result<KeyValue, StoreError>>,
        state: AppliedState,
    ) -> Result<(), StoreError> {
        // A patch writes each difference twice. So it pays only if most rows can stay.
        let present = self.applied_state().rows;
        match present.min(state.rows) > present.max(state.rows) / 2 {
            true => self.patch_tree(rows, state),
            false => self.load_new_tree(rows, state),
        }
    }

    fn patch_tree(
        &self,
        rows: impl Iterator<Item = Result<KeyValue, StoreError>>,
        state: AppliedState,
    ) -> Result<(), StoreError> {
        let (inner, engine) = (&self.inner, &self.inner.engine);
        let ActiveTree { tree, generation, .. } = inner.active_tree();
        let name = tree_name(&inner.id, generation);
        let patch = SnapshotPatch::write(engine, &name, rows, &state)?;
        self.swap_in(state, |active| active.patch = Some(patch.clone()));
        patch.merge_into(engine, &tree)?;
        inner.exchange_tree(|active| active.patch = None);
        drop_patch(engine, &name)
    }

    /// Loads `rows` into a new tree, which takes over only when all of it is durable.
    fn load_new_tree(
        &self,
        rows: impl Iterator<Item = Result<KeyValue, StoreError>>,
        state: AppliedState,
    ) -> Result<(), StoreError> {
        let inner = &self.inner;
        let old = inner.active_tree().generation;
        let name = tree_name(&inner.id, old + 1);
        inner.engine.drop_tree(&name)?;
        let tree = inner.engine.open_tree(&name)?;
        load_rows(&tree, rows, &state)?;
        inner.engine.flush_durably()?;
        let pointer = generation_key(&inner.id);
        let generation = (old + 1).to_be_bytes();
        let row = (pointer.as_bytes(), Some(generation.as_slice()));
        inner.engine.root_tree().apply_batch(std::iter::once(row))?;
        inner.engine.flush_durably()?;
        self.swap_in(state, |active| (active.tree, active.generation) = (tree, old + 1));
        inner.engine.drop_tree(&tree_name(&inner.id, old))
    }

    fn swap_in(&self, state: AppliedState, change: impl FnOnce(&mut ActiveTree)) {
        let mut write_state = self.inner.lock_write_state();
        self.inner.exchange_tree(change);
        write_state.state = state;
        write_state.overlay = None;
    }
}

pub(crate) fn update_hash_and_count(
    state: &mut AppliedState,
    key: &[u8],
    old: Option<&Bytes>,
    new: Option<&Bytes>,
) {
    if let Some(old) = old {
        state.hash.remove(key, old);
        state.rows = state.rows.saturating_sub(1);
    }
    if let Some(new) = new {
        state.hash.add(key, new);
        state.rows += 1;
    }
}

fn load_rows(
    tree: &DatabaseTree,
    rows: impl Iterator<Item = Result<KeyValue, StoreError>>,
    state: &AppliedState,
) -> Result<(), StoreError> {
    let mut found = AppliedState::default();
    tree.write_each(rows.map(|row| {
        let KeyValue { key, value } = row?;
        update_hash_and_count(&mut found, &key, None, Some(&value));
        Ok((key, Some(value)))
    }))?;
    check_sums(&found, state)?;
    tree.apply_batch(std::iter::once((STATE_KEY, Some(state.encode().as_slice()))))
}

/// Checks that the rows of a snapshot are those that its header announces.
pub(crate) fn check_sums(found: &AppliedState, announced: &AppliedState) -> Result<(), StoreError> {
    let AppliedState { hash, rows, .. } = announced;
    if (&found.hash, &found.rows) == (hash, rows) {
        return Ok(());
    }
    let why = format!("{} rows with hash {}, not {rows} with {hash}", found.rows, found.hash);
    Err(StoreError::Damaged { what: "a snapshot".to_owned(), why })
}
