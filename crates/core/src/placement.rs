//! Placement: the nodes that may be members of each Raft group. Residency rules are never relaxed for availability.

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::{DomainId, GroupId, NodeId, NodeName, RegionId};
use crate::rng::CounterRng;

/// The most voters of a group that spans domains.
pub const GLOBAL_VOTERS_MAX: usize = 5;
/// The most voters of a group inside one domain.
pub const DOMAIN_VOTERS_MAX: usize = 3;
/// The fewest domains with which a group can outlast the loss of each.
pub const SPREAD_DOMAINS_MIN: usize = 3;

/// The name, domain and region of a node, as its certificate states them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeLocation {
    /// The node's name.
    pub name: NodeName,
    /// Its residency domain.
    pub domain: DomainId,
    pub region: RegionId,
}

impl NodeLocation {
    /// Returns the domain and the name.
    pub fn node_id(&self) -> NodeId {
        NodeId { name: self.name.clone(), domain: self.domain.clone() }
    }
}

/// The refusal of a node outside the domain that a group is pinned to.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("group {group} is pinned to {home}; {node} stands in {found}")]
pub struct PlacementRefusal {
    pub group: GroupId,
    /// The domain that the group is pinned to.
    pub home: DomainId,
    /// The node that was to join the group, send to it or receive from it.
    pub node: String,
    /// The domain that the node's certificate states.
    pub found: DomainId,
}

/// Checks whether a node in `domain` may be a member of `group`, send to it, or receive from it.
///
/// The check runs when a member is proposed, when an entry that names one is appended, and for each message.
///
/// # Errors
/// [`PlacementRefusal`] if the group is pinned to another domain.
pub fn check_placement(
    group: &GroupId,
    node: &str,
    domain: &DomainId,
) -> Result<(), PlacementRefusal> {
    match group.pinned_to() {
        Some(home) if home != domain => Err(PlacementRefusal {
            group: group.clone(),
            home: home.clone(),
            node: node.to_owned(),
            found: domain.clone(),
        }),
        _ => Ok(()),
    }
}

/// The members that a group should have.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GroupMembers {
    /// Nodes that vote.
    pub voters: BTreeSet<NodeId>,
    /// Nodes that receive the log but don't vote.
    pub learners: BTreeSet<NodeId>,
}

/// The rule for the number of voters of a group that spans domains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VoterRule {
    /// As many as there are nodes for, like releases up to 0.5. Domains of 3 + 1 + 1 nodes have five voters.
    MostVoters,
    /// With three or more domains, none has a majority. Domains of 3 + 1 + 1 nodes have three voters.
    NoDomainMajority,
}

/// Returns the number of domains that the nodes stand in.
pub fn count_domains<'a>(nodes: impl IntoIterator<Item = &'a NodeLocation>) -> usize {
    nodes.into_iter().map(|node| &node.domain).collect::<BTreeSet<_>>().len()
}

/// Chooses the members of `group` among `nodes`. Voters are spread over domains first, then over regions, then by
/// name. Their number is always odd.
pub fn choose_members(group: &GroupId, nodes: &[NodeLocation], rule: VoterRule) -> GroupMembers {
    let eligible: BTreeSet<&NodeLocation> = nodes
        .iter()
        .filter(|s| check_placement(group, s.name.as_str(), &s.domain).is_ok())
        .collect();
    let most = match group.pinned_to() {
        Some(_) => DOMAIN_VOTERS_MAX,
        None => GLOBAL_VOTERS_MAX,
    };
    let mut chosen = order_voters(&eligible);
    chosen.truncate(odd_at_most(eligible.len().min(most)));
    if rule == VoterRule::NoDomainMajority
        && count_domains(eligible.iter().copied()) >= SPREAD_DOMAINS_MIN
        && has_domain_majority(&chosen)
    {
        // Domains take turns, so the first three voters stand in three domains.
        chosen.truncate(SPREAD_DOMAINS_MIN);
    }
    let voters: BTreeSet<NodeId> = chosen.iter().map(|node| node.node_id()).collect();
    let learners =
        eligible.iter().map(|s| s.node_id()).filter(|node| !voters.contains(node)).collect();
    GroupMembers { voters, learners }
}

