//! `bailiwick serve`: a domain of one node, with its router and console, in one process.
//!
//! Both have joined like any other machine, and talk over their usual ports. So the domain grows by `cluster invite`.

mod args;
mod banner;
mod checks;
mod first_start;
mod plan;
mod ports;
mod settings_file;

use std::net::SocketAddr;
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_cli_client::ApiClient;
use bailiwick_node::backup::mark_as_copy;
use bytes::Bytes;
use http::Method;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

pub(crate) use self::args::StandaloneArgs;
use self::plan::{ProcessSettings, ServePlan};
use crate::serve::{
    STOP_TIMEOUT, load_node_config, prepare_process, serve_node_and_router, start_node,
    start_router,
};
use crate::setup::OperationError;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The router waits this long for its node. In a domain that has grown, it can serve without it.
const START_WAIT_MAX: Duration = Duration::from_secs(20);

/// Waits for the node or the router at an admin port. The error tells what is still pending.
pub(crate) async fn wait_until_ready(
    admin: SocketAddr,
    limit: Duration,
) -> Result<(), OperationError> {
    let client = ApiClient::new(&format!("http://{admin}")).map_err(OperationError::refused)?;
    let deadline = Instant::now() + limit;
    loop {
        let pending = match client.send(Method::GET, "/readyz", Bytes::new()).await {
            Ok(answer) if answer.status.is_success() => return Ok(()),
            Ok(answer) => String::from_utf8_lossy(&answer.body).into_owned(),
            Err(error) => error.to_string(),
        };
        if Instant::now() > deadline {
            return Err(OperationError::refused(format!("{admin} is not ready: {pending}")));
        }
        sleep(POLL_INTERVAL).await;
    }
}

impl StandaloneArgs {
    /// Returns whether the log tells more than errors. A restore says there how far the backup reached.
    pub(crate) fn has_server_log(&self) -> bool {
        !self.no_serve || self.restore
    }

    pub(crate) async fn run(self) -> Result<(), OperationError> {
        let stop = prepare_process(&self.process)?;
        let plan = ServePlan::new(self)?;
        let is_first = !plan.is_set_up() && !plan.args.restore;
        let Some(lock) = stop.run_until_cancelled(plan.prepare_folder(&stop)).await else {
            return Ok(());
        };
        let _lock = lock?;
        if plan.args.no_serve {
            return plan.print_banner("set up", is_first);
        }
        plan.serve_domain(is_first, &stop).await
    }
}

impl ServePlan {
    /// Returns the lock on a folder that is set up, and has the flags in its settings.
    async fn prepare_folder(
        &self,
        stop: &CancellationToken,
    ) -> Result<std::fs::File, OperationError> {
        let lock = self.check_start().await?;
        if self.args.restore && self.has_data() {
            eprintln!(
                "Nothing is restored, since data/ holds a node's data. A restore needs it empty."
            );
        }
        if self.is_new_copy && self.has_data() {
            mark_as_copy(&self.folder.data_dir())?;
        }
        if self.is_set_up() {
            self.save_settings()?;
        } else if self.args.no_serve {
            self.set_up_folder(stop).await?;
        } else {
            drop(lock);
            self.set_up_in_child().await?;
            return self.lock_folder();
        }
        Ok(lock)
    }

    async fn serve_domain(
        &self,
        is_first: bool,
        stop: &CancellationToken,
    ) -> Result<(), OperationError> {
        let wait_for = async |admin: SocketAddr| {
            let waited = stop.run_until_cancelled(wait_until_ready(admin, START_WAIT_MAX)).await;
            matches!(waited, Some(Ok(())))
        };
        let tasks = TaskSupervisor::new();
        let mut config = load_node_config(&self.folder.node_config())?;
        let has_tls = ProcessSettings::read(&self.folder)?.router.table.contains_key("tls");
        config.local_edge_url = Some(self.format_local_url(has_tls));
        let node = start_node(config, &self.args.process, stop, &tasks).await?;
        let is_node_ready = wait_for(node.admin_address()).await;
        let router = match start_router(&self.folder.router_config(), &tasks) {
            Ok(router) => router,
            Err(error) => {
                node.stop(STOP_TIMEOUT).await;
                return Err(error.into());
            }
        };
        let is_ready = is_node_ready && wait_for(router.admin_address()).await;
        let state = if is_ready { "ready" } else { "still starting (see `bailiwick status`)" };
        self.print_banner(state, is_first)?;
        Ok(serve_node_and_router(node, router, stop, &tasks).await?)
    }
}
