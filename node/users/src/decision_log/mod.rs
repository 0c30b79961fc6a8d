//! The node's decision log. It is append-only, and SHA-256 chains each batch of records to the one before.
//!
//! ```text
//! decisions/<UTC day>.<ms of the day>.<log_days>.batches   "bailiwick decisions 2\n", the previous hash, then frames
//! frame                length u32 LE | DecisionBatch | 16 bytes of SHA-256(previous hash, length, batch)
//! length               bytes of the batch; the highest bit: everything before it was synced
//! decisions/<file>.index  a filter of the file's users, which can be rebuilt
//! decisions/members    the members whose decisions these are, a line each
//! decisions/<member>/  the log that another node has handed over
//! ```
//! The files of one `log_days` are a series, and expire whole. Each begins with the last hash of the one before. So no
//! record can be changed, removed or inserted without breaking the chain after it. The domain keeps `heads` of each
//! file, so a node can't compute a new chain either.
//!
//! Releases 0.1 and 0.2 wrote `<UTC day>.<number>.log`, with one `DecisionRecord` and 32 bytes of hash in each frame.
//! These files are read until they expire.
//!
//! Frames note what was synced before them, as in the write-ahead log. That tells a torn end from damage.
//!
//! A request does not wait for the disk, so a power cut can tear the last batch, which gathers for up to 20 ms. The
//! next start sets the torn end aside, from the first gap on, and continues the chain before it.
//!
//! The queue is bounded. A request that finds it full is refused, so no decision goes unlogged.

mod batch;
pub mod chain;
pub mod folder;
mod heads;
mod index;
mod log_id;
mod replay;
mod search;
mod writer;

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use self::chain::ChainError;

pub use self::batch::{LoggedRecord, read_records, visit_records};
pub use self::heads::{check_file, count_sealed, extend_digest, read_unsealed};
pub use self::index::{list_unindexed_files, write_index};
pub use self::replay::record_to_input;
pub use self::search::{FOUND_RECORDS_MAX, find_decisions};
pub use self::writer::{DecisionLogWriter, PendingRecord};
use bailiwick_raft::store::blocking::BlockingExecutor;
pub use log_id::LogIdKey;

/// The version of records.
pub const FORMAT: u32 = 1;
/// The most records that wait for the disk.
const QUEUE_RECORDS_MAX: usize = 8192;
/// The time after which a request that found the queue full may come back.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// The longest that a search waits for the writer.
const WRITE_WAIT: Duration = Duration::from_millis(500);

/// The log that decisions are written to.
#[derive(Debug)]
pub enum DecisionLog {
    /// A thread of its own writes the records. Answers do not wait for it.
    Queued(RecordQueue),
    /// Each record is written at once and not synced. This is for nodes that run blocking work inline.
    Inline(Mutex<DecisionLogWriter>),
}

/// The way to the writer's thread.
#[derive(Debug)]
pub struct RecordQueue {
    records: mpsc::Sender<PendingRecord>,
    /// The number of records that have entered the queue, and of those that are in a file.
    accepted: AtomicU64,
    written: watch::Receiver<u64>,
}

impl DecisionLog {
    /// Opens the log in `dir`, and creates the folder if it is missing. An existing chain is continued.
    ///
    /// # Errors
    /// [`ChainError`] if the folder can't be created, or if the chain of the last file is broken.
    pub fn open(
        dir: &Path,
        tasks: &TaskSupervisor,
        offload: BlockingExecutor,
    ) -> Result<Self, ChainError> {
        let writer = DecisionLogWriter::open(dir)?;
        Ok(match offload {
            BlockingExecutor::Inline => Self::Inline(Mutex::new(writer)),
            BlockingExecutor::Pool => Self::Queued(start_writer(writer, tasks)),
        })
    }

    /// Waits briefly until all records so far are in a file, so that a search finds the latest decisions.
    pub async fn wait_for_queue(&self) {
        let Self::Queued(queue) = self else { return };
        let accepted = queue.accepted.load(Ordering::SeqCst);
        let mut written = queue.written.clone();
        let _ =
            tokio::time::timeout(WRITE_WAIT, written.wait_for(|count| *count >= accepted)).await;
    }

    /// Writes a record.
    ///
    /// # Errors
    /// `Overloaded` if the disk does not keep up, `Broken` if it fails.
    pub fn write(&self, record: PendingRecord) -> Result<(), Failure> {
        match self {
            Self::Queued(queue) => {
                let place = queue.records.try_reserve().map_err(|_| {
                    Failure::new(ErrorKind::Overloaded, "the decision log does not keep up")
                        .with_retry_after(RETRY_DELAY)
                })?;
                queue.accepted.fetch_add(1, Ordering::SeqCst);
                place.send(record);
                Ok(())
            }
            Self::Inline(writer) => {
                let mut writer = writer.lock();
                let written = writer.append(vec![record]);
                written.map_err(Failure::broken)
            }
        }
    }
}

/// Starts a thread that writes the records from the queue.
fn start_writer(writer: DecisionLogWriter, tasks: &TaskSupervisor) -> RecordQueue {
    let (queue, records) = mpsc::channel(QUEUE_RECORDS_MAX);
    let escalate = tasks.clone();
    let (count, written) = watch::channel(0);
    tasks.spawn_blocking("decisions", move || {
        if let Err(error) = writer.run(records, &count) {
            escalate.report_fatal_error("decisions", error.to_string());
        }
    });
    RecordQueue { records: queue, accepted: AtomicU64::new(0), written }
}
