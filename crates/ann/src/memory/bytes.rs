//! A writer and a reader of little-endian numbers. The writer hashes the content. The reader trusts no length that it
//! reads.

use std::io::{Read, Write};

use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};

use crate::error::AnnError;

/// Bytes of a SHA-256 hash.
pub(crate) const HASH_BYTES: usize = 32;
/// The greatest number of bytes read at a time.
const CHUNK: usize = 1 << 16;

pub(crate) struct HashingWriter<W> {
    out: W,
    hash: Sha256,
    written: u64,
}

impl<W: Write> HashingWriter<W> {
    pub(crate) fn new(out: W) -> Self {
        Self { out, hash: Sha256::new(), written: 0 }
    }

    pub(crate) fn write_bytes(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.hash.update(bytes);
        self.written += bytes.len() as u64;
        self.out.write_all(bytes)
    }

    pub(crate) fn write_u32(&mut self, value: u32) -> std::io::Result<()> {
        self.write_bytes(&value.to_le_bytes())
    }

    pub(crate) fn write_u64(&mut self, value: u64) -> std::io::Result<()> {
        self.write_bytes(&value.to_le_bytes())
    }

    pub(crate) fn write_f32s(&mut self, values: &[f32]) -> std::io::Result<()> {
        values.iter().try_for_each(|value| self.write_bytes(&value.to_le_bytes()))
    }

    /// Writes zeros up to this offset.
    pub(crate) fn pad_to(&mut self, offset: u64) -> std::io::Result<()> {
        let gap = usize::try_from(offset.saturating_sub(self.written)).unwrap_or_default();
        self.write_bytes(&vec![0; gap])
    }

    /// Writes the hash of the content at the end. Returns the hash, and the number of bytes written with it.
    pub(crate) fn finish_with_hash(mut self) -> std::io::Result<([u8; HASH_BYTES], u64)> {
        let hash: [u8; HASH_BYTES] = self.hash.finalize().into();
        self.out.write_all(&hash)?;
        self.out.flush()?;
        Ok((hash, self.written + HASH_BYTES as u64))
    }
}

/// A reader that never makes room for more bytes than can still come.
pub(crate) struct HashingReader<R> {
    source: R,
    /// Bytes that may still be read.
    bytes_left: u64,
}

impl<R: Read> HashingReader<R> {
    /// Returns a reader of the first `bytes` bytes of `source`.
    pub(crate) fn new(source: R, bytes: u64) -> Self {
        Self { source, bytes_left: bytes }
    }

    /// Returns whether no bytes are left.
    pub(crate) fn is_at_end(&self) -> bool {
        self.bytes_left == 0
    }

    fn read_exact(&mut self, bytes: &mut [u8]) -> Result<(), AnnError> {
        let short = || file_error("it ends too early");
        self.bytes_left = self.bytes_left.checked_sub(bytes.len() as u64).ok_or_else(short)?;
        self.source.read_exact(bytes).map_err(|_| short())?;
        Ok(())
    }

    pub(crate) fn read_array<const N: usize>(&mut self) -> Result<[u8; N], AnnError> {
        let mut bytes = [0; N];
        self.read_exact(&mut bytes).map(|()| bytes)
    }

    pub(crate) fn read_u32(&mut self) -> Result<u32, AnnError> {
        self.read_array().map(u32::from_le_bytes)
    }

    pub(crate) fn read_u64(&mut self) -> Result<u64, AnnError> {
        self.read_array().map(u64::from_le_bytes)
    }

    pub(crate) fn read_f32_array<const N: usize>(&mut self) -> Result<[f32; N], AnnError> {
        let mut values = [0.0; N];
        self.read_4_byte_values(&mut values, f32::from_le_bytes).map(|()| values)
    }

    /// Reads `count` bytes. It makes room for them only if that many are left.
    pub(crate) fn read_bytes(&mut self, count: usize) -> Result<Vec<u8>, AnnError> {
        if count as u64 > self.bytes_left {
            return Err(file_error("it ends too early"));
        }
        let mut raw = vec![0; count];
        self.read_exact(&mut raw).map(|()| raw)
    }

    pub(crate) fn read_string(&mut self, bytes: usize) -> Result<String, AnnError> {
        String::from_utf8(self.read_bytes(bytes)?).map_err(|_| file_error("a name is not text"))
    }

    #[expect(clippy::indexing_slicing, reason = "the buffer holds the longest chunk")]
    fn read_4_byte_values<T>(
        &mut self,
        mut slots: &mut [T],
        value: fn([u8; 4]) -> T,
    ) -> Result<(), AnnError> {
        let mut bytes = vec![0; CHUNK.min(slots.len() * 4)];
        while !slots.is_empty() {
            let now = slots.len().min(CHUNK / 4);
            let (head, tail) = slots.split_at_mut(now);
            let part = &mut bytes[..now * 4];
            self.read_exact(part)?;
            for (slot, &b) in head.iter_mut().zip(part.as_chunks().0) {
                *slot = value(b);
            }
            slots = tail;
        }
        Ok(())
    }
}

/// Refuses content whose hash differs from the one at its end or from the expected one.
pub(crate) fn check_hash(
    found: &[u8; HASH_BYTES],
    end: &[u8],
    expected: Option<&[u8; HASH_BYTES]>,
) -> Result<(), AnnError> {
    let expected = expected.map_or(end, |hash| hash);
    if found != expected || found != end {
        return Err(AnnError::HashMismatch {
            found: HEXLOWER.encode(found),
            expected: HEXLOWER.encode(expected),
        });
    }
    Ok(())
}

pub(crate) fn file_error(why: &str) -> AnnError {
    AnnError::File { why: why.to_owned() }
}
