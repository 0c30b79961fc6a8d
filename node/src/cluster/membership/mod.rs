//! The membership of the groups. The leader of each group changes the members until they match placement, one step at
//! a time.

pub(super) mod upgrade_hold;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::{GroupId, NodeId};
use bailiwick_core::placement::{self, NodeLocation};
use bailiwick_raft::adapter::membership_guard::MembershipRefusal;
use bailiwick_raft::mutant::{Mutant, is_planted};
use bailiwick_raft::types::{GroupMember, LogVersion, Membership, RaftId};
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};

use super::bootstrap::log_version_of;
use super::{HEALTHY_AGE_MAX, PeerStatuses, RaftGroup};
use crate::control::{ControlState, ControlView};
use upgrade_hold::UpgradeHold;

/// The interval at which the leader compares members and placement.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time limit of one membership change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The largest lag behind the leader's log, in entries, at which a learner may become a voter.
const CATCH_UP_ENTRIES_MAX: u64 = 256;

/// One step towards the wanted membership.
#[derive(Debug, Clone, PartialEq)]
enum MembershipChange {
    /// Adds a node as a learner.
    AddLearner(RaftId, GroupMember),
    /// Makes these members the voters.
    SetVoters(BTreeSet<RaftId>),
    /// Removes members whose nodes were removed, or came back under new ids.
    RemoveMembers(BTreeSet<RaftId>),
    /// States the log versions that the members apply by now. All can apply a newer one, so the log gets it.
    RaiseLogVersion(BTreeMap<RaftId, GroupMember>),
}

/// Adjusts the members of the groups that this node leads.
pub struct MembershipKeeper {
    pub(crate) control: Arc<ControlState>,
    pub(crate) statuses: Arc<PeerStatuses>,
    pub(crate) own: GroupMember,
    pub(crate) upgrade: Arc<UpgradeHold>,
    /// A voter that is silent for this long gives its vote to a node that can take it.
    pub(crate) absence_max: Duration,
    pub(crate) started_at: Instant,
}

impl MembershipKeeper {
    /// Runs for one group until it is cancelled.
    pub async fn run(self: Arc<Self>, group: Arc<RaftGroup>) {
        let mut ticks = interval_at(self.started_at, CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            ticks.tick().await;
            if !group.is_leader() {
                if self.own.log_version > LogVersion::FIRST {
                    group.relieve_first_release(&self.statuses).await;
                }
                continue;
            }
            let view = self.control.view();
            if view.should_rest(&self.own.node_id()) && !is_planted(Mutant::LeadWhileDrained) {
                group.hand_over(|heir| !view.should_rest(heir)).await;
            }
            let membership = current_membership(&group);
            let wanted = self.target_membership(&group, &view, &membership);
            let step = plan_change(&wanted, &membership, &caught_up_members(&group));
            if let Some(step) = step.filter(|_| group.is_leader()) {
                apply_change(&group, step).await;
            }
        }
    }

    fn target_membership(
        &self,
        group: &RaftGroup,
        view: &ControlView,
        now: &Membership,
    ) -> TargetMembership {
        let (sites, own) = (view.sites(), self.own.node_id());
        let is_absent = |node: &NodeId| {
            *node != own
                && group.mesh.last_heard(node).unwrap_or(self.started_at).elapsed()
                    > self.absence_max
        };
        let is_resting = |node: &NodeId| view.should_rest(node) || is_absent(node);
        let members = placement::choose_members(group.id(), &sites);
        let nodes = members.voters.iter().chain(&members.learners).filter_map(|name| {
            let node = view.nodes.get(name)?;
            let stated = match *name == own {
                true => Some((self.own.log_version, self.upgrade.is_held())),
                false => self
                    .statuses
                    .read_hello(name, |hello, _| (log_version_of(hello), hello.holds_upgrade)),
            };
            let (log_version, holds_upgrade) =
                (stated.map(|(version, _)| version), stated.is_some_and(|(_, holds)| holds));
            Some((
                name.clone(),
                TargetNode {
                    raft_id: node.raft_id,
                    site: node.site.clone(),
                    log_version,
                    holds_upgrade,
                },
            ))
        });
        let retired = now.nodes().filter(|(id, member)| {
            view.ledger.retired_ids(&member.node_id()).any(|former| former == **id)
                && (view.nodes.contains_key(&member.node_id()) || !is_planted(Mutant::KeepRemoved))
        });
        TargetMembership {
            voters: choose_voters(group.id(), &sites, is_resting, now.voter_ids().count()),
            nodes: nodes.collect(),
            retired: retired.map(|(id, _)| *id).collect(),
        }
    }
}

