//! The regions of the shop: the path that a request took through them, and their switches.

use bailiwick_pages::shop::RegionCard;

use super::ranking::{EdgeAnswer, PageRanking, is_visit_only};
use super::visit::ShopVisit;
use super::wording::{label_domain, name_domain};
use super::{Shop, ShopEdge, ShopError};
use crate::dev::runtime::wait::wait_until_rejoined;

/// Cuts a region off or brings it back. Returns the sentence that tells the result.
pub(super) async fn set_switch(
    shop: &Shop,
    domain: &str,
    is_cut: bool,
) -> Result<String, ShopError> {
    let name = name_domain(&shop.find_edge(domain)?.domain);
    shop.switches.set_cut(domain, is_cut).await;
    if is_cut {
        return Ok(format!("You cut off {name}, so its nodes are stopped."));
    }

    let running = shop.edges.iter().filter(|edge| !shop.is_cut(edge));
    let running: Vec<_> = running.map(|edge| &edge.plan).collect();
    if wait_until_rejoined(&running).await {
        Ok(format!("You brought {name} back."))
    } else {
        Ok(format!("The nodes in {name} are still catching up. Reload this page in a moment."))
    }
}

/// `visited` are the domains that keep what the person did there.
pub(super) fn list_regions(
    visit: &ShopVisit<'_>,
    ranking: &PageRanking<'_>,
    visited: &[String],
) -> Vec<RegionCard> {
    let path = list_stops(ranking);
    let name = &visit.person.name;
    let to_card = |edge: &ShopEdge| {
        let stops = (1..).zip(&path).filter(|(_, stop)| stop.domain == edge.domain);
        let stored_data = if edge.domain == visit.home_edge.domain {
            Some(format!("{name}’s data"))
        } else {
            visited.contains(&edge.domain).then(|| format!("{name}’s visit"))
        };
        RegionCard {
            domain: edge.domain.clone(),
            name: label_domain(&edge.domain).to_owned(),
            node_count: edge.plan.nodes.len(),
            is_cut: visit.shop.is_cut(edge),
            stops: stops.map(|(number, stop)| (number, stop.label)).collect(),
            stored_data,
        }
    };
    visit.shop.edges.iter().map(to_card).collect()
}

struct PathStop<'a> {
    domain: &'a str,
    label: &'static str,
}

fn list_stops<'a>(ranking: &'a PageRanking<'_>) -> Vec<PathStop<'a>> {
    let mut stops = Vec::new();
    for edge in &ranking.failed_edges {
        stops.push(PathStop { domain: &edge.domain, label: "No answer" });
    }
    if let Some(answer) = &ranking.answer {
        stops.push(PathStop { domain: &answer.edge.domain, label: "Edge" });
        stops.push(PathStop { domain: &answer.node.domain, label: "Ranked" });
    }
    stops
}

pub(super) fn describe_path(visit: &ShopVisit<'_>, ranking: &PageRanking<'_>) -> String {
    let Some(answer) = &ranking.answer else {
        return "The shop asked every edge, and none reached a node that may answer.".to_owned();
    };
    let edge = name_domain(&answer.edge.domain);
    let entry = if ranking.failed_edges.is_empty() {
        format!("The request came in at the edge in {edge}.")
    } else {
        let first = name_domain(&visit.edge.domain);
        format!(
            "The edge in {first} reached no node that may answer, so the shop asked the edge in {edge}."
        )
    };
    format!("{entry} {}", describe_ranking(visit, answer))
}

fn describe_ranking(visit: &ShopVisit<'_>, answer: &EdgeAnswer<'_>) -> String {
    let name = &visit.person.name;
    let home = name_domain(&visit.home_edge.domain);
    let is_forwarded = answer.node.domain != answer.edge.domain;
    let node = if is_forwarded {
        format!("It went on to a node in {}, which ranked it", name_domain(&answer.node.domain))
    } else {
        "A node there ranked it".to_owned()
    };

    if is_visit_only(&answer.decision) {
        format!("{node} without {name}’s history, which stays in {home}.")
    } else if answer.decision.profile_source != "home" {
        format!("{node} without {name}’s profile.")
    } else if is_forwarded {
        format!("{node}. {name}’s profile was read there, and only the result came back.")
    } else {
        format!("{node}, and {name}’s profile did not leave {home}.")
    }
}
