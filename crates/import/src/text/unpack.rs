//! Recognises a file by its first bytes, whatever its name, and undoes gzip and zstd.

use std::io::{self, BufReader, Cursor, Read};

use flate2::bufread::MultiGzDecoder;

use crate::ReadError;

/// The number of bytes that tell a file's container and encoding.
const START_BYTES: u64 = 512;
/// The most that packed bytes may grow. One repeated byte grows 1,000 times or more.
pub(crate) const UNPACKED_RATIO_MAX: u64 = 250;
/// The bytes that may exceed that ratio.
pub(crate) const UNPACKED_BYTES_FREE: u64 = 2 << 20;

/// A decoder that fails as soon as its bytes grow by more than [`UNPACKED_RATIO_MAX`].
struct BoundedDecoder<D> {
    decoder: D,
    /// Returns `u64::MAX` less the packed bytes so far.
    read_limit: fn(&D) -> u64,
    unpacked_bytes: u64,
}

impl<D: Read> Read for BoundedDecoder<D> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let amount = self.decoder.read(buffer)?;
        self.unpacked_bytes += amount as u64;
        let packed_bytes = u64::MAX - (self.read_limit)(&self.decoder);
        if self.unpacked_bytes > UNPACKED_BYTES_FREE + UNPACKED_RATIO_MAX * packed_bytes {
            return Err(io::Error::other(
                "it unpacks to more than 250 times its size; if that is right, unpack it first",
            ));
        }
        Ok(amount)
    }
}

/// A stream of bytes whose start is known.
pub(crate) struct UnpackedBytes {
    pub(crate) start: Vec<u8>,
    /// All bytes, including the start.
    pub(crate) reader: Box<dyn Read>,
    pub(crate) was_packed: bool,
}

/// The outer form of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Container {
    Text,
    /// A zip archive or a compound document. Spreadsheets are one of both.
    Workbook,
    Parquet,
}

pub(crate) fn unpack_bytes(reader: impl Read + 'static) -> Result<UnpackedBytes, ReadError> {
    let outer = peek_start(reader, false)?;
    let count_bytes = |reader: Box<dyn Read>| BufReader::new(reader).take(u64::MAX);
    match outer.start.as_slice() {
        [0x1f, 0x8b, ..] => peek_decoder(MultiGzDecoder::new(count_bytes(outer.reader)), |gzip| {
            gzip.get_ref().limit()
        }),
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
            zstd::Decoder::with_buffer(count_bytes(outer.reader))
                .and_then(|inner| peek_decoder(inner, |zstd| zstd.get_ref().limit()))
        }
        _ => Ok(outer),
    }
    .map_err(|error| ReadError::damaged(1, error))
}

fn peek_decoder<D: Read + 'static>(
    decoder: D,
    read_limit: fn(&D) -> u64,
) -> io::Result<UnpackedBytes> {
    peek_start(BoundedDecoder { decoder, read_limit, unpacked_bytes: 0 }, true)
}

fn peek_start(mut reader: impl Read + 'static, was_packed: bool) -> io::Result<UnpackedBytes> {
    let mut start = Vec::new();
    reader.by_ref().take(START_BYTES).read_to_end(&mut start)?;
    let reader = Box::new(Cursor::new(start.clone()).chain(reader));
    Ok(UnpackedBytes { start, reader, was_packed })
}

impl UnpackedBytes {
    pub(crate) fn detect_container(&self) -> Result<Container, ReadError> {
        let starts = |marks: &[&[u8]]| marks.iter().any(|mark| self.start.starts_with(mark));
        let is_tar = self.start.get(257..263).is_some_and(|mark| mark.starts_with(b"ustar"))
            && self.start.contains(&0);
        if starts(&[b"PK\x03\x04", b"\xd0\xcf\x11\xe0"]) {
            Ok(Container::Workbook)
        } else if starts(&[b"PAR1"]) {
            Ok(Container::Parquet)
        } else if is_tar || starts(&[b"BZh9", b"\xfd7zXZ", b"7z\xbc\xaf", b"Rar!", b"\x1f\x8b"]) {
            Err(ReadError::UnsupportedFormat("an archive: unpack it first"))
        } else if starts(&[b"%PDF", b"\x89PNG", b"\xff\xd8\xff", b"GIF8"]) {
            Err(ReadError::UnsupportedFormat("a PDF or a picture: export the data as CSV or JSON"))
        } else if starts(&[b"SQLite format", b"Obj\x01", b"ARROW1", b"PGDMP"]) {
            Err(ReadError::UnsupportedFormat("a database file: export its table as CSV or JSON"))
        } else {
            Ok(Container::Text)
        }
    }
}
