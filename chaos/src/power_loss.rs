//! Cuts the power of a whole cluster. All nodes lose it at one moment, and the disk forgets what was not synced.
//!
//! `kill -9` does not test durability, because the kernel keeps the pages. Here all nodes run in one process, on an
//! ext4 file system of their own. The process is halted, the file under the disk is copied, and the cluster starts
//! again on the copy. Each round continues with what the round before left. Every second cut comes right after such a
//! start: what a node has repaired must be on disk as well.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bailiwick_core::placement::DOMAIN_VOTERS_MAX;
use bailiwick_tests::catalog;
use bailiwick_tests::cluster::{Cluster, ClusterMode, ClusterStartError};
use bailiwick_tests::wait::eventually;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::time::sleep;

use crate::disk::LoopDisk;
use crate::report::ScenarioReport;
use crate::workload::{Workload, grant_consent, user_names};
use crate::write_history::WriteHistory;
use crate::{ChaosError, invariants};

/// Snapshots, purges, new log segments and rewrites are frequent, so that power cuts hit them.
const SETTINGS: [(&str, &str); 3] = [
    ("BAILIWICK_NODE_SNAPSHOT_EVERY", "200"),
    ("BAILIWICK_NODE_LOG_SEGMENT_BYTES", "262144"),
    ("BAILIWICK_NODE_STORAGE__REWRITE_HOURS", "0.0005"),
];
/// The time of writing before a power cut, in milliseconds. Before every second cut, no user writes.
const CUT_AFTER_MS: std::ops::Range<u64> = 100..2500;
const USER_COUNT: usize = 6;
/// With these, a drained node has groups to give away, and the others have room for them.
const MOVE_SETTINGS: [(&str, &str); 2] =
    [("BAILIWICK_DEV_NODES", "5"), ("BAILIWICK_DEV_GROUPS", "6")];
/// The time from the start of a move to the power cut, in milliseconds.
const CUT_IN_MOVE_MS: std::ops::Range<u64> = 0..400;
const MOVE_WAIT_MAX: Duration = Duration::from_secs(60);

/// The arguments of `bailiwick-chaos power`.
#[derive(Debug, Clone, clap::Args)]
pub struct PowerLossArgs {
    /// The number of power cuts.
    #[arg(long, default_value_t = 10)]
    pub cuts: u64,
    /// The seed of all random choices. The same seed cuts after the same times.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Give eu five nodes, and cut the power while groups move between them.
    #[arg(long)]
    pub moves: bool,
    /// The size of the disk in MiB. Its file is sparse.
    #[arg(long, default_value_t = 2048)]
    pub disk_mib: u32,
    /// The folder for the disk's file. Default: a temporary folder.
    #[arg(long)]
    pub folder: Option<PathBuf>,
}

/// Cuts the power again and again.
///
/// # Errors
/// [`ChaosError`] if no disk or cluster can be made. A lost acknowledgment is not an error but a violation in the
/// report.
pub async fn run(args: &PowerLossArgs) -> Result<ScenarioReport, ChaosError> {
    run_with_env(args, &[]).await
}

/// As [`run`], with more environment variables for the cluster.
pub(crate) async fn run_with_env(
    args: &PowerLossArgs,
    more_settings: &[(&str, &str)],
) -> Result<ScenarioReport, ChaosError> {
    let scratch = tempfile::tempdir()?;
    let folder = args.folder.clone().unwrap_or_else(|| scratch.path().to_owned());
    let mut disk = LoopDisk::new(&folder, args.disk_mib)?;
    let binary = std::env::current_exe()?;
    let state = disk.mount_point().join("state");
    let mut settings = [&SETTINGS, more_settings].concat();
    if args.moves {
        settings.extend(MOVE_SETTINGS);
    }
    let mode = ClusterMode::SingleProcess;
    let history = Arc::new(WriteHistory::default());
    let users = user_names(USER_COUNT);
    let mut rng = ChaCha8Rng::seed_from_u64(args.seed);
    let mut run = ScenarioReport::new("power", args.seed);
    let mut cluster = Cluster::start_with_state(&binary, mode, &state, &settings);
    catalog::load(&cluster).await;
    grant_consent(&cluster, &users).await;
    for round in 0..args.cuts {
        let workload = Workload::new(Arc::clone(&history));
        let is_second_start = round % 2 == 1 && !args.moves;
        let writing = async {
            if !is_second_start {
                workload.run(&cluster, &users, round).await;
            }
        };
        let cut_after = if is_second_start { 0 } else { rng.random_range(CUT_AFTER_MS) };
        let cutting = async {
            sleep(Duration::from_millis(cut_after)).await;
            if args.moves {
                begin_move(&binary, &cluster, round).await;
                sleep(Duration::from_millis(rng.random_range(CUT_IN_MOVE_MS))).await;
            }
            cluster.halt_all().await;
            // The halted cluster acknowledges nothing more, so the copy is up to date.
            let cut = disk.capture_power_cut();
            workload.stop();
            cluster.kill_all().await;
            cut
        };
        let ((), cut) = tokio::join!(writing, cutting);
        drop(cluster);
        disk.restore(cut?)?;
        let began = Instant::now();
        let entries = history.lock_entries().clone();
        cluster = match Cluster::try_start_with_state(&binary, mode, &state, &settings) {
            Ok(cluster) => cluster,
            // A node refuses to start if its log lacks what it had synced.
            Err(ClusterStartError(log)) => {
                let cause = log.lines().last().unwrap_or_default();
                let found = vec![format!("no start after the power cut: {cause}")];
                run.record_fault(round, entries.operation_count(), found);
                return Ok(run);
            }
        };
        run.record_heal_time(began.elapsed());
        let found = invariants::check(&cluster, &entries).await;
        run.record_fault(round, entries.operation_count(), found);
        if run.violation_count() > 0 {
            // A lost write is missing in every later round too.
            break;
        }
    }
    cluster.halt_all().await;
    cluster.kill_all().await;
    Ok(run)
}

/// Drains a node of `eu`, or lets the one of the round before work again. Returns once a group has a fourth member.
async fn begin_move(binary: &Path, cluster: &Cluster, round: u64) {
    let nodes = cluster.node_names_in("eu");
    let node = nodes.iter().cycle().nth(usize::try_from(round / 2).unwrap_or_default());
    let mut order = tokio::process::Command::new(binary);
    order.args(["cluster", "drain", "--domain", "eu"]).args(node);
    order.args((round % 2 == 1).then_some("--undo")).arg("--dir").arg(cluster.state_dir());
    let running = order.stdout(Stdio::null()).spawn();
    eventually("a group moves", MOVE_WAIT_MAX, || async {
        let groups = cluster.status("eu").await?.groups;
        let mut groups = groups.iter().filter(|group| group.group.starts_with("users-eu-"));
        let is_moving = groups.any(|group| group.members.len() > DOMAIN_VOTERS_MAX);
        is_moving.ok_or("none does".to_owned())
    })
    .await;
    // The command must not hold the disk when its power is cut.
    if let Ok(mut command) = running {
        let _ = command.kill().await;
    }
}
