//! Joins what the nodes say of themselves into one status.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::{GroupId, NodeId};
use bailiwick_proto::v1;

/// The state of a node by its own answer. Nodes of version 0.1 do not name themselves in it: they
/// count as ready when they answer.
pub(super) fn node_status(
    node: &NodeId,
    region: &str,
    reachable: bool,
    answer: Option<&v1::ClusterStatus>,
) -> v1::NodeStatus {
    let own = answer.and_then(|status| status.domains.first()?.nodes.first());
    let (ready, pending) = match (answer, own) {
        (_, Some(own)) => (own.ready, own.pending.clone()),
        (Some(_), None) => (true, Vec::new()),
        (None, None) => (false, vec!["it does not answer".to_owned()]),
    };
    v1::NodeStatus {
        node: node.name.to_string(),
        region: region.to_owned(),
        reachable,
        ready,
        pending,
        ..own.cloned().unwrap_or_default()
    }
}

/// Drops what `sender` can't know: the users groups of other domains, and the logs of other members.
/// Operators recover and remove by this status, so another domain must not steer it.
pub(super) fn drop_hearsay(sender: &NodeId, mut status: v1::ClusterStatus) -> v1::ClusterStatus {
    status.groups.retain(|told| {
        let id = told.group.parse::<GroupId>();
        id.is_ok_and(|id| id.pinned_to().is_none_or(|home| *home == sender.domain))
    });
    for member in status.groups.iter_mut().flat_map(|group| &mut group.members) {
        if member.node != sender.name.as_str() || member.domain() != sender.domain.as_str() {
            member.last_term = None;
            member.last_index = None;
            member.staleness_ms = None;
        }
    }
    status
}

/// One status of what nodes say of their own groups. The newest log knows the leader and the members;
/// how far a member has applied, the member itself knows best.
pub(super) fn merge_statuses(
    all: impl IntoIterator<Item = v1::ClusterStatus>,
) -> v1::ClusterStatus {
    let mut whole = v1::ClusterStatus::default();
    let mut groups: BTreeMap<String, v1::GroupStatus> = BTreeMap::new();
    let mut violations = BTreeSet::new();
    for status in all {
        whole.cluster = status.cluster;
        violations.extend(status.placement_violations);
        for told in status.groups {
            match groups.entry(told.group.clone()) {
                Entry::Vacant(entry) => drop(entry.insert(told)),
                Entry::Occupied(entry) => merge_group_status(entry.into_mut(), told),
            }
        }
    }
    whole.groups = groups.into_values().collect();
    whole.placement_violations = violations.into_iter().collect();
    whole
}

fn merge_group_status(known: &mut v1::GroupStatus, mut told: v1::GroupStatus) {
    let rank = |group: &v1::GroupStatus| {
        // A former holder that has missed its own removal can be in the same term as the present ones.
        let log = group.members.iter().map(|member| (member.last_term, member.last_index)).max();
        (log, group.term, group.leader.is_some())
    };
    if rank(&told) > rank(known) {
        std::mem::swap(known, &mut told);
    }
    for member in &mut known.members {
        // Release 0.1 names no domain.
        let is_same_domain =
            |other: &v1::MemberStatus| other.domain.iter().zip(&member.domain).all(|(a, b)| a == b);
        let same =
            told.members.iter().find(|other| other.node == member.node && is_same_domain(other));
        let Some(same) = same else { continue };
        member.applied = member.applied.max(same.applied);
        if member.last_index.is_none() {
            member.last_term = same.last_term;
            member.last_index = same.last_index;
            member.staleness_ms = same.staleness_ms;
        }
    }
    known.log_version = known.log_version.max(told.log_version);
}

