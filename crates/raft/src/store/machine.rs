//! The interface of a group's state machine: it applies commands, and keeps derived data in memory up to date.

pub use crate::store::reader::StateReader;
pub use crate::store::rows::{KeyValue, RowError};
pub use crate::store::view::StateView;

use bytes::Bytes;

use crate::store::error::StoreError;
use crate::types::LogVersion;

/// The position of the command that is being applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CommandPosition {
    /// Its index in the group's log.
    pub index: u64,
    /// The term of the leader that proposed it.
    pub term: u64,
    /// The version of the log at this position. It decides which rules apply.
    pub log_version: LogVersion,
}

/// The reason why the bytes of a command mean nothing to this build.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CommandDecodeError {
    /// The bytes are no command. They are none on any replica.
    #[error("the command could not be read")]
    Malformed,
    /// The command is of a newer release.
    #[error("the command is of a newer release")]
    Newer,
}

impl CommandDecodeError {
    /// Stops this replica if others may be able to apply the command. In a log of the first version, all replicas
    /// refuse it, as release 0.1 does.
    pub fn halt_if_newer(self, at: CommandPosition, view: &StateView<'_>) {
        if self == Self::Newer && at.log_version >= LogVersion::HALTING {
            view.halt(self.to_string());
        }
    }
}

/// The change that a [`StateMachine`] is notified of.
#[derive(Debug)]
pub enum StateChange<'a> {
    /// The rows that a batch of commands wrote, by key. A row without a value was deleted.
    Batch(&'a [(Bytes, Option<Bytes>)]),
    /// Anything may have changed: the group was opened, or a snapshot was installed.
    FullReload(&'a StateReader),
}

/// The state machine of one kind of group.
pub trait StateMachine: Send + Sync + 'static {
    /// Applies one command and returns the encoded outcome.
    ///
    /// The result must be deterministic. The same state and the same command give the same rows and the same bytes on
    /// every replica. If a command is refused, its outcome says so. Refuse it before the first `put`, since there is no
    /// rollback inside a command. A replica that can't do what the others do calls [`StateView::halt`].
    fn apply(&self, at: CommandPosition, command: &[u8], view: &mut StateView<'_>) -> Vec<u8>;

    /// Looks at a snapshot right before it replaces the state. No command is applied in between.
    ///
    /// # Errors
    /// [`StoreError`] to keep the state. It ends the node.
    fn check_snapshot(
        &self,
        _rows: &mut dyn Iterator<Item = Result<KeyValue, StoreError>>,
    ) -> Result<(), StoreError> {
        Ok(())
    }

    /// Updates the data derived in memory. The rows have been written by then. Callers that wait for `applied` wake
    /// up only after this returns.
    ///
    /// # Errors
    /// [`StoreError`] when the rows can't be read. It ends the group, and the node with it. A node must not serve a
    /// part of the data.
    fn on_applied(&self, change: StateChange<'_>, applied: u64) -> Result<(), StoreError>;
}
