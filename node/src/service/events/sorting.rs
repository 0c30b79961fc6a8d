//! Sorts one user's events by what becomes of each.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{Decision, EventPlacement, Signal};
use bailiwick_node_users::{EventKind, UserEvent};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{LineState, MarkedLine};

use super::orders::OrderLines;
use super::{EventService, PendingEvents};

/// The events of one user. Those that may not be stored are in no list.
#[derive(Default)]
pub(super) struct SortedEvents {
    pub(super) linked: Vec<UserEvent>,
    /// The purchases that are linked now, and were counted when they first came.
    pub(super) linked_late: Vec<UserEvent>,
    pub(super) instructions: Vec<UserEvent>,
    pub(super) counted: Vec<UserEvent>,
    /// The number of purchases that have come as far before.
    pub(super) repeats: u32,
    /// The lines of orders that move on, each with its new state.
    pub(super) lines: Vec<MarkedLine>,
}

impl EventService {
    pub(super) fn sort_events(
        &self,
        pending: &PendingEvents,
        decision: &Decision,
        lines: &OrderLines,
    ) -> Result<SortedEvents, Failure> {
        // The group drops an event from before an erasure, and says so.
        let erased_at = if lines.values().any(|line| line.state() != LineState::New) {
            self.users.read_known(&pending.user())?.erased_at
        } else {
            None
        };
        let mut sorted = SortedEvents::default();
        for mut event in pending.events.iter().cloned() {
            let line = if Some(event.at) > erased_at { lines.get(&event.id) } else { None };
            let before = line.map_or(LineState::New, MarkedLine::state);
            event.is_by_order = event.undo.is_some() && before == LineState::Linked;
            self.describe_purchase(&mut event);
            let (list, state) = match self.place_by_age(decision, &event, pending.linked_from) {
                EventPlacement::Linked(domain) if domain == *self.context.domain() => {
                    let is_late = before == LineState::Counted && event.undo.is_none();
                    (
                        if is_late { &mut sorted.linked_late } else { &mut sorted.linked },
                        LineState::Linked,
                    )
                }
                _ if event.kind.is_instruction() => (&mut sorted.instructions, LineState::New),
                EventPlacement::Aggregate => (&mut sorted.counted, LineState::Counted),
                _ => continue,
            };
            let state = match event.undo {
                Some(_) if event.is_by_order => LineState::Refunded,
                Some(_) => before,
                None if line.is_some() && before >= state => {
                    sorted.repeats += 1;
                    continue;
                }
                None => state,
            };
            list.push(event);
            if let Some(line) = line
                && state > before
            {
                sorted.lines.push(MarkedLine { state: state.into(), ..line.clone() });
            }
        }
        Ok(sorted)
    }

    /// An event from before `linked_from` is never linked. Instructions don't expire.
    fn place_by_age(
        &self,
        decision: &Decision,
        event: &UserEvent,
        linked_from: Option<UnixMillis>,
    ) -> EventPlacement {
        if Some(event.at) >= linked_from || event.kind.is_instruction() {
            self.place_event(decision, event)
        } else if decision.trace.storable_signals.contains(Signal::Context) {
            EventPlacement::Aggregate
        } else {
            EventPlacement::None
        }
    }

    /// Adds the kind and the sensitivity of a purchase's item, and the day whose revenue gets it.
    fn describe_purchase(&self, event: &mut UserEvent) {
        if event.kind != EventKind::Purchase {
            return;
        }
        let catalog = self.item_catalog.view();
        let Some(row) = catalog.find_row(&event.item) else { return };
        event.item_kind = catalog.name_kind(row);
        event.is_sensitive = catalog.is_sensitive(row);
        let label = event.log_id.as_deref().and_then(|log_id| self.open_list(log_id).ok());
        if let Some(sale) = &mut event.sale {
            sale.booked_day = label.filter(|(_, label)| !label.is_uncounted).map(|_| self.today());
        }
    }
}
