//! Reads single rows from a snapshot file. A side file has the first key and the checksum of each block of rows.
//!
//! A start reads only the side file. A block that fails its checksum removes the side file, so the next start checks the
//! whole snapshot.

use std::num::NonZeroUsize;
use std::ops::{Bound, RangeBounds};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use bytes::{Buf as _, Bytes};
use lru::LruCache;
use parking_lot::Mutex;
use prost::Message;

use super::{SnapshotFile, TRAILER_BYTES, damaged_error, encode_length};
use crate::store::checked_file::{read_checked, write_checked};
use crate::store::error::StoreError;
use crate::store::rows::KeyValue;
use crate::store::state::AppliedState;
use crate::store::view::KeyRange;

/// A block ends with the row that brings it to this size.
const BLOCK_BYTES: u64 = 4 << 10;
/// The blocks that stay in memory. A request reads its user's rows several times, and so does the command that follows.
const CACHED_BLOCKS_MAX: NonZeroUsize = NonZeroUsize::new(512).unwrap();
/// A larger block is not cached, so the cache has at most 8 MiB, and usually a quarter of that.
const CACHED_BLOCK_BYTES_MAX: usize = 16 << 10;
/// The two lengths before a row.
const ROW_HEADER_BYTES: u64 = 8;
/// The zero after the last row.
const END_MARK_BYTES: u64 = 4;

#[derive(Clone, PartialEq, Message)]
struct BlockIndex {
    #[prost(bytes = "vec", tag = "1")]
    snapshot_sha256: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    state: Vec<u8>,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    first_keys: Vec<Bytes>,
    #[prost(fixed32, repeated, tag = "4")]
    checksums: Vec<u32>,
    /// The end of each block, counted from the first row.
    #[prost(uint64, repeated, tag = "5")]
    ends: Vec<u64>,
}

/// A snapshot whose rows can be read by key.
pub(crate) struct SnapshotTable {
    pub(crate) file: SnapshotFile,
    pub(crate) state: AppliedState,
    index: BlockIndex,
    cached_blocks: Mutex<LruCache<usize, Bytes>>,
}

/// The rows of a block that are not read yet.
struct BlockRows(Bytes);

impl BlockRows {
    /// Returns the key of the next row, and the length of its value.
    fn peek_row(&self) -> Option<(&[u8], usize)> {
        let mut rest = &self.0[..];
        let key_length = rest.try_get_u32_le().ok()? as usize;
        let value_length = rest.try_get_u32_le().ok()? as usize;
        let (key, rest) = rest.split_at_checked(key_length)?;
        (value_length <= rest.len()).then_some((key, value_length))
    }

    fn skip_before(&mut self, first: &[u8]) {
        while let Some((key, value_length)) = self.peek_row()
            && key < first
        {
            self.0.advance(ROW_HEADER_BYTES as usize + key.len() + value_length);
        }
    }
}

impl Iterator for BlockRows {
    type Item = KeyValue;

    fn next(&mut self) -> Option<KeyValue> {
        let (key, value_length) = self.peek_row()?;
        let key_length = key.len();
        self.0.advance(ROW_HEADER_BYTES as usize);
        Some(KeyValue { key: self.0.split_to(key_length), value: self.0.split_to(value_length) })
    }
}

impl std::fmt::Debug for SnapshotTable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SnapshotTable({})", self.file.path.display())
    }
}

impl SnapshotTable {
    fn new(file: SnapshotFile, state: AppliedState, index: BlockIndex) -> Self {
        Self { file, state, index, cached_blocks: Mutex::new(LruCache::new(CACHED_BLOCKS_MAX)) }
    }

    /// Reads all rows, and checks that they are those that the header announces.
    pub(crate) fn build(file: SnapshotFile) -> Result<Self, StoreError> {
        let (_, state, rows) = file.read_contents()?;
        let snapshot_sha256 = file.sha256.into();
        let mut found = AppliedState::default();
        let mut index = BlockIndex { snapshot_sha256, state: state.encode(), ..Default::default() };
        let mut rows = rows.peekable();
        let mut end = 0;
        while let Some(first) = rows.peek().cloned().transpose()? {
            let mut checksum = crc32fast::Hasher::new();
            let full_at = end + BLOCK_BYTES;
            while let Some(KeyValue { key, value }) = rows.next_if(|_| end < full_at).transpose()? {
                found.replace_row(&key, None, Some(&value));
                for part in [&encode_length(&key)[..], &encode_length(&value), &key, &value] {
                    checksum.update(part);
                }
                end += ROW_HEADER_BYTES + (key.len() + value.len()) as u64;
            }
            index.first_keys.push(first.key);
            index.checksums.push(checksum.finalize());
            index.ends.push(end);
        }
        state.check_rows(&found)?;
        Ok(Self::new(file, state, index))
    }

