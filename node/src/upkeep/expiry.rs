//! The scan that finds what is past its time, and the commands that delete it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{Jurisdiction, UnixMillis};
use bailiwick_core::policy::LimitKind;
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{Expire, ExpireUser};
use bailiwick_raft::types::LogVersion;
use tokio::time::{Instant, sleep};

use super::{SCAN_GAP_MS_MAX, Upkeep, broken, count_trace_days, find_clock_jump};
use crate::crypto::UserKey;
use crate::service::UserShard;
use crate::users::read::{
    DueData, RowReader, ScannedUser, UserScan, list_expired_rows, read_last_scan,
};
use crate::users::{CommandOutcome, RetentionLimits, RowCipher, StoredRequestFacts, UserReadError};

const SCANNED_USERS_PER_STEP: usize = 1024;
const USERS_PER_COMMAND: usize = 64;
const ROWS_PER_COMMAND: usize = 1024;
/// The daily scan rests this many times as long as it reads. So it takes 2 % of a core.
const REST_FACTOR: u32 = 49;
/// The users of a group from which [`Upkeep::count_due`] estimates.
const SAMPLED_USERS_MAX: usize = 10_000;
/// Data of earlier releases stay this long after their conversion. A pack with longer times needs over a day.
const CONVERTED_HOLD_MS: i64 = 7 * DAY_MS;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);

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

/// The limits of each user at one moment.
struct RetentionRules<'a> {
    upkeep: &'a Upkeep,
    now: UnixMillis,
    /// For users without a known pack: the longest times of the domain. A lost pack must not cost data.
    fallback: RetentionLimits,
    by_places: HashMap<(Jurisdiction, Jurisdiction), RetentionLimits>,
}

/// Limits are maxima. So data expire early by the time that files and backups keep them, but by half at most.
fn to_limits(
    now: UnixMillis,
    afterlife_ms: i64,
    days_of: impl Fn(LimitKind) -> u32,
) -> RetentionLimits {
    let [events_before_ms, unused_before_ms] =
        [LimitKind::EventsDays, LimitKind::ProfileDays].map(|kind| {
            let kept_ms = i64::from(days_of(kind)) * DAY_MS;
            now.0 - kept_ms + afterlife_ms.min(kept_ms / 2)
        });
    RetentionLimits { events_before_ms, unused_before_ms }
}

impl<'a> RetentionRules<'a> {
    fn new(upkeep: &'a Upkeep, now: UnixMillis) -> Self {
        let context = &upkeep.parts.context;
        let longest = |kind| context.policy.find_longest_limit(context.domain(), kind, now);
        let fallback = to_limits(now, upkeep.status().afterlife_ms(), longest);
        Self { upkeep, now, fallback, by_places: HashMap::new() }
    }

