//! The errors of `bailiwick dev`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bailiwick_base::secret::FileError;
use bailiwick_cli_client::ClientError;
use bailiwick_net::pki::PkiError;
use bailiwick_node_users::crypto::SealError;

use crate::data::DataError;

/// The reason why the development cluster does not run.
#[derive(Debug, thiserror::Error)]
pub enum DevError {
    /// A file can't be used.
    #[error("cannot {what} {}: {source}", path.display())]
    Io {
        /// The action that failed.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// Signals can't be handled.
    #[error("signals can't be handled: {0}")]
    Signals(#[from] std::io::Error),
    /// Certificates can't be made.
    #[error(transparent)]
    Pki(#[from] PkiError),
    /// A secret file can't be used.
    #[error(transparent)]
    File(#[from] FileError),
    /// Keys can't be made.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// The data set can't be loaded.
    #[error(transparent)]
    Data(#[from] DataError),
    /// A token can't be made, or a request to a router failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// A node does not start.
    #[error("{name}: {source}")]
    Node {
        /// The node.
        name: String,
        /// The cause.
        source: Box<bailiwick_node::start::StartError>,
    },
    /// A router does not start.
    #[error("the router of {name}: {source}; another program may have the port: try --base-port 0")]
    Router {
        /// Its domain.
        name: String,
        /// The cause.
        source: bailiwick_router::StartError,
    },
    /// An option or a configuration is not valid.
    #[error("{0}")]
    Config(String),
    /// Another process uses the state.
    #[error(
        "another `bailiwick dev`{} runs with {}: stop that one, or choose another --dir",
        process.map(|id| format!(" (process {id})")).unwrap_or_default(),
        dir.display()
    )]
    StateInUse {
        /// The folder of the state.
        dir: PathBuf,
        /// The id of the other process, if it is known.
        process: Option<u32>,
    },
    /// A port can't be opened.
    #[error(
        "cannot listen on {address}: {source}; choose another --base-port, or 0 for free ports"
    )]
    PortUnusable {
        address: std::net::SocketAddr,
        /// The system's error.
        source: std::io::Error,
    },
    /// The cluster did not become ready in time.
    #[error("after {} s the cluster is not ready: {pending}", after.as_secs())]
    NotReady {
        /// The time that the program waited.
        after: Duration,
        /// The process that is not ready, and the steps that it waits for.
        pending: String,
    },
    /// A node in this process can't go on, for example on a full disk.
    #[error("{0}; remove the cause and start again, the data is kept")]
    Ended(String),
    /// The catalog rejected an item.
    #[error("item line {line} was refused: {error}")]
    ItemRejected {
        /// The line of the item in the upload.
        line: u32,
        /// The cause.
        error: String,
    },
}

impl DevError {
    pub(super) fn io_error(what: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { what, path, source }
    }
}
