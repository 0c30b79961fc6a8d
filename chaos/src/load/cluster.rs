//! A cluster whose processes share one core, so that its capacity is easy to reach.

use std::fs;
use std::path::Path;
use std::process::Command;

use bailiwick_tests::catalog;
use bailiwick_tests::cluster::{Cluster, ClusterMode};
use bailiwick_tests::person::TestUser;
use tempfile::TempDir;

use crate::ChaosError;
use crate::report::ScenarioReport;
use crate::workload::grant_consent;

const USER: &str = "crowd";
/// A second user, whose events do not change the slates of the first.
const WRITER: &str = "writer";

/// A cluster with items, and with two users who have consented.
pub(super) struct PinnedCluster {
    cluster: Cluster,
    processes: Vec<String>,
    _state: TempDir,
}

impl PinnedCluster {
    /// Starts the cluster, and notes in `report` which cores it has.
    pub(super) async fn start(report: &mut ScenarioReport) -> Result<Self, ChaosError> {
        let state = tempfile::tempdir()?;
        let binary = std::env::current_exe()?;
        let path = state.path().join("state");
        // As on a machine with one core.
        let settings = [("TOKIO_WORKER_THREADS", "1")];
        let cluster =
            Cluster::start_with_state(&binary, ClusterMode::ManyProcesses, &path, &settings);
        catalog::load(&cluster).await;
        grant_consent(&cluster, &[USER, WRITER].map(str::to_owned)).await;
        let processes = list_pids(&cluster.state_dir());
        report.notes.push(pin_to_cores(&processes));
        Ok(Self { cluster, processes, _state: state })
    }

    pub(super) fn user(&self) -> TestUser<'_> {
        TestUser::new(&self.cluster, USER, "EU-DE")
    }

    pub(super) fn writer(&self) -> TestUser<'_> {
        TestUser::new(&self.cluster, WRITER, "EU-DE")
    }

    /// Returns the resident memory of all processes, in bytes.
    pub(super) fn sum_resident_bytes(&self) -> u64 {
        let resident = |pid: &String| -> Option<u64> {
            let status = fs::read_to_string(Path::new("/proc").join(pid).join("status")).ok()?;
            let line = status.lines().find(|line| line.starts_with("VmRSS:"))?;
            line.split_whitespace().nth(1)?.parse::<u64>().ok().map(|kib| kib << 10)
        };
        self.processes.iter().filter_map(resident).sum()
    }
}

/// Returns the process ids of all nodes and routers of a cluster.
fn list_pids(dir: &Path) -> Vec<String> {
    let folders = ["nodes", "routers"].map(|kind| fs::read_dir(dir.join(kind)));
    let folders = folders.into_iter().flatten().flatten().flatten();
    let pids = folders.filter_map(|entry| fs::read_to_string(entry.path().join("pid")).ok());
    pids.map(|pid| pid.trim().to_owned()).collect()
}

/// Gives the cluster one core and the load generator another, so that they don't compete.
fn pin_to_cores(processes: &[String]) -> String {
    let own = std::process::id().to_string();
    let moved = |core: &str, pid: &String| {
        let done = Command::new("taskset").args(["-acp", core, pid]).output();
        done.is_ok_and(|output| output.status.success())
    };
    // On machines of their own, a packet for the router would not interrupt a node. Batch processes take turns instead.
    for pid in processes {
        let _ = Command::new("chrt").args(["--all-tasks", "--batch", "--pid", "0", pid]).output();
    }
    if processes.iter().all(|pid| moved("0", pid)) && moved("1", &own) {
        "the cluster has one core, the load generator another".to_owned()
    } else {
        "the load generator and the cluster share their cores".to_owned()
    }
}
