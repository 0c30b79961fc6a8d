//! A file that can be read several times.

use std::fs::File;
use std::io::{Read, Seek};
use std::path::Path;

use encoding_rs::Encoding;

use super::header::HEAD_ROWS;
use crate::text::{Container, LINE_BYTES_MAX, TextLine, TextReader, unpack_bytes};
use crate::{ReadError, ReadOptions, RemoteFile};

/// Parts of a workbook stay in memory, and a server reads a remote one.
const REMOTE_WORKBOOK_BYTES_MAX: u64 = 50 << 20;
const REMOTE_PARQUET: ReadError =
    ReadError::UnsupportedFormat("Parquet, which an upload does not read: export CSV");

/// The bytes of a local or a remote file.
pub(super) trait SeekableBytes: Read + Seek + Send {}

impl<T: Read + Seek + Send> SeekableBytes for T {}

enum FileLocation {
    Local(File),
    Remote(RemoteFile),
}

/// An open file. Its readers share one position, so only one may be in use.
pub(super) struct InputFile {
    location: FileLocation,
    encoding: Option<&'static Encoding>,
}

impl InputFile {
    /// Opens a file. A pipe is copied first. So is a packed file whose format needs random access.
    pub(super) fn open(path: &Path, options: &ReadOptions) -> Result<(Self, Container), ReadError> {
        if let Some(remote) = &options.remote {
            let location = FileLocation::Remote(remote.clone());
            return Ok((Self { location, encoding: options.encoding }, check_remote(remote)?));
        }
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
        let mut input = Self { location: FileLocation::Local(file), encoding: options.encoding };
        let bytes = unpack_bytes(input.open_bytes()?)?;
        let container = bytes.detect_container()?;
        if bytes.was_packed && container != Container::Text {
            input.location = FileLocation::Local(copy_to_file(bytes.reader)?);
        }
        Ok((input, container))
    }

    pub(super) fn open_bytes(&self) -> Result<Box<dyn SeekableBytes>, ReadError> {
        match &self.location {
            FileLocation::Local(_) => Ok(Box::new(self.rewind_file()?)),
            FileLocation::Remote(remote) => Ok(Box::new(remote.open_reader())),
        }
    }

    /// Refuses a remote file that unpacks to more than its limit.
    pub(super) fn check_unpacked_size(&self, bytes: u64) -> Result<(), ReadError> {
        match &self.location {
            FileLocation::Local(_) => Ok(()),
            FileLocation::Remote(remote) => check_size(remote, bytes),
        }
    }

    /// Returns the local file, which the reader of Parquet needs.
    pub(super) fn rewind_file(&self) -> Result<File, ReadError> {
        let FileLocation::Local(file) = &self.location else { return Err(REMOTE_PARQUET) };
        let mut file = file.try_clone()?;
        file.rewind()?;
        Ok(file)
    }

    /// Returns a reader that starts at `first_line`.
    pub(super) fn read_text(&self, first_line: u64) -> Result<TextReader, ReadError> {
        let mut text = TextReader::new(self.open_bytes()?, self.encoding)?;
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

/// Returns the container of a remote file. Refuses one that would need a copy, or too much memory.
fn check_remote(remote: &RemoteFile) -> Result<Container, ReadError> {
    let bytes = unpack_bytes(remote.open_reader())?;
    match bytes.detect_container()? {
        Container::Parquet => Err(REMOTE_PARQUET),
        Container::Workbook if bytes.was_packed => {
            Err(ReadError::UnsupportedFormat("a packed spreadsheet: unpack it first"))
        }
        Container::Workbook if remote.size_bytes > REMOTE_WORKBOOK_BYTES_MAX => {
            Err(ReadError::UnsupportedFormat(
                "a zip archive or a spreadsheet of more than 50 MiB: unpack it, or save it as CSV",
            ))
        }
        Container::Text if bytes.was_packed => {
            let mut limited = bytes.reader.take(remote.unpacked_bytes_max + 1);
            let size = std::io::copy(&mut limited, &mut std::io::sink());
            check_size(remote, size.map_err(|error| ReadError::damaged(1, error))?)?;
            Ok(Container::Text)
        }
        container => Ok(container),
    }
}

fn check_size(remote: &RemoteFile, unpacked_bytes: u64) -> Result<(), ReadError> {
    if unpacked_bytes <= remote.unpacked_bytes_max {
        return Ok(());
    }
    Err(ReadError::TooLarge {
        place: format!("it unpacks to more than {} MiB,", remote.unpacked_bytes_max >> 20),
        problem: "the limit of an upload: divide it into several files",
    })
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
