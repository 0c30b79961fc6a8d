//! The scan that finds what is past its time, and the commands that delete it. It also renews data keys.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::read::{ScannedUser, UserScan, list_expired_records, read_last_scan};
use bailiwick_node_users::{CommandOutcome, RetentionLimits};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{Expire, ExpireUser, KeyRenewal};
use bailiwick_raft::types::LogVersion;
use tokio::time::{Instant, sleep};

use super::retention::RetentionRules;
use super::{SCAN_GAP_MS_MAX, Upkeep, count_trace_days, find_clock_jump};
use crate::service::UserShard;

const SCANNED_USERS_PER_STEP: usize = 1024;
const USERS_PER_COMMAND: usize = 64;
const ROWS_PER_COMMAND: usize = 1024;
/// The daily scan rests this many times as long as it reads. So it takes 2 % of a core.
const REST_FACTOR: u32 = 49;
/// Data of earlier releases stay this long after their conversion. A pack with longer times needs over a day.
const CONVERTED_HOLD_MS: i64 = 7 * DAY_MS;
pub(super) const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);

/// The occasion of a scan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScanOrder {
    /// The period may be over.
    IfDue,
    /// An operator waits for it.
    Now,
    /// The operator has also confirmed the clock.
    NowByThisClock,
}

/// The work of one scan.
#[derive(Debug, Clone, Copy)]
enum ScanMode {
    /// Converts the rows of earlier releases, and deletes nothing.
    ConvertOnly,
    /// Also deletes the data that are due at this time.
    DeleteDueAt(UnixMillis),
}

impl ScanMode {
    /// Returns the time from which the limits count back. A stored command has only limits and no mode, so a
    /// conversion gets limits that precede all data.
    fn reference_time(self) -> UnixMillis {
        match self {
            Self::ConvertOnly => UnixMillis(0),
            Self::DeleteDueAt(time) => time,
        }
    }
}

impl Upkeep {
    /// Scans the groups that this node leads. Returns the number of deleted events.
    ///
    /// # Errors
    /// A [`Failure`] that says what to do. What was deleted so far stays so.
    pub async fn expire(self: &Arc<Self>, order: ScanOrder) -> Result<u64, Failure> {
        let mut expired = 0;
        for shard in &self.parts.users.shards().list() {
            let group = &shard.group;
            if !group.is_leader() || group.reader().log_version() < LogVersion::EXPIRY {
                self.status().unreadable_users.lock().remove(group.id());
                continue;
            }
            // A false link must not wait for the next scan, or for a clock.
            self.check_links(shard).await?;
            if let Some(days) = find_clock_jump(group.reader(), self.now())
                && order != ScanOrder::NowByThisClock
            {
                return Err(Failure::new(
                    ErrorKind::Stale,
                    format!(
                        "by this clock the last expiry was {days} days ago, so nothing expires: set the clock, \
                     or confirm it with `bailiwick cluster compact --accept-clock`"
                    ),
                ));
            }
            self.seal_counters(shard).await?;
            let last = read_last_scan(group.reader())?.map(|last| UnixMillis(last.ended_ms));
            if order != ScanOrder::IfDue || self.is_due(last) {
                expired += self.scan_group(shard, order).await?;
            }
        }
        if order != ScanOrder::IfDue {
            self.flush_outbox().await;
        }
        let unreadable: u64 = self.status().unreadable_users.lock().values().sum();
        let message = format!(
            "the rows of {unreadable} users can't be read: see `BailiwickUnreadableUsers` in the runbook"
        );
        self.parts.machine.report("rows", (unreadable > 0).then_some(message));
        Ok(expired)
    }

