//! A real cluster in a temporary folder, for evaluations.

use std::time::Duration;

use bailiwick_cli_client::dev::{DevTokenMinter, StateLayout};

use super::args::RunArgs;
use super::create_spinner;
use super::error::DevError;
use super::plan::{self, ClusterPlan};
use super::runtime::in_process::{self, InProcessCluster};
use super::runtime::wait;

/// The cluster stops within about this time.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// A running cluster without data, on free ports.
pub struct TempCluster {
    plan: ClusterPlan,
    tokens: DevTokenMinter,
    cluster: InProcessCluster,
    _dir: tempfile::TempDir,
}

impl TempCluster {
    /// Starts the nodes and routers of `bailiwick dev`, and waits until they are ready.
    ///
    /// # Errors
    /// [`DevError`].
    pub async fn start() -> Result<Self, DevError> {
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
            policy_wait: None,
            // An evaluation decides when to learn, and has the machine to itself.
            node_tables: "[learning]\nevery_hours = 0\nlists_share = 1.0\n",
        };
        let plan = plan::prepare_cluster(&layout, &args)?;
        let progress = create_spinner("starting nodes and routers");
        let cluster = in_process::start(&plan, None).await?;
        let tokens = DevTokenMinter::open(&layout)?;
        wait::wait_until_ready(&plan, &tokens, &progress).await?;
        progress.finish_and_clear();
        Ok(Self { plan, tokens, cluster, _dir: dir })
    }

    /// Returns the plan, with the address of every process.
    #[must_use]
    pub fn plan(&self) -> &ClusterPlan {
        &self.plan
    }

    /// Returns the minter of tokens that the cluster accepts.
    #[must_use]
    pub fn tokens(&self) -> &DevTokenMinter {
        &self.tokens
    }

    /// Stops the cluster and deletes its folder.
    pub async fn stop(self) {
        self.cluster.stop(STOP_TIMEOUT).await;
    }
}
