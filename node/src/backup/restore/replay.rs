//! Rebuilds one group from a snapshot and the log after it, and makes this node its only member.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use bailiwick_core::ids::{GroupId, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_cluster::replication::TERM_JUMP;
use bailiwick_node_users::{AppliedPart, RecordCipher, UsersMachine};
use bailiwick_proto::store::{BackupChain, BackupManifest};
use bailiwick_raft::adapter::state_machine::{BlockingExecutor, GroupStateMachine};
use bailiwick_raft::types::{
    EncodedCommand, Entry, GroupMember, LogId, LogVersion, Membership, Vote,
};
use openraft::storage::{RaftLogStorage as _, RaftStateMachine as _};
use openraft::{EntryPayload, RaftSnapshotBuilder as _};
use prost::Message as _;

use super::{INDEX_JUMP, NodeRestore, RestoreRejection};
use crate::backup::BackupError;
use crate::backup::chains::chain_folder;
use crate::backup::reader::{find_unbroken, format_time};
use crate::backup::recovery_point::GroupReach;
use crate::backup::store::FETCHED_OBJECTS_MAX;
use crate::start::global_machine::GlobalViews;
use crate::start::replicas::{OpenedGroup, open_group};

/// A chain may begin with the snapshot of the last daily rewrite, so its state can be this much older than the chain.
const SNAPSHOT_AGE_MS_MAX: i64 = 2 * DAY_MS;

/// The one field that the commands of all groups share: the time at which the leader appended them.
#[derive(prost::Message)]
struct CommandTime {
    #[prost(int64, tag = "2")]
    at_ms: i64,
}

fn read_command_time(entry: &Entry) -> Option<UnixMillis> {
    let EntryPayload::Normal(command) = &entry.payload else { return None };
    let time = CommandTime::decode(&command.as_bytes()[..]).ok()?;
    (time.at_ms > 0).then_some(UnixMillis(time.at_ms))
}

/// Returns the position of the entry that names the new member.
pub(super) fn restored_log_id(machine: &GroupStateMachine) -> LogId {
    let last = machine.reader().applied_state().last_applied.unwrap_or(LogId::new_term_index(0, 0));
    LogId::new_term_index(last.leader_id.term + TERM_JUMP, last.index + INDEX_JUMP)
}

async fn apply_entries(machine: &mut GroupStateMachine, entries: Vec<Entry>) -> io::Result<()> {
    let without_responders = entries.into_iter().map(|entry| Ok((entry, None)));
    machine.apply(futures::stream::iter(without_responders)).await
}

