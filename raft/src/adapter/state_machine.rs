//! openraft's state machine on a group's store. One implementation serves all groups.
//!
//! The applied state can be ahead of the log after a power cut. A leader applies entries once a majority of the
//! others has synced them, perhaps before its own disk has them. The group then returns to its snapshot and applies
//! the log again. openraft would take applied entries for logged ones, and never send them.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bailiwick_core::ids::GroupId;
use futures::{Stream, TryStreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use tokio::sync::Mutex;

use super::log_storage::GroupLog;
use super::snapshot_builder::GroupSnapshotBuilder;
use crate::adapter::membership_guard::{MembershipCheck, MembershipRefusal, refusal_to_io_error};
use crate::mutant::{Mutant, is_planted};
use crate::snapshot::dir::{SnapshotDir, SnapshotReceiver};
use crate::snapshot::{Snapshot, SnapshotFile, SnapshotRows, SnapshotWriter};
use crate::store::error::StoreError;
use crate::store::group::{AppliedUpdate, GroupStore, check_sums, update_hash_and_count};
use crate::store::machine::{
    CommandPosition, KeyValue, StateChange, StateMachine, StateReader, StateView,
};
use crate::store::open::StateStore;
use crate::store::state::AppliedState;
use crate::types::{
    EncodedOutcome, Entry, LogId, LogVersion, Membership, SnapshotMeta, StoredMembership,
    TypeConfig,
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
    pub(super) snapshots: SnapshotDir,
    /// Held while a snapshot is built or installed, so that there is only one at a time.
    pub(super) snapshot_lock: Arc<Mutex<()>>,
    /// The number of snapshots that were not written.
    pub(super) declined_snapshots: AtomicU64,
    /// The bytes of the commands since the last snapshot. A start knows only that they may be many.
    pub(super) logged_bytes: AtomicU64,
}

impl std::fmt::Debug for GroupStateMachine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "GroupStateMachine({})", self.inner.group)
    }
}

impl GroupStateMachine {
    /// Opens the state of the log's group, and checks that log and snapshot can bring it up to date.
    /// Blocks while the snapshot is read.
    ///
    /// # Errors
    /// [`GroupOpenError`].
    pub fn open(parts: GroupParts, log: &GroupLog) -> Result<Self, GroupOpenError> {
        let group = log.group().clone();
        let state = parts.store.open_group(&group)?;
        let snapshots = SnapshotDir::open(
            &parts.store.data_dir().snapshots_path(&group),
            parts.store.log_reserve().clone(),
        )?;
        if reset_to_snapshot(&state, &snapshots, log.last_log_id())? {
            parts.store.write_checkpoint()?;
        }
        let mut found = vec![state.applied_state()];
        if let Some(file) = snapshots.current() {
            found.push(file.read_contents()?.1);
        }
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
            snapshots,
            snapshot_lock: Arc::new(Mutex::new(())),
            declined_snapshots: AtomicU64::new(0),
            logged_bytes: AtomicU64::new(u64::MAX / 2),
        };
        inner.notify_full_reload()?;
        Ok(Self { inner: Arc::new(inner) })
    }

    /// A handle for reading the applied state.
    #[must_use]
    pub fn reader(&self) -> StateReader {
        self.inner.state.reader()
    }

    /// Returns the executor for the group's blocking work.
    #[must_use]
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
    #[must_use]
    pub fn declined_snapshots(&self) -> u64 {
        self.inner.declined_snapshots.load(Ordering::Relaxed)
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
            update_hash_and_count(&mut found, &row.key, None, Some(&row.value));
            inspect(&row)?;
        }
        Ok(check_sums(&found, &announced)?)
    }

    /// Begins a snapshot file that announces `state`. It does not become this replica's current snapshot.
    ///
    /// # Errors
    /// [`StoreError`] when the file can't be made.
    pub fn create_snapshot_writer(
        &self,
        state: &AppliedState,
    ) -> Result<SnapshotWriter, StoreError> {
        SnapshotWriter::new(self.inner.snapshots.create_part()?, &self.inner.group, state)
    }

    /// Begins to receive a snapshot of `length` bytes from a peer.
    ///
    /// # Errors
    /// [`StoreError`] when the file can't be made, or the disk has no room for it.
    pub fn receive_snapshot(&self, length: u64) -> Result<SnapshotReceiver, StoreError> {
        let receiver = self.inner.snapshots.receive(length);
        receiver.inspect_err(|why| self.inner.record_declined_snapshot(why))
    }
}

/// Whether a group has members besides this node. Without any, no other node can contradict this one.
fn has_other_members(found: &[AppliedState], store: &StateStore) -> bool {
    let own = store.data_dir().raft_id();
    let mut members = found.iter().flat_map(|state| state.membership.membership().nodes());
    members.any(|(id, _)| *id != own)
}

/// Returns to the snapshot if the state is ahead of both log and snapshot. Returns whether it was. The module's
/// header gives the reason.
fn reset_to_snapshot(
    state: &GroupStore,
    snapshots: &SnapshotDir,
    last: Option<LogId>,
) -> Result<bool, StoreError> {
    let snapshot = snapshots.current().map(|file| file.read_contents()).transpose()?;
    let covered = snapshot.as_ref().and_then(|(_, covered, _)| covered.last_applied);
    // openraft itself copes with a log that has votes and no entries. It purges such a log up to the state.
    let Some(last) = last else { return Ok(false) };
    let applied = state.applied_state().last_applied;
    if applied <= Some(last).max(covered) {
        return Ok(false);
    }
    tracing::warn!(group = %state.id(), ?applied, %last, "the state is ahead of the log; it is rebuilt");
    match snapshot {
        Some((_, covered, rows)) => state.replace_state(rows, covered)?,
        None => state.replace_state(std::iter::empty(), AppliedState::default())?,
    }
    Ok(true)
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

    /// Returns the log's version, or the newest one on some replicas with the planted bug [`Mutant::NewRulesEarly`].
    fn used_log_version(&self, log_version: LogVersion) -> LogVersion {
        let is_early = is_planted(Mutant::NewRulesEarly)
            && self.parts.store.data_dir().raft_id().is_multiple_of(2);
        if is_early { LogVersion::NEWEST } else { log_version }
    }

    /// Whether the planted bug [`Mutant::SkipApply`] makes this replica skip a command.
    fn is_skipped_by_mutant(&self, index: u64) -> bool {
        is_planted(Mutant::SkipApply)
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
        let (state, rows) = self.open_received(meta, &file)?;
        self.parts.machine.check_snapshot(&mut file.read_contents()?.2)?;
        // The file is durable before the state changes. If the process is killed in between, the next start installs
        // it again.
        self.snapshots.make_current(file)?;
        self.state.replace_state(rows, state)?;
        self.notify_full_reload()?;
        self.parts.store.write_checkpoint()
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
        match force {
            true => Some(GroupSnapshotBuilder::new(self)),
            false => GroupSnapshotBuilder::with_reserved_room(self).await,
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
        let (inner, meta) = (self.inner.clone(), meta.clone());
        let work = move || inner.install_snapshot(&meta, snapshot).inspect(|()| drop(one));
        self.inner.parts.blocking_executor.run(work).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        let Some(snapshot) = self.inner.snapshots.current() else { return Ok(None) };
        let (_, state, _) = snapshot.read_contents()?;
        Ok(Some(Snapshot { meta: state.snapshot_meta(), snapshot }))
    }
}
