//! Events from before a login or a move that arrive after it. They follow their person through the outbox.
//!
//! Anna buys as a guest while her group has no quorum, and logs in before the buffer delivers. The guest's choices of that
//! time decide whether the purchase follows, and those of her account whether it is linked there. If not, it stays with
//! the guest. After a move from `us` to `in`, the same holds for the two homes, as far as the former pack reaches.

use std::time::Duration;

use bailiwick_core::ids::{DomainId, Jurisdiction, UnixMillis};
use bailiwick_core::policy::{Decision, EventPlacement, decide_with};
use bailiwick_net::{VerifiedPeer, rpc};
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::event_buffer::BufferedBatch;
use bailiwick_node_users::read::read_forwarding;
use bailiwick_node_users::{
    ChoicesInForce, CommandOutcome, CountingPolicy, DataDisposition, DataOrigin, DataSource,
    EventKind, StoredRequestFacts, UserClaim, UserEvent, UserPrivacyState,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::home_notice::Content;
use bailiwick_proto::peer::{Handover, HomeNotice, HomeNoticeAnswer, LateEvents};
use bailiwick_proto::store::outbox_record::Message;
use bailiwick_proto::store::{
    BufferedBody, ChangeOrigin, ForwardingAddress, OutboxOutcome, OutboxRecord, Sealed, UserRole,
};
use futures::FutureExt as _;
use prost::Message as _;
use tokio::time::timeout;

use super::cross_domain::error_to_failure;
use super::orders::{OrderLines, hash_lines};
use super::retractions::list_retractions;
use super::store::{StoredEvents, add_outcome};
use super::{EventSender, EventService, PendingEvents, RecordError};
use crate::service::log_decision::DecisionSubject;
use crate::service::outbox::{EVENTS_PER_NOTICE, HOPS_MAX, build_answer};
use crate::service::user::access::LocalUser;

const LATE_EVENTS_PURPOSE: &str = "late events";

/// The word of an account or a new home about late events.
#[derive(Default)]
struct LateDelivery {
    outcome: CommandOutcome,
    answer: HomeNoticeAnswer,
}

impl PendingEvents {
    fn with_events(&self, events: Vec<UserEvent>) -> Self {
        Self { events, ..self.clone() }
    }

    /// Returns the same events as a history with true times. Only a wished erasure or a reset drops those.
    fn into_transfer(self) -> Self {
        let shard = self.shard.with_origin(ChangeOrigin::Transfer);
        Self { shard, requested_at: UnixMillis(0), ..self }
    }
}

fn list_ids<'a>(events: impl IntoIterator<Item = &'a UserEvent>) -> Vec<String> {
    events.into_iter().map(|event| event.id.as_str().to_owned()).collect()
}

impl EventService {
    /// Stores the events of an app or an import, except those that belong to the user's account or new home by now. An
    /// import reads and marks the `lines` of all its users' orders at once.
    pub(super) async fn store_or_redirect(
        &self,
        pending: &PendingEvents,
        decision: &Decision,
        lines: Option<&OrderLines>,
    ) -> Result<StoredEvents, RecordError> {
        let is_home = decision.home_domain.as_ref() == Some(self.context.domain());
        if !is_home || !pending.user().has_owner() {
            return self.store_timely(pending, decision, lines).await;
        }
        if !self.has_late_event(pending)? {
            let stored = self.store_timely(pending, decision, lines).await?;
            let (outcome, log_index) = stored.total();
            if outcome.erased == 0 {
                return Ok(stored);
            }
            // A login or a move may have overtaken the command.
            let applied = pending.shard.group.wait_applied(log_index, pending.timeout).await;
            if applied.is_err() || !self.has_late_event(pending)? {
                return Ok(stored);
            }
        }
        self.store_and_follow(pending, decision, lines).boxed().await
    }

    async fn store_timely(
        &self,
        pending: &PendingEvents,
        decision: &Decision,
        lines: Option<&OrderLines>,
    ) -> Result<StoredEvents, RecordError> {
        match lines {
            Some(lines) => self.store_as_decided(pending, decision, lines).await,
            None => self.store_once(pending, decision).await,
        }
    }

    fn has_late_event(&self, pending: &PendingEvents) -> Result<bool, Failure> {
        self.users.inspect_known(&pending.user(), |known| {
            let mut events = pending.events.iter();
            events.any(|event| {
                known.check_access(pending.to_origin(event.at)).disposition == DataDisposition::Late
            })
        })
    }

