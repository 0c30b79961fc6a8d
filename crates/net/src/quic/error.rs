//! The error of setting up the transport.

use std::io;
use std::net::SocketAddr;

use bailiwick_core::error_kind::ErrorKind;

use crate::tls::TlsError;

/// The transport could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum QuicError {
    /// The operating system refused to open the socket.
    #[error("cannot listen on {addr}: {source}")]
    Bind {
        /// The address.
        addr: SocketAddr,
        /// The system's error.
        source: io::Error,
    },
    /// The credentials can't be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The configuration can't be used.
    #[error("cannot set QUIC up: {0}")]
    Config(String),
}

impl QuicError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Bind { .. } => ErrorKind::Unavailable,
            Self::Tls(error) => error.kind(),
            Self::Config(_) => ErrorKind::Invalid,
        }
    }
}
