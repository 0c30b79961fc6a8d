//! A node that has just started knows neither the law nor its users' choices. It could give only the strictest answer,
//! so it sends routers on to its peers until it has caught up.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bailiwick_core::ids::NodeId;
use bailiwick_node_cluster::replication::RaftGroup;
use bailiwick_proto::peer::Hello;
use bailiwick_raft::types::LogVersion;
use tokio::time::sleep;

use super::ClusterService;

/// For this long a node assumes that some peer can answer. Later it must have heard so.
const BENEFIT_OF_DOUBT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl ClusterService {
    /// Returns whether another node of the domain should answer instead of this one.
    pub(crate) fn is_warming_up(&self) -> bool {
        if self.machine.is_warm.load(Ordering::Relaxed) {
            return false;
        }
        let own = self.context.identity.node_id();
        let view = self.control.view();
        let hellos = self.peer_statuses.latest_hellos();
        let is_in_doubt = self.machine.started_at.elapsed() < BENEFIT_OF_DOUBT;
        is_in_doubt && view.nodes.keys().any(|peer| peer.domain == own.domain && *peer != own)
            || hellos.iter().any(|(peer, (_, hello, _))| {
                hello.is_warm && peer.domain == own.domain && self.is_reachable(peer)
            })
    }

    /// Returns whether a node of this domain may still be warming up. Routers then ask it last: a request tries only
    /// two nodes, and many may have joined at once.
    pub(super) fn sends_routers_on(&self, node: &NodeId) -> bool {
        let own = self.context.identity.node_id();
        if *node == own {
            return self.is_warming_up();
        }
        let is_warm =
            |it: &Hello| it.is_warm || it.cluster_version < LogVersion::GROUP_MOVES.number();
        let warm = self.peer_statuses.select_peers(|hello| is_warm(hello).then_some(()));
        node.domain == own.domain && warm.iter().all(|((), peer)| peer != node)
    }

    /// Ends the warm-up, once this node has all groups that it should have, and an index of the vectors.
    pub(crate) async fn warm_up(self: Arc<Self>) {
        let own = self.context.identity.node_id();
        for id in self.machine.config.list_groups(&own.domain) {
            let is_wanted = || {
                id.pinned_to().is_none()
                    || self.planner.plan_holders(&self.control.view()).is_holder(&id, &own)
            };
            loop {
                let group = self.groups.get(&id);
                let is_done = match group.filter(|it| id.pinned_to().is_none() || it.is_served()) {
                    Some(_) if id.pinned_to().is_none() && self.order.leases.is_alone() => {
                        // The files of `policies_dir` have to wait for `control`.
                        self.has_stated_packs.store(true, Ordering::Relaxed);
                        true
                    }
                    Some(group) => is_caught_up(&group).await,
                    None => self.control.view().nodes.contains_key(&own) && !is_wanted(),
                };
                if is_done {
                    break;
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        while self.order.awaits_leases() || self.awaits_index() {
            sleep(POLL_INTERVAL).await;
        }
        self.machine.is_warm.store(true, Ordering::Relaxed);
    }

    /// Returns whether searches scan many vectors, because no index has been opened, fetched or built yet.
    fn awaits_index(&self) -> bool {
        let index = self.catalog.vector_index();
        index.is_some_and(|index| index.generation() == 0 && index.needs_merge())
    }
}

async fn is_caught_up(group: &RaftGroup) -> bool {
    // Without entries from the leader, the next write would leave this replica behind.
    (group.staleness().is_some() || group.read_barrier(BENEFIT_OF_DOUBT).await.is_ok())
        && group.has_heard_leader()
}