    async fn store_and_follow(
        &self,
        pending: &PendingEvents,
        decision: &Decision,
        lines: Option<&OrderLines>,
    ) -> Result<StoredEvents, RecordError> {
        let user = pending.user();
        let record = self.users.read_record(&user)?;
        let hashes = hash_lines(&pending.events);
        let mut timely = Vec::new();
        let mut following = Vec::new();
        let mut unlinked = Vec::new();
        // An import is decided by the present choices and those of its file, as for all its lines.
        let mut earlier = (pending.sender == EventSender::Import).then(|| decision.clone());
        for event in &pending.events {
            let event = UserEvent { order_line: hashes.get(&event.id).copied(), ..event.clone() };
            let verdict = record.known.check_access(pending.to_origin(event.at));
            if verdict.disposition != DataDisposition::Late {
                timely.push(event);
                continue;
            }
            let then = match &earlier {
                Some(decision) => decision,
                None => earlier.insert(self.decide_again(pending, verdict.choices)?),
            };
            let is_linked = self.place_by_age(then, &event, pending.link_cutoff)
                == EventPlacement::Linked(self.context.domain().clone());
            if event.target_kind().is_instruction() || is_linked {
                following.push(event);
            } else {
                unlinked.push(event);
            }
        }
        let mut stored = StoredEvents::default();
        if !timely.is_empty() {
            stored = self.store_timely(&pending.with_events(timely), decision, lines).await?;
        }
        if let Some(then) = earlier.filter(|_| !unlinked.is_empty()) {
            let counted = pending.with_events(unlinked).into_transfer();
            add_outcome(&mut stored.counted, &self.store_once(&counted, &then).await?.total());
            stored.late_placement = Some(self.place_batch(&then, &counted.events));
        }
        if !following.is_empty() {
            self.apply_retractions(pending, &user, &record, &list_retractions(&following)).await?;
            let sent = self.send_late_events(&pending.with_events(following)).await;
            add_outcome(&mut stored.linked, &sent.map_err(|_| RecordError::NoQuorum)?);
            stored.late_placement = Some(EventPlacement::Linked(self.context.domain().clone()));
        }
        Ok(stored)
    }

    fn decide_again(
        &self,
        pending: &PendingEvents,
        choices: ChoicesInForce,
    ) -> Result<Decision, Failure> {
        let policy = self.context.require_policy(&pending.facts.home, &pending.facts.location)?;
        let facts = self.add_stored_facts(pending, pending.facts.to_request_facts(choices))?;
        Ok(decide_with(&policy, &facts))
    }

    fn is_linked_here(&self, decision: &Decision, event: &UserEvent) -> bool {
        self.place_event(decision, event) == EventPlacement::Linked(self.context.domain().clone())
    }

    /// Stores events in the outbox. Returns the records, with their log index.
    async fn queue_late_events(
        &self,
        pending: &PendingEvents,
        hops: u32,
    ) -> Result<Vec<OutboxRecord>, Failure> {
        let mut rows = Vec::new();
        for part in pending.events.chunks(EVENTS_PER_NOTICE) {
            let batch = pending.with_events(part.into()).into_batch(self.context.now());
            let body = BufferedBody { name: None, hops, ..batch.to_body() };
            let sealed = self.users.seal_for_domain(LATE_EVENTS_PURPOSE, &body)?;
            rows.push(OutboxRecord {
                row_key: pending.key.as_bytes().into(),
                has_items: true,
                message: Some(Message::LateEvents(sealed)),
                ..OutboxRecord::default()
            });
        }
        let log_index = self.users.queue_rows(&pending.shard, rows.clone()).await?;
        Ok(rows.into_iter().map(|row| OutboxRecord { log_index, ..row }).collect())
    }

    /// Queues events, and makes the first attempt within this domain. Without it, all count as accepted.
    async fn send_late_events(
        &self,
        pending: &PendingEvents,
    ) -> Result<(CommandOutcome, u64), Failure> {
        let rows = self.queue_late_events(pending, 0).await?;
        let log_index = rows.first().map_or(0, |row| row.log_index);
        if read_forwarding(pending.shard.group.reader(), &pending.key)?.is_none() {
            let attempt = timeout(pending.timeout, self.deliver_at_home(pending, 0)).await;
            if let Ok(Ok(outcome)) = attempt {
                let answers = rows.iter().map(|row| build_answer(row, OutboxOutcome::Done));
                self.users.record_answers(&pending.shard, answers.collect()).await?;
                return Ok((outcome, log_index));
            }
        }
        let accepted = u32::try_from(pending.events.len()).unwrap_or(u32::MAX);
        Ok((CommandOutcome { accepted, ..CommandOutcome::default() }, log_index))
    }

