//! The counts of what a node has refused its peers.

use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::GroupId;
use bailiwick_proto::failure::Failure;

/// The check that refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefusalKind {
    /// A message names a member that its sender is not.
    Sender,
    /// A term is too high.
    Term,
    /// Entries are out of order, can't be read, or name a false key.
    Entries,
    /// A snapshot does not follow from what this node knows.
    Snapshot,
    /// A peer proposed what is not its to propose.
    Proposal,
    /// A command in the log lacks its authority.
    Command,
}

impl RefusalKind {
    /// All kinds.
    pub const ALL: [Self; 6] =
        [Self::Sender, Self::Term, Self::Entries, Self::Snapshot, Self::Proposal, Self::Command];

    /// Returns the label in metrics and logs.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Sender => "sender",
            Self::Term => "term",
            Self::Entries => "entries",
            Self::Snapshot => "snapshot",
            Self::Proposal => "proposal",
            Self::Command => "command",
        }
    }
}

/// The number of refusals of each kind since the node's start.
#[derive(Debug, Default)]
pub struct RefusalCounters([AtomicU64; RefusalKind::ALL.len()]);

impl RefusalCounters {
    /// Returns the count of one kind.
    pub fn get(&self, kind: RefusalKind) -> u64 {
        self.0.get(kind as usize).map_or(0, |count| count.load(Ordering::Relaxed))
    }

    /// Counts and logs a refusal, and returns the failure for the sender.
    pub(crate) fn record(
        &self,
        kind: RefusalKind,
        group: &GroupId,
        from: &dyn Display,
        why: &dyn Display,
    ) -> Failure {
        if let Some(count) = self.0.get(kind as usize) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        let why = why.to_string();
        tracing::warn!(check = kind.as_str(), %group, %from, why, "refused for lack of authority");
        Failure::new(ErrorKind::Refused, why)
    }
}