/// Chooses the voters among the nodes that don't rest, unless that would leave fewer voters.
fn choose_voters(
    group: &GroupId,
    sites: &[NodeLocation],
    is_resting: impl Fn(&NodeId) -> bool,
    voter_count: usize,
) -> BTreeSet<NodeId> {
    let mut all = placement::choose_members(group, sites);
    // Of two nodes placement lets one vote. A group that had more would then acknowledge writes on a single disk.
    if all.voters.len() == 1 && voter_count > 1 {
        all.voters.append(&mut all.learners);
    }
    let working = Vec::from_iter(sites.iter().filter(|site| !is_resting(&site.node_id())).cloned());
    let working = placement::choose_members(group, &working).voters;
    if working.len() >= all.voters.len() { working } else { all.voters }
}

fn current_membership(group: &RaftGroup) -> Membership {
    group.raft().metrics().borrow_watched().membership_config.membership().clone()
}

/// Returns the members that answer, and whose log is close to the leader's.
fn caught_up_members(group: &RaftGroup) -> BTreeSet<RaftId> {
    let metrics = group.raft().metrics().borrow_watched().clone();
    let last = metrics.last_log_index.unwrap_or_default();
    let near = |matched: u64| matched.saturating_add(CATCH_UP_ENTRIES_MAX) >= last;
    let answers = |id: &RaftId| {
        let node = metrics.membership_config.membership().get_node(id).map(GroupMember::node_id);
        node.and_then(|node| group.mesh.last_heard(&node))
            .is_some_and(|at| at.elapsed() < HEALTHY_AGE_MAX)
    };
    let followers = metrics.replication.iter().flatten();
    let followers = followers
        .filter(|(id, matched)| answers(id) && matched.is_some_and(|last| near(last.index)));
    followers.map(|(id, _)| *id).chain([metrics.id]).collect()
}

/// The members that placement wants.
struct TargetMembership {
    voters: BTreeSet<NodeId>,
    nodes: BTreeMap<NodeId, TargetNode>,
    /// The members whose ids the registry has replaced or removed.
    retired: BTreeSet<RaftId>,
}

/// A node that should be a member.
#[derive(Clone)]
struct TargetNode {
    raft_id: RaftId,
    site: NodeLocation,
    /// The newest log version that it applies. `None` until it has sent a hello.
    log_version: Option<LogVersion>,
    /// True while its operator may still put the former release back.
    holds_upgrade: bool,
}

fn plan_change(
    wanted: &TargetMembership,
    now: &Membership,
    caught_up: &BTreeSet<RaftId>,
) -> Option<MembershipChange> {
    let members: BTreeMap<RaftId, &GroupMember> =
        now.nodes().map(|(id, node)| (*id, node)).collect();
    if let Some(learner) = missing_learner(wanted, now) {
        return Some(learner);
    }
    // A member that has not registered is not removed. It may only be slow to start.
    let is_known = |(id, member): (&RaftId, &&GroupMember)| {
        wanted.nodes.contains_key(&member.node_id()) || wanted.retired.contains(id)
    };
    if !members.iter().all(is_known) {
        return None;
    }
    let voters: BTreeSet<RaftId> =
        wanted.voters.iter().filter_map(|name| Some(wanted.nodes.get(name)?.raft_id)).collect();
    let voting: BTreeSet<RaftId> = now.voter_ids().collect();
    // A change of voters takes two entries. If only the first was written, both sets of voters must still agree.
    let unfinished = now.get_joint_config().len() > 1;
    // A silent voter may stay one, but the others must make a quorum.
    let can_commit = voters.difference(&voting).all(|id| caught_up.contains(id))
        && voters.intersection(caught_up).count() * 2 > voters.len();
    if (voting != voters || unfinished) && can_commit {
        return Some(MembershipChange::SetVoters(voters));
    }
    let gone: BTreeSet<RaftId> = members
        .iter()
        .filter(|(id, member)| {
            wanted.nodes.get(&member.node_id()).is_none_or(|present| present.raft_id != **id)
        })
        .map(|(id, _)| *id)
        .filter(|id| !voting.contains(id))
        .collect();
    match gone.is_empty() {
        true => raise_log_version(wanted, now),
        false => Some(MembershipChange::RemoveMembers(gone)),
    }
}

