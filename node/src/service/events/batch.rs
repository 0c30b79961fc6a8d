//! The events of many users in one call. Each entry takes the way of a single request, with its own decision and answer.
//!
//! The entries of one group are handled together. They share one confirmation by the leader and one command, and they go
//! on to a holder together if this node lacks the group. A group without a quorum holds up no other.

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
use futures::StreamExt as _;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout_at};

use super::import::CONCURRENT_USERS;
use super::{EventService, EventsWay};
use crate::join::join_all;
use crate::service::caller::VerifiedCaller;
use crate::shards::ForwardOutcome;

/// An entry whose caller is verified.
struct CheckedEntry {
    /// Its index in the batch.
    place: usize,
    caller: VerifiedCaller,
    /// `None` for an entry without a user.
    key: Option<UserKey>,
    entry: v1::EventsBatchEntry,
}

/// The answer to the entry with an index.
type PlacedAnswer = (usize, v1::RecordEventsResponse);

/// Returns the failure of an entry that is not begun. Only a holder whose answer was lost may have stored it.
fn defer_entry(way: EventsWay) -> Failure {
    let kind = if way == EventsWay::Buffer { ErrorKind::Uncertain } else { ErrorKind::Overloaded };
    let message =
        "the batch ran out of time, or an earlier request of this user has failed; send it again";
    Failure::new(kind, message)
}

impl EventService {
    /// Returns the number of users whose events may be under way for one call.
    pub(super) fn count_concurrent_users(&self) -> usize {
        if self.users.shards.lacks_groups() { CONCURRENT_USERS } else { BATCH_ENTRIES_MAX }
    }

