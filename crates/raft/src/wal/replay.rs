//! The replay of the log at the start: every record is read again, in order.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::LogPosition;
use super::disk::FileSystem;
use super::error::LogError;
use super::index::{GroupIndex, LogIndexMap, RecordLocation};
use super::record::{self, LogRecord, ParsedFrame};
use super::segment::{self, HEADER_BYTES, SegmentFile, SegmentHeader};
use crate::store::data_dir::DirectoryId;

/// The result of a replay.
pub(crate) struct ReplayedLog {
    pub(crate) index: LogIndexMap,
    /// The segments with their lengths, oldest first. The writer continues in the last one.
    pub(crate) segments: Vec<(SegmentFile, u64)>,
    /// The groups whose state stands in the last segment.
    pub(crate) stated_groups: BTreeSet<Arc<str>>,
}

struct LogReplay<'a> {
    disk: &'a dyn FileSystem,
    directory: &'a Path,
    id: &'a DirectoryId,
    result: ReplayedLog,
    /// The newest segment that may be missing. All older ones may be missing too.
    released: u64,
}

/// Reads all segments of a directory, which is created if necessary.
pub(crate) fn replay_segments(
    disk: &dyn FileSystem,
    directory: &Path,
    id: &DirectoryId,
    cache_bytes_max: usize,
) -> Result<ReplayedLog, LogError> {
    disk.create_dir(directory).map_err(LogError::io("create", directory))?;
    // An earlier process may have been killed before the names of the directory and its files were durable.
    for named in directory.parent().into_iter().chain([directory]) {
        disk.sync_dir(named).map_err(LogError::io("sync", named))?;
    }
    let files = disk.list_files(directory).map_err(LogError::io("list", directory))?;
    let mut numbers: Vec<u64> =
        files.iter().filter_map(|p| segment::parse_segment_number(p)).collect();
    numbers.sort_unstable();
    for (one, next) in numbers.iter().zip(numbers.iter().skip(1)) {
        if one + 1 != *next {
            return Err(LogError::MissingSegment {
                path: segment::segment_path(directory, one + 1),
            });
        }
    }
    let found = ReplayedLog {
        index: LogIndexMap::new(cache_bytes_max),
        segments: Vec::new(),
        stated_groups: BTreeSet::new(),
    };
    let mut replay = LogReplay { disk, directory, id, result: found, released: 0 };
    for number in &numbers {
        replay.replay_segment(*number, numbers.last() == Some(number))?;
    }
    if numbers.first().is_some_and(|first| *first > replay.released + 1) {
        let path = segment::segment_path(directory, replay.released + 1);
        return Err(LogError::MissingSegment { path });
    }
    let mut found = replay.result;
    for (name, group) in &mut found.index.groups {
        check_group(name, group)?;
    }
    Ok(found)
}

