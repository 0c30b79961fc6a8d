//! The write-ahead log, as its groups use it: append, truncate, purge, vote and read.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use prometheus_client::metrics::histogram::Histogram;
use tokio::sync::OwnedSemaphorePermit;

use super::disk::FileSystem;
use super::error::LogError;
use super::index::{GroupIndex, LogIndexMap};
use super::record::{LogRecord, RECORD_BYTES_MAX};
use super::shared::{CloseGuard, EntryLocation, PendingWrite, SharedLog, build_pending_write};
use super::writer::{Durability, SegmentWriter};
use super::{LogPosition, gc, replay};
use crate::store::data_dir::DirectoryId;

/// Called once the write is durable, or has failed.
pub type DurabilityCallback = Box<dyn FnOnce(Result<(), LogError>) + Send>;

/// The place where the log's writer runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum WriterMode {
    /// A thread of its own.
    #[default]
    Thread,
    /// The calling thread. Simulations use it, since their steps must have a fixed order.
    Inline,
    /// The caller of [`WriteAheadLog::write_queued`]. Simulations of a slow disk use it.
    Manual,
}

/// The options of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogOptions {
    /// The bytes after which a new segment begins.
    pub segment_bytes: u64,
    /// The bytes of recent entries that are kept in memory.
    pub cache_bytes: usize,
    /// The bytes that may be queued for the writer. Beyond them, [`WriteAheadLog::reserve_queue_bytes`] waits.
    pub queue_bytes: usize,
    /// The place where the log's writer runs.
    pub writer: WriterMode,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            segment_bytes: 64 << 20,
            // All groups share this cache. A follower that is farther behind is served from the segments.
            cache_bytes: 8 << 20,
            queue_bytes: 32 << 20,
            writer: WriterMode::Thread,
        }
    }
}

/// An entry. The log does not interpret its content.
#[derive(Clone, PartialEq, Eq)]
pub struct LogEntry {
    /// Its position.
    pub at: LogPosition,
    /// The encoded content. It may be personal.
    pub body: Bytes,
}

impl std::fmt::Debug for LogEntry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "LogEntry({:?}, {} bytes)", self.at, self.body.len())
    }
}

/// The log of a node. Clones share it, and it closes when the last one is dropped.
#[derive(Clone)]
pub struct WriteAheadLog {
    shared: Arc<SharedLog>,
    sync_seconds: Histogram,
    _closer: Arc<CloseGuard>,
}

impl std::fmt::Debug for WriteAheadLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("WriteAheadLog")
    }
}

/// Reserved space in the queue. It is released when this is dropped.
#[derive(Debug)]
pub struct QueuePermit {
    _permit: OwnedSemaphorePermit,
}

/// The bytes that one permit of the queue's semaphore stands for.
const UNIT_BYTES: usize = 1024;

fn bytes_to_units(bytes: usize) -> u32 {
    u32::try_from(bytes.div_ceil(UNIT_BYTES)).unwrap_or(u32::MAX).max(1)
}

impl WriteAheadLog {
    /// Opens the log in `directory`, which is created if necessary. Reads all of it, and cuts off a torn end.
    ///
    /// # Errors
    /// [`LogError`], with file and offset, when something durable is damaged or missing.
    pub fn open(
        disk: Arc<dyn FileSystem>,
        directory: &Path,
        id: DirectoryId,
        options: LogOptions,
    ) -> Result<Self, LogError> {
        let replayed = replay::replay_segments(&*disk, directory, &id, options.cache_bytes)?;
        let writer =
            SegmentWriter::new(disk, directory.into(), id, options.segment_bytes, &replayed)?;
        let sync_seconds = writer.sync_seconds.clone();
        let shared =
            SharedLog::new(replayed, writer, options.writer, bytes_to_units(options.queue_bytes));
        let closer = CloseGuard::start(shared.clone(), directory)?;
        Ok(Self { _closer: Arc::new(closer), shared, sync_seconds })
    }

    /// Returns the times that the log's syncs take. Clones share the values.
    pub fn sync_seconds(&self) -> Histogram {
        self.sync_seconds.clone()
    }

    /// Waits until something is queued, under [`WriterMode::Manual`].
    pub async fn wait_queued(&self) {
        self.shared.work_available.notified().await;
    }

    /// Writes what is queued, under [`WriterMode::Manual`].
    pub fn write_queued(&self) {
        self.shared.write_batch();
    }

