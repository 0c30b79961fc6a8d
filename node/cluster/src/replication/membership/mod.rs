//! The membership of the groups. The leader of each group changes the members until they match placement, one step at
//! a time.

pub(super) mod bootstrap;
pub(super) mod holders;
pub(super) mod incarnations;
pub(super) mod seeds;
pub(super) mod upgrade_hold;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::injected_bug;
use bailiwick_core::ids::{GroupId, NodeId};
use bailiwick_core::placement::{
    self, GroupMembers, NodeLocation, SPREAD_DOMAINS_MIN, VoterRule, count_domains,
};
use bailiwick_proto::peer::Hello;
use bailiwick_raft::adapter::membership_guard::MembershipRefusal;
use bailiwick_raft::types::{GroupMember, LogVersion, Membership, RaftId, raft_id_to_node};
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{MissedTickBehavior, interval_at, timeout};

use super::{ClockMonitor, HEALTHY_AGE_MAX, PeerStatuses, RaftGroup, RaftGroups};
use crate::control::{ControlState, ControlView, NodeRecord};
use crate::replication::membership::bootstrap::log_version_of;
use crate::replication::membership::holders::{HolderPlan, HolderPlanner};
use upgrade_hold::UpgradeHold;

/// The interval at which the leader compares members and placement.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time limit of one membership change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The largest lag behind the leader's log, in entries, at which a learner may become a voter.
const CATCH_UP_ENTRIES_MAX: u64 = 256;
/// The longest time for which a removed node stays a member only to learn of its removal.
const NOTICE_MS_MAX: i64 = 30_000;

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
    /// The registered nodes.
    pub control: Arc<ControlState>,
    /// The last hello of each peer.
    pub statuses: Arc<PeerStatuses>,
    /// The groups that run here.
    pub groups: RaftGroups,
    /// This node as a member.
    pub own: GroupMember,
    /// Keeps the logs' version until the operator raises it.
    pub upgrade: Arc<UpgradeHold>,
    /// Computes the nodes that should hold a users group.
    pub planner: Arc<HolderPlanner>,
    /// Tells whose clock is right.
    pub clock: Arc<ClockMonitor>,
}

impl MembershipKeeper {
    /// Runs for one group until it is cancelled.
    pub async fn run(self: Arc<Self>, group: Arc<RaftGroup>) {
        let mut ticks = interval_at(self.planner.started_at, CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            tokio::select! {
                biased;
                _ = ticks.tick() => {}
                () = self.statuses.incarnations_changed.notified(), if group.is_leader() => {}
            }
            if group.is_leader() {
                self.take_step(&group).await;
            } else if self.own.log_version > LogVersion::FIRST {
                group.relieve_first_release(&self.statuses).await;
            }
        }
    }

    async fn take_step(&self, group: &RaftGroup) {
        let view = self.control.view();
        if view.should_rest(&self.own.node_id()) && !injected_bug!(LeadWhileDrained) {
            group.hand_over(&self.statuses, |successor| !view.should_rest(successor)).await;
        } else if self.statuses.own_speed.is_slow() && !injected_bug!(KeepSlowLeader) {
            let is_fit = |node: &NodeId| !view.should_rest(node) && !self.statuses.is_late(node);
            group.hand_over(&self.statuses, is_fit).await;
        }
        let membership = current_membership(group);
        let caught_up = caught_up_members(group);
        let is_spread = group.id().pinned_to().is_some()
            && LogVersion::of_membership(&membership) >= LogVersion::GROUP_MOVES;
        let plan = is_spread.then(|| self.planner.plan_holders(&view));
        let wanted = self.target_membership(group, &view, &membership, plan.as_ref());
        match (plan_change(&wanted, &membership, &caught_up), plan) {
            _ if !group.is_leader() => {}
            (Some(step), _) => apply_change(group, step).await,
            (None, Some(plan)) => self.pass_lead(group, &plan, &wanted, &caught_up).await,
            (None, None) => {}
        }
    }

