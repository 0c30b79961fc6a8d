//! The errors of `bailiwick import`.

use std::path::{Path, PathBuf};

use bailiwick_cli_client::ClientError;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_import::{FeedError, ReadError};

use super::feed::name_source;

/// The reason why an import did not start, or did not end.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ImportError {
    #[error("{} {source}", file.display())]
    Read { file: PathBuf, source: ReadError },
    #[error("{} {source}", name.display())]
    Feed { name: PathBuf, source: FeedError },
    #[error("{} can't be used: {problem}", file.display())]
    File { file: PathBuf, problem: String },
    #[error(
        "the file does not say where its people live, and their jurisdiction's policy decides what is stored: add --home, as in --home DE --age 18+"
    )]
    NoHome,
    #[error(
        "the file has no titles, and --replace would clear them; leave it out, or name them with --column title=NAME"
    )]
    NoTitles,
    #[error(
        "the file lacks {missing} of the {available} available items, and may have ended early, so nothing was changed: export it again, or add --hide-at-most {missing} if it is whole"
    )]
    TooManyMissing { missing: u64, available: u64 },
    #[error(
        "no item was stored, because the file's new attributes can't be kept private: {}. Name those that visitors may see with --public",
        describe_cause(.0)
    )]
    Unprotected(#[source] Box<Self>),
    #[error("--home {home} can't be used: {reason}")]
    UnusableHome { home: String, reason: String },
    #[error("{0}{advice}", advice = advise_on(.0))]
    Client(#[from] ClientError),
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
    #[error("some rows are left out until you decide, because {0}")]
    OpenDoubt(String),
    #[error("the other rows are stored, but some refusals are not; {0}")]
    UnsentRefusals(String),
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
        move |source| Self::Read { file: name_source(file), source }
    }

    pub(super) fn file_error<E: std::fmt::Display>(file: &Path) -> impl FnOnce(E) -> Self {
        move |error| Self::File { file: file.to_owned(), problem: error.to_string() }
    }
}

/// Leaves the general advice out where the cluster has given its own.
fn describe_cause(error: &ImportError) -> String {
    match error {
        ImportError::Client(error) if error.kind() == ErrorKind::Invalid => error.to_string(),
        _ => error.to_string(),
    }
}

fn advise_on(error: &ClientError) -> &'static str {
    match (error, error.kind()) {
        (ClientError::NoCluster { .. }, _) => "; --dry-run needs no cluster",
        (ClientError::Unreachable { has_bad_certificate: true, .. }, _) => "",
        (ClientError::Unreachable { .. } | ClientError::Timeout { .. }, _) => {
            "; check that the cluster runs at this address"
        }
        (ClientError::Redirect { .. }, _) => "; give that address as --router",
        (_, ErrorKind::Unauthenticated) => "; get a new token",
        (_, ErrorKind::Refused) => {
            "; events need a token with the scope `import`, items one with `catalog:write`"
        }
        (ClientError::Failed { .. }, ErrorKind::NotFound | ErrorKind::Invalid) => {
            "; check the token, and that --router names a router of this version"
        }
        (_, ErrorKind::Invalid) => "",
        (_, ErrorKind::Uncertain) => "; `bailiwick status` shows the nodes and their links",
        _ => "; check that the nodes run and have room on their disks",
    }
}
