//! A simulated node. It runs the product's own code on a simulated disk, clock and network. Its applied state is in a
//! folder in memory.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use axum::Extension;
use bailiwick_base::TaskSupervisor;
use bailiwick_core::ids::{NodeName, UnixMillis};
use bailiwick_node::backup::{BackupSettings, restore_node_as};
use bailiwick_node::environment::{Environment, LogDriver};
use bailiwick_node::start::{NodeCore, StartError};
use bailiwick_proto::edge::RestoreOrder;
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::blocking::{BlockingExecutor, GroupOpenError};
use bailiwick_raft::store::data_dir::DataDirError;
use bailiwick_raft::store::log_reserve::LogReserve;
use bailiwick_raft::types::LogVersion;
use bailiwick_raft::wal::{FileSystem as _, LogError};
use bailiwick_testkit::disk::SimDisk;
use bailiwick_testnode::NodePlan;
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tonic::service::Routes;
use tonic::transport::Server;

use super::SimError;
use super::entropy::{self, SeededEntropy};
use super::wire::{Listener, SimLinks};

/// The time when a simulation begins: 1 July 2026, seven seconds before midnight. So the day changes during the faults.
pub const BEGIN_MS: i64 = 1_782_950_393_000;
/// The number of routers' connections that may wait to be accepted.
const CONNECTION_BACKLOG: usize = 64;
/// The time that a healthy disk takes for a batch, in microseconds.
const DISK_LATENCY_US: std::ops::Range<u64> = 100..3_000;
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(1);
/// The pause between two attempts to open a data directory that the node's previous run still holds.
const RETRY: Duration = Duration::from_millis(20);
const RETRIES: usize = 300;
/// The same pause in real time.
const REAL_RETRY: Duration = Duration::from_millis(2);
/// After this many attempts, the folder is taken from the previous run. A Raft that has failed never releases it, and
/// in a simulation no process ends that would.
const TAKE_OVER_RETRY: usize = 250;

/// Returns the time of a right clock, in a simulation that started at `began`.
pub(super) fn read_clock(began: Instant) -> UnixMillis {
    UnixMillis(BEGIN_MS).plus_ms(i64::try_from(began.elapsed().as_millis()).unwrap_or_default())
}

/// The data that a node loses when its power fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataLoss {
    /// The applied state stays as it was.
    Nothing,
    /// The applied state is lost. The node rebuilds it from snapshot and log.
    AppliedState,
    /// Everything is lost, even the node's identity. It comes back as a new member.
    Everything,
}

/// A node, running or not.
pub struct SimNode {
    plan: NodePlan,
    /// The newest log version that it applies until its first restart.
    first_log_version: LogVersion,
    seed: u64,
    began: Instant,
    links: SimLinks,
    disk: SimDisk,
    skew_ms: Arc<AtomicI64>,
    slow_us: Arc<AtomicU64>,
    log_reserve: LogReserve,
    start_count: u64,
    certified_at: UnixMillis,
    running: Option<RunningNode>,
}

struct RunningNode {
    core: Arc<NodeCore>,
    tasks: TaskSupervisor,
}

impl SimNode {
    /// Creates a node that does not run yet. The clocks of all nodes count from `began`.
    pub fn new(
        plan: NodePlan,
        first_log_version: LogVersion,
        seed: u64,
        began: Instant,
        links: SimLinks,
    ) -> Self {
        let skew_ms = Arc::default();
        let slow_us = Arc::default();
        let disk = SimDisk::default();
        Self {
            plan,
            first_log_version,
            seed,
            began,
            links,
            disk,
            skew_ms,
            slow_us,
            log_reserve: LogReserve::default(),
            start_count: 0,
            certified_at: UnixMillis(0),
            running: None,
        }
    }

    pub fn name(&self) -> &NodeName {
        &self.plan.identity.name
    }

    pub fn domain(&self) -> &str {
        self.plan.identity.domain.as_str()
    }

