//! The errors of `bailiwick bench`.

use std::path::PathBuf;

use bailiwick_auth::TokenSetupError;
use bailiwick_cli_client::ClientError;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::IdError;

/// The reason why a bench could not run.
#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    /// The target is another machine.
    #[error("{target} is not this machine: add --yes-remote if it is yours to load")]
    RemoteTarget { target: String },
    /// The flags name no usable router or token.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The cluster is not one of `bailiwick dev`, and nothing gives tokens for users.
    #[error("the bench needs tokens for its users: add --key FILE or --tokens FILE")]
    NoUsers,
    /// The CPU of the cluster or of its peer can't be measured.
    #[error("the CPU can't be measured: {0}")]
    Cpu(String),
    /// The key can't be used.
    #[error("the key can't be used: {0}")]
    Key(#[from] TokenSetupError),
    /// The key file does not exist. The bench creates none, because no cluster would accept its tokens.
    #[error("there is no key file {}: use the cluster's own", file.display())]
    NoKey { file: PathBuf },
    /// A token could not be signed.
    #[error("a token could not be signed: {problem}")]
    Signing {
        /// The cause.
        problem: String,
    },
    /// A name in the arguments is not valid.
    #[error(transparent)]
    InvalidId(#[from] IdError),
    /// A file of tokens can't be read.
    #[error("{} can't be read: {source}", file.display())]
    File {
        file: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// A token file is empty.
    #[error("{} has no token: write one per line", file.display())]
    NoTokens { file: PathBuf },
    /// The users' tokens come from a file, but a token for the baseline's echo requests is missing.
    #[error("the baseline needs a token of scope cluster:admin: add --token-file FILE")]
    NoAdminToken,
    /// The cluster refused a step of the preparation, or did not answer.
    #[error("{step}: {source}")]
    PreparationFailed {
        step: &'static str,
        /// The client's error.
        source: ClientError,
    },
    /// The first request of one kind failed on the interface to measure.
    #[error("the first request for {step} failed: {kind}")]
    FirstRequestFailed {
        /// The result that was requested, for example `a slate`.
        step: &'static str,
        /// The kind of failure.
        kind: &'static str,
    },
    /// The cluster refused items.
    #[error("{count} of the items were refused, the first in line {line}: {error}")]
    ItemsRejected {
        /// The number of refused items.
        count: usize,
        /// The line of the first refused item in the upload, from 1.
        line: u32,
        /// The cluster's error message.
        error: String,
    },
    /// The cluster recommends nothing, so there are no items to report events on.
    #[error("the cluster recommends nothing: load items first, or add --items 100000")]
    NoItems,
    /// The histogram of latencies can't be created.
    #[error("the histogram can't be made: {0}")]
    Histogram(#[from] hdrhistogram::CreationError),
    /// The gRPC interface can't be reached.
    #[error("no gRPC connection to {target}: {problem}")]
    Grpc {
        target: String,
        /// The cause.
        problem: String,
    },
}

impl BenchError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::RemoteTarget { .. } => ErrorKind::Refused,
            Self::NoKey { .. } | Self::File { .. } => ErrorKind::NotFound,
            Self::Key(error) => error.kind(),
            Self::PreparationFailed { source, .. } => source.kind(),
            Self::Grpc { .. } | Self::FirstRequestFailed { .. } => ErrorKind::Unavailable,
            Self::Signing { .. } | Self::Histogram(_) => ErrorKind::Broken,
            _ => ErrorKind::Invalid,
        }
    }
}
