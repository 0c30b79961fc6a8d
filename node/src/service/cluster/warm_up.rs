//! A node that has just started knows neither the law nor its users' choices. It could give only the strictest answer,
//! so it sends routers on to its peers until it has caught up.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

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
        let (own, view) = (self.context.identity.node_id(), self.control.view());
        let hellos = self.peer_statuses.latest_hellos();
        let is_in_doubt = self.machine.started_at.elapsed() < BENEFIT_OF_DOUBT;
        is_in_doubt && view.nodes.keys().any(|peer| peer.domain == own.domain && *peer != own)
            || hellos.iter().any(|(peer, (_, hello, _))| {
                hello.is_warm && peer.domain == own.domain && self.is_reachable(peer)
            })
    }

    /// Ends the warm-up, once every group has been confirmed, and its leader reaches this node.
    pub(crate) async fn warm_up(self: Arc<Self>) {
        for group in self.groups.iter() {
            while group.staleness().is_none() && group.read_barrier(BENEFIT_OF_DOUBT).await.is_err()
            {
                sleep(POLL_INTERVAL).await;
            }
            // Without entries from the leader, the next write would leave this replica behind.
            while !group.has_live_leader() {
                sleep(POLL_INTERVAL).await;
            }
        }
        self.machine.is_warm.store(true, Ordering::Relaxed);
    }
}
