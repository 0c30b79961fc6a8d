//! Index files. A new node fetches one instead of building the index. A node maps its own file when it starts.
//!
//! There are two ways to load a file:
//! - *Opening* is for a file from elsewhere. It reads and hashes the whole file, checks vectors and codes, and puts
//!   everything on huge pages.
//! - *Mapping* is for a node's own file. It checks the checksums and every reference from one table into another.
//!   Searches then read the file where the system caches it.
//!
//! Both notice any flipped bit. There is one exception: a mapping notices a flip in the hash at the end only if the
//! caller passes the expected hash. That hash has no influence on answers.
//!
//! Both trust the measurements of the graph in the file. These determine how fast and how far a search goes.

pub(crate) mod header;
pub(crate) mod read;
pub(crate) mod write;

use std::fs::File;
use std::io::{BufReader, BufWriter, Read};
use std::path::Path;

use bailiwick_base::durable::{self, FileAccess};

use crate::error::AnnError;
use crate::file::header::{MAGIC, START_LEN, VERSION};
use crate::file::read::IndexFile;
use crate::file::write::write_index;
use crate::index::live::{IndexGeneration, IndexSnapshot, LiveIndex};
use crate::index::segment::MutableSegment;
use crate::memory::bytes::file_error;
use crate::options::IndexOptions;
use crate::space::{ROW_LIMIT, RowId, VectorSpace};

/// The metadata of an index file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IndexFileInfo {
    /// The SHA-256 of the whole content. The last 32 bytes of the file are this hash.
    pub sha256: [u8; 32],
    /// The length of the file in bytes.
    pub bytes: u64,
    /// The number of live rows in the file.
    pub rows: usize,
    /// A mark that the caller chose: the log index up to which the file has all writes.
    pub stamp: u64,
}

/// An index that was loaded from a file.
#[derive(Debug)]
pub struct LoadedIndex {
    /// The index.
    pub index: LiveIndex,
    /// The metadata of the file.
    pub file_info: IndexFileInfo,
    /// The note that the caller saved with the index.
    pub note: Vec<u8>,
}

impl LiveIndex {
    /// Writes the index to `path`, completely or not at all. `stamp` is the log index that the caller had applied
    /// *before* this call. A reader of the file catches up from there.
    ///
    /// # Errors
    /// [`AnnError::Io`] if the file system refuses.
    pub fn save(&self, path: &Path, stamp: u64) -> Result<IndexFileInfo, AnnError> {
        self.save_with_note(path, stamp, |_| Vec::new())
    }

    /// Saves the index like [`LiveIndex::save`], with a note of the caller. `note` gets the rows of the frozen
    /// generation in the file's order. If the note names these rows, another node can find its own row for each of
    /// them. [`LiveIndex::import_generation`] needs that.
    ///
    /// # Errors
    /// The errors of [`LiveIndex::save`].
    pub fn save_with_note(
        &self,
        path: &Path,
        stamp: u64,
        note: impl FnOnce(&[RowId]) -> Vec<u8>,
    ) -> Result<IndexFileInfo, AnnError> {
        let io = |source| AnnError::Io { path: path.display().to_string(), source };
        let write = |out: &mut File| write_index(self, BufWriter::new(out), stamp, note);
        durable::replace_file_with(path, FileAccess::Public, write).map_err(io)
    }

    /// Returns the bytes that [`LiveIndex::save`] would write. The caller can put them into a file of its own.
    ///
    /// # Errors
    /// [`AnnError::Io`] in theory. Writing to memory does not fail.
    pub fn to_bytes(&self, stamp: u64) -> Result<Vec<u8>, AnnError> {
        let mut bytes = Vec::new();
        let written = write_index(self, &mut bytes, stamp, |_| Vec::new());
        written.map_err(|source| AnnError::Io { path: "memory".to_owned(), source })?;
        Ok(bytes)
    }

    /// Reads an index of `space` from `path`. `expected` is the hash that the catalog committed. If it is given, the
    /// content must have that hash.
    ///
    /// # Errors
    /// [`AnnError::HashMismatch`], [`AnnError::File`], [`AnnError::SpaceMismatch`], [`AnnError::Memory`] or
    /// [`AnnError::Io`]. This never returns a wrong index.
    pub fn open(
        path: &Path,
        space: &VectorSpace,
        options: IndexOptions,
        expected: Option<&[u8; 32]>,
    ) -> Result<(Self, IndexFileInfo), AnnError> {
        Self::open_with_note(path, space, options, expected)
            .map(|loaded| (loaded.index, loaded.file_info))
    }

    /// Opens an index like [`LiveIndex::open`], and also returns the caller's note.
    ///
    /// # Errors
    /// The errors of [`LiveIndex::open`].
    pub fn open_with_note(
        path: &Path,
        space: &VectorSpace,
        options: IndexOptions,
        expected: Option<&[u8; 32]>,
    ) -> Result<LoadedIndex, AnnError> {
        let io = |source| AnnError::Io { path: path.display().to_string(), source };
        let source = File::open(path).map_err(io)?;
        let bytes = source.metadata().map_err(io)?.len();
        Self::read_from(BufReader::new(source), bytes, space, options, expected)
    }

