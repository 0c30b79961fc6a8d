//! The errors of a training run, as its caller sees them.

use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;

use crate::error::ClientError;

/// The reason why there is no new model.
#[derive(Debug, thiserror::Error)]
pub enum LearnError {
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
        "the model is ready, but after {} s these nodes do not serve it or its item-to-item tables: {nodes}; `bailiwick learn status` \
         shows when they do",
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
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NothingWaits => ErrorKind::NotFound,
            Self::Client(error) => error.kind(),
            Self::RunFailed(_) | Self::NotStarted { .. } | Self::NotServed { .. } => {
                ErrorKind::Unavailable
            }
        }
    }
}
