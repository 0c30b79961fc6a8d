//! Writes the backup. A users group's leader copies it; the node that leads the domain copies the groups that span
//! domains, and the models. Every node copies its decisions, and reads what the backup holds.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::clock::steady_ticks;
use bailiwick_base::durable::{self, FileAccess};
use bailiwick_core::ids::{GroupId, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::{BackupChain, BackupEntries, BackupManifest};
use bailiwick_raft::adapter::config::KEPT_ENTRIES_DIVISOR;
use bailiwick_raft::store::state::AppliedState;
use bailiwick_raft::types::{LogId, raft_id_to_node};
use bailiwick_raft::wal::{LogPosition, WriteAheadLog};
use futures::future::join_all;
use openraft::async_runtime::WatchReceiver as _;
use prost::Message as _;
use tokio::sync::Mutex;

use super::store::{PART_BYTES, run_blocking};
use super::{BackupError, BackupReader, BackupSettings, BackupStore};
use crate::cluster::{RaftGroup, TERM_JUMP};
use crate::components::NodeComponents;
use crate::crypto::KeyRing as _;
use crate::decision_log::folder::LogExpiry;
use crate::upkeep::{BackupState, find_clock_jump, take_snapshot};

const ENTRIES_PER_OBJECT_MAX: u64 = 16_384;
/// While the backup fails, the log keeps this many times `snapshot_every` entries for it. Then a new chain is needed.
const HELD_SNAPSHOTS_MAX: u64 = 50;
/// A backup is late after this many rounds without success.
const LATE_ROUNDS: u32 = 4;

/// While the backup fails, a rewrite waits this long for it.
const HELD_REWRITE_MAX: Duration = Duration::from_secs(3 * 24 * 3600);
/// A folder of the data directory. For each group, it names the place in which the node has seen a backup.
const SEEN_DIR: &str = "backups-seen";

/// The occasion of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BackupRound {
    Timed,
    /// The node is about to stop.
    Last,
    /// An operator wants a new chain of each group.
    Now,
    /// The same, but it replaces lost manifests, and copies all files again.
    Full,
}

fn list_members(state: &AppliedState) -> impl Iterator<Item = u64> {
    state.membership.membership().nodes().map(|(id, _)| raft_id_to_node(*id))
}

