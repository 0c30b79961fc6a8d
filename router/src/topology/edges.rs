//! The public addresses of all domains, and which of them live.
//!
//! The nodes of this domain say which addresses exist, since users are sent there with their tokens. The nodes of each
//! domain say which of its addresses live. In doubt an address lives.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::{DomainId, NodeId};
use bailiwick_net::grpc::status_to_failure;
use bailiwick_proto::edge::{EdgeReport, ListEdgesCall};
use bailiwick_proto::v1;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, MissedTickBehavior, sleep, timeout};
use tonic::Code;

use super::{ClusterView, UpstreamNode};
use crate::config::is_base_url;
use crate::state::RouterState;

const ASK_INTERVAL: Duration = Duration::from_secs(1);
/// Calls overlap, so this limit can be far above any round trip.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// A node's report counts for this long after it has arrived.
const REPORT_LIFETIME: Duration = Duration::from_secs(3);

/// The addresses as this router knows them.
#[derive(Default)]
pub(crate) struct EdgeDirectory {
    /// The newest report of this domain's nodes. Its `is_down` follows the reports of all nodes.
    report: Option<EdgeReport>,
    /// The reason why the ledger lacks the setting `edge`.
    pub(crate) problem: Option<String>,
}

/// The last answer of a node.
struct NodeReport {
    arrived_at: Instant,
    /// `None` for a node before release 0.6.
    report: Option<EdgeReport>,
}

/// Returns true if nodes of the address's domain call it dead, and none of them may know better.
fn is_reported_down(edge: &v1::Edge, reports: &BTreeMap<NodeId, NodeReport>) -> bool {
    let mut is_down = false;
    for (_, last) in reports.iter().filter(|(node, _)| node.domain.as_str() == edge.domain) {
        let Some(report) = &last.report else { return false };
        match report.edges.iter().find(|it| it.domain == edge.domain && it.url == edge.url) {
            Some(told) if told.is_down => is_down = true,
            Some(_) => return false,
            None => {}
        }
    }
    is_down
}

impl EdgeDirectory {
    fn merge_reports(&mut self, local_domain: &DomainId, reports: &BTreeMap<NodeId, NodeReport>) {
        let own = reports.iter().filter(|(node, _)| node.domain == *local_domain);
        let newest = own.filter_map(|(_, last)| last.report.as_ref()).max_by_key(|it| it.position);
        if let Some(newest) = newest {
            self.report = Some(newest.clone());
        }
        let Some(report) = &mut self.report else { return };
        report.edges.retain(|edge| is_base_url(&edge.url));
        for edge in &mut report.edges {
            edge.is_down = is_reported_down(edge, reports);
        }
    }

    fn list_reported<'a>(&'a self, domain: &'a DomainId) -> impl Iterator<Item = &'a v1::Edge> {
        let all = self.report.iter().flat_map(|report| &report.edges);
        all.filter(|edge| edge.domain == domain.as_str())
    }
}

/// Returns the latency of a region's nearest node. A region without nodes counts as far.
fn find_latency(view: &ClusterView, edge: &v1::Edge) -> Duration {
    let nodes = view.nodes.iter().filter(|node| {
        node.domain().as_str() == edge.domain && node.endpoint.site.region.as_str() == edge.region
    });
    let latencies = nodes.map(|node| Duration::from_secs_f64(node.health.latency_s()));
    latencies.min().unwrap_or(Duration::MAX)
}

impl RouterState {
    /// Returns the address to which users of a domain are sent: the domain's while it lives, or else a living router's.
    /// Released clients follow a redirect only to an address that they have seen.
    pub(crate) fn find_edge(&self, view: &ClusterView, domain: &DomainId) -> Option<String> {
        let directory = self.edges.read();
        let of_domain = view.edge_urls.get(domain);
        let is_down =
            directory.list_reported(domain).any(|it| it.is_down && Some(&it.url) == of_domain);
        if of_domain.is_some() && !is_down {
            return of_domain.cloned();
        }
        match directory.list_reported(domain).min_by_key(|edge| edge.is_down) {
            Some(edge) if !edge.is_down || of_domain.is_none() => Some(edge.url.clone()),
            _ => of_domain.cloned(),
        }
    }

    pub(crate) fn own_edge(&self) -> Option<String> {
        self.find_edge(&self.cluster_view.current(), &self.local_domain)
    }

    /// Takes a domain's address as a node has named it, and returns the one to which users are sent now.
    pub(crate) fn replace_dead_edge(&self, url: String) -> String {
        let view = self.cluster_view.current();
        let mut domains = view.edge_urls.iter().filter(|(_, known)| **known == url);
        match (domains.next(), domains.next()) {
            (Some((domain, _)), None) => self.find_edge(&view, domain).unwrap_or(url),
            _ => url,
        }
    }

    /// Returns all addresses, the living ones first. `nearest` is the domain of the caller's place.
    pub(crate) fn order_edges(
        &self,
        view: &ClusterView,
        nearest: Option<&DomainId>,
    ) -> Vec<v1::Edge> {
        let mut domains = view.domains_by_latency();
        domains.sort_by_key(|domain| (Some(domain) != nearest, *domain != self.local_domain));
        let mut edges = Vec::new();
        for domain in &domains {
            edges.extend(self.order_domain_edges(view, domain));
        }
        edges.sort_by_key(|edge| edge.is_down);
        edges
    }

