//! openraft's state machine on a group's store. One implementation serves all groups.
//!
//! The applied state can be ahead of the log after a power cut. A leader applies entries once a majority of the
//! others has synced them, perhaps before its own disk has them. The group then returns to its snapshot and applies
//! the log again. openraft would take applied entries for logged ones, and never send them.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bailiwick_base::injected_bug;
use bailiwick_core::ids::GroupId;
use futures::{Stream, TryStreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use tokio::sync::Mutex;

use super::log_storage::GroupLog;
use super::snapshot_builder::GroupSnapshotBuilder;
use crate::adapter::membership_guard::{MembershipCheck, MembershipRefusal, refusal_to_io_error};
use crate::snapshot::dir::SnapshotReceiver;
use crate::snapshot::table::SnapshotTable;
use crate::snapshot::{Snapshot, SnapshotFile, SnapshotRows, SnapshotWriter};
use crate::store::error::StoreError;
use crate::store::group::{AppliedUpdate, GroupStore};
use crate::store::machine::{
    CommandPosition, KeyValue, StateChange, StateMachine, StateReader, StateView,
};
use crate::store::open::StateStore;
use crate::store::state::AppliedState;
use crate::types::{
    EncodedOutcome, Entry, LogId, LogVersion, Membership, SnapshotMeta, StoredMembership,
    TypeConfig, raft_id_to_node,
};

pub use crate::store::blocking::{BlockingExecutor, GroupOpenError};

/// The most entries in one batch.
const BATCH_ENTRIES: usize = 256;
/// The number of changed rows after which a batch is closed.
const BATCH_ROWS: usize = 4096;

type EntryWithResponder = (Entry, Option<ApplyResponder<TypeConfig>>);

/// The parts of a group's state machine.
pub struct GroupParts {
    /// The node's store.
    pub store: StateStore,
    /// The state machine that gives the commands their meaning.
    pub machine: Arc<dyn StateMachine>,
    /// The check of the group's members.
    pub membership_check: MembershipCheck,
    /// The executor for blocking work.
    pub blocking_executor: BlockingExecutor,
}

/// The state machine of one group. Clones share it.
#[derive(Clone)]
pub struct GroupStateMachine {
    pub(super) inner: Arc<GroupStateMachineInner>,
}

pub(super) struct GroupStateMachineInner {
    pub(super) group: GroupId,
    pub(super) parts: GroupParts,
    pub(super) state: GroupStore,
    /// Held while a snapshot is built or installed, so that there is only one at a time.
    pub(super) snapshot_lock: Arc<Mutex<()>>,
    /// The number of snapshots that were not written.
    pub(super) declined_snapshots: AtomicU64,
    /// The bytes of commands and changed rows since the last snapshot, or since the start.
    pub(super) logged_bytes: AtomicU64,
    /// True if the next snapshot need not wait for enough of those. A start knows only that they may be many.
    pub(super) is_snapshot_permitted: AtomicBool,
}

impl std::fmt::Debug for GroupStateMachine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "GroupStateMachine({})", self.inner.group)
    }
}

impl GroupStateMachine {
    /// Opens the state of the log's group, and checks that log and snapshot can bring it up to date.
    /// Blocks on the disk.
    pub fn open(parts: GroupParts, log: &GroupLog) -> Result<Self, GroupOpenError> {
        let group = log.group().clone();
        let state = parts.store.open_group(&group)?;
        let snapshot = state.snapshots().current().map(|table| table.state.clone());
        reset_if_ahead(
            &state,
            snapshot.as_ref().and_then(|it| it.last_applied),
            log.last_log_id(),
        )?;
        let found: Vec<_> = [state.applied_state()].into_iter().chain(snapshot).collect();
        for state in &found {
            (parts.membership_check)(state.membership.membership())
                .map_err(|why| GroupOpenError::Membership { group: group.clone(), why })?;
        }
        let covered = found.iter().filter_map(|state| state.last_applied).max();
        let index = |id: Option<LogId>| id.map_or(0, |id| id.index);
        if covered.is_some() && log.is_empty() && has_other_members(&found, &parts.store) {
            return Err(GroupOpenError::LogLost { group, have: index(covered) });
        }
        if covered.map(|id| id.index) < log.last_purged_log_id().map(|id| id.index) {
            return Err(GroupOpenError::MustFetch {
                group,
                have: index(covered),
                purged: index(log.last_purged_log_id()),
            });
        }
        let inner = GroupStateMachineInner {
            group,
            parts,
            state,
            snapshot_lock: Arc::new(Mutex::new(())),
            declined_snapshots: AtomicU64::new(0),
            logged_bytes: AtomicU64::new(0),
            is_snapshot_permitted: AtomicBool::new(true),
        };
        inner.notify_full_reload()?;
        Ok(Self { inner: Arc::new(inner) })
    }

    /// A handle for reading the applied state.
    pub fn reader(&self) -> StateReader {
        self.inner.state.reader()
    }

    /// Returns the executor for the group's blocking work.
    pub fn blocking_executor(&self) -> BlockingExecutor {
        self.inner.parts.blocking_executor
    }

