//! A file that can be read several times.

use std::fs::File;
use std::io::{Read, Seek as _};
use std::path::Path;

use encoding_rs::Encoding;

use super::header::HEAD_ROWS;
use crate::text::{Container, LINE_BYTES_MAX, TextLine, TextReader, unpack_bytes};
use crate::{ReadError, ReadOptions};

/// An open file. Its readers share one position, so only one may be in use.
pub(super) struct InputFile {
    file: File,
    encoding: Option<&'static Encoding>,
}

impl InputFile {
    /// Opens a file. A pipe is copied first. So is a packed file whose format needs random access.
    pub(super) fn open(path: &Path, options: &ReadOptions) -> Result<(Self, Container), ReadError> {
        let file = if let Some(download) = &options.download {
            download.try_clone()?
        } else if path == Path::new("-") {
            copy_to_file(std::io::stdin())?
        } else {
            File::open(path)?
        };
        let metadata = file.metadata()?;
        if metadata.is_dir() {
            return Err(ReadError::UnsupportedFormat("a folder: name one file in it"));
        }
        let file = if metadata.is_file() { file } else { copy_to_file(file)? };
        let mut input = Self { file, encoding: options.encoding };
        let bytes = unpack_bytes(input.rewind_file()?)?;
        let container = bytes.detect_container()?;
        if bytes.was_packed && container != Container::Text {
            input.file = copy_to_file(bytes.reader)?;
        }
        Ok((input, container))
    }

    pub(super) fn rewind_file(&self) -> Result<File, ReadError> {
        let mut file = self.file.try_clone()?;
        file.rewind()?;
        Ok(file)
    }

    /// Returns a reader that starts at `first_line`.
    pub(super) fn read_text(&self, first_line: u64) -> Result<TextReader, ReadError> {
        let mut text = TextReader::new(self.rewind_file()?, self.encoding)?;
        while text.line() < first_line && text.next_line()?.is_some() {}
        Ok(text)
    }

    /// Returns the first lines that can hold data.
    pub(super) fn read_head(&self) -> Result<Vec<TextLine>, ReadError> {
        let mut text = self.read_text(1)?;
        let mut head = Vec::new();
        let mut bytes = 0;
        while head.len() < HEAD_ROWS
            && bytes < 2 * LINE_BYTES_MAX
            && let Some(line) = text.next_text_line()?
        {
            if !is_remark(&line.text) {
                bytes += line.text.len();
                head.push(line);
            }
        }
        Ok(head)
    }
}

/// Returns whether a line is a comment, a code fence, or a hint for spreadsheets such as `sep=;`.
pub(super) fn is_remark(line: &str) -> bool {
    ["// ", "```", "sep=", "\"sep="].iter().any(|mark| line.starts_with(mark))
}

/// The copy has no name, so no personal data stays behind when the process dies.
fn copy_to_file(mut reader: impl Read) -> Result<File, ReadError> {
    let mut copy = tempfile::tempfile().map_err(ReadError::TemporaryCopy)?;
    std::io::copy(&mut reader, &mut copy).map_err(ReadError::TemporaryCopy)?;
    Ok(copy)
}
