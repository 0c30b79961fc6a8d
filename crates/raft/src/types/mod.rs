//! The types that configure openraft. All groups use the same ones.

pub mod codec;
pub(crate) mod log_codec;
mod log_version;
mod membership_refusal;

use std::fmt;

use bailiwick_core::ids::{DomainId, NodeId, NodeName, RegionId};
use bailiwick_core::placement::NodeLocation;
use bytes::Bytes;
use openraft::alias::{EntryOf, LogIdOf, SnapshotMetaOf, StoredMembershipOf, VoteOf};

pub use log_version::LogVersion;
pub use membership_refusal::MembershipRefusal;

/// A member's id. The lower 53 bits are its node's id, which is random, non-zero, and drawn once for each data
/// directory. The bits above count the node's earlier incarnations in the group.
pub type RaftId = u64;

/// The bound of the ids of nodes. JSON numbers carry all smaller ids exactly.
pub const NODE_RAFT_ID_BOUND: RaftId = 1 << 53;

/// Returns the id under which a node begins its incarnation in a group, after `earlier_incarnations`.
pub fn incarnation_to_raft_id(node: RaftId, earlier_incarnations: u32) -> RaftId {
    node | NODE_RAFT_ID_BOUND.wrapping_mul(earlier_incarnations.into())
}

/// Returns the id with which a member's node has registered.
pub fn raft_id_to_node(member: RaftId) -> RaftId {
    member % NODE_RAFT_ID_BOUND
}

/// A command in the encoding of its group. It may be personal, so only its length is ever shown.
#[derive(Clone, PartialEq, Eq)]
pub struct EncodedCommand(Bytes);

/// The outcome of a command in the encoding of its group. Only its length is ever shown.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct EncodedOutcome(Bytes);

macro_rules! opaque {
    ($name:ident, $label:literal) => {
        impl $name {
            /// Wraps encoded bytes.
            pub fn new(bytes: impl Into<Bytes>) -> Self {
                Self(bytes.into())
            }

            /// The encoded bytes.
            pub fn as_bytes(&self) -> &Bytes {
                &self.0
            }

            /// The encoded bytes, by value.
            pub fn into_bytes(self) -> Bytes {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($label, " of {} bytes"), self.0.len())
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "([redacted], {} bytes)"), self.0.len())
            }
        }
    };
}
opaque!(EncodedCommand, "command");
opaque!(EncodedOutcome, "outcome");

/// A member of a group, as its certificate described it when the member was proposed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMember {
    /// The node's name.
    pub name: NodeName,
    /// Its residency domain.
    pub domain: DomainId,
    pub region: RegionId,
    /// The newest log version that its build applies.
    pub log_version: LogVersion,
}

impl GroupMember {
    /// Describes the member at `site`, whose build applies logs up to `log_version`.
    pub fn new(site: NodeLocation, log_version: LogVersion) -> Self {
        Self { name: site.name, domain: site.domain, region: site.region, log_version }
    }

    /// Returns the domain and the name.
    pub fn node_id(&self) -> NodeId {
        NodeId { name: self.name.clone(), domain: self.domain.clone() }
    }
}

impl From<GroupMember> for NodeLocation {
    fn from(member: GroupMember) -> Self {
        Self { name: member.name, domain: member.domain, region: member.region }
    }
}

openraft::declare_raft_types!(
    /// openraft's type configuration.
    pub TypeConfig:
        D = EncodedCommand,
        R = EncodedOutcome,
        NodeId = RaftId,
        Node = GroupMember,
        LeaderId = openraft::impls::leader_id_std::LeaderId<Self::Term, Self::NodeId>,
);

/// The position of an entry: term and index.
pub type LogId = LogIdOf<TypeConfig>;
/// A log entry.
pub type Entry = EntryOf<TypeConfig>;
/// A vote.
pub type Vote = VoteOf<TypeConfig>;
/// The voters and learners of a group.
pub type Membership = openraft::Membership<RaftId, GroupMember>;
/// A membership with the position of the entry that set it.
pub type StoredMembership = StoredMembershipOf<TypeConfig>;
/// The position and membership that a snapshot covers.
pub type SnapshotMeta = SnapshotMetaOf<TypeConfig>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_shows_its_length_and_nothing_else() {
        let command = EncodedCommand::new("alice likes jazz".as_bytes());
        for text in [format!("{command}"), format!("{command:?}")] {
            assert!(text.contains("16 bytes") && !text.contains("alice"), "{text}");
        }
    }
}
