//! A node that is drained or stops gives its groups to others. So no group has to wait for an election.

use std::time::Duration;

use bailiwick_core::ids::NodeId;
use bailiwick_net::RpcMethod;
use bailiwick_raft::adapter::message_target;
use bailiwick_raft::types::codec::Encode as _;
use bailiwick_raft::types::{GroupMember, LogVersion, Membership, RaftId, TypeConfig, Vote};
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::TransferLeaderRequest;

use super::heartbeat::heartbeat_interval;
use super::{ClockMonitor, LEADER_TRANSFER_WAIT_MAX, PeerStatuses, RaftGroup, wire};
use crate::replication::membership::bootstrap::log_version_of;

/// The longest wait for the successor. After that, an election finds a leader.
const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

impl RaftGroup {
    /// Takes the group from a leader of release 0.1, which would stop without handing it over. Of the voters that
    /// have a newer release, the first one does so.
    pub(super) async fn relieve_first_release(&self, statuses: &PeerStatuses) {
        let is_newer = |node: &NodeId| {
            statuses.read_hello(node, |hello, _| log_version_of(hello) > LogVersion::FIRST)
        };
        if !self.has_live_leader()
            || self.leader().is_none_or(|(_, leader)| is_newer(&leader) != Some(false))
        {
            return;
        }
        let metrics = self.raft().metrics().borrow_watched().clone();
        let members = metrics.membership_config.membership();
        let first = members.voter_ids().find(|id| {
            let node = members.get_node(id).map(GroupMember::node_id);
            *id == metrics.id
                || node.is_some_and(|node| {
                    is_newer(&node) == Some(true) && self.mesh.is_connected(&node)
                })
        });
        // With a shorter log than the leader's, this node would depose it and not win.
        if first == Some(metrics.id) && self.read_barrier(LEADER_TRANSFER_TIMEOUT).await.is_ok() {
            tracing::info!(group = %self.id(), "taking the lead from the former release");
            self.take_lead(metrics.vote).await;
        }
    }

    /// Stands for election against the leader that has `leader_vote`.
    ///
    /// That leader takes writes meanwhile. One that is under way lets this node lose, and the leader is deposed all the
    /// same. It is then asked to stand again at once, since the group would otherwise wait seconds for an election.
    pub async fn take_lead(&self, leader_vote: Vote) {
        let own_id = *self.raft().node_id();
        let leader_id = leader_vote.leader_id.voted_for;
        let order = TransferLeaderRequest::new(leader_vote, own_id, None);
        let _ = self.raft().handle_transfer_leader(order).await;
        let waiting =
            self.raft().wait(Some(heartbeat_interval(self.id()) / 2 + self.travel_time()));
        let _ =
            waiting.metrics(|now| now.vote > leader_vote && now.vote.committed, "a leader").await;
        let now = self.raft().metrics().borrow_watched().clone();
        let has_lost = now.vote.leader_id.voted_for == own_id && !now.vote.committed;
        if !has_lost {
            return;
        }
        let leader = now.membership_config.membership().get_node(&leader_id);
        let Some(leader) = leader.map(GroupMember::node_id) else { return };
        tracing::info!(group = %self.id(), "giving the lead back");
        let order = TransferLeaderRequest::<TypeConfig>::new(now.vote, leader_id, None);
        let method = RpcMethod::Transfer;
        let body = message_target::add_target(leader_id, &order.encode());
        let sent =
            wire::call_peer(&self.mesh, &leader, method, self.id(), body, LEADER_TRANSFER_TIMEOUT);
        if let Err(error) = sent.await {
            tracing::warn!(group = %self.id(), %error, "the lead was not given back");
        }
    }

    /// Waits briefly while this node stands for election. A leader may just have handed it the group.
    pub async fn finish_candidacy(&self) {
        let waiting = self.raft().wait(Some(LEADER_TRANSFER_WAIT_MAX + self.travel_time()));
        let _ = waiting.metrics(|now| !now.state.is_candidate(), "an election's end").await;
    }