impl LogReplay<'_> {
    fn replay_segment(&mut self, number: u64, last: bool) -> Result<(), LogError> {
        let path = segment::segment_path(self.directory, number);
        let file = self.disk.open(&path).map_err(LogError::io("open", &path))?;
        let length = file.length().map_err(LogError::io("stat", &path))?;
        let mut bytes = vec![0; usize::try_from(length).unwrap_or(usize::MAX)];
        file.read_at(&mut bytes, 0).map_err(LogError::io("read", &path))?;
        let salt = match segment::decode_header(&bytes, &path, number, self.id)? {
            SegmentHeader::Valid(salt) => salt,
            // The power failed while the file was being created, before any record was written to it.
            SegmentHeader::Torn if last && bytes.len() <= HEADER_BYTES => {
                self.disk.remove(&path).map_err(LogError::io("remove", &path))?;
                let synced = self.disk.sync_dir(self.directory);
                return synced.map_err(LogError::io("sync", self.directory));
            }
            SegmentHeader::Torn => {
                let why = "its header is damaged".to_owned();
                return Err(LogError::Corrupt { path, offset: 0, why });
            }
        };
        let segment = SegmentFile { number, path, file, salt };
        let length = self.replay_records(&segment, Bytes::from(bytes), last)?;
        self.result.segments.push((segment, length));
        Ok(())
    }

    /// Reads the records of a segment, and cuts off its torn end. Returns the segment's length.
    fn replay_records(
        &mut self,
        segment: &SegmentFile,
        bytes: Bytes,
        last: bool,
    ) -> Result<u64, LogError> {
        let mut at = HEADER_BYTES;
        let mut synced_bytes = 0;
        self.result.stated_groups.clear();
        while at < bytes.len() {
            let offset = u64::try_from(at).unwrap_or(u64::MAX);
            let rest = bytes.slice(at..);
            match record::decode(rest.clone(), segment.salt) {
                ParsedFrame::Whole { record, length, synced } => {
                    let location = RecordLocation { segment: segment.number, offset, length };
                    self.apply_record(record, location);
                    at += length;
                    synced_bytes = synced_bytes.max(usize::try_from(synced).unwrap_or_default());
                }
                ParsedFrame::NewerVersion { version } => {
                    let path = segment.path.clone();
                    let found = version.into();
                    return Err(LogError::NewerVersion {
                        path,
                        found,
                        known: record::VERSION.into(),
                    });
                }
                ParsedFrame::Damaged { why }
                    if !last || record::has_later_sync(&rest, segment.salt, offset) =>
                {
                    let path = segment.path.clone();
                    let why = why.to_owned();
                    return Err(LogError::Corrupt { path, offset, why });
                }
                ParsedFrame::Damaged { why } => {
                    let path = segment.path.display();
                    tracing::warn!(%path, offset, why, "the torn end of the log is cut off");
                    segment.file.truncate(offset).map_err(LogError::io("cut", &segment.path))?;
                    break;
                }
            }
        }
        if last {
            let unproven = bytes.get(synced_bytes..at).unwrap_or_default();
            write_durably(segment, unproven, u64::try_from(synced_bytes).unwrap_or(u64::MAX))?;
        }
        Ok(u64::try_from(at).unwrap_or(u64::MAX))
    }

    fn apply_record(&mut self, record: LogRecord, location: RecordLocation) {
        let index = &mut self.result.index;
        match record {
            LogRecord::Entry { group, at, .. } => index.insert_written(&group, at, location),
            LogRecord::Vote { group, vote } => {
                index.group_mut(&group).hard_state.vote = Some(copy_bytes(&vote))
            }
            LogRecord::Committed { group, at } => index.group_mut(&group).hard_state.committed = at,
            LogRecord::Truncate { group, from } => index.truncate(&group, from),
            LogRecord::Purge { group, upto } => index.purge(&group, upto),
            LogRecord::GroupState { group, hard } => {
                self.result.stated_groups.insert(group.clone());
                let found = index.group_mut(&group);
                found.hard_state.vote = hard.vote.as_ref().map(copy_bytes);
                found.hard_state.committed = hard.committed;
                if let Some(upto) = hard.purged {
                    index.purge(&group, upto);
                }
            }
            LogRecord::RemoveGroup { group } => index.remove_group(&group),
            LogRecord::SegmentReleased { segment } => self.released = self.released.max(segment),
            LogRecord::SyncMarker => {}
        }
    }
}

/// Makes bytes durable that were read from the file, and of which no record proves that they were synced. They may be
/// in the system's memory only. After a failed sync, the system takes them for written, and another sync does nothing.
/// So they are written again.
fn write_durably(segment: &SegmentFile, bytes: &[u8], offset: u64) -> Result<(), LogError> {
    segment.file.write_at(bytes, offset).map_err(LogError::io("write", &segment.path))?;
    segment.file.sync().map_err(LogError::io("sync", &segment.path))
}

/// Copies the bytes. A slice would keep its whole segment in memory.
fn copy_bytes(bytes: &Bytes) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

/// Checks that a group's entries follow each other and its purge marker.
fn check_group(name: &Arc<str>, group: &mut GroupIndex) -> Result<(), LogError> {
    let mut next = group.hard_state.purged.map(|purged| purged.index + 1);
    for index in group.entries.keys() {
        if next.is_some_and(|next| next != *index) {
            let index = next.unwrap_or_default();
            return Err(LogError::MissingEntry { group: name.to_string(), index });
        }
        next = index.checked_add(1);
    }
    // The committed position is saved without waiting for the disk. It must not be ahead of the entries.
    let last = group.last_position();
    group.hard_state.committed =
        group.hard_state.committed.map(|at| last.map_or(at, |last: LogPosition| at.min(last)));
    if last.is_none() {
        group.hard_state.committed = None;
    }
    Ok(())
}
