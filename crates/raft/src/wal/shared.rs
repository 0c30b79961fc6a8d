//! The state that the handles of a log share with its writer: the queue, the index, and the batch under way.

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;

use bytes::Bytes;
use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::{Notify, Semaphore};

use super::LogPosition;
use super::error::LogError;
use super::gc::{self, CleanupStatus};
use super::index::{EntryKey, IndexedEntry, LogIndexMap, RecordLocation};
use super::record::LogRecord;
use super::replay::ReplayedLog;
use super::segment::SegmentFile;
use super::segment_log::{DurabilityCallback, WriterMode};
use super::writer::{Durability, SegmentWriter};
use crate::store::priority::assert_foreground;

/// A record that waits to be written.
pub(crate) struct PendingWrite {
    pub(crate) record: LogRecord,
    pub(crate) entry: Option<EntryKey>,
    pub(crate) durability: Durability,
    pub(crate) done: Option<DurabilityCallback>,
}

pub(crate) struct SharedLogState {
    pub(crate) index: LogIndexMap,
    pub(crate) segments: BTreeMap<u64, SegmentFile>,
    /// The number of queued truncations, purges and removals of groups.
    pub(crate) removals: usize,
    /// The segments with a lower number must go, however many live entries they have.
    pub(crate) first_kept_segment: u64,
    pub(crate) queue: Vec<PendingWrite>,
    fault: Option<LogError>,
    closing: bool,
}

pub(crate) struct SharedLog {
    state: Mutex<SharedLogState>,
    work: Condvar,
    /// Signals new work to a writer in [`WriterMode::Manual`].
    pub(crate) work_available: Notify,
    writer: Mutex<(SegmentWriter, CleanupStatus)>,
    mode: WriterMode,
    pub(crate) queue_permits: Arc<Semaphore>,
    pub(crate) queue_units: u32,
}

pub(crate) fn build_pending_write(
    record: LogRecord,
    durability: Durability,
    done: Option<DurabilityCallback>,
) -> PendingWrite {
    PendingWrite { record, entry: None, durability, done }
}

/// The location of an entry. The segment stays readable while this value exists.
pub(crate) enum EntryLocation {
    Cached(Bytes),
    Written(SegmentFile, RecordLocation),
    Missing,
}

impl SharedLogState {
    pub(crate) fn locate_entries(
        &self,
        group: &str,
        range: Range<u64>,
    ) -> Vec<(LogPosition, EntryLocation)> {
        let locate = |entry: IndexedEntry| match (entry.body, entry.location) {
            (Some(body), _) => EntryLocation::Cached(body),
            (None, Some(location)) => match self.segments.get(&location.segment) {
                Some(segment) => EntryLocation::Written(segment.clone(), location),
                None => EntryLocation::Missing,
            },
            (None, None) => EntryLocation::Missing,
        };
        let entries = self.index.entries(group, range).into_iter();
        entries.map(|(at, entry)| (at, locate(entry))).collect()
    }

    pub(crate) fn has_unwanted_segments(&self) -> bool {
        self.segments.keys().next().is_some_and(|oldest| *oldest < self.first_kept_segment)
    }

    pub(crate) fn queue_removal(&mut self, write: PendingWrite) {
        self.removals += 1;
        self.queue.push(write);
    }
}

impl SharedLog {
    pub(crate) fn new(
        replayed: ReplayedLog,
        writer: SegmentWriter,
        mode: WriterMode,
        queue_units: u32,
    ) -> Arc<Self> {
        let mut segments: BTreeMap<u64, SegmentFile> =
            replayed.segments.into_iter().map(|(s, _)| (s.number, s)).collect();
        segments.insert(writer.active.number, writer.active.clone());
        let state = SharedLogState {
            index: replayed.index,
            segments,
            removals: 0,
            first_kept_segment: 0,
            queue: Vec::new(),
            fault: None,
            closing: false,
        };
        Arc::new(Self {
            state: Mutex::new(state),
            work: Condvar::new(),
            work_available: Notify::new(),
            writer: Mutex::new((writer, CleanupStatus::Later)),
            mode,
            queue_permits: Arc::new(Semaphore::new(
                usize::try_from(queue_units).unwrap_or_default(),
            )),
            queue_units,
        })
    }

