//! The nodes that routers should ask last. Such a node may answer a router at once, but without the user's profile.

use std::collections::BTreeSet;

use bailiwick_core::ids::NodeId;
use bailiwick_node_cluster::control::ControlView;

use super::ClusterService;
use crate::machine::NodeProblem;

impl ClusterService {
    pub(super) fn find_slowness(&self) -> Option<NodeProblem> {
        let speed = &self.peer_statuses.own_speed;
        speed.is_slow().then(|| {
            let text = format!(
                "this node needs {} ms to reach its peers or its disk, so it leaves its work to them: check its network, disk and load",
                speed.round_trip_ms()
            );
            NodeProblem::warning("slow", text)
        })
    }

    /// Returns the nodes that are slow, or cut off from their domain. If all of a domain are, they share its load.
    pub(super) fn list_lagging_nodes<'v>(&self, view: &'v ControlView) -> BTreeSet<&'v NodeId> {
        let own = self.context.identity.node_id();
        let is_domestic_peer = |node: &NodeId| node.domain == own.domain && *node != own;
        let is_alone =
            !view.nodes.keys().any(|node| is_domestic_peer(node) && self.mesh.is_connected(node));
        let is_lagging = |node: &&NodeId| {
            if **node == own {
                self.peer_statuses.own_speed.is_lagging(&self.groups)
            } else if self.mesh.is_connected(node) {
                self.peer_statuses.is_lagging(node)
            } else {
                is_domestic_peer(node) && !is_alone
            }
        };
        let (mut lagging, others): (BTreeSet<_>, BTreeSet<_>) =
            view.nodes.keys().partition(is_lagging);
        lagging.retain(|node| others.iter().any(|other| other.domain == node.domain));
        lagging
    }
}
