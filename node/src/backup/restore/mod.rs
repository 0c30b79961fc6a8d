//! Restores a backup onto an empty node, offline. The node becomes the only member of its domain's Raft groups.
//!
//! Each group replays its log to the end, which reapplies all erasures, withdrawals and blocks. The
//! restore then appends a membership entry for the new node. Its term and index skip far ahead, so
//! that revisions issued by the lost cluster compare as older.
//!
//! | module | job |
//! |---|---|
//! | `staging` | builds the data directory aside, and moves it into place |
//! | `replay` | rebuilds one group from a snapshot and the log after it |
//! | `checks` | refuses credentials with which the restored node could not work |
//! | `shard_split` | divides the user shards of the backup into more |

mod checks;
mod rejection;
mod replay;
mod shard_split;
mod staging;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;

use bailiwick_base::durable;
use bailiwick_core::ids::{DomainId, GroupId};
use bailiwick_net::ProcessIdentity;
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_users::crypto::{DomainSecret, KeyRing};
use bailiwick_node_users::decision_log::folder::{DECISIONS_DIR, measure_files, safe_join};
use bailiwick_node_users::read::read_lineage;
use bailiwick_proto::edge::RestoreOrder;
use bailiwick_raft::store::{DataDir, StateStore, StoreOptions};
use bailiwick_raft::types::{LogVersion, Membership};
use bailiwick_raft::wal::{LogOptions, RealDisk, WriteAheadLog};

pub use self::rejection::RestoreRejection;
use self::replay::restored_log_id;
use self::shard_split::GroupLayout;
pub use self::staging::{check_empty, restore_node, restore_node_as};
use super::reader::{UnlockedBackup, format_time};
use super::recovery_point::{MARKS_DIR, RecoveryPoint};
use super::{BackupError, BackupReader};
use crate::config::NodeConfig;

/// The gap between the last log index in the backup and the first new one. It exceeds what a group can commit between
/// two backups of its log, so no index is reused.
pub(super) const INDEX_JUMP: u64 = 1 << 24;

/// A restore in progress.
struct NodeRestore<'a> {
    config: &'a NodeConfig,
    /// The directory in which the node's data are put together.
    dir: &'a Path,
    backup: BackupReader,
    request: RestoreOrder,
    identity: ProcessIdentity,
    /// Whether the node has certificates. Simulated nodes don't.
    has_certificates: bool,
    key_ring: Arc<dyn KeyRing>,
    secret: DomainSecret,
    layout: GroupLayout,
    log: WriteAheadLog,
    store: StateStore,
    control: Arc<ControlState>,
    /// The lengths of the restored files of the decision logs.
    log_lengths: BTreeMap<String, u64>,
    recovery_point: RecoveryPoint,
    /// The messages to print for the operator.
    report: Vec<String>,
}

impl<'a> NodeRestore<'a> {
    /// Opens the backup, and creates empty storage in `dir`.
    async fn open(
        dir: &'a Path,
        config: &'a NodeConfig,
        identity: Option<ProcessIdentity>,
        request: RestoreOrder,
    ) -> Result<Self, BackupError> {
        let has_certificates = identity.is_none();
        let UnlockedBackup { reader: backup, identity, ring, secret } =
            UnlockedBackup::open(config, identity).await?;

        let stored_groups = backup.list_stored_groups().await?;
        let layout =
            GroupLayout::new(&identity.domain, &stored_groups, config.users_groups, request.groups);

        if let Some(written_at) = backup.store.read_last_write().await?
            && request.lost_ms.is_some_and(|lost_ms| written_at.0 > lost_ms)
        {
            return Err(BackupError::InUse(format!(
                "a node of the domain wrote the backup at {}, after this invitation was made",
                format_time(written_at)
            )));
        }

        let data_dir = DataDir::open(dir, &identity.cluster, &identity.name)
            .map_err(BackupError::io("open", dir))?;
        let log_path = data_dir.log_path();
        let disk = Arc::new(RealDisk::default());
        let log = WriteAheadLog::open(disk, &log_path, data_dir.id(), LogOptions::default())
            .map_err(BackupError::io("open the log in", &log_path))?;
        let store = StateStore::open(&data_dir, StoreOptions::default())
            .map_err(BackupError::io("open the state in", dir))?;

        Ok(Self {
            config,
            dir,
            backup,
            request,
            identity,
            has_certificates,
            key_ring: Arc::new(ring),
            secret,
            layout,
            log,
            store,
            control: Arc::default(),
            log_lengths: BTreeMap::new(),
            recovery_point: RecoveryPoint::default(),
            report: Vec::new(),
        })
    }

