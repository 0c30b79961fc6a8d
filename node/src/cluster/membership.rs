//! The membership of the groups. The leader of each group changes the members until they match placement, one step at
//! a time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::NodeId;
use bailiwick_core::placement::{self, NodeLocation};
use bailiwick_raft::adapter::membership_guard::MembershipRefusal;
use bailiwick_raft::types::{GroupMember, LogVersion, Membership, RaftId};
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::RaftGroup;
use super::bootstrap::{PeerStatuses, log_version_of};
use crate::control::{ControlState, ControlView};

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
    /// Removes members whose nodes were wiped and came back under new ids.
    RemoveMembers(BTreeSet<RaftId>),
    /// States the log versions that the members apply by now. All can apply a newer one, so the log gets it.
    RaiseLogVersion(BTreeMap<RaftId, GroupMember>),
}

/// Adjusts the members of `group` while this node leads it. Runs until it is cancelled.
pub async fn reconcile_membership(
    group: Arc<RaftGroup>,
    control: Arc<ControlState>,
    statuses: Arc<PeerStatuses>,
    own: GroupMember,
) {
    let mut ticks = interval(CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        if !group.is_leader() {
            continue;
        }
        let wanted = target_membership(&group, &control.view(), &statuses, &own);
        let membership = current_membership(&group);
        if let Some(step) = plan_change(&wanted, &membership, &caught_up_members(&group)) {
            apply_change(&group, step).await;
        }
    }
}

fn current_membership(group: &RaftGroup) -> Membership {
    group.raft().metrics().borrow_watched().membership_config.membership().clone()
}

/// Returns the members whose log is close to the leader's.
fn caught_up_members(group: &RaftGroup) -> BTreeSet<RaftId> {
    let metrics = group.raft().metrics().borrow_watched().clone();
    let last = metrics.last_log_index.unwrap_or_default();
    let near = |matched: u64| matched.saturating_add(CATCH_UP_ENTRIES_MAX) >= last;
    let replication = metrics.replication.unwrap_or_default();
    let followers = replication
        .into_iter()
        .filter(|(_, matched)| matched.as_ref().is_some_and(|id| near(id.index)));
    followers.map(|(id, _)| id).chain([metrics.id]).collect()
}

/// The members that placement wants.
struct TargetMembership {
    voters: BTreeSet<NodeId>,
    nodes: BTreeMap<NodeId, TargetNode>,
}

/// A node that should be a member.
#[derive(Clone)]
struct TargetNode {
    raft_id: RaftId,
    site: NodeLocation,
    /// The newest log version that it applies. `None` until it has sent a hello.
    log_version: Option<LogVersion>,
}

fn target_membership(
    group: &RaftGroup,
    view: &ControlView,
    statuses: &PeerStatuses,
    own: &GroupMember,
) -> TargetMembership {
    let members = placement::choose_members(group.id(), &view.sites());
    let hellos = statuses.latest_hellos();
    let log_version = |name: &NodeId| match *name == own.node_id() {
        true => Some(own.log_version),
        false => hellos.get(name).map(|(_, hello, _)| log_version_of(hello)),
    };
    let everyone = members.voters.iter().chain(&members.learners);
    let nodes = everyone.filter_map(|name| {
        let node = view.nodes.get(name)?;
        let (raft_id, site) = (node.raft_id, node.site.clone());
        Some((name.clone(), TargetNode { raft_id, site, log_version: log_version(name) }))
    });
    TargetMembership { nodes: nodes.collect(), voters: members.voters }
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
    let registered = members.values().all(|member| wanted.nodes.contains_key(&member.node_id()));
    if !registered {
        return None;
    }
    let voters: BTreeSet<RaftId> =
        wanted.voters.iter().filter_map(|name| Some(wanted.nodes.get(name)?.raft_id)).collect();
    let voting: BTreeSet<RaftId> = now.voter_ids().collect();
    // A change of voters takes two entries. If only the first was written, both sets of voters must still agree.
    let unfinished = now.get_joint_config().len() > 1;
    if (voting != voters || unfinished) && voters.iter().all(|id| caught_up.contains(id)) {
        return Some(MembershipChange::SetVoters(voters));
    }
    let gone: BTreeSet<RaftId> = members
        .iter()
        .filter(|(id, member)| {
            wanted.nodes.get(&member.node_id()).is_some_and(|present| present.raft_id != **id)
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
            let member = GroupMember::new(node.site.clone(), log_version);
            MembershipChange::AddLearner(node.raft_id, member)
        })
    })
}

