//! Placement: the nodes that may be members of each Raft group. Residency rules are never relaxed for availability.

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::{DomainId, GroupId, NodeId, NodeName, RegionId};

/// The most voters of a group that spans domains.
pub const GLOBAL_VOTERS_MAX: usize = 5;
/// The most voters of a group inside one domain.
pub const DOMAIN_VOTERS_MAX: usize = 3;

/// The name, domain and region of a node, as its certificate states them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeLocation {
    /// The node's name.
    pub name: NodeName,
    /// Its residency domain.
    pub domain: DomainId,
    /// Its region.
    pub region: RegionId,
}

impl NodeLocation {
    /// Returns the domain and the name.
    #[must_use]
    pub fn node_id(&self) -> NodeId {
        NodeId { name: self.name.clone(), domain: self.domain.clone() }
    }
}

/// The refusal of a node outside the domain that a group is pinned to.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("group {group} is pinned to {home}; {node} stands in {found}")]
pub struct PlacementRefusal {
    /// The group.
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

/// Chooses the members of `group` among `nodes`. Voters are spread over domains first, then over regions, then by
/// name. Their number is always odd.
#[must_use]
pub fn choose_members(group: &GroupId, nodes: &[NodeLocation]) -> GroupMembers {
    let eligible: BTreeSet<&NodeLocation> = nodes
        .iter()
        .filter(|s| check_placement(group, s.name.as_str(), &s.domain).is_ok())
        .collect();
    let most = match group.pinned_to() {
        Some(_) => DOMAIN_VOTERS_MAX,
        None => GLOBAL_VOTERS_MAX,
    };
    let wanted = odd_at_most(eligible.len().min(most));
    let mut voters = BTreeSet::new();
    for node in order_voters(&eligible).into_iter().take(wanted) {
        voters.insert(node.node_id());
    }
    let learners =
        eligible.iter().map(|s| s.node_id()).filter(|node| !voters.contains(node)).collect();
    GroupMembers { voters, learners }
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
    use super::*;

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

    #[test]
    fn wide_groups_survive_the_loss_of_any_domain() {
        let nodes = dev();
        let members = choose_members(&GroupId::Control, &nodes);
        assert_eq!(members.voters.len(), 5);
        assert_eq!(members.learners.len(), 4);
        for lost in ["eu", "us", "in"] {
            let left = nodes
                .iter()
                .filter(|s| s.domain.as_str() != lost && members.voters.contains(&s.node_id()))
                .count();
            assert!(left >= 3, "without {lost} only {left} of 5 voters are left");
        }
    }

    #[test]
    fn users_groups_never_leave_their_domain() {
        let group: GroupId = "users-eu-0".parse().unwrap();
        let members = choose_members(&group, &dev());
        assert_eq!(names(&members.voters), ["eu-north-1", "eu-west-1", "eu-west-2"]);
        assert!(members.learners.is_empty());
        assert!(check_placement(&group, "us-east-1", &"us".parse().unwrap()).is_err());
    }

    #[test]
    fn a_domain_without_nodes_has_no_members_rather_than_foreign_ones() {
        let group: GroupId = "users-jp-0".parse().unwrap();
        assert_eq!(choose_members(&group, &dev()), GroupMembers::default());
    }

    #[test]
    fn an_even_number_of_sites_leaves_one_as_learner() {
        let two = sites(&[("a", "eu", "w"), ("b", "eu", "n")]);
        let members = choose_members(&"users-eu-0".parse().unwrap(), &two);
        assert_eq!((members.voters.len(), members.learners.len()), (1, 1));
    }
}
