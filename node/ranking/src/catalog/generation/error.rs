//! The errors of saving, opening and sharing an index.

use bailiwick_ann::AnnError;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;
use bailiwick_raft::store::StoreError;

/// The error for an index that was not saved, opened, imported or published.
#[derive(Debug, thiserror::Error)]
pub enum GenerationError {
    /// No peer sent the file.
    #[error("no peer sent the file: {0}")]
    Fetch(Failure),
    /// The catalog group did not accept the manifest.
    #[error("the catalog group did not accept the generation: {0}")]
    Publish(Failure),
    /// Another node leads the group now.
    #[error("another node leads the catalog group now")]
    LeadershipLost,
    /// The index returned an error.
    #[error(transparent)]
    Index(#[from] AnnError),
    /// The disk failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The file has not the expected content.
    #[error("the file can't be used: {0}")]
    WrongContent(&'static str),
    /// The catalog was reloaded in the meantime. Its rows have other numbers now.
    #[error("the catalog was reloaded in the meantime")]
    Reloaded,
    /// The task was canceled or panicked.
    #[error("the task was canceled or panicked")]
    TaskFailed,
}

impl GenerationError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Fetch(failure) | Self::Publish(failure) => failure.kind,
            Self::Index(error) => error.kind(),
            Self::Store(error) => error.kind(),
            Self::WrongContent(_) => ErrorKind::Broken,
            Self::Reloaded | Self::LeadershipLost => ErrorKind::Stale,
            Self::TaskFailed => ErrorKind::Unavailable,
        }
    }

    /// Returns whether the file brings nothing new to this node. Other errors mean that the file was not
    /// available or not usable.
    pub fn is_redundant(&self) -> bool {
        matches!(self, Self::Index(AnnError::NoGain { .. }) | Self::Reloaded)
    }
}
