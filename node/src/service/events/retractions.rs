//! A retraction is an undo or an unblock. It also reaches the user's guests, slices, and records that a move left behind.

use bailiwick_node_users::{CommandOutcome, CommandTime, EventKind, UserEvent, UserRecord};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::Retractions;
use bailiwick_proto::store::{ChangeOrigin, EventRecord};
use prost::Message as _;

use super::cross_domain::error_to_failure;
use super::orders::hash_lines;
use super::{EventService, PendingEvents, RecordError};
use crate::join::join_all;
use crate::service::caller::VerifiedCaller;
use crate::service::outbox::NoticeSource;
use crate::service::user::access::LocalUser;
use crate::service::user::person::CONCURRENT_GUESTS;

pub(super) fn is_retraction(kind: EventKind) -> bool {
    matches!(kind, EventKind::Undo | EventKind::Unblock)
}

/// Returns the retractions among events, with only the fields that find their targets.
pub(super) fn list_retractions(events: &[UserEvent]) -> Vec<UserEvent> {
    let lines = hash_lines(events);
    let trim = |event: &UserEvent| UserEvent {
        order_line: lines.get(&event.id).copied().or(event.order_line),
        log_id: None,
        sale: None,
        ..event.clone()
    };
    events.iter().filter(|event| is_retraction(event.kind)).map(trim).collect()
}

impl EventService {
    /// Brings the retractions among a user's events to the person's other records, and corrects `outcome`.
    pub(super) async fn share_retractions(
        &self,
        pending: &PendingEvents,
        outcome: &mut CommandOutcome,
    ) -> Result<(), RecordError> {
        let events = list_retractions(&pending.events);
        let user = pending.user();
        let requested_at = pending.requested_at;
        let guests = self.users.list_other_ids(&user).await.map_err(|_| RecordError::NoQuorum)?;
        let own = pending.encrypted_user_id.clone().map(|name| NoticeSource {
            user: &user,
            name,
            requested_at,
        });
        let mut sources: Vec<_> = own.into_iter().collect();
        for guest in &guests {
            // The outcome would tell the account of items that it may not see.
            let record = self.users.read_record(guest)?.trim_for_account();
            let linked = guest.with_origin(ChangeOrigin::Link);
            let applied = self.apply_retractions(pending, &linked, &record, &events).await?;
            let matched = applied.undone.min(outcome.unmatched);
            outcome.unmatched -= matched;
            outcome.undone += matched;
            outcome.refunds.extend(applied.refunds);
            sources.extend(self.users.find_stored_source(guest, requested_at).await?);
        }
        for sources in sources.chunks(CONCURRENT_GUESTS) {
            let calls: Vec<_> =
                sources.iter().map(|it| self.users.pass_on_retractions(it, &events)).collect();
            join_all(calls).await.into_iter().collect::<Result<(), _>>()?;
        }
        Ok(())
    }

    /// Applies the retractions whose items a user's `record` has. The others leave no trace.
    pub(super) async fn apply_retractions(
        &self,
        pending: &PendingEvents,
        user: &LocalUser,
        record: &UserRecord,
        events: &[UserEvent],
    ) -> Result<CommandOutcome, RecordError> {
        let LocalUser { key, shard } = user;
        let is_known = |event: &&UserEvent| {
            event.undo.is_some() && record.profile.list_items().any(|item| *item == event.item)
                || record.blocked_items.iter().any(|block| block.item == event.item)
        };
        let mut events = events.to_vec();
        self.point_at_stored_ids(&mut events, record);
        let own: Vec<_> = list_retractions(&events).iter().filter(is_known).cloned().collect();
        if own.is_empty() {
            return Ok(CommandOutcome::default());
        }
        let when =
            CommandTime { requested_at: pending.requested_at, proposed_at: self.context.now() };
        let build = |_| shard.builder.record_instructions(shard.group.reader(), key, &own, when);
        let (applied, _) = self
            .propose_events_with_retry(shard, pending.timeout, build, CommandOutcome::decode)
            .await?;
        Ok(applied)
    }

    /// Applies the retractions that the user has told another home.
    pub(in crate::service) async fn receive_retractions(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
        retractions: &Retractions,
    ) -> Result<(), Failure> {
        let mut pending = self.begin_batch(caller, user.with_origin(ChangeOrigin::Outbox));
        for bytes in &retractions.events {
            let event = EventRecord::decode(bytes.as_slice())
                .ok()
                .and_then(|row| UserEvent::from_record(&row).ok());
            let event = event.filter(|event| is_retraction(event.kind));
            pending.events.push(
                event.ok_or_else(|| Failure::invalid("an event is neither undo nor unblock"))?,
            );
        }
        pending.check_kinds()?;
        let record = self.users.read_record(user)?;
        let applied =
            self.apply_retractions(&pending, &pending.user(), &record, &pending.events).await;
        let mut outcome = applied.map_err(error_to_failure)?;
        Box::pin(self.share_retractions(&pending, &mut outcome)).await.map_err(error_to_failure)?;
        self.book_revenue(&pending, &[], &outcome.refunds).await
    }
}
