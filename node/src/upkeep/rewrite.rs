//! The rewrite of a node's files. Deleted rows stay in the old snapshot, in sled and in the log until all three are new.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bailiwick_base::clock::system_clock;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::policy::LimitKind;
use bailiwick_core::time::DAY_SECONDS;
use bailiwick_node_cluster::replication::RaftGroup;
use bailiwick_node_users::decision_log::folder::{DECISIONS_DIR, LogExpiry, remove_expired};
use bailiwick_node_users::read::{RecordReader, read_last_scan};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::CleanMark;
use bailiwick_raft::store::data_dir::remove_tree;
use bailiwick_raft::store::log_reserve::LogReserve;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{Instant, sleep};

use super::{Upkeep, find_clock_jump};
use crate::join::join_all;
use crate::shards::UserShard;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const BARRIER_TIMEOUT: Duration = Duration::from_secs(10);
/// A follower purges its log within this time.
const PURGE_TIME_MAX: Duration = Duration::from_secs(2);
/// The longest wait for a step that copies no snapshot.
const STEP_TIMEOUT: Duration = Duration::from_secs(300);
/// An operator has this long to look at damaged and lost state.
const LEFTOVER_SECONDS_MAX: i64 = 3 * DAY_SECONDS;

/// The pace of a rewrite.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RewritePace {
    /// Followers get time before the log is purged, and operators before leftovers go.
    Daily,
    /// An operator waits for it. The lists are rebuilt too.
    Now,
}

fn snapshot_index(group: &RaftGroup) -> Option<u64> {
    group.raft().metrics().borrow_watched().snapshot.map(|id| id.index)
}

/// Waits until the group has a snapshot of all that it has applied by now. Returns the index of that entry.
pub(crate) async fn take_snapshot(group: &RaftGroup) -> Result<Option<u64>, Failure> {
    let machine = group.state_machine();
    let wanted = group.reader().applied_state().last_applied.map(|id| id.index);
    let declined = machine.declined_snapshots();
    while let before = snapshot_index(group)
        && before < wanted
    {
        if machine.declined_snapshots() > declined {
            return Err(Failure::broken(format!(
                "the disk has no room for a snapshot of {}: make room, or enlarge it",
                group.id()
            )));
        }
        machine.permit_snapshot();
        group.raft().trigger().snapshot().await.map_err(Failure::unavailable)?;
        let waiting = group.raft().wait(Some(Duration::from_secs(1)));
        let _ =
            waiting.metrics(|now| now.snapshot.map(|id| id.index) != before, "a snapshot").await;
    }
    Ok(wanted)
}

