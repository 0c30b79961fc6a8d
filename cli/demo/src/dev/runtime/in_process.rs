//! Runs all nodes and routers in this process.

use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_node::config as node_config;
use bailiwick_node::start::Node;
use bailiwick_pages::console::render_audit_file;
use bailiwick_router::{FileImporter, Router, RouterResources};
use futures::future::{join_all, try_join_all};

use crate::dev::error::DevError;
use crate::dev::plan::{ClusterPlan, NodePlan, RouterPlan};

pub(in crate::dev) struct InProcessCluster {
    nodes: Vec<Node>,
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

impl InProcessCluster {
    /// Stops the routers first, so that none sends requests to a node that is stopping.
    pub(in crate::dev) async fn stop(self, grace: Duration) {
        join_all(self.routers.into_iter().map(|router| router.stop(grace / 4))).await;
        join_all(self.nodes.iter().map(|node| node.hand_in_counts(grace / 4))).await;
        join_all(self.nodes.into_iter().map(|node| node.stop(grace / 2))).await;
    }
}
