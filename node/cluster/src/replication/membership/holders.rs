//! The nodes that should hold each users group of this domain. Every node computes them by itself.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::{GroupId, NodeId};
use bailiwick_core::placement::{DOMAIN_VOTERS_MAX, NodeLocation, spread_groups};
use bailiwick_net::Mesh;
use tokio::time::Instant;

use crate::control::ControlView;

/// Applies placement to the nodes that work.
pub struct HolderPlanner {
    /// Tells when each peer was last heard.
    pub mesh: Arc<Mesh>,
    /// This node.
    pub own: NodeId,
    /// The number of the domain's users groups.
    pub users_groups: u16,
    /// A node that is silent for this long gives its votes and groups to others.
    pub absence_max: Duration,
    /// A peer that was never heard counts as silent since then.
    pub started_at: Instant,
}

/// The wanted holders of all groups.
pub struct HolderPlan {
    /// By the group's number. The first holder should lead.
    pub(crate) holders: Vec<Vec<NodeLocation>>,
    /// The number of groups that a node leads before it hands any on.
    pub(crate) leads_max: usize,
}

impl HolderPlanner {
    /// Returns whether a node is drained, removed, or has been silent for long.
    pub(crate) fn is_resting(&self, view: &ControlView, node: &NodeId) -> bool {
        let silence = || self.mesh.last_heard(node).unwrap_or(self.started_at).elapsed();
        view.should_rest(node)
            || *node != self.own && !self.mesh.is_connected(node) && silence() > self.absence_max
    }

    /// Leaves out the nodes that rest, unless the others are too few for all copies.
    pub fn plan_holders(&self, view: &ControlView) -> HolderPlan {
        let mut sites = view.sites();
        sites.retain(|site| site.domain == self.own.domain);
        let is_working = |site: &NodeLocation| !self.is_resting(view, &site.node_id());
        if sites.iter().filter(|site| is_working(site)).count() >= DOMAIN_VOTERS_MAX {
            sites.retain(is_working);
        }
        let holders = spread_groups(self.users_groups, &sites).into_iter();
        HolderPlan {
            holders: holders.map(|nodes| nodes.into_iter().cloned().collect()).collect(),
            leads_max: usize::from(self.users_groups).div_ceil(sites.len().max(1)).max(2),
        }
    }
}

impl HolderPlan {
    pub(crate) fn holders_of(&self, group: &GroupId) -> &[NodeLocation] {
        let GroupId::Users { number, .. } = group else { return &[] };
        self.holders.get(usize::from(*number)).map_or(&[], Vec::as_slice)
    }

    pub fn is_holder(&self, group: &GroupId, node: &NodeId) -> bool {
        self.holders_of(group).iter().any(|site| site.node_id() == *node)
    }
}
