//! Injects faults into real processes under load. Nodes are killed, halted and wiped, disks fill up, and domains are
//! cut off or lost.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bailiwick_tests::catalog;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::time::sleep;

use crate::fault::{ClusterFault, FaultTarget, start_cluster};
use crate::netns::NetworkNamespaces;
use crate::report::ScenarioReport;
use crate::workload::{Workload, grant_consent, user_names};
use crate::write_history::WriteHistory;
use crate::{ChaosError, invariants};

const USER_COUNT: usize = 6;
/// The duration of a fault, in milliseconds.
const FAULT_DURATION_MS: std::ops::Range<u64> = 200..3000;
/// The load continues for this long after the cluster has healed.
const LOAD_AFTER_HEAL: Duration = Duration::from_millis(500);

/// The arguments of `bailiwick-chaos live`.
#[derive(Debug, Clone, clap::Args)]
pub struct ProcessFaultArgs {
    /// The number of faults.
    #[arg(long, default_value_t = 20)]
    pub faults: u64,
    /// The seed of all random choices.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Inject only this fault.
    #[arg(long, value_enum)]
    pub only: Option<ClusterFault>,
    /// Let each fault last this many seconds, instead of a random time below three.
    #[arg(long)]
    pub seconds: Option<u64>,
    /// Run everything on loopback, even if network namespaces can be made.
    #[arg(long)]
    pub loopback: bool,
}

/// Injects one fault after the other. The load runs before, during and after each fault, and then all promises are
/// checked. With `namespaces`, each domain has its own network namespace, and links can be bad or cut.
///
/// # Errors
/// [`ChaosError`] if no cluster can be started, or if the only fault needs namespaces and there are none.
pub async fn run(
    args: &ProcessFaultArgs,
    namespaces: Option<&NetworkNamespaces>,
) -> Result<ScenarioReport, ChaosError> {
    run_with_env(args, namespaces, &[]).await
}

/// As [`run`], with environment variables for the cluster.
pub(crate) async fn run_with_env(
    args: &ProcessFaultArgs,
    namespaces: Option<&NetworkNamespaces>,
    settings: &[(&str, &str)],
) -> Result<ScenarioReport, ChaosError> {
    let faults = args
        .only
        .map_or_else(|| ClusterFault::list_available(namespaces.is_some()), |only| vec![only]);
    if namespaces.is_none() && faults.iter().any(|fault| fault.needs_namespaces()) {
        return Err(ChaosError::NeedsNamespaces);
    }
    let state = tempfile::tempdir()?;
    let cluster = start_cluster(namespaces, &state.path().join("state"), settings)?;
    let target = FaultTarget { cluster: &cluster, namespaces };
    let history = Arc::new(WriteHistory::default());
    let users = user_names(USER_COUNT);
    let mut rng = ChaCha8Rng::seed_from_u64(args.seed);
    let mut run = ScenarioReport::new("live", args.seed);
    let mut times: BTreeMap<ClusterFault, u64> = BTreeMap::new();
    catalog::load(&cluster).await;
    grant_consent(&cluster, &users).await;
    for round in 0..args.faults {
        let fault = faults.choose(&mut rng).copied().unwrap_or(ClusterFault::Kill);
        let drawn = Duration::from_millis(rng.random_range(FAULT_DURATION_MS));
        let duration = args.seconds.map_or(drawn, Duration::from_secs);
        let workload = Workload::new(Arc::clone(&history));
        let working = workload.run(&cluster, &users, round);
        let injecting = async {
            target.inject(fault, duration, &mut rng).await;
            let began = Instant::now();
            target.heal().await;
            let took = began.elapsed();
            sleep(LOAD_AFTER_HEAL).await;
            workload.stop();
            took
        };
        let ((), healed) = tokio::join!(working, injecting);
        run.record_heal_time(healed);
        *times.entry(fault).or_default() += 1;
        let entries = history.lock_entries().clone();
        let found = invariants::check(&cluster, &entries).await;
        eprint!("{fault:?} for {} ms; ", duration.as_millis());
        run.record_fault(round, entries.operation_count(), found);
        if run.violation_count() > 0 {
            // The state helps to find the cause.
            run.notes.push(format!("the state is kept in {}", state.keep().display()));
            break;
        }
    }
    run.notes.push(format!("faults: {times:?}"));
    run.notes.extend(history.lock_entries().summarize());
    Ok(run)
}