    /// Restores the files and all groups, and returns the messages to print.
    async fn run(mut self) -> Result<Vec<String>, BackupError> {
        self.restore_files().await?;
        let damaged_files = std::mem::take(&mut self.report);

        self.restore_global_groups().await?;
        self.restore_user_shards().await?;
        self.recovery_point
            .save_marks(self.dir)
            .map_err(BackupError::io("write", &self.dir.join(MARKS_DIR)))?;

        let mut report = self.report;
        report.extend(damaged_files);
        let view = self.control.view();
        report.extend(self.recovery_point.describe(&self.identity.domain, &view.ledger));

        let ownership = if self.request.is_trial {
            "This is a trial: it writes nothing to the backup, and calls no other node."
        } else {
            "This node takes the backup over, so the previous writer will stop. To only read the backup, use `serve --restore --trial`."
        };
        report.push(ownership.to_owned());

        Ok(report)
    }

    /// Restores the models and the decision logs.
    async fn restore_files(&mut self) -> Result<(), BackupError> {
        for folder in self.backup.list_file_folders().await? {
            self.restore_folder(&folder).await?;
        }

        let logs = self.dir.join(DECISIONS_DIR);
        if logs.exists() {
            self.log_lengths = measure_files(&logs).map_err(BackupError::io("read", &logs))?;
        }
        Ok(())
    }

    async fn restore_folder(&mut self, folder: &str) -> Result<(), BackupError> {
        let dir = safe_join(self.dir, folder)
            .ok_or_else(|| BackupError::damaged(folder, "has an invalid name"))?;
        let files = match self.backup.store.get_manifest(folder).await {
            Ok(manifest) => manifest.files,
            Err(error) => return self.skip_damage(error, "that folder is left out"),
        };

        durable::create_private_dir(&dir).map_err(BackupError::io("create", &dir))?;
        for (name, length) in files {
            let path = safe_join(&dir, &name)
                .ok_or_else(|| BackupError::damaged(folder, "lists an invalid file name"))?;

            if let Err(error) = self.restore_file(&format!("{folder}/{name}"), length, &path).await
            {
                self.skip_damage(error, "that file is left out")?;
                fs::remove_file(&path).map_err(BackupError::io("remove", &path))?;
            }
        }

        durable::sync_dir(&dir).map_err(BackupError::io("sync", &dir))
    }

    async fn restore_file(&self, name: &str, length: u64, path: &Path) -> Result<(), BackupError> {
        let mut file = File::create(path).map_err(BackupError::io("create", path))?;
        self.backup
            .store
            .read_file(name, length, |part| {
                file.write_all(part).map_err(BackupError::io("write", path))
            })
            .await?;

        file.sync_all().map_err(BackupError::io("sync", path))
    }

    /// Restores `control` and the catalog, unless they will come from other domains.
    async fn restore_global_groups(&mut self) -> Result<(), BackupError> {
        let mut groups = self.backup.groups.clone();
        groups.retain(|group| group.pinned_to().is_none());

        for group in &groups {
            let (replica, complete_until) = self.replay_group(group).await?;
            self.check_certificate()?;
            self.check_receipt_key()?;
            self.layout.check_counts(&self.control.view().ledger)?;

            let reader = replica.machine.reader();
            let stored_membership = reader.applied_state().membership;
            let members = stored_membership.membership();
            let has_other_domains =
                members.nodes().any(|(_, member)| member.domain != self.identity.domain);
            if has_other_domains && !self.request.whole_cluster {
                return self.discard_global_group(group, members, reader.log_version());
            }

            self.recovery_point.note_group(group, complete_until);
            let log_id = restored_log_id(&replica.machine);
            self.become_sole_member(group, replica, log_id).await?;
        }

        Ok(())
    }

