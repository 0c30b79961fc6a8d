//! Binds a Raft message to the certificate of its sender.
//!
//! A follower may have missed a whole change of members, and must still accept its new leader. So knowledge that may be
//! old refuses nothing. Only the holder of a Raft id never changes.

use bailiwick_core::ids::NodeId;

/// The receiver's knowledge about the Raft id that a message names.
#[derive(Debug, Clone, Default)]
pub(super) struct KnownMember {
    /// The node that registered with the id. For a founder that has yet to register, the group's membership says it.
    pub(super) holder: Option<NodeId>,
    /// The id votes or leads, as far as this replica knows.
    pub(super) may_lead: bool,
    /// A leader has just confirmed this replica's state.
    pub(super) is_group_current: bool,
    /// The same holds for the registry, and the group has begun.
    pub(super) is_registry_current: bool,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum SenderRefusal {
    #[error("the message names the Raft id of {0}")]
    OtherNode(NodeId),
    #[error("no node has registered with the Raft id that the message names")]
    Unregistered,
    #[error("the sender does not vote in this group")]
    NoVoter,
}

pub(super) fn check_sender(sender: &NodeId, known: KnownMember) -> Result<(), SenderRefusal> {
    match known.holder {
        Some(holder) if holder != *sender => Err(SenderRefusal::OtherNode(holder)),
        None if known.is_registry_current => Err(SenderRefusal::Unregistered),
        _ if known.is_group_current && !known.may_lead => Err(SenderRefusal::NoVoter),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(holder: Option<&str>, may_lead: bool, is_current: bool) -> Result<(), SenderRefusal> {
        let holder = holder.map(|node| node.parse().unwrap());
        let known = KnownMember {
            holder,
            may_lead,
            is_group_current: is_current,
            is_registry_current: is_current,
        };
        check_sender(&"us/node-1".parse().unwrap(), known)
    }

    #[test]
    fn a_namesake_in_another_domain_is_another_node() {
        for is_current in [false, true] {
            assert_eq!(check(Some("us/node-1"), true, is_current), Ok(()));
            let refusal = SenderRefusal::OtherNode("eu/node-1".parse().unwrap());
            assert_eq!(check(Some("eu/node-1"), true, is_current), Err(refusal));
        }
    }

    #[test]
    fn only_a_replica_that_is_behind_believes_a_leader_that_it_does_not_know() {
        assert_eq!(check(None, false, false), Ok(()));
        assert_eq!(check(Some("us/node-1"), false, false), Ok(()));
        assert_eq!(check(None, false, true), Err(SenderRefusal::Unregistered));
        assert_eq!(check(Some("us/node-1"), false, true), Err(SenderRefusal::NoVoter));
    }
}
