//! Delivers the outbox: the stored messages that must reach another id, group or domain.
//!
//! ```text
//! command ──> row ──> first attempt, by the request ──> done, or not yours ──> no row
//!              └────> further attempts, by the group's leader (upkeep/outbox.rs)
//! ```
//! INVARIANT: every message may arrive twice, and at any later time. A restore brings back rows that were delivered.

mod earlier_erasures;
mod forwarding;
mod holders;
mod names;
mod notices;

use std::time::Duration;

use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::DomainId;
use bailiwick_net::rpc;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::read::read_user_outbox;
use bailiwick_node_users::schema::outbox_row_key;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{FormerErasureRequest, SliceErasureRequest, SliceFilesRequest};
use bailiwick_proto::store::outbox_record::Message;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{
    DomainErasure, OutboxAnswer, OutboxChange, OutboxOutcome, OutboxRecord,
};
use bailiwick_raft::types::LogVersion;
use futures::FutureExt as _;
use tokio::time::timeout;

pub(super) use self::notices::{EVENTS_PER_NOTICE, HOPS_MAX, NoticeSource};
use super::remote_domain::FORMAT;
use super::user::access::LocalUser;
use super::{ErasureService, UserAccess, UserShard};
use crate::join::join_all;

/// An erasure's request waits this long for another domain, and for the user's guests.
const FIRST_CALL_TIMEOUT: Duration = Duration::from_millis(1500);
const FIRST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(4);

pub(super) fn build_answer(row: &OutboxRecord, outcome: OutboxOutcome) -> OutboxAnswer {
    OutboxAnswer {
        key: outbox_row_key(row),
        log_index: row.log_index,
        outcome: outcome.into(),
        linked: Vec::new(),
    }
}

pub(super) fn parse_user_key(bytes: &[u8]) -> Result<UserKey, Failure> {
    bytes.try_into().map(UserKey::from_bytes).map_err(Failure::broken)
}

fn parse_domain(row: &OutboxRecord) -> Result<DomainId, Failure> {
    row.domain().parse().map_err(Failure::broken)
}

impl UserShard {
    /// Returns whether the group can store messages. After an upgrade, it can once that is finalized.
    pub(crate) fn has_outbox(&self) -> bool {
        self.group.reader().log_version() >= LogVersion::OUTBOX
    }
}

impl UserAccess {
    /// Returns the rows about a user that have no answer yet.
    pub(super) async fn list_waiting(
        &self,
        user: &LocalUser,
    ) -> Result<Vec<OutboxRecord>, Failure> {
        let mut rows = user.shard.group.read(|rows| read_user_outbox(rows, &user.key)).await?;
        rows.retain(|row| !row.awaits_files);
        Ok(rows)
    }

    /// Stores rows in a group's outbox, and returns their log index.
    pub(crate) async fn queue_rows(
        &self,
        shard: &UserShard,
        queued: Vec<OutboxRecord>,
    ) -> Result<u64, Failure> {
        let change = Change::Outbox(OutboxChange { queued, answers: Vec::new() });
        self.commit_plain(shard, change).await.map(|(log_index, _)| log_index)
    }

    pub(crate) async fn record_answers(
        &self,
        shard: &UserShard,
        answers: Vec<OutboxAnswer>,
    ) -> Result<(), Failure> {
        if shard.has_outbox() && !answers.is_empty() {
            self.commit_plain(shard, Change::Outbox(OutboxChange { queued: Vec::new(), answers }))
                .await?;
        }
        Ok(())
    }

    /// Returns whether this node has no connection to the domain that a row is for.
    pub(crate) fn is_cut_off(&self, row: &OutboxRecord) -> bool {
        parse_domain(row).is_ok_and(|domain| !self.remote_domains.has_link(&domain))
    }
}

impl ErasureService {
    /// Makes the first attempt for the rows of a user who was just erased. The leader sends what is left.
    pub(super) async fn send_waiting(&self, user: &LocalUser) -> Result<(), Failure> {
        let rows = self.users.list_waiting(user).await?;
        let attempts = rows
            .iter()
            .map(|row| timeout(FIRST_ATTEMPT_TIMEOUT, self.send_row(row, FIRST_CALL_TIMEOUT)));
        let answers = join_all(attempts).await.into_iter().flatten().flatten().collect();
        self.users.record_answers(&user.shard, answers).await
    }

    /// Sends a row once, and returns its answer. `within` is the time limit of a call to another domain.
    pub(crate) async fn send_row(
        &self,
        row: &OutboxRecord,
        within: Duration,
    ) -> Option<OutboxAnswer> {
        if parse_domain(row).is_ok_and(|domain| self.context.policy.is_closed(&domain)) {
            return Some(build_answer(row, OutboxOutcome::NotYours));
        }
        let sent = self.deliver_message(row, within).boxed().await;
        sent.inspect_err(|failure| tracing::debug!(%failure, "a row stays in the outbox")).ok()
    }

    async fn deliver_message(
        &self,
        row: &OutboxRecord,
        within: Duration,
    ) -> Result<OutboxAnswer, Failure> {
        let user = parse_user_key(&row.row_key)?;
        let mut answer = build_answer(row, OutboxOutcome::Done);
        match &row.message {
            Some(Message::Erasure(erasure)) => {
                answer.set_outcome(self.deliver_erasure(row, erasure, within).await?)
            }
            Some(Message::Guests(erasure)) => {
                answer.linked = self.erase_guests(user, erasure).await?
            }
            Some(Message::Word(_)) => {
                self.users.deliver_choices(&self.users.locate_key(user).await?).await?
            }
            Some(Message::Notice(_)) => self.users.deliver_notice(row, within).await?,
            Some(Message::LateEvents(batch)) => {
                self.events.deliver_late_events(user, batch, within).boxed().await?;
            }
            None => return Err(Failure::broken("this release does not know the message")),
        }
        Ok(answer)
    }

    /// Sends an erasure. It is done when the other domain's files and backups are clean. If a restore there loses
    /// it before, it is sent again.
    async fn deliver_erasure(
        &self,
        row: &OutboxRecord,
        erasure: &DomainErasure,
        within: Duration,
    ) -> Result<OutboxOutcome, Failure> {
        // The receiver may hear from both homes, about different rows. It takes each receipt only once.
        let mut receipt = erasure.receipt.clone();
        if erasure.is_passed_on {
            receipt =
                sha256_of(&[&receipt, self.context.domain().as_str().as_bytes()].concat()).into();
        }
        if row.awaits_files {
            let client = self.users.remote_domains.with_timeout(within);
            let request = SliceFilesRequest { receipt: receipt.clone() };
            let files =
                client.call_domain::<rpc::SliceFiles>(&parse_domain(row)?, &request).await?;
            if files.is_clean {
                return Ok(OutboxOutcome::Done);
            }
            if !files.is_unknown {
                return Err(Failure::unavailable("the domain has yet to rewrite its files"));
            }
        }
        let to_request = |token| SliceErasureRequest {
            format: FORMAT,
            token,
            receipt: receipt.clone(),
            asked_ms: erasure.asked_ms,
        };
        if !erasure.is_former_home {
            self.users.call_for_user::<rpc::SliceErasure>(row, within, to_request).await?;
            return Ok(OutboxOutcome::Erased);
        }
        let to_request =
            |token| FormerErasureRequest { erasure: Some(to_request(token)), ..Default::default() };
        let answer =
            self.users.call_for_user::<rpc::FormerErasure>(row, within, to_request).await?;
        Ok(if answer.had_user { OutboxOutcome::Erased } else { OutboxOutcome::NotYours })
    }
}