    pub(crate) fn lock_state(&self) -> MutexGuard<'_, SharedLogState> {
        assert_foreground();
        self.state.lock()
    }

    pub(crate) fn lock_healthy(&self) -> Result<MutexGuard<'_, SharedLogState>, LogError> {
        let state = self.lock_state();
        match &state.fault {
            Some(fault) => Err(fault.clone()),
            None => Ok(state),
        }
    }

    pub(crate) fn lock_writable(&self) -> Result<MutexGuard<'_, SharedLogState>, LogError> {
        let state = self.lock_healthy()?;
        if state.closing { Err(LogError::Closed) } else { Ok(state) }
    }

    pub(crate) fn wake_writer(&self, state: MutexGuard<'_, SharedLogState>) {
        drop(state);
        match self.mode {
            WriterMode::Thread => _ = self.work.notify_one(),
            WriterMode::Inline => self.write_batch(),
            WriterMode::Manual => self.work_available.notify_one(),
        }
    }

    /// Writes everything that is queued, as one batch, and acknowledges it.
    pub(crate) fn write_batch(&self) {
        let mut writer = self.writer.lock();
        let (writes, fault) = {
            let mut state = self.lock_state();
            state.removals = 0;
            (std::mem::take(&mut state.queue), state.fault.clone())
        };
        if writes.is_empty() {
            return;
        }
        let written = match fault {
            Some(fault) => Err(fault),
            None => self.write_records(&mut writer.0, &writes),
        };
        if let Err(error) = &written {
            self.record_failure(error);
        }
        let outcome = written.as_ref().map(|_| ()).map_err(LogError::to_poisoned);
        for done in writes.into_iter().filter_map(|write| write.done) {
            done(outcome.clone());
        }
        if let Ok(removed) = written {
            self.clean_if_due(&mut writer, removed);
        }
    }

    /// Writes a batch. Returns whether old segments may have lost their last live entry by it.
    fn write_records(
        &self,
        writer: &mut SegmentWriter,
        writes: &[PendingWrite],
    ) -> Result<bool, LogError> {
        let before = writer.active.number;
        let durability =
            writes.iter().map(|write| write.durability).max().unwrap_or(Durability::Written);
        let records: Vec<&LogRecord> = writes.iter().map(|write| &write.record).collect();
        let locations = writer.write(&records, durability)?;
        let mut state = self.lock_state();
        state.segments.insert(writer.active.number, writer.active.clone());
        for (write, location) in writes.iter().zip(locations) {
            if let Some(key) = &write.entry {
                state.index.set_location(key, location);
            }
        }
        state.index.evict_cached();
        let removal = |write: &PendingWrite| {
            use LogRecord as R;
            matches!(write.record, R::Truncate { .. } | R::Purge { .. } | R::RemoveGroup { .. })
        };
        Ok(before != writer.active.number
            || writes.iter().any(removal)
            || state.has_unwanted_segments())
    }

    fn clean_if_due(&self, writer: &mut (SegmentWriter, CleanupStatus), due: bool) {
        if !due && writer.1 == CleanupStatus::Done {
            return;
        }
        match gc::clean_segments(self, &mut writer.0) {
            Ok(cleaned) => writer.1 = cleaned,
            Err(error) => self.record_failure(&error),
        }
    }

    /// Records the first failure. After it, nothing is written any more. A sync that succeeds after a failed one
    /// proves nothing about the bytes.
    fn record_failure(&self, error: &LogError) {
        let mut state = self.lock_state();
        if state.fault.is_none() {
            tracing::error!(%error, "the log stops");
            state.fault = Some(error.to_poisoned());
        }
    }

    /// Runs the writer's thread. If it ever panics, every waiting caller gets an error.
    fn write_until_closed(&self) {
        let work = || {
            while self.wait_for_work() {
                self.write_batch();
            }
        };
        if catch_unwind(AssertUnwindSafe(work)).is_err() {
            self.record_failure(&LogError::WriterPanicked);
            self.write_batch();
        }
    }

    /// Waits for work. Returns `false` once the log is closed and nothing is queued.
    fn wait_for_work(&self) -> bool {
        let idle = |state: &mut SharedLogState| state.queue.is_empty() && !state.closing;
        let mut state = self.lock_state();
        self.work.wait_while(&mut state, idle);
        !state.queue.is_empty()
    }

    fn close(&self) {
        let mut state = self.lock_state();
        state.closing = true;
        // The last record proves, by its `synced`, that everything before it was durable.
        state.queue.push(build_pending_write(LogRecord::SyncMarker, Durability::Durable, None));
        self.wake_writer(state);
        if self.mode == WriterMode::Manual {
            self.write_batch();
        }
        self.queue_permits.close();
    }
}

/// Closes the log when its last handle is dropped.
pub(crate) struct CloseGuard {
    shared: Arc<SharedLog>,
    thread: Option<JoinHandle<()>>,
}

impl CloseGuard {
    /// Starts the writer's thread, if the mode needs one.
    pub(crate) fn start(shared: Arc<SharedLog>, directory: &Path) -> Result<Self, LogError> {
        if shared.mode != WriterMode::Thread {
            return Ok(Self { shared, thread: None });
        }
        let written = shared.clone();
        let thread = std::thread::Builder::new()
            .name("log-writer".to_owned())
            .spawn(move || written.write_until_closed())
            .map_err(LogError::io("start the writer of", directory))?;
        Ok(Self { shared, thread: Some(thread) })
    }
}

impl Drop for CloseGuard {
    fn drop(&mut self) {
        self.shared.close();
        // A callback may drop the last handle on the writer's own thread. That thread then ends by itself.
        let own = |thread: &JoinHandle<()>| thread.thread().id() == std::thread::current().id();
        if let Some(thread) = self.thread.take().filter(|thread| !own(thread))
            && thread.join().is_err()
        {
            tracing::error!("the log's writer panicked");
        }
    }
}
