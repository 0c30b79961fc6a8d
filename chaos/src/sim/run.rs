//! One simulated run. A cluster starts, users act while faults happen, the cluster heals, and all promises are
//! checked. Last, nodes are reborn from snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cpu_time::ProcessTime;
use futures::future::{OptionFuture, join, join4};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

use super::checks::{
    ACKNOWLEDGED_LAW, ANY_ROUTER_IS_ENTRY, edges, erased, events, linearizable, pinned,
};
use super::faults::{DAYS_MAX, FaultInjector, normal_link_faults};
use super::observe::{GroupObserver, PromiseViolation};
use super::scale::measure_cluster;
use super::scenario::Scenario;
use super::shop::{Shop, ShopTask};
use super::shop_host::SimShopHost;
use super::staff::SimStaff;
use super::travelers::check_traveler;
use super::{SimError, entropy, twins};
use crate::sim::checks::recovers;
use crate::sim::clients::{
    CONSENT_CHANGER, CONSENTING_USERS, INTEREST_USERS, REWRITTEN_ITEMS, SimWorkload,
};
use crate::sim::cluster::{ROUTERS, SimCluster};

/// After its first start, the cluster must be healthy within this time.
const START_TIME_MAX: Duration = Duration::from_secs(60);
/// A run that takes longer, by its own clock, hangs.
const RUN_TIME_MAX: Duration = Duration::from_secs(600);
/// Users act for this long after the last fault, and in a run without faults.
const LOAD_AFTER_FAULTS: Duration = Duration::from_millis(1500);
/// Data about a user may be one second old when it is read. After this pause it is up to date.
const READ_STALENESS_MAX: Duration = Duration::from_millis(1500);

/// The outcome of a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SimOutcome {
    pub scenario: String,
    /// The seed of all random choices.
    pub seed: u64,
    /// The number of injected faults.
    pub faults: u64,
    /// The number of acknowledgments, answers and operations that were checked.
    pub operations: u64,
    /// The statuses of the shop's final answers, by the name of their route.
    pub statuses: BTreeMap<String, BTreeSet<u16>>,
    /// The broken promises: name and description.
    pub violations: Vec<(String, String)>,
    /// The time from the end of the last fault until the cluster was healthy, in seconds.
    pub heal_s: f64,
    /// The duration of the run by its own clock, in seconds.
    pub virtual_s: f64,
    /// The number of bytes sent.
    pub bytes: u64,
    /// The measurements of the scenario, in words.
    pub figures: Vec<String>,
    /// The digest of the trace.
    pub trace: String,
    /// The processor time of the run, in seconds. It is that of the whole process, which simulates this run alone.
    pub cpu_s: f64,
}

/// Runs one seed on its own thread, whose randomness comes from the seed. Also returns the trace.
///
/// # Errors
/// [`SimError`] if the cluster can't be created, or if the simulation panics.
pub fn run(scenario: Scenario, seed: u64) -> Result<(SimOutcome, String), SimError> {
    if scenario.has_twins() {
        return twins::run(scenario, seed);
    }
    run_on_seeded_thread(seed, async move |root| run_simulation(scenario, seed, root).await)
}

/// Runs `simulate` with a paused clock and an empty folder.
pub(super) fn run_on_seeded_thread<T: Send + 'static>(
    seed: u64,
    simulate: impl AsyncFnOnce(&Path) -> Result<T, SimError> + Send + 'static,
) -> Result<T, SimError> {
    // On the seeded thread, all simulations would draw the same names. A name that is taken would then use up
    // randomness, and change the run.
    let scratch = create_scratch_dir()?;
    let root = scratch.path().to_owned();
    let thread = std::thread::Builder::new().name("simulation".to_owned()).spawn(move || {
        entropy::seed_thread(seed);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()?;
        runtime.block_on(simulate(&root))
    })?;
    thread.join().map_err(|_| SimError::Component("the simulation panicked".to_owned()))?
}

/// Creates a scratch folder, in memory if `/dev/shm` exists.
fn create_scratch_dir() -> std::io::Result<tempfile::TempDir> {
    let memory = Path::new("/dev/shm");
    if memory.is_dir() { tempfile::tempdir_in(memory) } else { tempfile::tempdir() }
}

