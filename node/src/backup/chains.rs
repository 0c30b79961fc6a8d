//! Extends, begins and deletes the chains of one group.

use std::collections::BTreeSet;

use bailiwick_core::ids::{GroupId, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_cluster::replication::{RaftGroup, TERM_JUMP};
use bailiwick_node_users::crypto::KeyRing as _;
use bailiwick_node_users::read::read_lineage;
use bailiwick_proto::store::{BackupChain, BackupEntries, BackupManifest};
use bailiwick_raft::store::blocking::BlockingExecutor;
use bailiwick_raft::store::state::AppliedState;
use bailiwick_raft::types::{LogId, raft_id_to_node};
use bailiwick_raft::wal::LogPosition;
use prost::Message as _;

use super::recovery_point::read_mark;
use super::restore::INDEX_JUMP;
use super::store::PART_BYTES;
use super::{BackupError, BackupWriter};
use crate::upkeep::{find_clock_jump, take_snapshot};

const ENTRIES_PER_OBJECT_MAX: u64 = 16_384;

fn list_members(state: &AppliedState) -> impl Iterator<Item = u64> {
    state.membership.membership().nodes().map(|(id, _)| raft_id_to_node(*id))
}

/// Returns whether a group is the one that has written a backup. A restore shows by the jump of the term. A group
/// that has moved meanwhile shows by the former members among the `living` nodes.
pub(super) fn continues_chain(
    manifest: &BackupManifest,
    cluster_id: u64,
    state: &AppliedState,
    living: &[u64],
) -> bool {
    let Some(chain) = manifest.chains.last() else { return true };
    let is_restored =
        state.last_applied.is_some_and(|id| id.leader_id.term > chain.last_term + TERM_JUMP / 2);
    manifest.cluster_id == cluster_id
        && (is_restored
            || list_members(state)
                .chain(living.iter().copied())
                .any(|id| manifest.members.contains(&id)))
}

pub(super) fn chain_folder(group: &GroupId, chain: &BackupChain) -> String {
    format!("{group}/{}-{}", chain.began_ms, chain.snapshot_index)
}

/// Reads a name of two numbers.
pub(super) fn parse_pair<A: std::str::FromStr>(name: &str) -> Option<(A, u64)> {
    let (first, second) = name.split_once('-')?;
    Some((first.parse().ok()?, second.parse().ok()?))
}

impl BackupWriter {
    /// Brings the newest chain up to date, and begins another one if that is due.
    pub(super) async fn extend(
        &self,
        group: &RaftGroup,
        manifest: &mut BackupManifest,
        claim_id: u64,
        wants_snapshot: bool,
    ) -> Result<(), BackupError> {
        let (now, Some(applied)) = (self.now(), group.reader().applied_state().last_applied) else {
            return Ok(());
        };
        // A copy can have other entries under the same terms and indexes, so no chain of another writer goes on.
        let is_new_writer = manifest.claim_id != claim_id;
        let mut follows = false;
        if let Some(chain) = manifest.chains.last_mut().filter(|_| !is_new_writer) {
            follows = self
                .has_entry(group, LogPosition { term: chain.last_term, index: chain.last_index });
            if follows {
                self.copy_entries(group, chain, applied).await?;
                self.write_manifest(group, manifest, now).await?;
            } else if applied.index < chain.last_index
                && applied.leader_id.term < chain.last_term + TERM_JUMP
            {
                return Err(BackupError::other(format!(
                    "it is ahead of {}: restore it, or name another backup location",
                    group.id()
                )));
            }
        }
        if wants_snapshot || group.state_machine().current_snapshot().is_none() {
            take_snapshot(group).await.map_err(|failure| BackupError::Other(failure.message))?;
        }
        let Some(snapshot) = group.state_machine().current_snapshot() else { return Ok(()) };
        let Some(covered) = snapshot.meta.last_log_id else { return Ok(()) };
        let is_due = |chain: &BackupChain| {
            let is_outdated =
                self.parts.machine.upkeep.was_rewritten_since(UnixMillis(chain.began_ms));
            wants_snapshot || covered.index > chain.snapshot_index && is_outdated
        };
        if follows && !manifest.chains.last().is_some_and(is_due) {
            return Ok(());
        }
        let (now, Some(applied)) = (self.now(), group.reader().applied_state().last_applied) else {
            return Ok(());
        };
        if let Some(before) =
            manifest.chains.last_mut().filter(|chain| follows && chain.last_index < covered.index)
        {
            follows = self.copy_entries(group, before, covered).await.is_ok();
        }
        let file = &snapshot.snapshot;
        let mut chain =
            BackupChain { began_ms: now.0, follows, is_new_writer, ..Default::default() };
        chain.restored_until_ms =
            self.find_restore_mark(group.id(), manifest, covered).filter(|_| !follows);
        chain.snapshot_index = covered.index;
        chain.snapshot_bytes = file.length;
        chain.snapshot_sha256 = file.sha256.into();
        chain.last_index = covered.index;
        chain.last_term = covered.leader_id.term;
        self.store
            .put_file(
                &format!("{}/snapshot", chain_folder(group.id(), &chain)),
                file.file(),
                0,
                file.length,
            )
            .await?;
        self.copy_entries(group, &mut chain, applied).await?;
        manifest.chains.push(chain);
        manifest.claim_id = claim_id;
        self.write_manifest(group, manifest, now).await
    }

    /// Returns the time up to which a restore was whole, if one lies between the backup and the snapshot at `covered`.
    fn find_restore_mark(
        &self,
        group: &GroupId,
        manifest: &BackupManifest,
        covered: LogId,
    ) -> Option<i64> {
        let last = manifest.chains.last()?;
        let is_restored = covered.index > last.last_index + INDEX_JUMP / 2
            && covered.leader_id.term > last.last_term + TERM_JUMP / 2;
        let data_dir = &self.parts.machine.config.data_dir;
        is_restored.then(|| read_mark(data_dir, group).map_or(manifest.at_ms, |mark| mark.0))
    }

    fn has_entry(&self, group: &RaftGroup, at: LogPosition) -> bool {
        let name = group.id().to_string();
        let entries = self.log.read(&name, at.index..at.index + 1, 0).unwrap_or_default();
        entries.iter().any(|entry| entry.at == at)
            || self.log.last_purged(&name).is_ok_and(|last| last == Some(at))
    }

    async fn copy_entries(
        &self,
        group: &RaftGroup,
        chain: &mut BackupChain,
        upto: LogId,
    ) -> Result<(), BackupError> {
        while chain.last_index < upto.index {
            let log = self.log.clone();
            let name = group.id().to_string();
            let first = chain.last_index + 1;
            let range = first..(first + ENTRIES_PER_OBJECT_MAX).min(upto.index + 1);
            let read =
                BlockingExecutor::Pool.call(move || log.read(&name, range, PART_BYTES as usize));
            let entries = read.await.map_err(BackupError::other)?.map_err(BackupError::other)?;
            let last = entries
                .first()
                .filter(|entry| entry.at.index == first)
                .and(entries.last())
                .map(|entry| entry.at);
            let last = last.ok_or_else(|| {
                BackupError::other(
                    "the log was purged meanwhile; the next round begins a new chain",
                )
            })?;
            let object = BackupEntries {
                entries: entries.into_iter().map(|entry| entry.body.into()).collect(),
            };
            self.store
                .put(
                    &format!("{}/log/{first}-{}", chain_folder(group.id(), chain), last.index),
                    object.encode_to_vec(),
                )
                .await?;
            chain.last_index = last.index;
            chain.last_term = last.term;
        }
        Ok(())
    }

    async fn write_manifest(
        &self,
        group: &RaftGroup,
        manifest: &mut BackupManifest,
        at: UnixMillis,
    ) -> Result<(), BackupError> {
        // The next leader may have written a newer one.
        if !self.is_writer_of(group) {
            return Err(BackupError::other(format!(
                "another node has taken {} over: try again",
                group.id()
            )));
        }
        manifest.at_ms = at.0;
        manifest.epoch = self.parts.machine.key_ring.current_epoch().max(manifest.epoch);
        manifest.members = list_members(&group.reader().applied_state()).collect();
        self.store.put_both_manifests(&group.id().to_string(), manifest).await
    }

    /// Returns the time and the log index of each snapshot in a group's folder, also of those that `manifest` lacks.
    pub(super) async fn list_snapshots(
        &self,
        group: &GroupId,
        manifest: &BackupManifest,
    ) -> Result<Vec<(UnixMillis, u64)>, BackupError> {
        let takeover = manifest.chains.iter().rfind(|chain| chain.is_new_writer);
        let mut snapshots = Vec::new();
        for name in self.store.list(&group.to_string()).await? {
            let Some((began_ms, mut index)) = parse_pair(&name) else { continue };
            // Another writer may never have seen this group's erasures.
            if takeover.is_some_and(|first| began_ms < first.began_ms) {
                index = 0;
            }
            let is_named = manifest.chains.iter().any(|chain| chain.began_ms == began_ms);
            if is_named || self.store.has_objects(&format!("{group}/{name}")).await? {
                snapshots.push((UnixMillis(began_ms), index));
            }
        }
        Ok(snapshots)
    }

    /// Does the same for the snapshots of a group's ancestors from before its split. They hold its users too.
    pub(super) async fn list_inherited_snapshots(
        &self,
        group: &RaftGroup,
    ) -> Result<Vec<(UnixMillis, u64)>, BackupError> {
        let lineage = read_lineage(&group.reader().clone().into()).map_err(BackupError::other)?;
        let (Some(lineage), GroupId::Users { domain, number }) = (lineage, group.id()) else {
            return Ok(Vec::new());
        };
        let is_earlier = |(_, index): &(UnixMillis, u64)| *index < lineage.first_index;
        let known = self.parts.machine.upkeep.backups.lock().get(group.id()).cloned();
        // No node writes such snapshots any more. Once they are gone, no round asks again.
        if known.is_some_and(|known| !known.snapshots.iter().any(is_earlier)) {
            return Ok(Vec::new());
        }
        let ancestors = lineage.former_groups.iter().map(|count| number % *count as u16);
        let mut snapshots = Vec::new();
        for number in ancestors.filter(|ancestor| ancestor != number).collect::<BTreeSet<_>>() {
            let ancestor = GroupId::Users { domain: domain.clone(), number };
            snapshots.extend(self.list_snapshots(&ancestor, &BackupManifest::default()).await?);
        }
        Ok(snapshots.into_iter().filter(is_earlier).collect())
    }

    /// Deletes the chains that no restore within the kept days needs. The newest one always stays.
    pub(super) async fn expire_chains(
        &self,
        group: &RaftGroup,
        manifest: &mut BackupManifest,
    ) -> Result<(), BackupError> {
        let now = self.now();
        if self
            .parts
            .groups
            .users_groups()
            .any(|group| find_clock_jump(&group.reader().clone().into(), now).is_some())
        {
            return Ok(());
        }
        let since_ms = now.0 - i64::from(self.settings.kept_days) * DAY_MS;
        let Some(first_kept) = manifest.chains.iter().rposition(|chain| chain.began_ms <= since_ms)
        else {
            return Ok(());
        };
        let expired: Vec<_> =
            manifest.chains.drain(..first_kept).map(|chain| chain.began_ms).collect();
        if !expired.is_empty() {
            self.write_manifest(group, manifest, UnixMillis(manifest.at_ms)).await?;
        }
        let kept_ms = manifest.chains.iter().map(|chain| chain.began_ms).min();
        for name in self.store.list(&group.id().to_string()).await? {
            // Uploads that were cut off go with the chains of their time.
            if parse_pair(&name).is_some_and(|(began_ms, _)| {
                Some(began_ms) < kept_ms || expired.contains(&began_ms)
            }) {
                self.store.discard_folder(&format!("{}/{name}", group.id())).await;
            }
        }
        Ok(())
    }
}
