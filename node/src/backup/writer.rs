//! Writes the backup. A users group's leader copies it; the node that leads the domain copies the groups that span
//! domains, and the models. Every node copies its decisions, and reads what the backup holds.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bailiwick_base::clock::steady_ticks;
use bailiwick_base::durable::{self, FileAccess};
use bailiwick_core::ids::{GroupId, UnixMillis};
use bailiwick_node_cluster::replication::RaftGroup;
use bailiwick_node_users::decision_log::folder::LogExpiry;
use bailiwick_proto::store::BackupManifest;
use bailiwick_raft::adapter::config::KEPT_ENTRIES_DIVISOR;
use bailiwick_raft::wal::WriteAheadLog;
use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::Mutex;

use super::chains::continues_chain;
use super::heartbeat::IdleGroup;
use super::store::run_blocking;
use super::{BackupError, BackupReader, BackupSettings, BackupStore};
use crate::components::NodeComponents;
use crate::join::join_all;
use crate::upkeep::BackupState;

/// While the backup fails, the log keeps this many times `snapshot_every` entries for it. Then a new chain is needed.
const HELD_SNAPSHOTS_MAX: u64 = 50;
/// A backup is late after this many rounds without success. A place that has never worked is reported at once.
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

/// A part of the backup that is copied in rounds of its own.
#[derive(Clone, Copy)]
enum BackupPart<'a> {
    Group(&'a RaftGroup),
    /// The decision logs and the models.
    Files,
}

/// The name of a part. It outlives a group's stay on this node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum PartName {
    Files,
    Group(GroupId),
}

/// Writes the backup of one node.
pub(crate) struct BackupWriter {
    pub(super) parts: Arc<NodeComponents>,
    pub(super) store: BackupStore,
    pub(super) settings: BackupSettings,
    pub(super) log: WriteAheadLog,
    /// One round at a time for each part. Each holds the number of rounds that have failed in a row.
    rounds: BTreeMap<PartName, Mutex<u32>>,
    failures: parking_lot::Mutex<BTreeMap<PartName, String>>,
    pub(super) idle_groups: parking_lot::Mutex<BTreeMap<GroupId, IdleGroup>>,
    /// Held while the file with this node's claim changes.
    pub(super) claim_file: parking_lot::Mutex<()>,
}

impl BackupWriter {
    pub(crate) fn new(
        parts: Arc<NodeComponents>,
        store: BackupStore,
        settings: BackupSettings,
        log: WriteAheadLog,
    ) -> Self {
        let groups = parts.machine.config.list_groups(parts.context.domain());
        let subjects = groups.into_iter().map(PartName::Group).chain([PartName::Files]);
        let rounds = subjects.map(|subject| (subject, Mutex::default())).collect();
        Self {
            parts,
            store,
            settings,
            log,
            rounds,
            failures: Default::default(),
            idle_groups: Default::default(),
            claim_file: Default::default(),
        }
    }

    pub(crate) fn reader(&self) -> BackupReader {
        BackupReader {
            store: self.store.clone(),
            interval: self.settings.interval,
            newest_epoch: self.parts.machine.key_ring.newest_epoch(),
            groups: self.parts.machine.config.list_groups(self.parts.context.domain()),
        }
    }

    /// Reads the whole backup. It is no backup of this node's data unless this node is its writer.
    pub(crate) async fn verify(&self) -> Result<String, BackupError> {
        self.require_claim(BackupRound::Timed).await?;
        self.reader().verify().await
    }

    pub(super) fn now(&self) -> UnixMillis {
        (self.parts.context.clock)()
    }

    /// Copies the files, round after round. Runs until it is cancelled.
    pub(crate) async fn maintain_files(self: Arc<Self>) {
        self.claim_after_restore().await;
        let mut ticks = steady_ticks(self.settings.interval);
        loop {
            ticks.tick().await;
            let _ = self.run_round(BackupPart::Files, BackupRound::Timed).await;
        }
    }

