//! The events of many users in one call. Each entry is handled like a single request, with its own policy decision and
//! its own answer.
//!
//! The entries of one user shard share a read barrier and a Raft command. If this node has no replica of the shard,
//! they are forwarded together. Shards are handled concurrently, so one without a quorum doesn't delay the others.

use std::collections::BTreeMap;

use bailiwick_auth::refuse_without_key;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::limits::BATCH_ENTRIES_MAX;
use bailiwick_core::policy::GlobalPrivacyControl;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_proto::edge::{self, NamedUser};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::request_check::CheckedRequest as _;
use bailiwick_proto::v1;
use futures::{StreamExt as _, stream};
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout_at};

use super::import::CONCURRENT_USERS;
use super::{EventService, WritePath};
use crate::join::join_all;
use crate::service::caller::VerifiedCaller;
use crate::shards::ForwardOutcome;

/// An entry whose caller is verified.
struct CheckedEntry {
    /// The entry's index in the batch.
    index: usize,
    caller: VerifiedCaller,
    /// `None` for an entry without a user.
    key: Option<UserKey>,
    entry: v1::EventsBatchEntry,
}

/// An entry's index in the batch, and its answer.
type IndexedAnswer = (usize, v1::RecordEventsResponse);

/// Returns the failure for an entry that this node skips. Its outcome is uncertain if it was forwarded before, to a
/// replica whose answer was lost.
fn defer_entry(path: WritePath) -> Failure {
    let kind = if path == WritePath::Buffer { ErrorKind::Uncertain } else { ErrorKind::Overloaded };
    let message =
        "the batch ran out of time, or an earlier request of this user has failed; send it again";
    Failure::new(kind, message)
}

impl EventService {
    /// Returns the number of users whose events one call may process concurrently.
    pub(super) fn count_concurrent_users(&self) -> usize {
        if self.users.shards.lacks_groups() { CONCURRENT_USERS } else { BATCH_ENTRIES_MAX }
    }

    /// Answers a batch. `claimed` is the caller as the router sent it, which is needed to forward entries to another
    /// node. If it is `None`, all entries are handled here.
    pub(in crate::service) async fn handle_batch(
        &self,
        backend: &VerifiedCaller,
        claimed: Option<&edge::Caller>,
        batch: v1::RecordEventsBatchRequest,
    ) -> Result<v1::RecordEventsBatchResponse, Failure> {
        if backend.api_key.is_none() {
            return Err(refuse_without_key());
        }
        batch.check()?;

        // No entry starts after this deadline. It is earlier than the caller's, so that running entries can finish.
        let timeout = backend.time_for_peers().unwrap_or(self.context.time_limits.write_timeout);
        let deadline = Instant::now() + timeout;

        let mut answers = Vec::with_capacity(batch.requests.len());
        let mut by_shard: BTreeMap<Option<usize>, Vec<CheckedEntry>> = BTreeMap::new();
        for (index, entry) in batch.requests.into_iter().enumerate() {
            let caller = match self.verify_entry(backend, &entry) {
                Ok(caller) => caller,
                Err(failure) => {
                    answers.push((index, failure.into()));
                    continue;
                }
            };
            let key = caller.verified_token.as_ref().map(|token| self.users.derive_key(token));
            let shard = key.map(|key| self.users.shards.find_number(&key));
            by_shard.entry(shard).or_default().push(CheckedEntry { index, caller, key, entry });
        }

        let shard_answers = join_all(by_shard.into_iter().map(|(shard, entries)| async move {
            match shard {
                Some(shard) => self.answer_shard(shard, claimed, entries, deadline).await,
                None => self.record_entries(entries, WritePath::Group, deadline).await,
            }
        }))
        .await;
        answers.extend(shard_answers.into_iter().flatten());

        answers.sort_by_key(|(index, _)| *index);
        Ok(v1::RecordEventsBatchResponse {
            answers: answers.into_iter().map(|(_, answer)| answer).collect(),
        })
    }

    fn verify_entry(
        &self,
        backend: &VerifiedCaller,
        entry: &v1::EventsBatchEntry,
    ) -> Result<VerifiedCaller, Failure> {
        let user = NamedUser {
            sub: entry.user.clone(),
            home: entry.home.clone(),
            age_band: entry.age_band.clone(),
            age_assurance: entry.age_assurance.clone(),
        };
        let mut caller =
            self.context.verify_entry(backend, &user, entry.jurisdiction.as_deref())?;
        if entry.gpc() {
            caller.gpc = GlobalPrivacyControl::Sent;
        }
        Ok(caller)
    }