/// A learner that waits for its snapshot knows no members, so it can't name its place. It must not count as silent.
pub(super) fn mark_empty_learners(
    group: &mut v1::GroupStatus,
    answers: &BTreeMap<NodeId, v1::ClusterStatus>,
) {
    let is_empty = |told: &v1::GroupStatus| told.group == group.group && told.members.is_empty();
    for (node, _) in answers.iter().filter(|(_, status)| status.groups.iter().any(is_empty)) {
        for member in group.members.iter_mut().filter(|member| member.role == "learner") {
            if member.node == node.name.as_str() && member.domain() == node.domain.as_str() {
                member.last_index.get_or_insert(0);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(term: u64, leader: Option<&str>, members: &[(&str, Option<u64>)]) -> v1::ClusterStatus {
        let member = |(node, applied): &(&str, Option<u64>)| v1::MemberStatus {
            node: (*node).into(),
            domain: None,
            role: "voter".into(),
            applied: *applied,
            ..Default::default()
        };
        let group = v1::GroupStatus {
            group: "control".into(),
            leader: leader.map(str::to_owned),
            term,
            log_version: None,
            changing: false,
            members: members.iter().map(member).collect(),
        };
        v1::ClusterStatus { groups: vec![group], ..v1::ClusterStatus::default() }
    }

    #[test]
    fn a_node_is_ready_when_it_says_so() {
        let name: NodeId = "eu/a".parse().unwrap();
        let state = |answer: Option<&v1::ClusterStatus>| {
            let status = node_status(&name, "r", true, answer);
            (status.ready, status.pending)
        };
        let own = v1::NodeStatus { pending: vec!["wait".into()], ..v1::NodeStatus::default() };
        let domain = v1::DomainStatus { nodes: vec![own], ..v1::DomainStatus::default() };
        let waiting = v1::ClusterStatus { domains: vec![domain], ..v1::ClusterStatus::default() };
        assert_eq!(state(Some(&waiting)), (false, vec!["wait".to_owned()]));
        assert_eq!(state(Some(&told(1, None, &[]))), (true, vec![]));
        assert_eq!(state(None), (false, vec!["it does not answer".to_owned()]));
    }

    #[test]
    fn a_node_speaks_neither_for_another_domain_s_users_nor_for_another_s_log() {
        let member = |domain| serde_json::json!({"node": "a", "domain": domain, "last_index": 9});
        let group = |id| serde_json::json!({"group": id, "members": [member("eu"), member("us")]});
        let told = serde_json::json!({"groups": [group("users-eu-0"), group("control")]});
        let kept = drop_hearsay(&"us/a".parse().unwrap(), serde_json::from_value(told).unwrap());
        let logs = kept.groups.iter().flat_map(|group| &group.members).map(|it| it.last_index);
        assert_eq!(
            (kept.groups[0].group.as_str(), logs.collect::<Vec<_>>()),
            ("control", vec![None, Some(9)])
        );
    }

    #[test]
    fn a_former_holder_that_has_missed_its_removal_does_not_hide_the_new_one() {
        let with_log = |members: &[_], index| {
            let mut status = told(3, Some("a"), members);
            let own = &mut status.groups[0].members[1];
            own.last_term = Some(3);
            own.last_index = Some(index);
            status
        };
        let former = with_log(&[("a", None), ("c", None)], 5);
        let whole = merge_statuses([former, with_log(&[("a", None), ("d", None)], 9)]);
        assert_eq!(whole.groups[0].members[1].node, "d");
    }

    #[test]
    fn a_learner_that_answers_without_a_log_is_not_silent() {
        let mut group = told(3, None, &[("d", None), ("e", None)]).groups.remove(0);
        for member in &mut group.members {
            member.role = "learner".into();
            member.domain = Some("eu".into());
        }
        mark_empty_learners(&mut group, &[("eu/d".parse().unwrap(), told(0, None, &[]))].into());
        assert_eq!(
            group.members.iter().map(|it| it.last_index).collect::<Vec<_>>(),
            [Some(0), None]
        );
    }

    #[test]
    fn the_newest_term_knows_the_members_and_each_member_its_own_place() {
        let whole = merge_statuses([
            told(0, None, &[]),
            told(3, None, &[("a", Some(5)), ("b", None)]),
            told(4, Some("a"), &[("a", Some(9)), ("b", None), ("c", Some(2))]),
            told(3, Some("b"), &[("a", None), ("b", Some(7)), ("d", Some(1))]),
        ]);
        assert_eq!(whole.groups.len(), 1);
        let group = &whole.groups[0];
        assert_eq!((group.term, group.leader.as_deref()), (4, Some("a")));
        let applied: Vec<_> = group.members.iter().map(|m| (m.node.as_str(), m.applied)).collect();
        assert_eq!(applied, [("a", Some(9)), ("b", Some(7)), ("c", Some(2))]);
    }
}