    /// Hands the group to the voter with the longest log among those that `may_lead`, if this node leads. A voter that
    /// stops gets none: the group would have no leader until an election. One that lags is the last choice.
    pub async fn hand_over(&self, statuses: &PeerStatuses, may_lead: impl Fn(&NodeId) -> bool) {
        let metrics = self.raft().metrics().borrow_watched().clone();
        let (members, Some(replication)) =
            (metrics.membership_config.membership(), &metrics.replication)
        else {
            return;
        };
        let is_fit = |node: &NodeId| {
            let is_stopping = statuses.read_hello(node, |hello, _| hello.is_stopping);
            *node != self.mesh.local_identity().node_id()
                && self.mesh.is_connected(node)
                && is_stopping != Some(true)
                && may_lead(node)
        };
        let log_index = |id| Some(replication.get(&id)?.as_ref()?.index);
        let successor =
            choose_successor(members, log_index, |node| is_fit(node) && !statuses.is_lagging(node))
                .or_else(|| choose_successor(members, log_index, is_fit));
        let Some(successor) = successor else { return };
        tracing::info!(group = %self.id(), "handing over");
        if self.raft().trigger().transfer_leader(successor).await.is_err() {
            return;
        }
        // The writes that this node has begun get their answers once it has applied them.
        let waiting = self.raft().wait(Some(LEADER_TRANSFER_TIMEOUT + self.travel_time()));
        let handed = waiting.metrics(
            |now| {
                now.current_leader.is_some_and(|leader| leader != now.id)
                    && now.last_applied.is_some_and(|id| id.leader_id.term > metrics.current_term)
            },
            "a new leader",
        );
        if handed.await.is_err() {
            tracing::warn!(group = %self.id(), "the group was not handed over in time");
        }
    }

    /// Hands the group over to a voter whose clock is right, if this node leads the group.
    pub async fn yield_leadership(&self, clock_monitor: &ClockMonitor) {
        self.hand_over(&clock_monitor.peers, |node| clock_monitor.is_peer_right(node)).await;
    }
}

/// Returns the voter with the newest log among those that `may_lead`. `log_index` returns the last entry that a
/// member is known to have.
fn choose_successor(
    membership: &Membership,
    log_index: impl Fn(RaftId) -> Option<u64>,
    may_lead: impl Fn(&NodeId) -> bool,
) -> Option<RaftId> {
    let is_fit = |id: &RaftId| membership.get_node(id).is_some_and(|it| may_lead(&it.node_id()));
    let matched = membership.voter_ids().filter(is_fit).filter_map(|id| Some((log_index(id)?, id)));
    matched.max().map(|(_, id)| id)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bailiwick_core::placement::NodeLocation;
    use bailiwick_raft::types::{GroupMember, LogVersion};

    use super::*;

    /// Nodes 1 to 3 vote, and node 4 only follows. Node 1 leads with a wrong clock.
    #[test]
    fn a_group_goes_to_a_voter_whose_clock_is_right() {
        let member = |id: RaftId| {
            let location = NodeLocation {
                name: format!("eu-west-{id}").parse().unwrap(),
                domain: "eu".parse().unwrap(),
                region: "eu-west".parse().unwrap(),
            };
            (id, GroupMember::new(location, LogVersion::NEWEST))
        };
        let nodes: BTreeMap<RaftId, GroupMember> = (1..=4).map(member).collect();
        let membership = Membership::new(vec![[1, 2, 3].into()], nodes).unwrap();
        let choose = |right: &[&str]| {
            let log_index = |id: RaftId| (id > 1).then_some(100 - id);
            choose_successor(&membership, log_index, |node| right.contains(&node.name.as_str()))
        };
        assert_eq!(choose(&["eu-west-2", "eu-west-3", "eu-west-4"]), Some(2));
        assert_eq!(choose(&["eu-west-3", "eu-west-4"]), Some(3));
        assert_eq!(choose(&["eu-west-4"]), None);
    }
}