    /// Copies one group, round after round. Runs until it is cancelled.
    pub(crate) async fn maintain_group(self: Arc<Self>, group: Arc<RaftGroup>) {
        let mut ticks = steady_ticks(self.settings.interval);
        let is_control = *group.id() == GroupId::Control;
        let mut copied_position = None;
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                () = self.await_statement(&group, copied_position), if is_control => {}
            }
            copied_position = Some(self.parts.control.view().shared_ledger.position());
            if self.find_idle(&group).is_none() {
                let _ = self.run_round(BackupPart::Group(&group), BackupRound::Timed).await;
            }
            self.purge_log(&group).await;
        }
    }

    /// Returns when the ledger has grown. A restore must not undo a revocation or a suspension.
    async fn await_statement(&self, control: &RaftGroup, known: Option<u64>) {
        let has_grown = || {
            known.is_some_and(|known| self.parts.control.view().shared_ledger.position() > known)
        };
        if control.raft().wait(None).metrics(|_| has_grown(), "a statement").await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Copies the ledger now, if that is this node's task. Returns whether it is.
    pub(crate) async fn copy_ledger(&self) -> Result<bool, BackupError> {
        let control = self.parts.groups.get(&GroupId::Control);
        let Some(control) = control.filter(|group| self.is_writer_of(group)) else {
            return Ok(false);
        };
        // A domain that is alone keeps its statements in its first users group.
        if self.parts.order.leases.is_alone() {
            return Ok(false);
        }
        self.run_round(BackupPart::Group(&control), BackupRound::Timed).await.map(|()| true)
    }

    /// Returns the warning about a place that refuses to delete.
    pub(crate) fn describe_undeleted(&self) -> Option<String> {
        self.store.describe_undeleted()
    }

    /// Copies all that this node is responsible for.
    pub(crate) async fn copy_all(&self, round: BackupRound) -> Result<(), BackupError> {
        let groups: Vec<_> = self.parts.groups.iter_served().collect();
        let groups = groups.iter().map(|group| self.run_round(BackupPart::Group(group), round));
        let copied = join_all(groups).await;
        copied.into_iter().chain([self.run_round(BackupPart::Files, round).await]).collect()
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
            let copied = self.run_round(BackupPart::Group(&group), BackupRound::Timed).await;
            let failed_rounds =
                *self.rounds.get(&PartName::Group(group.id().clone()))?.lock().await;
            let may_wait = self.settings.interval * failed_rounds < HELD_REWRITE_MAX;
            // A takeover begins new chains, so no entry is kept for it.
            copied.err().filter(|error| may_wait && !matches!(error, BackupError::NotWriter(_)))
        });
        if let Some(error) = join_all(groups).await.into_iter().flatten().next() {
            return Err(BackupError::other(format!("the rewrite waits for the backup: {error}")));
        }
        if let Some(expiry) = expiry
            && self.parts.learning.leads_domain()
            && self.require_claim(BackupRound::Timed).await.is_ok()
            && let Err(error) = self.store.expire_decisions(expiry).await
        {
            tracing::warn!(%error, "the decisions in the backup did not expire");
        }
        Ok(())
    }

    async fn run_round(&self, part: BackupPart<'_>, round: BackupRound) -> Result<(), BackupError> {
        let subject = match part {
            BackupPart::Group(group) => PartName::Group(group.id().clone()),
            BackupPart::Files => PartName::Files,
        };
        let Some(failed_rounds) = self.rounds.get(&subject) else { return Ok(()) };
        let mut failed_rounds = failed_rounds.lock().await;
        let outcome = match part {
            BackupPart::Group(group) => self.copy_group(group, round).await,
            BackupPart::Files => self.copy_files(round).await,
        };
        *failed_rounds = if outcome.is_ok() { 0 } else { failed_rounds.saturating_add(1) };
        let mut failures = self.failures.lock();
        let has_worked = self.parts.machine.upkeep.last_backup(&self.parts.groups).is_some();
        match &outcome {
            Err(error @ BackupError::Refused(_)) if !has_worked => {
                failures.insert(subject, format!("the backup fails: {error}"))
            }
            Err(BackupError::Closed(why) | BackupError::NotWriter(why)) => {
                failures.insert(subject, format!("the backup has stopped: {why}"))
            }
            Err(error) if *failed_rounds >= LATE_ROUNDS => {
                failures.insert(subject, format!("the backup is late: {error}"))
            }
            _ => failures.remove(&subject),
        };
        failures.retain(|name, _| match name {
            PartName::Group(id) => self.parts.groups.get(id).is_some(),
            PartName::Files => true,
        });
        self.parts.machine.report("backup", failures.values().next().cloned());
        self.parts.machine.report("backup deletion", self.store.describe_undeleted());
        let upkeep = &self.parts.machine.upkeep;
        upkeep.keeps_versions.store(self.store.keeps_versions(), Ordering::Relaxed);
        upkeep.lacks_conditions.store(self.store.lacks_conditions(), Ordering::Relaxed);
        outcome
    }

    async fn copy_files(&self, round: BackupRound) -> Result<(), BackupError> {
        let claimed = self.require_claim(round).await;
        let mut conflict = None;
        if let Ok(claim) = &claimed {
            conflict = self.store.find_conflict(claim, self.now(), self.settings.interval).await?;
        }
        self.parts.machine.report("backup writers", conflict);
        let claim_id = claimed?.id;

        let data_dir = &self.parts.machine.config.data_dir;
        self.store.copy_decisions(data_dir, self.now(), round).await?;
        match round {
            BackupRound::Now | BackupRound::Full => {
                self.store.try_deletion(self.parts.context.identity.name.as_str()).await?;
            }
            BackupRound::Timed => self.store.retry_deletions().await,
            BackupRound::Last => {}
        }
        // The mirror of an empty domain must not delete the models of the one that it should have been restored from.
        let is_own = self.parts.machine.upkeep.last_backup(&self.parts.groups).is_some();
        let is_writer = is_own && self.parts.learning.leads_domain();
        self.store.copy_models(is_writer.then_some(data_dir), self.now(), round).await?;

        // The other rounds copy all groups, and the last one has no time to wait for a quorum.
        if round == BackupRound::Timed {
            self.write_heartbeat(claim_id).await?;
        }
        Ok(())
    }

    pub(super) fn is_writer_of(&self, group: &RaftGroup) -> bool {
        if group.id().pinned_to().is_some() {
            group.is_leader()
        } else {
            self.parts.learning.leads_domain()
        }
    }

    fn locate_seen_file(&self, group: &GroupId) -> PathBuf {
        self.parts.machine.config.data_dir.join(SEEN_DIR).join(group.to_string())
    }

    fn was_seen(&self, group: &GroupId) -> bool {
        fs::read_to_string(self.locate_seen_file(group))
            .is_ok_and(|seen| seen == self.settings.place.to_string())
    }

    /// Remembers that the backup has a group, so that this node notices if it vanishes.
    async fn note_seen(&self, group: &GroupId) -> Result<(), BackupError> {
        if self.was_seen(group) {
            return Ok(());
        }

        let path = self.locate_seen_file(group);
        let place = self.settings.place.to_string();
        run_blocking(move || {
            durable::create_dir(path.parent().unwrap_or(&path))?;
            durable::replace_file(&path, FileAccess::Private, place.as_bytes())
        })
        .await
    }

    /// Reads a group's manifest, or begins one. A backup that has vanished may return, and with it erased users.
    pub(super) async fn open_manifest(
        &self,
        group: &GroupId,
        round: BackupRound,
    ) -> Result<BackupManifest, BackupError> {
        let name = group.to_string();
        let place = self.settings.place.to_string();
        let was_seen = self.was_seen(group);

        match self.store.read_manifest_or_spare(&name).await {
            Ok(Some(manifest)) => {
                self.note_seen(group).await?;
                Ok(manifest)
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
        let cluster_id = self.parts.control.view().cluster_id;
        if cluster_id == 0 || group.reader().applied_state().last_applied.is_none() {
            return Ok(());
        }
        self.idle_groups.lock().remove(group.id());
        let rewritten_at = self.parts.machine.upkeep.last_rewrite();
        let claim_id = self.require_claim(round).await?.id;
        let mut manifest = self.open_manifest(group.id(), round).await?;
        let is_new_writer = manifest.claim_id != claim_id && manifest.cluster_id == cluster_id;
        let peers = self.parts.peer_statuses.select_peers(|hello| Some(hello.raft_id)).into_iter();
        let living = peers
            .filter(|(_, peer)| Some(&peer.domain) == group.id().pinned_to())
            .map(|(id, _)| id);
        if !is_new_writer
            && !continues_chain(
                &manifest,
                cluster_id,
                &group.reader().applied_state(),
                &living.collect::<Vec<_>>(),
            )
        {
            return Err(BackupError::other_cluster());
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
                claim_id,
                matches!(round, BackupRound::Now | BackupRound::Full),
            )
            .await?;
            if !manifest.chains.is_empty() {
                self.note_seen(group.id()).await?;
            }
            self.expire_chains(group, &mut manifest).await?;
        }
        let mut snapshots = self.list_snapshots(group.id(), &manifest).await?;
        snapshots.extend(self.list_inherited_snapshots(group).await?);

        let mut backups = self.parts.machine.upkeep.backups.lock();
        let state = backups.entry(group.id().clone()).or_default();
        let last_index = manifest.chains.last().map_or(0, |chain| chain.last_index);
        let mut written_at = manifest.chains.last().map(|_| UnixMillis(manifest.at_ms));
        // A heartbeat may have confirmed the same log since its manifest was written.
        if state.last_index == last_index && self.skips_idle_rounds(group) {
            written_at = written_at.max(state.written_at);
        }
        *state = BackupState { written_at, last_index, snapshots };
        drop(backups);

        if manifest.claim_id == claim_id {
            self.note_if_idle(group, &manifest, rewritten_at);
        }
        Ok(())
    }

    /// Purges what a snapshot covers and the backup has. Raft itself would not wait for the backup.
    async fn purge_log(&self, group: &RaftGroup) {
        let machine = &self.parts.machine;
        let covered = group.raft().metrics().borrow_watched().snapshot;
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
