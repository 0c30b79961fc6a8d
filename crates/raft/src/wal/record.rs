//! The records of the log, and their frames.
//!
//! ```text
//! magic u32 | length u32 | checksum u32 | version u8 | kind u8 | synced u32 | body (protobuf)
//! ```
//! All numbers are little-endian. `length` and the checksum cover the bytes from `version` on. The checksum begins
//! with the segment's salt. So bytes of an older file never pass for a record, nor do bytes inside a value that look
//! like one.
//!
//! Each record notes in `synced` how much of the segment was synced before it. A power cut can lose any pages of the
//! last batch, so a gap is a torn end. If a record behind the gap says that the gap was synced, it is damage.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use prost::Message;

use super::LogPosition;

const MAGIC: [u8; 4] = *b"bwR1";
pub(crate) const VERSION: u8 = 1;
/// The bytes before the counted part.
const FRAME_HEAD_BYTES: usize = 12;
/// The bytes of version, kind and `synced`.
const RECORD_PREFIX_BYTES: usize = 6;
/// The most bytes that a record may have. An entry with one upload fits, with room to spare.
pub(crate) const RECORD_BYTES_MAX: usize = 80 << 20;

/// The state of a group besides its entries.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct HardState {
    pub(crate) vote: Option<Bytes>,
    pub(crate) committed: Option<LogPosition>,
    pub(crate) purged: Option<LogPosition>,
}

/// One record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LogRecord {
    /// An entry, first written or carried over from an old segment.
    Entry { group: Arc<str>, at: LogPosition, body: Bytes },
    /// The vote of a group.
    Vote { group: Arc<str>, vote: Bytes },
    /// The last committed position that the group has saved.
    Committed { group: Arc<str>, at: Option<LogPosition> },
    /// Entries from `from` on are void.
    Truncate { group: Arc<str>, from: u64 },
    /// Entries up to `upto` are no longer needed.
    Purge { group: Arc<str>, upto: LogPosition },
    /// The state of a group besides its entries. Each segment begins with it.
    GroupState { group: Arc<str>, hard: HardState },
    /// The node has left the group.
    RemoveGroup { group: Arc<str> },
    /// Segments up to this one may be missing.
    SegmentReleased { segment: u64 },
    /// A record without content. Its `synced` proves that everything before it was durable.
    SyncMarker,
}

#[derive(Clone, PartialEq, Message)]
struct PositionForm {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(uint64, tag = "2")]
    index: u64,
}

#[derive(Clone, PartialEq, Message)]
struct RecordForm {
    #[prost(string, tag = "1")]
    group: String,
    /// The position of an entry, the committed position of a state, the `from` of a truncation, or the released
    /// segment.
    #[prost(message, optional, tag = "2")]
    at: Option<PositionForm>,
    /// The bytes of an entry, or a vote.
    #[prost(bytes = "bytes", optional, tag = "3")]
    body: Option<Bytes>,
    #[prost(message, optional, tag = "4")]
    purged: Option<PositionForm>,
}

fn position_to_form(position: LogPosition) -> PositionForm {
    PositionForm { term: position.term, index: position.index }
}

fn form_to_position(form: &PositionForm) -> LogPosition {
    LogPosition { term: form.term, index: form.index }
}

impl LogRecord {
    fn kind(&self) -> u8 {
        match self {
            Self::Entry { .. } => 1,
            Self::Vote { .. } => 2,
            Self::Committed { .. } => 3,
            Self::Truncate { .. } => 4,
            Self::Purge { .. } => 5,
            Self::GroupState { .. } => 6,
            Self::RemoveGroup { .. } => 7,
            Self::SyncMarker => 8,
            Self::SegmentReleased { .. } => 9,
        }
    }