    /// Hands a group to a holder if this node should be none, or to its first holder if this node leads too many.
    async fn pass_lead(
        &self,
        group: &RaftGroup,
        plan: &HolderPlan,
        wanted: &TargetMembership,
        caught_up: &BTreeSet<RaftId>,
    ) {
        let holders = plan.holders_of(group.id());
        let own = self.own.node_id();
        let leads = self.groups.users_groups().filter(|group| group.is_leader()).count();
        let successors = match plan.is_holder(group.id(), &own) {
            true if leads <= plan.leads_max => return,
            true => holders.get(..1).unwrap_or_default(),
            false => holders,
        };
        let view = self.control.view();
        let is_fit = |successor: &NodeId| {
            successors.iter().any(|site| site.node_id() == *successor)
                && wanted.nodes.get(successor).is_some_and(|node| caught_up.contains(&node.raft_id))
                && self.clock.is_peer_right(successor)
                && !self.statuses.is_lagging(successor)
                && !view.should_rest(successor)
        };
        group.hand_over(&self.statuses, is_fit).await;
    }

    /// With a `plan`, only the holders are members. Without one, all nodes are that may hold the group.
    fn target_membership(
        &self,
        group: &RaftGroup,
        view: &ControlView,
        now: &Membership,
        plan: Option<&HolderPlan>,
    ) -> TargetMembership {
        let own = self.own.node_id();
        let sites = plan.map_or_else(|| view.sites(), |plan| plan.holders_of(group.id()).to_vec());
        let is_resting = |node: &NodeId| self.planner.is_resting(view, node);
        let mut voters = choose_voters(group.id(), &sites, is_resting, now);
        let GroupMembers { voters: mut names, learners } =
            placement::choose_members(group.id(), &sites, VoterRule::MostVoters);
        names.extend(learners);
        // A leader that must leave votes until it has handed over. Otherwise the group would wait for an election.
        if plan.is_some() && view.nodes.contains_key(&own) && names.insert(own.clone()) {
            voters.insert(own);
        }
        let nodes = names.iter().filter_map(|name| {
            let node = view.nodes.get(name)?;
            let raft_id = match plan {
                Some(_) => self.find_incarnation(group.id(), now, node)?,
                None => node.raft_id,
            };
            Some((name.clone(), self.describe_node(node, raft_id)))
        });
        let leaving = now.nodes().filter(|(id, member)| {
            let node = member.node_id();
            let is_registered = view.nodes.contains_key(&node);
            let is_retired = view.ledger.retired_ids(&node).any(|it| it == raft_id_to_node(**id));
            is_retired && (is_registered || !injected_bug!(KeepRemoved))
                || is_registered && plan.is_some()
        });
        let leaving = leaving.map(|(id, _)| *id);
        let leaving = leaving.filter(|id| !self.is_unaware_of_removal(group, view, *id)).collect();
        let mut wanted = TargetMembership { voters, nodes: nodes.collect(), may_leave: leaving };
        let domestic = view
            .nodes
            .values()
            .filter(|node| plan.is_some() && node.site.domain == self.own.domain);
        for node in domestic {
            wanted.wait_for_upgrade(&self.describe_node(node, node.raft_id));
        }
        wanted
    }

    /// Returns whether a running member of `control` may still lack the statement that removes it. Outside the group it
    /// would never get it, and a domain would not know that it has closed.
    fn is_unaware_of_removal(&self, group: &RaftGroup, view: &ControlView, id: RaftId) -> bool {
        let (GroupId::Control, Ok(now)) = (group.id(), self.clock.now()) else { return false };
        view.ledger.list_retired_since(now.plus_ms(-NOTICE_MS_MAX)).any(|(retired, node)| {
            retired == id
                && group.mesh.last_heard(node).is_some_and(|at| at.elapsed() < HEALTHY_AGE_MAX)
                && self.lacks_statements(node, id, view)
        })
    }

    fn lacks_statements(&self, node: &NodeId, id: RaftId, view: &ControlView) -> bool {
        let is_behind = self.statuses.read_hello(node, |hello, _| {
            let position = hello.ledger.as_ref().map(|head| head.position);
            hello.raft_id == id && position < Some(view.shared_ledger.position())
        });
        is_behind == Some(true)
    }

