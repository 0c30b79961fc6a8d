//! A follower that knows neither the membership nor the registration of its new leader.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::{GroupId, NodeName};
use bailiwick_node_cluster::replication::RaftGroup;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::sleep;

use super::{DataLoss, FaultInjector, SimCluster, SimError, SimNode};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const POLLS_MAX: usize = 120;

impl SimCluster {
    pub(super) fn find_node(&self, name: &str) -> Result<&SimNode, SimError> {
        let found = self.nodes.values().find(|node| node.name().as_str() == name);
        found.ok_or_else(|| SimError::Component(format!("there is no node {name}")))
    }

    pub(super) fn find_group(
        &self,
        node: &str,
        group: &GroupId,
    ) -> Result<Arc<RaftGroup>, SimError> {
        let found = self.find_node(node)?.core().and_then(|core| core.groups().get(group));
        found.ok_or_else(|| SimError::Component(format!("{node} does not run {group}")))
    }

    /// Asks the leader of a group to hand it over, as soon as `successor` votes.
    pub(super) async fn hand_over(&self, successor: &RaftGroup) -> Result<(), SimError> {
        let id = *successor.raft().node_id();
        for _ in 0..POLLS_MAX {
            if successor.read_index_locally(POLL_INTERVAL + successor.travel_time()).await.is_ok() {
                return Ok(());
            }
            let members = successor.raft().metrics().borrow_watched().membership_config.clone();
            let mut replicas =
                self.nodes.values().filter_map(|node| node.core()?.groups().get(successor.id()));
            if let Some(leader) =
                replicas.find(|group| group.is_leader() && *group.raft().node_id() != id)
                && members.membership().voter_ids().any(|voter| voter == id)
            {
                leader.raft().trigger().transfer_leader(id).await.map_err(SimError::from_error)?;
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(SimError::Component(format!("{} is not handed over", successor.id())))
    }
}

impl FaultInjector {
    pub(super) async fn miss_members(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        if std::mem::replace(&mut self.wiped, true) {
            return self.go_rogue(cluster).await;
        }
        let [follower, successor] = ["eu-west-3", "us-west-2"]
            .map(|name| name.parse::<NodeName>().map_err(SimError::from_error));
        let follower = follower?;
        let successor = successor?;
        for other in cluster.nodes.keys() {
            cluster.links.cut(&follower, other);
            cluster.links.cut(other, &follower);
        }
        self.cut_power(cluster, &successor, DataLoss::Everything).await?;
        self.start_node(cluster, &successor).await?;
        let leading = cluster.find_group(successor.as_str(), &GroupId::Control)?;
        cluster.hand_over(&leading).await?;
        cluster.links.heal();
        let following = cluster.find_group(follower.as_str(), &GroupId::Control)?;
        let index = leading.reader().applied_state().applied_index();
        if following.wait_applied(index, Duration::from_secs(20)).await.is_err() {
            self.observer
                .record_violation("heals", format!("{follower} does not follow {successor}"));
        }
        Ok(())
    }
}
