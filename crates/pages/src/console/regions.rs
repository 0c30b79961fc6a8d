//! The regions of a cluster in words: their distances, their addresses, and the cost of losing each. The page Cluster
//! and `bailiwick status` both show these texts.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::GroupId;
use bailiwick_core::placement::{
    GroupVoters, NodeLocation, SPREAD_DOMAINS_MIN, list_stopped_groups,
};
use bailiwick_proto::v1;

/// A link with a longer round trip is a fault. The far side of the earth is 350 ms away.
const ROUND_TRIP_MS_MAX: u32 = 1000;

/// One region with a node that answers.
#[derive(Debug)]
pub struct RegionSummary {
    /// The domain and the region, such as `eu/eu-west`.
    pub name: String,
    /// The round trip to each region that it has a link to, by name.
    pub round_trips_ms: BTreeMap<String, u32>,
    /// The work that its loss would stop, such as `the users of eu` or `nothing`.
    pub loss: String,
}

/// The findings about a cluster's layout.
#[derive(Debug, Default)]
pub struct LayoutReview {
    /// Empty if the cluster has only one region.
    pub regions: Vec<RegionSummary>,
    /// Things to mend, each with its remedy.
    pub faults: Vec<String>,
    /// Things to know.
    pub notes: Vec<String>,
}

/// Judges the regions, the addresses and the voters of a cluster.
pub fn review_layout(status: &v1::ClusterStatus) -> LayoutReview {
    let mut review = LayoutReview { regions: summarize_regions(status), ..LayoutReview::default() };
    for domain in &status.domains {
        // A silent domain has a fault of its own.
        if domain.nodes.iter().any(|node| node.reachable) {
            review.check_addresses(domain, status.domains.len() > 1);
        }
    }
    review.check_shared_addresses(status);
    review.check_links();
    review.check_majorities(status);
    review
}

impl LayoutReview {
    fn check_addresses(&mut self, status: &v1::DomainStatus, is_needed: bool) {
        let domain = &status.domain;
        let down: Vec<_> =
            status.edges.iter().filter(|edge| edge.is_down).map(|edge| edge.url.as_str()).collect();
        if down.len() < status.edges.len() {
            for url in down {
                let text =
                    format!("no router serves {url}, so apps use another address of {domain}");
                if status.edge.as_deref() == Some(url) {
                    self.faults.push(format!("{text}, if they know one. It is the domain's own address: start a router there"));
                } else {
                    self.notes.push(text);
                }
            }
        } else if is_needed && !down.is_empty() {
            self.faults.push(format!(
                "domain {domain} has no usable address, since no router serves {}: start one there, or join one with --edge URL",
                down.join(" or ")
            ));
        } else if is_needed && status.edge.is_none() {
            self.faults.push(format!(
                "domain {domain} names no edge, so its apps go abroad and its travelers can't consent or erase: set `edge` in its nodes' settings, or join a router with --edge URL"
            ));
        }
    }

    /// It is no fault, since a balancer there may know each user's home.
    fn check_shared_addresses(&mut self, status: &v1::ClusterStatus) {
        let mut owners = BTreeMap::new();
        for v1::DomainStatus { domain, edge, .. } in &status.domains {
            if let Some(url) = edge
                && let Some(other) = owners.insert(url.trim_end_matches('/'), domain)
            {
                self.notes.push(format!(
                    "domains {other} and {domain} both name the edge {url}, so no redirect leads a traveler home: give each its own"
                ));
            }
        }
    }

    fn check_links(&mut self) {
        for region in &self.regions {
            for (other, ms) in &region.round_trips_ms {
                if region.name < *other && *ms > ROUND_TRIP_MS_MAX {
                    self.faults.push(format!(
                        "a round trip between {} and {other} takes {ms} ms, so requests of travelers and changes of the catalog can fail: check that link",
                        region.name
                    ));
                }
            }
        }
    }

    /// Notes each domain that the others need even while all nodes run. As a fault, it would halt a rolling upgrade.
    fn check_majorities(&mut self, status: &v1::ClusterStatus) {
        let remedy = match status.domains.len() {
            0 | 1 => return,
            SPREAD_DOMAINS_MIN.. => {
                "the votes spread once all domains have caught up and have run `bailiwick cluster finalize-upgrade`"
            }
            _ => "two domains can't avoid that, but a third one with a single node does",
        };
        let mut shared = list_voters(status, |_| true);
        shared.retain(|voters| voters.group.pinned_to().is_none());
        for v1::DomainStatus { domain, .. } in &status.domains {
            let stopped = list_stopped_groups(&shared, |node| node.domain.as_str() == domain);
            if !stopped.is_empty() {
                let loss = describe_loss(&stopped, &shared);
                self.notes.push(format!("the loss of domain {domain} would stop {loss}; {remedy}"));
            }
        }
    }
}