async fn wait_until(what: &str, mut is_done: impl FnMut() -> bool) -> Result<(), Failure> {
    let began = Instant::now();
    while !is_done() {
        if began.elapsed() > STEP_TIMEOUT {
            return Err(Failure::new(
                ErrorKind::Stale,
                format!("the rewrite still waits for {what}: see `bailiwick status`"),
            ));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

impl Upkeep {
    /// Rewrites all files of the node. Afterwards none holds what was deleted before the call.
    ///
    /// # Errors
    /// A [`Failure`] that says what to do. The old files then stay.
    pub async fn rewrite(self: &Arc<Self>, pace: RewritePace) -> Result<(), Failure> {
        let began = self.now();
        let expiry = self.find_log_expiry().await;
        let dir = self.dir.path().join(DECISIONS_DIR);
        self.run_blocking(move |_| {
            expiry.map_or(Ok(()), |expiry| remove_expired(&dir, expiry)).map_err(Failure::broken)
        })
        .await?;
        let shards = self.parts.users.shards().list();
        let barriers = join_all(
            shards.iter().map(|it| it.group.read_barrier(BARRIER_TIMEOUT)).collect::<Vec<_>>(),
        )
        .await;
        let mut watermark = CleanMark { began_ms: began.0, ..CleanMark::default() };
        let groups = {
            let book = &self.parts.machine.incarnations;
            let _turn = self.parts.machine.incarnations.change_lock.lock().await;
            for (UserShard { group, .. }, barrier) in shards.into_iter().zip(barriers) {
                let name = group.id().to_string();
                let incarnation = book.last_incarnation(group.id());
                // A group without quorum on other nodes must not hold up the erasures of all others.
                if barrier.is_err() && incarnation.has_ended {
                    continue;
                }
                barrier?;
                // Of a group that has left, only the segments of the log still hold something.
                watermark.indexes.extend(
                    incarnation.has_ended.then(|| (name.clone(), group.reader().applied_index())),
                );
                watermark.stays.insert(name, incarnation.number);
            }
            self.parts.groups.iter().collect::<Vec<_>>()
        };
        // The groups share the log. So that little is left to copy, those without users get a snapshot too.
        for group in &groups {
            watermark
                .indexes
                .extend(take_snapshot(group).await?.map(|index| (group.id().to_string(), index)));
        }
        let groups: Vec<_> = groups.into_iter().map(|group| Arc::downgrade(&group)).collect();
        if pace == RewritePace::Daily {
            sleep(self.status().purge_pause()).await;
        }
        if let Some(backup) = &self.backup {
            backup.copy_before_purge(expiry).await?;
        }
        self.rewrite_log(&groups, &watermark.indexes).await?;
        let buffer = &self.parts.event_buffer;
        wait_until("buffered events", || {
            buffer.oldest_received_at().is_none_or(|oldest| oldest > began)
        })
        .await?;
        if pace == RewritePace::Now {
            wait_until("the lists", || self.parts.learning.hurry_lists(&watermark.indexes)).await?;
        }
        watermark.ended_ms = self.now().0;
        self.run_blocking(move |upkeep| {
            let is_clean = upkeep.remove_leftovers(pace)?;
            watermark.indexes.retain(|_, _| is_clean);
            upkeep.status().store_clean_watermark(watermark).map_err(Failure::broken)
        })
        .await?;
        if pace == RewritePace::Now {
            self.parts.machine.report("rewrite", None);
            self.count_late_erasures().await;
        }
        Ok(())
    }

    /// Has Raft purge a group's log up to `index`, and waits for that.
    async fn purge_log(&self, group: &Arc<RaftGroup>, index: u64) -> Result<(), Failure> {
        let _ = group.raft().trigger().purge_log(index).await;
        // A leader puts its purge off while a follower reads the entries. If it loses the lead meanwhile, Raft
        // takes the purge up again only with the next snapshot.
        let began = Instant::now();
        let awaited = format!("a follower of {}", group.id());
        wait_until(&awaited, || {
            let applied = group.reader().applied_state().last_applied.map(|id| id.index);
            let needs_snapshot = began.elapsed() > PURGE_TIME_MAX
                && !group.is_leader()
                && snapshot_index(group) < applied;
            needs_snapshot || self.is_purged(group, index)
        })
        .await?;
        if !self.is_purged(group, index) {
            take_snapshot(group).await?;
            wait_until(&awaited, || self.is_purged(group, index)).await?;
        }
        Ok(())
    }

    /// A group that has left this node counts as purged.
    fn is_purged(&self, group: &Arc<RaftGroup>, index: u64) -> bool {
        let has_left =
            self.parts.groups.get(group.id()).is_none_or(|now| !Arc::ptr_eq(&now, group));
        let last = self.log.last_purged(&group.id().to_string());
        has_left || last.is_ok_and(|last| last.map(|at| at.index) >= Some(index))
    }

    async fn rewrite_log(
        &self,
        groups: &[Weak<RaftGroup>],
        indexes: &BTreeMap<String, u64>,
    ) -> Result<(), Failure> {
        for group in groups.iter().filter_map(Weak::upgrade) {
            if let Some(&index) = indexes.get(&group.id().to_string()) {
                self.purge_log(&group, index).await?;
            }
        }
        let machine = &self.parts.machine;
        // On a full disk the log would end the node.
        let needed = self.log.count_live_bytes().min(machine.config.log_segment_bytes)
            + LogReserve::default().bytes();
        if machine.measure_disk().is_some_and(|disk| disk.free_bytes < needed) {
            return Err(Failure::broken(format!(
                "the rewrite of the log needs {} MiB: make room, or enlarge the disk",
                needed >> 20
            )));
        }
        // The entries of a group that is just leaving must not be carried into the new segments.
        let turn = machine.incarnations.change_lock.lock().await;
        self.log.begin_rewrite().map_err(Failure::broken)?;
        drop(turn);
        wait_until("the log", || !self.log.is_rewriting()).await
    }

    /// Returns whether none is left.
    fn remove_leftovers(&self, pace: RewritePace) -> Result<bool, Failure> {
        let count_members = |group: &Arc<RaftGroup>| {
            group.reader().applied_state().membership.membership().nodes().count()
        };
        // The damaged files of a domain's only node may be the last copy of its users.
        let has_copies = self.parts.groups.users_groups().all(|group| count_members(&group) > 1);
        let is_due = |path: &PathBuf| {
            let age = path.metadata().map_or(0, |file| system_clock().0 / 1000 - file.ctime());
            pace == RewritePace::Now || age > LEFTOVER_SECONDS_MAX
        };
        let (due, kept): (Vec<_>, Vec<_>) = self.dir.list_leftovers().into_iter().partition(is_due);
        if let Some(last_copy) =
            due.iter().find(|path| !has_copies && !path.ends_with("state.former"))
        {
            return Err(Failure::broken(format!(
                "{} may be the last copy of some data, and erasures wait for it: move it away",
                last_copy.display()
            )));
        }
        due.iter().try_for_each(|path| remove_tree(path)).map_err(Failure::broken)?;
        Ok(kept.is_empty())
    }

    /// Returns the time by which decisions expire. `None` until a scan has vouched for the clock.
    async fn find_log_expiry(&self) -> Option<LogExpiry> {
        let context = &self.parts.context;
        let now = self.now();
        let is_scanned = |group: &RecordReader| {
            let has_ended = read_last_scan(group)?.is_some_and(|last| last.holds_until_ms <= now.0);
            Ok::<_, Failure>(has_ended && find_clock_jump(group, now).is_none())
        };
        for shard in self.parts.users.shards().list() {
            shard.group.read(is_scanned).await.ok().filter(|is_so| *is_so)?;
        }
        let log_days_max = context.policy.find_longest_days(LimitKind::LogDays, now);
        context.require_policy_lease().is_ok().then_some(LogExpiry { now, log_days_max })
    }
}
