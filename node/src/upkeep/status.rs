//! What a node knows of its own files and of the backup. Erasure reports, `status` and the metrics read it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bailiwick_core::ids::{GroupId, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_cluster::replication::RaftGroups;
use bailiwick_proto::store::CleanMark;
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::checked_file::{read_checked, write_checked};
use parking_lot::Mutex;
use prost::Message as _;

use super::former_backup::FormerBackups;
use crate::config::NodeConfig;

/// A rewrite waits this share of its period before it purges the log. Followers have the entries by then.
const PAUSE_DIVISOR: u32 = 24;

/// A group's backup, as this node last saw it.
#[derive(Debug, Clone, Default)]
pub(crate) struct BackupState {
    /// The time of the manifest. `None` without one.
    pub(crate) written_at: Option<UnixMillis>,
    /// The last log index in the backup.
    pub(crate) last_index: u64,
    /// The time and the log index of each snapshot, also of unfinished ones.
    pub(crate) snapshots: Vec<(UnixMillis, u64)>,
}

/// The state of a node's expiry, rewrite and backup.
#[derive(Debug)]
pub struct UpkeepStatus {
    pub(super) period: Duration,
    /// `None` without a backup.
    backup_days: Option<u16>,
    pub(crate) former_backups: FormerBackups,
    clean_file: PathBuf,
    clean: Mutex<CleanMark>,
    pub(crate) backups: Mutex<BTreeMap<GroupId, BackupState>>,
    /// True if the bucket has named a version of the last object.
    pub(crate) keeps_versions: AtomicBool,
    /// Whether the backup's bucket refuses conditional writes.
    pub(crate) lacks_conditions: AtomicBool,
    /// By the last scan of each group that this node leads.
    pub(crate) unreadable_users: Mutex<BTreeMap<GroupId, u64>>,
    /// The groups whose links this process has repaired.
    pub(crate) checked_groups: Mutex<BTreeSet<GroupId>>,
    pub(crate) late_erasures: AtomicU64,
    /// The age of the oldest unanswered row in the outboxes that this node sends.
    pub(crate) outbox_age_s: AtomicU64,
    /// The log index up to which all erasures of a group were seen done.
    pub(crate) done_indexes: Mutex<BTreeMap<GroupId, u64>>,
}

impl UpkeepStatus {
    pub(crate) fn new(config: &NodeConfig) -> Self {
        Self {
            period: config.storage.rewrite_period,
            backup_days: config.storage.backup.as_ref().map(|backup| backup.kept_days),
            clean_file: config.data_dir.join("clean"),
            clean: Mutex::default(),
            former_backups: FormerBackups::new(&config.data_dir),
            backups: Mutex::default(),
            keeps_versions: false.into(),
            lacks_conditions: false.into(),
            unreadable_users: Mutex::default(),
            checked_groups: Mutex::default(),
            late_erasures: 0.into(),
            outbox_age_s: 0.into(),
            done_indexes: Mutex::default(),
        }
    }

    /// Reads the result of the last rewrite, once the node knows which member it is. Without it, nothing counts as clean.
    pub(crate) fn load_clean_watermark(&self) {
        let bytes = read_checked(&self.clean_file).ok().flatten().unwrap_or_default();
        *self.clean.lock() = CleanMark::decode(&bytes[..]).unwrap_or_default();
    }

    /// Stores the result of a rewrite. One that ends late takes nothing back.
    pub(super) fn store_clean_watermark(&self, mut watermark: CleanMark) -> Result<(), StoreError> {
        let known = self.clean.lock().clone();
        for (group, index) in &known.indexes {
            let incarnation = known.stays.get(group).copied().unwrap_or_default();
            let new_incarnation = watermark.stays.entry(group.clone()).or_default();
            let new_index = watermark.indexes.entry(group.clone()).or_default();
            (*new_incarnation, *new_index) =
                (incarnation, *index).max((*new_incarnation, *new_index));
        }
        write_checked(&self.clean_file, &watermark.encode_to_vec())?;
        *self.clean.lock() = watermark;
        Ok(())
    }