    /// Returns its identity, addresses and settings.
    pub fn setup(&self) -> &NodePlan {
        &self.plan
    }

    /// Returns the running node. `None` if it does not run.
    pub fn core(&self) -> Option<&Arc<NodeCore>> {
        self.running.as_ref().map(|running| &running.core)
    }

    /// Returns how many times it was started.
    pub fn start_count(&self) -> u64 {
        self.start_count
    }

    pub fn disk(&self) -> &SimDisk {
        &self.disk
    }

    /// Returns the folder of its applied state.
    pub fn data_dir(&self) -> &PathBuf {
        &self.plan.config.data_dir
    }

    /// Sets its clock ahead of the others', or behind if `skew_ms` is negative.
    pub fn set_clock_skew(&self, skew_ms: i64) {
        self.skew_ms.store(skew_ms, Ordering::Relaxed);
    }

    /// Gives it a certificate of that date, from its next start on.
    pub fn set_certified_at(&mut self, certified_at: UnixMillis) {
        self.certified_at = certified_at;
    }

    /// Sets the longest extra delay of its disk for each batch.
    pub fn set_disk_delay(&self, slow: Duration) {
        let slow = u64::try_from(slow.as_micros()).unwrap_or(u64::MAX);
        self.slow_us.store(slow, Ordering::Relaxed);
    }

    /// Fills its disk up to the room that snapshots leave to the log, or makes room again.
    pub fn set_room_for_snapshots(&self, has_room: bool) {
        let reserve = if has_room { LogReserve::default().bytes() } else { u64::MAX };
        self.log_reserve.set_bytes(reserve);
    }

    /// Waits until the node has ended itself, for example after a disk failure. Returns the reason.
    pub fn wait_fatal(&self) -> impl Future<Output = String> + use<> {
        let tasks = self.running.as_ref().map(|running| running.tasks.clone());
        async move {
            match tasks {
                Some(tasks) => tasks.wait_fatal_error().await.to_string(),
                None => std::future::pending().await,
            }
        }
    }

    fn rng_for(&self, what: u64) -> ChaCha8Rng {
        ChaCha8Rng::seed_from_u64(self.seed ^ (self.start_count << 8) ^ what)
    }

    /// Returns the newest log version that it applies. A restart upgrades a node of an earlier release.
    pub fn log_version(&self) -> LogVersion {
        if self.start_count <= 1 { self.first_log_version } else { LogVersion::NEWEST }
    }

    fn build_environment(&self) -> Environment {
        let began = self.began;
        let skew = Arc::clone(&self.skew_ms);
        let clock = move || read_clock(began).plus_ms(skew.load(Ordering::Relaxed));
        let dice = Mutex::new(self.rng_for(1));
        let slow = Arc::clone(&self.slow_us);
        let pace = move || {
            let mut dice = dice.lock();
            let slow = slow.load(Ordering::Relaxed);
            let extra = if slow == 0 { 0 } else { dice.random_range(0..slow) };
            Duration::from_micros(dice.random_range(DISK_LATENCY_US) + extra)
        };
        Environment {
            clock: Arc::new(clock),
            entropy: Arc::new(SeededEntropy::new(self.seed ^ (self.start_count << 8) ^ 2)),
            disk: Arc::new(self.disk.clone()),
            log_driver: LogDriver::Simulated(Arc::new(pace)),
            log_reserve: self.log_reserve.clone(),
            offload: BlockingExecutor::Inline,
            jitter_seed: self.seed ^ self.start_count,
            log_version: self.log_version(),
        }
    }

