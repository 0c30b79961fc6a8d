//! `bailiwick node` and `bailiwick router`: each runs one process of a cluster.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bailiwick_base::{TaskSupervisor, signal};
use bailiwick_node::config as node;
use bailiwick_node::start::{Node, explain_start_failure};
use bailiwick_pages::console::render_audit_file;
use bailiwick_router::{RawConfig, Router, RouterResources};
use clap::Args;
use clap::builder::FalseyValueParser;
use rustix::process::{Resource, Rlimit, setrlimit};
use sd_notify::NotifyState;
use tokio_util::sync::CancellationToken;

use crate::standalone::wait_until_ready;

/// A process stops within this time.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// The arguments of `bailiwick node` and `bailiwick router`.
#[derive(Debug, Clone, Args)]
pub struct ServeArgs {
    /// File with the configuration.
    #[arg(long)]
    pub config: PathBuf,
    /// The options of the process.
    #[command(flatten)]
    pub process: ProcessArgs,
}

/// The arguments of every command that serves.
#[derive(Debug, Clone, Args)]
pub struct ProcessArgs {
    /// Stop when standard input closes.
    #[arg(long)]
    pub with_parent: bool,
    /// Let the system write a core dump when the process crashes. It contains keys and personal data.
    #[arg(long, env = "BAILIWICK_ALLOW_CORE_DUMPS", value_parser = FalseyValueParser::new())]
    pub allow_core_dumps: bool,
    /// If a node can't start, let it tell the reason at /readyz and in `status` for this long before it ends.
    #[arg(long, env = "BAILIWICK_EXPLAIN_FAILURE_SECONDS", default_value_t = 0)]
    pub explain_failure_seconds: u32,
}

/// The reason why a process did not start, or ended.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The configuration is wrong.
    #[error("{0}")]
    Config(String),
    /// The node does not start.
    #[error("{}", .0.describe())]
    Node(#[from] Box<bailiwick_node::start::StartError>),
    /// The router does not start.
    #[error(transparent)]
    Router(#[from] bailiwick_router::StartError),
    /// Signals can't be handled.
    #[error("signals can't be handled: {0}")]
    Signals(#[from] std::io::Error),
    /// A task that the process needs has failed.
    #[error("{task} failed: {reason}")]
    TaskFailed { task: String, reason: String },
}

/// Keeps keys, tokens and profiles out of core dumps, unless the operator wants dumps.
fn limit_core_dumps(args: &ProcessArgs) {
    if args.allow_core_dumps {
        return;
    }
    let limited = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) });
    // The system ignores the limit if it pipes dumps to a collector.
    #[cfg(target_os = "linux")]
    let limited = limited.and(rustix::process::set_dumpable_behavior(
        rustix::process::DumpableBehavior::NotDumpable,
    ));
    if let Err(error) = limited {
        tracing::warn!(%error, "a crash may write keys and personal data into a core dump");
    }
}

/// Prepares a process that holds keys. Returns the token that tells it to stop.
pub(crate) fn prepare_process(args: &ProcessArgs) -> Result<CancellationToken, ServeError> {
    limit_core_dumps(args);
    let stop = signal::shutdown_token()?;
    if args.with_parent {
        signal::cancel_on_parent_exit(&stop);
    }
    Ok(stop)
}

/// Tells systemd, if it has started this process. Ready means that the ports are open: a node needs its peers for more.
fn notify_supervisor(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!(%error, "systemd was not notified");
    }
}

/// Waits for the stop signal, or for the failure of a task that the process needs.
async fn wait_for_shutdown(
    stop: &CancellationToken,
    tasks: &TaskSupervisor,
) -> Result<(), ServeError> {
    notify_supervisor(NotifyState::Ready);
    // The watchdog is fed by a task, so a runtime whose threads all hang gets the process restarted.
    if let Some(limit) = sd_notify::watchdog_enabled() {
        tasks.spawn_cancellable("watchdog", async move {
            loop {
                notify_supervisor(NotifyState::Watchdog);
                tokio::time::sleep(limit / 2).await;
            }
        });
    }
    tokio::select! {
        () = stop.cancelled() => {
            notify_supervisor(NotifyState::Stopping);
            Ok(())
        }
        fatal = tasks.wait_fatal_error() => {
            Err(ServeError::TaskFailed { task: fatal.task, reason: fatal.reason })
        }
    }
}

/// Logs a line once the node or router at each of these admin ports is ready.
pub(crate) fn announce_readiness(tasks: &TaskSupervisor, ports: Vec<SocketAddr>) {
    tasks.spawn_cancellable("readiness", async move {
        for admin in ports {
            while wait_until_ready(admin, Duration::from_secs(60)).await.is_err() {
                tracing::info!("not ready yet: `bailiwick doctor` on this machine tells why");
            }
        }
        tracing::info!(
            "This machine has joined, and is ready. `bailiwick status` shows the cluster."
        );
    });
}

