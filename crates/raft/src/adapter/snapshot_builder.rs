//! The builder of a group's snapshots.
//!
//! openraft ends a group whose snapshot fails, and the node ends with it. But a node can do without a newer snapshot:
//! its log is not purged, and grows. So a snapshot that can't be written is declined, and the old one stays.

use std::io;
use std::ops::Bound;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use openraft::RaftSnapshotBuilder;

use super::state_machine::{GroupStateMachine, GroupStateMachineInner};
use crate::snapshot::part::PartFile;
use crate::snapshot::table::SnapshotTable;
use crate::snapshot::{Snapshot, SnapshotFile, SnapshotWriter};
use crate::store::error::StoreError;
use crate::store::rows::FIRST_KEY;
use crate::types::{SnapshotMeta, TypeConfig};

/// A snapshot up to this size is built whenever Raft asks for one.
const SMALL_SNAPSHOT_BYTES: u64 = 64 << 20;
/// A larger one may copy this many bytes for each byte of new commands and changed rows.
const COPIED_BYTES_PER_LOGGED: u64 = 4;
/// From this many bytes on, a snapshot is due however few entries the log has. A start reads all records that have
/// changed since the snapshot, so this bounds its time.
const LARGE_LOG_BYTES: u64 = 16 << 20;

/// Returns whether the log has grown enough to pay for a copy of the whole state. With a copy after a fixed number of
/// entries, ten times the data would take a hundred times the work.
fn is_worth_copying(snapshot_bytes: u64, logged_bytes: u64) -> bool {
    snapshot_bytes <= SMALL_SNAPSHOT_BYTES
        || snapshot_bytes / COPIED_BYTES_PER_LOGGED <= logged_bytes
}

impl GroupStateMachine {
    /// Returns whether a snapshot is due by the bytes that have changed. Raft counts only entries, and one entry may hold
    /// the events of hundreds of users.
    pub fn has_large_log(&self) -> bool {
        let logged_bytes = self.inner.logged_bytes.load(Ordering::Relaxed);
        logged_bytes >= LARGE_LOG_BYTES
            && is_worth_copying(self.inner.count_snapshot_bytes(), logged_bytes)
    }
}

/// Builds one snapshot of a group.
#[derive(Debug)]
pub struct GroupSnapshotBuilder {
    machine: GroupStateMachine,
    /// The file with its reserved room. Without it, Raft can't do without the snapshot.
    reserved: Option<PartFile>,
}

/// The reason why a snapshot was not built.
enum SnapshotBuildError {
    /// The file can't be written.
    File(StoreError),
    /// The state can't be read, or not be replaced.
    State(StoreError),
}

impl From<SnapshotBuildError> for StoreError {
    fn from(error: SnapshotBuildError) -> Self {
        match error {
            SnapshotBuildError::File(why) | SnapshotBuildError::State(why) => why,
        }
    }
}

impl GroupSnapshotBuilder {
    /// Creates the builder of a snapshot that Raft can't do without.
    pub(super) fn new(machine: &GroupStateMachine) -> Self {
        Self { machine: machine.clone(), reserved: None }
    }

    /// Reserves the room for a snapshot. Returns `None` if the disk can't spare it, or if it is too early.
    pub(super) async fn with_reserved_room(machine: &GroupStateMachine) -> Option<Self> {
        let inner = Arc::clone(&machine.inner);
        let logged_bytes = inner.logged_bytes.load(Ordering::Relaxed);
        if !inner.is_snapshot_permitted.load(Ordering::Relaxed)
            && !is_worth_copying(inner.count_snapshot_bytes(), logged_bytes)
        {
            return None;
        }
        let reserve = move || inner.state.snapshots().reserve_part();
        match machine.blocking_executor().run(reserve).await {
            Ok(part) => Some(Self { machine: machine.clone(), reserved: Some(part) }),
            Err(why) => {
                machine.inner.record_declined_snapshot(&why);
                None
            }
        }
    }
}

impl GroupStateMachineInner {
    fn count_snapshot_bytes(&self) -> u64 {
        self.state.snapshots().current().map_or(0, |table| table.file.length)
    }

    /// Counts a snapshot that was not written, and warns of it.
    pub(super) fn record_declined_snapshot(&self, why: &dyn std::fmt::Display) {
        self.declined_snapshots.fetch_add(1, Ordering::Relaxed);
        tracing::warn!(group = %self.group, %why, "a snapshot was not written");
    }

    fn build_snapshot(&self, part: PartFile) -> Result<Snapshot, SnapshotBuildError> {
        use SnapshotBuildError::{File, State};

        let rows = self.state.freeze();
        let state = rows.state_below_live();
        let mut writer = SnapshotWriter::new(part, &self.group, &state).map_err(File)?;
        for row in rows.range((Bound::Included(FIRST_KEY), Bound::Unbounded)) {
            writer.push(&row.map_err(State)?).map_err(File)?;
        }
        let table = SnapshotTable::build(writer.finish().map_err(File)?).map_err(State)?;
        let table = self.state.snapshots().make_current(table).map_err(File)?;
        self.logged_bytes.store(0, Ordering::Relaxed);
        self.is_snapshot_permitted.store(false, Ordering::Relaxed);
        self.state.replace_frozen(Arc::clone(&table)).map_err(State)?;
        Ok(Snapshot { meta: state.snapshot_meta(), snapshot: table.file.clone() })
    }

    /// Builds a snapshot that Raft can do without. If it can't be written, the result covers no entry. openraft takes
    /// such a snapshot for an old one, and ignores it.
    fn try_build_snapshot(&self, part: PartFile) -> Result<Snapshot, StoreError> {
        let file = Arc::clone(part.file());
        match self.build_snapshot(part) {
            Err(SnapshotBuildError::File(why)) => {
                self.record_declined_snapshot(&why);
                let path = PathBuf::new();
                let sha256 = [0; 32];
                let snapshot = SnapshotFile { path, file, length: 0, sha256, part: None };
                Ok(Snapshot { meta: SnapshotMeta::default(), snapshot })
            }
            built => Ok(built?),
        }
    }
}

impl RaftSnapshotBuilder<TypeConfig> for GroupSnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let inner = Arc::clone(&self.machine.inner);
        let lock = Arc::clone(&inner.snapshot_lock).lock_owned().await;
        let reserved = self.reserved.take();
        let build = move || {
            let built = match reserved {
                Some(part) => inner.try_build_snapshot(part),
                None => Ok(inner.build_snapshot(inner.state.snapshots().create_part()?)?),
            };
            drop(lock);
            built
        };
        Ok::<_, io::Error>(self.machine.blocking_executor().call(build).await??)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Raft asks after each 4 MiB of commands, and all of them become rows.
    #[test]
    fn the_copies_of_a_growing_state_add_up_to_a_few_times_its_size() {
        for size in [1_u64 << 30, 100 << 30] {
            let mut snapshot = 0;
            let mut copied = 0;
            for state in (0..size).step_by(4 << 20) {
                if is_worth_copying(snapshot, state - snapshot) {
                    snapshot = state;
                    copied += state;
                }
            }
            assert!(copied < 6 * size && snapshot > size * 3 / 4, "{copied} of {size}");
        }
    }
}