fn name_region(domain: &str, region: &str) -> String {
    format!("{domain}/{region}")
}

fn summarize_regions(status: &v1::ClusterStatus) -> Vec<RegionSummary> {
    let mut nodes_by_region = BTreeMap::<String, Vec<&v1::NodeStatus>>::new();
    for domain in &status.domains {
        for node in &domain.nodes {
            let name = name_region(&domain.domain, &node.region);
            nodes_by_region.entry(name).or_default().push(node);
        }
    }
    if nodes_by_region.len() < 2 {
        return Vec::new();
    }
    nodes_by_region.retain(|_, nodes| nodes.iter().any(|node| node.reachable));
    let groups = list_voters(status, |node| node.reachable);
    let mut regions = Vec::new();
    for (name, nodes) in &nodes_by_region {
        let mut round_trips_ms = BTreeMap::new();
        for (other, far_nodes) in nodes_by_region.iter().filter(|(other, _)| *other != name) {
            // Nodes of a former release measure nothing, so either side counts.
            let there = nodes.iter().filter_map(|node| node.round_trips_ms.get(other));
            let back = far_nodes.iter().filter_map(|node| node.round_trips_ms.get(name));
            round_trips_ms.extend(there.chain(back).min().map(|ms| (other.clone(), *ms)));
        }
        let stopped = list_stopped_groups(&groups, |node| {
            name_region(node.domain.as_str(), node.region.as_str()) == *name
        });
        let loss = describe_loss(&stopped, &groups);
        regions.push(RegionSummary { name: name.clone(), round_trips_ms, loss });
    }
    regions
}

fn list_voters(
    status: &v1::ClusterStatus,
    is_living: fn(&v1::NodeStatus) -> bool,
) -> Vec<GroupVoters> {
    let mut groups = Vec::new();
    for group in &status.groups {
        let Ok(id) = group.group.parse() else { continue };
        let voters: Vec<_> = group.members.iter().filter(|it| it.role == "voter").collect();
        let living = voters.iter().filter_map(|it| locate_member(status, it, is_living)).collect();
        groups.push(GroupVoters { group: id, count: voters.len(), living });
    }
    groups
}

fn locate_member(
    status: &v1::ClusterStatus,
    member: &v1::MemberStatus,
    is_living: fn(&v1::NodeStatus) -> bool,
) -> Option<NodeLocation> {
    // Release 0.1 names no domain.
    let mut domains = status
        .domains
        .iter()
        .filter(|domain| member.domain.as_ref().is_none_or(|own| *own == domain.domain));
    domains.find_map(|domain| {
        let node = domain.nodes.iter().find(|node| node.node == member.node && is_living(node))?;
        Some(NodeLocation {
            name: node.node.parse().ok()?,
            domain: domain.domain.parse().ok()?,
            region: node.region.parse().ok()?,
        })
    })
}

