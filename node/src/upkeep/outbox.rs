//! The leader of each users group sends its outbox, again and again. Only the rows say what is left, so a new leader
//! goes on where the last one stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bailiwick_base::injected_bug;
use bailiwick_node_users::build_choices_record;
use bailiwick_node_users::read::{
    OutboxPage, list_erasures, list_merged_users, read_last_scan, read_outbox_page,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::OutboxRecord;
use futures::FutureExt as _;
use tokio::time::{Instant, sleep};

use super::Upkeep;
use crate::join::join_all;
use crate::service::UserShard;

const CONCURRENT_ROWS: usize = 64;
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause after a round. Each row that is left adds to it, so a full outbox takes little of a core.
const REST_MIN: Duration = Duration::from_millis(500);
const REST_PER_ROW: Duration = Duration::from_millis(1);
const REST_MAX: Duration = Duration::from_secs(60);
/// One round in this many also asks other domains about their files.
const ROUNDS_PER_FILE_CHECK: u32 = 20;
/// A row for this domain is left to its request for this long.
const REQUEST_MS: u64 = 2000;
/// `status` tells of a row that has waited this long.
const WAIT_MS_MAX: u64 = 60_000;
/// The search for earlier erasures rests at least this long, and this many times as long as it reads.
const SEARCH_REST_MIN: Duration = Duration::from_secs(2);
const SEARCH_REST_FACTOR: u32 = 49;

/// The unanswered rows for one domain.
#[derive(Default)]
struct OutboxBacklog {
    rows: u64,
    age_ms_max: u64,
}

/// One pass over the outboxes that this node sends.
#[derive(Default)]
struct OutboxRound {
    checks_files: bool,
    /// True if an operator waits for the round. It then leaves no row to its request.
    is_ordered: bool,
    /// The domains that have failed a call and have no link. Their other rows wait for the next round.
    silent_domains: BTreeSet<String>,
    backlogs: BTreeMap<String, OutboxBacklog>,
    rows_left: u32,
}

impl OutboxRound {
    fn is_due(&self, row: &OutboxRecord, age_ms: u64) -> bool {
        match &row.domain {
            _ if injected_bug!(NoOutbox) => false,
            Some(domain) => {
                !self.silent_domains.contains(domain) && (self.checks_files || !row.awaits_files)
            }
            None => self.is_ordered || age_ms >= REQUEST_MS,
        }
    }
}

impl Upkeep {
    fn list_led_shards(&self) -> Vec<UserShard> {
        let mut shards = self.parts.users.shards().list();
        shards.retain(|shard| shard.group.is_leader());
        shards
    }

    /// Sends the outbox of each group that this node leads. Runs until it is cancelled.
    pub(crate) async fn maintain_outbox(self: Arc<Self>) {
        for number in (0..ROUNDS_PER_FILE_CHECK).cycle() {
            let round = OutboxRound { checks_files: number == 0, ..OutboxRound::default() };
            let rows_left = self.run_round(round).await;
            sleep(REST_MAX.min(REST_MIN + REST_PER_ROW * rows_left)).await;
        }
    }

    /// Sends every row once, now.
    pub async fn flush_outbox(&self) {
        self.run_round(OutboxRound {
            checks_files: true,
            is_ordered: true,
            ..OutboxRound::default()
        })
        .await;
    }

    /// Returns the number of rows that are left.
    async fn run_round(&self, mut round: OutboxRound) -> u32 {
        for shard in self.list_led_shards() {
            if let Err(failure) = self.send_outbox(&shard, &mut round).boxed().await {
                tracing::debug!(%failure, "an outbox waits for the next round");
            }
        }
        let age_ms = round.backlogs.values().map(|it| it.age_ms_max).max().unwrap_or_default();
        self.status().outbox_age_s.store(age_ms / 1000, Ordering::Relaxed);
        round.backlogs.retain(|_, backlog| backlog.age_ms_max >= WAIT_MS_MAX);
        let warnings =
            round.backlogs.iter().map(|(domain, backlog)| describe_backlog(domain, backlog));
        self.parts.machine.report("outbox", warnings);
        round.rows_left
    }

    async fn send_outbox(&self, shard: &UserShard, round: &mut OutboxRound) -> Result<(), Failure> {
        let mut page = read_outbox_page(shard.group.reader(), None)?;
        loop {
            let OutboxPage { rows, next } = page;
            for rows in rows.chunks(CONCURRENT_ROWS) {
                self.send_rows(shard, rows, round).await?;
            }
            let Some(after) = next else { return Ok(()) };
            tokio::task::yield_now().await;
            page = read_outbox_page(shard.group.reader(), Some(&after))?;
        }
    }

    async fn send_rows(
        &self,
        shard: &UserShard,
        rows: &[OutboxRecord],
        round: &mut OutboxRound,
    ) -> Result<(), Failure> {
        let now = self.now();
        let (due, mut left): (Vec<_>, Vec<_>) =
            rows.iter().partition(|row| round.is_due(row, now.0.abs_diff(row.queued_ms)));
        let attempts =
            join_all(due.iter().map(|row| self.erasures.send_row(row, CALL_TIMEOUT))).await;
        let mut answers = Vec::new();
        for (row, attempt) in due.into_iter().zip(attempts) {
            if let Some(answer) = attempt {
                answers.push(answer);
                continue;
            }
            if self.parts.users.is_cut_off(row) {
                round.silent_domains.insert(row.domain().to_owned());
            }
            left.push(row);
        }
        for row in left {
            round.rows_left += 1;
            if !row.awaits_files {
                let domain =
                    row.domain.clone().unwrap_or_else(|| self.parts.context.domain().to_string());
                let backlog = round.backlogs.entry(domain).or_default();
                backlog.rows += 1;
                backlog.age_ms_max =
                    backlog.age_ms_max.max(u64::try_from(now.0 - row.queued_ms).unwrap_or(0));
            }
        }
        self.parts.users.record_answers(shard, answers).await
    }

    /// Queues the choices of each user whom an earlier release has merged, once for a group. Returns whether that is done.
    pub(super) async fn queue_earlier_links(&self, shard: &UserShard) -> Result<bool, Failure> {
        if !shard.has_outbox() {
            return Ok(false);
        }
        if read_last_scan(shard.group.reader())?.is_some_and(|last| last.has_queued_links) {
            return Ok(true);
        }
        shard.group.read_barrier(CALL_TIMEOUT).await?;
        let mut users = list_merged_users(shard.group.reader(), None)?;
        while let Some(last) = users.last().copied() {
            self.parts
                .users
                .queue_rows(shard, users.iter().map(build_choices_record).collect())
                .await?;
            users = list_merged_users(shard.group.reader(), Some(last))?;
        }
        Ok(true)
    }

    /// Goes on with the open erasures from before the outbox, until each has its rows. Runs until it is cancelled.
    pub(crate) async fn resume_earlier_erasures(self: Arc<Self>) {
        let mut finished = BTreeSet::new();
        loop {
            sleep(SEARCH_REST_MIN).await;
            for shard in self.list_led_shards() {
                let has_outbox = shard.has_outbox();
                if !finished.contains(shard.group.id())
                    && self.resume_erasures(&shard).await.is_ok()
                    && has_outbox
                {
                    finished.insert(shard.group.id().clone());
                }
            }
        }
    }

    async fn resume_erasures(self: &Arc<Self>, shard: &UserShard) -> Result<(), Failure> {
        // A new leader may have yet to apply its log, and no second search follows.
        shard.group.read_barrier(CALL_TIMEOUT).await?;
        let began = Instant::now();
        let reader = shard.group.reader().clone();
        let erasures = self
            .run_blocking(move |_| Ok(list_erasures(&reader, |it| it.own_name().is_some())?))
            .await?;
        let rest = REST_MAX.min(began.elapsed() * SEARCH_REST_FACTOR);
        let mut attempts = Vec::new();
        for erasures in erasures.chunks(CONCURRENT_ROWS) {
            attempts.extend(
                join_all(erasures.iter().map(|it| self.erasures.resume_named_erasure(it))).await,
            );
        }
        sleep(rest).await;
        attempts.into_iter().collect()
    }
}

fn describe_backlog(domain: &str, backlog: &OutboxBacklog) -> String {
    let rows = backlog.rows;
    let age = match backlog.age_ms_max / 60_000 {
        minutes @ ..120 => format!("{minutes} min"),
        minutes => format!("{} h", minutes / 60),
    };
    format!(
        "the outbox has {rows} erasures or choices for domain {domain}, and the oldest has waited {age}: see `BailiwickOutboxLate` in the runbook"
    )
}
