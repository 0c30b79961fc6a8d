//! Lets a user store each line of an order once, whatever the ids of its events are. It reads only that user's records.

use std::collections::BTreeSet;

use bailiwick_core::ids::ItemId;
use bailiwick_proto::store::{BucketRecord, ChangeOrigin, LineOutcome};

use super::user_writer::UserWriter;
use crate::records::bucket::unpack;
use crate::records::command_batch::CommandBatch;
use crate::records::event::UserEvent;
use crate::records::outcome::{ApplyError, CommandOutcome, skip_damaged};

/// The lines that a user has stored, also those that were undone.
#[derive(Default)]
pub(super) struct UserOrders {
    lines: BTreeSet<u64>,
    /// The items of those lines. Only a request needs them, for its claims.
    items: BTreeSet<ItemId>,
}

impl UserOrders {
    /// Reads the column of lines in each bucket, if one of the new `events` has an order.
    pub(super) fn read_for_events(
        batch: &CommandBatch<'_, '_>,
        writer: &UserWriter,
        events: &[UserEvent],
    ) -> Result<Self, ApplyError> {
        let mut orders = Self::default();
        let has_order = |event: &UserEvent| event.order_line.is_some();
        if !events.iter().any(has_order) {
            return Ok(orders);
        }
        for row in writer.list_buckets(batch, 0, usize::MAX) {
            // A damaged bucket must not keep all later orders out.
            let opened =
                batch.cipher.open_record::<BucketRecord>(&writer.key, &row.key, &row.value);
            let Some(bucket) = skip_damaged(opened.map_err(ApplyError::from))? else { continue };
            orders.lines.extend(&bucket.order_lines);
            if writer.origin == ChangeOrigin::Request && !bucket.order_lines.is_empty() {
                let purchases = unpack(&bucket).into_iter().flatten().filter(has_order);
                orders.items.extend(purchases.map(|event| event.item));
            }
        }
        Ok(orders)
    }

    /// Returns whether an event is new, and tells `outcome` of its line.
    pub(super) fn admit_event(
        &mut self,
        batch: &CommandBatch<'_, '_>,
        writer: &mut UserWriter,
        event: &UserEvent,
        may_be_new: bool,
        outcome: &mut CommandOutcome,
    ) -> Result<bool, ApplyError> {
        let Some(line) = event.order_line.filter(|_| event.undo.is_none()) else {
            return Ok(may_be_new);
        };
        if may_be_new && self.lines.insert(line) {
            let is_first = self.items.insert(event.item.clone());
            outcome
                .lines
                .insert(line, if is_first { LineOutcome::First } else { LineOutcome::New });
            return Ok(true);
        }
        // If another order has taken the id, this line is stored nowhere.
        if self.lines.contains(&line) || !writer.has_order_line(batch, &event.id)? {
            outcome.lines.entry(line).or_insert(LineOutcome::Repeated);
        }
        Ok(false)
    }
}
