//! The format of decision log files, and the check of their hash chain.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use bailiwick_core::limits;
use bailiwick_proto::store::DecisionRecord;
use prost::Message as _;
use sha2::{Digest as _, Sha256};

use super::FORMAT;

pub(super) const FILE_HEADER: &[u8] = b"bailiwick decisions 1\n";
const HASH_BYTES: usize = 32;
pub(super) const LENGTH_BYTES: usize = 4;
/// The most bytes of one record. The longest ones list what chance brought into a slate: up to
/// [`limits::SLATE_ITEMS_MAX`] items, each with its id.
pub(super) const RECORD_BYTES_MAX: usize = 1 << 20;
const _: () = assert!(
    RECORD_BYTES_MAX > 2 * limits::SLATE_ITEMS_MAX as usize * (limits::ITEM_ID_BYTES_MAX + 32)
);
/// The flag in a record's length which says that everything before the record was synced.
pub(super) const SYNCED_FLAG: u32 = 1 << 31;

pub(super) type ChainHash = [u8; HASH_BYTES];

/// The error for a decision log that can't be used.
#[derive(Debug, thiserror::Error)]
pub enum ChainError {
    /// The file can't be read or repaired.
    #[error("cannot use {}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The file is not a decision log, or has a newer version.
    #[error("{} is not a decision log of version {FORMAT}", path.display())]
    InvalidHeader {
        /// The file.
        path: PathBuf,
    },
    /// A record does not follow from the one before, although a later one is intact.
    #[error("{}: the chain breaks at byte {offset}", path.display())]
    BrokenChain {
        /// The file.
        path: PathBuf,
        /// The position of the broken record.
        offset: usize,
    },
}

impl ChainError {
    pub(super) fn io(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::Io { path: path.to_owned(), source }
    }
}

/// Reads a file's records and checks the chain. A torn end is left out.
///
/// # Errors
/// [`ChainError`] if the chain is broken.
pub fn read_records(path: &Path) -> Result<Vec<DecisionRecord>, ChainError> {
    let bytes = read_file(path)?;
    let chain = ChainPrefix::from_bytes(&bytes).ok_or_else(|| header_error(path))?;
    chain.check_tail(path, &bytes)?;
    Ok(chain.records)
}

/// The end of a file's chain.
pub(super) struct ChainTail {
    pub(super) hash: ChainHash,
    /// The number of bytes up to the end of the intact chain.
    pub(super) valid_len: usize,
    /// The last bytes of the intact chain, which no record proves to be on disk.
    pub(super) unproven_bytes: Vec<u8>,
    /// The bytes after the intact chain, which a crash has torn.
    pub(super) torn_bytes: Vec<u8>,
}

/// Returns the end of a file's chain. Returns `None` if not even the file's header reached the disk.
///
/// # Errors
/// [`ChainError`] if the chain breaks and an intact record follows the break.
pub(super) fn read_tail(path: &Path) -> Result<Option<ChainTail>, ChainError> {
    let bytes = read_file(path)?;
    match ChainPrefix::from_bytes(&bytes) {
        Some(chain) => chain.check_tail(path, &bytes).map(Some),
        None if is_torn_header(&bytes) => Ok(None),
        None => Err(header_error(path)),
    }
}

/// Encodes a record with its length, as it is hashed and written. `synced` says that everything before it was
/// synced.
pub(super) fn encode_frame(record: &DecisionRecord, synced: bool) -> Vec<u8> {
    let record = record.encode_to_vec();
    let length = u32::try_from(record.len()).unwrap_or(u32::MAX) & !SYNCED_FLAG;
    let length = if synced { length | SYNCED_FLAG } else { length };
    [&length.to_le_bytes(), record.as_slice()].concat()
}

pub(super) fn next_hash(before: &ChainHash, frame: &[u8]) -> ChainHash {
    Sha256::new().chain_update(before).chain_update(frame).finalize().into()
}

