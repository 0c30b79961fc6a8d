//! The errors of the client.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;
use http::StatusCode;

/// The reason why a request got no usable response.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The flags don't fit together.
    #[error("{0}")]
    Usage(&'static str),
    /// No router is named, and the folder has no cluster.
    #[error(
        "there is no cluster in {}: run this in the folder where `bailiwick dev` or `serve` runs, name its state with --dir, or \
         give --router and --token-file",
        dir.display()
    )]
    NoCluster {
        /// The folder.
        dir: PathBuf,
    },
    /// A file with a token, a key or CAs can't be used.
    #[error("{} can't be used: {problem}", file.display())]
    File {
        file: PathBuf,
        /// The cause.
        problem: String,
    },
    /// The development cluster can't make the token.
    #[error("no token: {0}")]
    DevToken(String),
    /// The settings of TLS or of a proxy are wrong.
    #[error("no HTTP client can be made ({0}): check --ca-file and the proxy settings")]
    HttpSetup(#[source] reqwest::Error),
    /// A router with TLS names one without, which would get the token in clear text.
    #[error(
        "the cluster names the router {0}, which has no TLS: correct `edges` in the routers' settings"
    )]
    InsecureEdge(String),
    /// The address is no URL of HTTP or HTTPS.
    #[error("`{address}` is no address of a router: write https://host:port or http://host:port")]
    InvalidAddress {
        /// The given address.
        address: String,
    },
    /// A token or header with characters that no header may have.
    #[error("the {what} has characters that no header may have")]
    InvalidHeader {
        /// The part with these characters, for example the token.
        what: &'static str,
    },
    /// The connection failed or broke.
    #[error("no answer from {address}: {problem}{}", advise_on_certificate(*has_bad_certificate))]
    Unreachable {
        /// The router.
        address: String,
        /// The deepest cause.
        problem: String,
        /// The client has refused the router's certificate.
        has_bad_certificate: bool,
    },
    /// The deadline passed.
    #[error("no answer within {} ms", after.as_millis())]
    Timeout {
        /// The deadline.
        after: Duration,
    },
    /// The router redirects the request to another address.
    #[error("redirected to {to}")]
    Redirect {
        /// The other address.
        to: String,
    },
    /// The router answered with an error.
    #[error("{status}: {failure}")]
    Failed {
        /// The HTTP status.
        status: StatusCode,
        /// The error in its body.
        failure: Failure,
    },
    /// The request or the response is not the expected JSON.
    #[error("{what} is not the JSON expected: {problem}")]
    InvalidJson {
        /// The part that is wrong: the request or the answer.
        what: &'static str,
        /// The error of the JSON parser.
        problem: String,
    },
}

fn advise_on_certificate(has_bad_certificate: bool) -> &'static str {
    if has_bad_certificate { "; check the host name, or name the CA with --ca-file" } else { "" }
}

impl ClientError {
    pub(crate) fn file_error<E: std::fmt::Display>(file: &Path) -> impl FnOnce(E) -> Self {
        move |error| Self::File { file: file.to_owned(), problem: error.to_string() }
    }

    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Usage(_)
            | Self::NoCluster { .. }
            | Self::File { .. }
            | Self::DevToken(_)
            | Self::HttpSetup(_)
            | Self::InsecureEdge(_)
            | Self::InvalidAddress { .. }
            | Self::InvalidHeader { .. } => ErrorKind::Invalid,
            Self::Redirect { .. } => ErrorKind::Refused,
            Self::Unreachable { .. } | Self::Timeout { .. } => ErrorKind::Uncertain,
            Self::Failed { failure, .. } => failure.kind,
            Self::InvalidJson { .. } => ErrorKind::Broken,
        }
    }
}
