//! Finds the id under which a renamed item has been stored. A repeated order, a refund or an unblock then meets the event
//! that it is about, although it names another id of the item.

use bailiwick_node_users::{UserEvent, UserRecord};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::LineState;

use super::retractions::is_retraction;
use super::{EventService, PendingEvents};

impl EventService {
    /// Gives each line of one user's orders the id under which the shop has reported it before.
    pub(super) async fn remap_order_item_ids(
        &self,
        events: Vec<&mut UserEvent>,
    ) -> Result<(), Failure> {
        let mut unplaced = Vec::new();
        for event in events.into_iter().filter(|event| event.order.is_some()) {
            let ids = self.catalog.view().former_ids().list_all_ids(&event.item);
            if !ids.is_empty() {
                unplaced.push((event, ids.into_iter()));
            }
        }

        while !unplaced.is_empty() {
            let mut trials = Vec::new();
            unplaced.retain_mut(|(event, ids)| {
                let Some(item) = ids.next() else { return false };
                trials.push(UserEvent { item, ..event.clone() });
                true
            });
            let lines =
                self.read_orders(&[trials.iter().collect()]).await?.pop().unwrap_or_default();

            let mut rest = Vec::new();
            for ((event, ids), trial) in unplaced.into_iter().zip(trials) {
                if lines.get(&trial.id).is_some_and(|line| line.state() != LineState::New) {
                    event.item = trial.item;
                } else {
                    rest.push((event, ids));
                }
            }
            unplaced = rest;
        }
        Ok(())
    }

    /// Gives each undo and unblock the id under which the user has its item.
    pub(super) fn remap_undo_item_ids(&self, pending: &mut PendingEvents) -> Result<(), Failure> {
        if pending.events.iter().any(|event| is_retraction(event.kind))
            && !self.catalog.view().former_ids().is_empty()
        {
            let record = self.users.read_record(&pending.user())?;
            self.point_at_stored_ids(&mut pending.events, &record);
        }
        Ok(())
    }

    /// Does the same with a record that has been read.
    pub(super) fn point_at_stored_ids(&self, events: &mut [UserEvent], record: &UserRecord) {
        let catalog = self.catalog.view();
        for event in events.iter_mut().filter(|event| is_retraction(event.kind)) {
            let mut ids = catalog.former_ids().list_all_ids(&event.item).into_iter();
            let stored = if event.target_kind().is_instruction() {
                ids.find(|id| record.blocked_items.iter().any(|block| block.item == *id))
            } else {
                ids.find(|id| record.profile.list_items().any(|item| item == id))
            };
            if let Some(stored) = stored {
                event.item = stored;
            }
        }
    }
}
