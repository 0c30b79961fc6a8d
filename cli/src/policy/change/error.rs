//! The errors of the commands that change the law, and their exit codes.

use std::path::{Path, PathBuf};

use bailiwick_cli_client::ClientError;
use bailiwick_cli_client::staff_key::KeyFileError;
use bailiwick_core::error_kind::ErrorKind;

/// The exit code of a change that is stored, but that some nodes may not know yet.
pub(super) const STILL_SPREADING: u8 = 6;

#[derive(Debug, thiserror::Error)]
pub(super) enum ChangeError {
    #[error("{0}")]
    Usage(&'static str),
    #[error("{}: {problem}", file.display())]
    File { file: PathBuf, problem: String },
    #[error("the file is no sound pack:\n{}", .0.join("\n"))]
    Pack(Vec<String>),
    #[error(
        "{count} {what} have an id that begins with `{prefix}`; `bailiwick policy status` lists the ids"
    )]
    UnclearId { what: &'static str, prefix: String, count: usize },
    #[error(
        "the router shows another change than the author signed; nothing was approved; tell your operator"
    )]
    ForgedDraft,
    #[error("nothing was approved")]
    Declined,
    #[error("{}", describe_client_error(.0))]
    Client(#[from] ClientError),
    #[error(transparent)]
    Key(#[from] KeyFileError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

impl ChangeError {
    pub(super) fn file_error<E: std::fmt::Display>(file: &Path) -> impl FnOnce(E) -> Self {
        move |error| Self::File { file: file.to_owned(), problem: error.to_string() }
    }

    /// Returns 1 for bad input, 2 for wrong flags, 3 for a missing right, 4 for a step out of order, 5 for no answer.
    pub(super) fn exit_code(&self) -> u8 {
        match self {
            Self::Usage(_)
            | Self::Client(
                ClientError::Usage(_)
                | ClientError::NoCluster { .. }
                | ClientError::InvalidAddress { .. },
            ) => 2,
            Self::Client(error) => match error.kind() {
                ErrorKind::Invalid | ErrorKind::NotFound => 1,
                ErrorKind::Unauthenticated | ErrorKind::Refused => 3,
                ErrorKind::Stale => 4,
                _ => 5,
            },
            _ => 1,
        }
    }
}

fn describe_client_error(error: &ClientError) -> String {
    let advice = match error.kind() {
        ErrorKind::Unauthenticated => "; get a new token",
        ErrorKind::Uncertain => {
            "; check that the cluster runs, and ask `bailiwick policy status` before you repeat a step"
        }
        _ => "",
    };
    match error {
        ClientError::Failed { failure, .. } => format!("{}{advice}", failure.message),
        _ => format!("{error}{advice}"),
    }
}
