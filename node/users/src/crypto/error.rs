//! The errors of keys and encryption.

use std::io;
use std::path::PathBuf;

use bailiwick_core::error_kind::ErrorKind;

/// A failure of keys or encryption. Its text contains names and numbers, never the bytes of a key or a sealed value.
#[derive(Debug, thiserror::Error)]
pub enum SealError {
    /// The file system refused.
    #[error("{what} {path}: {source}")]
    Io {
        /// The action that failed.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The file system's error.
        source: io::Error,
    },
    /// A key file can't be written.
    #[error(transparent)]
    File(#[from] bailiwick_base::secret::FileError),
    /// The keys lie inside the data directory. They would be stolen, backed up and restored with the data.
    #[error(
        "the keys directory {keys} lies inside the data directory {data}: keep keys off the data disk"
    )]
    KeysInsideData {
        /// The keys directory.
        keys: PathBuf,
        /// The data directory.
        data: PathBuf,
    },
    /// Other users of the machine may read a key.
    #[error("{path} has mode {mode:03o}: a key must be open to its owner alone (600)")]
    InsecureFileMode {
        /// The file.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// A key file has the wrong size.
    #[error("{path} has {found} bytes, a key has 32")]
    WrongKeyLength {
        /// The file.
        path: PathBuf,
        /// Bytes found.
        found: usize,
    },
    /// Vault did not wrap or unwrap an epoch key.
    #[error("Vault: {0}")]
    Vault(String),
    /// The keys directory has no key of an epoch.
    #[error("{dir} holds no epoch-<n>.key with n from 1 on")]
    NoEpoch {
        /// The keys directory.
        dir: PathBuf,
    },
    /// This node lacks an epoch that the cluster uses.
    #[error(
        "there is no key for epoch {epoch} here (newest here: {newest}): copy its file from another node's keys_dir"
    )]
    UnknownEpoch {
        /// The epoch asked for.
        epoch: u32,
        /// The newest epoch that this node has.
        newest: u32,
    },
    /// This node has another key under the epoch's number.
    #[error(
        "the key of epoch {epoch} here is not the one that data was wrapped with: wrong key file"
    )]
    WrongEpochKey { epoch: u32 },
    /// The value was sealed with another key or for another context, or it is damaged.
    #[error("{what} can't be opened: it was encrypted elsewhere, with another key, or is damaged")]
    DecryptionFailed {
        /// The value that could not be opened.
        what: &'static str,
    },
    /// The value was opened, but could not be decoded.
    #[error("{what} is malformed")]
    Malformed {
        /// The value.
        what: &'static str,
    },
    /// A newer build wrote the value.
    #[error("{what} has format {found}, this build reads up to {known}")]
    NewerFormat {
        /// The value.
        what: &'static str,
        /// The format found.
        found: u32,
        /// The newest format that this build reads.
        known: u32,
    },
    /// The system's entropy source, or a primitive, failed.
    #[error("the cryptography failed to {what}")]
    PrimitiveFailed {
        /// The action that failed.
        what: &'static str,
    },
}

impl SealError {
    /// Wraps an error of the file system.
    pub(crate) fn io(
        what: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { what, path, source }
    }

    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::KeysInsideData { .. }
            | Self::InsecureFileMode { .. }
            | Self::WrongKeyLength { .. }
            | Self::NoEpoch { .. } => ErrorKind::Invalid,
            Self::NewerFormat { .. } => ErrorKind::Stale,
            _ => ErrorKind::Broken,
        }
    }

    /// Whether only this node is at fault. Another replica with the right keys can then continue.
    pub fn is_local(&self) -> bool {
        matches!(
            self,
            Self::UnknownEpoch { .. } | Self::WrongEpochKey { .. } | Self::PrimitiveFailed { .. }
        )
    }
}