    fn to_form(&self) -> RecordForm {
        let named =
            |group: &Arc<str>| RecordForm { group: group.to_string(), ..Default::default() };
        match self {
            Self::Entry { group, at, body } => RecordForm {
                at: Some(position_to_form(*at)),
                body: Some(body.clone()),
                ..named(group)
            },
            Self::Vote { group, vote } => RecordForm { body: Some(vote.clone()), ..named(group) },
            Self::Committed { group, at } => {
                RecordForm { at: at.map(position_to_form), ..named(group) }
            }
            Self::Truncate { group, from } => {
                RecordForm { at: Some(PositionForm { term: 0, index: *from }), ..named(group) }
            }
            Self::Purge { group, upto } => {
                RecordForm { purged: Some(position_to_form(*upto)), ..named(group) }
            }
            Self::GroupState { group, hard } => RecordForm {
                at: hard.committed.map(position_to_form),
                body: hard.vote.clone(),
                purged: hard.purged.map(position_to_form),
                ..named(group)
            },
            Self::SegmentReleased { segment } => {
                let at = Some(PositionForm { term: 0, index: *segment });
                RecordForm { at, ..Default::default() }
            }
            Self::RemoveGroup { group } => named(group),
            Self::SyncMarker => RecordForm::default(),
        }
    }

    fn from_form(kind: u8, f: RecordForm) -> Option<Self> {
        let group: Arc<str> = f.group.into();
        let at = f.at.as_ref().map(form_to_position);
        let purged = f.purged.as_ref().map(form_to_position);
        Some(match kind {
            1 => Self::Entry { group, at: at?, body: f.body? },
            2 => Self::Vote { group, vote: f.body? },
            3 => Self::Committed { group, at },
            4 => Self::Truncate { group, from: at?.index },
            5 => Self::Purge { group, upto: purged? },
            6 => {
                Self::GroupState { group, hard: HardState { vote: f.body, committed: at, purged } }
            }
            7 => Self::RemoveGroup { group },
            8 => Self::SyncMarker,
            9 => Self::SegmentReleased { segment: at?.index },
            _ => return None,
        })
    }
}

fn compute_checksum(salt: u32, counted: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(salt);
    hasher.update(counted);
    hasher.finalize()
}

/// Appends the frame of `record` to `out`, and returns its length.
pub(crate) fn encode(record: &LogRecord, salt: u32, synced: u32, out: &mut Vec<u8>) -> usize {
    let form = record.to_form();
    let mut counted = Vec::with_capacity(RECORD_PREFIX_BYTES + form.encoded_len());
    counted.extend([VERSION, record.kind()]);
    counted.extend(synced.to_le_bytes());
    form.encode_raw(&mut counted);
    append_frame(&counted, salt, out);
    FRAME_HEAD_BYTES + counted.len()
}

/// Appends a frame to `out`: a head with a checksum, then the counted part.
pub(crate) fn append_frame(counted: &[u8], salt: u32, out: &mut Vec<u8>) {
    out.extend(MAGIC);
    out.extend(u32::try_from(counted.len()).unwrap_or(u32::MAX).to_le_bytes());
    out.extend(compute_checksum(salt, counted).to_le_bytes());
    out.extend(counted);
}

/// The result of reading the beginning of some bytes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ParsedFrame {
    /// A complete record.
    Whole {
        record: LogRecord,
        /// The bytes of the frame.
        length: usize,
        /// The bytes of the segment that were durable when the record was written.
        synced: u32,
    },
    /// A complete record of a newer build.
    NewerVersion { version: u8 },
    /// No complete record.
    Damaged { why: &'static str },
}

/// Returns the counted part of a frame and the frame's length, if the checksum matches.
fn verify_frame(mut bytes: Bytes, salt: u32) -> Result<(Bytes, usize), &'static str> {
    if bytes.len() < FRAME_HEAD_BYTES + RECORD_PREFIX_BYTES {
        return Err("the file ends inside a record");
    }
    let mut magic = [0; 4];
    bytes.copy_to_slice(&mut magic);
    if magic != MAGIC {
        return Err("no record begins here");
    }
    let length = usize::try_from(bytes.get_u32_le()).unwrap_or(usize::MAX);
    let expected = bytes.get_u32_le();
    if !(RECORD_PREFIX_BYTES..=RECORD_BYTES_MAX).contains(&length) {
        return Err("the record's length is not plausible");
    }
    if bytes.len() < length {
        return Err("the file ends inside a record");
    }
    bytes.truncate(length);
    if compute_checksum(salt, &bytes) == expected {
        Ok((bytes, FRAME_HEAD_BYTES + length))
    } else {
        Err("the record's checksum does not match")
    }
}

