//! The errors of `bailiwick learn`.

use std::path::PathBuf;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;

use crate::client::ClientError;
use crate::dev::DevError;

/// The reason why there is no new model.
#[derive(Debug, thiserror::Error)]
pub enum LearnError {
    /// The router or the token file is missing, and no development cluster supplies it.
    #[error(
        "give --router URL and --token-file FILE, or run this in the folder of `bailiwick dev`"
    )]
    NoTarget,
    /// The development cluster gives no token.
    #[error(transparent)]
    Dev(#[from] Box<DevError>),
    /// The token file can't be read.
    #[error("{} can't be read: {source}", file.display())]
    File {
        /// The file.
        file: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// A request to the router failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The training run failed.
    #[error("the run failed: {0}")]
    RunFailed(String),
    /// There is no model to release.
    #[error("no model waits in this router's domain; `bailiwick learn status` lists all domains")]
    NothingWaits,
    /// The start got no answer, and no run began.
    #[error("no run began within {} s: start it again", after.as_secs())]
    NotStarted {
        /// The time that the command waited.
        after: Duration,
    },
    /// Some nodes do not serve the model.
    #[error(
        "the model is ready, but after {} s these nodes do not serve it: {nodes}; `bailiwick learn status` shows when \
         they do",
        after.as_secs()
    )]
    NotServed {
        /// The time that the command waited.
        after: Duration,
        /// The names of these nodes.
        nodes: String,
    },
}

impl LearnError {
    /// Returns the error class.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NoTarget | Self::Dev(_) | Self::File { .. } => ErrorKind::Invalid,
            Self::NothingWaits => ErrorKind::NotFound,
            Self::Client(error) => error.kind(),
            Self::RunFailed(_) | Self::NotStarted { .. } | Self::NotServed { .. } => {
                ErrorKind::Unavailable
            }
        }
    }
}