/// Adds the first wanted node that is no member. A node whose release can't apply the group's log has to wait for an
/// upgrade.
fn missing_learner(wanted: &TargetMembership, now: &Membership) -> Option<MembershipChange> {
    let used = LogVersion::of_membership(now);
    wanted.nodes.values().find_map(|node| {
        let log_version = node.log_version.unwrap_or(LogVersion::FIRST);
        let is_missing = now.get_node(&node.raft_id).is_none() && log_version >= used;
        is_missing.then(|| {
            // It states the version in use. With its own, the leave of an older member would raise the log's.
            let member = GroupMember::new(node.site.clone(), used);
            MembershipChange::AddLearner(node.raft_id, member)
        })
    })
}

/// Raises the log's version as soon as every member applies a newer one, and none holds it back.
fn raise_log_version(wanted: &TargetMembership, now: &Membership) -> Option<MembershipChange> {
    let upgraded = now.nodes().map(|(id, member)| {
        let log_version =
            wanted.nodes.get(&member.node_id()).filter(|node| !node.holds_upgrade)?.log_version?;
        Some((*id, GroupMember { log_version, ..member.clone() }))
    });
    let upgraded: BTreeMap<RaftId, GroupMember> = upgraded.collect::<Option<_>>()?;
    let lowest = upgraded.values().map(|member| member.log_version).min()?;
    (lowest > LogVersion::of_membership(now)).then_some(MembershipChange::RaiseLogVersion(upgraded))
}

async fn apply_change(group: &RaftGroup, step: MembershipChange) {
    tracing::info!(group = %group.id(), ?step, "changing members");
    if let Err(refusal) = check_change(group, &step) {
        tracing::error!(group = %group.id(), %refusal, "a member was refused");
        return;
    }
    let raft = group.raft();
    let changed = match step {
        MembershipChange::AddLearner(id, node) => {
            timeout(CHANGE_TIMEOUT, raft.add_learner(id, node, false)).await
        }
        MembershipChange::SetVoters(ids) => {
            timeout(CHANGE_TIMEOUT, raft.change_membership(ids, true)).await
        }
        MembershipChange::RemoveMembers(ids) => {
            timeout(CHANGE_TIMEOUT, raft.change_membership(ChangeMembers::RemoveNodes(ids), true))
                .await
        }
        MembershipChange::RaiseLogVersion(members) => {
            timeout(CHANGE_TIMEOUT, raft.change_membership(ChangeMembers::SetNodes(members), true))
                .await
        }
    };
    match changed {
        Ok(Ok(_)) => {}
        Ok(Err(error)) => tracing::warn!(group = %group.id(), %error, "members were not changed"),
        Err(_) => tracing::warn!(group = %group.id(), "changing members takes long"),
    }
}

/// Checks placement before a member is proposed. This is the first of three such checks.
fn check_change(group: &RaftGroup, step: &MembershipChange) -> Result<(), MembershipRefusal> {
    match step {
        MembershipChange::AddLearner(_, node) => {
            Ok(placement::check_placement(group.id(), node.name.as_str(), &node.domain)?)
        }
        MembershipChange::SetVoters(_)
        | MembershipChange::RemoveMembers(_)
        | MembershipChange::RaiseLogVersion(_) => {
            group.state_machine().check_membership(&current_membership(group))
        }
    }
}

#[cfg(test)]
mod tests;
