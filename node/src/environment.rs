//! The parts of the machine that a node uses: clock, randomness, disk, and threads for blocking work. Each is real in
//! a process and simulated in `chaos/`. The transport is [`bailiwick_net::transport::Transport`].

use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::clock::Clock;
use bailiwick_base::injected_bug;
use bailiwick_node_users::crypto::EntropySource;
use bailiwick_proto::v1::AuditReport;
use bailiwick_raft::store::blocking::BlockingExecutor;
use bailiwick_raft::store::log_reserve::LogReserve;
use bailiwick_raft::types::LogVersion;
use bailiwick_raft::wal::{FileSystem, RealDisk, SyncMode, WriteAheadLog, WriterMode};
use ring::rand::SystemRandom;

pub use bailiwick_base::clock::system_clock;

/// Returns the time that the disk takes for the next batch of the log.
pub type DiskLatency = Arc<dyn Fn() -> Duration + Send + Sync>;

/// Turns a regulator's report into the file that the node signs. The program brings it, so the node knows no HTML.
pub type ReportRenderer = fn(&AuditReport) -> String;

/// The driver that writes the log.
#[derive(Clone, Default)]
pub enum LogDriver {
    #[default]
    OwnThread,
    /// A task that waits this long before each batch. Simulations use it.
    Simulated(DiskLatency),
}

impl LogDriver {
    pub(crate) fn writer_mode(&self) -> WriterMode {
        match self {
            Self::OwnThread => WriterMode::Thread,
            Self::Simulated(_) => WriterMode::Manual,
        }
    }
}

/// Writes the queued records. Before each batch, it waits as long as the disk would take.
pub(crate) async fn run_simulated_writer(log: WriteAheadLog, latency: DiskLatency) {
    loop {
        log.wait_queued().await;
        tokio::time::sleep(latency()).await;
        log.write_queued();
    }
}

/// The machine, as a node sees it.
#[derive(Clone)]
pub struct Environment {
    /// The time of day.
    pub clock: Clock,
    /// The source of randomness for keys, nonces and ids.
    pub entropy: Arc<dyn EntropySource>,
    /// The file system that holds the log.
    pub disk: Arc<dyn FileSystem>,
    /// The driver that writes the log.
    pub log_driver: LogDriver,
    /// The room that snapshots leave to the log.
    pub log_reserve: LogReserve,
    /// The threads on which blocking work runs.
    pub offload: BlockingExecutor,
    /// The seed of the jitter between dials.
    pub jitter_seed: u64,
    /// The newest log version that this node applies. A simulated upgrade begins with an older one.
    pub log_version: LogVersion,
}

impl Environment {
    /// Returns the real machine.
    pub fn from_system() -> Self {
        let sync_mode =
            if injected_bug!(SkipSync) { SyncMode::Skipped } else { SyncMode::default() };
        Self {
            clock: Arc::new(system_clock),
            entropy: Arc::new(SystemRandom::new()),
            disk: Arc::new(RealDisk { sync_mode }),
            log_driver: LogDriver::OwnThread,
            log_reserve: LogReserve::default(),
            offload: BlockingExecutor::Pool,
            jitter_seed: 0,
            log_version: LogVersion::NEWEST,
        }
    }
}
