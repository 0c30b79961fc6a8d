//! Cuts a JSON document of any size into records, and tells their lines.
//!
//! serde_json can stream a list too, but it tells no lines and can't go on after a bad record.

use std::io::BufRead as _;
use std::ops::ControlFlow;

use crate::ReadError;
use crate::text::{LINE_BYTES_MAX, TextReader};

/// The most bytes of a key that are kept.
const KEY_BYTES_MAX: usize = 64;

/// A piece of a document.
pub(super) struct JsonPiece<'a> {
    pub(super) line: u64,
    /// The key of the list that holds this record. `None` marks the document itself, without its records.
    pub(super) list: Option<&'a str>,
    /// The text. It is cut one byte after [`LINE_BYTES_MAX`].
    pub(super) bytes: &'a [u8],
}

type PieceVisitor<'a> = &'a mut dyn FnMut(JsonPiece<'_>) -> ControlFlow<()>;

#[derive(Default)]
struct JsonSplitter {
    line: u64,
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
    /// The last string outside of records.
    key: Vec<u8>,
    /// The depth inside the outermost open list, and that list's key.
    list: Option<(usize, String)>,
    document: OpenPiece,
    record: OpenPiece,
}

#[derive(Default)]
struct OpenPiece {
    line: u64,
    bytes: Vec<u8>,
}

/// Visits the objects in the outermost lists whose key `is_record_list` accepts, and then the rest of each document.
pub(super) fn split_json(
    text: &mut TextReader,
    is_record_list: &dyn Fn(&str) -> bool,
    visit: PieceVisitor<'_>,
) -> Result<(), ReadError> {
    let mut splitter = JsonSplitter { line: text.line(), ..JsonSplitter::default() };
    loop {
        let chunk = text.fill_buf().map_err(|error| ReadError::damaged(splitter.line, error))?;
        let length = chunk.len();
        if length == 0 && splitter.depth > 0 {
            return Err(ReadError::damaged(splitter.line, "the JSON ends before its last bracket"));
        }
        if length == 0
            || chunk
                .iter()
                .try_for_each(|byte| splitter.add_byte(*byte, is_record_list, visit))
                .is_break()
        {
            return Ok(());
        }
        text.consume(length);
    }
}

impl JsonSplitter {
    fn add_byte(
        &mut self,
        byte: u8,
        is_record_list: &dyn Fn(&str) -> bool,
        visit: PieceVisitor<'_>,
    ) -> ControlFlow<()> {
        self.line += u64::from(byte == b'\n');
        if self.is_in_string {
            self.add_string_byte(byte);
            return ControlFlow::Continue(());
        }
        let list = self.list.as_ref().filter(|(depth, _)| *depth == self.depth);
        match byte {
            b'{' if list.is_some_and(|(_, key)| is_record_list(key)) => {
                self.depth += 1;
                self.record.push_byte(byte, self.line);
            }
            b'{' | b'[' => {
                self.depth += 1;
                if byte == b'[' && self.list.is_none() {
                    self.list = Some((self.depth, String::from_utf8_lossy(&self.key).into_owned()));
                }
                self.keep_byte(byte);
            }
            _ if self.depth == 0 || byte.is_ascii_whitespace() => {}
            b'}' | b']' => return self.close_bracket(byte, visit),
            // The record before this comma was taken out of the document.
            b',' if list.is_some() && self.document.bytes.ends_with(b"[") => {}
            b'"' => {
                self.is_in_string = true;
                self.key.clear();
                self.keep_byte(byte);
            }
            _ => self.keep_byte(byte),
        }
        ControlFlow::Continue(())
    }

    fn add_string_byte(&mut self, byte: u8) {
        self.is_in_string = self.is_escaped || byte != b'"';
        self.is_escaped = !self.is_escaped && byte == b'\\';
        if self.is_in_string && self.list.is_none() && self.key.len() < KEY_BYTES_MAX {
            self.key.push(byte);
        }
        self.keep_byte(byte);
    }

    fn keep_byte(&mut self, byte: u8) {
        let piece =
            if self.record.bytes.is_empty() { &mut self.document } else { &mut self.record };
        piece.push_byte(byte, self.line);
    }

    fn close_bracket(&mut self, byte: u8, visit: PieceVisitor<'_>) -> ControlFlow<()> {
        self.keep_byte(byte);
        self.depth -= 1;
        self.list.take_if(|(depth, _)| *depth > self.depth);
        let (piece, list) = match &self.list {
            Some((depth, key)) if *depth == self.depth && !self.record.bytes.is_empty() => {
                (&mut self.record, Some(key.as_str()))
            }
            _ if self.depth == 0 => (&mut self.document, None),
            _ => return ControlFlow::Continue(()),
        };
        let flow = visit(JsonPiece { line: piece.line, list, bytes: &piece.bytes });
        piece.bytes.clear();
        self.key.clear();
        flow
    }
}

impl OpenPiece {
    fn push_byte(&mut self, byte: u8, line: u64) {
        if self.bytes.is_empty() {
            self.line = line;
        }
        if self.bytes.len() <= LINE_BYTES_MAX {
            self.bytes.push(byte);
        }
    }
}
