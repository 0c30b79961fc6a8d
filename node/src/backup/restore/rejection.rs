//! The reasons why a restore does not go ahead with the backup and the keys at hand.

use bailiwick_core::ids::{GroupId, UnixMillis};

use crate::backup::BackupError;
use crate::backup::reader::format_time;

/// The reason why a restore was refused. Each message says what to change.
#[derive(Debug, thiserror::Error)]
pub enum RestoreRejection {
    /// An object is damaged, and the operator has not accepted its loss.
    #[error("{0}: put it back, or add --skip-damaged")]
    Damaged(#[source] Box<BackupError>),
    /// All intact snapshots of a group are later than `--until`.
    #[error(
        "the backup has no fitting snapshot of {group}; the earliest time for --until is {}",
        format_time(*earliest)
    )]
    NoSnapshot {
        /// The group.
        group: GroupId,
        /// The time of its oldest usable snapshot.
        earliest: UnixMillis,
    },
    /// The restored ledger refuses this node's certificate.
    #[error("{0}: restore with a new line of `bailiwick cluster invite --restore`")]
    Certificate(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The trust bundle lacks these domains.
    #[error(
        "this copy of pki/ is older than the backup, and lacks the trust in {}: restore with a copy from after \
         the last `cluster init`, or see `Copies of pki/` in docs/guides/regions.md",
        .0.join(", ")
    )]
    UntrustedDomains(Vec<String>),
    /// The keys lack the receipt key of this number.
    #[error(
        "the backup needs receipt-{0}.key: restore with a copy of pki/ from after `cluster new-keys`"
    )]
    MissingReceiptKey(u32),
    /// Some domain may still run a release that can't split user shards.
    #[error("--groups needs a backup from after `cluster finalize-upgrade` in all domains")]
    SplitBeforeUpgrade,
    /// The backup has user shards from before and from after a split.
    #[error(
        "the backup ended before it had all groups of a division: restore the copy from before --groups"
    )]
    UnfinishedSplit,
    /// The ledger has this number of user shards, which is more than the backup has.
    #[error("the domain has {0} user shards by now: add --groups {0}")]
    SplitSinceBackup(u16),
    /// The wanted number of user shards can't be made from the stored one.
    #[error("the backup has {stored} user shards, not {wanted}: {remedy}")]
    ShardCount {
        /// The number in the backup.
        stored: u16,
        /// The number in the settings, or in `--groups`.
        wanted: u16,
        /// The flag or the setting to change.
        remedy: String,
    },
}
