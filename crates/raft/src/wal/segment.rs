//! Segment files: their names and their header.
//!
//! ```text
//! "BWSEGLOG" | version u32 | number u64 | directory id [16] | salt u32 | checksum u32
//! ```

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Buf, BufMut};

use super::disk::{DiskFile, FileSystem};
use super::error::LogError;
use crate::store::data_dir::DirectoryId;

const MAGIC: &[u8; 8] = b"BWSEGLOG";
const VERSION: u32 = 1;
/// The bytes of a header.
pub(crate) const HEADER_BYTES: usize = 44;

/// An open segment file.
#[derive(Debug, Clone)]
pub(crate) struct SegmentFile {
    pub(crate) number: u64,
    pub(crate) path: PathBuf,
    pub(crate) file: Arc<dyn DiskFile>,
    pub(crate) salt: u32,
}

/// The result of reading a segment's header.
pub(crate) enum SegmentHeader {
    /// The header is complete and belongs to this log. The value is the segment's salt.
    Valid(u32),
    /// The header was never completely written.
    Torn,
}

pub(crate) fn segment_path(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("seg-{number:010}.log"))
}

/// Returns the number of a segment file, or `None` for another file.
pub(crate) fn parse_segment_number(path: &Path) -> Option<u64> {
    let name = path.file_name()?.to_str()?;
    name.strip_circumfix("seg-", ".log")?.parse().ok()
}

fn encode_header(number: u64, id: &DirectoryId, salt: u32) -> Vec<u8> {
    let mut header = Vec::with_capacity(HEADER_BYTES);
    header.put_slice(MAGIC);
    header.put_u32_le(VERSION);
    header.put_u64_le(number);
    header.put_slice(id);
    header.put_u32_le(salt);
    header.put_u32_le(crc32fast::hash(&header));
    header
}

/// Reads and checks a segment's header.
pub(crate) fn decode_header(
    bytes: &[u8],
    path: &Path,
    number: u64,
    id: &DirectoryId,
) -> Result<SegmentHeader, LogError> {
    let Some((header, checksum)) =
        bytes.get(..HEADER_BYTES).and_then(|h| h.split_last_chunk::<4>())
    else {
        return Ok(SegmentHeader::Torn);
    };
    if crc32fast::hash(header) != u32::from_le_bytes(*checksum) {
        return Ok(SegmentHeader::Torn);
    }
    let corrupt =
        |why: &str| LogError::Corrupt { path: path.to_owned(), offset: 0, why: why.to_owned() };
    let mut rest = header.strip_prefix(MAGIC).ok_or_else(|| corrupt("it is not a log segment"))?;
    let version = rest.get_u32_le();
    if version > VERSION {
        return Err(LogError::NewerVersion {
            path: path.to_owned(),
            found: version,
            known: VERSION,
        });
    }
    if rest.get_u64_le() != number {
        return Err(corrupt("it was written under another number"));
    }
    let mut found = DirectoryId::default();
    rest.copy_to_slice(&mut found);
    if found != *id {
        return Err(LogError::WrongDirectory { path: path.to_owned() });
    }
    Ok(SegmentHeader::Valid(rest.get_u32_le()))
}

/// Creates a segment file with its header. The file is not synced yet.
pub(crate) fn create(
    disk: &dyn FileSystem,
    directory: &Path,
    number: u64,
    id: &DirectoryId,
) -> Result<SegmentFile, LogError> {
    let path = segment_path(directory, number);
    let salt = rand::random();
    let file = disk.create(&path).map_err(LogError::io("create", &path))?;
    file.write_at(&encode_header(number, id, salt), 0).map_err(LogError::io("write", &path))?;
    Ok(SegmentFile { number, path, file, salt })
}