    /// Waits until `bytes` more may be queued.
    ///
    /// # Errors
    /// [`LogError::Closed`] when the log is closed.
    pub async fn reserve_queue_bytes(&self, bytes: usize) -> Result<QueuePermit, LogError> {
        let wanted = bytes_to_units(bytes).min(self.shared.queue_units);
        let permit = self.shared.queue_permits.clone().acquire_many_owned(wanted).await;
        permit.map(|permit| QueuePermit { _permit: permit }).map_err(|_| LogError::Closed)
    }

    /// Appends entries. They can be read when this returns, and are durable when `done` is called.
    ///
    /// # Errors
    /// [`LogError`] when the entries do not follow the last one, or the log has failed. Nothing is then written, and
    /// `done` is not called.
    pub fn append(
        &self,
        group: &Arc<str>,
        entries: Vec<LogEntry>,
        done: DurabilityCallback,
    ) -> Result<(), LogError> {
        let mut state = self.shared.lock_writable()?;
        check_entries(&state.index, group, &entries)?;
        let mut done = Some(done);
        let last = entries.len().saturating_sub(1);
        if entries.is_empty() {
            state.queue.push(build_pending_write(
                LogRecord::SyncMarker,
                Durability::Durable,
                done.take(),
            ));
        }
        for (nth, entry) in entries.into_iter().enumerate() {
            let key = state.index.append(group, entry.at, entry.body.clone());
            let record = LogRecord::Entry { group: group.clone(), at: entry.at, body: entry.body };
            let done = if nth == last { done.take() } else { None };
            state.queue.push(PendingWrite {
                entry: Some(key),
                ..build_pending_write(record, Durability::Durable, done)
            });
        }
        self.shared.wake_writer(state);
        Ok(())
    }

    /// Sets the vote of a group.
    ///
    /// # Errors
    /// [`LogError`] when the log has failed; `done` is then not called.
    pub fn save_vote(
        &self,
        group: &Arc<str>,
        vote: Bytes,
        done: DurabilityCallback,
    ) -> Result<(), LogError> {
        let mut state = self.shared.lock_writable()?;
        state.index.group_mut(group).hard_state.vote = Some(vote.clone());
        let record = LogRecord::Vote { group: group.clone(), vote };
        state.queue.push(build_pending_write(record, Durability::Durable, Some(done)));
        self.shared.wake_writer(state);
        Ok(())
    }

    /// Saves the committed position of a group. A power cut may lose it, since the group can learn it again.
    ///
    /// # Errors
    /// [`LogError`] when the log has failed.
    pub fn save_committed(
        &self,
        group: &Arc<str>,
        at: Option<LogPosition>,
    ) -> Result<(), LogError> {
        let mut state = self.shared.lock_writable()?;
        state.index.group_mut(group).hard_state.committed = at;
        let record = LogRecord::Committed { group: group.clone(), at };
        state.queue.push(build_pending_write(record, Durability::Written, None));
        self.shared.wake_writer(state);
        Ok(())
    }

    /// Voids the entries from `from` on.
    ///
    /// # Errors
    /// [`LogError`] when the log has failed; `done` is then not called.
    pub fn truncate(
        &self,
        group: &Arc<str>,
        from: u64,
        done: DurabilityCallback,
    ) -> Result<(), LogError> {
        let mut state = self.shared.lock_writable()?;
        state.index.truncate(group, from);
        let record = LogRecord::Truncate { group: group.clone(), from };
        state.queue_removal(build_pending_write(record, Durability::Durable, Some(done)));
        self.shared.wake_writer(state);
        Ok(())
    }

    /// Purges the entries up to `upto`, which are no longer needed.
    ///
    /// # Errors
    /// [`LogError`] when the log has failed; `done` is then not called.
    pub fn purge(
        &self,
        group: &Arc<str>,
        upto: LogPosition,
        done: DurabilityCallback,
    ) -> Result<(), LogError> {
        let mut state = self.shared.lock_writable()?;
        state.index.purge(group, upto);
        let record = LogRecord::Purge { group: group.clone(), upto };
        state.queue_removal(build_pending_write(record, Durability::Durable, Some(done)));
        self.shared.wake_writer(state);
        Ok(())
    }

    /// Removes everything about a group, including its vote. This is only for a member that has left the group. It
    /// would come back under another Raft id.
    ///
    /// # Errors
    /// [`LogError`] when the log has failed; `done` is then not called.
    pub fn remove_group(&self, group: &Arc<str>, done: DurabilityCallback) -> Result<(), LogError> {
        let mut state = self.shared.lock_writable()?;
        state.index.remove_group(group);
        let record = LogRecord::RemoveGroup { group: group.clone() };
        state.queue_removal(build_pending_write(record, Durability::Durable, Some(done)));
        self.shared.wake_writer(state);
        Ok(())
    }