async fn run_simulation(
    scenario: Scenario,
    seed: u64,
    root: &Path,
) -> Result<(SimOutcome, String), SimError> {
    let began = Instant::now();
    let mut cluster = SimCluster::new(seed, scenario, root)?;
    let observer = GroupObserver::new(cluster.trace.clone());
    let mut faults = FaultInjector::new(scenario, seed, observer.clone());
    let shop = Shop::new(SimShopHost::new(&cluster), seed);
    let checked = match scenario {
        Scenario::DaysOfTwo | Scenario::DaysOfThree => {
            let playing = play_days(&mut cluster, &observer, &mut faults);
            timeout(RUN_TIME_MAX * 2 + DAYS_MAX, playing).await
        }
        Scenario::HundredNodes => {
            let measured = timeout(RUN_TIME_MAX, measure_cluster(&mut cluster, &observer)).await;
            measured.map(|it| it.map(|figures| CheckResult { figures, ..CheckResult::default() }))
        }
        _ => {
            timeout(RUN_TIME_MAX, play_scenario(&mut cluster, &shop, &observer, &mut faults)).await
        }
    };
    let late = || Err(SimError::Component(format!("it hangs after {} s", RUN_TIME_MAX.as_secs())));
    let checked = checked.unwrap_or_else(|_| late());
    let CheckResult { mut found, operations, heal, figures } = checked.unwrap_or_else(|error| {
        let message = format!("{error}\n{}", cluster.trace.last_lines());
        CheckResult { found: vec![("comes to its end", message)], ..CheckResult::default() }
    });
    found.extend(shop.list_wrong_refusals().into_iter().chain(observer.violations()));
    found.extend(cluster.routers.values().filter_map(|router| router.find_internal_error()));
    let (frames, bytes, digest) = cluster.leak_detector.summarize_traffic();
    cluster.trace.add_line(format_args!("{frames} frames, {bytes} bytes, digest {digest}"));
    for (name, message) in &found {
        cluster.trace.add_line(format_args!("VIOLATION {name}: {message}"));
    }
    let outcome = SimOutcome {
        scenario: scenario.name().to_owned(),
        seed,
        faults: faults.count,
        operations,
        statuses: shop.list_statuses(),
        violations: found.into_iter().map(|(name, message)| (name.to_owned(), message)).collect(),
        heal_s: heal.as_secs_f64(),
        virtual_s: began.elapsed().as_secs_f64(),
        bytes,
        figures,
        trace: cluster.trace.digest(),
        cpu_s: ProcessTime::now().as_duration().as_secs_f64(),
    };
    Ok((outcome, cluster.trace.text()))
}

#[derive(Default)]
struct CheckResult {
    found: Vec<PromiseViolation>,
    operations: u64,
    heal: Duration,
    figures: Vec<String>,
}

/// Starts all nodes, and loads the items and users of the workload.
async fn start_cluster(
    cluster: &mut SimCluster,
    observer: &GroupObserver,
) -> Result<SimWorkload, SimError> {
    cluster.links.set_link_faults(normal_link_faults());
    cluster.draw_distances()?;
    let names: Vec<_> = cluster.nodes.keys().cloned().collect();
    for name in &names {
        cluster.start_node(name, observer).await?;
    }
    let users: Vec<&str> =
        CONSENTING_USERS.iter().chain([&CONSENT_CHANGER]).chain(&INTEREST_USERS).copied().collect();
    pinned::watch_user_keys(cluster, &users, "eu")?;
    wait_until_healthy(cluster).await?;
    cluster.trace.add_line("BEGAN");
    let workload = SimWorkload::new(cluster)?;
    workload.load_initial_data().await;
    cluster.trace.add_line("SETTLED");
    Ok(workload)
}

async fn play_days(
    cluster: &mut SimCluster,
    observer: &GroupObserver,
    faults: &mut FaultInjector,
) -> Result<CheckResult, SimError> {
    let workload = start_cluster(cluster, observer).await?;
    faults.cut_for_days(cluster).await?;
    faults.restart_crashed(cluster).await?;
    let found = pinned::check(cluster, &workload.ledger.lock_entries());
    Ok(CheckResult { found, ..CheckResult::default() })
}

