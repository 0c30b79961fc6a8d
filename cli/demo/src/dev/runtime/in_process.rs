//! Runs all nodes and routers in this process.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bailiwick_base::TaskSupervisor;
use bailiwick_node::config as node_config;
use bailiwick_node::start::Node;
use bailiwick_pages::console::render_audit_file;
use bailiwick_router::{FileImporter, Router, RouterResources};
use futures::future::{join_all, try_join_all};

use crate::dev::error::DevError;
use crate::dev::plan::{ClusterPlan, DomainPlan, NodePlan, RouterPlan};

/// A stopped node frees its ports and its data directory when its last thread ends. That takes at most this long.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause between two tries to start a node again.
const RESTART_INTERVAL: Duration = Duration::from_millis(200);

pub(in crate::dev) struct InProcessCluster {
    /// The running nodes, by name.
    nodes: BTreeMap<String, Node>,
    routers: Vec<Router>,
    pub(super) tasks: TaskSupervisor,
}

pub(in crate::dev) async fn start(
    plan: &ClusterPlan,
    shop: Option<axum::Router>,
    importer: Option<FileImporter>,
) -> Result<InProcessCluster, DevError> {
    let tasks = TaskSupervisor::new();
    let nodes = try_join_all(plan.nodes().map(|node| start_node(node, &tasks))).await?;
    let nodes = plan.nodes().map(|node| node.name.clone()).zip(nodes).collect();
    let routers = plan.routers().map(|router| start_router(router, shop.clone(), importer, &tasks));
    let routers = routers.collect::<Result<_, _>>()?;
    Ok(InProcessCluster { nodes, routers, tasks })
}

async fn start_node(plan: &NodePlan, tasks: &TaskSupervisor) -> Result<Node, DevError> {
    let config = node_config::RawConfig::load(&plan.config)
        .and_then(node_config::NodeConfig::try_from)
        .map_err(|errors| DevError::Config(errors.to_string()))?;
    let started = Node::start(config, render_audit_file, tasks).await;
    started.map_err(|source| DevError::Node { name: plan.name.clone(), source: Box::new(source) })
}

async fn restart_node(plan: &NodePlan, tasks: &TaskSupervisor) -> Result<Node, DevError> {
    let began = Instant::now();
    loop {
        let attempt = tasks.child("restart");
        match start_node(plan, &attempt).await {
            Err(error) if began.elapsed() < RELEASE_TIMEOUT => {
                tracing::debug!(%error, "a node can't start again yet");
                attempt.shutdown(RESTART_INTERVAL).await;
                tokio::time::sleep(RESTART_INTERVAL).await;
            }
            started => return started,
        }
    }
}

fn start_router(
    plan: &RouterPlan,
    shop: Option<axum::Router>,
    importer: Option<FileImporter>,
    tasks: &TaskSupervisor,
) -> Result<Router, DevError> {
    let config = bailiwick_router::RawConfig::read(&plan.config)
        .and_then(bailiwick_router::RouterConfig::try_from)
        .map_err(|errors| DevError::Config(errors.to_string()))?;
    let refused = |source| DevError::Router { name: plan.domain.clone(), source };
    let resources = RouterResources::open(config, importer).map_err(refused)?;
    Router::start_with_shop(resources, shop, tasks).map_err(refused)
}

/// The nodes hand in their counts first, since that needs a quorum.
async fn stop_together(nodes: Vec<Node>, grace: Duration) {
    join_all(nodes.iter().map(|node| node.hand_in_counts(grace / 3))).await;
    join_all(nodes.into_iter().map(|node| node.stop(grace * 2 / 3))).await;
}

impl InProcessCluster {
    pub(super) async fn stop_nodes(&mut self, domain: &DomainPlan, grace: Duration) {
        let mut nodes = Vec::new();
        for node in &domain.nodes {
            nodes.extend(self.nodes.remove(&node.name));
        }
        stop_together(nodes, grace).await;
    }

    pub(super) async fn restart_nodes(&mut self, domain: &DomainPlan) -> Result<(), DevError> {
        for node in &domain.nodes {
            self.nodes.insert(node.name.clone(), restart_node(node, &self.tasks).await?);
        }
        Ok(())
    }

    /// Stops the routers first, so that none sends requests to a node that is stopping.
    pub(in crate::dev) async fn stop(self, grace: Duration) {
        join_all(self.routers.into_iter().map(|router| router.stop(grace / 4))).await;
        stop_together(self.nodes.into_values().collect(), grace * 3 / 4).await;
    }
}
