//! The background work of the router: renews the lease on packs and topology, and probes nodes.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_base::stagger::join_staggered;
use bailiwick_proto::edge::{GetTopologyCall, Topology};
use futures::future::join_all;
use tokio::time::{Instant, MissedTickBehavior};

use crate::state::RouterState;
use crate::topology::edges::{follow_edges, maintain_own_edge};
use crate::topology::{ClusterView, NodesFile, UpstreamNode};

const LEASE_RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two questions to a further node of the domain.
const CROSS_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The newest schema of packs that this release reads.
const PACK_SCHEMA: u32 = 2;
pub(crate) const LEASE_TIMEOUT: Duration = Duration::from_millis(500);
const PROBE_INTERVAL: Duration = Duration::from_millis(300);
/// A healthy node of another domain is probed after this silence.
const FOREIGN_SILENCE_MAX: Duration = Duration::from_millis(1200);
/// A router without requests for this long probes healthy nodes only this often.
const IDLE_TIME: Duration = Duration::from_secs(6);
/// The number of nodes that each round probes in another domain. In its own domain the router probes all.
const FOREIGN_PROBES: usize = 3;

/// Starts lease renewal, probes, the expiry of hints, and the following of edges, providers' keys and the MMDB file.
pub(crate) fn start_background_tasks(state: &Arc<RouterState>, tasks: &TaskSupervisor) {
    state.tokens.follow_providers(tasks);
    if let Some(places) = state.config.address_places.clone() {
        tasks.spawn_cancellable("places", places.follow_file());
    }
    if let Some(file) = state.config.nodes_file.clone() {
        state.cluster_view.add_nodes(file.read_nodes());
        tasks.spawn_cancellable("nodes file", maintain_nodes_file(Arc::clone(state), file));
    }
    tasks.spawn_cancellable("cross-checks", run_cross_checks(Arc::clone(state)));
    tasks.spawn_cancellable("edges", follow_edges(Arc::clone(state)));
    tasks.spawn_cancellable("own edge", maintain_own_edge(Arc::clone(state)));
    let expiring = Arc::clone(state);
    tasks.spawn_cancellable("hints", async move { expiring.hints.run_expiry().await });
    let leasing = Arc::clone(state);
    tasks.spawn_cancellable("lease", async move { run_lease_renewal(&leasing).await });
    // A silent node abroad must not hold up the probes at home.
    for (name, is_domestic) in [("probes", true), ("foreign probes", false)] {
        let probing = Arc::clone(state);
        tasks.spawn_cancellable(name, async move { run_probes(&probing, is_domestic).await });
    }
}

async fn run_lease_renewal(state: &RouterState) {
    let mut ticks = tokio::time::interval(LEASE_RENEWAL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        renew_lease(state).await;
    }
}

/// Asks nodes one after the other until one grants a lease. Nodes of the router's own domain come first. Callers that
/// wait at the same time share one renewal.
pub(crate) async fn renew_lease(state: &RouterState) {
    let wanted_at = Instant::now();
    let _turn = state.cluster_view.renewal.lock().await;
    let view = state.cluster_view.current();
    if view.asked_at > Some(wanted_at) {
        return;
    }
    for node in order_nodes(state, &view) {
        let asked = Instant::now();
        let Some(topology) = fetch_topology(state, &view, &node).await else { continue };
        let is_leased = state.cluster_view.apply_topology(topology, node.domain(), asked);
        let (version, keys) = &*state.cluster_view.current().server_keys;
        state.tokens.adopt_server_keys(*version, keys);
        if is_leased {
            return;
        }
        tracing::debug!(node = %node.endpoint.site.name, "the node grants no lease");
    }
    let left = view.lease_left(Instant::now()).map_or(0, |left| left.as_millis());
    tracing::warn!(left_ms = left, "no node renews the lease");
}

/// Asks a node for the topology. Notes its revocations, and whether it has a lease.
async fn fetch_topology(
    state: &RouterState,
    view: &ClusterView,
    node: &UpstreamNode,
) -> Option<Topology> {
    let request = GetTopologyCall {
        known_version: view.known_version(node.domain()).unwrap_or_default(),
        pack_schema: PACK_SCHEMA,
    };
    let fetch = node.client.get_topology(request, LEASE_TIMEOUT);
    match tokio::time::timeout(LEASE_TIMEOUT, fetch).await {
        Ok(Ok(topology)) => {
            state.cluster_view.connector.learn_revocations(&topology, node.domain());
            node.health
                .set_lacks_lease(topology.lease_ms == 0 && *node.domain() == state.local_domain);
            return Some(topology);
        }
        Ok(Err(status)) => {
            tracing::debug!(node = %node.endpoint.site.name, code = ?status.code(), "no topology");
        }
        Err(_) => tracing::debug!(node = %node.endpoint.site.name, "no topology in time"),
    }
    node.health.doubt();
    None
}

