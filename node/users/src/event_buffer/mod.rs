//! The durable event buffer. Events whose group has no quorum wait here, sealed, on a living node of their domain.
//! They are delivered when the group is back.
//!
//! Each batch is one file, named by time and number, never by user. A batch is acknowledged once its file and the
//! directory are synced, and removed once it is delivered. A crash in between delivers it twice, and the group drops
//! the duplicates by event id.
//!
//! A user may have changed their choices meanwhile. So a batch carries the facts of its decision, and the node
//! decides again before it delivers.

pub(crate) mod batch;
mod error;
mod index;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use bailiwick_base::durable::{self, FileAccess, PARTIAL_EXTENSION};
use bailiwick_core::ids::{GroupId, UnixMillis};
use bailiwick_core::pinned::Pinned;
use futures::future::BoxFuture;
use parking_lot::Mutex;

pub use batch::{BufferedBatch, SenderReach};
use batch::{decode_file, encode_batch, unseal_batch};
pub use error::BufferError;
use error::ErrorAction;
use index::{BatchId, BatchIndex};
pub use index::{BufferBounds, BufferUsage};

use bailiwick_raft::store::blocking::BlockingExecutor;

use crate::RecordCipher;

const BATCH_EXTENSION: &str = "events";
const TORN_EXTENSION: &str = "torn";

/// The outcome of delivering a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeliveryOutcome {
    /// The group has the batch, or had it already.
    Delivered,
    /// The decision has changed, and the batch may no longer be stored.
    Dropped,
    /// The group can't take the batch now. Its later batches wait too.
    Deferred,
    /// The law of the batch's places is not known now, or its group is not upgraded yet. It alone waits.
    Undecided,
}

/// The result of one round of delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct FlushReport {
    /// The batches that their groups have now.
    pub delivered: usize,
    /// The batches that may no longer be stored.
    pub dropped: usize,
    /// The batches that were older than the bound.
    pub expired: usize,
    /// The files that were moved aside.
    pub quarantined: usize,
    /// The batches whose files were gone.
    pub missing: usize,
    /// The batches that still wait.
    pub waiting: usize,
}

impl FlushReport {
    /// Returns whether all batches still wait.
    pub fn is_unchanged(self) -> bool {
        self == Self { waiting: self.waiting, ..Self::default() }
    }
}

/// The buffered events of this node, on disk.
#[derive(Debug)]
pub struct EventBuffer {
    dir: PathBuf,
    bounds: BufferBounds,
    offload: BlockingExecutor,
    batch_index: Mutex<BatchIndex>,
    /// Held during a round of delivery, so that there is only one at a time.
    flush_lock: tokio::sync::Mutex<()>,
}

impl EventBuffer {
    /// Opens the buffer in `dir`, which is created if necessary, and recovers the files of an earlier process.
    /// Complete files stay in the buffer. Files that were never acknowledged are removed, and torn ones are moved
    /// aside. Later reads of the files run on `offload`.
    pub fn open(
        dir: &Path,
        bounds: BufferBounds,
        offload: BlockingExecutor,
    ) -> Result<Self, BufferError> {
        durable::create_private_dir(dir).map_err(BufferError::io("create", dir))?;
        let buffer = Self {
            dir: dir.to_owned(),
            bounds,
            offload,
            batch_index: Mutex::new(BatchIndex::default()),
            flush_lock: tokio::sync::Mutex::new(()),
        };
        for entry in fs::read_dir(dir).map_err(BufferError::io("list", dir))? {
            let entry = entry.map_err(BufferError::io("list", dir))?;
            buffer.recover_file(&entry.file_name().to_string_lossy())?;
        }
        sync_dir(dir)?;
        Ok(buffer)
    }

    /// Returns the present size of the buffer.
    pub fn usage(&self) -> BufferUsage {
        self.batch_index.lock().usage()
    }

    /// Returns the time at which the oldest buffered batch was received.
    pub fn oldest_received_at(&self) -> Option<UnixMillis> {
        self.batch_index.lock().oldest_received_at()
    }