    /// Returns the Raft id of a node's latest incarnation. `None` until the node is ready to receive the group.
    fn find_incarnation(
        &self,
        group: &GroupId,
        now: &Membership,
        node: &NodeRecord,
    ) -> Option<RaftId> {
        let read = |hello: &Hello, _| hello.stays.get(&group.to_string()).copied();
        let offered = self.statuses.read_hello(&node.site.node_id(), read).flatten();
        let known = now.nodes().map(|(id, _)| *id).chain(offered);
        known.filter(|id| raft_id_to_node(*id) == node.raft_id).max()
    }

    fn describe_node(&self, node: &NodeRecord, raft_id: RaftId) -> TargetNode {
        let read = |hello: &Hello, _| (log_version_of(hello), hello.holds_upgrade);
        let stated = if node.site.node_id() == self.own.node_id() {
            Some((self.own.log_version, self.upgrade.is_held()))
        } else {
            self.statuses.read_hello(&node.site.node_id(), read)
        };
        TargetNode {
            raft_id,
            site: node.site.clone(),
            log_version: stated.map(|(version, _)| version),
            holds_upgrade: stated.is_some_and(|(_, holds)| holds),
        }
    }
}

/// Returns the rule that all members know. Leaders with different rules would undo each other's changes.
fn version_to_rule(version: LogVersion) -> VoterRule {
    if version >= LogVersion::SPREAD_VOTERS {
        VoterRule::NoDomainMajority
    } else {
        VoterRule::MostVoters
    }
}

/// Chooses the voters among the nodes that don't rest, unless that would leave too few voters or domains.
fn choose_voters(
    group: &GroupId,
    sites: &[NodeLocation],
    is_resting: impl Fn(&NodeId) -> bool,
    now: &Membership,
) -> BTreeSet<NodeId> {
    let rule = version_to_rule(LogVersion::of_membership(now));
    let (resting, working): (Vec<_>, Vec<_>) =
        sites.iter().cloned().partition(|site| is_resting(&site.node_id()));
    if rule == VoterRule::NoDomainMajority
        && group.pinned_to().is_none()
        && let Some(candidates) = fill_up_domains(&working, resting, now)
    {
        return placement::choose_members(group, &candidates, rule).voters;
    }
    let mut all = placement::choose_members(group, sites, rule);
    // Of two nodes placement lets one vote. A group that had more would then acknowledge writes on a single disk.
    if all.voters.len() == 1 && now.voter_ids().count() > 1 {
        all.voters.append(&mut all.learners);
    }
    let working = placement::choose_members(group, &working, rule).voters;
    if working.len() >= all.voters.len() { working } else { all.voters }
}

/// Adds resting voters to the working nodes until they stand in three domains. `None` if they never do.
///
/// If the only node of `jp` rests, its vote would give `eu` or `us` a majority. So it keeps the vote.
fn fill_up_domains(
    working: &[NodeLocation],
    resting: Vec<NodeLocation>,
    now: &Membership,
) -> Option<Vec<NodeLocation>> {
    let voting: BTreeSet<NodeId> =
        now.voter_ids().filter_map(|id| now.get_node(&id)).map(GroupMember::node_id).collect();
    let mut candidates = working.to_vec();
    for site in resting {
        if count_domains(&candidates) < SPREAD_DOMAINS_MIN
            && voting.contains(&site.node_id())
            && candidates.iter().all(|other| other.domain != site.domain)
        {
            candidates.push(site);
        }
    }
    (count_domains(&candidates) >= SPREAD_DOMAINS_MIN).then_some(candidates)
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
    /// The members that go unless `nodes` has them. Others may only be slow to register.
    may_leave: BTreeSet<RaftId>,
}

impl TargetMembership {
    /// Keeps the log at a version that another node applies. It reads the group's rows, and may hold the group next.
    fn wait_for_upgrade(&mut self, other: &TargetNode) {
        for node in self.nodes.values_mut() {
            node.holds_upgrade |= other.holds_upgrade || other.log_version < node.log_version;
        }
    }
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
        wanted.nodes.contains_key(&member.node_id()) || wanted.may_leave.contains(id)
    };
    // The present holders stay until each new one is ready to receive the group.
    if !members.iter().all(is_known)
        || !wanted.voters.iter().all(|it| wanted.nodes.contains_key(it))
    {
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
    if gone.is_empty() {
        raise_log_version(wanted, now)
    } else {
        Some(MembershipChange::RemoveMembers(gone))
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