    /// Returns the addresses of one domain: this router's, those of its region, and then the others by distance.
    fn order_domain_edges(&self, view: &ClusterView, domain: &DomainId) -> Vec<v1::Edge> {
        let directory = self.edges.read();
        let mut edges: Vec<_> = directory.list_reported(domain).cloned().collect();
        let nodes: Vec<_> = view.nodes.iter().filter(|node| node.domain() == domain).collect();
        let of_domain = view.edge_urls.get(domain);
        if let (Some(url), Some(node)) = (of_domain, nodes.first())
            && edges.iter().all(|edge| edge.url != *url)
        {
            let region = node.endpoint.site.region.to_string();
            let url = url.clone();
            edges.insert(0, v1::Edge { domain: domain.to_string(), region, url, is_down: false });
        }
        let is_reachable = nodes.iter().any(|node| node.health.is_up());
        for edge in &mut edges {
            edge.is_down |= !is_reachable;
        }
        let own = directory.report.as_ref().filter(|_| *domain == self.local_domain);
        let own_url =
            own.and_then(|own| Some(&own.caller_url).filter(|url| !url.is_empty()).or(of_domain));
        edges.sort_by_cached_key(|edge| {
            let is_own = own_url == Some(&edge.url);
            let is_own_region = own.is_some_and(|own| own.caller_region == edge.region);
            // A router that reaches no node of its domain comes last there, since the fault may be its own.
            (is_own != is_reachable, !is_own_region, find_latency(view, edge))
        });
        edges
    }
}

async fn fetch_report(
    state: &RouterState,
    node: Arc<UpstreamNode>,
) -> Option<(NodeId, NodeReport)> {
    let mut call = ListEdgesCall::default();
    if *node.domain() == state.local_domain {
        call.warnings.clone_from(&state.certificate_problems.read());
    }
    let report = match timeout(CALL_TIMEOUT, node.client.list_edges(&call, CALL_TIMEOUT)).await {
        Ok(Ok(report)) => Some(report),
        Ok(Err(status)) if status.code() == Code::Unimplemented => None,
        _ => {
            node.health.doubt();
            return None;
        }
    };
    Some((node.endpoint.site.node_id(), NodeReport { arrived_at: Instant::now(), report }))
}

/// Asks every node each second. A router of an earlier release calls only one node, so no single node knows all.
pub(crate) async fn follow_edges(state: Arc<RouterState>) {
    let mut ticks = tokio::time::interval(ASK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut calls = FuturesUnordered::new();
    let mut reports: BTreeMap<NodeId, NodeReport> = BTreeMap::new();
    loop {
        tokio::select! {
            biased;
            _ = ticks.tick() => {
                reports.retain(|_, last| last.arrived_at.elapsed() < REPORT_LIFETIME);
                let view = state.cluster_view.current();
                let nodes = view.nodes.iter().filter(|node| node.health.is_up());
                calls.extend(nodes.cloned().map(|node| fetch_report(&state, node)));
            }
            Some(answer) = calls.next() => {
                let Some((node, new)) = answer else { continue };
                let is_same = reports.get(&node).is_some_and(|old| old.report == new.report);
                reports.insert(node, new);
                if is_same {
                    continue;
                }
            }
        }
        state.edges.write().merge_reports(&state.local_domain, &reports);
    }
}

/// Brings the setting `edge` into the ledger, or drops an address that the settings no longer have.
pub(crate) async fn maintain_own_edge(state: Arc<RouterState>) {
    let wanted = state.config.own_edge_url.as_deref().unwrap_or_default();
    let mut was_stated = false;
    for round in 0..usize::MAX {
        sleep(ASK_INTERVAL).await;
        let stated = state.edges.read().report.as_ref().map(|report| report.caller_url.clone());
        let problem = match stated.as_deref() {
            Some(stated) if stated == wanted => {
                was_stated = true;
                None
            }
            // Two processes with one certificate must not take turns. A restore may have lost the statement, though.
            Some(stated) if was_stated && !stated.is_empty() => {
                Some(format!("another process with this certificate has stated {stated}"))
            }
            None if wanted.is_empty() => None,
            _ => state_edge(&state, wanted, round).await.err(),
        };
        let problem = problem.map(|why| format!("the setting `edge` is not in force: {why}"));
        let mut directory = state.edges.write();
        if let Some(text) = problem.as_ref().filter(|_| problem != directory.problem) {
            tracing::warn!("{text}");
        }
        directory.problem = problem;
    }
}

/// Asks another node of this domain in each round. Returns the reason of a failure in words.
async fn state_edge(state: &RouterState, url: &str, round: usize) -> Result<(), String> {
    let mut nodes = state.cluster_view.current().nodes.clone();
    nodes.retain(|node| *node.domain() == state.local_domain && node.health.is_up());
    let node = round.checked_rem(nodes.len()).and_then(|turn| nodes.get(turn));
    let node = node.ok_or("no node of this domain answers")?;
    match timeout(CALL_TIMEOUT, node.client.state_edge(url, CALL_TIMEOUT)).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(status)) if status.code() == Code::Unimplemented => {
            Err("it counts once all nodes are upgraded".into())
        }
        Ok(Err(status)) => Err(status_to_failure(status).message),
        Err(_) => Err("the node has not answered in time".into()),
    }
}
