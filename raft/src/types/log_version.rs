//! The version of a group's log.
//!
//! Each member of a group says in the membership up to which version its build can apply the log. The log has the
//! lowest of these versions. So a membership entry changes the version, at the same position for all replicas, and only
//! once every member can read what may follow. Commands and rules that a version adds are used from that entry on.

use std::fmt;

use super::Membership;

/// The version of a group's log: the commands that it may hold, and the rules by which they are applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogVersion(u32);

impl LogVersion {
    /// The version of release `be7b9ea`. Its members state no version.
    pub const FIRST: Self = Self(1);
    /// Adds two rules. A replica stops at a command that it can't read, and does not refuse it. A second erasure of a
    /// user keeps the marks of the first one.
    pub const SECOND: Self = Self(2);
    /// Adds the event kinds `cart` and `unblock`, instructions without a profile, and a command that hides an item. A
    /// dislike blocks its item. A replica also stops at an unknown change inside a sealed body.
    pub const THIRD: Self = Self(3);
    /// Adds the ledger, proofs of commands, and the rows of policy model 2. Also adds a new length of vectors, and
    /// erasures that wait for a former home.
    pub const FOURTH: Self = Self(4);
    /// Adds learning circles: each domain has its own run, models and privacy ledger.
    pub const FIFTH: Self = Self(5);
    /// Adds host names, and statements about machines: drained and removed nodes, invitations, revocations.
    pub const SIXTH: Self = Self(6);
    /// Adds the pairs of aggregate orders, the day of aggregate events, the time at which an item was added, packs with
    /// supports, and runs that another run replaces.
    pub const SEVENTH: Self = Self(7);
    /// Adds typed attributes, descriptions, SKUs, partial changes of items, named rows, and all
    /// kinds of an item's events in a profile.
    pub const EIGHTH: Self = Self(8);
    /// Adds the times of a user's answers and facts, rows that a move left behind, the cause and the predecessor of an
    /// erasure, and hosted places.
    pub const NINTH: Self = Self(9);
    /// Adds a user's head and buckets of events, the command `Expire`, the deadline of an erasure, and the event kind
    /// `undo`.
    pub const TENTH: Self = Self(10);
    /// Adds server keys, merged users, the tallies of the report, and rows with an experiment. The last version of
    /// release 0.3.
    pub const ELEVENTH: Self = Self(11);
    /// Keeps a users group on three nodes. A member has a new Raft id for each stay on its node. Each domain orders
    /// its own law, and learns while it is alone. Adds the desk's cases, complaints, resets, the heads of decision logs,
    /// and the cells of the regulator's report.
    pub const TWELFTH: Self = Self(12);
    /// Gives the domains' keys in the catalog a kind of row of their own. Before, they stood among the SKUs. Adds the
    /// roles of merged users, departures, linked erasures, the bound on reactions, and the marks of orders.
    pub const THIRTEENTH: Self = Self(13);

    /// The newest version that this build applies.
    pub const NEWEST: Self = Self::THIRTEENTH;

    /// Returns the version with this number. A member that states 0 is of the first version.
    #[must_use]
    pub fn from_number(number: u32) -> Self {
        Self(number.max(Self::FIRST.0))
    }

    /// Returns the version's number.
    #[must_use]
    pub fn number(self) -> u32 {
        self.0
    }

    /// Returns the version that a log has after an entry with this membership.
    #[must_use]
    pub fn of_membership(membership: &Membership) -> Self {
        membership.nodes().map(|(_, member)| member.log_version).min().unwrap_or(Self::FIRST)
    }
}

impl fmt::Display for LogVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
