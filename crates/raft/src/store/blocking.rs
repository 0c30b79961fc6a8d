//! The executor for a group's blocking work, and the errors of opening a group.

use std::any::Any;
use std::io;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::GroupId;
use tokio::task::JoinHandle;

use crate::store::error::StoreError;
use crate::store::priority::run_in_background;
use crate::types::MembershipRefusal;

/// The executor for work that blocks on the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum BlockingExecutor {
    /// The runtime's thread pool for blocking work.
    #[default]
    Pool,
    /// The calling thread. Simulations use it, since their steps must have a fixed order.
    Inline,
}

impl BlockingExecutor {
    /// Runs work on a store. The error is the store's, or a panic of `work`.
    pub async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
    ) -> io::Result<T> {
        // If a state machine panics, the panic becomes an error here and ends the group's Raft.
        Ok(self.call(work).await??)
    }

    /// Runs `work` on this executor. The error is a panic of `work`.
    pub async fn call<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        if self == Self::Inline {
            return Ok(work());
        }
        let done =
            spawn_erased(Box::new(move || Box::new(work()))).await.map_err(io::Error::other)?;
        done.downcast().map(|done| *done).map_err(|_| io::Error::other("work changed its type"))
    }

    /// Does the same for a long computation, at a lower priority. It must not read a group's log or state, nor the
    /// catalog: requests would wait for their locks.
    pub async fn call_in_background<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        self.call(move || self.block_on_background(work)).await?
    }

    /// Does the same from within blocking work. The caller must hold no lock meanwhile.
    pub fn block_on_background<T: Send>(self, work: impl FnOnce() -> T + Send) -> io::Result<T> {
        if self == Self::Inline {
            return Ok(work());
        }
        let mut work = Some(work);
        let mut done = None;
        run_in_background(&mut || done = work.take().map(|work| work()))?;
        done.ok_or_else(|| io::Error::other("the work did not run"))
    }
}

type AnyResult = Box<dyn Any + Send>;

/// Spawns work of any type, so that tokio's code for a task is compiled once, and not for each closure.
fn spawn_erased(work: Box<dyn FnOnce() -> AnyResult + Send>) -> JoinHandle<AnyResult> {
    tokio::task::spawn_blocking(work)
}

/// The reason why a group's state machine can't be opened.
#[derive(Debug, Clone, thiserror::Error)]
pub enum GroupOpenError {
    /// The state was lost, and the log no longer reaches back to what is left of it. This member must leave and join
    /// again as a new one. Otherwise its vote could count for entries that it lost.
    #[error(
        "{group} has state up to index {have} and no log before {purged}: it must be fetched from peers"
    )]
    MustFetch {
        group: GroupId,
        /// The last entry that the state or the snapshot covers.
        have: u64,
        /// The last entry that was purged from the log.
        purged: u64,
    },
    /// The group has state and no log at all, so its votes are lost. This member must leave and join again as a new
    /// one. Otherwise it could vote again in a term in which it has voted.
    #[error("{group} has state up to index {have} and no log: it must be fetched from peers")]
    LogLost {
        group: GroupId,
        /// The last entry that the state or the snapshot covers.
        have: u64,
    },
    /// The state or the snapshot has a membership that this node can't accept.
    #[error("the members of {group} are not allowed: {why}")]
    Membership {
        group: GroupId,
        /// The refusal.
        why: MembershipRefusal,
    },
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl GroupOpenError {
    /// Whether this member has lost something that it had acknowledged. The node must join again as a new member.
    pub fn is_member_lost(&self) -> bool {
        matches!(self, Self::MustFetch { .. } | Self::LogLost { .. })
    }

    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::MustFetch { .. } | Self::LogLost { .. } => ErrorKind::Stale,
            Self::Membership { .. } => ErrorKind::Refused,
            Self::Store(error) => error.kind(),
        }
    }
}
