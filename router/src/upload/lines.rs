//! Splits a body into lines of a bounded length. In a body that is one JSON array, each element counts as a line.

use std::collections::VecDeque;

use bailiwick_core::limits;
use bytes::Bytes;

/// One line of a body.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum UploadLine {
    /// A complete line within the size limit.
    Whole(Vec<u8>),
    /// The length in bytes of a line over the size limit.
    TooLong(usize),
}

/// Splits chunks into lines. It buffers at most one incomplete line.
#[derive(Default)]
pub(crate) struct LineSplitter {
    partial_line: Vec<u8>,
    length: usize,
    ready: VecDeque<UploadLine>,
    form: BodyForm,
}

#[derive(Default)]
enum BodyForm {
    /// Only white space has come so far.
    #[default]
    Unknown,
    Lines,
    Array(ArrayPosition),
}

/// The place inside a JSON array. Only its own commas and its end part elements; the parser checks the rest.
#[derive(Default)]
struct ArrayPosition {
    /// The brackets that are open inside the element.
    depth: usize,
    is_in_text: bool,
    is_escaped: bool,
}

impl ArrayPosition {
    fn is_separator(&mut self, byte: u8) -> bool {
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'\\' if self.is_in_text => self.is_escaped = true,
            b'"' => self.is_in_text = !self.is_in_text,
            _ if self.is_in_text => {}
            b',' | b']' if self.depth == 0 => return true,
            b'[' | b'{' => self.depth += 1,
            b']' | b'}' => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
        false
    }
}

impl LineSplitter {
    /// Adds a chunk. The lines that end in it are then ready.
    pub(crate) fn push(&mut self, chunk: &Bytes) {
        let mut chunk = &chunk[..];
        if let BodyForm::Unknown = self.form {
            match chunk.strip_prefix("\u{feff}".as_bytes()).unwrap_or(chunk).trim_ascii_start() {
                [] => {}
                [b'[', rest @ ..] => {
                    (self.form, chunk) = (BodyForm::Array(Default::default()), rest)
                }
                _ => self.form = BodyForm::Lines,
            }
        }
        let mut form = std::mem::take(&mut self.form);
        let mut parts = chunk.split(|byte| match &mut form {
            BodyForm::Array(position) => position.is_separator(*byte),
            _ => *byte == b'\n',
        });
        if let Some(first) = parts.next() {
            self.extend_line(first);
        }
        for part in parts {
            self.end_line();
            self.extend_line(part);
        }
        self.form = form;
    }

    fn extend_line(&mut self, part: &[u8]) {
        self.length += part.len();
        if self.length <= limits::ITEM_LINE_BYTES_MAX {
            self.partial_line.extend_from_slice(part);
        } else {
            self.partial_line = Vec::new();
        }
    }

    fn end_line(&mut self) {
        let line = std::mem::take(&mut self.partial_line);
        let length = std::mem::take(&mut self.length);
        self.ready.push_back(if length <= limits::ITEM_LINE_BYTES_MAX {
            UploadLine::Whole(line)
        } else {
            UploadLine::TooLong(length)
        });
    }

    /// Returns the next complete line, if there is one.
    pub(crate) fn next(&mut self) -> Option<UploadLine> {
        self.ready.pop_front()
    }

    /// Returns the last line if the body did not end with a line break.
    pub(crate) fn into_last_line(mut self) -> Option<UploadLine> {
        if self.length > 0 {
            self.end_line();
        }
        self.next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_elements_of_an_array_are_lines_wherever_a_chunk_ends() {
        let elements = [r#"{"a":["x,]\"\\",1]}"#, "\n {}"];
        let body = format!(" [{}]", elements.join(","));
        for cut in 0..body.len() {
            let mut lines = LineSplitter::default();
            lines.push(&Bytes::copy_from_slice(&body.as_bytes()[..cut]));
            lines.push(&Bytes::copy_from_slice(&body.as_bytes()[cut..]));
            let found: Vec<_> = std::iter::from_fn(|| lines.next())
                .map(|line| match line {
                    UploadLine::Whole(line) => String::from_utf8(line).unwrap().trim().to_owned(),
                    UploadLine::TooLong(_) => String::new(),
                })
                .collect();
            assert_eq!(found, elements.map(str::trim));
        }
    }

    fn check(chunks: &[&str], expected: &[&str]) {
        let mut lines = LineSplitter::default();
        let mut found = Vec::new();
        for chunk in chunks {
            lines.push(&Bytes::copy_from_slice(chunk.as_bytes()));
            found.extend(std::iter::from_fn(|| lines.next()));
        }
        found.extend(lines.into_last_line());
        let expected: Vec<_> =
            expected.iter().map(|l| UploadLine::Whole(l.as_bytes().to_vec())).collect();
        assert_eq!(found, expected, "{chunks:?}");
    }

    #[test]
    fn lines_are_found_however_the_body_is_cut() {
        check(&["a\nb\n"], &["a", "b"]);
        check(&["a\nb"], &["a", "b"]);
        check(&["a", "b\n", "c"], &["ab", "c"]);
        check(&["\n\na"], &["", "", "a"]);
        check(&[""], &[]);
    }

    #[test]
    fn a_line_without_end_is_not_kept() {
        let mut lines = LineSplitter::default();
        for _ in 0..500 {
            lines.push(&Bytes::from(vec![b'x'; 10_000]));
            assert!(lines.partial_line.capacity() <= 2 * limits::ITEM_LINE_BYTES_MAX);
        }
        lines.push(&Bytes::from_static(b"\nok"));
        assert_eq!(lines.next(), Some(UploadLine::TooLong(5_000_000)));
        assert_eq!(lines.into_last_line(), Some(UploadLine::Whole(b"ok".to_vec())));
    }
}