/// Runs a node.
pub async fn run_node(args: ServeArgs) -> Result<(), ServeError> {
    serve_node(&args.config, &args.process, prepare_process(&args.process)?, |_, _| {}).await
}

pub(crate) fn load_node_config(file: &Path) -> Result<node::NodeConfig, ServeError> {
    let config = node::RawConfig::load(file).and_then(node::NodeConfig::try_from);
    config.map_err(|errors| ServeError::Config(errors.to_string()))
}

pub(crate) async fn start_node(
    config: node::NodeConfig,
    args: &ProcessArgs,
    stop: &CancellationToken,
    tasks: &TaskSupervisor,
) -> Result<Node, ServeError> {
    match Node::start(config.clone(), render_audit_file, tasks).await {
        Ok(node) => {
            tasks.spawn_cancellable("free memory", crate::allocator::purge_regularly());
            Ok(node)
        }
        Err(error) => {
            if args.explain_failure_seconds > 0 {
                tracing::error!("this node can't start: {}", error.describe());
                tasks.shutdown(STOP_TIMEOUT).await;
                let limit = Duration::from_secs(args.explain_failure_seconds.into());
                let tasks = TaskSupervisor::new();
                let explained = explain_start_failure(&config, &error, &tasks);
                let _ = stop.run_until_cancelled(tokio::time::timeout(limit, explained)).await;
                tasks.shutdown(STOP_TIMEOUT).await;
            }
            Err(Box::new(error).into())
        }
    }
}

pub(crate) async fn serve_node(
    file: &Path,
    args: &ProcessArgs,
    stop: CancellationToken,
    on_start: fn(&TaskSupervisor, Vec<SocketAddr>),
) -> Result<(), ServeError> {
    let tasks = TaskSupervisor::new();
    let node = start_node(load_node_config(file)?, args, &stop, &tasks).await?;
    on_start(&tasks, vec![node.admin_address()]);
    let ended = wait_for_shutdown(&stop, &tasks).await;
    if ended.is_ok() {
        node.stop(STOP_TIMEOUT).await;
    }
    ended
}

/// Runs a router.
pub async fn run_router(args: ServeArgs) -> Result<(), ServeError> {
    serve_router(&args.config, prepare_process(&args.process)?, |_, _| {}).await
}

pub(crate) fn start_router(file: &Path, tasks: &TaskSupervisor) -> Result<Router, ServeError> {
    let config = RawConfig::read(file).and_then(bailiwick_router::RouterConfig::try_from);
    let config = config.map_err(|errors| ServeError::Config(errors.to_string()))?;
    Ok(Router::start(RouterResources::open(config, Some(crate::import::import_upload))?, tasks)?)
}

pub(crate) async fn serve_router(
    file: &Path,
    stop: CancellationToken,
    on_start: fn(&TaskSupervisor, Vec<SocketAddr>),
) -> Result<(), ServeError> {
    let tasks = TaskSupervisor::new();
    let router = start_router(file, &tasks)?;
    on_start(&tasks, vec![router.admin_address()]);
    let ended = wait_for_shutdown(&stop, &tasks).await;
    router.stop(STOP_TIMEOUT).await;
    ended
}

/// Waits for the end of a process with both roles. The router stops first, so that its last requests find the node.
pub(crate) async fn serve_node_and_router(
    node: Node,
    router: Router,
    stop: &CancellationToken,
    tasks: &TaskSupervisor,
) -> Result<(), ServeError> {
    let ended = wait_for_shutdown(stop, tasks).await;
    router.stop(STOP_TIMEOUT).await;
    ended?;
    node.stop(STOP_TIMEOUT).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use rustix::process::getrlimit;

    use super::*;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        args: ServeArgs,
    }

    #[test]
    fn a_process_with_keys_writes_no_core_dump_unless_asked() {
        let parse = |flags: &[&str]| {
            let arguments = ["node", "--config", "/nowhere/node.toml"].iter().chain(flags);
            Command::try_parse_from(arguments).unwrap().args.process
        };
        let before = getrlimit(Resource::Core);
        limit_core_dumps(&parse(&["--allow-core-dumps"]));
        assert_eq!(getrlimit(Resource::Core), before);
        limit_core_dumps(&parse(&[]));
        assert_eq!(getrlimit(Resource::Core).current, Some(0));
        #[cfg(target_os = "linux")]
        assert_eq!(
            rustix::process::dumpable_behavior().unwrap(),
            rustix::process::DumpableBehavior::NotDumpable
        );
    }
}