    /// Answers the entries of one shard, either here or by forwarding them to one of its replicas.
    async fn answer_shard(
        &self,
        shard: usize,
        claimed: Option<&edge::Caller>,
        entries: Vec<CheckedEntry>,
        deadline: Instant,
    ) -> Vec<IndexedAnswer> {
        let permits = &self.users.shards.parts_at(shard).batch_permits;
        let Ok(_permit) = timeout_at(deadline, permits.acquire()).await else {
            return entries
                .iter()
                .map(|entry| (entry.index, defer_entry(WritePath::Group).into()))
                .collect();
        };

        let group = self.users.shards.shard_at(shard, None).group;
        let path = if let Some(replica) = group.replica() {
            match replica.read_barrier(self.context.time_limits.write_timeout).await {
                Ok(()) => WritePath::Batch,
                Err(_) => WritePath::Group,
            }
        } else if let Some(claimed) = claimed {
            match self.forward_entries(shard, claimed, &entries, deadline).await {
                ForwardOutcome::Answered(response) if response.answers.len() == entries.len() => {
                    return entries.iter().map(|entry| entry.index).zip(response.answers).collect();
                }
                ForwardOutcome::Declined => WritePath::Group,
                ForwardOutcome::Answered(_) | ForwardOutcome::Uncertain => WritePath::Buffer,
            }
        } else {
            WritePath::Group
        };

        self.record_entries(entries, path, deadline).await
    }

    async fn forward_entries(
        &self,
        shard: usize,
        claimed: &edge::Caller,
        entries: &[CheckedEntry],
        deadline: Instant,
    ) -> ForwardOutcome<v1::RecordEventsBatchResponse> {
        // Keep half of the time for buffering the entries, in case the replica doesn't answer.
        let timeout = (deadline - Instant::now()) / 2;
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        let caller = edge::Caller { timeout_ms: Some(timeout_ms), ..claimed.clone() };

        let request = v1::RecordEventsBatchRequest {
            requests: entries.iter().map(|checked| checked.entry.clone()).collect(),
        };
        self.users.shards.parts_at(shard).holders.forward_call(caller, &request, timeout).await
    }

    /// Records the entries of different users concurrently, and those of one user in order.
    async fn record_entries(
        &self,
        entries: Vec<CheckedEntry>,
        path: WritePath,
        deadline: Instant,
    ) -> Vec<IndexedAnswer> {
        let mut by_user: BTreeMap<UserKey, Vec<CheckedEntry>> = BTreeMap::new();
        let mut queues = Vec::new();
        for entry in entries {
            match entry.key {
                Some(key) => by_user.entry(key).or_default().push(entry),
                None => queues.push(vec![entry]),
            }
        }
        queues.extend(by_user.into_values());

        let concurrency =
            if path == WritePath::Batch { BATCH_ENTRIES_MAX } else { CONCURRENT_USERS };
        let futures: Vec<_> =
            queues.into_iter().map(|queue| self.record_in_order(queue, path, deadline)).collect();
        stream::iter(futures).buffer_unordered(concurrency).concat().await
    }

    /// Records the entries of one user, one after the other.
    async fn record_in_order(
        &self,
        entries: Vec<CheckedEntry>,
        mut path: WritePath,
        deadline: Instant,
    ) -> Vec<IndexedAnswer> {
        let mut answers = Vec::with_capacity(entries.len());
        let mut awaits_retry = false;
        for CheckedEntry { index, caller, entry, .. } in entries {
            // An entry seldom yields before it proposes its command, so a large batch would starve other requests.
            consume_budget().await;
            if awaits_retry || Instant::now() >= deadline {
                answers.push((index, defer_entry(path).into()));
                continue;
            }

            let request = entry.request.unwrap_or_default();
            let answer = match Box::pin(self.record_for(&caller, request, path)).await {
                Ok(answer) => answer,
                // An entry names its user in a field, and not in the header.
                Err(failure) if failure.field.as_deref() == Some("x-user") => {
                    Failure::invalid_field("user", "user is missing; these events need one").into()
                }
                Err(failure) => failure.into(),
            };

            // The sender will retry such an entry. Later ones must wait for that, or an undo could precede its event.
            awaits_retry = matches!(
                answer.error_kind(),
                Some(ErrorKind::Unavailable | ErrorKind::Overloaded | ErrorKind::Uncertain)
            );
            // Buffer the user's later events too. Otherwise they could overtake these, or each wait for a timeout.
            if answer.is_buffered() && path != WritePath::Buffer {
                path = WritePath::BehindBuffered;
            }
            answers.push((index, answer));
        }
        answers
    }
}
