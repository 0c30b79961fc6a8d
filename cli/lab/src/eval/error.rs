//! The errors of `bailiwick eval`.

use bailiwick_cli_client::ClientError;
use bailiwick_cli_client::learning::LearnError;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::DomainId;
use bailiwick_demo::data::DataError;
use bailiwick_demo::dev::DevError;
use bailiwick_learning::LearningError;

/// The reason why an evaluation failed.
#[derive(Debug, thiserror::Error)]
pub enum EvalError {
    /// The split can't be read.
    #[error(transparent)]
    Data(#[from] DataError),
    /// A file to replay can't be read.
    #[error(transparent)]
    Read(#[from] bailiwick_import::ReadError),
    /// The events to replay have no order.
    #[error("the events have no times, or all the same; name a file with a column of times")]
    NoTimes,
    /// The file of orders has no purchase that counts.
    #[error(
        "--orders: no row is a purchase with a time and a known item; see `import events --dry-run`, and check that \
         --items has the same ids"
    )]
    NoPurchases,
    /// No row has enough cases.
    #[error(
        "--orders: the last days give {found} cases, and a row needs {needed}; export more orders with several items, \
         or of returning customers"
    )]
    TooFewOrders {
        /// The most cases of any row.
        found: usize,
        needed: usize,
    },
    /// The model can't be trained.
    #[error("learning stopped: {0}")]
    Learning(#[from] LearningError),
    /// No user has a test item.
    #[error("no user has a test item: there is nothing to evaluate by")]
    NoTestItems,
    /// `--circles` names a domain that the evaluation does not have.
    #[error("--circles: there is no domain {found}; name only {known}, or raise --domains")]
    UnknownDomain {
        /// The name in `--circles`.
        found: DomainId,
        /// The names of the domains.
        known: String,
    },
    /// `--domains` asks for more domains than a cluster has.
    #[error("--domains: a cluster has three domains; ask for fewer, or leave out --cluster")]
    TooManyDomains,
    /// The cluster does not run.
    #[error(transparent)]
    Dev(#[from] DevError),
    /// A request to a router failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The cluster did not train a model.
    #[error(transparent)]
    Learn(#[from] LearnError),
    /// The async runtime can't be started.
    #[error("no runtime: {0}")]
    Runtime(#[from] std::io::Error),
    /// The curves can't be written.
    #[error("--svg {}: {source}; name a file in a folder that can be written to", file.display())]
    Svg {
        file: std::path::PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// The cluster refused a request, or did not finish it.
    #[error("{0}")]
    ClusterRefused(String),
    /// A thread of the evaluation panicked.
    #[error("a thread of this evaluation panicked")]
    ThreadPanicked,
}

impl EvalError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Data(error) => error.kind(),
            Self::Learning(error) => error.kind(),
            Self::Read(_)
            | Self::NoTimes
            | Self::NoPurchases
            | Self::TooFewOrders { .. }
            | Self::NoTestItems
            | Self::UnknownDomain { .. }
            | Self::TooManyDomains
            | Self::Svg { .. } => ErrorKind::Invalid,
            Self::Dev(_) | Self::Runtime(_) => ErrorKind::Unavailable,
            Self::Client(error) => error.kind(),
            Self::Learn(error) => error.kind(),
            Self::ClusterRefused(_) => ErrorKind::Refused,
            Self::ThreadPanicked => ErrorKind::Broken,
        }
    }
}
