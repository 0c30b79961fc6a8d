//! A real cluster in a temporary folder, for evaluations and self-tests.

use std::time::Duration;

use bailiwick_cli_client::dev::{DevTokenMinter, StateLayout};

use super::args::RunArgs;
use super::create_spinner;
use super::error::DevError;
use super::plan::{self, ClusterPlan};
use super::runtime::{ClusterMembers, in_process, processes, wait};

/// The cluster stops within about this time.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// A running cluster without data, on free ports.
pub struct TempCluster {
    plan: ClusterPlan,
    tokens: DevTokenMinter,
    layout: StateLayout,
    members: ClusterMembers,
    _dir: tempfile::TempDir,
}

impl TempCluster {
    /// Starts the nodes and routers of `bailiwick dev`, and waits until they are ready.
    pub async fn start() -> Result<Self, DevError> {
        let start = async |plan: &ClusterPlan| {
            in_process::start(plan, None, None).await.map(ClusterMembers::InProcess)
        };
        Self::start_with(start).await
    }

    /// Does the same with a process for each node and router.
    pub async fn start_processes() -> Result<Self, DevError> {
        let start = async |plan: &ClusterPlan| {
            processes::start(plan, false).map(ClusterMembers::ChildProcesses)
        };
        Self::start_with(start).await
    }

    async fn start_with(
        start: impl AsyncFnOnce(&ClusterPlan) -> Result<ClusterMembers, DevError>,
    ) -> Result<Self, DevError> {
        let made = tempfile::Builder::new().prefix("bailiwick-").tempdir();
        let dir = made.map_err(DevError::io_error("create a folder in", &std::env::temp_dir()))?;
        let layout = StateLayout::new(&dir.path().join("state"));
        let args = RunArgs {
            backup: None,
            restore: None,
            dir: dir.path().join("state"),
            fresh: false,
            processes: false,
            nodes: 3,
            groups: 2,
            no_restart: false,
            places: Vec::new(),
            base_port: 0,
            data: None,
            path: None,
            people: 0,
            issuer: None,
            audience: None,
            scopes: Vec::new(),
            policy_wait: None,
            // An evaluation decides when to learn, and has the machine to itself.
            node_tables: "[learning]\nevery_hours = 0\nlists_share = 1.0\n",
        };
        let plan = plan::prepare_cluster(&layout, &args)?;
        let progress = create_spinner("starting nodes and routers");
        let members = start(&plan).await?;
        let tokens = DevTokenMinter::open(&layout)?;
        wait::wait_until_ready(&plan, &tokens, &progress).await?;
        progress.finish_and_clear();
        Ok(Self { plan, tokens, layout, members, _dir: dir })
    }

    /// Returns the plan, with the address of every process.
    pub fn plan(&self) -> &ClusterPlan {
        &self.plan
    }

    /// Returns the folder of the cluster's state.
    pub fn layout(&self) -> &StateLayout {
        &self.layout
    }

    /// Returns the minter of tokens that the cluster accepts.
    pub fn tokens(&self) -> &DevTokenMinter {
        &self.tokens
    }

    /// Stops the cluster and deletes its folder.
    pub async fn stop(self) {
        self.members.stop(STOP_TIMEOUT).await;
    }
}
