//! Lets a user store each line of an order once, whatever the ids of its events are. It reads only that user's rows.

use std::collections::BTreeSet;

use bailiwick_core::ids::{EventId, ItemId};
use bailiwick_proto::store::LineOutcome;

use super::user_writer::UserWriter;
use crate::rows::command_batch::CommandBatch;
use crate::rows::event::UserEvent;
use crate::rows::outcome::{ApplyError, CommandOutcome, skip_damaged};

/// The lines that a user has stored, also those that were undone.
#[derive(Default)]
pub(super) struct UserOrders {
    lines: BTreeSet<u64>,
    ids: BTreeSet<EventId>,
    items: BTreeSet<ItemId>,
}

impl UserOrders {
    /// Reads all events of the user, if one of the new `events` has an order.
    pub(super) fn from_rows(
        batch: &CommandBatch<'_, '_>,
        writer: &mut UserWriter,
        events: &[UserEvent],
    ) -> Result<Self, ApplyError> {
        let mut orders = Self::default();
        let has_order = |event: &UserEvent| event.order_line.is_some();
        if events.iter().any(has_order) {
            // A damaged bucket must not keep all later orders out.
            for event in skip_damaged(writer.select_events(batch, has_order))?.unwrap_or_default() {
                orders.lines.extend(event.order_line);
                orders.ids.insert(event.id);
                orders.items.insert(event.item);
            }
        }
        Ok(orders)
    }

    /// Returns whether an event is new, and tells `outcome` of its line.
    pub(super) fn admit_event(
        &mut self,
        event: &UserEvent,
        may_be_new: bool,
        outcome: &mut CommandOutcome,
    ) -> bool {
        let Some(line) = event.order_line.filter(|_| event.undo.is_none()) else {
            return may_be_new;
        };
        if may_be_new && self.lines.insert(line) {
            self.ids.insert(event.id.clone());
            let is_first = self.items.insert(event.item.clone());
            outcome
                .lines
                .insert(line, if is_first { LineOutcome::First } else { LineOutcome::New });
            return true;
        }
        // If another order has taken the id, this line is stored nowhere.
        if self.lines.contains(&line) || !self.ids.contains(&event.id) {
            outcome.lines.entry(line).or_insert(LineOutcome::Repeated);
        }
        false
    }
}
