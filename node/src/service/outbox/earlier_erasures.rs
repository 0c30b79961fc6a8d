//! The erasures from before the outbox: those of earlier releases, and those during an upgrade. Their reports name the
//! open domains, but have the id only of a merged user. For any other, a request must bring it.

use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_node_users::read::{read_erased_at, read_user_outbox};
use bailiwick_node_users::schema::outbox_row_key;
use bailiwick_node_users::{CommandTime, ErasureProgress, UserErasure, build_erasure_record};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{DomainErasure, MergedRecord, OutboxOutcome, OutboxRecord, Sealed};
use bailiwick_raft::types::LogVersion;

use super::FIRST_CALL_TIMEOUT;
use crate::join::join_all;
use crate::service::ErasureService;
use crate::service::caller::VerifiedCaller;
use crate::service::erasure::{ErasureReceiptId, LocatedErasure};
use crate::service::user::access::LocalUser;

impl ErasureService {
    /// Stores the id of a user with slices as a merge does. So an erasure keeps it, also in a group without an outbox.
    pub(in crate::service) async fn keep_name(
        &self,
        user: &LocalUser,
        erase: &UserErasure,
        requested_at: UnixMillis,
    ) -> Result<(), Failure> {
        let LocalUser { key, shard } = user;
        let Ok(record) = shard.read_user(key) else { return Ok(()) };
        let has_slices = !self.context.open_local(&record)?.slices.is_empty();
        if has_slices && shard.group.require_log_version(LogVersion::PERSONS).is_ok() {
            let row = MergedRecord { name: erase.delivery.name.clone(), ..MergedRecord::default() };
            let when = CommandTime { requested_at, proposed_at: self.context.now() };
            let build = || shard.builder.record_merge(shard.group.reader(), key, row.clone(), when);
            self.users.propose_with_retry(shard, &build).await?;
        }
        Ok(())
    }

    /// Makes the first attempt for an erasure in a group without an outbox.
    pub(in crate::service) async fn send_without_outbox(
        &self,
        user: &LocalUser,
        erase: &UserErasure,
    ) -> Result<(), Failure> {
        let erasure = self.locate_erasure(user.shard.clone(), erase.receipt_hash).await?;
        let (Some(erasure), Some(name)) = (erasure, &erase.delivery.name) else { return Ok(()) };
        let mut domains: Vec<_> =
            erasure.progress.slices.iter().map(|(domain, _)| domain.clone()).collect();
        domains.extend(erase.delivery.former_homes.iter().filter_map(|it| it.parse().ok()));
        domains.sort();
        domains.dedup();
        let attempts =
            domains.iter().map(|domain| self.resume_erasure(user, name, &erasure, domain));
        join_all(attempts).await.into_iter().try_for_each(|sent| sent.map(drop))
    }

    /// Resumes an erasure whose report has the user's id.
    pub(crate) async fn resume_named_erasure(
        &self,
        progress: &ErasureProgress,
    ) -> Result<(), Failure> {
        let Some(name) = progress.own_name() else { return Ok(()) };
        let open = self.users.open_name(name)?;
        let user = self.users.locate_resident(&open.issuer, &open.subject).await?;
        self.resume_open_parts(&user, name, progress.requested_at).await
    }

    /// Resumes the open erasure of a user who is back, since the request has the id. After a failure, the next
    /// request tries again.
    pub(in crate::service) async fn resume_nameless_erasure(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
    ) {
        if user.shard.has_outbox()
            && let Ok(Some(requested_at)) = read_erased_at(user.shard.group.reader(), &user.key)
            && let Ok(name) = self.users.encrypt_user_id(caller)
            && let Err(failure) = Box::pin(self.resume_open_parts(user, &name, requested_at)).await
        {
            tracing::debug!(%failure, "an earlier erasure waits for the next request");
        }
    }

    async fn resume_open_parts(
        &self,
        user: &LocalUser,
        name: &Sealed,
        requested_at: UnixMillis,
    ) -> Result<(), Failure> {
        let id = ErasureReceiptId(self.users.shards.erasure_id(&user.key, requested_at));
        let Some(erasure) = self.locate_erasure(user.shard.clone(), id.hash()).await? else {
            return Ok(());
        };
        for (domain, erased_at) in &erasure.progress.slices {
            if erased_at.is_none() {
                self.resume_erasure(user, name, &erasure, domain).await?;
            }
        }
        Ok(())
    }

    /// Gives the open part of an erasure its row, if it has none. A group without an outbox sends it at once, and returns
    /// the answer.
    pub(in crate::service) async fn resume_erasure(
        &self,
        user: &LocalUser,
        name: &Sealed,
        erasure: &LocatedErasure,
        domain: &DomainId,
    ) -> Result<Option<OutboxOutcome>, Failure> {
        let LocatedErasure { shard, receipt, progress } = erasure;
        let is_awaited = progress.slices.iter().any(|(awaited, _)| awaited == domain);
        let is_former_home = !is_awaited || progress.former_homes.contains(domain);
        let message = DomainErasure {
            receipt: receipt.into(),
            asked_ms: progress.requested_at.0,
            is_former_home,
            is_passed_on: false,
        };
        let row = build_erasure_record(&user.key, name, domain.as_str(), message);
        if shard.has_outbox() {
            return self.queue_missing_row(user, row).await.map(|()| None);
        }
        let outcome = self.send_row(&row, FIRST_CALL_TIMEOUT).await.map(|answer| answer.outcome());
        if !is_awaited {
            let can_await = shard.group.require_log_version(LogVersion::FORMER_HOMES).is_ok();
            if !can_await || outcome == Some(OutboxOutcome::NotYours) {
                return Ok(outcome);
            }
            let build = || Ok(shard.builder.await_former_home(receipt, domain, self.context.now()));
            self.users.propose_with_retry(shard, &build).await?;
        }
        if outcome.is_some() {
            let build =
                || Ok(shard.builder.record_slice_erasure(receipt, domain, self.context.now()));
            self.users.propose_with_retry(shard, &build).await?;
        }
        shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        Ok(outcome)
    }

    async fn queue_missing_row(&self, user: &LocalUser, row: OutboxRecord) -> Result<(), Failure> {
        let stored = user.shard.group.read(|rows| read_user_outbox(rows, &user.key)).await?;
        if stored.iter().all(|it| outbox_row_key(it) != outbox_row_key(&row)) {
            self.users.queue_rows(&user.shard, vec![row]).await?;
        }
        Ok(())
    }
}
