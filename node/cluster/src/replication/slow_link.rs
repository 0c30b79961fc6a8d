//! Commands that take long to cross a link. With a round trip of 160 ms and a twentieth of the packets lost, a link
//! carries about 60 KB a second, so a batch of items needs more time than any fixed limit gives a small write.

use std::time::Duration;

use bailiwick_core::ids::NodeId;
use bailiwick_raft::types::GroupMember;
use bytes::Bytes;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::sleep;

use super::{CommittedCommand, GroupError, RaftGroup};

/// Heartbeats pass a large entry on streams of their own, so a link that still works brings one within this time.
const SILENCE_MAX: Duration = Duration::from_secs(6);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl RaftGroup {
    /// Proposes a command, and waits `within` for it. While the leader and its quorum are heard, it waits up to
    /// `within_max`.
    ///
    /// # Errors
    /// As [`RaftGroup::propose`].
    pub async fn propose_patiently(
        &self,
        command: Bytes,
        within: Duration,
        within_max: Duration,
    ) -> Result<CommittedCommand, GroupError> {
        self.wait_while_heard(within, self.propose(command, within_max.max(within))).await
    }

    /// Waits for a proposal. After `within`, it gives up once the leader is replaced, or it or its quorum is silent.
    pub(crate) async fn wait_while_heard(
        &self,
        within: Duration,
        proposal: impl Future<Output = Result<CommittedCommand, GroupError>>,
    ) -> Result<CommittedCommand, GroupError> {
        let read_leader = || self.raft().metrics().borrow_watched().current_leader;
        let leader = read_leader();
        let silence = async {
            sleep(within + self.travel_time()).await;
            while self.freshness.was_leader_heard(SILENCE_MAX) && read_leader() == leader {
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            outcome = proposal => outcome,
            () = silence => Err(GroupError::Uncertain { group: self.id().clone() }),
        }
    }

    /// Names the links on which an unconfirmed command is still under way. `None` if this node knows of none.
    pub fn describe_slow_links(&self) -> Option<String> {
        let metrics = self.raft().metrics().borrow_watched().clone();
        let members = metrics.membership_config.membership();
        let find_node = |id| members.get_node(&id).map(GroupMember::node_id);
        let own = find_node(metrics.id)?;

        if metrics.replication.is_none()
            && let Some(leader) = metrics.current_leader.and_then(find_node)
        {
            let leader = self.describe_peer(&leader);
            return Some(format!(
                "the link from {own} to the leader {leader} is slow or down, or the leader's links to the other voters are"
            ));
        }

        let mut waiting = Vec::new();
        for voter in members.voter_ids().filter(|voter| *voter != metrics.id) {
            let matched = metrics.replication.as_ref().and_then(|all| *all.get(&voter)?);
            if matched.map(|log_id| log_id.index) < metrics.last_log_index {
                waiting.extend(find_node(voter).map(|peer| self.describe_peer(&peer)));
            }
        }
        let peers = waiting.join(" and ");
        (!waiting.is_empty()).then(|| format!("the link from {own} to {peers} is slow or down"))
    }

    fn describe_peer(&self, peer: &NodeId) -> String {
        match self.mesh.round_trip_to(peer) {
            Some(round_trip) => format!("{peer} (round trip {} ms)", round_trip.as_millis()),
            None => format!("{peer} (not connected)"),
        }
    }
}
