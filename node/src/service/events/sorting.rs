//! Sorts one user's events by what becomes of each.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{Decision, EventPlacement, Signal};
use bailiwick_node_users::{DataDisposition, EventKind, UserEvent};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{LineState, MarkedLine};

use super::orders::{OrderLines, hash_lines};
use super::{EventSender, EventService, PendingEvents};

/// The events of one user. Those that may not be stored are in no list.
#[derive(Default)]
pub(super) struct SortedEvents {
    pub(super) linked: Vec<UserEvent>,
    /// The purchases that are linked now, and were counted when they first came.
    pub(super) linked_late: Vec<UserEvent>,
    pub(super) instructions: Vec<UserEvent>,
    /// The aggregate events that the shop states first.
    pub(super) counted: Vec<UserEvent>,
    /// The aggregate purchases that the shop states after a browser.
    pub(super) confirmed: Vec<UserEvent>,
    /// The other aggregate events.
    pub(super) unconfirmed: Vec<UserEvent>,
    /// The number of purchases that have come as far before.
    pub(super) repeats: u32,
    /// The lines of orders that move on.
    pub(super) lines: Vec<PlannedMark>,
}

/// The new state of a line.
pub(super) struct PlannedMark {
    pub(super) mark: MarkedLine,
    /// The `order_line` that the user's group must have first. A refund waits for none.
    pub(super) awaited_line: Option<u64>,
}

impl EventService {
    pub(super) fn sort_events(
        &self,
        pending: &PendingEvents,
        decision: &Decision,
        lines: &OrderLines,
    ) -> Result<SortedEvents, Failure> {
        // The group drops an event from before an erasure or a reset, and says so.
        let has_marks = lines.values().any(|line| line.state() != LineState::New);
        let known = has_marks.then(|| self.users.read_known(&pending.user())).transpose()?;
        let mut sorted = SortedEvents::default();
        let supports_order_dedup = pending.supports_order_dedup();
        let hashes = hash_lines(if supports_order_dedup { &pending.events } else { &[] });
        for mut event in pending.events.iter().cloned() {
            event.order_line = event.order_line.or(hashes.get(&event.id).copied());
            let disposition = known
                .as_ref()
                .map(|known| known.check_access(pending.to_origin(event.at)).disposition);
            let line =
                lines.get(&event.id).filter(|_| disposition != Some(DataDisposition::Forgotten));
            let marked = line.map_or(LineState::New, MarkedLine::state);
            let before = if marked == LineState::Claimed { LineState::New } else { marked };
            let is_claimed = marked == LineState::Claimed && event.undo.is_none();
            let is_stated = match pending.sender {
                EventSender::Browser => false,
                EventSender::Backend => event.kind == EventKind::Purchase,
                EventSender::Import => true,
            };
            event.is_by_order = event.undo.is_some() && before == LineState::Linked;
            self.describe_event(&mut event);
            // An item that may not be linked, such as a sensitive one, must not even reach the log.
            if let Some(reason) = &mut event.reason {
                reason.item.take_if(|item| {
                    !matches!(
                        self.place_item(decision, item, EventKind::View),
                        EventPlacement::Linked(_)
                    )
                });
            }
            let (list, state) = match self.place_by_age(decision, &event, pending.link_cutoff) {
                EventPlacement::Linked(domain) if domain == *self.context.domain() => {
                    let is_late =
                        is_claimed || before == LineState::Counted && event.undo.is_none();
                    (
                        if is_late { &mut sorted.linked_late } else { &mut sorted.linked },
                        LineState::Linked,
                    )
                }
                _ if event.kind.is_instruction() => (&mut sorted.instructions, LineState::New),
                EventPlacement::Aggregate if !is_stated => {
                    (&mut sorted.unconfirmed, LineState::Counted)
                }
                EventPlacement::Aggregate if is_claimed && supports_order_dedup => {
                    (&mut sorted.confirmed, LineState::Counted)
                }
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
            let awaited_line = event.order_line.filter(|_| event.undo.is_none());
            list.push(event);
            if let Some(line) = line
                && state > before
            {
                let mark = MarkedLine { state: state.into(), ..line.clone() };
                sorted.lines.push(PlannedMark { mark, awaited_line });
            }
        }
        Ok(sorted)
    }

    /// An event from before `link_cutoff` is never linked. Instructions don't expire.
    pub(super) fn place_by_age(
        &self,
        decision: &Decision,
        event: &UserEvent,
        link_cutoff: Option<UnixMillis>,
    ) -> EventPlacement {
        if Some(event.at) >= link_cutoff || event.kind.is_instruction() {
            self.place_event(decision, event)
        } else if decision.trace.storable_signals.contains(Signal::Context) {
            EventPlacement::Aggregate
        } else {
            EventPlacement::None
        }
    }

    /// Adds the item's sensitivity. A purchase also gets the item's kind, and the day of its list, whose revenue gets it.
    fn describe_event(&self, event: &mut UserEvent) {
        let catalog = self.catalog.view();
        event.is_sensitive = catalog.is_sensitive_id(&event.item);
        let Some(row) = catalog.find_index(&event.item) else { return };
        if event.kind != EventKind::Purchase {
            return;
        }
        event.item_kind = catalog.name_kind(row);
        let label = event.log_id.as_deref().and_then(|log_id| self.open_list(log_id).ok());
        if let Some(sale) = &mut event.sale {
            sale.booked_day =
                label.filter(|(_, label)| !label.is_uncounted).map(|(_, label)| label.day);
        }
    }
}
