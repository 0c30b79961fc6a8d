use std::assert_matches;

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
        holds_upgrade: false,
    };
    let nodes: BTreeMap<NodeId, TargetNode> =
        nodes.iter().map(|(name, id)| (site(name).node_id(), node(name, *id))).collect();
    TargetMembership { voters: nodes.keys().cloned().collect(), nodes, may_leave: BTreeSet::new() }
}

fn have(voters: &[u64], nodes: &[(&str, u64)]) -> Membership {
    let nodes: BTreeMap<u64, GroupMember> =
        nodes.iter().map(|(n, id)| (*id, GroupMember::new(site(n), LogVersion::NEWEST))).collect();
    Membership::new(vec![voters.iter().copied().collect()], nodes).unwrap()
}

/// Applies the planned changes until none is left. All members count as caught up.
fn settle(wanted: &TargetMembership, mut now: Membership) -> (Vec<MembershipChange>, Membership) {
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
fn the_log_version_waits_for_a_node_that_does_not_hold_the_group() {
    let nodes = [("eu-west-1", 1)];
    let before = GroupMember::new(site("eu-west-1"), LogVersion::RELEASE_0_3);
    let now = Membership::new(vec![[1].into()], BTreeMap::from([(1, before)])).unwrap();
    for (log_version, holds_upgrade, rises) in [
        (Some(LogVersion::NEWEST), false, true),
        (Some(LogVersion::NEWEST), true, false),
        (Some(LogVersion::RELEASE_0_3), false, false),
        (None, false, false),
    ] {
        let mut wanted = want(&nodes);
        wanted.wait_for_upgrade(&TargetNode {
            raft_id: 2,
            site: site("eu-west-2"),
            log_version,
            holds_upgrade,
        });
        assert_eq!(raise_log_version(&wanted, &now).is_some(), rises, "{log_version:?}");
    }
}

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
    let mut held = want(&nodes);
    held.nodes.values_mut().next().unwrap().holds_upgrade = true;
    assert_eq!(settle(&held, old.clone()).0, [], "the operator has not finalized it");
    let (steps, end) = settle(&want(&nodes), old);
    assert_matches!(steps[..], [MembershipChange::RaiseLogVersion(_)], "{steps:?}");
    assert_eq!(LogVersion::of_membership(&end), LogVersion::NEWEST);

    let mut third = want(&[nodes[0], nodes[1], ("eu-north-1", 3)]);
    third.voters.remove(&"eu/eu-north-1".parse().unwrap());
    for (log_version, joins) in [(LogVersion::FIRST, 0), (LogVersion::NEWEST, 1)] {
        let name: NodeId = "eu/eu-north-1".parse().unwrap();
        third.nodes.get_mut(&name).unwrap().log_version = Some(log_version);
        assert_eq!(settle(&third, end.clone()).0.len(), joins);
    }
}

#[test]
fn a_removed_node_loses_its_vote_and_then_its_place() {
    let now = have(&[1, 2, 3], &[("eu-west-1", 1), ("eu-west-2", 2), ("eu-west-3", 3)]);
    let wanted =
        TargetMembership { may_leave: [3].into(), ..want(&[("eu-west-1", 1), ("eu-west-2", 2)]) };
    let (steps, _) = settle(&wanted, now);
    assert_eq!(
        steps,
        [MembershipChange::SetVoters([1, 2].into()), MembershipChange::RemoveMembers([3].into())]
    );
}