    /// Delivers a record of the outbox to the place where its user is now.
    pub(in crate::service) async fn deliver_late_events(
        &self,
        key: UserKey,
        sealed: &Sealed,
        within: Duration,
    ) -> Result<(), Failure> {
        let body: BufferedBody = self.users.open_for_domain(LATE_EVENTS_PURPOSE, sealed)?;
        let hops = body.hops;
        let user = self.users.locate_key(key).await?;
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let address = read_forwarding(user.shard.group.reader(), &key)?;
        let mut pending =
            self.resume_batch(user, BufferedBatch::from_body(key, self.context.now(), body)?);
        pending.timeout = self.context.time_limits.write_timeout;
        match address {
            _ if hops >= HOPS_MAX => {
                self.keep_unlinked(&pending, &Handover::default(), false).await
            }
            Some(address) => self.deliver_abroad(&pending, address, hops, within).await,
            None => self.deliver_at_home(&pending, hops).await.map(drop),
        }
    }

    async fn deliver_at_home(
        &self,
        pending: &PendingEvents,
        hops: u32,
    ) -> Result<CommandOutcome, Failure> {
        let users = &self.users;
        let user = pending.user();
        let known = users.read_known(&user)?;
        let receiver =
            match users.find_account(&user, users.read_links(&user).await?.account).await? {
                Some((account, _)) => account,
                // The user has moved away and back.
                None if !known.has_left() && known.role() != UserRole::Guest => user,
                None => {
                    self.keep_unlinked(pending, &Handover::default(), false).await?;
                    let accepted = u32::try_from(pending.events.len()).unwrap_or(u32::MAX);
                    return Ok(CommandOutcome { accepted, ..CommandOutcome::default() });
                }
            };
        let home = pending.facts.home.clone();
        let LateDelivery { outcome, answer } =
            self.take_late_events(&receiver, pending, home, hops).await?;
        let mut staying = pending.clone();
        staying.events.retain(|it| answer.unlinked.iter().any(|id| id == it.id.as_str()));
        self.keep_unlinked(&staying, &answer.choices.unwrap_or_default(), true).await?;
        Ok(outcome)
    }

    async fn deliver_abroad(
        &self,
        pending: &PendingEvents,
        address: ForwardingAddress,
        hops: u32,
        within: Duration,
    ) -> Result<(), Failure> {
        let domain: DomainId = address.domain.parse().map_err(Failure::broken)?;
        if self.context.policy.is_closed(&domain) {
            return self.keep_unlinked(pending, &Handover::default(), false).await;
        }
        let facts = &pending.facts;
        let policy = self.context.require_policy(&facts.home, &facts.location)?;
        let is_in_reach =
            policy.home.reach.contains(&domain) && policy.location.reach.contains(&domain);
        let mut traveling = Vec::new();
        let mut staying = Vec::new();
        for event in &pending.events {
            // An order's number means another order there.
            let bare = UserEvent { order: None, ..event.clone() };
            if is_in_reach || matches!(event.target_kind(), EventKind::Block | EventKind::Unblock) {
                traveling.push(bare);
                continue;
            }
            if event.kind == EventKind::Dislike {
                traveling.push(UserEvent { kind: EventKind::Block, value: None, ..bare });
            }
            staying.push(event.clone());
        }
        let batch = pending.with_events(traveling).into_batch(self.context.now());
        let late = LateEvents {
            address: address.sealed_key,
            home: address.home,
            batch: BufferedBody { hops, ..batch.to_body() }.encode_to_vec(),
            staying_ms: staying.iter().map(|event| event.at.0).max(),
        };
        let notice =
            HomeNotice { content: Some(Content::LateEvents(late)), ..HomeNotice::default() };
        let client = self.users.remote_domains.with_timeout(within);
        let answer = client.call_domain::<rpc::HomeNotice>(&domain, &notice).await?;
        let is_unlinked = |it: &&UserEvent| answer.unlinked.iter().any(|id| id == it.id.as_str());
        staying.extend(pending.events.iter().filter(is_unlinked).cloned());
        let choices = answer.choices.unwrap_or_default();
        self.keep_unlinked(&pending.with_events(staying), &choices, is_in_reach).await
    }

    /// Stores the events that their receiver has not linked under their own id, unless the receiver's word forbids it.
    async fn keep_unlinked(
        &self,
        pending: &PendingEvents,
        receiver: &Handover,
        is_counted: bool,
    ) -> Result<(), Failure> {
        let known = self.users.read_known(&pending.user())?;
        let known =
            known.merge(UserClaim::OtherHome(&UserPrivacyState::from_handover(receiver)?))?;
        let mut staying = pending.clone();
        if let Some(child) = &receiver.child {
            staying.facts = pending.facts.with_child_age(child)?;
        }
        staying.events.retain(|it| {
            known.check_access(pending.to_origin(it.at)).disposition != DataDisposition::Forgotten
        });
        let Some(first) = staying.events.first() else { return Ok(()) };
        let decision =
            self.decide_again(&staying, known.check_access(pending.to_origin(first.at)).choices)?;
        let mut staying = staying.into_transfer();
        let stored = if is_counted {
            staying.events.retain(|event| self.is_linked_here(&decision, event));
            self.store_linked(&staying, &staying.events, CountingPolicy::Uncounted).await.map(drop)
        } else {
            self.store_once(&staying, &decision).await.map(drop)
        };
        stored.map_err(error_to_failure)
    }