async fn play_scenario(
    cluster: &mut SimCluster,
    shop: &Shop<SimShopHost>,
    observer: &GroupObserver,
    faults: &mut FaultInjector,
) -> Result<CheckResult, SimError> {
    let workload = start_cluster(cluster, observer).await?;
    let acting = workload.clone();
    let is_stopped = AtomicBool::new(false);
    let scenario = faults.scenario();
    let staff = match scenario {
        Scenario::Law | Scenario::Alone => Some(SimStaff::new(cluster).await?),
        _ => None,
    };
    let governing =
        OptionFuture::from(staff.as_ref().map(|staff| staff.run(scenario, &is_stopped)));
    // An attack must change nothing in `control`, so staff wait for its end.
    let (early_staff, late_staff) = match faults.scenario() {
        Scenario::Authority => (&[][..], &ShopTask::OF_STAFF[..]),
        _ => (&ShopTask::OF_STAFF[..], &[][..]),
    };
    let selling = join(shop.run(&ShopTask::OF_APPS, 1), shop.run(early_staff, 1));
    let wrong = async {
        let injected = faults.run(cluster).await;
        sleep(LOAD_AFTER_FAULTS).await;
        workload.stop();
        shop.close();
        is_stopped.store(true, Ordering::Relaxed);
        injected
    };
    let (injected, (), governed, _) =
        join4(wrong, acting.run_until_stopped(), governing, selling).await;
    injected?;
    shop.run(late_staff, 1).await;
    match governed {
        Some(Ok(answers)) => {
            cluster.trace.add_line(format_args!("{answers} answers under a new law"))
        }
        Some(Err(message)) => observer.record_violation(ACKNOWLEDGED_LAW, message),
        None => {}
    }
    faults.restart_crashed(cluster).await?;
    cluster.trace.add_line("HEALING");
    let mut checked = check_promises(cluster, &workload, faults.scenario()).await;
    checked.found.extend(check_traveler(cluster).await?);
    checked.found.extend(end_with_rebirth(cluster, shop, faults).await?);
    if let Err(message) = edges::check(cluster, scenario).await {
        checked.found.push((ANY_ROUTER_IS_ENTRY, message));
    }
    checked.found.extend(pinned::check(cluster, &workload.ledger.lock_entries()));
    Ok(checked)
}

/// Returns the shop's writes that the faults or the rebirth have lost.
async fn end_with_rebirth(
    cluster: &mut SimCluster,
    shop: &Shop<SimShopHost>,
    faults: &mut FaultInjector,
) -> Result<Vec<PromiseViolation>, SimError> {
    pinned::inspect_disks(cluster);
    cluster.trace.add_line("REBIRTH");
    faults.rebirth_nodes(cluster).await?;
    cluster.trace.add_line("REBORN");
    faults.restart_crashed(cluster).await?;
    Ok(shop.find_lost_writes().await)
}

pub(super) async fn wait_until_healthy(cluster: &SimCluster) -> Result<(), SimError> {
    let began = Instant::now();
    loop {
        let mut missing = recovers::find_unhealthy(cluster);
        let cores = cluster.nodes.values().filter_map(|node| node.core());
        missing.extend(cores.flat_map(|core| core.services().cluster.unready_reasons()));
        if missing.is_empty() {
            return Ok(());
        }
        if began.elapsed() > START_TIME_MAX {
            return Err(SimError::Component(format!("it does not begin: {}", missing.join("; "))));
        }
        sleep(Duration::from_millis(50)).await;
    }
}

/// Checks all promises after the last fault.
async fn check_promises(
    cluster: &SimCluster,
    workload: &SimWorkload,
    scenario: Scenario,
) -> CheckResult {
    let (mut found, heal) = match recovers::check(cluster).await {
        Ok(took) => (Vec::new(), took),
        Err(missing) => (vec![("heals", missing)], recovers::RECOVERY_TIME_MAX),
    };
    cluster.trace.add_line("HEALED");
    sleep(READ_STALENESS_MAX).await;
    let entries = workload.ledger.lock_entries().clone();
    // An upgrade may end with a member of the first release, and then nothing expires.
    found.extend(events::check(workload, &entries, scenario != Scenario::Upgrade).await);
    // By the rules of the first release, a second erasure forgets what the first one took.
    if scenario != Scenario::Upgrade {
        found.extend(erased::check(workload).await);
    }
    found.extend(read_all_registers(workload).await);
    let histories = workload.histories.to_map();
    let wrong = linearizable::check(&histories);
    found.extend(wrong.into_iter().map(|message| ("histories are linearizable", message)));
    for (promise, message) in &entries.broken_promises {
        found.push((*promise, format!("{promise}: {message}")));
    }
    let operations =
        entries.operation_count() + histories.values().map(|h| h.len() as u64).sum::<u64>();
    CheckResult { found, operations, heal, figures: Vec::new() }
}

/// Reads every register a last time, items at every router. Returns those that can't be read.
async fn read_all_registers(workload: &SimWorkload) -> Vec<PromiseViolation> {
    let mut found = Vec::new();
    for user in INTEREST_USERS {
        if !workload.read_interest(user).await {
            found.push(("heals", format!("{user}: interests can't be read")));
        }
    }
    for item in REWRITTEN_ITEMS {
        for (_, at, _) in ROUTERS {
            if !workload.read_item(item, at).await {
                found.push(("heals", format!("{item} can't be read at {at}")));
            }
        }
    }
    found
}