    /// A trip does not shorten the time at home. A visitor's slice obeys both places.
    fn find_limits(&mut self, facts: Option<&StoredRequestFacts>) -> RetentionLimits {
        let Some(StoredRequestFacts { home, location, .. }) = facts else { return self.fallback };
        let (context, now) = (&self.upkeep.parts.context, self.now);
        *self.by_places.entry((home.clone(), location.clone())).or_insert_with(|| {
            let law = match context.policy.resolve(home, home, now) {
                law if law.home.domain.as_ref() == Some(context.domain()) => law,
                _ => context.policy.resolve(home, location, now),
            };
            match law.home.resolution.is_strict() {
                true => self.fallback,
                false => to_limits(now, self.upkeep.status().afterlife_ms(), |kind| {
                    law.policy.limits.get(kind)
                }),
            }
        })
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
            if !group.is_leader() || group.reader().log_version() < LogVersion::TENTH {
                self.status().unreadable_users.lock().remove(group.id());
                continue;
            }
            if let Some(days) = find_clock_jump(group.reader(), self.now())
                .filter(|_| order != ScanOrder::NowByThisClock)
            {
                return Err(Failure::new(
                    ErrorKind::Stale,
                    format!(
                        "by this clock the last expiry was {days} days ago, so nothing expires: set the clock, \
                     or confirm it with `bailiwick cluster compact --accept-clock`"
                    ),
                ));
            }
            let last = read_last_scan(group.reader())?.map(|last| UnixMillis(last.ended_ms));
            if order != ScanOrder::IfDue || self.is_due(last) {
                expired += self.scan_group(shard, order).await?;
            }
        }
        let unreadable: u64 = self.status().unreadable_users.lock().values().sum();
        let words = format!(
            "the rows of {unreadable} users can't be read: see `BailiwickUnreadableUsers` in the runbook"
        );
        self.parts.machine.report("rows", (unreadable > 0).then_some(words));
        Ok(expired)
    }

    async fn scan_group(
        self: &Arc<Self>,
        shard: &UserShard,
        order: ScanOrder,
    ) -> Result<u64, Failure> {
        let (mut after, mut expired, mut unreadable) = (None, 0, 0);
        // A group's first scan only converts. By the time 0, nothing else is due.
        let last = read_last_scan(shard.group.reader())?;
        let is_held =
            order == ScanOrder::IfDue && last.is_none_or(|last| self.now().0 < last.holds_until_ms);
        let mut holds_until_ms = last.filter(|_| is_held).map_or(0, |last| last.holds_until_ms);
        let began_at = self.now();
        let now = if is_held { UnixMillis(0) } else { began_at };
        loop {
            let began = Instant::now();
            let scanned = shard.clone();
            let step =
                self.run_blocking(move |upkeep| upkeep.scan_users(&scanned, after, now)).await?;
            if order == ScanOrder::IfDue {
                sleep(began.elapsed() * REST_FACTOR).await;
            }
            for users in step.due.chunks(USERS_PER_COMMAND) {
                let done = self
                    .propose(shard, Expire { users: users.to_vec(), ..Expire::default() })
                    .await?;
                (expired, unreadable) =
                    (expired + u64::from(done.accepted), unreadable + u64::from(done.damaged));
            }
            if is_held && last.is_none() && !step.due.is_empty() {
                holds_until_ms = self.now().0 + CONVERTED_HOLD_MS;
            }
            (after, unreadable) = (step.after, unreadable + step.unreadable);
            if after.is_none() {
                break;
            }
        }
        self.status().unreadable_users.lock().insert(shard.group.id().clone(), unreadable);
        let context = &self.parts.context;
        let limits = Expire {
            traces_before_ms: now.0
                - i64::from(count_trace_days(&context.policy, context.domain(), now)) * DAY_MS,
            heads_before_ms: now.0,
            counters_before_ms: RetentionRules::new(self, now).fallback.events_before_ms,
            ..Expire::default()
        };
        context.require_policy_lease()?;
        let (reader, asked) = (shard.group.reader().clone(), limits.clone());
        for rows in self
            .run_blocking(move |_| Ok(list_expired_rows(&reader, &asked)?))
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
        self.propose(shard, Expire { ends_scan: true, holds_until_ms, ..limits }).await?;
        Ok(expired)
    }

    fn scan_users(
        &self,
        shard: &UserShard,
        after: Option<UserKey>,
        now: UnixMillis,
    ) -> Result<ScanStep, Failure> {
        // Without a lease every place has the default times, which may be too short. So it is checked on both sides.
        self.parts.context.require_policy_lease()?;
        let (mut rules, mut due) = (RetentionRules::new(self, now), Vec::new());
        let mut scan = UserScan::new(shard.group.reader(), &shard.cipher, after);
        let mut judge = |user: ScannedUser<'_>| {
            Ok(Some(rules.find_limits(user.facts.as_ref())).filter(|it| user.is_due(*it)))
        };
        for _ in 0..SCANNED_USERS_PER_STEP {
            let Some((user, limits)) = scan.read_next(&mut judge).map_err(broken)? else {
                scan.after = None;
                break;
            };
            due.extend(limits.map(|RetentionLimits { events_before_ms, unused_before_ms }| {
                ExpireUser { row_key: user.as_bytes().into(), events_before_ms, unused_before_ms }
            }));
        }
        self.parts.context.require_policy_lease()?;
        Ok(ScanStep { due, after: scan.after, unreadable: scan.unreadable })
    }

    /// Repeats a command until its work is done. Returns the sums of its outcomes.
    async fn propose(&self, shard: &UserShard, change: Expire) -> Result<CommandOutcome, Failure> {
        let command = shard.builder.expire(change, self.now());
        let (command, mut sum) =
            (self.parts.context.open_local(&command)?, CommandOutcome::default());
        loop {
            let group =
                shard.group.replica().ok_or_else(|| Failure::unavailable("the group has moved"))?;
            let committed = group.propose_locally(command.clone(), COMMAND_TIMEOUT).await?;
            let outcome = CommandOutcome::decode(&committed.outcome)?;
            (sum.accepted, sum.damaged) =
                (sum.accepted + outcome.accepted, sum.damaged + outcome.damaged);
            if !outcome.is_unfinished {
                return Ok(sum);
            }
        }
    }

    /// Says how much of the domain's data is past its time.
    ///
    /// # Errors
    /// A [`Failure`] if the packs are not confirmed, or the store fails.
    pub async fn count_due(self: &Arc<Self>) -> Result<String, Failure> {
        let (mut sums, mut about) = ([0.0; 2], "");
        for UserShard { group, cipher, .. } in self.parts.users.shards().list() {
            let sample = |reader| {
                let cipher = Arc::clone(&cipher);
                self.run_blocking(move |upkeep| upkeep.sample_due(&reader, &cipher))
            };
            let users = group.scan(sample).await?;
            // Keys are spread evenly, so the last one tells the share that was read.
            let last = users
                .get(SAMPLED_USERS_MAX - 1)
                .and_then(|(user, _)| user.as_bytes().first_chunk());
            let scale =
                last.map_or(1.0, |first| u64::MAX as f64 / u64::from_be_bytes(*first) as f64);
            about = if last.is_some() { "about " } else { about };
            for (_, due) in users {
                sums = [sums[0] + due.events as f64 * scale, sums[1] + due.profiles as f64 * scale];
            }
        }
        Ok(format!(
            "Past their time are {about}{:.0} events and {:.0} unused profiles.",
            sums[0], sums[1]
        ))
    }

    fn sample_due(
        &self,
        reader: &RowReader,
        cipher: &RowCipher,
    ) -> Result<Vec<(UserKey, DueData)>, Failure> {
        self.parts.context.require_policy_lease()?;
        let (mut rules, mut scan) =
            (RetentionRules::new(self, self.now()), UserScan::new(reader, cipher, None));
        let mut count = |user: ScannedUser<'_>| {
            let limits = rules.find_limits(user.facts.as_ref());
            user.count_due(limits)
        };
        let users = std::iter::from_fn(|| scan.read_next(&mut count).transpose());
        Ok(users.take(SAMPLED_USERS_MAX).collect::<Result<_, _>>().map_err(UserReadError::from)?)
    }
}

/// The result of one step of a scan.
struct ScanStep {
    due: Vec<ExpireUser>,
    /// The last user read. `None` at the end of the group.
    after: Option<UserKey>,
    unreadable: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_expire_early_by_the_life_of_their_copies_but_keep_half_of_their_time() {
        let days_of = |kind| if kind == LimitKind::EventsDays { 10 } else { 400 };
        let limits = to_limits(UnixMillis(0), 9 * DAY_MS, days_of);
        assert_eq!(
            [limits.events_before_ms, limits.unused_before_ms],
            [-5 * DAY_MS, -391 * DAY_MS]
        );
    }
}