fn has_domain_majority(voters: &[&NodeLocation]) -> bool {
    voters.iter().any(|voter| {
        voters.iter().filter(|other| other.domain == voter.domain).count() * 2 > voters.len()
    })
}

/// The voters of a group as they are now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupVoters {
    pub group: GroupId,
    /// The number of all voters, also of silent ones.
    pub count: usize,
    /// The voters that answer.
    pub living: Vec<NodeLocation>,
}

/// Returns the groups that have a quorum, and would have none without the nodes that `is_lost` selects.
pub fn list_stopped_groups(
    groups: &[GroupVoters],
    is_lost: impl Fn(&NodeLocation) -> bool,
) -> Vec<&GroupId> {
    let mut stopped = Vec::new();
    for voters in groups {
        let quorum = voters.count / 2 + 1;
        let left = voters.living.iter().filter(|node| !is_lost(node)).count();
        if voters.living.len() >= quorum && left < quorum {
            stopped.push(&voters.group);
        }
    }
    stopped
}

/// Chooses the nodes that hold each of a domain's `count` users groups. The first holder of a group should lead it.
///
/// A group's holders stand in as many regions as there are. Within that rule no node gets more than its share. A hash
/// ranks the pairs of group and node, so most groups stay where they are when a node comes or goes.
pub fn spread_groups(count: u16, nodes: &[NodeLocation]) -> Vec<Vec<&NodeLocation>> {
    let copies = DOMAIN_VOTERS_MAX.min(nodes.len());
    let regions = nodes.iter().map(|node| &node.region).collect::<BTreeSet<_>>().len();
    let mut pairs: Vec<_> =
        (0..count).flat_map(|group| nodes.iter().map(move |n| (group, n))).collect();
    pairs.sort_by_cached_key(|(group, node)| rank_node((*group).into(), node));
    let mut holders: Vec<Vec<&NodeLocation>> = vec![Vec::new(); count.into()];
    let mut held: BTreeMap<&NodeLocation, usize> = BTreeMap::new();
    let per_region = copies.div_ceil(regions.max(1));
    let mut surplus = 0;
    let share_of = |node: &NodeLocation| {
        let in_region = nodes.iter().filter(|other| other.region == node.region).count();
        let even = (copies * usize::from(count)).div_ceil(nodes.len());
        even.min((per_region * usize::from(count)).div_ceil(in_region))
    };
    let shares: BTreeMap<_, _> = nodes.iter().map(|node| (node, share_of(node))).collect();
    while holders.iter().any(|chosen| chosen.len() < copies) {
        for &(group, node) in &pairs {
            let Some(chosen) = holders.get_mut(usize::from(group)) else { continue };
            let load = held.entry(node).or_default();
            let in_region = chosen.iter().filter(|other| other.region == node.region).count();
            let has_room = chosen.len() < copies && in_region < per_region;
            let share = shares.get(node).map_or(0, |share| share + surplus);
            if has_room && *load < share && !chosen.contains(&node) {
                *load += 1;
                chosen.push(node);
            }
        }
        // Where regions differ in size, the nodes of a small one take more than their share.
        surplus += 1;
    }
    let mut led: BTreeMap<&NodeLocation, usize> = BTreeMap::new();
    for chosen in &mut holders {
        chosen.sort_by_key(|node| (led.get(node).copied(), held.get(node)));
        for node in chosen.iter().take(1) {
            *led.entry(node).or_default() += 1;
        }
    }
    holders
}

fn rank_node(group: u64, node: &NodeLocation) -> u64 {
    let mix = |hash, byte: u8| CounterRng::new(hash).draw_u64(byte.into());
    node.name.as_str().bytes().fold(group, mix)
}

fn odd_at_most(n: usize) -> usize {
    if n == 0 || n % 2 == 1 { n } else { n - 1 }
}

