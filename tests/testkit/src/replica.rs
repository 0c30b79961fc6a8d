//! One replica of a group on a real store, without Raft around it.
#![allow(clippy::unwrap_used, reason = "a test without its scratch folder can only fail")]

use bailiwick_core::ids::GroupId;
use bailiwick_raft::store::group::{AppliedUpdate, GroupStore};
use bailiwick_raft::store::machine::{
    CommandPosition, StateChange, StateMachine, StateReader, StateView,
};
use bailiwick_raft::store::{DataDir, StateStore, StoreError, StoreOptions};
use bailiwick_raft::types::{LogId, LogVersion};

/// The rows of a group, to which a test applies commands in the order of a log.
pub struct BareReplica {
    /// The version of the replica's log.
    pub log_version: LogVersion,
    /// The index of the last entry.
    pub last_index: u64,
    /// The rows, living or deleted, that the scans of the last command have visited.
    pub visited_rows: u64,
    store: StateStore,
    group: GroupStore,
    _dir: tempfile::TempDir,
}

impl BareReplica {
    /// Opens an empty replica in a scratch folder.
    pub fn new(group: &GroupId) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let cluster = "test".parse().unwrap();
        let node = "eu-west-1".parse().unwrap();
        let data = DataDir::open(dir.path(), &cluster, &node).unwrap();
        let store = StateStore::open(&data, StoreOptions::default()).unwrap();
        let group = store.open_group(group).unwrap();
        Self {
            log_version: LogVersion::NEWEST,
            last_index: 0,
            visited_rows: 0,
            store,
            group,
            _dir: dir,
        }
    }

    /// Returns the reader of the rows.
    pub fn reader(&self) -> StateReader {
        self.group.reader()
    }

    /// Removes the group, and returns a reader whose rows can't be read any more.
    pub fn into_broken_reader(self) -> StateReader {
        let reader = self.reader();
        self.store.remove_group(self.group.id()).unwrap();
        reader
    }

    /// Applies a command as the next entry of the log, and returns its encoded outcome.
    ///
    /// # Errors
    /// The error that would stop the replica.
    pub fn apply(
        &mut self,
        machine: &dyn StateMachine,
        command: &[u8],
    ) -> Result<Vec<u8>, StoreError> {
        self.last_index += 1;
        let at = CommandPosition { index: self.last_index, term: 1, log_version: self.log_version };
        let mut outcome = Vec::new();
        let changes = self.group.apply(|view| {
            outcome = machine.apply(at, command, view);
            self.visited_rows = view.count_visited_rows();
            mark_applied(at.index)
        })?;
        machine.on_applied(StateChange::Batch(&changes), at.index)?;
        Ok(outcome)
    }

    /// Writes empty rows, as if earlier commands had written them.
    pub fn put_rows(&mut self, keys: impl IntoIterator<Item = Vec<u8>>) {
        self.edit_rows(|view| {
            for key in keys {
                view.put(&key, Vec::new()).unwrap();
            }
        });
    }

    /// Changes rows without a command.
    pub fn edit_rows(&mut self, edit: impl FnOnce(&mut StateView<'_>)) {
        self.last_index += 1;
        let work = |view: &mut StateView<'_>| {
            edit(view);
            mark_applied(self.last_index)
        };
        self.group.apply(work).unwrap();
    }
}

fn mark_applied(index: u64) -> AppliedUpdate {
    AppliedUpdate { last_applied: Some(LogId::new_term_index(1, index)), membership: None }
}