#[test]
fn a_node_that_should_rest_keeps_its_vote_only_if_nobody_can_take_it() {
    let voters = |names: &str, voter_count| {
        let sites: Vec<_> = names.split(' ').map(site).collect();
        let is_resting = |node: &NodeId| node.name.as_str() == "w-1";
        let now = have(&[1, 2, 3][..voter_count], &[("w-1", 1), ("w-2", 2), ("w-3", 3)]);
        let chosen = choose_voters(&"users-eu-0".parse().unwrap(), &sites, is_resting, &now);
        chosen.iter().map(|node| node.name.to_string()).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(voters("w-1 w-2 w-3 w-4", 3), "w-2 w-3 w-4");
    assert_eq!(voters("w-1 w-2 w-3", 3), "w-1 w-2 w-3");
    assert_eq!(voters("w-2 w-3", 3), "w-2 w-3", "two survivors both keep each write");
    assert_eq!(voters("w-1 w-2", 1), "w-2");
}

#[test]
fn a_group_keeps_its_three_voters_until_the_new_holder_has_it() {
    let before = [("eu-west-1", 1), ("eu-west-2", 2), ("eu-north-1", 3)];
    let mut wanted = want(&[("eu-west-1", 1), ("eu-west-2", 2), ("eu-north-2", 4)]);
    wanted.may_leave.insert(3);
    let offer = wanted.nodes.remove_entry(&site("eu-north-2").node_id());
    assert_eq!(settle(&wanted, have(&[1, 2, 3], &before)).0, []);

    wanted.nodes.extend(offer);
    let (steps, end) = settle(&wanted, have(&[1, 2, 3], &before));
    assert_matches!(steps[0], MembershipChange::AddLearner(4, _), "{steps:?}");
    assert_eq!(end.nodes().map(|(id, _)| *id).collect::<Vec<_>>(), [1, 2, 4]);
}

/// Returns the next voters of `control`. A name begins with its domain, and `*` marks a voter and `z` a resting node.
fn choose_shared_voters(nodes: &str, version: LogVersion) -> String {
    let mut members = BTreeMap::new();
    let mut voters = BTreeSet::new();
    let mut resting = BTreeSet::new();
    for (id, word) in (1..).zip(nodes.split(' ')) {
        let name = word.trim_end_matches(['*', 'z']);
        let site = NodeLocation { domain: name[..2].parse().unwrap(), ..site(name) };
        voters.extend(word.contains('*').then_some(id));
        resting.extend(word.ends_with('z').then(|| site.node_id()));
        members.insert(id, GroupMember::new(site, version));
    }
    let sites: Vec<NodeLocation> = members.values().cloned().map(Into::into).collect();
    let now = Membership::new(vec![voters], members).unwrap();
    let chosen = choose_voters(&GroupId::Control, &sites, |node| resting.contains(node), &now);
    chosen.iter().map(|node| node.name.to_string()).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_grown_domain_loses_its_majority_only_once_the_upgrade_is_finalized() {
    let nodes = "eu-1* eu-2* eu-3* jp-1* us-1*";
    let former = LogVersion::HOSTS_WITHOUT_STAFF;
    assert_eq!(choose_shared_voters(nodes, former), "eu-1 eu-2 eu-3 jp-1 us-1");
    assert_eq!(choose_shared_voters(nodes, LogVersion::SPREAD_VOTERS), "eu-1 jp-1 us-1");
}

#[test]
fn a_resting_node_hands_its_vote_on_unless_a_domain_would_get_a_majority() {
    for (nodes, voters) in [
        ("eu-1*z eu-2 eu-3 jp-1* us-1*", "eu-2 jp-1 us-1"),
        ("eu-1* eu-2 eu-3 jp-1*z us-1*", "eu-1 jp-1 us-1"),
        ("eu-1*z eu-2* eu-3 jp-1*z us-1* us-2* us-3", "eu-2 eu-3 jp-1 us-1 us-2"),
        ("eu-1* eu-2 jp-1z jp-2*z us-1*", "eu-1 jp-2 us-1"),
        ("eu-1* in-1* jp-1*z us-1", "eu-1 in-1 us-1"),
        // With five voters, the loss of `us` would leave two.
        ("eu-1*z eu-2* jp-1* us-1* us-2*", "eu-2 jp-1 us-1"),
    ] {
        assert_eq!(choose_shared_voters(nodes, LogVersion::NEWEST), voters, "{nodes}");
    }
}

#[test]
fn a_recovered_group_does_not_wait_for_the_lost_domains() {
    let voters = choose_shared_voters("eu-1* eu-2 eu-3 jp-1z us-1z", LogVersion::NEWEST);
    assert_eq!(voters, "eu-1 eu-2 eu-3");
}
