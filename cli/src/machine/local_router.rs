//! `bailiwick join` with a line of `--role both`: a node and a router in one process.
//!
//! The router gets its certificate from a running node. In a new domain that is the node beside it, so that starts first.

use bailiwick_base::TaskSupervisor;
use bailiwick_router::Router;
use tokio_util::sync::CancellationToken;

use super::JoinTarget;
use crate::serve::{
    ProcessArgs, STOP_TIMEOUT, announce_readiness, load_node_config, serve_node_and_router,
    start_node, start_router,
};
use crate::setup::OperationError;

/// The router's folder, inside the node's.
const ROUTER_DIR: &str = "local-router";
const ROUTER_CONFIG: &str = "router.toml";

impl JoinTarget {
    pub(super) fn has_local_router(&self) -> bool {
        self.dir.join(ROUTER_DIR).join(ROUTER_CONFIG).exists()
    }

    /// Returns the target of the router beside this node, which takes `--edge` along.
    pub(super) fn split_off_router(&mut self) -> Self {
        let edge = self.edge.take();
        Self { dir: self.dir.join(ROUTER_DIR), edge, ..self.clone() }
    }

    async fn join_and_start_router(
        &self,
        line: Option<&str>,
        tasks: &TaskSupervisor,
    ) -> Result<Router, OperationError> {
        if let Some(line) = line {
            self.write_files(line).await?;
        }
        Ok(start_router(&self.dir.join(ROUTER_CONFIG), tasks)?)
    }

    /// Serves the node of this folder and `router`, which first joins by its line.
    pub(super) async fn serve_with_router(
        &self,
        router: &Self,
        router_line: Option<&str>,
        process: &ProcessArgs,
        stop: &CancellationToken,
    ) -> Result<(), OperationError> {
        let tasks = TaskSupervisor::new();
        let config = load_node_config(&self.dir.join("node.toml"))?;
        let node = start_node(config, process, stop, &tasks).await?;
        let starting = stop.run_until_cancelled(router.join_and_start_router(router_line, &tasks));
        let started = tokio::select! {
            started = starting => started.transpose(),
            fatal = tasks.wait_fatal_error() => return Err(OperationError::refused(fatal.reason)),
        };
        match started {
            Ok(Some(router)) => {
                announce_readiness(&tasks, vec![node.admin_address(), router.admin_address()]);
                Ok(serve_node_and_router(node, router, stop, &tasks).await?)
            }
            stopped_or_failed => {
                node.stop(STOP_TIMEOUT).await;
                stopped_or_failed.map(drop)
            }
        }
    }
}
