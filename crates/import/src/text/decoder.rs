//! Turns any text into UTF-8 with LF line ends, and counts its lines.

use std::io::{self, BufRead, Read};

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use encoding_rs_io::DecodeReaderBytesBuilder;

use super::{Container, unpack_bytes};
use crate::ReadError;

/// The longest line, and the longest row that spans several lines.
pub(crate) const LINE_BYTES_MAX: usize = 1 << 20;
const CHUNK_BYTES: u64 = 1 << 16;

/// A reader of text. It takes gzip, zstd, UTF-8, UTF-16, Windows-1252, and the line ends of any system.
pub struct TextReader {
    source: Box<dyn Read>,
    /// The start of a line that the end of the last chunk cut.
    undecoded: Vec<u8>,
    chunk: Vec<u8>,
    position: usize,
    /// The line of the next byte, from 1.
    line: u64,
    /// The last text ended with CR, so an LF that follows belongs to it.
    ended_with_cr: bool,
    first_legacy_line: Option<u64>,
    /// Whether the file declares Windows-1252, or has shown bytes that are not UTF-8.
    is_legacy: bool,
    /// Whether the last line has neither a line end nor a closing quote.
    has_open_end: bool,
}

/// A line without its end.
pub struct TextLine {
    /// The number of the line, from 1.
    pub number: u64,
    /// The text. It is cut after 1 MiB.
    pub text: String,
    /// Whether the text was cut.
    pub is_cut: bool,
}

impl TextReader {
    /// Creates a reader. Without `encoding`, the bytes decide.
    ///
    /// # Errors
    /// [`ReadError`] if the bytes can't be read, or are no text.
    pub fn new(
        bytes: impl Read + 'static,
        encoding: Option<&'static Encoding>,
    ) -> Result<Self, ReadError> {
        let bytes = unpack_bytes(bytes)?;
        if bytes.detect_container()? != Container::Text {
            return Err(ReadError::UnsupportedFormat(
                "a zip archive, a spreadsheet or Parquet: unpack it, or save it as CSV",
            ));
        }
        let detected = if encoding.is_none() { detect_encoding(&bytes.start) } else { None };
        // Editors convert from Windows-1252 to UTF-8 without changing the declaration.
        let is_legacy = detected == Some(WINDOWS_1252);
        let source = DecodeReaderBytesBuilder::new()
            .encoding(if is_legacy { None } else { encoding.or(detected) })
            .bom_override(true)
            .utf8_passthru(true)
            .strip_bom(true)
            .build(bytes.reader);
        Ok(Self {
            source: Box::new(source),
            undecoded: Vec::new(),
            chunk: Vec::new(),
            position: 0,
            line: 1,
            ended_with_cr: false,
            first_legacy_line: None,
            is_legacy,
            has_open_end: false,
        })
    }

    pub(super) fn has_open_end(&self) -> bool {
        self.has_open_end
    }

    pub(crate) fn line(&self) -> u64 {
        self.line
    }

    /// Returns the first line so far that is not UTF-8. Such text is read as Windows-1252.
    pub fn first_legacy_line(&self) -> Option<u64> {
        self.first_legacy_line
    }

    /// Returns the next line, or `None` at the end.
    pub(crate) fn next_line(&mut self) -> Result<Option<TextLine>, ReadError> {
        let number = self.line;
        let damaged = |error| ReadError::damaged(number, error);
        let mut bytes = Vec::new();
        let mut limited = self.by_ref().take(LINE_BYTES_MAX as u64 + 1);
        if limited.read_until(b'\n', &mut bytes).map_err(damaged)? == 0 {
            return Ok(None);
        }
        self.has_open_end = !matches!(bytes.last(), Some(b'\n' | b'"'));
        bytes.pop_if(|last| *last == b'\n');
        let is_cut = bytes.len() > LINE_BYTES_MAX;
        if is_cut {
            self.skip_until(b'\n').map_err(damaged)?;
        }
        // Files that were joined have a byte order mark at each seam.
        let text = String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').to_owned();
        Ok(Some(TextLine { number, text, is_cut }))
    }

    /// Returns the next line that is not blank, or `None` at the end.
    pub fn next_text_line(&mut self) -> Result<Option<TextLine>, ReadError> {
        loop {
            match self.next_line()? {
                Some(line) if line.text.trim().is_empty() => {}
                line => return Ok(line),
            }
        }
    }

    /// Decodes each line as UTF-8 or as Windows-1252, because some files mix both. Returns false at the end.
    fn decode_chunk(&mut self) -> io::Result<bool> {
        let mut bytes = std::mem::take(&mut self.undecoded);
        let amount = self.source.by_ref().take(CHUNK_BYTES).read_to_end(&mut bytes)?;
        self.chunk.clear();
        self.position = 0;
        if amount > 0 {
            let Some(end) = find_chunk_end(&bytes, amount) else {
                self.undecoded = bytes;
                return Ok(true);
            };
            self.undecoded = bytes.split_off(end);
        }
        match str::from_utf8(&bytes) {
            Ok(text) if !self.is_legacy || text.is_ascii() => self.append_text(text),
            _ => {
                self.is_legacy = true;
                let lines = bytes.split_inclusive(|byte| matches!(byte, b'\n' | b'\r'));
                for line in lines {
                    self.append_legacy_line(line);
                }
            }
        }
        Ok(amount > 0)
    }