    /// Returns the entries of a range, as far as they exist and fit into `bytes_max`, but at least one. This may
    /// block on the disk for entries that are no longer in memory.
    ///
    /// # Errors
    /// [`LogError`] when the log has failed, or an entry is damaged.
    pub fn read(
        &self,
        group: &str,
        range: Range<u64>,
        bytes_max: usize,
    ) -> Result<Vec<LogEntry>, LogError> {
        let hole = |index| LogError::MissingEntry { group: group.to_owned(), index };
        let mut entries = Vec::new();
        let mut bytes = 0_usize;
        for (at, found) in self.shared.lock_healthy()?.locate_entries(group, range) {
            let body = match found {
                EntryLocation::Cached(body) => body,
                EntryLocation::Written(segment, location) => gc::read_entry(&segment, location)?,
                EntryLocation::Missing => return Err(hole(at.index)),
            };
            bytes = bytes.saturating_add(body.len());
            if bytes > bytes_max && !entries.is_empty() {
                break;
            }
            entries.push(LogEntry { at, body });
        }
        Ok(entries)
    }

    /// Returns the vote of a group.
    ///
    /// # Errors
    /// [`LogError`] when the log has failed.
    pub fn vote(&self, group: &str) -> Result<Option<Bytes>, LogError> {
        self.read_group(group, |g| g.hard_state.vote.clone())
    }

    /// Returns the last known committed position of a group.
    ///
    /// # Errors
    /// [`LogError`] when the log has failed.
    pub fn last_committed(&self, group: &str) -> Result<Option<LogPosition>, LogError> {
        self.read_group(group, |g| g.hard_state.committed)
    }

    /// Returns the last purged entry of a group.
    ///
    /// # Errors
    /// [`LogError`] when the log has failed.
    pub fn last_purged(&self, group: &str) -> Result<Option<LogPosition>, LogError> {
        self.read_group(group, |g| g.hard_state.purged)
    }

    /// Returns the last entry of a group, or the last purged one if there is no other.
    ///
    /// # Errors
    /// [`LogError`] when the log has failed.
    pub fn last_position(&self, group: &str) -> Result<Option<LogPosition>, LogError> {
        self.read_group(group, GroupIndex::last_position)
    }

    /// Begins a rewrite: the live entries move to new segments, and all present segments are removed. Then no file has
    /// an entry that was purged or truncated before this call.
    ///
    /// # Errors
    /// [`LogError`] when the log has failed.
    pub fn begin_rewrite(&self) -> Result<(), LogError> {
        let mut state = self.shared.lock_writable()?;
        state.first_kept_segment = state.segments.keys().next_back().map_or(0, |newest| newest + 1);
        state.queue.push(build_pending_write(LogRecord::SyncMarker, Durability::Durable, None));
        self.shared.wake_writer(state);
        Ok(())
    }

    /// Returns whether a rewrite is under way.
    pub fn is_rewriting(&self) -> bool {
        self.shared.lock_state().has_unwanted_segments()
    }

    /// Returns the bytes of the entries that a rewrite would copy.
    pub fn count_live_bytes(&self) -> u64 {
        self.shared.lock_state().index.written_entries().map(|(.., at)| at.length as u64).sum()
    }

    /// Returns the number of segment files.
    pub fn segment_count(&self) -> usize {
        self.shared.lock_state().segments.len()
    }

    fn read_group<T>(
        &self,
        group: &str,
        get: impl FnOnce(&GroupIndex) -> Option<T>,
    ) -> Result<Option<T>, LogError> {
        Ok(self.shared.lock_healthy()?.index.groups.get(group).and_then(get))
    }
}

fn check_entries(
    index: &LogIndexMap,
    group: &Arc<str>,
    entries: &[LogEntry],
) -> Result<(), LogError> {
    let Some(first) = entries.first() else { return Ok(()) };
    index.check_consecutive(group, first.at.index)?;
    for (one, next) in entries.iter().zip(entries.iter().skip(1)) {
        if one.at.index.checked_add(1) != Some(next.at.index) {
            let last = one.at.index;
            let found = next.at.index;
            return Err(LogError::NotConsecutive { group: group.to_string(), last, found });
        }
    }
    // The difference leaves room for the frame, the group's name and the position.
    let max = RECORD_BYTES_MAX - 1024;
    match entries.iter().map(|entry| entry.body.len()).find(|bytes| *bytes > max) {
        Some(bytes) => Err(LogError::TooLarge { group: group.to_string(), bytes, max }),
        None => Ok(()),
    }
}