/// Raises the log's version as soon as every member applies a newer one.
fn raise_log_version(wanted: &TargetMembership, now: &Membership) -> Option<MembershipChange> {
    let upgraded = now.nodes().map(|(id, member)| {
        let log_version = wanted.nodes.get(&member.node_id())?.log_version?;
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
mod tests {
    use super::*;

    fn site(name: &str) -> NodeLocation {
        let region = name.rsplit_once('-').unwrap().0;
        NodeLocation {
            name: name.parse().unwrap(),
            domain: "eu".parse().unwrap(),
            region: region.parse().unwrap(),
        }
    }

    /// The nodes that placement wants. All apply the newest log version.
    fn want(nodes: &[(&str, u64)]) -> TargetMembership {
        let node = |name: &str, raft_id| TargetNode {
            raft_id,
            site: site(name),
            log_version: Some(LogVersion::NEWEST),
        };
        let nodes: BTreeMap<NodeId, TargetNode> =
            nodes.iter().map(|(name, id)| (site(name).node_id(), node(name, *id))).collect();
        TargetMembership { voters: nodes.keys().cloned().collect(), nodes }
    }

    fn have(voters: &[u64], nodes: &[(&str, u64)]) -> Membership {
        let nodes: BTreeMap<u64, GroupMember> = nodes
            .iter()
            .map(|(n, id)| (*id, GroupMember::new(site(n), LogVersion::NEWEST)))
            .collect();
        Membership::new(vec![voters.iter().copied().collect()], nodes).unwrap()
    }

    /// Applies the planned changes until none is left. All members count as caught up.
    fn settle(
        wanted: &TargetMembership,
        mut now: Membership,
    ) -> (Vec<MembershipChange>, Membership) {
        let mut steps = Vec::new();
        while let Some(step) = plan_change(wanted, &now, &(1..100).collect()) {
            let mut nodes: BTreeMap<u64, GroupMember> =
                now.nodes().map(|(i, n)| (*i, n.clone())).collect();
            let mut voters: BTreeSet<u64> = now.voter_ids().collect();
            match &step {
                MembershipChange::AddLearner(id, node) => drop(nodes.insert(*id, node.clone())),
                MembershipChange::SetVoters(ids) => voters = ids.clone(),
                MembershipChange::RemoveMembers(ids) => nodes.retain(|id, _| !ids.contains(id)),
                MembershipChange::RaiseLogVersion(members) => nodes = members.clone(),
            }
            steps.push(step);
            now = Membership::new(vec![voters], nodes).unwrap();
        }
        (steps, now)
    }

    #[test]
    fn a_wiped_node_comes_back_as_a_new_member_and_its_old_self_leaves() {
        let wanted = want(&[("eu-west-1", 1), ("eu-west-2", 2), ("eu-north-1", 9)]);
        let now = have(&[1, 2, 3], &[("eu-west-1", 1), ("eu-west-2", 2), ("eu-north-1", 3)]);
        let (steps, end) = settle(&wanted, now);
        assert_eq!(steps.len(), 3, "{steps:?}");
        assert_eq!(end.voter_ids().collect::<Vec<_>>(), [1, 2, 9]);
        assert!(end.get_node(&3).is_none());
    }

    #[test]
    fn a_member_that_has_not_registered_is_not_sent_away() {
        let wanted = want(&[("eu-west-1", 1)]);
        let now = have(&[1, 2, 3], &[("eu-west-1", 1), ("eu-west-2", 2), ("eu-north-1", 3)]);
        assert_eq!(plan_change(&wanted, &now, &BTreeSet::from([1, 2, 3])), None);
    }

    #[test]
    fn who_has_not_caught_up_does_not_vote_yet() {
        let wanted = want(&[("eu-west-1", 1), ("eu-west-2", 2), ("eu-north-1", 3)]);
        let now = have(&[1], &[("eu-west-1", 1), ("eu-west-2", 2), ("eu-north-1", 3)]);
        assert_eq!(plan_change(&wanted, &now, &BTreeSet::from([1, 2])), None);
    }

    /// The first of the two entries of a change was committed, and then its leader was lost. Later, one dead node
    /// would be enough to stop the group.
    #[test]
    fn a_change_of_voters_that_stopped_half_way_is_finished() {
        let nodes = [("eu-west-1", 1), ("eu-west-2", 2), ("eu-north-1", 3)];
        let wanted = want(&nodes);
        let members = have(&[1], &nodes);
        let members = members.nodes().map(|(id, member)| (*id, member.clone()));
        let joint = vec![BTreeSet::from([1]), BTreeSet::from([1, 2, 3])];
        let joint = Membership::new(joint, members.collect::<BTreeMap<_, _>>()).unwrap();
        let (steps, end) = settle(&wanted, joint);
        assert_eq!(steps, [MembershipChange::SetVoters(BTreeSet::from([1, 2, 3]))]);
        assert_eq!(end.get_joint_config().len(), 1);
    }

    /// A rolling upgrade: the log gets its new version once the last member can apply it. From then on, no node of the
    /// older release may join.
    #[test]
    fn the_log_version_rises_when_all_members_are_upgraded() {
        let nodes = [("eu-west-1", 1), ("eu-west-2", 2)];
        let mut wanted = want(&nodes);
        let members = have(&[1, 2], &nodes);
        let old = members.nodes().map(|(id, member)| {
            (*id, GroupMember { log_version: LogVersion::FIRST, ..member.clone() })
        });
        let voters = vec![BTreeSet::from([1, 2])];
        let old = Membership::new(voters, old.collect::<BTreeMap<_, _>>()).unwrap();
        for not_yet in [None, Some(LogVersion::FIRST)] {
            let name: NodeId = "eu/eu-west-2".parse().unwrap();
            wanted.nodes.get_mut(&name).unwrap().log_version = not_yet;
            assert_eq!(settle(&wanted, old.clone()).0, []);
        }
        let (steps, end) = settle(&want(&nodes), old);
        assert!(matches!(steps[..], [MembershipChange::RaiseLogVersion(_)]), "{steps:?}");
        assert_eq!(LogVersion::of_membership(&end), LogVersion::NEWEST);

        let mut third = want(&[nodes[0], nodes[1], ("eu-north-1", 3)]);
        third.voters.remove(&"eu/eu-north-1".parse().unwrap());
        for (log_version, joins) in [(LogVersion::FIRST, 0), (LogVersion::NEWEST, 1)] {
            let name: NodeId = "eu/eu-north-1".parse().unwrap();
            third.nodes.get_mut(&name).unwrap().log_version = Some(log_version);
            assert_eq!(settle(&third, end.clone()).0.len(), joins);
        }
    }
}