/// Returns whether a group is the one that has written a backup. A restore shows by the jump of the term. A group
/// that has moved meanwhile shows by the former members among the `living` nodes.
fn continues_chain(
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

/// Writes the backup of one node.
pub(crate) struct BackupWriter {
    parts: Arc<NodeComponents>,
    store: BackupStore,
    settings: BackupSettings,
    log: WriteAheadLog,
    /// One round at a time for each group, and for the files under `None`. Each holds the number of rounds that have
    /// failed in a row.
    rounds: BTreeMap<Option<GroupId>, Mutex<u32>>,
    failures: parking_lot::Mutex<BTreeMap<Option<GroupId>, String>>,
}

/// Returns the folder of a chain.
pub(super) fn chain_folder(group: &GroupId, chain: &BackupChain) -> String {
    format!("{group}/{}-{}", chain.began_ms, chain.snapshot_index)
}

/// Reads a name of two numbers.
pub(super) fn parse_pair<A: std::str::FromStr>(name: &str) -> Option<(A, u64)> {
    let (first, second) = name.split_once('-')?;
    Some((first.parse().ok()?, second.parse().ok()?))
}

impl BackupWriter {
    pub(crate) fn new(
        parts: Arc<NodeComponents>,
        store: BackupStore,
        settings: BackupSettings,
        log: WriteAheadLog,
    ) -> Self {
        let groups = parts.machine.config.list_groups(parts.context.domain());
        let subjects = groups.into_iter().map(Some).chain([None]);
        let rounds = subjects.map(|subject| (subject, Mutex::default())).collect();
        Self { parts, store, settings, log, rounds, failures: Default::default() }
    }

    pub(crate) fn reader(&self) -> BackupReader {
        BackupReader {
            store: self.store.clone(),
            newest_epoch: self.parts.machine.key_ring.newest_epoch(),
            groups: self.parts.machine.config.list_groups(self.parts.context.domain()),
        }
    }

    fn now(&self) -> UnixMillis {
        (self.parts.context.clock)()
    }

    /// Copies one group, or the files, round after round. Runs until it is cancelled.
    pub(crate) async fn maintain(self: Arc<Self>, group: Option<Arc<RaftGroup>>) {
        let mut ticks = steady_ticks(self.settings.interval);
        loop {
            ticks.tick().await;
            let _ = self.run_round(group.as_deref(), BackupRound::Timed).await;
            if let Some(group) = &group {
                self.purge_log(group).await;
            }
        }
    }

    /// Copies all that this node is responsible for.
    pub(crate) async fn copy_all(&self, round: BackupRound) -> Result<(), BackupError> {
        let groups = Vec::from_iter(self.parts.groups.iter_served());
        let groups = groups.iter().map(|group| self.run_round(Some(group), round));
        let copied = join_all(Vec::from_iter(groups)).await;
        copied.into_iter().chain([self.run_round(None, round).await]).collect()
    }

    /// Copies the entries that a rewrite is about to purge, and lets decisions expire.
    ///
    /// # Errors
    /// While the purge would leave a gap in the backup. After some days the rewrite matters more.
    pub(crate) async fn copy_before_purge(
        &self,
        expiry: Option<LogExpiry>,
    ) -> Result<(), BackupError> {
        let groups = self.parts.groups.iter_served().map(|group| async move {
            let copied = self.run_round(Some(&group), BackupRound::Timed).await;
            let failed_rounds = *self.rounds.get(&Some(group.id().clone()))?.lock().await;
            copied.err().filter(|_| self.settings.interval * failed_rounds < HELD_REWRITE_MAX)
        });
        if let Some(error) = join_all(Vec::from_iter(groups)).await.into_iter().flatten().next() {
            return Err(BackupError::other(format!("the rewrite waits for the backup: {error}")));
        }
        if let Some(expiry) = expiry.filter(|_| self.parts.learning.leads_domain())
            && let Err(error) = self.store.expire_decisions(expiry).await
        {
            tracing::warn!(%error, "the decisions in the backup did not expire");
        }
        Ok(())
    }

    async fn run_round(
        &self,
        group: Option<&RaftGroup>,
        round: BackupRound,
    ) -> Result<(), BackupError> {
        let subject = group.map(|group| group.id().clone());
        let Some(failed_rounds) = self.rounds.get(&subject) else { return Ok(()) };
        let mut failed_rounds = failed_rounds.lock().await;
        let outcome = match group {
            Some(group) => self.copy_group(group, round).await,
            None => self.copy_files(round).await,
        };
        *failed_rounds = if outcome.is_ok() { 0 } else { failed_rounds.saturating_add(1) };
        let mut failures = self.failures.lock();
        match &outcome {
            Err(error) if *failed_rounds >= LATE_ROUNDS => {
                failures.insert(subject, format!("the backup is late: {error}"))
            }
            _ => failures.remove(&subject),
        };
        failures.retain(|id, _| id.as_ref().is_none_or(|id| self.parts.groups.get(id).is_some()));
        self.parts.machine.report("backup", failures.values().next().cloned());
        outcome
    }

    async fn copy_files(&self, round: BackupRound) -> Result<(), BackupError> {
        let (data_dir, is_full) = (&self.parts.machine.config.data_dir, round == BackupRound::Full);
        self.store.copy_decisions(data_dir, self.now(), is_full).await?;
        // The mirror of an empty domain must not delete the models of the one that it should have been restored from.
        let is_own = self.parts.machine.upkeep.last_backup(&self.parts.groups).is_some();
        let is_writer = is_own && self.parts.learning.leads_domain();
        self.store.copy_models(is_writer.then_some(data_dir), self.now(), is_full).await
    }

    fn is_writer_of(&self, group: &RaftGroup) -> bool {
        if group.id().pinned_to().is_some() {
            group.is_leader()
        } else {
            self.parts.learning.leads_domain()
        }
    }

    /// Reads a group's manifest, or begins one. A backup that has vanished may return, and with it erased users.
    async fn open_manifest(
        &self,
        group: &RaftGroup,
        round: BackupRound,
    ) -> Result<BackupManifest, BackupError> {
        let (name, place) = (group.id().to_string(), self.settings.place.to_string());
        let seen = self.parts.machine.config.data_dir.join(SEEN_DIR).join(&name);
        let was_seen = fs::read_to_string(&seen).is_ok_and(|seen| seen == place);
        match self.store.find_either_manifest(&name).await {
            Ok(Some(manifest)) if was_seen => Ok(manifest),
            Ok(Some(manifest)) => {
                run_blocking(move || {
                    durable::create_dir(seen.parent().unwrap_or(&seen))?;
                    durable::replace_file(&seen, FileAccess::Private, place.as_bytes())
                        .map(|()| manifest)
                })
                .await
            }
            Ok(None) | Err(BackupError::Damaged { .. }) if round == BackupRound::Full => {
                Ok(BackupManifest::default())
            }
            Ok(None) if !was_seen => Ok(BackupManifest::default()),
            Ok(None) | Err(BackupError::Damaged { .. }) => Err(BackupError::other(format!(
                "the backup of {name} in {place} is gone or damaged: put it back, or run `bailiwick backup now --full`"
            ))),
            Err(error) => Err(error),
        }
    }

    async fn copy_group(&self, group: &RaftGroup, round: BackupRound) -> Result<(), BackupError> {
        let (folder, cluster_id) = (group.id().to_string(), self.parts.control.view().cluster_id);
        if cluster_id == 0 || group.reader().applied_state().last_applied.is_none() {
            return Ok(());
        }
        let mut manifest = self.open_manifest(group, round).await?;
        let peers = self.parts.peer_statuses.select_peers(|hello| Some(hello.raft_id)).into_iter();
        let living = peers
            .filter(|(_, peer)| Some(&peer.domain) == group.id().pinned_to())
            .map(|(id, _)| id);
        if !continues_chain(
            &manifest,
            cluster_id,
            &group.reader().applied_state(),
            &Vec::from_iter(living),
        ) {
            return Err(BackupError::other(
                "its place holds the backup of another cluster, or of this domain before it was lost: restore that one, or name another place",
            ));
        }
        let is_cut_off = group.id().pinned_to().is_none() && self.parts.order.leases.is_alone();
        let is_behind = manifest
            .chains
            .last()
            .is_some_and(|chain| chain.last_index > group.reader().applied_state().applied_index());
        if self.is_writer_of(group) && !(is_cut_off && is_behind) {
            // The other members may be stopping too.
            if round != BackupRound::Last && !is_cut_off {
                group.read_barrier(self.settings.interval).await.map_err(BackupError::other)?;
            }
            manifest.cluster_id = cluster_id;
            self.extend(
                group,
                &mut manifest,
                matches!(round, BackupRound::Now | BackupRound::Full),
            )
            .await?;
            self.expire_chains(group, &mut manifest).await?;
        }
        let snapshots =
            self.store.list(&folder).await?.into_iter().filter_map(|name| parse_pair(&name));
        let state = BackupState {
            written_at: manifest.chains.last().map(|_| UnixMillis(manifest.at_ms)),
            last_index: manifest.chains.last().map_or(0, |chain| chain.last_index),
            snapshots: snapshots.map(|(began_ms, index)| (UnixMillis(began_ms), index)).collect(),
        };
        self.parts.machine.upkeep.backups.lock().insert(group.id().clone(), state);
        Ok(())
    }

    /// Brings the newest chain up to date, and begins another one if that is due.
    async fn extend(
        &self,
        group: &RaftGroup,
        manifest: &mut BackupManifest,
        wants_snapshot: bool,
    ) -> Result<(), BackupError> {
        let (now, Some(applied)) = (self.now(), group.reader().applied_state().last_applied) else {
            return Ok(());
        };
        let mut follows = false;
        if let Some(chain) = manifest.chains.last_mut() {
            follows = self
                .has_entry(group, LogPosition { term: chain.last_term, index: chain.last_index });
            if follows {
                self.copy_entries(group, chain, applied).await?;
                self.write_manifest(group, manifest, now).await?;
            } else if applied.index < chain.last_index
                && applied.leader_id.term < chain.last_term + TERM_JUMP
            {
                return Err(BackupError::other(format!(
                    "it is ahead of {}: restore it, or name another place",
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
        let (file, mut chain) =
            (&snapshot.snapshot, BackupChain { began_ms: now.0, follows, ..Default::default() });
        (chain.snapshot_index, chain.snapshot_bytes, chain.snapshot_sha256) =
            (covered.index, file.length, file.sha256.into());
        (chain.last_index, chain.last_term) = (covered.index, covered.leader_id.term);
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
        self.write_manifest(group, manifest, now).await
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
            let (log, name, first) =
                (self.log.clone(), group.id().to_string(), chain.last_index + 1);
            let range = first..(first + ENTRIES_PER_OBJECT_MAX).min(upto.index + 1);
            let entries = run_blocking(move || log.read(&name, range, PART_BYTES as usize)).await?;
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
            (chain.last_index, chain.last_term) = (last.index, last.term);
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
        (manifest.at_ms, manifest.epoch) =
            (at.0, self.parts.machine.key_ring.current_epoch().max(manifest.epoch));
        manifest.members = list_members(&group.reader().applied_state()).collect();
        self.store.put_both_manifests(&group.id().to_string(), manifest).await
    }

    /// Deletes the chains that no restore within the kept days needs. The newest one always stays.
    async fn expire_chains(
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
        let expired =
            Vec::from_iter(manifest.chains.drain(..first_kept).map(|chain| chain.began_ms));
        if !expired.is_empty() {
            self.write_manifest(group, manifest, UnixMillis(manifest.at_ms)).await?;
        }
        let kept_ms = manifest.chains.iter().map(|chain| chain.began_ms).min();
        for name in self.store.list(&group.id().to_string()).await? {
            // Uploads that were cut off go with the chains of their time.
            if parse_pair(&name).is_some_and(|(began_ms, _)| {
                Some(began_ms) < kept_ms || expired.contains(&began_ms)
            }) {
                self.store.delete_folder(&format!("{}/{name}", group.id())).await?;
            }
        }
        Ok(())
    }

    /// Purges what a snapshot covers and the backup has. Raft itself would not wait for the backup.
    async fn purge_log(&self, group: &RaftGroup) {
        let (machine, covered) =
            (&self.parts.machine, group.raft().metrics().borrow_watched().snapshot);
        let behind = |entries: u64| covered.map_or(0, |id| id.index.saturating_sub(entries));
        let copied =
            machine.upkeep.backups.lock().get(group.id()).map_or(0, |state| state.last_index);
        let every = machine.config.snapshot_every;
        let upto = copied.clamp(
            behind(every.saturating_mul(HELD_SNAPSHOTS_MAX)),
            behind(every / KEPT_ENTRIES_DIVISOR),
        );
        if upto > 0 {
            let _ = group.raft().trigger().purge_log(upto).await;
        }
    }
}