/// Returns the nodes in the order in which they should become voters.
///
/// Domains take turns, and so do the regions inside a domain. So the loss of a domain or a region costs as few votes
/// as possible.
fn order_voters<'a>(nodes: &BTreeSet<&'a NodeLocation>) -> Vec<&'a NodeLocation> {
    let mut domains: BTreeMap<&DomainId, BTreeMap<&RegionId, Vec<&'a NodeLocation>>> =
        BTreeMap::new();
    for &node in nodes {
        domains.entry(&node.domain).or_default().entry(&node.region).or_default().push(node);
    }
    let by_domain =
        domains.into_values().map(|regions| round_robin_by_region(regions.into_values().collect()));
    round_robin_by_region(by_domain.collect())
}

fn round_robin_by_region<T: Copy>(queues: Vec<Vec<T>>) -> Vec<T> {
    let longest = queues.iter().map(Vec::len).max().unwrap_or(0);
    (0..longest).flat_map(|i| queues.iter().filter_map(move |q| q.get(i).copied())).collect()
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::VoterRule::{MostVoters, NoDomainMajority};
    use super::*;

    fn list_sites(regions: &[usize]) -> Vec<NodeLocation> {
        let site = |(region, number)| NodeLocation {
            name: format!("eu-r{region}-{number}").parse().unwrap(),
            domain: "eu".parse().unwrap(),
            region: format!("eu-r{region}").parse().unwrap(),
        };
        let sizes = regions.iter().enumerate();
        sizes.flat_map(|(at, size)| (0..*size).map(move |number| (at, number))).map(site).collect()
    }

    #[test]
    fn twelve_groups_and_their_leaders_spread_evenly_over_nodes_and_regions() {
        for regions in [&[3][..], &[1, 1, 1], &[4], &[2, 2, 2], &[9], &[3, 3, 3], &[5, 4], &[4; 3]]
        {
            let sites = list_sites(regions);
            let groups = spread_groups(12, &sites);
            for holders in &groups {
                assert_eq!(holders.iter().collect::<BTreeSet<_>>().len(), 3);
                let used: BTreeSet<_> = holders.iter().map(|node| &node.region).collect();
                assert_eq!(used.len(), regions.len(), "{regions:?}");
            }
            for site in &sites {
                let held = groups.iter().filter(|holders| holders.contains(&site)).count();
                let led = groups.iter().filter(|holders| holders[0] == site).count();
                assert!(held <= 36 / sites.len() + 1, "{regions:?}: {held}");
                assert!(led <= 12 / sites.len() + 1, "{regions:?}: {led}");
            }
        }
    }

    #[test]
    fn the_nodes_of_a_region_share_its_copies_evenly_also_beside_smaller_regions() {
        for regions in [[2, 1, 1], [3, 3, 2], [4, 1, 3]] {
            let sites = list_sites(&regions);
            let groups = spread_groups(12, &sites);
            for site in &sites {
                let held = groups.iter().filter(|holders| holders.contains(&site)).count();
                let peers = sites.iter().filter(|other| other.region == site.region).count();
                assert_eq!(held, 12 / peers, "{regions:?}");
            }
        }
    }

    #[test]
    fn a_tenth_node_leaves_most_copies_where_they_are() {
        let [nine, ten] = [list_sites(&[3, 3, 3]), list_sites(&[3, 3, 4])];
        let pairs = spread_groups(12, &nine).into_iter().zip(spread_groups(12, &ten));
        let moved = pairs.map(|(old, new)| new.iter().filter(|node| !old.contains(node)).count());
        let moved: usize = moved.sum();
        assert!((1..=4).contains(&moved), "{moved}");
    }

    fn sites(spec: &[(&str, &str, &str)]) -> Vec<NodeLocation> {
        spec.iter()
            .map(|(name, domain, region)| NodeLocation {
                name: name.parse().unwrap(),
                domain: domain.parse().unwrap(),
                region: region.parse().unwrap(),
            })
            .collect()
    }

    fn dev() -> Vec<NodeLocation> {
        sites(&[
            ("eu-north-1", "eu", "eu-north"),
            ("eu-west-1", "eu", "eu-west"),
            ("eu-west-2", "eu", "eu-west"),
            ("in-south-1", "in", "in-south"),
            ("in-south-2", "in", "in-south"),
            ("in-south-3", "in", "in-south"),
            ("us-east-1", "us", "us-east"),
            ("us-east-2", "us", "us-east"),
            ("us-west-1", "us", "us-west"),
        ])
    }

    fn names(set: &BTreeSet<NodeId>) -> Vec<&str> {
        set.iter().map(|node| node.name.as_str()).collect()
    }

    /// Returns domains `d0`, `d1` and so on with these numbers of nodes, each in up to two regions.
    fn list_domains(sizes: &[usize]) -> Vec<NodeLocation> {
        let mut nodes = Vec::new();
        for (domain, size) in sizes.iter().enumerate() {
            nodes.extend((0..*size).map(|number| NodeLocation {
                name: format!("n{number}").parse().unwrap(),
                domain: format!("d{domain}").parse().unwrap(),
                region: format!("r{}", number % 2).parse().unwrap(),
            }));
        }
        nodes
    }

    fn choose_control_voters(sizes: &[usize], rule: VoterRule) -> GroupVoters {
        let mut living = list_domains(sizes);
        let voters = choose_members(&GroupId::Control, &living, rule).voters;
        living.retain(|node| voters.contains(&node.node_id()));
        GroupVoters { group: GroupId::Control, count: voters.len(), living }
    }

    fn needs_domain(voters: &GroupVoters, domain: &str) -> bool {
        let groups = std::slice::from_ref(voters);
        !list_stopped_groups(groups, |node| node.domain.as_str() == domain).is_empty()
    }

    #[test]
    fn a_domain_that_grows_alone_gets_no_further_votes() {
        for (sizes, count) in [
            (&[3, 1, 1][..], 3),
            (&[1, 1, 5], 3),
            (&[3, 3, 1], 5),
            (&[3, 1, 1, 1], 5),
            (&[1; 6], 5),
            (&[3, 2], 5),
        ] {
            assert_eq!(choose_control_voters(sizes, NoDomainMajority).count, count, "{sizes:?}");
        }
        assert!(needs_domain(&choose_control_voters(&[3, 1, 1], MostVoters), "d0"));
    }

    #[test]
    fn a_silent_voter_makes_the_others_needed_and_a_stopped_group_can_not_stop_again() {
        let mut voters = choose_control_voters(&[1, 1, 1], NoDomainMajority);
        voters.living.pop();
        assert!(needs_domain(&voters, "d0") && !needs_domain(&voters, "d2"));
        voters.living.pop();
        assert!(!needs_domain(&voters, "d0"));
    }

    proptest! {
        #[test]
        fn shared_groups_outlast_the_loss_of_any_of_three_or_more_domains(
            sizes in prop::collection::vec(1..7_usize, 3..8),
        ) {
            let voters = choose_control_voters(&sizes, NoDomainMajority);
            prop_assert!(voters.count == 3 || voters.count == 5);
            for node in &voters.living {
                prop_assert!(!needs_domain(&voters, node.domain.as_str()));
            }
            // The change after an upgrade only takes votes away, so it waits for no node to catch up.
            let former = choose_control_voters(&sizes, MostVoters);
            prop_assert!(voters.living.iter().all(|node| former.living.contains(node)));
        }
    }

    #[test]
    fn users_groups_never_leave_their_domain() {
        let group: GroupId = "users-eu-0".parse().unwrap();
        let members = choose_members(&group, &dev(), NoDomainMajority);
        assert_eq!(names(&members.voters), ["eu-north-1", "eu-west-1", "eu-west-2"]);
        assert!(members.learners.is_empty());
        assert!(check_placement(&group, "us-east-1", &"us".parse().unwrap()).is_err());
    }

    #[test]
    fn a_domain_without_nodes_has_no_members_rather_than_foreign_ones() {
        let group: GroupId = "users-jp-0".parse().unwrap();
        assert_eq!(choose_members(&group, &dev(), NoDomainMajority), GroupMembers::default());
    }

    #[test]
    fn an_even_number_of_sites_leaves_one_as_learner() {
        let two = sites(&[("a", "eu", "w"), ("b", "eu", "n")]);
        let members = choose_members(&"users-eu-0".parse().unwrap(), &two, NoDomainMajority);
        assert_eq!((members.voters.len(), members.learners.len()), (1, 1));
    }
}
