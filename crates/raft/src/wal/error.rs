//! The errors of the write-ahead log.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;

/// A failure of the log. It can be cloned, since every caller that waits for a batch gets it.
#[derive(Debug, Clone, thiserror::Error)]
pub enum LogError {
    /// The file system refused.
    #[error("the log could not {what} {path}: {source}")]
    Io {
        /// The action that failed.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The file system's error.
        source: Arc<io::Error>,
    },
    /// A record is damaged that was once durable, or that has later records behind it.
    #[error("the log file {path} is damaged at byte {offset}: {why}")]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// The offset in bytes at which the damage begins.
        offset: u64,
        /// The kind of damage.
        why: String,
    },
    /// A newer build wrote the file.
    #[error("the log file {path} has version {found}, this build reads up to {known}")]
    NewerVersion {
        /// The file.
        path: PathBuf,
        /// The version found.
        found: u32,
        /// The newest version that this build reads.
        known: u32,
    },
    /// The file belongs to another data directory.
    #[error("the log file {path} belongs to another data directory")]
    WrongDirectory {
        /// The file.
        path: PathBuf,
    },
    /// A file in the middle of the log is missing.
    #[error("the log file {path} is missing")]
    MissingSegment {
        /// The file.
        path: PathBuf,
    },
    /// Entries of a group are missing.
    #[error("the log of {group} lacks entry {index}")]
    MissingEntry {
        group: String,
        /// The first entry that is missing.
        index: u64,
    },
    /// An appended entry does not follow the last one.
    #[error("entry {found} of {group} does not follow entry {last}")]
    NotConsecutive {
        group: String,
        /// The index of the last entry.
        last: u64,
        /// The index of the entry that was to be appended.
        found: u64,
    },
    /// An entry is larger than a record may be.
    #[error("an entry of {group} has {bytes} bytes, at most {max} are allowed")]
    TooLarge {
        group: String,
        /// Bytes found.
        bytes: usize,
        /// Bytes allowed.
        max: usize,
    },
    /// The log failed earlier. It writes nothing more until the process is restarted.
    #[error("the log stopped after a failure: {0}")]
    Poisoned(Arc<LogError>),
    /// The log's writer panicked, which is a bug in this program.
    #[error("the log's writer panicked")]
    WriterPanicked,
    /// The log was closed.
    #[error("the log is closed")]
    Closed,
}

impl LogError {
    pub(crate) fn io(
        what: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { what, path, source: Arc::new(source) }
    }

    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NewerVersion { .. } => ErrorKind::Stale,
            Self::NotConsecutive { .. } | Self::TooLarge { .. } | Self::WrongDirectory { .. } => {
                ErrorKind::Invalid
            }
            Self::Closed => ErrorKind::Unavailable,
            _ => ErrorKind::Broken,
        }
    }

    /// Returns the same failure, as later callers get it.
    pub(crate) fn to_poisoned(&self) -> Self {
        match self {
            Self::Poisoned(_) | Self::Closed => self.clone(),
            first => Self::Poisoned(Arc::new(first.clone())),
        }
    }
}

impl From<LogError> for io::Error {
    fn from(error: LogError) -> Self {
        let kind = match &error {
            LogError::Io { source, .. } => source.kind(),
            LogError::Corrupt { .. } | LogError::MissingEntry { .. } => io::ErrorKind::InvalidData,
            LogError::NotConsecutive { .. } | LogError::TooLarge { .. } => {
                io::ErrorKind::InvalidInput
            }
            _ => io::ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}