    /// Checks whether this node accepts a membership of the group.
    ///
    /// # Errors
    /// [`MembershipRefusal`] with the reason.
    pub fn check_membership(&self, membership: &Membership) -> Result<(), MembershipRefusal> {
        (self.inner.parts.membership_check)(membership)
    }

    /// Returns the number of snapshots that were not written since the start, mostly for lack of room.
    pub fn declined_snapshots(&self) -> u64 {
        self.inner.declined_snapshots.load(Ordering::Relaxed)
    }

    /// Lets Raft have the next snapshot that it asks for, however little has changed.
    pub fn permit_snapshot(&self) {
        self.inner.is_snapshot_permitted.store(true, Ordering::Relaxed);
    }

    /// Writes the changes that have gathered in memory. A quiet group would otherwise have them only in its log for days.
    ///
    /// # Errors
    /// The store's error. The changes then stay in memory.
    pub async fn write_buffered_changes(&self) -> io::Result<()> {
        let state = self.inner.state.clone();
        self.blocking_executor().run(move || state.empty_buffers()).await
    }

    /// Waits until no snapshot is being built or installed.
    pub async fn wait_for_snapshots(&self) {
        drop(self.inner.snapshot_lock.lock().await);
    }

    pub fn current_snapshot(&self) -> Option<Snapshot> {
        let table = self.inner.state.snapshots().current()?;
        Some(Snapshot { meta: table.state.snapshot_meta(), snapshot: table.file.clone() })
    }

    /// Shows each row of a received snapshot to `inspect`. A fault that only the installation found would end the node.
    ///
    /// # Errors
    /// The error of `inspect`, or [`StoreError`] when the file is damaged or not the one announced.
    pub fn inspect_snapshot<E: From<StoreError>>(
        &self,
        received: &Snapshot,
        mut inspect: impl FnMut(&KeyValue) -> Result<(), E>,
    ) -> Result<(), E> {
        let (announced, rows) = self.inner.open_received(&received.meta, &received.snapshot)?;
        let mut found = AppliedState::default();
        for row in rows {
            let row = row?;
            found.replace_row(&row.key, None, Some(&row.value));
            inspect(&row)?;
        }
        Ok(announced.check_rows(&found)?)
    }

    /// Begins a snapshot file that announces `state`. It does not become this replica's current snapshot.
    ///
    /// # Errors
    /// [`StoreError`] when the file can't be made.
    pub fn create_snapshot_writer(
        &self,
        state: &AppliedState,
    ) -> Result<SnapshotWriter, StoreError> {
        SnapshotWriter::new(self.inner.state.snapshots().create_part()?, &self.inner.group, state)
    }

    /// Begins to receive a snapshot of `length` bytes from a peer.
    ///
    /// # Errors
    /// [`StoreError`] when the file can't be made, or the disk has no room for it.
    pub fn receive_snapshot(&self, length: u64) -> Result<SnapshotReceiver, StoreError> {
        let receiver = self.inner.state.snapshots().receive(length);
        receiver.inspect_err(|why| self.inner.record_declined_snapshot(why))
    }
}

/// Whether a group has members besides this node. Without any, no other node can contradict this one.
fn has_other_members(found: &[AppliedState], store: &StateStore) -> bool {
    let own = store.data_dir().raft_id();
    let mut members = found.iter().flat_map(|state| state.membership.membership().nodes());
    members.any(|(id, _)| raft_id_to_node(*id) != own)
}

/// Returns to the snapshot if the state is ahead of both log and snapshot. The module's header gives the reason.
fn reset_if_ahead(
    state: &GroupStore,
    covered: Option<LogId>,
    last: Option<LogId>,
) -> Result<(), StoreError> {
    // openraft itself copes with a log that has votes and no entries. It purges such a log up to the state.
    let Some(last) = last else { return Ok(()) };
    let applied = state.applied_state().last_applied;
    if applied <= Some(last).max(covered) {
        return Ok(());
    }
    tracing::warn!(group = %state.id(), ?applied, %last, "the state is ahead of the log; it is rebuilt");
    state.reset_to_snapshot()
}

impl GroupStateMachineInner {
    fn notify_full_reload(&self) -> Result<(), StoreError> {
        let reader = self.state.reader();
        let applied = self.state.applied_state().applied_index();
        self.parts.machine.on_applied(StateChange::FullReload(&reader), applied)?;
        self.state.publish_applied_index();
        Ok(())
    }

    /// Applies all `items`, batch by batch, and sends the outcomes to those who wait for them.
    fn apply_entries(&self, items: Vec<EntryWithResponder>) -> Result<(), StoreError> {
        let mut items = items.into_iter().peekable();
        while items.peek().is_some() {
            let mut answers = Vec::new();
            let changes =
                self.state.apply(|view| self.fill_batch(view, &mut items, &mut answers))?;
            let bytes = changes
                .iter()
                .map(|(key, value)| key.len() + value.as_ref().map_or(0, |it| it.len()));
            self.logged_bytes.fetch_add(bytes.sum::<usize>() as u64, Ordering::Relaxed);
            let applied = self.state.applied_state().applied_index();
            self.parts.machine.on_applied(StateChange::Batch(&changes), applied)?;
            self.state.publish_applied_index();
            for (responder, outcome) in answers {
                responder.send(outcome);
            }
        }
        Ok(())
    }

