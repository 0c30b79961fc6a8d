//! The errors of `bailiwick import`.

use std::path::{Path, PathBuf};

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_import::ReadError;

use crate::client::ClientError;
use crate::dev::DevError;

/// The reason why an import did not start, or did not end.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ImportError {
    #[error("{} {source}", file.display())]
    Read { file: PathBuf, source: ReadError },
    #[error("{} can't be used: {problem}", file.display())]
    File { file: PathBuf, problem: String },
    #[error("no development cluster is in {}: run this in the folder of `bailiwick dev`, give --router and --token, or try --dry-run", .0.display())]
    NoCluster(PathBuf),
    #[error("--router needs --token or --token-file")]
    NoToken,
    #[error(
        "the file does not say where its people live, and their law decides what is stored: add --home, as in --home DE --age 18+"
    )]
    NoHome,
    #[error("--home {home} can't be used: {reason}")]
    UnusableHome { home: String, reason: String },
    #[error("`{0}` is no address of a router: write https://host:port or http://host:port")]
    InvalidAddress(String),
    #[error(
        "the cluster names the router {0}, which has no TLS: correct `edges` in the routers' settings"
    )]
    InsecureEdge(String),
    #[error("no HTTP client can be made ({0}): check --ca-file and the proxy settings")]
    HttpSetup(#[from] reqwest::Error),
    #[error("{0}; {advice}", advice = advise_on(.0))]
    Client(#[from] ClientError),
    #[error(transparent)]
    Dev(#[from] Box<DevError>),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("interrupted")]
    Interrupted,
    #[error(
        "the temporary folder can't take a copy of the rows ({0}): make room there, or name another in TMPDIR"
    )]
    Spool(#[source] std::io::Error),
    #[error(
        "--from-part is at most {0} for this file: give the number that the stopped import named"
    )]
    NoSuchPart(u64),
    #[error("{source}. All that is stored stays. To go on, repeat the command with {resume_at}")]
    Stopped { resume_at: ResumePoint, source: Box<Self> },
    #[error("no row can be imported: {0}")]
    NothingImported(String),
}

/// The place at which a stopped import goes on.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ResumePoint {
    Line(u64),
    Part(u64),
}

impl std::fmt::Display for ResumePoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Line(line) => write!(f, "--from-line {line}"),
            Self::Part(part) => write!(f, "--from-part {part}"),
        }
    }
}

impl ImportError {
    pub(super) fn read_error(file: &Path) -> impl FnOnce(ReadError) -> Self {
        move |source| Self::Read { file: file.to_owned(), source }
    }

    pub(super) fn file_error<E: std::fmt::Display>(file: &Path) -> impl FnOnce(E) -> Self {
        move |error| Self::File { file: file.to_owned(), problem: error.to_string() }
    }
}

fn advise_on(error: &ClientError) -> &'static str {
    match (error, error.kind()) {
        (ClientError::Unreachable { problem, .. }, _) if problem.contains("certificate") => {
            "check the host name, or name the CA with --ca-file"
        }
        (ClientError::Unreachable { .. }, _) => "check that the cluster runs at this address",
        (ClientError::Redirect { .. }, _) => "give that address as --router",
        (_, ErrorKind::Unauthenticated) => "get a new token",
        (_, ErrorKind::Refused) => {
            "events need a token with the scope `import`, items one with `items:write`"
        }
        (_, ErrorKind::NotFound | ErrorKind::Invalid) => {
            "check the token, and that --router names a router of this version"
        }
        _ => "check that the nodes run and have room on their disks",
    }
}
