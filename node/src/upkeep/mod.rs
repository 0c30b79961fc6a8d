//! The daily work that ends data.
//!
//! ```text
//! a group's leader   scan of the heads ──> Expire ──> log     converts users, deletes what is past its time
//!                    outbox ──> other ids and domains         sends each row until it is answered
//! every node         snapshots ──> purge ──> new segments     no file keeps what was deleted: the node is clean
//! ```

mod expiry;
mod former_backup;
mod links;
mod outbox;
mod plain_counters;
mod retention;
mod rewrite;
mod status;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::LimitKind;
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::failure::Failure;
use bailiwick_raft::store::DataDir;
use bailiwick_raft::wal::WriteAheadLog;
use tokio::time::sleep;

pub use self::expiry::ScanOrder;
pub use self::rewrite::RewritePace;
pub(crate) use self::rewrite::take_snapshot;
pub(crate) use self::status::BackupState;
pub use self::status::UpkeepStatus;
use bailiwick_node_cluster::policy::PolicyResolver;
use bailiwick_node_users::read::{RecordReader, list_erasures, read_last_scan};

use crate::backup::BackupWriter;
use crate::components::NodeComponents;
use crate::service::ErasureService;

/// The longest pause between two looks at what is due.
const LOOK_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The longest pause after a failure, and after a start.
const REST_MAX: Duration = Duration::from_secs(300);
/// After a longer time without a scan, the clock may be wrong.
const SCAN_GAP_MS_MAX: i64 = 7 * DAY_MS;

/// Runs expiry and rewrite, by the clock or when an operator asks.
pub struct Upkeep {
    pub(crate) parts: Arc<NodeComponents>,
    pub(crate) erasures: Arc<ErasureService>,
    pub(crate) backup: Option<Arc<BackupWriter>>,
    pub(crate) log: WriteAheadLog,
    pub(crate) dir: DataDir,
}

/// Returns the days for which a domain keeps tombstones. They outlast the decisions that they unlink.
pub(crate) fn count_trace_days(policy: &PolicyResolver, now: UnixMillis) -> u32 {
    let longest = |kind| policy.find_longest_days(kind, now);
    longest(LimitKind::ProfileDays).max(longest(LimitKind::LogDays) + 2)
}

/// Returns the days since a users group's last scan, if they are too many to trust the clock.
pub(crate) fn find_clock_jump(group: &RecordReader, now: UnixMillis) -> Option<i64> {
    let gap_ms = now.0 - read_last_scan(group).ok()??.ended_ms;
    (gap_ms > SCAN_GAP_MS_MAX).then_some(gap_ms / DAY_MS)
}

impl Upkeep {
    fn now(&self) -> UnixMillis {
        (self.parts.context.clock)()
    }

    fn status(&self) -> &UpkeepStatus {
        &self.parts.machine.upkeep
    }

    /// Returns whether work that was last done at that time is due. A time in the future was a wrong clock's.
    fn is_due(&self, last: Option<UnixMillis>) -> bool {
        last.is_none_or(|last| {
            u128::from(self.now().0.abs_diff(last.0)) >= self.status().period.as_millis()
        })
    }

    async fn run_blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let upkeep = Arc::clone(self);
        self.parts.learning.offload.call(move || work(&upkeep)).await.map_err(Failure::broken)?
    }

    /// Tells the operator of a failure until the work succeeds, and waits for the next look.
    async fn rest_after(&self, topic: &'static str, outcome: Result<(), Failure>) {
        // An election or a start is no fault of this work.
        let failure = outcome
            .err()
            .filter(|it| !matches!(it.kind, ErrorKind::Unavailable | ErrorKind::Uncertain));
        let longest = if failure.is_some() { REST_MAX } else { LOOK_INTERVAL_MAX };
        self.parts.machine.report(topic, failure.map(|failure| failure.message));
        sleep(longest.min(self.status().period / 4)).await;
    }

    /// Scans each group that this node leads, once a period. Runs until it is cancelled.
    pub(crate) async fn maintain_expiry(self: Arc<Self>) {
        loop {
            let outcome = self.expire(ScanOrder::IfDue).await;
            self.rest_after("expiry", outcome.map(drop)).await;
        }
    }

    /// Rewrites this node's files once a period. Runs until it is cancelled.
    pub(crate) async fn maintain_files(self: Arc<Self>) {
        sleep(REST_MAX.min(self.status().period / 4)).await;
        loop {
            let is_due = self.is_due(self.status().last_rewrite());
            let outcome = if is_due { self.rewrite(RewritePace::Daily).await } else { Ok(()) };
            self.rest_after("rewrite", outcome).await;
        }
    }

    /// Counts the erasures that near their deadline, again and again.
    pub(crate) async fn watch_deadlines(self: Arc<Self>) {
        loop {
            sleep(REST_MAX.min(self.status().period)).await;
            self.count_late_erasures().await;
        }
    }

    /// The leader of each group counts, so the nodes' numbers add up.
    pub async fn count_late_erasures(self: &Arc<Self>) {
        let mut late = 0;
        for shard in
            self.parts.users.shards().list().into_iter().filter(|shard| shard.group.is_leader())
        {
            let reader = shard.group.reader().clone();
            let done_index = self.status().done_indexes.lock().get(shard.group.id()).copied();
            let now = self.now();
            let erasures = self
                .run_blocking(move |_| {
                    Ok(list_erasures(&reader, |it| it.may_be_late(done_index, now))?)
                })
                .await;
            late += self.erasures.count_late(&shard, erasures.unwrap_or_default()).await;
        }
        self.status().late_erasures.store(late as u64, Ordering::Relaxed);
        let message = format!(
            "{late} erasures near or pass their legal deadline: start or remove silent nodes, and run `bailiwick cluster compact`"
        );
        self.parts.machine.report("erasures", (late > 0).then_some(message));
    }
}