struct ChainPrefix {
    records: Vec<DecisionRecord>,
    hash: ChainHash,
    valid_len: usize,
    /// The number of bytes that were synced before a later record was written.
    synced_len: usize,
}

impl ChainPrefix {
    /// Follows the chain as far as it is intact. Returns `None` if the header is incomplete.
    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let rest = bytes.strip_prefix(FILE_HEADER)?;
        let (first, mut rest) = rest.split_first_chunk::<HASH_BYTES>()?;
        let (mut hash, mut records, mut synced_len) = (*first, Vec::new(), 0);
        while let Some((frame, after)) = split_record(&hash, rest) {
            let Ok(record) = DecisionRecord::decode(frame.get(LENGTH_BYTES..)?) else { break };
            if read_length(frame)? & SYNCED_FLAG != 0 {
                synced_len = bytes.len().saturating_sub(rest.len());
            }
            hash = next_hash(&hash, frame);
            rest = after;
            records.push(record);
        }
        let whole = bytes.len().saturating_sub(rest.len());
        Some(Self { records, hash, valid_len: whole, synced_len })
    }

    /// Checks the bytes after the intact chain. A power cut can leave anything after the last sync: fewer
    /// bytes, zeros, or only some of the pages. So a gap is damage only if a record behind it says that
    /// everything before was synced.
    fn check_tail(&self, path: &Path, bytes: &[u8]) -> Result<ChainTail, ChainError> {
        let torn = bytes.get(self.valid_len..).unwrap_or_default();
        if has_later_record(torn) {
            return Err(ChainError::BrokenChain { path: path.to_owned(), offset: self.valid_len });
        }
        let unproven = bytes.get(self.synced_len..self.valid_len).unwrap_or_default();
        Ok(ChainTail {
            hash: self.hash,
            valid_len: self.valid_len,
            unproven_bytes: unproven.to_vec(),
            torn_bytes: torn.to_vec(),
        })
    }
}

/// Returns the first record with its length, and the bytes after it. Returns `None` if the record does not
/// follow from `before`.
fn split_record<'a>(before: &ChainHash, bytes: &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
    let length = read_length(bytes)? & !SYNCED_FLAG;
    let length = usize::try_from(length).ok().filter(|length| *length <= RECORD_BYTES_MAX)?;
    let (frame, rest) = bytes.split_at_checked(LENGTH_BYTES + length)?;
    let (hash, rest) = rest.split_first_chunk::<HASH_BYTES>()?;
    (*hash == next_hash(before, frame)).then_some((frame, rest))
}

fn read_length(bytes: &[u8]) -> Option<u32> {
    bytes.first_chunk::<LENGTH_BYTES>().copied().map(u32::from_le_bytes)
}

/// Returns whether `bytes` contain an intact record which says that everything before it was synced. A record
/// is intact if it follows from the hash right before it.
fn has_later_record(bytes: &[u8]) -> bool {
    (0..bytes.len()).any(|at| {
        let after = bytes.get(at..).and_then(<[u8]>::split_first_chunk::<HASH_BYTES>);
        after.is_some_and(|(before, rest)| {
            read_length(rest).is_some_and(|length| length & SYNCED_FLAG != 0)
                && split_record(before, rest).is_some()
        })
    })
}

/// Returns whether a header is cut short, or has zeros in place of bytes that were not synced.
fn is_torn_header(bytes: &[u8]) -> bool {
    let beginning = bytes.get(..FILE_HEADER.len()).unwrap_or(bytes);
    FILE_HEADER.starts_with(beginning) || beginning.iter().all(|byte| *byte == 0)
}

fn read_file(path: &Path) -> Result<Vec<u8>, ChainError> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|mut file| file.read_to_end(&mut bytes));
    read.map_err(ChainError::io(path))?;
    Ok(bytes)
}

fn header_error(path: &Path) -> ChainError {
    ChainError::InvalidHeader { path: path.to_owned() }
}