fn describe_loss(stopped: &[&GroupId], groups: &[GroupVoters]) -> String {
    let mut parts = BTreeSet::new();
    for group in stopped {
        parts.insert(match group {
            GroupId::Control => "changes of machines".to_owned(),
            GroupId::Catalog(_) => "changes of the catalog".to_owned(),
            GroupId::Users { domain, .. } => {
                let lost = stopped.iter().filter(|it| it.pinned_to() == Some(domain)).count();
                let all = groups.iter().filter(|it| it.group.pinned_to() == Some(domain)).count();
                if lost == all {
                    format!("the users of {domain}")
                } else {
                    format!("{lost} of {all} user shards of {domain}")
                }
            }
        });
    }
    let parts: Vec<_> = parts.into_iter().collect();
    match parts.split_last() {
        None => "nothing".to_owned(),
        Some((only, [])) => only.clone(),
        Some((last, others)) => format!("{} and {last}", others.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn new_group(group: &str, voters: &[&str]) -> Value {
        let members =
            voters.iter().map(|it| json!({"node": it, "domain": it[..2], "role": "voter"}));
        json!({"group": group, "members": members.collect::<Vec<_>>()})
    }

    /// Each domain has one region, `west`. A node's name begins with its domain.
    fn new_cluster(domains: &[&[&str]], shared_voters: &[&str]) -> v1::ClusterStatus {
        let mut groups =
            vec![new_group("catalog-0", shared_voters), new_group("control", shared_voters)];
        let mut statuses = Vec::new();
        for names in domains {
            let domain = &names[0][..2];
            let nodes =
                names.iter().map(|it| json!({"node": it, "region": "west", "reachable": true}));
            let nodes: Vec<_> = nodes.collect();
            let edge = format!("https://{domain}.test");
            statuses.push(json!({"domain": domain, "edge": edge, "nodes": nodes}));
            groups.push(new_group(&format!("users-{domain}-0"), names));
        }
        serde_json::from_value(json!({"domains": statuses, "groups": groups})).unwrap()
    }

    const GROWN: [&[&str]; 3] = [&["eu1", "eu2", "eu3"], &["jp1"], &["us1"]];

    #[test]
    fn a_region_stops_only_its_own_users_until_another_one_is_lost() {
        let mut status = new_cluster(&GROWN, &["eu1", "jp1", "us1"]);
        let review = review_layout(&status);
        assert_eq!(review.regions[0].loss, "the users of eu");
        assert!(review.faults.is_empty() && review.notes.is_empty(), "{review:?}");

        status.domains[1].nodes[0].reachable = false;
        let review = review_layout(&status);
        assert_eq!(review.regions[1].name, "us/west");
        assert_eq!(
            review.regions[1].loss,
            "changes of machines, changes of the catalog and the users of us"
        );
    }

    #[test]
    fn a_domain_with_a_majority_is_named_with_the_way_out() {
        for (status, remedy) in [
            (new_cluster(&GROWN, &GROWN.concat()), "finalize-upgrade"),
            (new_cluster(&GROWN[..2], &["eu1", "eu2", "jp1"]), "a third one"),
        ] {
            let notes = review_layout(&status).notes;
            assert_eq!(notes.len(), 1, "{notes:?}");
            assert!(notes[0].starts_with("the loss of domain eu") && notes[0].contains(remedy));
        }
    }

    #[test]
    fn a_far_region_is_no_fault_and_a_link_of_two_seconds_is_one() {
        let mut status = new_cluster(&GROWN, &["eu1", "jp1", "us1"]);
        status.domains[1].nodes[0].round_trips_ms =
            [("eu/west".into(), 350), ("us/west".into(), 2000)].into();
        let review = review_layout(&status);
        assert_eq!(review.regions[0].round_trips_ms, [("jp/west".into(), 350)].into());
        assert_eq!(review.faults.len(), 1, "{review:?}");
        assert!(review.faults[0].contains("between jp/west and us/west takes 2000 ms"));
    }

    #[test]
    fn an_address_of_two_domains_is_named() {
        let mut status = new_cluster(&GROWN, &["eu1", "jp1", "us1"]);
        status.domains[2].edge = Some("https://eu.test/".into());
        let notes = review_layout(&status).notes;
        assert!(notes[0].starts_with("domains eu and us both name the edge"), "{notes:?}");
    }

    #[test]
    fn each_of_several_domains_needs_one_living_address() {
        let mut status = new_cluster(&GROWN, &["eu1", "jp1", "us1"]);
        let living = v1::Edge { url: "https://a.test".into(), ..v1::Edge::default() };
        let dead = v1::Edge { url: "https://b.test".into(), is_down: true, ..v1::Edge::default() };
        status.domains[0].edges = vec![living, dead.clone()];
        status.domains[1].edges = vec![dead];
        status.domains[2].edge = None;
        let LayoutReview { faults, notes, .. } = review_layout(&status);
        assert_eq!(notes, ["no router serves https://b.test, so apps use another address of eu"]);
        assert!(faults[0].starts_with("domain jp has no usable address"), "{faults:?}");
        assert!(faults[1].starts_with("domain us names no edge"), "{faults:?}");

        status.domains[0].edge = Some("https://b.test".into());
        assert!(review_layout(&status).faults[0].contains("the domain's own address"));

        status.domains.drain(..2);
        assert!(review_layout(&status).faults.is_empty(), "one domain needs no address");
    }
}
