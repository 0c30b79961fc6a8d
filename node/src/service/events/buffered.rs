//! Events whose group lacks a quorum. They wait in the buffer, and are decided again when they are delivered.

use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::pinned::Pinned;
use bailiwick_core::policy::{Decision, EventPlacement, HomeStatus, RequestFacts, decide_with};
use bailiwick_node_cluster::replication::GroupError;
use bailiwick_node_users::event_buffer::{BufferedBatch, DeliveryOutcome, SenderReach};
use bailiwick_node_users::{ChoicesInForce, CommandOutcome, UserPrivacyState};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1;
use bailiwick_proto::validate::CheckedEvent;

use super::{EventSender, EventService, IngestContext, PendingEvents, RecordError, build_response};
use crate::service::caller::VerifiedCaller;
use crate::service::user::access::LocalUser;

impl PendingEvents {
    pub(super) fn into_batch(self, received_at: UnixMillis) -> BufferedBatch {
        BufferedBatch {
            sender_reach: SenderReach::default(),
            user_key: self.key,
            received_at,
            requested_at: self.requested_at,
            issued_at_max: self.issued_at_max,
            is_from_backend: self.sender != EventSender::Browser,
            name: self.encrypted_user_id,
            request_facts: self.facts,
            events: self.events,
        }
    }
}

impl EventService {
    pub(super) fn resume_batch(&self, user: LocalUser, batch: BufferedBatch) -> PendingEvents {
        PendingEvents {
            key: user.key,
            shard: user.shard,
            events: batch.events,
            sender: if batch.is_from_backend { EventSender::Backend } else { EventSender::Browser },
            may_be_guest: !batch.is_from_backend,
            encrypted_user_id: batch.name,
            facts: batch.request_facts,
            requested_at: batch.requested_at,
            issued_at_max: batch.issued_at_max,
            is_buffered: true,
            link_cutoff: None,
            timeout: self.context.time_limits.events_timeout,
        }
    }

    /// Buffers sealed events until their group has a quorum again. They are linked only if the choices of both
    /// moments allow it. Here, events are dropped only if no consent at all would allow them.
    pub(super) async fn buffer_events(
        &self,
        ctx: IngestContext<'_>,
        mut pending: PendingEvents,
        facts: RequestFacts,
    ) -> Result<v1::RecordEventsResponse, Failure> {
        let IngestContext { caller, policy, .. } = ctx;

        // Home keeps a traveler's events too, which would otherwise have to wait at their location.
        let home_status =
            if self.is_home(policy) { HomeStatus::Reachable } else { HomeStatus::Unreachable };
        let most = decide_with(policy, &RequestFacts { home_status, ..facts }.most_permissive());
        pending.events.retain(|event| {
            self.place_event(&most, event) != EventPlacement::None
                || event.kind.is_instruction() && self.is_home(policy)
        });
        if pending.events.is_empty() {
            return Ok(build_response(&EventPlacement::None, &CommandOutcome::default(), None));
        }
        if self.is_bound_abroad(&most, &pending) {
            return Err(Failure::new(
                ErrorKind::Unavailable,
                "the group of this person lacks a quorum",
            ));
        }
        self.store_in_buffer(caller, pending).await
    }

    /// Buffers all events of a user whose home is here by the last known packs. This node lacks the lease or the records
    /// for a decision, so all other users get `failure`.
    pub(super) async fn buffer_undecided(
        &self,
        caller: &VerifiedCaller,
        events: Vec<CheckedEvent>,
        failure: Failure,
    ) -> Result<v1::RecordEventsResponse, Failure> {
        let token = caller.require_token()?;
        let policy = self.context.policy.resolve_last_known(
            &token.home,
            &caller.location,
            self.context.now(),
        );
        if !self.is_home(&policy) {
            return Err(failure);
        }
        let key = self.users.derive_key(token);
        let mut user = LocalUser { key, shard: self.users.shards.shard_of(&key) };
        // A sender who may not speak for the user learns that now, if this node can tell.
        if user.shard.group.replica().is_some() {
            match self.users.locate_user(caller).await {
                Err(failure) if failure.kind == ErrorKind::Unavailable => {}
                located => user = located?,
            }
        }
        let pending = self.prepare_events(caller, user, events)?;
        let facts = pending.facts.to_request_facts(ChoicesInForce::default());
        if self.is_bound_abroad(&decide_with(&policy, &facts.most_permissive()), &pending) {
            return Err(failure);
        }
        self.store_in_buffer(caller, pending).await
    }

    fn is_bound_abroad(&self, decision: &Decision, pending: &PendingEvents) -> bool {
        match self.place_batch(decision, &pending.events) {
            EventPlacement::Buffer(domain) | EventPlacement::Linked(domain) => {
                domain != *self.context.domain()
            }
            EventPlacement::Aggregate | EventPlacement::None => false,
        }
    }