    fn fill_batch(
        &self,
        view: &mut StateView<'_>,
        items: &mut impl Iterator<Item = EntryWithResponder>,
        answers: &mut Vec<(ApplyResponder<TypeConfig>, EncodedOutcome)>,
    ) -> AppliedUpdate {
        let mut update = AppliedUpdate::default();
        let mut log_version = self.state.log_version();
        for (entry, responder) in items {
            update.last_applied = Some(entry.log_id);
            if let EntryPayload::Membership(membership) = &entry.payload {
                log_version = LogVersion::of_membership(membership);
            }
            let log_version = self.used_log_version(log_version);
            let outcome = self.apply_entry(view, entry, log_version, &mut update);
            answers.extend(responder.map(|responder| (responder, outcome)));
            if view.len() >= BATCH_ROWS {
                break;
            }
        }
        update
    }

    fn apply_entry(
        &self,
        view: &mut StateView<'_>,
        entry: Entry,
        log_version: LogVersion,
        update: &mut AppliedUpdate,
    ) -> EncodedOutcome {
        match entry.payload {
            EntryPayload::Blank => EncodedOutcome::default(),
            EntryPayload::Normal(_) if self.is_skipped_by_mutant(entry.log_id.index) => {
                EncodedOutcome::default()
            }
            EntryPayload::Normal(command) => {
                self.logged_bytes.fetch_add(command.as_bytes().len() as u64, Ordering::Relaxed);
                let at = CommandPosition {
                    index: entry.log_id.index,
                    term: entry.log_id.leader_id.term,
                    log_version,
                };
                EncodedOutcome::new(self.parts.machine.apply(at, command.as_bytes(), view))
            }
            EntryPayload::Membership(membership) => {
                update.membership = Some(StoredMembership::new(Some(entry.log_id), membership));
                EncodedOutcome::default()
            }
        }
    }

    /// Returns the log's version, or the newest one on some replicas with the injected bug `NewRulesEarly`.
    fn used_log_version(&self, log_version: LogVersion) -> LogVersion {
        let is_early =
            injected_bug!(NewRulesEarly) && self.parts.store.data_dir().raft_id().is_multiple_of(2);
        if is_early { LogVersion::NEWEST } else { log_version }
    }

    /// Whether the injected bug `SkipApply` makes this replica skip a command.
    fn is_skipped_by_mutant(&self, index: u64) -> bool {
        injected_bug!(SkipApply)
            && index % 64 == 40
            && self.parts.store.data_dir().raft_id().is_multiple_of(2)
    }

    fn open_received(
        &self,
        meta: &SnapshotMeta,
        file: &SnapshotFile,
    ) -> Result<(AppliedState, SnapshotRows), StoreError> {
        file.verify()?;
        let (group, state, rows) = file.read_contents()?;
        if group != self.group || state.snapshot_meta() != *meta {
            return Err(StoreError::Damaged {
                what: file.path.display().to_string(),
                why: format!("it is a snapshot of {group} and not the one announced"),
            });
        }
        Ok((state, rows))
    }

    fn install_snapshot(&self, meta: &SnapshotMeta, file: SnapshotFile) -> Result<(), StoreError> {
        self.parts.machine.check_snapshot(&mut self.open_received(meta, &file)?.1)?;
        // From here on a start finds the new state, since no layer follows from it.
        self.state.snapshots().make_current(SnapshotTable::build(file)?)?;
        self.state.reset_to_snapshot()?;
        self.notify_full_reload()
    }
}

impl RaftStateMachine<TypeConfig> for GroupStateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = GroupSnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let state = self.inner.state.applied_state();
        Ok((state.last_applied, state.membership))
    }

    async fn apply<S>(&mut self, entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut chunks = entries.try_chunks(BATCH_ENTRIES);
        while let Some(items) = chunks.try_next().await.map_err(|e| e.1)? {
            let inner = self.inner.clone();
            self.inner.parts.blocking_executor.run(move || inner.apply_entries(items)).await?;
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<GroupSnapshotBuilder> {
        if force {
            Some(GroupSnapshotBuilder::new(self))
        } else {
            GroupSnapshotBuilder::with_reserved_room(self).await
        }
    }

    async fn get_snapshot_builder(&mut self) -> GroupSnapshotBuilder {
        GroupSnapshotBuilder::new(self)
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotFile,
    ) -> Result<(), io::Error> {
        (self.inner.parts.membership_check)(meta.last_membership.membership())
            .map_err(refusal_to_io_error)?;
        let one = self.inner.snapshot_lock.clone().lock_owned().await;
        let inner = self.inner.clone();
        let meta = meta.clone();
        let work = move || inner.install_snapshot(&meta, snapshot).inspect(|()| drop(one));
        self.inner.parts.blocking_executor.run(work).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        Ok(self.current_snapshot())
    }
}
