//! Snapshot files. They have a version, and are streamed to and from disk in bounded memory. A new file is checked in
//! full before any of it is used.
//!
//! ```text
//! "BWSNAP01" | header length u32 | header (protobuf)
//! key length u32 | value length u32 | key | value      for each row, keys ascending
//! 0 u32                                                 no more rows
//! SHA-256 of everything before                          32 bytes
//! ```

pub mod dir;
pub(crate) mod part;
pub(crate) mod table;

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bailiwick_core::ids::GroupId;
use bytes::Bytes;
use openraft::alias::SnapshotOf;
use prost::Message;
use sha2::{Digest, Sha256};

use self::part::{PartFile, PartPath};
use super::types::SnapshotMeta;
use crate::store::error::StoreError;
use crate::store::rows::{KeyValue, check_row};
use crate::store::set_hash::SetHash;
use crate::store::state::AppliedState;
use crate::types::TypeConfig;
use crate::types::codec::Encode;

const MAGIC: &[u8; 8] = b"BWSNAP01";
const VERSION: u32 = 1;
/// The bytes of the hash at the end.
pub(crate) const TRAILER_BYTES: u64 = 32;
/// The most bytes that a header may have. A membership of thousands of members fits.
const HEADER_BYTES_MAX: u32 = 1 << 20;
const BUFFER_BYTES: usize = 256 << 10;

/// A snapshot: the state that it covers, and its file.
pub type Snapshot = SnapshotOf<TypeConfig, SnapshotFile>;

/// A complete snapshot on disk. It stays readable while this value exists, even if a newer one replaces it.
#[derive(Debug, Clone)]
pub struct SnapshotFile {
    pub(crate) path: PathBuf,
    pub(crate) file: Arc<File>,
    /// The bytes of the file, including its trailer.
    pub length: u64,
    /// The hash of all bytes before the trailer. The trailer repeats it.
    pub sha256: [u8; 32],
    /// The name of a file that no group has adopted. The last clone of this removes such a file.
    pub(crate) part: Option<Arc<PartPath>>,
}

#[derive(Clone, PartialEq, Message)]
struct HeaderForm {
    #[prost(uint32, tag = "1")]
    version: u32,
    #[prost(string, tag = "2")]
    group: String,
    #[prost(bytes = "bytes", tag = "3")]
    meta: Bytes,
    #[prost(bytes = "vec", tag = "4")]
    hash: Vec<u8>,
    #[prost(uint64, tag = "5")]
    rows: u64,
}

/// A reader that reads a file from its beginning, and shares the file with other readers.
#[derive(Debug)]
pub struct SharedFileReader {
    file: Arc<File>,
    at: u64,
}

impl Read for SharedFileReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(buffer, self.at)?;
        self.at += u64::try_from(read).unwrap_or_default();
        Ok(read)
    }
}

impl SnapshotFile {
    /// Wraps a complete file that no group has adopted yet.
    pub(crate) fn from_part(
        part: PartPath,
        file: Arc<File>,
        length: u64,
        sha256: [u8; 32],
    ) -> Self {
        Self { path: part.as_path().to_owned(), file, length, sha256, part: Some(Arc::new(part)) }
    }

    /// Returns the file's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the open file.
    pub fn file(&self) -> &Arc<File> {
        &self.file
    }

    /// Returns a reader of the whole file, for sending.
    pub fn reader(&self) -> SharedFileReader {
        SharedFileReader { file: self.file.clone(), at: 0 }
    }

    /// Reads the position and the members that the snapshot covers.
    ///
    /// # Errors
    /// [`StoreError`] when the header can't be read.
    pub fn read_meta(&self) -> Result<SnapshotMeta, StoreError> {
        Ok(self.read_contents()?.1.snapshot_meta())
    }