    /// Opens a snapshot by its side file. Without a fitting one, checks the whole snapshot and writes one.
    pub(super) fn open(file: SnapshotFile) -> Result<Self, StoreError> {
        let stored = read_checked(&side_path(&file)).ok().flatten();
        let index = stored.and_then(|bytes| BlockIndex::decode(Bytes::from(bytes)).ok());
        let state = file.read_contents().ok().map(|(_, state, _)| state);
        if let Some((index, state)) = index.zip(state)
            && index.snapshot_sha256 == file.sha256
            && index.state == state.encode()
        {
            return Ok(Self::new(file, state, index));
        }
        file.verify()?;
        Self::build(file).inspect(Self::write_side_file)
    }

    /// A failure costs only the time of the next start.
    pub(super) fn write_side_file(&self) {
        if let Err(error) = write_checked(&side_path(&self.file), &self.index.encode_to_vec()) {
            tracing::warn!(%error, "the next start reads a whole snapshot");
        }
    }

    /// Returns the block that would hold `key`.
    fn find_block(&self, key: &[u8]) -> Option<usize> {
        self.index.first_keys.partition_point(|first| **first <= *key).checked_sub(1)
    }

    fn read_block(&self, number: usize) -> Result<Bytes, StoreError> {
        let end_of = |number: Option<usize>| self.index.ends.get(number?).copied();
        let [start, end, all] =
            [number.checked_sub(1), Some(number), self.index.ends.len().checked_sub(1)]
                .map(|number| end_of(number).unwrap_or_default());
        let first_row = self.file.length.saturating_sub(all + END_MARK_BYTES + TRAILER_BYTES);
        let mut block = vec![0; (end - start) as usize];
        let read = self.file.file.read_exact_at(&mut block, first_row + start);
        read.map_err(StoreError::io("read", &self.file.path))?;
        if Some(&crc32fast::hash(&block)) != self.index.checksums.get(number) {
            let _ = std::fs::remove_file(side_path(&self.file));
            return Err(damaged_error(&self.file.path, "the checksum of a block does not match"));
        }
        Ok(block.into())
    }

    /// Returns the rows of a block from the key `first` on.
    fn seek_in_block(&self, number: usize, first: &[u8]) -> Result<BlockRows, StoreError> {
        let cached = self.cached_blocks.lock().get(&number).cloned();
        let block = match cached {
            Some(block) => block,
            None => {
                let block = self.read_block(number)?;
                if block.len() <= CACHED_BLOCK_BYTES_MAX {
                    self.cached_blocks.lock().put(number, block.clone());
                }
                block
            }
        };

        let mut rows = BlockRows(block);
        rows.skip_before(first);
        Ok(rows)
    }

    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let Some(number) = self.find_block(key) else { return Ok(None) };
        let row = self.seek_in_block(number, key)?.next();
        Ok(row.filter(|row| *row.key == *key).map(|row| row.value))
    }

    /// Only the first block of a range enters the cache, so a long scan does not empty it.
    pub(crate) fn range<'a>(
        &'a self,
        range @ (from, to): KeyRange<'a>,
    ) -> impl Iterator<Item = Result<KeyValue, StoreError>> {
        let first_key = match from {
            Bound::Included(key) | Bound::Excluded(key) => key,
            Bound::Unbounded => &[],
        };
        let start = self.find_block(first_key).unwrap_or(0);
        let end = match to {
            Bound::Included(key) | Bound::Excluded(key) => {
                self.find_block(key).map_or(0, |last| last + 1)
            }
            Bound::Unbounded => self.index.ends.len(),
        };

        (start..end).flat_map(move |number| {
            let read = if number == start {
                self.seek_in_block(number, first_key)
            } else {
                self.read_block(number).map(BlockRows)
            };
            let (rows, failure) = match read {
                Ok(rows) => (Some(rows), None),
                Err(error) => (None, Some(Err(error))),
            };
            let rows = rows.into_iter().flatten();
            let rows = rows.skip_while(move |row| from == Bound::Excluded(&row.key[..]));
            rows.take_while(move |row| RangeBounds::<[u8]>::contains(&range, &row.key[..]))
                .map(Ok)
                .chain(failure)
        })
    }
}

/// Returns the path of a snapshot's side file.
pub(super) fn side_path(file: &SnapshotFile) -> PathBuf {
    file.path.with_extension("index")
}
