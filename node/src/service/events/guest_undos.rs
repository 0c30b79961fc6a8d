//! An account's undo also takes back what has stayed with its guests.

use bailiwick_node_users::{CommandOutcome, CommandTime, UserEvent};
use bailiwick_proto::store::ChangeOrigin;

use super::orders::hash_lines;
use super::{EventService, PendingEvents, RecordError};

impl EventService {
    /// Applies the undos among an account's events to each guest that has their items, and corrects `outcome`.
    pub(super) async fn undo_for_guests(
        &self,
        pending: &PendingEvents,
        outcome: &mut CommandOutcome,
    ) -> Result<(), RecordError> {
        let undos = Vec::from_iter(pending.events.iter().filter(|event| event.undo.is_some()));
        if undos.is_empty() {
            return Ok(());
        }
        let lines = hash_lines(&pending.events);
        let with_line = |undo: &UserEvent| UserEvent {
            order_line: lines.get(&undo.id).copied(),
            ..undo.clone()
        };
        let guests = Box::pin(self.users.list_guests(&pending.user())).await;
        for guest in guests.map_err(|_| RecordError::NoQuorum)? {
            let shard = guest.shard.with_origin(ChangeOrigin::Link);
            let record = shard.read_user(&guest.key)?;
            let profile = &self.context.open_local(&record)?.profile;
            let is_known = |undo: &&UserEvent| {
                let entries =
                    profile.explicit.iter().chain(&profile.behavior).map(|entry| &entry.item);
                entries.chain(&profile.older_items).any(|item| *item == undo.item)
            };
            let own = Vec::from_iter(undos.iter().copied().filter(is_known).map(with_line));
            if own.is_empty() {
                continue;
            }
            let when = CommandTime { asked_at: pending.asked_at, proposed_at: self.context.now() };
            let build =
                |_| shard.builder.record_instructions(shard.group.reader(), &guest.key, &own, when);
            let (applied, _) = self
                .propose_events_with_retry(&shard, pending.timeout, build, CommandOutcome::decode)
                .await?;
            let matched = applied.undone.min(outcome.unmatched);
            outcome.unmatched -= matched;
            outcome.undone += matched;
            outcome.refunds.extend(applied.refunds);
        }
        Ok(())
    }
}
