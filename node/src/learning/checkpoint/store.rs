//! The checkpoints on a node's disk: the one that `control` names, and the one that it will name next.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, BufWriter};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_learning::{ItemNumbering, TrainingOptions, TrainingRun};
use bailiwick_node_ranking::blobs::{BlobId, BlobStore};
use bailiwick_proto::store::{LearningPhase, LearningRun, StoredCircleTerms, TrainingCheckpoint};
use bailiwick_raft::store::StoreError;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::file::{self, CheckpointError, LoadedCheckpoint};

/// Size of the buffer for reading and writing a file.
const BUFFER_BYTES: usize = 1 << 18;
/// Checkpoints take at most one part in 20 of a run's time.
const CHECKPOINT_TIME_DIVISOR: u32 = 20;

/// A checkpoint that no run names yet. This node wrote it, or fetched it from the coordinator.
#[derive(Debug, Clone)]
pub(super) struct PendingCheckpoint {
    pub(super) run: Vec<u8>,
    pub(super) checkpoint: TrainingCheckpoint,
    /// Time that this node took to write it. `None` if it needs no copying.
    pub(super) write_time: Option<Duration>,
}

/// Duration and end of the last checkpoint.
#[derive(Debug, Clone, Copy)]
struct CheckpointCost {
    at: Instant,
    time: Duration,
}

#[derive(Debug, Default)]
struct CheckpointStoreState {
    pending: Option<PendingCheckpoint>,
    last_cost: Option<CheckpointCost>,
    /// Number of files that arrived. After each one, unused files are removed.
    arrivals: u64,
    /// The terms of the checkpoints that this process wrote or received, by hash. No other file goes abroad.
    terms: BTreeMap<Vec<u8>, StoredCircleTerms>,
}

/// The checkpoints of a node.
#[derive(Debug)]
pub struct CheckpointStore {
    blob_store: Arc<BlobStore>,
    state: Mutex<CheckpointStoreState>,
    /// Locked while a file is named or removed.
    naming_lock: Mutex<()>,
    pub(super) written_signal: Notify,
}

/// The blob of a checkpoint. A hash of the wrong length is an error.
pub(super) fn checkpoint_blob_id(checkpoint: &TrainingCheckpoint) -> Result<BlobId, StoreError> {
    BlobId::from_parts(&checkpoint.sha256, checkpoint.length).ok_or_else(|| StoreError::Damaged {
        what: "a checkpoint's name".to_owned(),
        why: "its hash has not 32 bytes".to_owned(),
    })
}