    /// Stores the late events that a former home sends to a forwarding address.
    pub(in crate::service) async fn receive_late_events(
        &self,
        from: &VerifiedPeer,
        late: LateEvents,
    ) -> Result<HomeNoticeAnswer, Failure> {
        let unreadable = || Failure::invalid("the late events can't be read");
        let body = BufferedBody::decode(late.batch.as_slice()).map_err(|_| unreadable())?;
        let hops = body.hops;
        let Some(user) = self.users.locate_address(&late.address).await? else {
            let unlinked = body.events.into_iter().map(|event| event.id).collect();
            return Ok(HomeNoticeAnswer { unlinked, choices: None });
        };
        let here = self.context.domain();
        let named = late.home.and_then(|home| home.parse().ok());
        let home = named.filter(|home| self.users.find_owner(home) == *here);
        let home = home.or_else(|| self.context.policy.list_homes(here, self.context.now()).pop());
        let batch = BufferedBatch::from_body(user.key, self.context.now(), body)?;
        let mut pending = self.resume_batch(user.clone(), batch);
        pending.timeout = self.context.time_limits.write_timeout;
        let LateDelivery { answer, .. } =
            self.take_late_events(&user, &pending, home.ok_or_else(unreadable)?, hops).await?;
        // An erasure must reach what stays with the sender.
        let known = self.users.read_known(&user)?;
        let staying = late
            .staying_ms
            .map(|ms| DataOrigin { at: UnixMillis(ms), source: DataSource::Transfer });
        if !answer.unlinked.is_empty()
            || staying.is_some_and(|datum| {
                known.check_access(datum).disposition != DataDisposition::Forgotten
            })
        {
            self.users.record_slice(&user, from.domain(), None).await?;
        }
        Ok(answer)
    }

    /// Stores late events under an account or at a new home. `home` counts if that has no facts yet.
    async fn take_late_events(
        &self,
        receiver: &LocalUser,
        sent: &PendingEvents,
        home: Jurisdiction,
        hops: u32,
    ) -> Result<LateDelivery, Failure> {
        let stored = self.users.read_known(receiver)?;
        let stated = StoredRequestFacts { location: home.clone(), home, ..sent.facts.clone() };
        let known = stored.merge(UserClaim::RestrictOnly(&stated))?;
        let facts = known.facts().unwrap_or(&stated);
        let mut pending = PendingEvents {
            key: receiver.key,
            shard: receiver.shard.clone(),
            events: Vec::new(),
            encrypted_user_id: None,
            facts: StoredRequestFacts { location: facts.home.clone(), ..facts.clone() },
            may_be_guest: false,
            issued_at_max: None,
            ..sent.clone()
        };
        let mut delivery = LateDelivery::default();
        let child = facts.to_child_age();
        delivery.answer.choices =
            Some(Handover { child, ..known.to_handover(known.has_records()) });
        let mut onward = Vec::new();
        for event in sent.events.iter().cloned() {
            match known
                .check_access(DataOrigin { at: event.at, source: DataSource::Transfer })
                .disposition
            {
                DataDisposition::Forgotten => delivery.outcome.erased += 1,
                DataDisposition::Late if receiver.has_owner() => onward.push(event),
                _ => pending.events.push(event),
            }
        }
        if !onward.is_empty() {
            delivery.outcome.accepted += u32::try_from(onward.len()).unwrap_or(u32::MAX);
            self.queue_late_events(&pending.with_events(onward), hops + 1).await?;
        }
        if pending.events.is_empty() {
            return Ok(delivery);
        }
        let home = &pending.facts.home;
        let request_facts = pending
            .facts
            .to_request_facts(known.check_access(DataOrigin::from_request(None)).choices);
        let decision = decide_with(&*self.context.require_policy(home, home)?, &request_facts);
        let logged =
            DecisionSubject { operation: "events", user: Some(receiver), home, location: home };
        self.users.log_user_decision(logged, &request_facts, &decision)?;
        delivery.answer.unlinked = list_ids(pending.events.iter().filter(|event| {
            !event.target_kind().is_instruction() && !self.is_linked_here(&decision, event)
        }));
        // A restore to an earlier time undoes an import, but keeps a transfer.
        let pending = if pending.sender == EventSender::Import {
            PendingEvents { shard: pending.shard.with_origin(ChangeOrigin::Import), ..pending }
        } else {
            pending.into_transfer()
        };
        let stored = self.store_once(&pending, &decision).await;
        let mut total = stored.map_err(error_to_failure)?.total();
        add_outcome(&mut total, &(delivery.outcome, 0));
        Ok(LateDelivery { outcome: total.0, answer: delivery.answer })
    }
}
