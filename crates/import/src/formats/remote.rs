//! A file that stays on another machine, such as in a browser. Its readers hold one block of it, and copy nothing to disk.

use std::io::{self, Read, Seek, SeekFrom};
use std::sync::Arc;

/// A reader's first block is small, since many readers need only the start of the file.
const BLOCK_BYTES_MIN: usize = 128 << 10;
const BLOCK_BYTES_MAX: usize = 1 << 20;

/// A function that returns the bytes at an offset, of a length up to 1 MiB.
type BlockSource = dyn Fn(u64, usize) -> io::Result<Vec<u8>> + Send + Sync;

/// A file that is fetched block by block, again for each pass.
#[derive(Clone)]
pub struct RemoteFile {
    pub size_bytes: u64,
    /// The most bytes that a packed file or a workbook may unpack to.
    pub unpacked_bytes_max: u64,
    pub fetch_block: Arc<BlockSource>,
}

impl std::fmt::Debug for RemoteFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RemoteFile").field("size_bytes", &self.size_bytes).finish_non_exhaustive()
    }
}

impl RemoteFile {
    /// Returns a reader at the start of the file.
    pub fn open_reader(&self) -> impl Read + Seek + Send + use<> {
        BlockReader { file: self.clone(), position: 0, block_start: 0, block: Vec::new() }
    }
}

struct BlockReader {
    file: RemoteFile,
    position: u64,
    block_start: u64,
    block: Vec<u8>,
}

impl Read for BlockReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes_left = self.file.size_bytes.saturating_sub(self.position);
        if bytes_left == 0 {
            return Ok(0);
        }
        let block_end = self.block_start + self.block.len() as u64;
        if !(self.block_start..block_end).contains(&self.position) {
            let wanted = (self.block.len() * 2).clamp(BLOCK_BYTES_MIN, BLOCK_BYTES_MAX);
            let length = bytes_left.min(wanted as u64) as usize;
            let block = (self.file.fetch_block)(self.position, length)?;
            // A short block must not pass for the end of the file, which would cut a row.
            if block.len() != length {
                return Err(io::Error::other("the file has changed"));
            }
            self.block = block;
            self.block_start = self.position;
        }
        let start = (self.position - self.block_start) as usize;
        let count = self.block.get(start..).unwrap_or_default().read(buffer)?;
        self.position += count as u64;
        Ok(count)
    }
}

impl Seek for BlockReader {
    fn seek(&mut self, target: SeekFrom) -> io::Result<u64> {
        let position = match target {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::End(offset) => self.file.size_bytes.checked_add_signed(offset),
            SeekFrom::Current(offset) => self.position.checked_add_signed(offset),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.position)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::path::Path;

    use super::*;
    use crate::{FileContent, FilePreview, ReadError, ReadOptions};

    #[test]
    fn the_limit_of_an_upload_holds_for_its_unpacked_bytes() {
        let text: String = (0..500).map(|number| format!("p{number},i{number}\n")).collect();
        let workbook = include_bytes!("../../tests/files/orders.xlsx").to_vec();
        for bytes in [zstd::encode_all(text.as_bytes(), 1).unwrap(), workbook] {
            let open_file = |unpacked_bytes_max| {
                let bytes = bytes.clone();
                let remote = RemoteFile {
                    size_bytes: bytes.len() as u64,
                    unpacked_bytes_max,
                    fetch_block: Arc::new(move |at, length| {
                        Ok(bytes[at as usize..][..length].to_vec())
                    }),
                };
                let options = ReadOptions { remote: Some(remote), ..ReadOptions::default() };
                FilePreview::open(Path::new("orders"), FileContent::Events, &options)
            };
            assert!(open_file(1 << 20).is_ok());
            assert_matches!(open_file(1000).err(), Some(ReadError::TooLarge { .. }));
        }
    }
}