    /// Starts it with what its disk holds.
    ///
    /// # Errors
    /// [`SimError`] if it does not start.
    pub async fn start(&mut self) -> Result<(), SimError> {
        self.start_count += 1;
        let mut tries = 0;
        loop {
            match self.try_start().await {
                Ok(running) => {
                    self.running = Some(running);
                    return Ok(());
                }
                // The previous run is still releasing its folder. It does so in tasks, and in threads of sled, which
                // run in real time.
                Err(SimError::DataDirInUse(_)) if tries < RETRIES => {
                    tries += 1;
                    std::thread::sleep(REAL_RETRY);
                    sleep(RETRY).await;
                    if tries == TAKE_OVER_RETRY {
                        replace_with_copy(&self.plan.config.data_dir)?;
                    }
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn try_start(&self) -> Result<RunningNode, SimError> {
        let tasks = TaskSupervisor::new();
        let started = self.open_core(&tasks).await;
        match started {
            Ok(core) => Ok(RunningNode { core: Arc::new(core), tasks }),
            Err(error) => {
                tasks.shutdown(SHUTDOWN_TIMEOUT).await;
                self.links.node_network().crash(self.plan.config.listen_peers);
                Err(error)
            }
        }
    }

    async fn open_core(&self, tasks: &TaskSupervisor) -> Result<NodeCore, SimError> {
        let certificate = self.plan.issue_certificate().certified_at(self.certified_at);
        let network = self.links.node_network();
        let started = self.plan.start(network, certificate, self.build_environment(), tasks);
        let core = started.await.map_err(|error| classify_start_error(&*error))?;
        self.serve_routers(&core, tasks);
        Ok(core)
    }

    /// Serves routers with the product's own service, but without TLS.
    fn serve_routers(&self, core: &NodeCore, tasks: &TaskSupervisor) {
        let (accepts, mut accepted) = mpsc::channel(CONNECTION_BACKLOG);
        let routes = core.services().build_routes().into_axum_router();
        tasks.spawn_cancellable("edge", async move {
            while let Some((router, connection)) = accepted.recv().await {
                let routes = Routes::from(routes.clone().layer(Extension(router)));
                // The server returns at the end of this stream, and the connection lives on in a task of its own.
                let incoming = tokio_stream::once(std::io::Result::Ok(connection));
                drop(Server::builder().add_routes(routes).serve_with_incoming(incoming).await);
            }
        });
        let operator = Arc::downgrade(&core.services().operator);
        let listener =
            Listener { name: self.name().clone(), accepts, operator, tasks: tasks.child("wires") };
        self.links.add_listener(self.plan.config.listen_edge, listener);
    }

    /// Returns its tasks, for its observers.
    ///
    /// # Panics
    /// If it does not run.
    pub fn tasks(&self) -> &TaskSupervisor {
        // INVARIANT: an observer has just started the node.
        self.running
            .as_ref()
            .map_or_else(|| unreachable!("it does not run"), |running| &running.tasks)
    }

    /// Cuts the node off. Nothing that it does from now on reaches its disk or another process.
    pub fn cut_all_io(&self) {
        self.links.crash_listener(self.plan.config.listen_edge);
        self.links.node_network().crash(self.plan.config.listen_peers);
        self.disk.cut_power_at(0);
    }

    /// Returns whether acknowledged events wait on its disk alone, because their group has no quorum.
    pub fn has_events_waiting(&self) -> bool {
        let waiting = std::fs::read_dir(self.plan.config.data_dir.join("buffer"));
        waiting.is_ok_and(|mut files| files.next().is_some())
    }

    /// Cuts its power.
    ///
    /// # Errors
    /// [`SimError`] if the lost data can't be removed.
    pub async fn cut_power(&mut self, rows: DataLoss, seed: u64) -> Result<(), SimError> {
        self.links.crash_listener(self.plan.config.listen_edge);
        self.links.node_network().crash(self.plan.config.listen_peers);
        self.disk = match rows {
            DataLoss::Everything => {
                drop(self.disk.after_power_cut(seed));
                SimDisk::default()
            }
            DataLoss::Nothing | DataLoss::AppliedState => self.disk.after_power_cut(seed),
        };
        if let Some(RunningNode { core, tasks }) = self.running.take() {
            // Writes to the dead disk must fail first, because a Raft that waits for one can't be ended.
            let slow = Duration::from_micros(self.slow_us.load(Ordering::Relaxed));
            sleep(Duration::from_micros(DISK_LATENCY_US.end) + slow).await;
            core.crash().await;
            tasks.shutdown(SHUTDOWN_TIMEOUT).await;
        }
        let folder = &self.plan.config.data_dir;
        match rows {
            DataLoss::Nothing => {}
            DataLoss::AppliedState => remove_dir(&folder.join("state"))?,
            DataLoss::Everything => remove_dir(folder)?,
        }
        Ok(())
    }

    /// Sets the place of its backup, from its next start on.
    pub fn set_backup(&mut self, backup: Option<BackupSettings>) {
        self.plan.config.storage.backup = backup;
    }

    /// Replaces all data of the stopped node by those of its backup.
    ///
    /// # Errors
    /// [`SimError`] if the restore fails.
    pub fn restore(&mut self, order: RestoreOrder) -> Result<(), SimError> {
        let NodePlan { config, identity, .. } = self.plan.clone();
        remove_dir(&config.data_dir)?;
        let log_dir = config.data_dir.join("log");
        let seed = self.rng_for(3).random();
        // A restore waits for real threads, during which the simulated clock would run ahead.
        let restoring = std::thread::spawn(move || {
            entropy::seed_thread(seed);
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
            let restored = runtime.block_on(restore_node_as(&config, Some(identity), order));
            restored.map_err(SimError::from_error)
        });
        restoring.join().map_err(|_| SimError::from_error("the restore panicked"))??;

        self.disk = SimDisk::default();
        self.disk.create_dir(&log_dir)?;
        for entry in std::fs::read_dir(&log_dir)? {
            let path = entry?.path();
            let file = self.disk.create(&path)?;
            file.write_at(&std::fs::read(&path)?, 0)?;
            file.sync()?;
            std::fs::remove_file(path)?;
        }
        Ok(self.disk.sync_dir(&log_dir)?)
    }

    /// Stops it in order.
    pub async fn stop(&mut self) {
        self.links.remove_listener(self.plan.config.listen_edge);
        if let Some(RunningNode { core, tasks }) = self.running.take() {
            core.stop(Duration::from_secs(3)).await;
            tasks.shutdown(SHUTDOWN_TIMEOUT).await;
        }
        self.links.node_network().crash(self.plan.config.listen_peers);
    }
}

fn classify_start_error(error: &(dyn std::error::Error + Send + Sync + 'static)) -> SimError {
    match error.downcast_ref::<StartError>() {
        Some(StartError::DataDir(DataDirError::InUse { .. })) => {
            SimError::DataDirInUse(error.to_string())
        }
        Some(
            StartError::Log(LogError::Corrupt { .. })
            | StartError::Store(StoreError::Damaged { .. })
            | StartError::Group(GroupOpenError::Store(StoreError::Damaged { .. })),
        ) => SimError::DamagedDisk(error.to_string()),
        _ => SimError::from_error(error),
    }
}

/// Replaces a folder by its copy. A previous run that holds the old files then holds nothing that is still in use.
fn replace_with_copy(folder: &Path) -> Result<(), SimError> {
    let copy = folder.with_extension("copy");
    copy_dir(folder, &copy)?;
    std::fs::remove_dir_all(folder)?;
    Ok(std::fs::rename(copy, folder)?)
}

fn copy_dir(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_dir(&entry.path(), &target)?
        } else {
            std::fs::copy(entry.path(), target).map(drop)?
        }
    }
    std::fs::set_permissions(to, std::fs::metadata(from)?.permissions())
}

fn remove_dir(folder: &PathBuf) -> Result<(), SimError> {
    match std::fs::remove_dir_all(folder) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}
