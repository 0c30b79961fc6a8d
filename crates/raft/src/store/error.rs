//! The errors of the applied state.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;

use super::rows::RowError;
use crate::types::codec::CodecError;

/// A failure of the store. It can be cloned, since several callers may get the same failure.
#[derive(Debug, Clone, thiserror::Error)]
pub enum StoreError {
    /// The file system refused.
    #[error("{what} {path}: {source}")]
    Io {
        /// The action that failed.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The file system's error.
        source: Arc<io::Error>,
    },
    /// The embedded database failed.
    #[error("the database failed to {what}: {why}")]
    Database {
        /// The action that failed.
        what: &'static str,
        /// The database's error text.
        why: String,
    },
    /// The content is not what was written.
    #[error("{what} is damaged: {why}")]
    Damaged {
        /// The file or tree.
        what: String,
        /// The kind of damage.
        why: String,
    },
    /// A command can't be applied here, although other replicas can apply it.
    #[error("this replica stops: {why}")]
    Halted {
        /// The reason.
        why: String,
    },
    /// The group has left this node, or the rows were not fetched from its holders.
    #[error("the rows are not on this node")]
    Absent,
    /// The store refuses a row.
    #[error(transparent)]
    Row(#[from] RowError),
    /// Bytes that could not be decoded.
    #[error(transparent)]
    Codec(#[from] CodecError),
}

impl StoreError {
    /// Wraps an error of the file system.
    pub fn io(what: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { what, path, source: Arc::new(source) }
    }

    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Io { .. }
            | Self::Database { .. }
            | Self::Damaged { .. }
            | Self::Halted { .. } => ErrorKind::Broken,
            Self::Absent => ErrorKind::Unavailable,
            Self::Row(_) => ErrorKind::Invalid,
            Self::Codec(error) => error.kind(),
        }
    }

    /// Whether the environment is to blame: rights, space or another process. Rebuilding the state would not help
    /// then.
    pub fn is_environmental(&self) -> bool {
        use io::ErrorKind as K;
        let Self::Io { source, .. } = self else { return false };
        matches!(
            source.kind(),
            K::PermissionDenied
                | K::StorageFull
                | K::ReadOnlyFilesystem
                | K::QuotaExceeded
                | K::WouldBlock
        )
    }
}

impl From<StoreError> for io::Error {
    fn from(error: StoreError) -> Self {
        let kind = match &error {
            StoreError::Io { source, .. } => source.kind(),
            StoreError::Damaged { .. } | StoreError::Codec(_) => io::ErrorKind::InvalidData,
            _ => io::ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}
