//! Makes an empty node the only member of its domain's groups, with the state of the backup. It runs offline.
//!
//! The groups' own state machines apply the log to its end. That repeats erasures, withdrawals and blocks. A last entry
//! with a far higher term and index names the new member, so no revision of the lost cluster is ahead of it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;

use bailiwick_base::durable;
use bailiwick_core::ids::{DomainId, GroupId, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_net::renewal::ProcessCertificates;
use bailiwick_net::tls::GraceScope;
use bailiwick_net::{ProcessIdentity, TrustBundle};
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_cluster::replication::TERM_JUMP;
use bailiwick_node_users::crypto::{DomainSecret, KeyRing};
use bailiwick_node_users::decision_log::folder::{DECISIONS_DIR, find_place, measure_files};
use bailiwick_node_users::read::read_lineage;
use bailiwick_node_users::{AppliedPart, RowCipher, UsersMachine};
use bailiwick_proto::edge::RestoreOrder;
use bailiwick_proto::store::{BackupChain, LocalClaim};
use bailiwick_raft::adapter::state_machine::{BlockingExecutor, GroupStateMachine};
use bailiwick_raft::store::data_dir::remove_tree;
use bailiwick_raft::store::{DataDir, StateStore, StoreOptions};
use bailiwick_raft::types::{
    EncodedCommand, Entry, GroupMember, LogId, LogVersion, Membership, Vote,
};
use bailiwick_raft::wal::{LogOptions, RealDisk, WriteAheadLog};
use openraft::storage::{RaftLogStorage as _, RaftStateMachine as _};
use openraft::{EntryPayload, RaftSnapshotBuilder as _};

use super::chains::chain_folder;
use super::claim::write_local;
use super::reader::{find_unbroken, format_time, open_with_keys};
use super::recovery_point::{GroupReach, MARKS_DIR, RecoveryPoint};
use super::shard_split::GroupLayout;
use super::store::FETCHED_OBJECTS_MAX;
use super::{BackupError, BackupReader};
use crate::config::NodeConfig;
use crate::machine::WATERMARKS_FILE;
use crate::start::global_machine::GlobalViews;
use crate::start::replicas::{OpenedGroup, open_group};

/// More entries than a group takes between two copies of its log.
pub(super) const INDEX_JUMP: u64 = 1 << 24;
/// A chain may begin with the snapshot of the last daily rewrite.
const SNAPSHOT_AGE_MS_MAX: i64 = 2 * DAY_MS;
/// The directory in which the node is put together. Its entries move up at the end, `meta` last.
const UNFINISHED_DIR: &str = "restore.part";
const RESTORED_ENTRIES: [&str; 6] = ["log", "snapshots", "models", "decisions", MARKS_DIR, "meta"];

struct NodeRestore {
    backup: BackupReader,
    options: RestoreOrder,
    identity: ProcessIdentity,
    has_certificates: bool,
    ring: Arc<dyn KeyRing>,
    secret: DomainSecret,
    layout: GroupLayout,
    log: WriteAheadLog,
    store: StateStore,
    control: Arc<ControlState>,
    /// The lengths of the restored files of decisions.
    log_lengths: BTreeMap<String, u64>,
    report: Vec<String>,
}

/// The time of any command. Its leader has appended it.
#[derive(prost::Message)]
struct CommandTime {
    #[prost(int64, tag = "2")]
    at_ms: i64,
}

fn read_command_time(entry: &Entry) -> Option<UnixMillis> {
    let EntryPayload::Normal(command) = &entry.payload else { return None };
    let time = <CommandTime as prost::Message>::decode(&command.as_bytes()[..]).ok()?;
    Some(UnixMillis(time.at_ms)).filter(|at| at.0 > 0)
}

/// Returns the position of the entry that names the new member.
fn jump_ahead(machine: &GroupStateMachine) -> LogId {
    let last = machine.reader().applied_state().last_applied.unwrap_or(LogId::new_term_index(0, 0));
    LogId::new_term_index(last.leader_id.term + TERM_JUMP, last.index + INDEX_JUMP)
}

/// Checks that a directory holds no node's data.
pub fn check_empty(data_dir: &Path) -> Result<(), BackupError> {
    if RESTORED_ENTRIES.iter().any(|name| data_dir.join(name).exists()) {
        Err(BackupError::Living(format!(
            "{} holds a node's data, and a restore overwrites nothing: stop the node, and move them away",
            data_dir.display()
        )))
    } else {
        Ok(())
    }
}

/// Restores a node's empty data directory from the backup that its configuration names. Returns the result in words.
///
/// # Errors
/// [`BackupError`]. The data directory is then as before.
pub async fn restore_node(
    config: &NodeConfig,
    options: RestoreOrder,
) -> Result<Vec<String>, BackupError> {
    restore_node_as(config, None, options).await
}

/// Does the same as [`restore_node`]. A simulated node has no certificate files, so it states its `identity`.
///
/// # Errors
/// [`BackupError`]. The data directory is then as before.
pub async fn restore_node_as(
    config: &NodeConfig,
    identity: Option<ProcessIdentity>,
    options: RestoreOrder,
) -> Result<Vec<String>, BackupError> {
    let data_dir = &config.data_dir;
    let unfinished = config.data_dir.join(UNFINISHED_DIR);
    // The entries that an interrupted restore has moved up are its own.
    if unfinished.join("meta").exists() && !data_dir.join("meta").exists() {
        RESTORED_ENTRIES
            .iter()
            .try_for_each(|name| remove_tree(&data_dir.join(name)))
            .map_err(BackupError::other)?;
    }
    check_empty(data_dir)?;
    remove_tree(&unfinished).map_err(BackupError::other)?;
    remove_tree(&data_dir.join(WATERMARKS_FILE)).map_err(BackupError::other)?;
    let claim = LocalClaim {
        id: rand::random(),
        takes_over: !options.is_trial,
        is_trial: options.is_trial,
        is_copy: false,
        dir_birth_ns: None,
    };
    let restored = restore_into(&unfinished, config, identity, options).await;
    let restored = restored.and_then(|report| write_local(data_dir, claim).map(|()| report));
    let moved =
        RESTORED_ENTRIES.iter().filter(|name| restored.is_ok() && unfinished.join(name).exists());
    let moved = moved
        .into_iter()
        .try_for_each(|name| durable::rename_file(&unfinished.join(name), &data_dir.join(name)));
    moved.map_err(BackupError::other)?;
    remove_tree(&unfinished).map_err(BackupError::other).and(restored)
}

async fn restore_into(
    path: &Path,
    config: &NodeConfig,
    identity: Option<ProcessIdentity>,
    options: RestoreOrder,
) -> Result<Vec<String>, BackupError> {
    let has_certificates = identity.is_none();
    let (backup, identity, ring, secret) = open_with_keys(config, identity).await?;
    let stored = backup.list_stored_groups().await?;
    let layout = GroupLayout::new(&identity.domain, &stored, config.users_groups, options.groups);
    let written_ms = backup
        .store
        .find_either_manifest(&GroupId::Control.to_string())
        .await?
        .map_or(0, |it| it.at_ms);
    if options.lost_ms.is_some_and(|lost_ms| written_ms > lost_ms) {
        let time = format_time(UnixMillis(written_ms));
        return Err(BackupError::Living(format!(
            "a node of the domain wrote the backup at {time}, after this invitation was made"
        )));
    }
    let dir = DataDir::open(path, &identity.cluster, &identity.name).map_err(BackupError::other)?;
    let log = WriteAheadLog::open(
        Arc::new(RealDisk::default()),
        &dir.log_path(),
        dir.id(),
        LogOptions::default(),
    );
    let log = log.map_err(BackupError::other)?;
    let store = StateStore::open(&dir, StoreOptions::default()).map_err(BackupError::other)?;
    let mut restore = NodeRestore {
        backup,
        options,
        identity,
        has_certificates,
        ring: Arc::new(ring),
        secret,
        layout,
        log,
        store,
        control: Arc::default(),
        log_lengths: BTreeMap::new(),
        report: Vec::new(),
    };
    restore.copy_files(path).await?;
    let damaged_files = std::mem::take(&mut restore.report);
    let mut point = RecoveryPoint::default();
    restore.restore_global_groups(config, &mut point).await?;
    restore.restore_users_groups(&mut point).await?;
    point.save_marks(path).map_err(BackupError::other)?;
    restore.report.extend(damaged_files);
    restore.report.extend(point.describe(&restore.identity.domain, &restore.control.view().ledger));
    let ownership = if options.is_trial {
        "This is a trial: it writes nothing to the backup, and calls no other node."
    } else {
        "This node takes the backup over, so its former writer stops. `serve --restore --trial` only reads it."
    };
    restore.report.push(ownership.to_owned());
    Ok(restore.report)
}

/// Returns the step that the other domains must take first, if they have no majority without the restored one.
fn advise_recovery(members: &Membership, restored: &DomainId) -> Option<String> {
    let mut lost = Vec::new();
    let mut other_voters = Vec::new();
    for member in members.voter_ids().filter_map(|id| members.get_node(&id)) {
        if member.domain == *restored {
            lost.push(member.node_id().to_string());
        } else {
            other_voters.push(member);
        }
    }
    if other_voters.len() > lost.len() {
        return None;
    }
    let mut nodes = other_voters.into_iter().chain(members.nodes().map(|(_, member)| member));
    let other = &nodes.find(|member| member.domain != *restored)?.domain;
    Some(format!(
        "They have no majority without {restored}. Unless they have recovered it, stop this node, run `bailiwick cluster recover --domain {other} --lost {}`, and start it again.",
        lost.join(",")
    ))
}

impl NodeRestore {
    /// Restores `control` and the catalog, unless they will come from other domains.
    async fn restore_global_groups(
        &mut self,
        config: &NodeConfig,
        point: &mut RecoveryPoint,
    ) -> Result<(), BackupError> {
        for group in self.backup.groups.clone().iter().filter(|it| it.pinned_to().is_none()) {
            let (opened, reached) = self.replay_group(group).await?;
            let reader = opened.machine.reader();
            if self.has_certificates {
                self.check_certificate(config)?;
            }
            self.check_receipt_key(config)?;
            self.layout.check_counts(&self.control.view().ledger)?;
            let members = reader.applied_state().membership;
            let has_other_domains = !self.options.whole_cluster
                && members.membership().nodes().any(|(_, it)| it.domain != self.identity.domain);
            if has_other_domains {
                if self.has_certificates {
                    self.check_trust(config)?;
                }
                if self.layout.is_shard_split() && reader.log_version() < LogVersion::DIVIDED_GROUPS
                {
                    return Err(BackupError::other(
                        "--groups needs a backup from after `cluster finalize-upgrade` in all domains",
                    ));
                }
                self.report = vec!["The law and the catalog will come from the other domains. If none is left, restore with --whole-cluster.".into()];
                self.report.extend(advise_recovery(members.membership(), &self.identity.domain));
                if config.seeds.is_empty() {
                    self.report.push("This node knows no node of another domain, so it waits to be called at a former address. At a new one, restore with a newer copy of pki/.".into());
                }
                return self.store.remove_group(group).map_err(BackupError::other);
            }
            point.note_group(group, reached);
            let log_id = jump_ahead(&opened.machine);
            self.take_over(group, opened, log_id).await.map_err(BackupError::other)?;
        }
        Ok(())
    }

    async fn restore_users_groups(&mut self, point: &mut RecoveryPoint) -> Result<(), BackupError> {
        let mut first_lineage = None;
        let first_index = self.find_first_index().await?;
        for group in &self.layout.list_stored() {
            let (opened, reached) = self.replay_group(group).await?;
            point.note_group(group, reached);
            let lineage = read_lineage(&opened.machine.reader().into());
            let lineage = lineage.map_err(BackupError::other)?;
            let mut log_id = jump_ahead(&opened.machine);
            let first = first_lineage.get_or_insert_with(|| lineage.clone());
            self.layout.check_lineage(first.as_ref(), lineage.as_ref())?;
            if self.layout.is_shard_split() {
                log_id.index = first_index;
                let lineage = self.layout.extend_lineage(lineage, log_id.index);
                let child_shards = self.layout.split_group(
                    &self.store,
                    &self.ring,
                    &self.secret,
                    group,
                    lineage,
                )?;
                for child_shard in &child_shards {
                    let opened = self.open_replica(child_shard, None)?;
                    self.take_over(child_shard, opened, log_id)
                        .await
                        .map_err(BackupError::other)?;
                }
                self.report
                    .push(format!("{group} is divided into {} groups.", child_shards.len() + 1));
            }
            self.take_over(group, opened, log_id).await.map_err(BackupError::other)?;
        }
        Ok(())
    }

    /// Returns the index at which the logs of all divided groups begin. So an index tells in any group's folder whether a
    /// chain is from before the split.
    async fn find_first_index(&self) -> Result<u64, BackupError> {
        let mut last_index = 0;
        for group in self.layout.list_stored() {
            let manifest = self.backup.store.find_either_manifest(&group.to_string()).await;
            let chains = manifest?.unwrap_or_default().chains;
            last_index = chains.iter().map(|chain| chain.last_index).fold(last_index, u64::max);
        }
        Ok(last_index + INDEX_JUMP)
    }

    fn open_replica(
        &self,
        group: &GroupId,
        until: Option<UnixMillis>,
    ) -> Result<OpenedGroup, BackupError> {
        let rules = match RowCipher::new(group.clone(), Arc::clone(&self.ring), &self.secret) {
            Ok(cipher) => Arc::new(
                UsersMachine::new(cipher.into(), Arc::default())
                    .with_part(until.map_or(AppliedPart::All, AppliedPart::WishesAfter))
                    .with_restored_logs(self.log_lengths.clone()),
            ),
            Err(_) => GlobalViews { control: Arc::clone(&self.control), ..GlobalViews::default() }
                .build_machine(group, until),
        };
        let version = LogVersion::NEWEST;
        let executor = BlockingExecutor::Pool;
        open_group(&self.log, &self.store, group.clone(), rules, version, executor)
            .map_err(BackupError::other)
    }

    /// A node that all others refuse would still write to the backup.
    fn check_certificate(&self, config: &NodeConfig) -> Result<(), BackupError> {
        let own = ProcessCertificates::load(&config.credentials_dir, &config.trust_dir)
            .map_err(BackupError::other)?;
        own.verifier.add_revocations(self.control.view().ledger.revocations());
        // `cluster revive` mends the dates afterwards.
        own.verifier.begin_grace(self.identity.domain.clone(), GraceScope::AnyKey);
        own.verifier.check_own(&own.credentials).map_err(|refusal| {
            BackupError::other(format!(
                "{refusal}: restore with a new line of `bailiwick cluster invite --restore`"
            ))
        })
    }

    /// A node that does not trust a domain can't follow the log, and would wait for ever.
    fn check_trust(&self, config: &NodeConfig) -> Result<(), BackupError> {
        let bundle = TrustBundle::load(&config.trust_dir).map_err(BackupError::other)?;
        let view = self.control.view();
        let domains = view.ledger.domains().keys();
        let unknown = domains.filter(|domain| !bundle.domains.contains_key(*domain));
        let unknown: Vec<_> = unknown.map(DomainId::as_str).collect();
        if unknown.is_empty() {
            return Ok(());
        }
        Err(BackupError::other(format!(
            "this copy of pki/ is older than the backup, and lacks the trust in {}: restore with a copy from after \
             the last `cluster init`, or see `Copies of pki/` in docs/guides/regions.md",
            unknown.join(", ")
        )))
    }

    /// Without its receipt key, the domain could neither register the node nor replace the key.
    fn check_receipt_key(&self, config: &NodeConfig) -> Result<(), BackupError> {
        let number = self.control.view().ledger.key_number(&self.identity.domain);
        let held = config.key_folder().read_receipt_keys().map_err(BackupError::other)?;
        if number == 0 || held.iter().any(|key| key.number == number) {
            return Ok(());
        }
        Err(BackupError::other(format!(
            "the backup needs receipt-{number}.key: restore with a copy of pki/ from after `cluster new-keys`"
        )))
    }

    /// Notes damage that the operator has accepted. Returns whether `outcome` is a success.
    fn tolerate(
        &mut self,
        outcome: Result<(), BackupError>,
        loss: &str,
    ) -> Result<bool, BackupError> {
        match outcome {
            Err(error @ BackupError::Damaged { .. }) if self.options.skips_damage => {
                self.report.push(format!("{error}: {loss}."))
            }
            Err(error @ BackupError::Damaged { .. }) => {
                return Err(BackupError::other(format!(
                    "{error}: put it back, or add --skip-damaged"
                )));
            }
            outcome => return outcome.map(|()| true),
        }
        Ok(false)
    }

    /// Also returns the time up to which the whole log was applied.
    async fn replay_group(
        &mut self,
        group: &GroupId,
    ) -> Result<(OpenedGroup, GroupReach), BackupError> {
        let name = group.to_string();
        self.tolerate(
            self.backup.store.get_manifest(&name).await.map(drop),
            "its spare stands in",
        )?;
        let manifest = self.backup.store.find_either_manifest(&name).await?;
        let manifest = manifest
            .ok_or_else(|| BackupError::damaged(&format!("{name}/manifest"), "is missing"))?;
        self.backup.check_epoch(&manifest)?;
        let until =
            if *group == GroupId::Control { None } else { self.options.until_ms.map(UnixMillis) };
        let mut opened = self.open_replica(group, until)?;
        let machine = &mut opened.machine;
        let unbroken = manifest.chains.split_at(find_unbroken(&manifest)).1;
        let early = unbroken
            .iter()
            .enumerate()
            .filter(|(_, chain)| until.is_none_or(|until| chain.began_ms <= until.0));
        for (first, chain) in early.rev() {
            let installed = self.install_snapshot(machine, group, chain).await;
            if self.tolerate(installed, "an earlier snapshot stands in")? {
                let mut reached = UnixMillis(chain.began_ms - SNAPSHOT_AGE_MS_MAX);
                let chains = unbroken.split_at(first).1;
                let applied = self.apply_log(machine, group, chains, &mut reached).await;
                if self
                    .tolerate(applied, "all that followed is lost, also erasures and withdrawals")?
                {
                    reached = UnixMillis(manifest.at_ms);
                    let shown = format_time(reached.min(until.unwrap_or(reached)));
                    self.report.push(format!("{group} is restored up to {shown}."));
                }
                return Ok((opened, GroupReach::new(&manifest, reached)));
            }
        }
        let earliest =
            format_time(UnixMillis(unbroken.first().map_or(0, |chain| chain.began_ms + 1000)));
        Err(BackupError::other(format!(
            "the backup has no fitting snapshot of {group}; the earliest time for --until is {earliest}"
        )))
    }

    async fn install_snapshot(
        &self,
        machine: &mut GroupStateMachine,
        group: &GroupId,
        chain: &BackupChain,
    ) -> Result<(), BackupError> {
        let mut receiver =
            machine.receive_snapshot(chain.snapshot_bytes).map_err(BackupError::other)?;
        let name = format!("{}/snapshot", chain_folder(group, chain));
        let write = |part: &[u8]| receiver.write(part).map_err(BackupError::other);
        self.backup.store.read_file(&name, chain.snapshot_bytes, write).await?;
        let file = receiver
            .finish(chain.snapshot_sha256[..].try_into().unwrap_or_default())
            .map_err(BackupError::other)?;
        let meta = file.read_meta().map_err(BackupError::other)?;
        machine.install_snapshot(&meta, file).await.map_err(BackupError::other)
    }

    async fn apply_log(
        &self,
        machine: &mut GroupStateMachine,
        group: &GroupId,
        chains: &[BackupChain],
        reached: &mut UnixMillis,
    ) -> Result<(), BackupError> {
        for chain in chains {
            let (objects, gap) = self.backup.list_log(group, chain).await?;
            for names in objects.chunks(FETCHED_OBJECTS_MAX) {
                for entries in self.backup.read_objects(names).await {
                    let mut entries = entries?;
                    let applied = machine.reader().applied_state().applied_index();
                    entries.retain(|entry| entry.log_id.index > applied);
                    *reached = entries.iter().rev().find_map(read_command_time).unwrap_or(*reached);
                    let entries =
                        futures::stream::iter(entries.into_iter().map(|entry| Ok((entry, None))));
                    machine.apply(entries).await.map_err(BackupError::other)?;
                }
            }
            gap?;
        }
        Ok(())
    }

    async fn take_over(
        &self,
        group: &GroupId,
        OpenedGroup { mut log, mut machine, .. }: OpenedGroup,
        log_id: LogId,
    ) -> std::io::Result<()> {
        let mut version = machine.reader().log_version();
        let raft_id = self.store.data_dir().raft_id();
        if self.layout.is_shard_split() {
            version = version.max(LogVersion::DIVIDED_GROUPS);
        }
        let member = GroupMember::new(self.identity.to_node_location(), version);
        let alone =
            Membership::new(vec![BTreeSet::from([raft_id])], BTreeMap::from([(raft_id, member)]));
        let entry = Entry {
            log_id,
            payload: EntryPayload::Membership(alone.map_err(std::io::Error::other)?),
        };
        let fit_heads = group.pinned_to().map(|_| Entry {
            log_id: LogId::new_term_index(log_id.leader_id.term, log_id.index - 1),
            payload: EntryPayload::Normal(EncodedCommand::new(Vec::new())),
        });
        let entries = fit_heads.into_iter().chain([entry]).map(|entry| Ok((entry, None)));
        machine.apply(futures::stream::iter(entries)).await?;
        machine.get_snapshot_builder().await.build_snapshot().await?;
        log.save_vote(&Vote::new(log_id.leader_id.term, raft_id)).await?;
        log.purge(log_id).await
    }

    async fn copy_files(&mut self, data_dir: &Path) -> Result<(), BackupError> {
        for folder in self.backup.list_file_folders().await? {
            let dir = find_place(data_dir, &folder)
                .ok_or_else(|| BackupError::damaged(&folder, "has a bad name"))?;
            let files = match self.backup.store.get_manifest(&folder).await {
                Ok(manifest) => manifest.files,
                Err(error) => {
                    self.tolerate(Err(error), "that folder is left out")?;
                    continue;
                }
            };
            durable::create_private_dir(&dir).map_err(BackupError::other)?;
            for (name, length) in files {
                let path = find_place(&dir, &name)
                    .ok_or_else(|| BackupError::damaged(&folder, "names a bad file"))?;
                let copied = self.copy_file(&format!("{folder}/{name}"), length, &path).await;
                if !self.tolerate(copied, "that file is left out")? {
                    fs::remove_file(&path).map_err(BackupError::other)?;
                }
            }
            durable::sync_dir(&dir).map_err(BackupError::other)?;
        }
        let logs = data_dir.join(DECISIONS_DIR);
        if logs.exists() {
            self.log_lengths = measure_files(&logs).map_err(BackupError::other)?;
        }
        Ok(())
    }

    async fn copy_file(&self, name: &str, length: u64, path: &Path) -> Result<(), BackupError> {
        let mut file = File::create(path).map_err(BackupError::other)?;
        let write = |part: &[u8]| file.write_all(part).map_err(BackupError::other);
        self.backup.store.read_file(name, length, write).await?;
        file.sync_all().map_err(BackupError::other)
    }
}
