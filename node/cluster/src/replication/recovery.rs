//! The way back for a group whose quorum is lost for good.
//!
//! The survivor with the longest log becomes the only voter. Its log holds all that any other survivor has applied, so
//! those follow it as they are. Writes that only lost members had are gone.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::NodeId;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1;
use bailiwick_raft::types::{Entry, LogId, Membership, RaftId, Vote};
use openraft::EntryPayload;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;
use openraft::vote::RaftLeaderId as _;

use super::{HEALTHY_AGE_MAX, RaftGroup};

/// The lost members may have had later terms. No entry of theirs may share a term with one that follows.
pub const TERM_JUMP: u64 = 1000;
/// The leader in whose name the new membership is appended. No node has this id.
const NOBODY: RaftId = 0;

/// The recovery of one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupRecovery {
    pub group: String,
    /// The survivor with the longest log.
    pub successor: NodeId,
    /// The last entry that is kept.
    pub last_index: u64,
    /// The time since the successor was last known to hold everything. `None` if it has restarted since.
    pub staleness_ms: Option<u64>,
}

/// The reason why a group must not be recovered as it stands.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecoveryRefusal {
    /// A member that is named as lost runs.
    #[error("{0} answers, so it is not lost")]
    Alive(NodeId),
    /// A silent member might have a longer log than the successor.
    #[error("{0} does not answer: start it, or name it as lost too")]
    Silent(NodeId),
}

/// Plans the recovery of a group. Returns `None` if it has a quorum without the `lost` nodes, or no survivor.
pub fn plan_recovery(
    group: &v1::GroupStatus,
    lost: &BTreeSet<NodeId>,
) -> Result<Option<GroupRecovery>, RecoveryRefusal> {
    let named = group.members.iter().filter_map(|member| {
        Some((format!("{}/{}", member.domain(), member.node).parse::<NodeId>().ok()?, member))
    });
    let (gone, left): (Vec<_>, Vec<_>) = named.partition(|(node, _)| lost.contains(node));
    if let Some((node, _)) = gone.iter().find(|(_, member)| member.last_index.is_some()) {
        return Err(RecoveryRefusal::Alive(node.clone()));
    }
    let [votes_gone, votes_left] = [&gone, &left]
        .map(|members| members.iter().filter(|(_, member)| member.role == "voter").count());
    // During a change, the lost nodes may be the majority of the former voters. The successor sees whether they are.
    if votes_gone == 0 || votes_left > votes_gone && !group.changing {
        return Ok(None);
    }
    if let Some((node, _)) = left.iter().find(|(_, member)| member.last_index.is_none()) {
        return Err(RecoveryRefusal::Silent(node.clone()));
    }
    let longest = left.into_iter().max_by_key(|(_, member)| (member.last_term, member.last_index));
    Ok(longest.map(|(successor, member)| GroupRecovery {
        group: group.group.clone(),
        successor,
        last_index: member.last_index(),
        staleness_ms: member.staleness_ms,
    }))
}

impl RaftGroup {
    /// Makes this node the only voter. The `lost` members leave the group, and must never run again.
    ///
    /// # Errors
    /// A failure of kind `stale` while the group has a quorum, or a lost node is connected.
    pub async fn take_over(&self, lost: &BTreeSet<NodeId>) -> Result<(), Failure> {
        let refused =
            |why: String| Failure::new(ErrorKind::Stale, format!("group {}: {why}", self.id()));
        if self.is_healthy() {
            return Err(refused("it had a quorum a moment ago".into()));
        }
        if let Some(alive) = lost.iter().find(|node| self.mesh.is_connected(node)) {
            return Err(refused(RecoveryRefusal::Alive(alive.clone()).to_string()));
        }
        let raft = self.raft();
        let metrics = raft.metrics().borrow_watched().clone();
        let last = raft.data_metrics().borrow_watched().last_log;
        let members = metrics.membership_config.membership().nodes();
        let left = members.filter(|(_, member)| !lost.contains(&member.node_id()));
        let left: BTreeMap<_, _> = left.map(|(id, member)| (*id, member.clone())).collect();
        let alone = Membership::new(vec![BTreeSet::from([metrics.id])], left);
        let alone = alone.map_err(|_| refused("this node is no member".into()))?;
        let vote = Vote::new_committed(metrics.current_term + TERM_JUMP, NOBODY);
        let log_id =
            LogId::new(vote.leader_id.to_committed(), last.map_or(0, |last| last.index + 1));
        let entries = vec![Entry { log_id, payload: EntryPayload::Membership(alone) }];
        tracing::warn!(group = %self.id(), kept = log_id.index, "taking over without a quorum");
        let request =
            AppendEntriesRequest { vote, prev_log_id: last, entries, leader_commit: None };
        if !matches!(raft.append_entries(request).await, Ok(Ok(_))) {
            return Err(refused("its log has changed meanwhile; try again".into()));
        }
        // The only voter need not wait for the lease of a leader that does not exist.
        raft.trigger().elect(false).await.map_err(Failure::broken)?;
        let waiting = raft.wait(Some(HEALTHY_AGE_MAX));
        let led = waiting
            .applied_index_at_least(Some(log_id.index + 1), "the first entry of the new term")
            .await;
        led.map(drop).map_err(|_| Failure::new(ErrorKind::Uncertain, "the group has no leader yet"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plans for the voters a, b, c and the learner d. Each log is a term and an index, or `None` for a silent member.
    fn plan(logs: [Option<(u64, u64)>; 4], lost: &str) -> Result<Option<String>, String> {
        let members =
            ["a", "b", "c", "d"].into_iter().zip(logs).map(|(node, log)| v1::MemberStatus {
                node: node.into(),
                domain: Some("eu".into()),
                role: if node == "d" { "learner" } else { "voter" }.into(),
                last_term: log.map(|(term, _)| term),
                last_index: log.map(|(_, index)| index),
                ..Default::default()
            });
        let group = v1::GroupStatus { members: members.collect(), ..Default::default() };
        let lost = lost.split(' ').map(|name| format!("eu/{name}").parse().unwrap()).collect();
        let planned = plan_recovery(&group, &lost).map_err(|refusal| refusal.to_string())?;
        Ok(planned.map(|recovery| recovery.successor.to_string()))
    }

    #[test]
    fn the_newest_log_inherits_even_on_a_learner() {
        assert_eq!(plan([None, None, Some((2, 9)), Some((3, 7))], "a b"), Ok(Some("eu/d".into())));
        assert_eq!(plan([None, None, Some((3, 9)), Some((3, 7))], "a b"), Ok(Some("eu/c".into())));
    }

    #[test]
    fn nothing_is_forced_while_a_quorum_or_a_longer_log_may_exist() {
        let log = Some((1, 1));
        assert_eq!(plan([None, log, log, None], "a d"), Ok(None));
        assert!(plan([None, log, log, log], "a b").unwrap_err().contains("eu/b answers"));
        assert!(plan([None, None, log, None], "a b").unwrap_err().contains("eu/d does not answer"));
    }
}
