//! The format of decision log files, and the check of their hash chain.

use std::io;
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

pub(super) const FILE_HEADER: &[u8] = b"bailiwick decisions 2\n";
pub(super) const HASH_BYTES: usize = 16;
/// The header of releases 0.1 and 0.2, and the bytes of their hashes.
const FIRST_FORM: (&[u8], usize) = (b"bailiwick decisions 1\n", 32);
const LENGTH_BYTES: usize = 4;
/// The most bytes of one frame.
pub(super) const FRAME_BYTES_MAX: usize = 1 << 20;
/// The flag in a record's length which says that everything before the record was synced.
const SYNCED_FLAG: u32 = 1 << 31;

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
    #[error("{} is not a decision log that this release reads", path.display())]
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

/// The intact beginning of a file.
pub(super) struct ChainPrefix<'a> {
    /// The content of each frame.
    pub(super) bodies: Vec<&'a [u8]>,
    /// The last hash. Its length tells the file's form.
    pub(super) hash: &'a [u8],
    /// The number of bytes up to the end of the intact chain. A crash has torn the rest.
    pub(super) valid_len: usize,
    /// The number of bytes that were synced before a later frame was written.
    pub(super) synced_len: usize,
}

impl<'a> ChainPrefix<'a> {
    /// Follows the chain as far as it is intact. Returns `None` if not even the file's header reached the disk.
    ///
    /// A power cut can leave anything after the last sync: fewer bytes, zeros, or only some of the pages. So a gap is
    /// damage only if a frame behind it says that everything before was synced.
    pub(super) fn read(path: &Path, bytes: &'a [u8]) -> Result<Option<Self>, ChainError> {
        let open = |(header, hash_bytes): (&[u8], usize)| {
            bytes.strip_prefix(header)?.split_at_checked(hash_bytes)
        };
        let Some((mut hash, mut rest)) =
            open((FILE_HEADER, HASH_BYTES)).or_else(|| open(FIRST_FORM))
        else {
            return is_torn_header(bytes)
                .then_some(None)
                .ok_or(ChainError::InvalidHeader { path: path.to_owned() });
        };
        let mut bodies = Vec::new();
        let mut synced_len = 0;
        while let Some((body, next, after)) = split_frame(hash, rest) {
            if is_synced(rest) {
                synced_len = bytes.len() - rest.len();
            }
            bodies.push(body);
            hash = next;
            rest = after;
        }
        let valid_len = bytes.len() - rest.len();
        let is_followed = |at| {
            let after = rest.get(at..).and_then(|it: &[u8]| it.split_at_checked(hash.len()));
            after.is_some_and(|(before, frame)| {
                is_synced(frame) && split_frame(before, frame).is_some()
            })
        };
        if (0..rest.len()).any(is_followed) {
            Err(ChainError::BrokenChain { path: path.to_owned(), offset: valid_len })
        } else {
            Ok(Some(Self { bodies, hash, valid_len, synced_len }))
        }
    }
}

/// Returns the frame of a batch, and moves `hash` on. `synced` says that everything before it was synced.
pub(super) fn encode_frame(body: &[u8], synced: bool, hash: &mut Vec<u8>) -> Vec<u8> {
    let length = body.len() as u32 | if synced { SYNCED_FLAG } else { 0 };
    let frame = [&length.to_le_bytes(), body].concat();
    *hash = next_hash(hash, &frame).into_iter().take(HASH_BYTES).collect();
    [frame, hash.clone()].concat()
}

fn next_hash(before: &[u8], frame: &[u8]) -> [u8; 32] {
    Sha256::new().chain_update(before).chain_update(frame).finalize().into()
}

/// Returns the first frame's body and hash, and the bytes after it. Returns `None` if it does not follow from `before`.
fn split_frame<'a>(before: &[u8], bytes: &'a [u8]) -> Option<(&'a [u8], &'a [u8], &'a [u8])> {
    let length =
        Some((read_length(bytes)? & !SYNCED_FLAG) as usize).filter(|it| *it <= FRAME_BYTES_MAX)?;
    let (frame, rest) = bytes.split_at_checked(LENGTH_BYTES + length)?;
    let (hash, rest) = rest.split_at_checked(before.len())?;
    next_hash(before, frame).starts_with(hash).then_some((frame.get(LENGTH_BYTES..)?, hash, rest))
}

fn read_length(bytes: &[u8]) -> Option<u32> {
    bytes.first_chunk::<LENGTH_BYTES>().copied().map(u32::from_le_bytes)
}

fn is_synced(frame: &[u8]) -> bool {
    read_length(frame).is_some_and(|length| length & SYNCED_FLAG != 0)
}

/// Returns whether a header is cut short, or has zeros in place of bytes that were not synced.
fn is_torn_header(bytes: &[u8]) -> bool {
    let beginning = bytes.get(..FILE_HEADER.len()).unwrap_or(bytes);
    [FILE_HEADER, FIRST_FORM.0].iter().any(|header| header.starts_with(beginning))
        || beginning.iter().all(|byte| *byte == 0)
}