    /// Returns the log index up to which no file of this node holds what the group has deleted.
    pub(crate) fn clean_index(&self, group: &GroupId, incarnation: u32) -> u64 {
        let watermark = self.clean.lock();
        let group = group.to_string();
        let is_same_incarnation =
            watermark.stays.get(&group).copied().unwrap_or_default() == incarnation;
        if is_same_incarnation {
            watermark.indexes.get(&group).copied().unwrap_or_default()
        } else {
            0
        }
    }

    /// Returns the time at which the last finished rewrite began.
    pub(crate) fn last_rewrite(&self) -> Option<UnixMillis> {
        Some(UnixMillis(self.clean.lock().began_ms)).filter(|at| at.0 > 0)
    }

    pub(crate) fn was_rewritten_since(&self, since: UnixMillis) -> bool {
        self.clean.lock().ended_ms > since.0
    }

    pub(super) fn purge_pause(&self) -> Duration {
        self.period / PAUSE_DIVISOR
    }

    /// Returns the time by which the next rewrite should end. One that is under way may have begun too early.
    pub(crate) fn next_rewrite_end(&self, now: UnixMillis) -> UnixMillis {
        let [period_ms, pause_ms] =
            [self.period, self.purge_pause()].map(|time| time.as_millis() as i64);
        let next =
            self.last_rewrite().map(|last| last.plus_ms(period_ms)).filter(|next| *next > now);
        next.unwrap_or(now.plus_ms(period_ms)).plus_ms(2 * pause_ms)
    }

    /// Returns the time for which files and backups keep what was deleted.
    pub(super) fn afterlife_ms(&self) -> i64 {
        2 * (self.period + self.purge_pause()).as_millis() as i64
            + i64::from(self.backup_days.unwrap_or_default()) * DAY_MS
    }

    /// If a backup may hold what an erasure has deleted, returns the time by which it should be gone.
    pub(crate) fn backed_up_until(
        &self,
        group: &GroupId,
        index: u64,
        erased_at: UnixMillis,
        now: UnixMillis,
    ) -> Option<UnixMillis> {
        if self.former_backups.find_advice().is_some() {
            return Some(self.next_rewrite_end(now));
        }
        let days = self.backup_days?;
        let backups = self.backups.lock();
        // After `cluster recover`, an earlier snapshot can have a later index.
        let is_later =
            |(began, covered): &&(UnixMillis, u64)| *covered >= index && *began >= erased_at;
        let snapshots = backups.get(group).map(|state| &state.snapshots);
        if snapshots.is_some_and(|all| all.iter().all(|it| is_later(&it))) {
            return None;
        }
        let first_later =
            snapshots.into_iter().flatten().filter(is_later).map(|(began, _)| *began).min();
        Some(first_later.unwrap_or(self.next_rewrite_end(now)).plus_ms(i64::from(days) * DAY_MS))
    }

    /// Returns a hint if the bucket seems to keep versions. Google names one for each object, whatever it keeps.
    pub(crate) fn describe_versions(&self) -> Option<String> {
        self.keeps_versions.load(Ordering::Relaxed).then(|| {
            "the backup's bucket may keep versions of deleted objects, and so erased users; turn versioning and soft delete off, or let a rule delete them".to_owned()
        })
    }

    pub(crate) fn describe_conditions(&self) -> Option<String> {
        self.lacks_conditions.load(Ordering::Relaxed).then(|| {
            "the backup's bucket refuses conditional writes, so a former leader's late write could drop a snapshot; prefer a provider with If-Match".to_owned()
        })
    }

    /// Returns the time up to which the backup has all groups that this node serves.
    pub(crate) fn last_backup(&self, groups: &RaftGroups) -> Option<UnixMillis> {
        let groups = groups.iter_served();
        let backups = self.backups.lock();
        groups.map(|group| backups.get(group.id())?.written_at).min().flatten()
    }
}
