//! The log's index: the location of each group's entries, and the newest entries themselves.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::LogPosition;
use super::error::LogError;
use super::record::HardState;

/// The location of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RecordLocation {
    pub(crate) segment: u64,
    pub(crate) offset: u64,
    pub(crate) length: usize,
}

/// One entry.
#[derive(Debug, Clone)]
pub(crate) struct IndexedEntry {
    pub(crate) term: u64,
    /// The number that tells this entry from a truncated one of the same index.
    pub(crate) serial: u64,
    /// The entry's location, once it is written.
    pub(crate) location: Option<RecordLocation>,
    /// The entry itself. It is present until it is written, and then as long as the cache has room.
    pub(crate) body: Option<Bytes>,
}

/// The index of one group.
#[derive(Debug, Default)]
pub(crate) struct GroupIndex {
    pub(crate) hard_state: HardState,
    pub(crate) entries: BTreeMap<u64, IndexedEntry>,
}

impl GroupIndex {
    /// Returns the position of the last entry. If there is none, returns the last purged position.
    pub(crate) fn last_position(&self) -> Option<LogPosition> {
        let last = self.entries.last_key_value();
        last.map(|(index, entry)| LogPosition { term: entry.term, index: *index })
            .or(self.hard_state.purged)
    }
}

/// The key of one entry. It is valid until the entry is truncated.
#[derive(Debug, Clone)]
pub(crate) struct EntryKey {
    pub(crate) group: Arc<str>,
    pub(crate) index: u64,
    pub(crate) serial: u64,
}

/// The index of all groups.
#[derive(Debug)]
pub(crate) struct LogIndexMap {
    pub(crate) groups: BTreeMap<Arc<str>, GroupIndex>,
    serial: u64,
    /// The entries in memory, oldest first. Some may no longer exist.
    cached: VecDeque<EntryKey>,
    cached_bytes: usize,
    cache_bytes_max: usize,
}

impl LogIndexMap {
    pub(crate) fn new(cache_bytes_max: usize) -> Self {
        Self {
            groups: BTreeMap::new(),
            serial: 0,
            cached: VecDeque::new(),
            cached_bytes: 0,
            cache_bytes_max,
        }
    }

    pub(crate) fn group_mut(&mut self, name: &Arc<str>) -> &mut GroupIndex {
        self.groups.entry(name.clone()).or_default()
    }

    /// Checks that an entry at `index` would follow what is there.
    pub(crate) fn check_consecutive(&self, name: &Arc<str>, index: u64) -> Result<(), LogError> {
        let last = self.groups.get(name).and_then(GroupIndex::last_position);
        match last {
            Some(last) if last.index.checked_add(1) != Some(index) => {
                Err(LogError::NotConsecutive {
                    group: name.to_string(),
                    last: last.index,
                    found: index,
                })
            }
            _ => Ok(()),
        }
    }

    /// Adds an entry that is not written yet, and returns its key.
    pub(crate) fn append(&mut self, name: &Arc<str>, at: LogPosition, body: Bytes) -> EntryKey {
        self.serial += 1;
        let key = EntryKey { group: name.clone(), index: at.index, serial: self.serial };
        self.cached_bytes += body.len();
        self.cached.push_back(key.clone());
        let entry =
            IndexedEntry { term: at.term, serial: self.serial, location: None, body: Some(body) };
        self.group_mut(name).entries.insert(at.index, entry);
        key
    }

    /// Adds an entry that was found on disk.
    pub(crate) fn insert_written(
        &mut self,
        name: &Arc<str>,
        at: LogPosition,
        location: RecordLocation,
    ) {
        self.serial += 1;
        let entry = IndexedEntry {
            term: at.term,
            serial: self.serial,
            location: Some(location),
            body: None,
        };
        self.group_mut(name).entries.insert(at.index, entry);
    }

    /// Sets the location of a written entry, unless the entry has been truncated since.
    pub(crate) fn set_location(&mut self, key: &EntryKey, location: RecordLocation) {
        if let Some(entry) = self.entry_mut(key) {
            entry.location = Some(location);
        }
    }

    fn entry_mut(&mut self, key: &EntryKey) -> Option<&mut IndexedEntry> {
        let entry = self.groups.get_mut(&key.group)?.entries.get_mut(&key.index)?;
        (entry.serial == key.serial).then_some(entry)
    }

    pub(crate) fn truncate(&mut self, name: &Arc<str>, from: u64) {
        let gone = self.group_mut(name).entries.split_off(&from);
        self.subtract_live_bytes(&gone);
    }

    pub(crate) fn purge(&mut self, name: &Arc<str>, upto: LogPosition) {
        let group = self.group_mut(name);
        group.hard_state.purged = group.hard_state.purged.max(Some(upto));
        let kept = group.entries.split_off(&upto.index.saturating_add(1));
        let gone = std::mem::replace(&mut group.entries, kept);
        self.subtract_live_bytes(&gone);
    }

    pub(crate) fn remove_group(&mut self, name: &Arc<str>) {
        if let Some(gone) = self.groups.remove(name) {
            self.subtract_live_bytes(&gone.entries);
        }
    }

    fn subtract_live_bytes(&mut self, gone: &BTreeMap<u64, IndexedEntry>) {
        let bytes: usize = gone.values().filter_map(|s| s.body.as_ref()).map(Bytes::len).sum();
        self.cached_bytes = self.cached_bytes.saturating_sub(bytes);
    }

    /// Drops the oldest written entries from memory, until the cache is within its bound.
    pub(crate) fn evict_cached(&mut self) {
        self.drop_stale_keys();
        while self.cached_bytes > self.cache_bytes_max {
            let Some(key) = self.cached.pop_front() else { return };
            let Some(entry) = self.entry_mut(&key) else { continue };
            if entry.location.is_none() {
                self.cached.push_front(key);
                return;
            }
            let bytes = entry.body.take().map_or(0, |body| body.len());
            self.cached_bytes = self.cached_bytes.saturating_sub(bytes);
        }
    }

    /// Removes the keys of purged entries from the queue of cached ones. This happens only once the queue is twice as
    /// long as the number of entries, so that it costs little.
    fn drop_stale_keys(&mut self) {
        let entries: usize = self.groups.values().map(|group| group.entries.len()).sum();
        if self.cached.len() <= 2 * entries + 1024 {
            return;
        }
        let mut cached = std::mem::take(&mut self.cached);
        cached.retain(|key| self.entry_mut(key).is_some());
        self.cached = cached;
    }

    /// Returns the existing entries of a range.
    pub(crate) fn entries(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> Vec<(LogPosition, IndexedEntry)> {
        if range.is_empty() {
            return Vec::new();
        }
        let Some(group) = self.groups.get(name) else { return Vec::new() };
        let entries = group.entries.range(range);
        entries
            .map(|(i, entry)| (LogPosition { term: entry.term, index: *i }, entry.clone()))
            .collect()
    }

    /// Returns every entry that is on disk.
    pub(crate) fn written_entries(&self) -> impl Iterator<Item = (EntryKey, u64, RecordLocation)> {
        self.groups.iter().flat_map(|(name, group)| {
            group.entries.iter().filter_map(|(index, entry)| {
                let group = name.clone();
                let index = *index;
                let serial = entry.serial;
                Some((EntryKey { group, index, serial }, entry.term, entry.location?))
            })
        })
    }
}
