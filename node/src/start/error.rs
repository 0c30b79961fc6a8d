//! The errors that keep a node from starting.

use std::error::Error as _;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use bailiwick_auth::TokenSetupError;
use bailiwick_base::secret::FileError;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_net::quic::QuicError;
use bailiwick_net::tls::TlsError;
use bailiwick_node_users::crypto::SealError;
use bailiwick_node_users::decision_log::chain::ChainError;
use bailiwick_node_users::event_buffer::BufferError;
use bailiwick_raft::adapter::state_machine::GroupOpenError;
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::data_dir::DataDirError;
use bailiwick_raft::wal::LogError;

/// An error that keeps a node from starting.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The file with the first policy keys can't be used.
    #[error("{}: {problem}", path.display())]
    Owners {
        /// The file.
        path: PathBuf,
        problem: String,
    },
    /// A restore has made another number of users groups than the settings have.
    #[error("users_groups is {configured}, and the data has {stored}: set it to {stored}")]
    DividedGroups {
        /// The setting.
        configured: u16,
        /// The number that the restore has made.
        stored: u32,
    },
    /// A file of the process's identity can't be used.
    #[error(transparent)]
    File(#[from] FileError),
    /// A certificate can't be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The certificate is a router's.
    #[error("the certificate is {0}, a node's is due (`bailiwick pki issue`)")]
    WrongRole(&'static str),
    /// A port can't be bound.
    #[error("cannot listen on {address}: {source}")]
    Bind {
        /// The port.
        address: SocketAddr,
        /// The cause.
        source: io::Error,
    },
    /// The port for peers can't be bound.
    #[error(transparent)]
    Quic(#[from] QuicError),
    /// A socket can't be used.
    #[error("cannot use a socket: {0}")]
    Socket(#[from] io::Error),
    /// A key can't be used.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// The key set can't be used.
    #[error(transparent)]
    Tokens(#[from] TokenSetupError),
    /// The data directory is somebody else's, newer, or in use.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The log can't be opened.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The applied state can't be opened.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A group can't be opened.
    #[error(transparent)]
    Group(#[from] GroupOpenError),
    /// The buffer can't be opened.
    #[error(transparent)]
    Buffer(#[from] BufferError),
    /// The decision log does not hold.
    #[error(transparent)]
    Decisions(#[from] ChainError),
    /// Raft does not start.
    #[error("group {group} does not start: {why}")]
    Raft {
        group: String,
        /// The error's own text.
        why: String,
    },
    /// The keys are another domain's.
    #[error(
        "the keys in {} are not those of domain {domain}, which the certificate names: set keys_dir to \
         the folder that `bailiwick pki init --domain {domain}` made", keys.display()
    )]
    WrongKeys {
        /// The folder with the keys.
        keys: PathBuf,
        /// The domain of the certificate.
        domain: String,
    },
    /// A peer has seen this node on a newer disk. The path is that of the marks.
    #[error(
        "this disk is an older copy of the one that the node ran on, so it may have erased users and lack later \
         writes: put the newer disk back, or empty the data directory. If all nodes of the domain say so, empty \
         none, and see `An older disk` in the runbook ({})", .0.display()
    )]
    OlderDisk(PathBuf),
    /// The trust bundle lacks this node's own domain.
    #[error("the trust bundle does not know domain {0}")]
    UnknownDomain(String),
}

impl StartError {
    /// Returns the error in words. For a refusal of the system, it adds what the operator can do.
    pub fn describe(&self) -> String {
        let mut causes = std::iter::successors(self.source(), |cause| (*cause).source());
        let refusal = causes.find_map(|cause| {
            // The errors of log and store are shared between callers.
            let shared = cause.downcast_ref::<Arc<io::Error>>();
            shared.map(Arc::as_ref).or_else(|| cause.downcast_ref())
        });
        let remedy = match refusal.map(io::Error::kind) {
            Some(io::ErrorKind::ReadOnlyFilesystem) => {
                "; mount the disk for writing, or replace the node"
            }
            Some(io::ErrorKind::StorageFull) => "; make room on the disk",
            Some(io::ErrorKind::PermissionDenied) => "; give it to the user that runs the node",
            Some(io::ErrorKind::AddrInUse) => {
                "; stop the process that has the port, or choose another"
            }
            _ => "",
        };
        format!("{self}{remedy}")
    }

    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::File(error) => error.kind(),
            Self::Tls(error) => error.kind(),
            Self::Quic(error) => error.kind(),
            Self::Seal(error) => error.kind(),
            Self::Tokens(error) => error.kind(),
            Self::DataDir(error) => error.kind(),
            Self::Log(error) => error.kind(),
            Self::Store(error) => error.kind(),
            Self::Group(error) => error.kind(),
            Self::Buffer(error) => error.kind(),
            Self::Owners { .. }
            | Self::DividedGroups { .. }
            | Self::WrongRole(_)
            | Self::UnknownDomain(_)
            | Self::WrongKeys { .. } => ErrorKind::Invalid,
            Self::OlderDisk(_) => ErrorKind::Stale,
            Self::Bind { .. } | Self::Socket(_) => ErrorKind::Unavailable,
            Self::Raft { .. } | Self::Decisions(_) => ErrorKind::Broken,
        }
    }
}