    /// Drops a replayed global group, because the other domains have a newer state of it.
    fn discard_global_group(
        &mut self,
        group: &GroupId,
        members: &Membership,
        version: LogVersion,
    ) -> Result<(), BackupError> {
        self.check_trust()?;
        if self.layout.is_shard_split() && version < LogVersion::SHARD_SPLIT {
            return Err(RestoreRejection::SplitBeforeUpgrade.into());
        }

        // The group is discarded, so drop the messages about its replay.
        self.report.clear();
        self.report.push(
            "The policies and the catalog will come from the other domains. If none is left, restore with --whole-cluster."
                .to_owned(),
        );
        self.report.extend(quorum_recovery_hint(members, &self.identity.domain));
        if self.config.seeds.is_empty() {
            self.report.push(
                "No seed nodes are configured, so other domains can reach this node only at a previous address. \
                 If its address has changed, restore with a newer copy of pki/."
                    .to_owned(),
            );
        }

        self.store.remove_group(group).map_err(BackupError::in_group("remove", group))
    }

    async fn restore_user_shards(&mut self) -> Result<(), BackupError> {
        let split_index = self.compute_split_index().await?;
        let mut first_lineage = None;

        for group in &self.layout.list_stored() {
            let (replica, complete_until) = self.replay_group(group).await?;
            self.recovery_point.note_group(group, complete_until);

            let lineage = read_lineage(&replica.machine.reader().into())
                .map_err(BackupError::in_group("read the lineage of", group))?;
            let first = first_lineage.get_or_insert_with(|| lineage.clone());
            self.layout.check_lineage(first.as_ref(), lineage.as_ref())?;

            let mut log_id = restored_log_id(&replica.machine);
            if self.layout.is_shard_split() {
                log_id.index = split_index;
                let lineage = self.layout.extend_lineage(lineage, split_index);
                let children = self.layout.split_shard(
                    &self.store,
                    &self.key_ring,
                    &self.secret,
                    group,
                    lineage,
                )?;

                for child in &children {
                    self.become_sole_member(child, self.open_replica(child, None)?, log_id).await?;
                }
                self.report.push(format!("{group} was split into {} shards.", children.len() + 1));
            }

            self.become_sole_member(group, replica, log_id).await?;
        }

        Ok(())
    }

    /// Returns the first log index of all shards after a split. It is the same for all, so a backup chain with a lower
    /// index predates the split.
    async fn compute_split_index(&self) -> Result<u64, BackupError> {
        let mut last_index = 0;

        for group in self.layout.list_stored() {
            let name = group.to_string();
            let Some(manifest) = self.backup.store.read_manifest_or_spare(&name).await? else {
                continue;
            };
            for chain in &manifest.chains {
                last_index = last_index.max(chain.last_index);
            }
        }

        Ok(last_index + INDEX_JUMP)
    }

    /// Reports a damaged object and its `consequence` if the operator has asked to skip damage.
    ///
    /// # Errors
    /// Any other error, and damage that the operator has not accepted.
    fn skip_damage(&mut self, error: BackupError, consequence: &str) -> Result<(), BackupError> {
        if !matches!(error, BackupError::Damaged { .. }) {
            return Err(error);
        }
        if !self.request.skips_damage {
            return Err(RestoreRejection::Damaged(Box::new(error)).into());
        }

        self.report.push(format!("{error}: {consequence}."));
        Ok(())
    }
}

/// Returns recovery instructions if the other domains have no quorum without the restored one.
fn quorum_recovery_hint(members: &Membership, restored_domain: &DomainId) -> Option<String> {
    let (lost_voters, other_voters): (Vec<_>, Vec<_>) = members
        .voter_ids()
        .filter_map(|id| members.get_node(&id))
        .partition(|member| member.domain == *restored_domain);
    if other_voters.len() > lost_voters.len() {
        return None;
    }

    // Prefer a surviving voter's domain for the recovery, and fall back to a learner's.
    let survivor = other_voters
        .into_iter()
        .chain(members.nodes().map(|(_, member)| member))
        .find(|member| member.domain != *restored_domain)?;
    let lost_node_ids: Vec<_> =
        lost_voters.iter().map(|member| member.node_id().to_string()).collect();

    Some(format!(
        "The other domains have no majority without {restored_domain}. If they have not been recovered yet, stop this node, \
         run `bailiwick cluster recover --domain {} --lost {}`, and start it again.",
        survivor.domain,
        lost_node_ids.join(",")
    ))
}