    /// Stores a batch for the group of `cipher`. When this returns, the batch survives a crash and a power cut. This
    /// blocks on the disk: call it where blocking is allowed.
    ///
    /// # Errors
    /// [`BufferError`]; then nothing is stored.
    pub fn store_batch(
        &self,
        cipher: &RecordCipher,
        batch: &BufferedBatch,
    ) -> Result<(), BufferError> {
        let bytes = encode_batch(cipher, batch)?;
        let size = byte_len(&bytes);
        let id = self.batch_index.lock().reserve_batch(batch.received_at, size, &self.bounds)?;
        let written = self.write_file(id, &bytes);
        match written {
            Ok(()) => self.batch_index.lock().insert_written(id, size),
            Err(_) => self.batch_index.lock().release_space(size),
        }
        written
    }

    /// Delivers the buffered batches, oldest first. Each batch is opened with its group's cipher and passed, pinned,
    /// to `deliver`, which decides again and proposes. A batch is removed once it was delivered or dropped. It stays
    /// if this node has no cipher for its group, or if an earlier batch of the group still waits.
    ///
    /// # Errors
    /// [`BufferError::Io`] when a file can't be read or removed. Batches that were not removed stay in the buffer. A file
    /// that can't be read does not hold up the others.
    pub async fn flush_batches<'f>(
        &self,
        now: UnixMillis,
        cipher_of: impl Fn(&GroupId) -> Option<Arc<RecordCipher>>,
        mut deliver: impl FnMut(Pinned<BufferedBatch>) -> BoxFuture<'f, DeliveryOutcome>,
    ) -> Result<FlushReport, BufferError> {
        let _one_at_a_time = self.flush_lock.lock().await;
        let mut report =
            FlushReport { expired: self.remove_expired(now)?, ..FlushReport::default() };
        let mut stuck: Vec<GroupId> = Vec::new();
        let mut first_error = None;
        for id in self.batch_ids() {
            if self.batch_index.lock().is_of_groups(id, &stuck) {
                continue;
            }
            let (group, batch) = match self.read_batch(id, &cipher_of).await {
                Ok(Some(found)) => found,
                Ok(None) => continue,
                Err(error) => {
                    if let Err(error) = self.handle_unreadable(id, error, &mut report) {
                        first_error.get_or_insert(error);
                    }
                    continue;
                }
            };
            self.batch_index.lock().note_group(id, group.clone());
            if stuck.contains(&group) {
                continue;
            }
            match deliver(batch).await {
                DeliveryOutcome::Delivered => report.delivered += 1,
                DeliveryOutcome::Dropped => report.dropped += 1,
                DeliveryOutcome::Undecided => continue,
                DeliveryOutcome::Deferred => {
                    stuck.push(group);
                    continue;
                }
            }
            self.remove_batch(id)?;
        }
        sync_dir(&self.dir)?;
        report.waiting = self.usage().batches;
        first_error.map_or(Ok(report), Err)
    }

    /// Removes the batches that are older than the bound, and torn files of that age.
    fn remove_expired(&self, now: UnixMillis) -> Result<usize, BufferError> {
        let over = |id: &BatchId| id.is_expired(now, self.bounds.age_ms_max);
        let expired: Vec<BatchId> = self.batch_ids().into_iter().filter(over).collect();
        for id in &expired {
            self.remove_batch(*id)?;
        }
        if !expired.is_empty() {
            tracing::warn!(batches = expired.len(), "buffered events were not delivered in time");
        }
        let torn_ids = self.batch_index.lock().torn_ids.clone();
        for id in torn_ids.into_iter().filter(over) {
            remove_if_present(&self.batch_path(id, TORN_EXTENSION))?;
        }
        self.batch_index.lock().torn_ids.retain(|id| !over(id));
        Ok(expired.len())
    }

    fn batch_ids(&self) -> Vec<BatchId> {
        self.batch_index.lock().batch_ids()
    }

    fn batch_path(&self, id: BatchId, extension: &str) -> PathBuf {
        self.dir.join(id.file_name(extension))
    }

    /// Recovers a file that an earlier process left.
    fn recover_file(&self, name: &str) -> Result<(), BufferError> {
        let Some((id, extension)) = BatchId::parse_file_name(name) else { return Ok(()) };
        let path = self.dir.join(name);
        match extension {
            _ if extension.ends_with(PARTIAL_EXTENSION) => {
                fs::remove_file(&path).map_err(BufferError::io("remove", &path))
            }
            TORN_EXTENSION => {
                self.batch_index.lock().torn_ids.push(id);
                Ok(())
            }
            BATCH_EXTENSION => {
                let bytes = fs::read(&path).map_err(BufferError::io("read", &path))?;
                self.batch_index.lock().insert_recovered(id, byte_len(&bytes));
                decode_file(&bytes)
                    .map(drop)
                    .or_else(|error| self.handle_unreadable(id, error, &mut FlushReport::default()))
            }
            _ => Ok(()),
        }
    }

    /// Writes a batch durably. It is complete or absent.
    fn write_file(&self, id: BatchId, bytes: &[u8]) -> Result<(), BufferError> {
        let path = self.batch_path(id, BATCH_EXTENSION);
        durable::replace_file(&path, FileAccess::Private, bytes).map_err(|source| {
            // The batch is not acknowledged, so it must not be delivered either.
            let _ = fs::remove_file(&path);
            BufferError::Io { what: "write", path, source }
        })
    }

    /// Reads a batch and its group. Returns `None` if this node has no cipher for the group.
    async fn read_batch(
        &self,
        id: BatchId,
        cipher_of: &impl Fn(&GroupId) -> Option<Arc<RecordCipher>>,
    ) -> Result<Option<(GroupId, Pinned<BufferedBatch>)>, BufferError> {
        let path = self.batch_path(id, BATCH_EXTENSION);
        let from = path.clone();
        let read = self.offload.call(move || fs::read(from)).await.flatten();
        let bytes = read.map_err(BufferError::io("read", &path))?;
        let file = decode_file(&bytes)?;
        let group: GroupId = file.group.parse()?;
        let Some(cipher) = cipher_of(&group) else { return Ok(None) };
        let batch = unseal_batch(&cipher, &file)?;
        Ok(Some((group, Pinned::new(cipher.home().clone(), batch))))
    }

    fn remove_batch(&self, id: BatchId) -> Result<(), BufferError> {
        remove_if_present(&self.batch_path(id, BATCH_EXTENSION))?;
        self.batch_index.lock().remove(id);
        Ok(())
    }

    /// Handles a batch that could not be read, and counts it in the report.
    fn handle_unreadable(
        &self,
        id: BatchId,
        error: BufferError,
        report: &mut FlushReport,
    ) -> Result<(), BufferError> {
        match error.recovery_action() {
            ErrorAction::Quarantine => {
                self.quarantine_batch(id, &error)?;
                report.quarantined += 1;
            }
            ErrorAction::Forget => {
                tracing::error!(%error, "buffered events are lost, because their file is gone");
                self.batch_index.lock().remove(id);
                report.missing += 1;
            }
            ErrorAction::RetryLater => tracing::warn!(%error, "buffered events can't be read yet"),
            ErrorAction::Report => return Err(error),
        }
        Ok(())
    }

    fn quarantine_batch(&self, id: BatchId, error: &BufferError) -> Result<(), BufferError> {
        let from = self.batch_path(id, BATCH_EXTENSION);
        let to = self.batch_path(id, TORN_EXTENSION);
        tracing::warn!(%error, file = %to.display(), "damaged buffered events are moved aside");
        fs::rename(&from, &to).map_err(BufferError::io("move aside", &from))?;
        self.batch_index.lock().torn_ids.push(id);
        self.batch_index.lock().remove(id);
        Ok(())
    }
}

/// Removes a file. It is no error if the file is gone already.
fn remove_if_present(path: &Path) -> Result<(), BufferError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(BufferError::io("remove", path)(error))
        }
        _ => Ok(()),
    }
}

fn byte_len(bytes: &[u8]) -> u64 {
    u64::try_from(bytes.len()).unwrap_or(u64::MAX)
}

fn sync_dir(dir: &Path) -> Result<(), BufferError> {
    durable::sync_dir(dir).map_err(BufferError::io("sync", dir))
}
