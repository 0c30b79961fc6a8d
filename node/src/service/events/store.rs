//! Turns events into the commands that a decision allows, and proposes them.

use std::pin::pin;
use std::time::Duration;

use bailiwick_base::injected_bug;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::ItemId;
use bailiwick_core::pinned::Pinned;
use bailiwick_core::policy::{Decision, EventPlacement, Signal};
use bailiwick_node_users::{
    CommandBuildError, CommandOutcome, CommandRefusal, CommandTime, CountingPolicy,
    DataDisposition, EventKind, UserEvent, decode_anonymous_outcome, retry_time,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{LineOutcome, LineState, MarkedLine};
use bailiwick_raft::types::LogVersion;
use bytes::Bytes;
use futures::future::poll_immediate;
use tokio::time::timeout;

use super::orders::OrderLines;
use super::retractions::is_retraction;
use super::sorting::{PlannedMark, SortedEvents};
use super::{EventService, PendingEvents, RecordError};
use crate::service::UserShard;
use crate::service::user::access::{BUILD_ATTEMPTS_MAX, lacks_quorum};

/// The outcomes of one user's events, each with the log index of its last command.
#[derive(Default)]
pub(super) struct StoredEvents {
    pub(super) linked: (CommandOutcome, u64),
    pub(super) counted: (CommandOutcome, u64),
    /// True if there were instructions, and this is not the user's home or the group is not upgraded yet.
    pub(super) has_lost_instructions: bool,
    /// The place of the events that follow a login or a move.
    pub(super) late_placement: Option<EventPlacement>,
    /// The lines of orders that are to be marked.
    pub(super) lines: Vec<MarkedLine>,
    /// The new purchases that count, with and without a link.
    pub(super) linked_purchases: Vec<UserEvent>,
    pub(super) counted_purchases: Vec<UserEvent>,
}

impl StoredEvents {
    pub(super) fn total(&self) -> (CommandOutcome, u64) {
        let mut total = self.linked.clone();
        add_outcome(&mut total, &self.counted);
        total
    }

    /// Returns the effect on the line of a purchase, if its group has that line.
    pub(super) fn find_line(&self, event: &UserEvent) -> Option<LineOutcome> {
        self.find_hash(event.order_line?)
    }

    fn find_hash(&self, line: u64) -> Option<LineOutcome> {
        self.linked.0.lines.get(&line).or(self.counted.0.lines.get(&line)).copied()
    }

    /// Keeps the marks of the lines that are stored. Before log version 14, a group does not name those that it drops.
    fn keep_marks(&mut self, planned: Vec<PlannedMark>) {
        let is_whole = self.linked.0.erased == 0 && self.counted.0.erased == 0;
        for PlannedMark { mark, awaited_line } in planned {
            if awaited_line.map_or(is_whole, |line| self.find_hash(line).is_some()) {
                self.lines.push(mark);
            }
        }
    }
}

impl EventService {
    /// Returns the place of one event. It depends on the event's kind, and on whether its item is sensitive. An undo goes
    /// where the events went that it takes back.
    pub(in crate::service) fn place_event(
        &self,
        decision: &Decision,
        event: &UserEvent,
    ) -> EventPlacement {
        self.place_item(decision, &event.item, event.target_kind())
    }

    /// Returns the place of an event of this kind, or of the entry that it makes in a profile.
    pub(in crate::service) fn place_item(
        &self,
        decision: &Decision,
        item: &ItemId,
        kind: EventKind,
    ) -> EventPlacement {
        let sensitive = self.catalog.view().is_sensitive_id(item).then_some(Signal::Sensitive);
        decision.place_event(sensitive.into_iter().chain([kind.required_signal()]).collect())
    }

    /// Returns the place of the event of which the most is kept. An instruction never leads away from home.
    pub(super) fn place_batch(&self, decision: &Decision, events: &[UserEvent]) -> EventPlacement {
        let here = self.context.domain();
        let ranked = events.iter().map(|event| {
            let stays = event.kind.is_instruction() && decision.home_domain.as_ref() == Some(here);
            match self.place_event(decision, event) {
                EventPlacement::Linked(domain) | EventPlacement::Buffer(domain)
                    if stays && domain != *here =>
                {
                    EventPlacement::None
                }
                placement => placement,
            }
        });
        ranked.max().unwrap_or(EventPlacement::None)
    }

    fn choose_counting(&self, pending: &PendingEvents, decision: &Decision) -> CountingPolicy {
        if self.context.policy.can_count(&pending.facts.home, self.context.now()) {
            CountingPolicy::from_decision(decision)
        } else {
            CountingPolicy::Uncounted
        }
    }

    /// Links or counts events, as far as the decision allows that here. Home keeps instructions in any case.
    pub(super) async fn store_as_decided(
        &self,
        pending: &PendingEvents,
        decision: &Decision,
        lines: &OrderLines,
    ) -> Result<StoredEvents, RecordError> {
        let counting = self.choose_counting(pending, decision);
        let here = self.context.domain();
        let SortedEvents {
            linked,
            linked_late,
            instructions,
            counted,
            confirmed,
            unconfirmed,
            repeats,
            lines: planned,
        } = self.sort_events(pending, decision, lines)?;
        let mut stored = StoredEvents::default();
        let has_links = !linked.is_empty() || !linked_late.is_empty();
        if has_links {
            let user = pending.user();
            finish_in_time(pending, self.users.share_age(&user, &pending.facts)).await?;
        }
        stored.linked = self.store_linked(pending, &linked_late, CountingPolicy::Uncounted).await?;
        add_outcome(&mut stored.linked, &self.store_linked(pending, &linked, counting).await?);
        if !instructions.is_empty() {
            let is_upgraded =
                pending.shard.group.require_log_version(LogVersion::INSTRUCTIONS).is_ok();
            if is_upgraded && decision.home_domain.as_ref() == Some(here) {
                add_outcome(
                    &mut stored.linked,
                    &self.store_instructions(pending, &instructions).await?,
                )
            } else {
                stored.has_lost_instructions = true
            }
        }
        if decision.home_domain.as_ref() == Some(here) {
            self.share_blocks(pending, &pending.events).await?;
        }
        if pending.events.iter().any(|event| is_retraction(event.kind)) {
            Box::pin(self.share_retractions(pending, &mut stored.linked.0)).await?;
        }
        if !has_links && decision.home_domain.as_ref() == Some(here) {
            let user = pending.user();
            let is_stored = stored.linked.0.accepted > 0;
            let noted =
                self.users.note_facts(&user, &pending.facts, pending.requested_at, is_stored);
            finish_in_time(pending, noted).await?;
        }
        let is_counted = counting == CountingPolicy::Counted;
        // The report stays in this domain, so it has the revenue of a visitor who is in no count.
        let is_reported = CountingPolicy::from_decision(decision) == CountingPolicy::Counted;
        // No login can take an aggregate event back. So the guests of one person could lift an item over its floor.
        let (withheld, unconfirmed) =
            unconfirmed.into_iter().partition(|event| event.is_sensitive && pending.may_be_guest);
        for (events, policy) in [
            (confirmed, CountingPolicy::Confirming),
            (counted, CountingPolicy::Counted),
            (unconfirmed, CountingPolicy::Unconfirmed),
            (withheld, CountingPolicy::Uncounted),
        ] {
            let policy = if is_counted { policy } else { counting };
            let part = self.store_aggregate(pending, &events, policy).await?;
            add_outcome(&mut stored.counted, &part);
            stored.counted_purchases.extend(
                events.into_iter().filter(|event| is_reported && is_new_purchase(event, &part.0)),
            );
        }
        stored.counted.0.duplicates += repeats;
        let linked = linked_late.into_iter().chain(linked);
        stored.linked_purchases = linked
            .filter(|event| is_reported && is_new_purchase(event, &stored.linked.0))
            .collect();
        stored.keep_marks(planned);
        self.report_revenue(pending, &stored, lines).await;
        Ok(stored)
    }

    /// Counts an imported order without a customer. `pending.link_cutoff` must keep its events from being linked.
    pub(super) async fn store_unowned_order(
        &self,
        pending: &PendingEvents,
        decision: &Decision,
        lines: &OrderLines,
    ) -> Result<StoredEvents, RecordError> {
        let is_counted = self.choose_counting(pending, decision) == CountingPolicy::Counted;
        let SortedEvents { counted, confirmed, repeats, lines, .. } =
            self.sort_events(pending, decision, lines)?;
        let mut stored = StoredEvents::default();
        for (events, policy) in
            [(confirmed, CountingPolicy::ConfirmingWeight), (counted, CountingPolicy::WeightOnly)]
        {
            let policy = if is_counted { policy } else { CountingPolicy::Uncounted };
            add_outcome(
                &mut stored.counted,
                &self.store_aggregate(pending, &events, policy).await?,
            );
        }
        stored.counted.0.duplicates += repeats;
        stored.keep_marks(lines);
        Ok(stored)
    }

    /// The events are safe by now, so a failure only costs the report some revenue.
    async fn report_revenue(
        &self,
        pending: &PendingEvents,
        stored: &StoredEvents,
        lines: &OrderLines,
    ) {
        let purchases = stored.linked_purchases.iter().chain(&stored.counted_purchases);
        // A purchase that is linked late was booked when the shop first stated it.
        let purchases = purchases
            .filter(|it| lines.get(&it.id).is_none_or(|line| line.state() != LineState::Counted));
        let booked =
            purchases.filter(|it| it.sale.as_ref().is_some_and(|it| it.booked_day.is_some()));
        let booked: Vec<_> = booked.map(UserEvent::to_record).collect();
        if let Err(failure) = self.book_revenue(pending, &booked, &stored.linked.0.refunds).await {
            tracing::warn!(%failure, "failed to count revenue");
        }
    }

    /// Brings the blocks among these events to the other spellings of the user's id.
    pub(super) async fn share_blocks(
        &self,
        pending: &PendingEvents,
        events: &[UserEvent],
    ) -> Result<(), RecordError> {
        if !events.iter().any(|event| event.kind.is_instruction()) {
            return Ok(());
        }
        let user = pending.user();
        let when =
            CommandTime { requested_at: pending.requested_at, proposed_at: self.context.now() };
        finish_in_time(pending, Box::pin(self.users.share_blocks(&user, events, when))).await
    }

    /// Returns whether all events are from before the user's erasure or reset. They must then leave no trace of the user.
    pub(super) fn are_all_forgotten(&self, pending: &PendingEvents) -> Result<bool, Failure> {
        let is_possible = self.users.inspect_known(&pending.user(), |known| {
            let is_late = |event: &UserEvent| {
                known.check_access(pending.to_origin(event.at)).disposition == DataDisposition::Late
            };
            known.to_reset_notice().is_some() && !pending.events.iter().any(is_late)
        })?;
        if !is_possible {
            return Ok(false);
        }
        let UserShard { builder, group, .. } = &pending.shard;
        let when =
            CommandTime { requested_at: pending.requested_at, proposed_at: self.context.now() };
        Ok(builder.are_events_past(group.reader(), &pending.key, &pending.events, when)?)
    }

    pub(super) async fn store_instructions(
        &self,
        pending: &PendingEvents,
        events: &[UserEvent],
    ) -> Result<(CommandOutcome, u64), RecordError> {
        let shard = &pending.shard;
        let build = |_| {
            let when =
                CommandTime { requested_at: pending.requested_at, proposed_at: self.context.now() };
            shard.builder.record_instructions(shard.group.reader(), &pending.key, events, when)
        };
        self.propose_events_with_retry(shard, pending.timeout, build, CommandOutcome::decode).await
    }

    /// Divides events into the commands that store them. Before this replica of the catalog is confirmed, it may lack
    /// items, so all items count as known.
    fn divide_events(
        &self,
        events: &[UserEvent],
        counting: CountingPolicy,
    ) -> Vec<(CountingPolicy, Vec<UserEvent>)> {
        let is_confirmed =
            self.catalog_service.group.as_ref().is_some_and(|group| group.staleness().is_some())
                || self.context.policy.leases.is_alone();
        let catalog = self.catalog.view();
        counting.divide_events(events, |item| !is_confirmed || catalog.find_index(item).is_some())
    }

    pub(super) async fn store_linked(
        &self,
        pending: &PendingEvents,
        events: &[UserEvent],
        counting: CountingPolicy,
    ) -> Result<(CommandOutcome, u64), RecordError> {
        let shard = &pending.shard;
        let mut stored = (CommandOutcome::default(), 0);
        let facts = pending.facts.for_log_version(shard.group.reader().log_version());
        for (counting, events) in self.divide_events(events, counting) {
            let build = |_| {
                shard.builder.record_linked_events(
                    shard.group.reader(),
                    &pending.key,
                    &events,
                    Some(&facts),
                    counting,
                    CommandTime {
                        requested_at: pending.requested_at,
                        proposed_at: self.context.now(),
                    },
                )
            };
            let part = self
                .propose_events_with_retry(shard, pending.timeout, build, CommandOutcome::decode)
                .await?;
            add_outcome(&mut stored, &part);
        }
        Ok(stored)
    }

    async fn store_aggregate(
        &self,
        pending: &PendingEvents,
        events: &[UserEvent],
        counting: CountingPolicy,
    ) -> Result<(CommandOutcome, u64), RecordError> {
        let shard = &pending.shard;
        let mut stored = (CommandOutcome::default(), 0);
        for (counting, events) in self.divide_events(events, counting) {
            let now = self.clock_monitor.now()?;
            let build = |attempt| {
                shard.builder.record_anonymous_events(
                    shard.group.reader(),
                    &pending.key,
                    &events,
                    counting,
                    CommandTime {
                        requested_at: pending.requested_at,
                        proposed_at: retry_time(now, attempt),
                    },
                )
            };
            let part = self
                .propose_events_with_retry(shard, pending.timeout, build, decode_anonymous_outcome)
                .await?;
            add_outcome(&mut stored, &part);
        }
        let applied = &mut stored.0;
        // The commands were built without the events from before the user's erasure. They are the difference.
        let sent = u32::try_from(events.len()).unwrap_or(u32::MAX);
        applied.erased = sent.saturating_sub(applied.accepted.saturating_add(applied.duplicates));
        Ok(stored)
    }

    /// Proposes the command that `build` returns for each attempt. The command is stale if another command opened the
    /// day before it, if the day has ended, or if the user was erased. This replica then catches up, and the command is
    /// built again.
    pub(super) async fn propose_events_with_retry(
        &self,
        shard: &UserShard,
        within: Duration,
        build: impl Fn(usize) -> Result<Pinned<Bytes>, CommandBuildError>,
        decode: fn(&[u8]) -> Result<CommandOutcome, CommandRefusal>,
    ) -> Result<(CommandOutcome, u64), RecordError> {
        for attempt in 0..BUILD_ATTEMPTS_MAX {
            let command = shard.group.read(|_| build(attempt)).await?;
            match self.propose_events(shard, within, &command, decode).await {
                Err(RecordError::Failed(failure)) if failure.kind == ErrorKind::Stale => {
                    let caught_up =
                        shard.group.read_barrier(self.context.time_limits.read_timeout).await;
                    caught_up.map_err(Failure::from)?;
                }
                other => return other,
            }
        }
        Err(Failure::new(ErrorKind::Overloaded, "the day's counters are contended").into())
    }

    async fn propose_events(
        &self,
        shard: &UserShard,
        within: Duration,
        command: &Pinned<Bytes>,
        decode: fn(&[u8]) -> Result<CommandOutcome, CommandRefusal>,
    ) -> Result<(CommandOutcome, u64), RecordError> {
        let command = self.context.open_local(command)?.clone();
        let mut proposing = pin!(shard.propose_events(command, within));
        if injected_bug!(AcknowledgeEarly) {
            let _ = poll_immediate(&mut proposing).await;
            return Ok((CommandOutcome { accepted: 1, ..CommandOutcome::default() }, 0));
        }
        match proposing.await {
            Ok(committed) => {
                let applied = decode(&committed.outcome).map_err(Failure::from)?;
                Ok((applied, committed.log_index))
            }
            // A leader whose clock is wrong is unavailable, too.
            Err(error) if lacks_quorum(&error) || error.kind() == ErrorKind::Unavailable => {
                Err(RecordError::NoQuorum)
            }
            Err(error) => Err(Failure::from(error).into()),
        }
    }
}

/// Of a purchase without an order, a group tells only whether its command had something new.
fn is_new_purchase(event: &UserEvent, outcome: &CommandOutcome) -> bool {
    let is_new = match event.order_line {
        Some(line) => outcome.lines.get(&line).is_some_and(|it| *it != LineOutcome::Repeated),
        None => outcome.accepted > 0 && outcome.erased == 0,
    };
    is_new && event.kind == EventKind::Purchase
}

/// Runs a write that the events depend on. If it fails, they may wait in the buffer.
async fn finish_in_time(
    pending: &PendingEvents,
    write: impl Future<Output = Result<(), Failure>>,
) -> Result<(), RecordError> {
    match timeout(pending.timeout, write).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(failure)) if failure.kind == ErrorKind::Broken => Err(failure.into()),
        _ => Err(RecordError::NoQuorum),
    }
}

pub(super) fn add_outcome(total: &mut (CommandOutcome, u64), part: &(CommandOutcome, u64)) {
    total.0.accepted = total.0.accepted.saturating_add(part.0.accepted);
    total.0.duplicates = total.0.duplicates.saturating_add(part.0.duplicates);
    total.0.erased = total.0.erased.saturating_add(part.0.erased);
    total.0.undone = total.0.undone.saturating_add(part.0.undone);
    total.0.unmatched = total.0.unmatched.saturating_add(part.0.unmatched);
    total.0.refunds.extend_from_slice(&part.0.refunds);
    total.0.lines.extend(&part.0.lines);
    total.1 = total.1.max(part.1);
}