    /// Appends a line of a file that is at least partly in Windows-1252.
    fn append_legacy_line(&mut self, line: &[u8]) {
        // `É`, `Ü` or `ß` before a sign such as `®` is valid UTF-8, but for letters that hardly occur.
        let is_lookalike = || line.iter().all(|byte| matches!(byte, ..0xc0 | 0xc9 | 0xdc | 0xdf));
        match str::from_utf8(line) {
            Ok(text) if text.is_ascii() || !is_lookalike() => self.append_text(text),
            _ => {
                self.first_legacy_line
                    .get_or_insert_with(|| self.line + count_line_ends(&self.chunk));
                self.append_text(&WINDOWS_1252.decode_without_bom_handling(line).0);
            }
        }
    }

    fn append_text(&mut self, text: &str) {
        for part in text.split_inclusive('\r') {
            let part =
                if self.ended_with_cr { part.strip_prefix('\n').unwrap_or(part) } else { part };
            self.ended_with_cr = part.ends_with('\r');
            self.chunk.extend_from_slice(part.trim_end_matches('\r').as_bytes());
            self.chunk.extend(self.ended_with_cr.then_some(b'\n'));
        }
    }
}

impl BufRead for TextReader {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.position >= self.chunk.len() && self.decode_chunk()? {}
        Ok(self.chunk.get(self.position..).unwrap_or_default())
    }

    fn consume(&mut self, amount: usize) {
        let end = self.position + amount;
        self.line += count_line_ends(self.chunk.get(self.position..end).unwrap_or_default());
        self.position = end;
    }
}

impl Read for TextReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let amount = self.fill_buf()?.read(buffer)?;
        self.consume(amount);
        Ok(amount)
    }
}

/// Returns the end of the last whole line, which lies in the last `new_count` bytes. A line over the limit is cut
/// before its last character.
fn find_chunk_end(bytes: &[u8], new_count: usize) -> Option<usize> {
    let old_count = bytes.len() - new_count;
    match memchr::memrchr2(b'\n', b'\r', bytes.get(old_count..)?) {
        Some(at) => Some(old_count + at + 1),
        None if bytes.len() <= LINE_BYTES_MAX => None,
        None => {
            let last = bytes.iter().rev().take(4).position(|byte| byte & 0xc0 != 0x80);
            Some(bytes.len() - last.map_or(0, |back| back + 1))
        }
    }
}

fn count_line_ends(bytes: &[u8]) -> u64 {
    memchr::memchr_iter(b'\n', bytes).count() as u64
}

/// Detects UTF-16 without a byte order mark, and the encoding that an XML file declares.
fn detect_encoding(start: &[u8]) -> Option<&'static Encoding> {
    match start {
        [1..=0x7f, 0, 1..=0x7f, 0, ..] => Some(UTF_16LE),
        [0, 1..=0x7f, 0, 1..=0x7f, ..] => Some(UTF_16BE),
        _ => {
            let start = String::from_utf8_lossy(start.strip_prefix(b"<?xml")?);
            let (_, rest) = start.split("?>").next()?.split_once("encoding")?;
            let declared = Encoding::for_label(rest.split(['"', '\'']).nth(1)?.as_bytes())?;
            // Editors convert between these without changing the declaration.
            (![UTF_8, UTF_16LE, UTF_16BE].contains(&declared)).then_some(declared)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_has_one_encoding() {
        let read = |parts: &[&[u8]]| {
            io::read_to_string(TextReader::new(io::Cursor::new(parts.concat()), None).unwrap())
                .unwrap()
        };
        let legacy = WINDOWS_1252.encode("„Weiß“\nCAFÉ®\n").0;
        assert_eq!(
            read(&["zoë\n".as_bytes(), &legacy, "Стол".as_bytes()]),
            "zoë\n„Weiß“\nCAFÉ®\nСтол"
        );
        let feed = read(&[b"<?xml encoding='ISO-8859-1'?>\nCAF\xc9\xae\n", "zoë".as_bytes()]);
        assert!(feed.ends_with("CAFÉ®\nzoë"), "{feed}");
        let long = "€".repeat(LINE_BYTES_MAX / 2);
        assert!(read(&[long.as_bytes()]) == long);
    }

    #[test]
    fn the_end_of_a_chunk_can_fall_anywhere() {
        for short in 0..9 {
            let padding = "x".repeat(CHUNK_BYTES as usize - short);
            let bytes = [padding.as_bytes(), "€\r\n\r".as_bytes(), b"\xe9"].concat();
            let mut reader = TextReader::new(io::Cursor::new(bytes), None).unwrap();
            let text = io::read_to_string(&mut reader).unwrap();
            assert_eq!(text.trim_start_matches('x'), "€\n\né");
            assert_eq!(reader.first_legacy_line(), Some(3));
        }
    }
}
