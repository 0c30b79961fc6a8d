//! The cleanup of old segments. A segment without a live entry is removed.
//!
//! The live entries of slow groups (stragglers) can keep an old segment alive. If too much of the log is dead, they
//! are copied from the oldest segment to the newest one. A rewrite does that with all segments.
//!
//! Only the oldest segment is ever removed. So a truncation is never removed before the entries that it voids.

use bailiwick_base::injected_bug;
use bytes::Bytes;

use super::LogPosition;
use super::error::LogError;
use super::index::{EntryKey, RecordLocation};
use super::record::{self, LogRecord, ParsedFrame};
use super::segment::SegmentFile;
use super::shared::SharedLog;
use super::writer::{Durability, SegmentWriter};

/// The next step for the oldest segment.
enum CleanupStep {
    Nothing,
    /// Removals are queued that the disk does not have yet. The cleanup must wait for them.
    Later,
    Remove,
    CarryOver(Vec<(EntryKey, u64, RecordLocation)>),
}

/// Whether the log is clean, or must be cleaned after the next batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CleanupStatus {
    Done,
    Later,
}

/// Cleans the log. Called by the writer, between batches.
pub(crate) fn clean_segments(
    shared: &SharedLog,
    writer: &mut SegmentWriter,
) -> Result<CleanupStatus, LogError> {
    if writer.active.number < shared.lock_state().first_kept_segment {
        writer.rotate()?;
        shared.lock_state().segments.insert(writer.active.number, writer.active.clone());
    }
    loop {
        match next_step(shared, writer) {
            CleanupStep::Nothing => return Ok(CleanupStatus::Done),
            CleanupStep::Later => return Ok(CleanupStatus::Later),
            CleanupStep::Remove => {
                if let Some(number) = writer.remove_oldest()? {
                    shared.lock_state().segments.remove(&number);
                }
            }
            CleanupStep::CarryOver(entries) => carry_over(shared, writer, entries)?,
        }
    }
}

fn next_step(shared: &SharedLog, writer: &SegmentWriter) -> CleanupStep {
    let Some(oldest) = writer.sealed.keys().next().copied() else { return CleanupStep::Nothing };
    let state = shared.lock_state();
    // INVARIANT: if no removal is queued, a replay would find the same written entries as the index holds. An entry
    // whose truncation is only queued would be needed if the power failed now.
    if state.removals > 0 {
        return CleanupStep::Later;
    }
    let mut live = 0;
    let mut stragglers = Vec::new();
    for (key, term, location) in state.index.written_entries() {
        live += u64::try_from(location.length).unwrap_or_default();
        if location.segment == oldest {
            stragglers.push((key, term, location));
        }
    }
    if stragglers.is_empty() {
        return CleanupStep::Remove;
    }
    if oldest < state.first_kept_segment && injected_bug!(RewriteLosesEntries) {
        return CleanupStep::Remove;
    }
    if oldest < state.first_kept_segment
        || writer.total_bytes() > 2 * live + 2 * writer.segment_bytes
    {
        CleanupStep::CarryOver(stragglers)
    } else {
        CleanupStep::Nothing
    }
}

fn carry_over(
    shared: &SharedLog,
    writer: &mut SegmentWriter,
    entries: Vec<(EntryKey, u64, RecordLocation)>,
) -> Result<(), LogError> {
    let mut records = Vec::with_capacity(entries.len());
    for (key, term, location) in &entries {
        let Some((segment, _)) = writer.sealed.get(&location.segment) else { continue };
        let at = LogPosition { term: *term, index: key.index };
        records.push(LogRecord::Entry {
            group: key.group.clone(),
            at,
            body: read_entry(segment, *location)?,
        });
    }
    let locations = writer.write(&records.iter().collect::<Vec<_>>(), Durability::Durable)?;
    let mut state = shared.lock_state();
    state.segments.insert(writer.active.number, writer.active.clone());
    for ((key, ..), location) in entries.iter().zip(locations) {
        state.index.set_location(key, location);
    }
    Ok(())
}

/// Reads the entry at a location, and checks it once more.
pub(crate) fn read_entry(
    segment: &SegmentFile,
    location: RecordLocation,
) -> Result<Bytes, LogError> {
    let mut bytes = vec![0; location.length];
    let read = segment.file.read_at(&mut bytes, location.offset);
    read.map_err(LogError::io("read", &segment.path))?;
    match record::decode(bytes.into(), segment.salt) {
        ParsedFrame::Whole { record: LogRecord::Entry { body, .. }, .. } => Ok(body),
        ParsedFrame::Damaged { why } => Err(corrupt_error(segment, location, why)),
        _ => Err(corrupt_error(segment, location, "another record stands there")),
    }
}

fn corrupt_error(segment: &SegmentFile, location: RecordLocation, why: &str) -> LogError {
    LogError::Corrupt { path: segment.path.clone(), offset: location.offset, why: why.to_owned() }
}
