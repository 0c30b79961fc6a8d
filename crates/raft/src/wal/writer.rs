//! The writer of the log. It appends batches to the active segment, and begins new segments.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

use super::disk::FileSystem;
use super::error::LogError;
use super::index::RecordLocation;
use super::record::{self, HardState, LogRecord};
use super::replay::ReplayedLog;
use super::segment::{self, HEADER_BYTES, SegmentFile};
use crate::store::data_dir::DirectoryId;

/// Whether a batch must be durable before it is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Durability {
    /// A power cut may lose the batch.
    Written,
    /// A power cut must not lose the batch.
    Durable,
}

pub(crate) struct SegmentWriter {
    disk: Arc<dyn FileSystem>,
    directory: PathBuf,
    id: DirectoryId,
    pub(crate) segment_bytes: u64,
    pub(crate) active: SegmentFile,
    length: u64,
    synced: u64,
    /// The older segments and their lengths.
    pub(crate) sealed: BTreeMap<u64, (SegmentFile, u64)>,
    /// The state of each group besides its entries, as it is on disk.
    hard_states: BTreeMap<Arc<str>, HardState>,
    /// The time that each sync took.
    pub(crate) sync_seconds: Histogram,
}

impl SegmentWriter {
    /// Creates a writer that continues where the replay ended.
    pub(crate) fn new(
        disk: Arc<dyn FileSystem>,
        directory: PathBuf,
        id: DirectoryId,
        segment_bytes: u64,
        replayed: &ReplayedLog,
    ) -> Result<Self, LogError> {
        let mut sealed: BTreeMap<_, _> =
            replayed.segments.iter().map(|(s, length)| (s.number, (s.clone(), *length))).collect();
        let (active, length) = match sealed.pop_last() {
            Some((_, last)) => last,
            None => {
                (create_durable_segment(&*disk, &directory, 1, &id)?, usize_to_u64(HEADER_BYTES))
            }
        };
        let groups = replayed.index.groups.iter();
        let hard_states =
            groups.map(|(name, group)| (name.clone(), group.hard_state.clone())).collect();
        let mut writer = Self {
            disk,
            directory,
            id,
            segment_bytes,
            active,
            length,
            synced: length,
            sealed,
            hard_states,
            sync_seconds: Histogram::new(exponential_buckets(0.000_25, 2.0, 16)),
        };
        // The power may have failed while the active segment began, between its header and the states.
        if !writer.sealed.is_empty() {
            writer.write_states(|group| !replayed.stated_groups.contains(group))?;
        }
        Ok(writer)
    }

    /// Returns the bytes of all segments.
    pub(crate) fn total_bytes(&self) -> u64 {
        self.sealed.values().map(|(_, length)| length).sum::<u64>() + self.length
    }

    /// Writes records and returns their locations. If the active segment is full, a new one begins first.
    pub(crate) fn write(
        &mut self,
        records: &[&LogRecord],
        durability: Durability,
    ) -> Result<Vec<RecordLocation>, LogError> {
        if self.length >= self.segment_bytes {
            self.rotate()?;
        }
        let locations = self.append(records)?;
        if durability == Durability::Durable {
            self.sync()?;
        }
        Ok(locations)
    }

    fn append(&mut self, records: &[&LogRecord]) -> Result<Vec<RecordLocation>, LogError> {
        let synced = u32::try_from(self.synced).unwrap_or(u32::MAX);
        let mut buffer = Vec::new();
        let mut locations = Vec::with_capacity(records.len());
        for record in records {
            let offset = self.length + usize_to_u64(buffer.len());
            let length = record::encode(record, self.active.salt, synced, &mut buffer);
            locations.push(RecordLocation { segment: self.active.number, offset, length });
        }
        let written = self.active.file.write_at(&buffer, self.length);
        written.map_err(LogError::io("write", &self.active.path))?;
        self.length += usize_to_u64(buffer.len());
        for record in records {
            track_hard_state(&mut self.hard_states, record);
        }
        Ok(locations)
    }