impl NodeRestore<'_> {
    /// Opens an empty replica. With `until`, it ignores later commands, except for users' privacy choices.
    pub(super) fn open_replica(
        &self,
        group: &GroupId,
        until: Option<UnixMillis>,
    ) -> Result<OpenedGroup, BackupError> {
        // Only a user shard has a cipher.
        let machine =
            match RecordCipher::new(group.clone(), Arc::clone(&self.key_ring), &self.secret) {
                Ok(cipher) => Arc::new(
                    UsersMachine::new(cipher.into(), Arc::default())
                        .with_part(until.map_or(AppliedPart::All, AppliedPart::WishesAfter))
                        .with_restored_logs(self.log_lengths.clone()),
                ),
                Err(_) => {
                    GlobalViews { control: Arc::clone(&self.control), ..GlobalViews::default() }
                        .build_machine(group, until)
                }
            };

        open_group(
            &self.log,
            &self.store,
            group.clone(),
            machine,
            LogVersion::NEWEST,
            BlockingExecutor::Pool,
        )
        .map_err(BackupError::in_group("open", group))
    }

    /// Rebuilds a group, and returns it with the time up to which its log is complete.
    pub(super) async fn replay_group(
        &mut self,
        group: &GroupId,
    ) -> Result<(OpenedGroup, GroupReach), BackupError> {
        let manifest = self.read_manifest(group).await?;
        // The ledger is always restored to its end, so that no revocation is undone.
        let until = match group {
            GroupId::Control => None,
            _ => self.request.until_ms.map(UnixMillis),
        };
        let mut opened = self.open_replica(group, until)?;

        let (_, chains) = manifest.chains.split_at(find_unbroken(&manifest));
        let (first, first_chain) =
            self.install_newest_snapshot(&mut opened.machine, group, chains, until).await?;
        let (_, chains) = chains.split_at(first);

        let mut reached = UnixMillis(first_chain.began_ms - SNAPSHOT_AGE_MS_MAX);
        match self.apply_log(&mut opened.machine, group, chains, &mut reached).await {
            Ok(()) => {
                reached = self.backup.store.read_recovery_time(group, &manifest).await?;
                let shown = until.map_or(reached, |until| until.min(reached));
                self.report.push(format!("{group} is restored up to {}.", format_time(shown)));
            }
            Err(error) => {
                self.skip_damage(
                    error,
                    "all that followed is lost, also erasures and withdrawals",
                )?;
            }
        }

        Ok((opened, GroupReach::new(&manifest, reached)))
    }

    async fn read_manifest(&mut self, group: &GroupId) -> Result<BackupManifest, BackupError> {
        let name = group.to_string();
        if let Err(error) = self.backup.store.get_manifest(&name).await {
            self.skip_damage(error, "its spare stands in")?;
        }

        let Some(manifest) = self.backup.store.read_manifest_or_spare(&name).await? else {
            return Err(BackupError::damaged(&format!("{name}/manifest"), "is missing"));
        };
        self.backup.check_epoch(&manifest)?;

        Ok(manifest)
    }

    /// Installs the newest intact snapshot from before `until`. Returns its chain, and that chain's position in `chains`.
    async fn install_newest_snapshot<'c>(
        &mut self,
        machine: &mut GroupStateMachine,
        group: &GroupId,
        chains: &'c [BackupChain],
        until: Option<UnixMillis>,
    ) -> Result<(usize, &'c BackupChain), BackupError> {
        for (position, chain) in chains.iter().enumerate().rev() {
            if until.is_some_and(|until| chain.began_ms > until.0) {
                continue;
            }
            match self.install_snapshot(machine, group, chain).await {
                Ok(()) => return Ok((position, chain)),
                Err(error) => self.skip_damage(error, "an earlier snapshot stands in")?,
            }
        }

        // Times are printed in whole seconds, so this rounds up.
        let earliest = UnixMillis(chains.first().map_or(0, |chain| chain.began_ms + 1000));
        Err(RestoreRejection::NoSnapshot { group: group.clone(), earliest }.into())
    }

    async fn install_snapshot(
        &self,
        machine: &mut GroupStateMachine,
        group: &GroupId,
        chain: &BackupChain,
    ) -> Result<(), BackupError> {
        let name = format!("{}/snapshot", chain_folder(group, chain));
        let Ok(sha256) = chain.snapshot_sha256.as_slice().try_into() else {
            return Err(BackupError::damaged(&name, "has no checksum"));
        };

        let mut receiver = machine
            .receive_snapshot(chain.snapshot_bytes)
            .map_err(BackupError::in_group("create the snapshot of", group))?;
        self.backup
            .store
            .read_file(&name, chain.snapshot_bytes, |part| {
                receiver.write(part).map_err(BackupError::in_group("write the snapshot of", group))
            })
            .await?;
        let file = receiver
            .finish(sha256)
            .map_err(BackupError::in_group("verify the snapshot of", group))?;

        let meta =
            file.read_meta().map_err(BackupError::in_group("read the snapshot of", group))?;
        machine
            .install_snapshot(&meta, file)
            .await
            .map_err(BackupError::in_group("install the snapshot of", group))
    }

    /// Applies the entries of `chains`. `reached` follows their times, so that it is also known after an error.
    async fn apply_log(
        &self,
        machine: &mut GroupStateMachine,
        group: &GroupId,
        chains: &[BackupChain],
        reached: &mut UnixMillis,
    ) -> Result<(), BackupError> {
        for chain in chains {
            let log = self.backup.list_log(group, chain).await?;

            for names in log.objects.chunks(FETCHED_OBJECTS_MAX) {
                for object in self.backup.read_objects(names).await {
                    let mut entries = object?;
                    let applied = machine.reader().applied_state().applied_index();
                    entries.retain(|entry| entry.log_id.index > applied);

                    if let Some(time) = entries.iter().rev().find_map(read_command_time) {
                        *reached = time;
                    }
                    apply_entries(machine, entries)
                        .await
                        .map_err(BackupError::in_group("apply the log of", group))?;
                }
            }

            if let Some(gap) = log.gap {
                return Err(gap);
            }
        }

        Ok(())
    }

    /// Ends the group's log with an entry at `log_id` that names this node as its only member.
    pub(super) async fn become_sole_member(
        &self,
        group: &GroupId,
        opened: OpenedGroup,
        log_id: LogId,
    ) -> Result<(), BackupError> {
        let OpenedGroup { mut log, mut machine, .. } = opened;
        let raft_id = self.store.data_dir().raft_id();
        let term = log_id.leader_id.term;

        let mut version = machine.reader().log_version();
        if self.layout.is_shard_split() {
            version = version.max(LogVersion::SHARD_SPLIT);
        }
        let member = GroupMember::new(self.identity.to_node_location(), version);
        let membership =
            Membership::new(vec![BTreeSet::from([raft_id])], BTreeMap::from([(raft_id, member)]))
                .map_err(BackupError::in_group("name the member of", group))?;

        let mut entries = Vec::new();
        if group.pinned_to().is_some() {
            // An empty command makes a user shard align its heads of the decision logs with the restored files.
            entries.push(Entry {
                log_id: LogId::new_term_index(term, log_id.index - 1),
                payload: EntryPayload::Normal(EncodedCommand::new(Vec::new())),
            });
        }
        entries.push(Entry { log_id, payload: EntryPayload::Membership(membership) });
        apply_entries(&mut machine, entries)
            .await
            .map_err(BackupError::in_group("name the member of", group))?;

        let mut builder = machine.get_snapshot_builder().await;
        builder.build_snapshot().await.map_err(BackupError::in_group("snapshot", group))?;
        log.save_vote(&Vote::new(term, raft_id))
            .await
            .map_err(BackupError::in_group("save the vote of", group))?;
        log.purge(log_id).await.map_err(BackupError::in_group("purge the log of", group))
    }
}