/// Reads the frame at the beginning of `bytes`.
pub(crate) fn decode(bytes: Bytes, salt: u32) -> ParsedFrame {
    let (mut counted, length) = match verify_frame(bytes, salt) {
        Ok(found) => found,
        Err(why) => return ParsedFrame::Damaged { why },
    };
    let version = counted.get_u8();
    let kind = counted.get_u8();
    let synced = counted.get_u32_le();
    if version > VERSION {
        return ParsedFrame::NewerVersion { version };
    }
    let form = RecordForm::decode(counted).ok();
    match form.and_then(|form| LogRecord::from_form(kind, form)) {
        Some(record) => ParsedFrame::Whole { record, length, synced },
        None => ParsedFrame::Damaged { why: "the record is of no known kind" },
    }
}

/// Whether a later record in `bytes` was written when more than `offset` bytes of the segment were durable.
pub(crate) fn has_later_sync(bytes: &Bytes, salt: u32, offset: u64) -> bool {
    let mut at = 0;
    while let Some(next) = find_magic(bytes, at) {
        if let Ok((mut counted, _)) = verify_frame(bytes.slice(next..), salt) {
            counted.advance(2);
            if u64::from(counted.get_u32_le()) > offset {
                return true;
            }
        }
        at = next + 1;
    }
    false
}

fn find_magic(bytes: &[u8], from: usize) -> Option<usize> {
    let rest = bytes.get(from..)?;
    rest.windows(MAGIC.len()).position(|window| window == MAGIC).map(|at| from + at)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn group() -> Arc<str> {
        "users-eu-0".into()
    }

    fn all() -> Vec<LogRecord> {
        let at = LogPosition { term: 3, index: 7 };
        let hard =
            HardState { vote: Some(Bytes::from_static(b"v")), committed: Some(at), purged: None };
        vec![
            LogRecord::Entry { group: group(), at, body: Bytes::from_static(b"body") },
            LogRecord::Vote { group: group(), vote: Bytes::from_static(b"vote") },
            LogRecord::Committed { group: group(), at: None },
            LogRecord::Truncate { group: group(), from: 9 },
            LogRecord::Purge { group: group(), upto: at },
            LogRecord::GroupState { group: group(), hard },
            LogRecord::RemoveGroup { group: group() },
            LogRecord::SegmentReleased { segment: 4 },
            LogRecord::SyncMarker,
        ]
    }

    #[test]
    fn every_record_comes_back_and_no_damaged_one_does() {
        for record in all() {
            let mut out = Vec::new();
            let length = encode(&record, 5, 11, &mut out);
            assert_eq!(length, out.len());
            let whole = ParsedFrame::Whole { record, length, synced: 11 };
            assert_eq!(decode(Bytes::from(out.clone()), 5), whole);
            assert_matches!(
                decode(Bytes::from(out.clone()), 6),
                ParsedFrame::Damaged { .. },
                "other salt"
            );
            for at in 0..out.len() {
                let mut bad = out.clone();
                bad[at] ^= 0x40;
                assert_matches!(
                    decode(Bytes::from(bad), 5),
                    ParsedFrame::Damaged { .. },
                    "flip at {at}"
                );
                let cut = Bytes::copy_from_slice(&out[..at]);
                assert_matches!(decode(cut, 5), ParsedFrame::Damaged { .. }, "cut at {at}");
            }
        }
    }

    #[test]
    fn only_a_record_written_after_a_sync_proves_damage() {
        let mut out = b"garbage".to_vec();
        encode(&LogRecord::SyncMarker, 5, 100, &mut out);
        let bytes = Bytes::from(out);
        assert!(has_later_sync(&bytes, 5, 99));
        assert!(!has_later_sync(&bytes, 5, 100));
        assert!(!has_later_sync(&bytes, 6, 0), "a record of another file proves nothing");
    }
}
