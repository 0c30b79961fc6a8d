//! The peer at the other end of a connection, as its certificate attests.

use bailiwick_core::ids::{DomainId, NodeId, NodeName};
use bailiwick_core::pinned::PeerDomain;
use bailiwick_core::placement::{PlacementRefusal, check_placement};

use crate::certificates::identity::ProcessIdentity;
use crate::rpc::RpcTarget;

/// Marks links and senders to peers in the same residency domain.
#[derive(Debug, Clone, Copy)]
pub enum Domestic {}

/// Marks links and senders to peers in another residency domain.
#[derive(Debug, Clone, Copy)]
pub enum Foreign {}

/// A peer whose certificate has been verified. It knows whether the peer is in this process's domain. Only the
/// handshake creates it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedPeer {
    identity: ProcessIdentity,
    domestic: bool,
}

impl VerifiedPeer {
    /// INVARIANT: `identity` comes from a verified certificate, and `local_domain` from this process's certificate.
    pub(crate) fn from_verified_identity(
        identity: ProcessIdentity,
        local_domain: &DomainId,
    ) -> Self {
        let domestic = identity.domain == *local_domain;
        Self { identity, domestic }
    }

    /// Returns the peer's identity.
    pub fn identity(&self) -> &ProcessIdentity {
        &self.identity
    }

    /// Returns the peer's name.
    pub fn name(&self) -> &NodeName {
        &self.identity.name
    }

    /// Returns the peer's domain and name.
    pub fn node_id(&self) -> NodeId {
        self.identity.node_id()
    }

    /// Returns the peer's domain.
    pub fn domain(&self) -> &DomainId {
        &self.identity.domain
    }

    /// Returns the peer's domain as a destination that pinned data may be cleared for.
    pub fn to_peer_domain(&self) -> PeerDomain {
        self.identity.to_peer_domain()
    }

    /// Returns whether the peer is in this process's domain.
    pub fn is_domestic(&self) -> bool {
        self.domestic
    }

    /// Checks that the peer may join the target's group.
    ///
    /// # Errors
    /// [`PlacementRefusal`] when the group is pinned to a domain that is not the peer's.
    pub fn check_group_placement(&self, target: &RpcTarget) -> Result<(), PlacementRefusal> {
        match &target.group {
            Some(group) => check_placement(group, self.name().as_str(), self.domain()),
            None => Ok(()),
        }
    }
}