    /// Answers a batch. `stated` is the caller as the router sent it. Without it, no entry is forwarded.
    pub(in crate::service) async fn answer_batch(
        &self,
        backend: &VerifiedCaller,
        stated: Option<&edge::Caller>,
        batch: v1::RecordEventsBatchRequest,
    ) -> Result<v1::RecordEventsBatchResponse, Failure> {
        backend.server_key.as_ref().ok_or_else(refuse_without_key)?;
        batch.check()?;
        // The rest of the caller's time is for the entries that have begun by then.
        let time = backend.time_for_peers().unwrap_or(self.context.time_limits.write_timeout);
        let deadline = Instant::now() + time;

        let mut answers = Vec::with_capacity(batch.requests.len());
        let mut by_group = BTreeMap::<_, Vec<_>>::new();
        for (place, entry) in batch.requests.into_iter().enumerate() {
            match self.verify_entry(backend, &entry) {
                Ok(caller) => {
                    let key = caller.verified.as_ref().map(|token| self.users.derive_key(token));
                    let group = key.map(|key| self.users.shards.find_number(&key));
                    by_group.entry(group).or_default().push(CheckedEntry {
                        place,
                        caller,
                        key,
                        entry,
                    });
                }
                Err(failure) => answers.push((place, failure.into())),
            }
        }

        let parts = by_group.into_iter().map(|(group, entries)| async move {
            match group {
                Some(number) => self.answer_group(number, stated, entries, deadline).await,
                None => self.record_entries(entries, EventsWay::Group, deadline).await,
            }
        });
        answers.extend(join_all(parts).await.into_iter().flatten());
        answers.sort_by_key(|(place, _)| *place);
        let answers = answers.into_iter().map(|(_, answer)| answer).collect();
        Ok(v1::RecordEventsBatchResponse { answers })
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

    async fn answer_group(
        &self,
        number: usize,
        stated: Option<&edge::Caller>,
        entries: Vec<CheckedEntry>,
        deadline: Instant,
    ) -> Vec<PlacedAnswer> {
        let parts = self.users.shards.parts_at(number);
        let Ok(_permit) = timeout_at(deadline, parts.batch_permits.acquire()).await else {
            return entries
                .iter()
                .map(|it| (it.place, defer_entry(EventsWay::Group).into()))
                .collect();
        };

        let group = self.users.shards.shard_at(number, None).group;
        let way = if let Some(replica) = group.replica() {
            match replica.read_barrier(self.context.time_limits.write_timeout).await {
                Ok(()) => EventsWay::Batch,
                Err(_) => EventsWay::Group,
            }
        } else if let Some(stated) = stated {
            match self.forward_entries(number, stated, &entries, deadline).await {
                ForwardOutcome::Answered(part) if part.answers.len() == entries.len() => {
                    return entries.iter().map(|it| it.place).zip(part.answers).collect();
                }
                ForwardOutcome::Declined => EventsWay::Group,
                ForwardOutcome::Answered(_) | ForwardOutcome::Uncertain => EventsWay::Buffer,
            }
        } else {
            EventsWay::Group
        };
        self.record_entries(entries, way, deadline).await
    }

    async fn forward_entries(
        &self,
        number: usize,
        stated: &edge::Caller,
        entries: &[CheckedEntry],
        deadline: Instant,
    ) -> ForwardOutcome<v1::RecordEventsBatchResponse> {
        // If the holder stays silent, the other half is for the buffer.
        let within = (deadline - Instant::now()) / 2;
        let timeout_ms = Some(u32::try_from(within.as_millis()).unwrap_or(u32::MAX));
        let caller = edge::Caller { timeout_ms, ..stated.clone() };
        let requests = entries.iter().map(|it| it.entry.clone()).collect();
        let holders = &self.users.shards.parts_at(number).holders;
        holders.forward_call(caller, &v1::RecordEventsBatchRequest { requests }, within).await
    }

    /// Records the entries of different users side by side, and those of one user in their order.
    async fn record_entries(
        &self,
        entries: Vec<CheckedEntry>,
        way: EventsWay,
        deadline: Instant,
    ) -> Vec<PlacedAnswer> {
        let mut by_user = BTreeMap::<_, Vec<_>>::new();
        let mut queues = Vec::new();
        for entry in entries {
            match entry.key {
                Some(key) => by_user.entry(key).or_default().push(entry),
                None => queues.push(vec![entry]),
            }
        }
        queues.extend(by_user.into_values());

        let concurrency =
            if way == EventsWay::Batch { BATCH_ENTRIES_MAX } else { CONCURRENT_USERS };
        let users = queues.into_iter().map(|own| self.record_in_order(own, way, deadline));
        let users: Vec<_> = users.collect();
        futures::stream::iter(users).buffer_unordered(concurrency).concat().await
    }

    async fn record_in_order(
        &self,
        entries: Vec<CheckedEntry>,
        mut way: EventsWay,
        deadline: Instant,
    ) -> Vec<PlacedAnswer> {
        let mut answers = Vec::with_capacity(entries.len());
        let mut is_held_back = false;
        for CheckedEntry { place, caller, entry, .. } in entries {
            // An entry seldom waits before its command, so a batch would keep other requests from this thread.
            consume_budget().await;
            if is_held_back || Instant::now() >= deadline {
                answers.push((place, defer_entry(way).into()));
                continue;
            }

            let request = entry.request.unwrap_or_default();
            let answer = match Box::pin(self.record_for(&caller, request, way)).await {
                Ok(answer) => answer,
                Err(failure) if failure.field.as_deref() == Some("x-user") => {
                    Failure::invalid_field("user", "user is missing; these events need one").into()
                }
                Err(failure) => failure.into(),
            };
            // The sender repeats such an entry, and an undo must not come before its event.
            is_held_back = matches!(
                answer.error_kind(),
                Some(ErrorKind::Unavailable | ErrorKind::Overloaded | ErrorKind::Uncertain)
            );
            // The user's later events would overtake the buffered ones, and each would wait for the group in vain.
            if answer.is_buffered() && way != EventsWay::Buffer {
                way = EventsWay::BehindBuffered;
            }
            answers.push((place, answer));
        }
        answers
    }
}
