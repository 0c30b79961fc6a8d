//! Runs each node and router as its own process.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use tokio::process::{Child, Command};
use tokio::time::sleep;

use crate::dev::error::DevError;
use crate::dev::netns::Netns;
use crate::dev::plan::{ClusterPlan, DOMAINS, DomainPlan};

const WORKERS_ENV_VAR: &str = "TOKIO_WORKER_THREADS";
/// The pause before a process that ended by itself is started again.
const RESTART_DELAY: Duration = Duration::from_millis(500);

pub(in crate::dev) struct ChildProcesses {
    binary: PathBuf,
    no_restart: bool,
    tasks: TaskSupervisor,
    /// The children of `tasks` that run each domain's nodes, by domain.
    node_tasks: BTreeMap<String, TaskSupervisor>,
}

/// A process to run.
#[derive(Clone)]
struct ProcessSpec {
    subcommand: &'static str,
    config: PathBuf,
    dir: PathBuf,
    netns: Option<Netns>,
}

pub(in crate::dev) fn start(
    plan: &ClusterPlan,
    no_restart: bool,
) -> Result<ChildProcesses, DevError> {
    let binary =
        std::env::current_exe().map_err(DevError::io_error("find", Path::new("this program")))?;
    let mut processes = ChildProcesses {
        binary,
        no_restart,
        tasks: TaskSupervisor::new(),
        node_tasks: BTreeMap::new(),
    };
    for domain in &plan.domains {
        processes.start_nodes(domain)?;
    }
    let routers = plan.routers().map(|r| ProcessSpec {
        subcommand: "router",
        config: r.config.clone(),
        dir: r.dir.clone(),
        netns: r.netns.clone(),
    });
    start_processes(&processes.binary, routers, no_restart, &processes.tasks)?;
    Ok(processes)
}

fn start_processes(
    binary: &Path,
    jobs: impl Iterator<Item = ProcessSpec>,
    no_restart: bool,
    tasks: &TaskSupervisor,
) -> Result<(), DevError> {
    for job in jobs {
        let child = spawn_process(binary, &job)?;
        let name = job.dir.display().to_string();
        let stop = tasks.cancellation_token();
        tasks.spawn(name, supervise_process(binary.to_owned(), job, child, stop, no_restart));
    }
    Ok(())
}

/// Gives each process the cores of one domain. With a worker for every core, idle workers mostly wake each other.
fn choose_worker_count() -> String {
    std::env::var(WORKERS_ENV_VAR).unwrap_or_else(|_| {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        cores.div_ceil(DOMAINS.len()).to_string()
    })
}

/// Starts a process that stops when its standard input closes, and is killed if its handle is dropped. So it can't
/// outlive this program.
fn spawn_process(binary: &Path, job: &ProcessSpec) -> Result<Child, DevError> {
    let log = job.dir.join("log.txt");
    let out = File::options().create(true).append(true).open(&log);
    let out = out.map_err(DevError::io_error("open", &log))?;
    let err = out.try_clone().map_err(DevError::io_error("open", &log))?;
    let child = Command::from(Netns::build_command(job.netns.as_ref(), binary))
        .arg(job.subcommand)
        .arg("--config")
        .arg(&job.config)
        .arg("--with-parent")
        .env(WORKERS_ENV_VAR, choose_worker_count())
        .stdin(Stdio::piped())
        .stdout(out)
        .stderr(err)
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .map_err(DevError::io_error("start", binary))?;
    let pid = job.dir.join("pid");
    let id = child.id().unwrap_or_default().to_string();
    fs::write(&pid, id).map_err(DevError::io_error("write", &pid))?;
    Ok(child)
}

async fn supervise_process(
    binary: PathBuf,
    job: ProcessSpec,
    mut child: Child,
    stop: tokio_util::sync::CancellationToken,
    no_restart: bool,
) {
    loop {
        // `wait` closes the child's standard input, which would stop the child. So this task keeps the input open.
        let input = child.stdin.take();
        tokio::select! {
            ended = child.wait() => {
                tracing::warn!(job = %job.dir.display(), ?ended, "a process ended");
            }
            () = stop.cancelled() => {
                drop(input);
                let _ = child.wait().await;
                return;
            }
        }
        if no_restart {
            stop.cancelled().await;
            return;
        }
        tokio::select! {
            () = sleep(RESTART_DELAY) => {}
            () = stop.cancelled() => return,
        }
        match spawn_process(&binary, &job) {
            Ok(next) => child = next,
            Err(error) => {
                tracing::error!(%error, "a process can't be started again");
                return;
            }
        }
    }
}

/// Stops the processes of `tasks`. Those that still run after `grace` are killed.
async fn stop_processes(tasks: &TaskSupervisor, grace: Duration) {
    for process in tasks.shutdown(grace).await {
        tracing::warn!(%process, "a process did not stop in time and was killed");
    }
}

impl ChildProcesses {
    pub(super) fn start_nodes(&mut self, domain: &DomainPlan) -> Result<(), DevError> {
        let nodes = domain.nodes.iter().map(|node| ProcessSpec {
            subcommand: "node",
            config: node.config.clone(),
            dir: node.dir.clone(),
            netns: node.netns.clone(),
        });
        let tasks = self.tasks.child(&domain.router.domain);
        start_processes(&self.binary, nodes, self.no_restart, &tasks)?;
        self.node_tasks.insert(domain.router.domain.clone(), tasks);
        Ok(())
    }

    pub(super) async fn stop_nodes(&mut self, domain: &DomainPlan, grace: Duration) {
        if let Some(tasks) = self.node_tasks.remove(&domain.router.domain) {
            stop_processes(&tasks, grace).await;
        }
    }

    pub(super) async fn stop(self, grace: Duration) {
        stop_processes(&self.tasks, grace).await;
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    /// Returns whether a process runs. One that ended has no command line.
    fn is_running(id: &str) -> bool {
        fs::read(format!("/proc/{id}/cmdline")).is_ok_and(|command| !command.is_empty())
    }

    async fn wait_until_running(id: &str, expected: bool) {
        for _ in 0..200 {
            if is_running(id) == expected {
                return;
            }
            sleep(Duration::from_millis(50)).await;
        }
        panic!("process {id} runs: {}", !expected);
    }

    #[tokio::test]
    async fn a_process_that_does_not_stop_is_killed() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path().to_owned();
        let script = dir.join("stubborn.sh");
        fs::write(&script, "exec sleep 60").unwrap();
        let subcommand = script.display().to_string().leak();
        let job = ProcessSpec { subcommand, config: dir.clone(), dir, netns: None };
        let jobs = std::iter::once(job);
        let tasks = TaskSupervisor::new();
        start_processes(Path::new("/bin/sh"), jobs, false, &tasks).unwrap();
        let id = fs::read_to_string(folder.path().join("pid")).unwrap();
        wait_until_running(&id, true).await;
        stop_processes(&tasks, Duration::from_millis(50)).await;
        wait_until_running(&id, false).await;
    }
}