    /// Opens a file, and reads its trailer.
    pub(crate) fn open(path: &Path) -> Result<Self, StoreError> {
        let file = File::open(path).map_err(StoreError::io("open", path))?;
        let length = file.metadata().map_err(StoreError::io("stat", path))?.len();
        let body = length
            .checked_sub(TRAILER_BYTES)
            .ok_or_else(|| damaged_error(path, "it is too short"))?;
        let mut trailer = [0; 32];
        file.read_exact_at(&mut trailer, body).map_err(StoreError::io("read", path))?;
        let path = path.to_owned();
        let file = Arc::new(file);
        Ok(Self { path, file, length, sha256: trailer, part: None })
    }

    /// Reads all bytes, and compares their hash with the trailer and with the announced hash.
    pub(crate) fn verify(&self) -> Result<(), StoreError> {
        let mut reader = self.reader().take(self.length.saturating_sub(TRAILER_BYTES));
        let mut hasher = Sha256::new();
        let mut buffer = vec![0; BUFFER_BYTES];
        loop {
            let read = reader.read(&mut buffer).map_err(StoreError::io("read", &self.path))?;
            match buffer.get(..read) {
                None | Some([]) => break,
                Some(bytes) => hasher.update(bytes),
            }
        }
        let mut trailer = [0; 32];
        let at = self.length.saturating_sub(TRAILER_BYTES);
        self.file.read_exact_at(&mut trailer, at).map_err(StoreError::io("read", &self.path))?;
        let found: [u8; 32] = hasher.finalize().into();
        if found != self.sha256 || trailer != self.sha256 {
            return Err(damaged_error(&self.path, "its SHA-256 does not match"));
        }
        Ok(())
    }

    /// Reads the header, and returns the group, its state and a reader of its rows.
    pub(crate) fn read_contents(
        &self,
    ) -> Result<(GroupId, AppliedState, SnapshotRows), StoreError> {
        let mut reader = BufReader::with_capacity(BUFFER_BYTES, self.reader());
        let io = || StoreError::io("read", &self.path);
        let mut magic = [0; 8];
        reader.read_exact(&mut magic).map_err(io())?;
        let length = read_u32(&mut reader).map_err(io())?;
        if &magic != MAGIC || length > HEADER_BYTES_MAX {
            return Err(damaged_error(&self.path, "its magic number does not match"));
        }
        let header = read_bytes(&mut reader, length).map_err(io())?;
        let header =
            HeaderForm::decode(header).map_err(|e| damaged_error(&self.path, &e.to_string()))?;
        if header.version != VERSION {
            let why = format!("version {} is not {VERSION}", header.version);
            return Err(damaged_error(&self.path, &why));
        }
        let (group, state) = self.decode_header(header)?;
        Ok((group, state, SnapshotRows { path: self.path.clone(), reader, last: Bytes::new() }))
    }

    fn decode_header(&self, header: HeaderForm) -> Result<(GroupId, AppliedState), StoreError> {
        let group =
            header.group.parse().map_err(|_| damaged_error(&self.path, "invalid group name"))?;
        let meta = SnapshotMeta::decode(header.meta)?;
        let hash = SetHash::from_bytes(&header.hash);
        let state = AppliedState {
            last_applied: meta.last_log_id,
            membership: meta.last_membership,
            hash: hash.ok_or_else(|| damaged_error(&self.path, "invalid set hash"))?,
            rows: header.rows,
        };
        Ok((group, state))
    }
}

fn damaged_error(path: &Path, why: &str) -> StoreError {
    StoreError::Damaged { what: path.display().to_string(), why: why.to_owned() }
}

fn read_u32(reader: &mut impl Read) -> io::Result<u32> {
    let mut bytes = [0; 4];
    reader.read_exact(&mut bytes)?;
    Ok(u32::from_le_bytes(bytes))
}

fn read_bytes(reader: &mut impl Read, length: u32) -> io::Result<Bytes> {
    let mut bytes = vec![0; usize::try_from(length).unwrap_or(usize::MAX)];
    reader.read_exact(&mut bytes)?;
    Ok(bytes.into())
}

