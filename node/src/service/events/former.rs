//! Finds the events that an earlier import has stored under another id or order number.

use std::collections::BTreeMap;

use bailiwick_core::ids::EventId;
use bailiwick_node_users::UserEvent;
use bailiwick_node_users::read::{read_event_states, read_former_states};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{LineState, MarkedLine};
use bailiwick_proto::validate::FormerIdentity;

use super::orders::OrderLines;
use super::{EventService, PendingEvents};

/// The former identities of one user's events, by their present ids.
pub(super) type FormerIdentities = BTreeMap<EventId, FormerIdentity>;

impl EventService {
    /// Gives each line the state that it has under its former identity, and points undos at the stored events.
    /// Returns the marks that keep those states under the present numbers.
    pub(super) async fn inherit_former_states(
        &self,
        pending: &mut PendingEvents,
        identities: &FormerIdentities,
        lines: &mut OrderLines,
    ) -> Result<Vec<MarkedLine>, Failure> {
        let mut marks = Vec::new();
        if identities.is_empty() {
            return Ok(marks);
        }
        let by_order = self.read_former_orders(&pending.events, identities).await?;
        let by_id = read_former_ids(pending, identities).await?;
        for event in &mut pending.events {
            let Some(former) = identities.get(&event.id) else { continue };
            let stored = former.ids.iter().filter_map(|id| by_id.get_key_value(id));
            let stored = stored.max_by_key(|(_, state)| **state);
            let state = stored.map(|(_, state)| state).max(by_order.get(&event.id));
            if let Some(line) = lines.get_mut(&event.id)
                && let Some(&state) = state
                && matches!(line.state(), LineState::New | LineState::Claimed)
            {
                line.set_state(state);
                marks.push(line.clone());
            }
            match (stored, &mut event.undo) {
                (Some((id, LineState::Linked)), Some(target)) => target.event = Some(id.clone()),
                // Without a mark, only the id shows a duplicate.
                (Some((id, _)), None) if !lines.contains_key(&event.id) => event.id = id.clone(),
                _ => {}
            }
        }
        Ok(marks)
    }

    /// Returns the states of the events whose lines are marked under a former number.
    async fn read_former_orders(
        &self,
        events: &[UserEvent],
        identities: &FormerIdentities,
    ) -> Result<BTreeMap<EventId, LineState>, Failure> {
        let mut events = events.to_vec();
        for event in &mut events {
            event.order = identities.get(&event.id).and_then(|former| former.order.clone());
        }
        let lines = self.name_marks(&[Vec::from_iter(&events)]).pop().unwrap_or_default();
        if lines.is_empty() {
            return Ok(BTreeMap::new());
        }
        let marks = Vec::from_iter(lines.values());
        let group = self.users.shards.first().group;
        let states = group.read(|rows| read_former_states(rows, &marks)).await?;
        Ok(index_states(&Vec::from_iter(lines.keys()), states))
    }
}

/// Returns the states of the former ids that the user's group knows.
async fn read_former_ids(
    pending: &PendingEvents,
    identities: &FormerIdentities,
) -> Result<BTreeMap<EventId, LineState>, Failure> {
    let PendingEvents { key, shard, .. } = pending;
    let ids = Vec::from_iter(identities.values().flat_map(|former| &former.ids));
    let states = shard.group.read(|rows| read_event_states(rows, &shard.cipher, key, &ids)).await?;
    Ok(index_states(&ids, states))
}

fn index_states(ids: &[&EventId], states: Vec<LineState>) -> BTreeMap<EventId, LineState> {
    let stored = ids.iter().zip(states).filter(|(_, state)| *state != LineState::New);
    stored.map(|(id, state)| (EventId::clone(id), state)).collect()
}
