//! Copies a feed that is downloaded, within a size and a time. The caller speaks HTTP.

use std::fs::File;
use std::io::{Cursor, ErrorKind, Read, Write as _};
use std::time::{Duration, Instant};

use crate::text::unpack_bytes;
use crate::values::text::has_word;

/// The bytes at the start of a feed that tell a web page from data.
const HEAD_BYTES: usize = 4096;
/// The elements with which a web page starts, and no feed.
const PAGE_ELEMENTS: &str = "html head body meta title script form div";

/// The bounds of a download.
#[derive(Debug, Clone, Copy)]
pub struct FeedLimits {
    /// The size, in MiB.
    pub size_mib_max: u64,
    /// The time for the whole feed.
    pub time_max: Duration,
    /// The time for which the server may be silent. The reader must enforce it.
    pub silence_max: Duration,
}

/// The reason why a feed was not fetched. The message follows the host's name. It never repeats the address, which can
/// hold a secret.
#[derive(Debug, thiserror::Error)]
pub enum FeedError {
    /// The address has another scheme, or is malformed.
    #[error("is no https address: write one, or name a file. Plain http works only on loopback")]
    InsecureAddress,
    /// No answer came.
    #[error("can't be fetched ({0}): check the address and the network")]
    Unreachable(String),
    /// A redirect was not followed.
    #[error(
        "redirects too often, or to an address without https: give the feed's final https address"
    )]
    Redirect,
    /// The server refused.
    #[error("answers with the status {0}: check the address, and that it needs no login")]
    Status(u16),
    /// The server sent HTML.
    #[error(
        "answers with a web page, such as a login page: give the address of the file itself, which needs no login"
    )]
    WebPage,
    /// The feed exceeds its size.
    #[error("has not ended after {0} MiB: download it, and import the file")]
    TooLarge(u64),
    /// The feed exceeds its time.
    #[error("has not ended after {} seconds: download it, and import the file", .0.as_secs())]
    TooSlow(Duration),
    /// The connection ended or fell silent within the feed.
    #[error("broke off or fell silent before its end: try again")]
    Incomplete,
    /// The copy could not be written.
    #[error("can't be copied to a temporary file ({0}): set TMPDIR to a folder with room")]
    TemporaryCopy(#[from] std::io::Error),
}

impl FeedLimits {
    /// The bounds of `bailiwick import`.
    pub const DEFAULT: Self = Self {
        size_mib_max: 1024,
        time_max: Duration::from_secs(300),
        silence_max: Duration::from_secs(60),
    };

    /// Copies the body of an answer to a file without a name, so that no personal data stays behind.
    ///
    /// # Errors
    /// [`FeedError`] if the body exceeds a limit, breaks off, or is a web page.
    pub fn copy_feed(self, mut body: impl Read) -> Result<File, FeedError> {
        let began = Instant::now();
        let mut copy = tempfile::tempfile()?;
        let mut buffer = vec![0; 1 << 16];
        let mut head = Vec::new();
        let mut size = 0;
        loop {
            let bytes = match body.read(&mut buffer) {
                Ok(0) if is_web_page(&head) => return Err(FeedError::WebPage),
                Ok(0) => return Ok(copy),
                Ok(count) => buffer.get(..count).unwrap_or_default(),
                Err(error) if error.kind() == ErrorKind::Interrupted => &[],
                Err(_) => return Err(FeedError::Incomplete),
            };
            head.extend(bytes.iter().take(HEAD_BYTES - head.len()));
            size += bytes.len() as u64;
            if size > self.size_mib_max << 20 {
                return Err(FeedError::TooLarge(self.size_mib_max));
            }
            if began.elapsed() > self.time_max {
                return Err(FeedError::TooSlow(self.time_max));
            }
            copy.write_all(bytes)?;
        }
    }
}

/// The content decides, because many shops send their CSV as `text/html`.
fn is_web_page(head: &[u8]) -> bool {
    let unpacked = unpack_bytes(Cursor::new(head.to_vec())).ok().filter(|bytes| bytes.was_packed);
    let head = unpacked.as_ref().map_or(head, |bytes| bytes.start.as_slice());
    let head = String::from_utf8_lossy(head).to_lowercase();
    let Some(tags) = head.trim_start_matches('\u{feff}').trim_start().strip_prefix('<') else {
        return false;
    };
    let first = tags.split('<').find(|tag| !tag.starts_with(['?', '!'])).unwrap_or_default();
    let name = first.split(|c: char| c.is_whitespace() || c == '>').next().unwrap_or_default();
    tags.starts_with("!doctype html") || has_word(PAGE_ELEMENTS, name)
}