/// The rows of a snapshot, in the order of their keys. Stops after the first error.
pub(crate) struct SnapshotRows {
    path: PathBuf,
    reader: BufReader<SharedFileReader>,
    last: Bytes,
}

impl SnapshotRows {
    fn next_row(&mut self) -> Result<Option<KeyValue>, StoreError> {
        let io = || StoreError::io("read", &self.path);
        let key_bytes = read_u32(&mut self.reader).map_err(io())?;
        if key_bytes == 0 {
            return Ok(None);
        }
        let value_bytes = read_u32(&mut self.reader).map_err(io())?;
        // The lengths are checked before memory of that size is allocated.
        if key_bytes > HEADER_BYTES_MAX || value_bytes > HEADER_BYTES_MAX {
            return Err(damaged_error(&self.path, "a row is longer than any can be"));
        }
        let key = read_bytes(&mut self.reader, key_bytes).map_err(io())?;
        let value = read_bytes(&mut self.reader, value_bytes).map_err(io())?;
        check_row(&key, &value)?;
        if key <= self.last {
            return Err(damaged_error(&self.path, "its keys are not ascending"));
        }
        self.last = key.clone();
        Ok(Some(KeyValue { key, value }))
    }
}

impl Iterator for SnapshotRows {
    type Item = Result<KeyValue, StoreError>;
    fn next(&mut self) -> Option<Self::Item> {
        self.next_row().transpose()
    }
}

/// Writes a snapshot.
pub struct SnapshotWriter {
    out: BufWriter<PartFile>,
    hasher: Sha256,
    length: u64,
}

impl SnapshotWriter {
    pub(crate) fn new(
        part: PartFile,
        group: &GroupId,
        state: &AppliedState,
    ) -> Result<Self, StoreError> {
        let header = HeaderForm {
            version: VERSION,
            group: group.to_string(),
            meta: state.snapshot_meta().encode(),
            hash: state.hash.to_bytes(),
            rows: state.rows,
        };
        let header = header.encode_to_vec();
        let out = BufWriter::with_capacity(BUFFER_BYTES, part);
        let mut writer = Self { out, hasher: Sha256::new(), length: 0 };
        writer.write(MAGIC)?;
        writer.write(&encode_length(&header))?;
        writer.write(&header)?;
        Ok(writer)
    }

    /// Appends a row.
    ///
    /// # Errors
    /// [`StoreError`] when the file can't be written.
    pub fn push(&mut self, row: &KeyValue) -> Result<(), StoreError> {
        self.write(&encode_length(&row.key))?;
        self.write(&encode_length(&row.value))?;
        self.write(&row.key)?;
        self.write(&row.value)
    }

    /// Ends the file and makes it durable under its present name.
    ///
    /// # Errors
    /// [`StoreError`] when the file can't be written.
    pub fn finish(mut self) -> Result<SnapshotFile, StoreError> {
        self.write(&0_u32.to_le_bytes())?;
        let sha256: [u8; 32] = self.hasher.finalize_reset().into();
        self.write(&sha256)?;
        let path = self.out.get_ref().path().to_owned();
        let part = self.out.into_inner().map_err(|e| StoreError::io("write", path)(e.into_error()));
        let (part, file) = part?.finish()?;
        Ok(SnapshotFile::from_part(part, file, self.length, sha256))
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        self.hasher.update(bytes);
        self.length += u64::try_from(bytes.len()).unwrap_or_default();
        let written = self.out.write_all(bytes);
        written.map_err(|error| StoreError::io("write", self.out.get_ref().path())(error))
    }
}

/// Encodes a length. Rows and headers stay far below 4 GiB, since keys and values are checked when they are written.
fn encode_length(bytes: &[u8]) -> [u8; 4] {
    u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_le_bytes()
}
