//! Opens data files, and data inside this program, as text.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use bailiwick_import::text::TextReader;

use crate::data::DataError;

/// A text, with the name that error messages give it.
pub struct LineReader {
    pub(super) file: String,
    pub(super) text: TextReader,
}

impl LineReader {
    /// Opens a file, which may be compressed.
    pub fn from_file(path: &Path) -> Result<Self, DataError> {
        let name = path.display().to_string();
        match File::open(path) {
            Ok(file) => Self::from_bytes(&name, file),
            Err(source) => Err(DataError::Open { file: name, source }),
        }
    }

    pub(crate) fn from_bytes(name: &str, bytes: impl Read + 'static) -> Result<Self, DataError> {
        let file = name.to_owned();
        match TextReader::new(bytes, None) {
            Ok(text) => Ok(Self { file, text }),
            Err(source) => Err(DataError::Unreadable { file, source }),
        }
    }

    /// Returns the next line that is not blank, or an empty text at the end.
    pub(super) fn read_text_line(&mut self) -> Result<String, DataError> {
        match self.text.next_text_line() {
            Ok(line) => Ok(line.map(|line| line.text).unwrap_or_default()),
            Err(source) => Err(DataError::Unreadable { file: self.file.clone(), source }),
        }
    }
}
