//! The index of the buffered batches, held in memory.

use std::collections::BTreeMap;

use bailiwick_core::ids::{GroupId, UnixMillis};

use super::error::BufferError;

/// The bounds of the buffer: how much may wait, and for how long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BufferBounds {
    /// The number of batches.
    pub batches_max: usize,
    /// The bytes of all files.
    pub bytes_max: u64,
    /// The age after which a batch is dropped. `decide` allows 24 h.
    pub age_ms_max: i64,
}

impl Default for BufferBounds {
    fn default() -> Self {
        Self { batches_max: 100_000, bytes_max: 256 << 20, age_ms_max: 24 * 3600 * 1000 }
    }
}

/// The present size of the buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct BufferUsage {
    /// The number of batches.
    pub batches: usize,
    /// The bytes of their files.
    pub bytes: u64,
}

/// The name of a file without its extension. The order of the names is the order of arrival.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BatchId {
    received_ms: u64,
    number: u64,
}

impl BatchId {
    pub(super) fn file_name(self, extension: &str) -> String {
        format!("{:020}-{:020}.{extension}", self.received_ms, self.number)
    }

    pub(super) fn parse_file_name(name: &str) -> Option<(Self, &str)> {
        let (stem, extension) = name.split_once('.')?;
        let (received_ms, number) = stem.split_once('-')?;
        Some((
            Self { received_ms: received_ms.parse().ok()?, number: number.parse().ok()? },
            extension,
        ))
    }

    pub(super) fn is_expired(self, now: UnixMillis, age_ms_max: i64) -> bool {
        let received = i64::try_from(self.received_ms).unwrap_or(i64::MAX);
        now.0.saturating_sub(received) > age_ms_max
    }
}

/// The buffered files, and the space that they take.
#[derive(Debug, Default)]
pub(super) struct BatchIndex {
    /// The complete files and their sizes.
    batch_sizes: BTreeMap<BatchId, u64>,
    /// The groups of the files that were read. A round skips those of a group without a quorum unread.
    batch_groups: BTreeMap<BatchId, GroupId>,
    /// The files that were moved aside.
    pub(super) torn_ids: Vec<BatchId>,
    /// The space of the complete files and of those that are being written.
    usage: BufferUsage,
    /// The next file's number.
    next_number: u64,
}

impl BatchIndex {
    /// Returns the present size of the buffer.
    pub(super) fn usage(&self) -> BufferUsage {
        self.usage
    }

    /// Returns the time at which the oldest batch was received.
    pub(super) fn oldest_received_at(&self) -> Option<UnixMillis> {
        let (id, _) = self.batch_sizes.first_key_value()?;
        Some(UnixMillis(i64::try_from(id.received_ms).unwrap_or(i64::MAX)))
    }

    /// Returns all batches, oldest first.
    pub(super) fn batch_ids(&self) -> Vec<BatchId> {
        self.batch_sizes.keys().copied().collect()
    }

    pub(super) fn note_group(&mut self, id: BatchId, group: GroupId) {
        self.batch_groups.insert(id, group);
    }

    pub(super) fn is_of_groups(&self, id: BatchId, groups: &[GroupId]) -> bool {
        self.batch_groups.get(&id).is_some_and(|group| groups.contains(group))
    }

    /// Reserves space for a file that is about to be written. So the bounds also hold for batches that are stored at
    /// the same time.
    pub(super) fn reserve_batch(
        &mut self,
        received: UnixMillis,
        bytes: u64,
        bounds: &BufferBounds,
    ) -> Result<BatchId, BufferError> {
        let BufferUsage { batches, bytes: taken } = self.usage;
        if batches >= bounds.batches_max || taken.saturating_add(bytes) > bounds.bytes_max {
            return Err(BufferError::Full { batches, bytes: taken });
        }
        self.add_usage(bytes);
        let number = self.next_number;
        self.next_number = number.saturating_add(1);
        Ok(BatchId { received_ms: u64::try_from(received.0).unwrap_or_default(), number })
    }

    /// Releases the space of a file that was not written.
    pub(super) fn release_space(&mut self, bytes: u64) {
        self.usage.batches = self.usage.batches.saturating_sub(1);
        self.usage.bytes = self.usage.bytes.saturating_sub(bytes);
    }

    /// Adds the complete file of a reserved batch.
    pub(super) fn insert_written(&mut self, id: BatchId, bytes: u64) {
        self.batch_sizes.insert(id, bytes);
    }

    /// Adds a file that an earlier process wrote.
    pub(super) fn insert_recovered(&mut self, id: BatchId, bytes: u64) {
        self.add_usage(bytes);
        self.insert_written(id, bytes);
        self.next_number = self.next_number.max(id.number.saturating_add(1));
    }

    /// Removes a file that no longer exists.
    pub(super) fn remove(&mut self, id: BatchId) {
        self.batch_groups.remove(&id);
        if let Some(bytes) = self.batch_sizes.remove(&id) {
            self.release_space(bytes);
        }
    }

    fn add_usage(&mut self, bytes: u64) {
        self.usage.batches += 1;
        self.usage.bytes = self.usage.bytes.saturating_add(bytes);
    }
}