    /// Makes everything durable that was written.
    pub(crate) fn sync(&mut self) -> Result<(), LogError> {
        if self.synced < self.length {
            let began = Instant::now();
            self.active.file.sync().map_err(LogError::io("sync", &self.active.path))?;
            self.sync_seconds.observe(began.elapsed().as_secs_f64());
            self.synced = self.length;
        }
        Ok(())
    }

    /// Seals the active segment and begins the next one. The new segment begins with the state of each group. So only
    /// entries are ever needed from an older segment.
    pub(crate) fn rotate(&mut self) -> Result<(), LogError> {
        self.sync()?;
        let next =
            create_durable_segment(&*self.disk, &self.directory, self.active.number + 1, &self.id)?;
        let old = std::mem::replace(&mut self.active, next);
        self.sealed.insert(old.number, (old, self.length));
        self.length = usize_to_u64(HEADER_BYTES);
        self.synced = self.length;
        self.write_states(|_| true)
    }

    /// Writes the states of some groups durably.
    fn write_states(&mut self, is_wanted: impl Fn(&Arc<str>) -> bool) -> Result<(), LogError> {
        let wanted = self.hard_states.iter().filter(|(group, _)| is_wanted(group));
        let states: Vec<LogRecord> = wanted
            .map(|(group, hard)| LogRecord::GroupState { group: group.clone(), hard: hard.clone() })
            .collect();
        self.append(&states.iter().collect::<Vec<_>>())?;
        self.sync()
    }

    /// Removes the oldest segment. First, a durable record says that the segment may be missing. So the loss of a
    /// needed segment is never taken for a removal. The directory is synced before the next removal, so that a replay
    /// never finds a gap.
    pub(crate) fn remove_oldest(&mut self) -> Result<Option<u64>, LogError> {
        let Some((number, (segment, _))) = self.sealed.pop_first() else { return Ok(None) };
        self.append(&[&LogRecord::SegmentReleased { segment: number }])?;
        self.sync()?;
        self.disk.remove(&segment.path).map_err(LogError::io("remove", &segment.path))?;
        let synced = self.disk.sync_dir(&self.directory);
        synced.map_err(LogError::io("sync", &self.directory))?;
        Ok(Some(number))
    }
}

/// Creates a segment. Its header is durable before any record follows.
fn create_durable_segment(
    disk: &dyn FileSystem,
    directory: &std::path::Path,
    number: u64,
    id: &DirectoryId,
) -> Result<SegmentFile, LogError> {
    let segment = segment::create(disk, directory, number, id)?;
    segment.file.sync().map_err(LogError::io("sync", &segment.path))?;
    disk.sync_dir(directory).map_err(LogError::io("sync", directory))?;
    Ok(segment)
}

fn usize_to_u64(bytes: usize) -> u64 {
    u64::try_from(bytes).unwrap_or(u64::MAX)
}

fn track_hard_state(hard_states: &mut BTreeMap<Arc<str>, HardState>, record: &LogRecord) {
    let mut hard = |group: &Arc<str>, change: &dyn Fn(&mut HardState)| {
        change(hard_states.entry(group.clone()).or_default());
    };
    match record {
        LogRecord::Vote { group, vote } => hard(group, &|h| h.vote = Some(vote.clone())),
        LogRecord::Committed { group, at } => hard(group, &|h| h.committed = *at),
        LogRecord::Purge { group, upto } => hard(group, &|h| h.purged = h.purged.max(Some(*upto))),
        LogRecord::RemoveGroup { group } => {
            hard_states.remove(group);
        }
        LogRecord::Entry { .. }
        | LogRecord::Truncate { .. }
        | LogRecord::GroupState { .. }
        | LogRecord::SegmentReleased { .. }
        | LogRecord::SyncMarker => {}
    }
}