    async fn scan_group(
        self: &Arc<Self>,
        shard: &UserShard,
        order: ScanOrder,
    ) -> Result<u64, Failure> {
        let has_queued_links = self.queue_earlier_links(shard).await?;
        let has_checked_links = self.check_links(shard).await?;
        let mut after = None;
        let mut expired = 0;
        let mut unreadable = 0;
        // A group's first scan only converts.
        let last = read_last_scan(shard.group.reader())?;
        let is_held =
            order == ScanOrder::IfDue && last.is_none_or(|last| self.now().0 < last.holds_until_ms);
        let mut holds_until_ms =
            if is_held { last.map_or(0, |last| last.holds_until_ms) } else { 0 };
        let began_at = self.now();
        let mode = if is_held { ScanMode::ConvertOnly } else { ScanMode::DeleteDueAt(began_at) };
        loop {
            let began = Instant::now();
            let scanned = shard.clone();
            let mut step =
                self.run_blocking(move |upkeep| upkeep.scan_users(&scanned, after, mode)).await?;
            if order == ScanOrder::IfDue {
                sleep(began.elapsed() * REST_FACTOR).await;
            }
            for due in step.due.iter_mut().filter(|due| due.is_covered) {
                let guest = due
                    .row_key
                    .as_slice()
                    .try_into()
                    .map(UserKey::from_bytes)
                    .map_err(Failure::broken)?;
                due.is_covered =
                    self.parts.users.is_covered_by_account(guest).await.unwrap_or(false);
            }
            for users in step.due.chunks(USERS_PER_COMMAND) {
                let done = self
                    .propose(shard, Expire { users: users.to_vec(), ..Expire::default() })
                    .await?;
                expired += u64::from(done.accepted);
                unreadable += u64::from(done.damaged);
            }
            for renewals in step.renewals.chunks(USERS_PER_COMMAND) {
                self.propose(shard, Expire { renewals: renewals.to_vec(), ..Expire::default() })
                    .await?;
            }
            if is_held && last.is_none() && !step.due.is_empty() {
                holds_until_ms = self.now().0 + CONVERTED_HOLD_MS;
            }
            after = step.after;
            unreadable += step.unreadable;
            if after.is_none() {
                break;
            }
        }
        self.status().unreadable_users.lock().insert(shard.group.id().clone(), unreadable);
        let context = &self.parts.context;
        let due_at = mode.reference_time();
        let trace_days = i64::from(count_trace_days(&context.policy, due_at));
        let limits = Expire {
            traces_before_ms: due_at.0 - trace_days * DAY_MS,
            heads_before_ms: due_at.0,
            counters_before_ms: RetentionRules::new(self, due_at).fallback.events_before_ms,
            ..Expire::default()
        };
        context.require_policy_lease()?;
        let reader = shard.group.reader().clone();
        let asked = limits.clone();
        for rows in self
            .run_blocking(move |_| Ok(list_expired_records(&reader, &asked)?))
            .await?
            .chunks(ROWS_PER_COMMAND)
        {
            self.propose(shard, Expire { rows: rows.to_vec(), ..limits.clone() }).await?;
        }
        // The end of a scan vouches for the clock.
        if self.now().0 - began_at.0 > SCAN_GAP_MS_MAX {
            return Err(Failure::new(
                ErrorKind::Unavailable,
                "the clock has jumped during the scan",
            ));
        }
        self.propose(
            shard,
            Expire {
                ends_scan: true,
                has_queued_links,
                has_checked_links,
                holds_until_ms,
                ..limits
            },
        )
        .await?;
        Ok(expired)
    }

    fn scan_users(
        &self,
        shard: &UserShard,
        after: Option<UserKey>,
        mode: ScanMode,
    ) -> Result<ScanStep, Failure> {
        // Without a lease, a place may have longer times by now. So it is checked on both sides.
        self.parts.context.require_policy_lease()?;
        let mut rules = RetentionRules::new(self, mode.reference_time());
        let mut due = Vec::new();
        let mut scan = UserScan::new(shard.group.reader(), &shard.cipher, after);
        let can_renew = shard.group.reader().log_version() >= LogVersion::NEW_KEYS;
        let mut renewals = Vec::new();
        let mut judge = |user: ScannedUser<'_>| {
            if can_renew {
                renewals.extend(user.plan_renewal(self.parts.context.entropy.as_ref())?);
            }
            let limits = rules.find_limits(user.facts.as_ref());
            Ok(user.is_due(limits).then(|| (limits, user.is_unused_guest(limits))))
        };
        for _ in 0..SCANNED_USERS_PER_STEP {
            let Some((user, limits)) = scan.read_next(&mut judge).map_err(Failure::broken)? else {
                scan.after = None;
                break;
            };
            due.extend(limits.map(|(limits, is_covered)| {
                let RetentionLimits { events_before_ms, unused_before_ms } = limits;
                let row_key = user.as_bytes().into();
                ExpireUser { row_key, events_before_ms, unused_before_ms, is_covered }
            }));
        }
        self.parts.context.require_policy_lease()?;
        Ok(ScanStep { due, renewals, after: scan.after, unreadable: scan.unreadable })
    }

    /// Repeats a command until its work is done. Returns the sums of its outcomes.
    async fn propose(&self, shard: &UserShard, change: Expire) -> Result<CommandOutcome, Failure> {
        let command = shard.builder.expire(change, self.now());
        let command = self.parts.context.open_local(&command)?;
        let mut sum = CommandOutcome::default();
        loop {
            let group =
                shard.group.replica().ok_or_else(|| Failure::unavailable("the group has moved"))?;
            let committed = group.propose_locally(command.clone(), COMMAND_TIMEOUT).await?;
            let outcome = CommandOutcome::decode(&committed.outcome)?;
            sum.accepted += outcome.accepted;
            sum.damaged += outcome.damaged;
            if !outcome.is_unfinished {
                return Ok(sum);
            }
        }
    }
}

/// The result of one step of a scan.
struct ScanStep {
    /// Each unused guest counts as covered, until its account is asked.
    due: Vec<ExpireUser>,
    /// The new data keys of users whose keys are of an earlier epoch.
    renewals: Vec<KeyRenewal>,
    /// The last user read. `None` at the end of the group.
    after: Option<UserKey>,
    unreadable: u64,
}
