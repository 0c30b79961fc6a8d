//! The errors of the event buffer.

use std::io;
use std::path::{Path, PathBuf};

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::IdError;
use bailiwick_core::policy::ParseEnumError;

use crate::CommandRefusal;
use crate::crypto::SealError;

/// The reason why a batch was not buffered, or could not be read.
#[derive(Debug, thiserror::Error)]
pub enum BufferError {
    /// The file system refused. Nothing is stored.
    #[error("{what} {path}: {source}")]
    Io {
        /// The action that failed.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The file system's error.
        source: io::Error,
    },
    /// The buffer is full. Nothing is stored.
    #[error("the buffer is full: {batches} batches, {bytes} bytes")]
    Full {
        /// The number of batches in the buffer.
        batches: usize,
        /// The bytes of their files.
        bytes: u64,
    },
    /// Sealing or opening failed.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// The events are not valid.
    #[error(transparent)]
    InvalidEvents(#[from] CommandRefusal),
    /// The file is not what was written.
    #[error("the file is torn or damaged")]
    Torn,
    /// A value that this version does not know.
    #[error("a buffered decision is not understood: {0}")]
    UnknownValue(#[from] ParseEnumError),
    /// An id that is not valid.
    #[error("a buffered name is not valid: {0}")]
    InvalidId(#[from] IdError),
}

impl BufferError {
    pub(super) fn io(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { what, path, source }
    }

    /// Returns the error class. In no case is the batch stored.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Io { .. } => ErrorKind::Unavailable,
            Self::Full { .. } => ErrorKind::Overloaded,
            Self::Seal(error) => error.kind(),
            Self::InvalidEvents(error) => error.kind(),
            Self::Torn | Self::UnknownValue(_) | Self::InvalidId(_) => ErrorKind::Broken,
        }
    }

    /// Returns the action to take for a batch that could not be read.
    pub(super) fn recovery_action(&self) -> ErrorAction {
        match self {
            Self::Io { source, .. } if source.kind() == io::ErrorKind::NotFound => {
                ErrorAction::Forget
            }
            Self::Io { .. } | Self::Full { .. } => ErrorAction::Report,
            Self::Seal(error) if error.is_local() => ErrorAction::RetryLater,
            Self::Seal(SealError::NewerFormat { .. }) => ErrorAction::RetryLater,
            _ => ErrorAction::Quarantine,
        }
    }
}

/// The action to take for a batch that could not be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ErrorAction {
    /// Forget the batch, since its file is gone.
    Forget,
    /// Move the file aside, since it is damaged for good.
    Quarantine,
    /// Try again later. This node lacks a key or a version, and the file may be good.
    RetryLater,
    /// Go on with the other files, and return the error at the end of the round. The disk is at fault.
    Report,
}
