//! The backup of a domain, in a folder or a bucket.
//!
//! ```text
//! <domain>/<group>/manifest, spare/manifest
//! <domain>/<group>/<ms>-<index>/snapshot/<part>       a chain: a snapshot, mostly one a day
//! <domain>/<group>/<ms>-<index>/log/<first>-<last>    and the entries after it
//! <domain>/models/manifest, <file>/<part>
//! <domain>/decisions/<log>/manifest, <file>/<part>
//! <domain>/writer/claim, protest                      after a restore or a takeover
//! <domain>/heartbeats/<node>                          in a bucket, while groups are idle
//! ```
//! Each object is encrypted under a key of the domain, and bound to its name. A manifest is written after what it names.
//! No chain is ever rewritten: an erased user leaves the backup when the chains before the erasure expire.

mod bucket_state;
mod chains;
mod claim;
mod files;
mod heartbeat;
mod place;
mod reader;
mod recovery_point;
mod restore;
mod s3;
mod store;
mod writer;

use std::error::Error;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use bailiwick_core::ids::GroupId;
use bailiwick_proto::failure::Failure;

pub(crate) use self::claim::mark_as_original;
pub use self::claim::{find_copy_kind, is_new_copy, is_trial, mark_as_copy};
pub use self::reader::BackupReader;
pub use self::restore::{RestoreRejection, check_empty, restore_node, restore_node_as};
pub(crate) use self::store::BackupStore;
pub(crate) use self::writer::{BackupRound, BackupWriter};

/// The place of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupPlace {
    Folder(PathBuf),
    /// A bucket of S3, and the prefix in it.
    Bucket(String, String),
}

impl std::fmt::Display for BackupPlace {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Folder(path) => path.display().fmt(f),
            Self::Bucket(bucket, prefix) => write!(f, "s3://{bucket}/{prefix}"),
        }
    }
}

impl FromStr for BackupPlace {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.strip_prefix("s3://").map(|rest| rest.split_once('/').unwrap_or((rest, ""))) {
            Some((bucket, prefix)) if !bucket.is_empty() => {
                Ok(Self::Bucket(bucket.into(), prefix.trim_matches('/').into()))
            }
            None if !text.is_empty() && !text.contains("://") => Ok(Self::Folder(text.into())),
            _ => Err(format!("`{text}` is neither a folder nor s3://BUCKET/PREFIX")),
        }
    }
}

/// The settings of a backup.
#[derive(Debug, Clone)]
pub struct BackupSettings {
    pub place: BackupPlace,
    /// The days that a restore can go back.
    pub kept_days: u16,
    /// The time between two copies of the log.
    pub interval: Duration,
}

/// The reason why a backup can't be written or read. Each message says what to do.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The folder or the bucket refuses.
    #[error("the backup location refuses: {0}; {remedy}", remedy = advise_on_refusal(.0))]
    Refused(String),
    /// The place can't be opened, for example because a variable is missing.
    #[error("{0}")]
    Closed(String),
    /// The backup has another writer.
    #[error("{0}")]
    NotWriter(String),
    /// An object is missing, cut or changed.
    #[error("{name} in the backup {what}")]
    Damaged {
        /// The object.
        name: String,
        /// The kind of damage.
        what: &'static str,
    },
    /// The backup was encrypted with another key.
    #[error(
        "{0} in the backup was encrypted with another key: use the keys of the domain that made it"
    )]
    WrongKey(String),
    /// A restore would overwrite data, or found a second domain beside the first.
    #[error("{0}")]
    InUse(String),
    /// A restore needs other flags or keys.
    #[error(transparent)]
    Restore(#[from] RestoreRejection),
    /// A file or a folder of the node can't be used.
    #[error("could not {action} {path}: {source}")]
    Io {
        /// The action that failed.
        action: &'static str,
        /// The file or the folder.
        path: PathBuf,
        /// The cause.
        source: Box<dyn Error + Send + Sync>,
    },
    /// The node's replica of a group can't be read or changed.
    #[error("could not {action} {group}: {source}")]
    Group {
        /// The action that failed.
        action: &'static str,
        /// The group.
        group: GroupId,
        /// The cause.
        source: Box<dyn Error + Send + Sync>,
    },
    /// The settings or the keys don't match the backup.
    #[error("{0}")]
    Other(String),
}

fn advise_on_refusal(causes: &str) -> &'static str {
    if causes.contains("certificate") {
        "name the bucket's CA in SSL_CERT_FILE or AWS_CA_BUNDLE"
    } else if causes.contains("error sending request") {
        "check AWS_ENDPOINT, its scheme and port, and that the network lets it through"
    } else {
        "check `storage.backup`, and the rights or the AWS_ variables"
    }
}

impl BackupError {
    /// Names all causes. The outer errors of a failed call say only that it failed.
    fn refused(error: impl Error) -> Self {
        let mut message = error.to_string();
        for cause in std::iter::successors(error.source(), |&cause| cause.source()) {
            let cause = cause.to_string();
            if !message.contains(&cause) {
                message = format!("{message}: {cause}");
            }
        }
        Self::Refused(message.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    pub(crate) fn other(error: impl std::fmt::Display) -> Self {
        Self::Other(error.to_string())
    }

    /// Returns the argument of `map_err` for an action on a file or a folder.
    fn io<E>(action: &'static str, path: &Path) -> impl FnOnce(E) -> Self
    where
        E: Error + Send + Sync + 'static,
    {
        move |source| Self::Io { action, path: path.to_owned(), source: Box::new(source) }
    }

    /// Returns the argument of `map_err` for an action on a replica.
    fn in_group<E>(action: &'static str, group: &GroupId) -> impl FnOnce(E) -> Self
    where
        E: Error + Send + Sync + 'static,
    {
        move |source| Self::Group { action, group: group.clone(), source: Box::new(source) }
    }

    fn damaged(name: &str, what: &'static str) -> Self {
        Self::Damaged { name: name.to_owned(), what }
    }

    fn other_cluster() -> Self {
        Self::other(
            "its location holds the backup of another cluster, or of this domain before it was lost: restore that one, or name another location",
        )
    }

    pub(crate) fn not_configured() -> Self {
        Self::other("the node makes no backup: set `backup` in its table `[storage]`")
    }
}

impl From<BackupError> for Failure {
    fn from(error: BackupError) -> Self {
        Self::broken(error)
    }
}