/// Asks the nodes of this domain in turn, since the one that renews the lease never tells of its own revocation. Nodes
/// without a lease are asked each time.
async fn run_cross_checks(state: Arc<RouterState>) {
    for round in 0..usize::MAX {
        tokio::time::sleep(CROSS_CHECK_INTERVAL).await;
        let view = state.cluster_view.current();
        let mut nodes = view.nodes.clone();
        nodes.retain(|node| *node.domain() == state.local_domain && node.health.is_up());
        let mut calls = Vec::new();
        for (turn, node) in nodes.iter().enumerate() {
            if turn == round % nodes.len() || node.health.lacks_lease() {
                calls.push(fetch_topology(&state, &view, node));
            }
        }
        join_all(calls).await;
    }
}

/// Writes the domain's nodes when they change. Reads them while none serves, since `join` may have brought new ones.
async fn maintain_nodes_file(state: Arc<RouterState>, file: NodesFile) {
    let mut written = file.read_nodes();
    let mut has_warned = false;
    loop {
        tokio::time::sleep(LEASE_RENEWAL_INTERVAL).await;
        let view = state.cluster_view.current();
        let is_served = view.nodes.iter().any(|node| {
            *node.domain() == state.local_domain
                && node.health.is_up()
                && !node.health.lacks_lease()
        });
        if !view.registered_nodes.is_empty() && view.registered_nodes != written {
            let nodes = view.registered_nodes.clone();
            let target = file.clone();
            let write =
                state.tasks.spawn_blocking("write nodes", move || target.write_nodes(&nodes));
            match write.join().await {
                Ok(Ok(())) => written.clone_from(&view.registered_nodes),
                Ok(Err(error)) if !has_warned => {
                    has_warned = true;
                    tracing::warn!(%error, "after a restart, this router knows only the nodes in its settings");
                }
                _ => {}
            }
        }
        if !is_served {
            let _turn = state.cluster_view.renewal.lock().await;
            state.cluster_view.add_nodes(file.read_nodes());
        }
    }
}

fn order_nodes(state: &RouterState, view: &ClusterView) -> Vec<Arc<UpstreamNode>> {
    let mut nodes = view.nodes.clone();
    nodes.sort_by(|a, b| {
        rank_node(state, a).partial_cmp(&rank_node(state, b)).unwrap_or(std::cmp::Ordering::Equal)
    });
    nodes
}

/// The sort key of a node: up before down, own domain before others, working before drained, then by latency.
fn rank_node(state: &RouterState, node: &UpstreamNode) -> (bool, bool, bool, f64) {
    (
        !node.health.is_up(),
        *node.domain() != state.local_domain,
        node.health.is_last_choice(),
        node.health.latency_s(),
    )
}

async fn run_probes(state: &RouterState, is_domestic: bool) {
    let mut ticks = tokio::time::interval(PROBE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for round in 0..usize::MAX {
        ticks.tick().await;
        let view = state.cluster_view.current();
        let is_idle = !view.nodes.iter().any(|node| node.health.was_requested(IDLE_TIME));
        let mut nodes = choose_probe_targets(&view, state, round);
        nodes.retain(|node| (*node.domain() == state.local_domain) == is_domestic);
        // Any answer proves as much as a probe.
        nodes.retain(|node| {
            !node.health.has_answered(match (is_idle, is_domestic) {
                (true, _) => IDLE_TIME,
                (false, true) => PROBE_INTERVAL / 2,
                (false, false) => FOREIGN_SILENCE_MAX,
            })
        });
        join_staggered(
            PROBE_INTERVAL / 2,
            nodes.iter().map(|node| state.probe_node(node)).collect(),
        )
        .await;
    }
}

/// Chooses all nodes of the router's own domain, and a few of each other domain in rotation.
fn choose_probe_targets(
    view: &ClusterView,
    state: &RouterState,
    round: usize,
) -> Vec<Arc<UpstreamNode>> {
    let mut chosen = Vec::new();
    for domain in view.domains_by_latency() {
        let nodes: Vec<_> = view.nodes.iter().filter(|node| *node.domain() == domain).collect();
        let most = if domain == state.local_domain {
            nodes.len()
        } else {
            FOREIGN_PROBES.min(nodes.len())
        };
        let from = round.wrapping_mul(most);
        chosen.extend((0..most).filter_map(|at| {
            nodes.get(from.wrapping_add(at).checked_rem(nodes.len())?).map(|node| Arc::clone(node))
        }));
    }
    chosen
}
