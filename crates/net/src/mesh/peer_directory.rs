//! The peer directory: the address of each peer, and the identity to expect there.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::ids::NodeId;
use bailiwick_proto::address::HostAddress;
use parking_lot::RwLock;

use crate::certificates::identity::ExpectedPeer;

/// The address of a peer, and the identity to expect there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerEntry {
    /// The address where the peer listens for other peers.
    pub addr: HostAddress,
    /// The peer that must answer at the address.
    pub expected_peer: ExpectedPeer,
}

/// The addresses of the peers. It may change while the mesh runs. All clones share one directory.
#[derive(Debug, Clone, Default)]
pub struct PeerDirectory(Arc<RwLock<BTreeMap<NodeId, PeerEntry>>>);

impl PeerDirectory {
    /// Adds a peer, or changes its entry. The mesh drops a connection to an old address when the peer is next used.
    pub fn set(&self, peer: NodeId, entry: PeerEntry) {
        self.0.write().insert(peer, entry);
    }

    /// Adds a node whose region is not known.
    pub fn set_node(&self, peer: &NodeId, addr: impl Into<HostAddress>) {
        self.set(
            peer.clone(),
            PeerEntry { addr: addr.into(), expected_peer: ExpectedPeer::Node(peer.name.clone()) },
        );
    }

    /// Removes a peer.
    pub fn remove(&self, peer: &NodeId) {
        self.0.write().remove(peer);
    }

    /// Returns a peer's entry.
    pub fn get(&self, peer: &NodeId) -> Option<PeerEntry> {
        self.0.read().get(peer).cloned()
    }

    /// Returns all peers in the directory.
    pub fn node_ids(&self) -> Vec<NodeId> {
        self.0.read().keys().cloned().collect()
    }
}