    /// Reads an index of `space` from bytes that [`LiveIndex::to_bytes`] returned.
    ///
    /// # Errors
    /// The errors of [`LiveIndex::open`].
    pub fn from_bytes(
        bytes: &[u8],
        space: &VectorSpace,
        options: IndexOptions,
    ) -> Result<Self, AnnError> {
        let length = bytes.len() as u64;
        Self::read_from(bytes, length, space, options, None).map(|loaded| loaded.index)
    }

    /// Memory-maps an index of `space` at `path`. Searches read the file where the system caches it. Nothing is
    /// copied, built or measured, and all processes that map the file share its memory.
    ///
    /// This is for files that this node wrote, or whose SHA-256 the caller has checked. `expected` is only compared
    /// with the hash that stands at the end of the file. Vectors keep the precision that they have in the file,
    /// whatever [`IndexOptions::vector_precision`] says. That changes when a merge builds a generation in memory.
    ///
    /// [`IndexOptions::memory_max`] limits only the memory that the index needs besides the file. Do not write to a
    /// file while it is mapped. You may replace or remove it. If a program truncates it, the next search beyond its
    /// new end kills this process.
    ///
    /// On a big-endian processor, this opens the file like [`LiveIndex::open_with_note`].
    ///
    /// # Errors
    /// The errors of [`LiveIndex::open`].
    pub fn open_mapped(
        path: &Path,
        space: &VectorSpace,
        options: IndexOptions,
        expected: Option<&[u8; 32]>,
    ) -> Result<LoadedIndex, AnnError> {
        let io = |source| AnnError::Io { path: path.display().to_string(), source };
        let mut source = File::open(path).map_err(io)?;
        if cfg!(target_endian = "big") {
            return Self::open_with_note(path, space, options, expected);
        }
        check_start(&mut source)?;
        let file = IndexFile::map(&source, expected).map_err(io)??;
        let needed = file.extra_memory_bytes();
        let allowed = options.memory_max;
        if needed > allowed {
            return Err(AnnError::Memory { needed, allowed });
        }
        file.into_index(space, options)
    }

    fn read_from(
        mut source: impl Read,
        bytes: u64,
        space: &VectorSpace,
        options: IndexOptions,
        expected: Option<&[u8; 32]>,
    ) -> Result<LoadedIndex, AnnError> {
        if bytes > options.memory_max {
            return Err(AnnError::Memory { needed: bytes, allowed: options.memory_max });
        }
        let start = check_start(&mut source)?;
        let source = start.as_slice().chain(source);
        IndexFile::read(source, bytes, expected)?.into_validated_index(space, options)
    }
}

/// Reads magic and version, and checks them.
fn check_start(source: &mut impl Read) -> Result<[u8; START_LEN], AnnError> {
    let mut start = [0; START_LEN];
    source.read_exact(&mut start).map_err(|_| file_error("it is too short"))?;
    let number = start.strip_prefix(&MAGIC).and_then(|rest| rest.first_chunk());
    let number = number.ok_or_else(|| file_error("it does not begin like one"))?;
    match u32::from_le_bytes(*number) {
        VERSION => Ok(start),
        _ => Err(file_error("it is of another version")),
    }
}

/// Returns whether all rows are distinct and in range.
pub(crate) fn has_valid_rows(rows: &[RowId]) -> bool {
    let mut sorted = rows.to_vec();
    sorted.sort_unstable();
    let twice = sorted.windows(2).any(|w| matches!(w, [a, b] if a == b));
    !twice && sorted.last().is_none_or(|&row| row < ROW_LIMIT)
}

impl IndexSnapshot {
    /// Builds the state of a file from its generation, its mutable segment, and the lists of dead and fresh rows.
    /// Returns `None` if a dead row is not in the generation. Also returns `None` if a fresh row comes twice or is
    /// live in the generation.
    pub(crate) fn from_file_parts(
        generation: IndexGeneration,
        segment: MutableSegment,
        dead: &[RowId],
        fresh: &[RowId],
    ) -> Option<Self> {
        for &row in dead {
            let slot = generation.frozen.row_map.slot_of_row(row)?;
            generation.tombstones.mark_deleted(slot, 0).then_some(())?;
        }
        let alive = |row: &RowId| {
            let slot = generation.frozen.row_map.slot_of_row(*row);
            slot.is_some_and(|slot| generation.is_live_at(slot, 0))
        };
        if !has_valid_rows(dead) || !has_valid_rows(fresh) || fresh.iter().any(alive) {
            return None;
        }
        let mut state = Self::new(generation, segment);
        state.live_len -= dead.len();
        Some(state)
    }
}
