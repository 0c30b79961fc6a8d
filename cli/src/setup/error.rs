//! The errors of the commands that operate a cluster or a machine.

use bailiwick_base::secret::FileError;
use bailiwick_net::pki::PkiError;
use bailiwick_net::tls::TlsError;
use bailiwick_node_cluster::replication::RecoveryRefusal;
use bailiwick_node_users::crypto::SealError;
use bailiwick_proto::failure::Failure;

use crate::pki::PkiCommandError;
use crate::serve::ServeError;

/// The reason why an operation was not done. Each message says what to do.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OperationError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Pki(#[from] PkiError),
    #[error(transparent)]
    Domain(#[from] PkiCommandError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Keys(#[from] SealError),
    #[error(transparent)]
    Recovery(#[from] RecoveryRefusal),
    #[error(transparent)]
    Backup(#[from] bailiwick_node::backup::BackupError),
    #[error(transparent)]
    Serve(#[from] ServeError),
    /// A node has refused, or did not answer.
    #[error("{address}: {}", failure.message)]
    Node { address: String, failure: Failure },
    /// A node that was asked for its report has shown an expired certificate.
    #[error("{address}: {cause}")]
    ExpiredCertificate { address: String, cause: String },
    /// The arguments don't fit the folder or the cluster.
    #[error("{0}")]
    Refused(String),
}

impl OperationError {
    pub(crate) fn refused(message: impl ToString) -> Self {
        Self::Refused(message.to_string())
    }
}