    async fn store_in_buffer(
        &self,
        caller: &VerifiedCaller,
        pending: PendingEvents,
    ) -> Result<v1::RecordEventsResponse, Failure> {
        let token = caller.require_token()?;
        let homes = token.homes.as_deref().filter(|_| token.names_only_some_users());
        let sender_reach = SenderReach {
            is_for_resident: self.users.find_own_key(token).is_some(),
            homes: homes.unwrap_or_default().to_vec(),
        };
        let cipher = Arc::clone(&pending.shard.cipher);
        let batch = BufferedBatch { sender_reach, ..pending.into_batch(self.clock_monitor.now()?) };
        let buffer = Arc::clone(&self.buffer);
        let accepted = u32::try_from(batch.events.len()).unwrap_or(u32::MAX);
        let put = self.offload.call(move || buffer.store_batch(&cipher, &batch)).await;
        put.map_err(Failure::broken)??;
        Ok(v1::RecordEventsResponse {
            accepted,
            stored: EventPlacement::Buffer(self.context.domain().clone()).to_string(),
            ..v1::RecordEventsResponse::default()
        })
    }

    /// Delivers the buffered events of all groups that have a quorum again. A leader whose clock is wrong takes no
    /// events, so this node first hands over the groups that it leads with a wrong clock.
    pub async fn flush_buffer(&self) {
        if self.clock_monitor.check_clock().is_err() {
            for group in self.users.shards.groups.users_groups() {
                group.yield_leadership(&self.clock_monitor).await;
            }
        }
        // With a wrong time, the buffer would drop batches as too old.
        let Ok(now) = self.clock_monitor.now() else { return };
        let cipher_of = |group: &bailiwick_core::ids::GroupId| {
            self.users.shards.find(group).map(|shard| shard.cipher)
        };
        if self.buffer.usage().batches == 0 {
            return;
        }
        let flushed = self.buffer.flush_batches(now, cipher_of, |batch| {
            Box::pin(async { self.deliver_batch(batch).await.unwrap_or(DeliveryOutcome::Deferred) })
        });
        match flushed.await {
            Ok(flushed) if flushed.is_unchanged() => {}
            Ok(flushed) => tracing::info!(?flushed, "delivered buffered events"),
            Err(error) => tracing::warn!(%error, "buffered events were not delivered yet"),
        }
    }

    /// Decides again with the current consent, then stores or drops the batch.
    async fn deliver_batch(
        &self,
        batch: Pinned<BufferedBatch>,
    ) -> Result<DeliveryOutcome, GroupError> {
        let Ok(batch) = batch.into_local(&self.context.local_domain) else {
            return Ok(DeliveryOutcome::Deferred);
        };
        let shard = self.users.shards.shard_of(&batch.user_key);
        shard.group.read_barrier(self.context.time_limits.read_timeout).await?;
        let user = LocalUser { key: batch.user_key, shard };
        let home = &batch.request_facts.home;
        if self.users.find_owner(home) == *self.context.domain()
            && self.users.separate_owners(&user, Some(home)).await.is_err()
        {
            return Ok(DeliveryOutcome::Undecided);
        }
        let sender_reach = batch.sender_reach.clone();
        let pending = self.resume_batch(user, batch);
        let (Ok(facts), Ok(())) =
            (self.current_request_facts(&pending), self.context.require_policy_lease())
        else {
            return Ok(DeliveryOutcome::Deferred);
        };
        if !self.is_within_reach(&pending.user(), &sender_reach) {
            return Ok(DeliveryOutcome::Dropped);
        }
        let policy = self.context.require_policy(&pending.facts.home, &pending.facts.location);
        let (Ok(policy), Ok(())) = (policy, pending.check_kinds()) else {
            return Ok(DeliveryOutcome::Undecided);
        };
        let decision = decide_with(&policy, &facts);
        Ok(
            match self
                .store_or_redirect(&pending, &decision, None)
                .await
                .map(|stored| stored.total())
            {
                Ok((_, 0)) => DeliveryOutcome::Dropped,
                Ok(_) => DeliveryOutcome::Delivered,
                // The events themselves are invalid, so a retry can't help. Waiting would only delay the other events.
                Err(RecordError::Failed(failure)) if failure.kind == ErrorKind::Invalid => {
                    DeliveryOutcome::Dropped
                }
                Err(_) => DeliveryOutcome::Deferred,
            },
        )
    }

    fn is_within_reach(&self, user: &LocalUser, reach: &SenderReach) -> bool {
        let known = self.users.read_known(user).ok().filter(UserPrivacyState::has_records);
        let Some(stored) = known.as_ref().and_then(UserPrivacyState::facts) else { return true };
        let is_visitor = self.users.remote_home(&stored.home).is_some();
        let is_named =
            reach.homes.is_empty() || reach.homes.iter().any(|place| stored.home.is_within(place));
        is_named && !(reach.is_for_resident && is_visitor)
    }

    fn current_request_facts(&self, pending: &PendingEvents) -> Result<RequestFacts, Failure> {
        let known = self.users.read_known(&pending.user())?;
        let choices = known.check_access(pending.to_origin(UnixMillis(i64::MAX))).choices;
        self.add_stored_facts(pending, pending.facts.to_request_facts(choices))
    }
}