impl CheckpointStore {
    /// Opens the checkpoints in a folder, and creates the folder if needed.
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        let blob_store = Arc::new(BlobStore::open(path, "training")?);
        let state = Mutex::default();
        let naming_lock = Mutex::default();
        Ok(Self { blob_store, state, naming_lock, written_signal: Notify::new() })
    }

    /// The checkpoint files.
    pub fn blob_store(&self) -> &Arc<BlobStore> {
        &self.blob_store
    }

    /// Returns whether the coordinator should write another checkpoint. The last one must be copied, and must have
    /// taken little time compared with the run since then.
    pub(in crate::learning) fn is_due(&self, run: &[u8]) -> bool {
        let state = self.state.lock();
        let goes_out =
            state.pending.as_ref().is_some_and(|f| f.run == run && f.write_time.is_some());
        !goes_out
            && state
                .last_cost
                .is_none_or(|taken| taken.at.elapsed() >= taken.time * CHECKPOINT_TIME_DIVISOR)
    }

    /// Writes a checkpoint durably, to be copied to other nodes. Blocks on the disk.
    pub(in crate::learning) fn write(
        &self,
        run: &[u8],
        options: &TrainingOptions,
        numbering: &ItemNumbering,
        training: &TrainingRun,
    ) -> Result<(), StoreError> {
        let began = Instant::now();
        let part = self.blob_store.new_temp_path();
        let mut file = File::create(&part).map_err(StoreError::io("create", &part))?;
        let mut out = BufWriter::with_capacity(BUFFER_BYTES, &mut file);
        let written = file::write_checkpoint(&mut out, run, options, numbering, training);
        drop(out);
        let written =
            written.and_then(|()| file.sync_all()).map_err(StoreError::io("write", &part));
        let naming = self.naming_lock.lock();
        let adopted = written.and_then(|()| self.blob_store.commit_temp_file(&part));
        if adopted.is_err() {
            // If it can't be removed now, the next start does it.
            let _ = std::fs::remove_file(&part);
        }
        let BlobId { sha256, length } = adopted?;
        let (done, _) = training.progress();
        let checkpoint = TrainingCheckpoint { sha256: sha256.to_vec(), length, done };
        self.set_pending(PendingCheckpoint {
            run: run.to_vec(),
            checkpoint,
            write_time: Some(began.elapsed()),
        });
        drop(naming);
        self.count_arrival();
        self.written_signal.notify_one();
        Ok(())
    }

    /// Reads a checkpoint. A file that does not match its name is removed. `None` if there is no file. Blocks on the
    /// disk.
    pub fn read(
        &self,
        checkpoint: &TrainingCheckpoint,
        run: &[u8],
        options: TrainingOptions,
    ) -> Result<Option<LoadedCheckpoint>, CheckpointError> {
        let io = |error: StoreError| std::io::Error::other(error.to_string());
        let content = checkpoint_blob_id(checkpoint).map_err(io)?;
        let Some(path) = self.blob_store.find_verified(&content).map_err(io)? else {
            return Ok(None);
        };
        let mut from = BufReader::with_capacity(BUFFER_BYTES, File::open(path)?);
        file::read_checkpoint(&mut from, run, options).map(Some)
    }

    pub(super) fn set_pending(&self, pending: PendingCheckpoint) {
        self.state.lock().pending = Some(pending);
    }

    pub(super) fn record_terms(&self, sha256: &[u8], run: &LearningRun) {
        self.state
            .lock()
            .terms
            .entry(sha256.to_vec())
            .or_insert_with(|| run.terms.clone().unwrap_or_default());
    }

    pub(super) fn find_terms(&self, sha256: &[u8]) -> Option<StoredCircleTerms> {
        self.state.lock().terms.get(sha256).cloned()
    }

    pub(super) fn count_arrival(&self) {
        let mut state = self.state.lock();
        state.arrivals = state.arrivals.wrapping_add(1);
    }

    /// The checkpoint that this node wrote and must still copy to others.
    pub(super) fn unsent_checkpoint(&self) -> Option<PendingCheckpoint> {
        self.state.lock().pending.clone().filter(|pending| pending.write_time.is_some())
    }

    /// Records that a checkpoint was copied, or could not be, and how long all of it took.
    pub(super) fn record_sent(&self, sent: &PendingCheckpoint, took: Duration) {
        let mut state = self.state.lock();
        state.last_cost = Some(CheckpointCost { at: Instant::now(), time: took });
        if let Some(pending) = state.pending.as_mut().filter(|f| f.checkpoint == sent.checkpoint) {
            pending.write_time = None;
        }
    }

    /// The hashes of the checkpoints to keep, and the number of files that arrived so far. The node keeps the
    /// checkpoint that the current run names, and the one that it will name next.
    pub(super) fn retained_files(&self, run: Option<&LearningRun>) -> (Vec<Vec<u8>>, u64) {
        let run = run.filter(|run| run.phase() == LearningPhase::Running);
        let mut state = self.state.lock();
        state.pending.take_if(|pending| run.is_none_or(|run| run.run != pending.run));
        let named = run.and_then(|run| run.checkpoint.as_ref()).into_iter();
        let named = named.chain(state.pending.as_ref().map(|pending| &pending.checkpoint));
        (named.map(|checkpoint| checkpoint.sha256.clone()).collect(), state.arrivals)
    }

    /// Removes the files that no run needs. Blocks on the disk.
    pub(super) fn remove_unused(&self, run: Option<&LearningRun>) -> Result<(), StoreError> {
        let _naming = self.naming_lock.lock();
        let (named, _) = self.retained_files(run);
        self.state.lock().terms.retain(|sha256, _| named.contains(sha256));
        self.blob_store.retain_blobs(named.iter().map(Vec::as_slice))
    }
}
