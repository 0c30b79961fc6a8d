//! Takes back events. Such an event becomes an undo with the same id, so it does not return when it is sent again.
//! Profile, blocks and counter become what the item's other events make them.
//!
//! An undo that finds nothing stores nothing. So it needs no consent, and links no user to an item.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::{ChangeOrigin, Interaction};
use bailiwick_proto::validate::{EventKindSet, UndoTarget};
use bailiwick_raft::types::LogVersion;

use super::event_records::convert_events;
use super::user_writer::UserWriter;
use crate::records::blocks::BlockedItemsBuilder;
use crate::records::command_batch::CommandBatch;
use crate::records::event::{EventKind, UserEvent, profile_section};
use crate::records::outcome::{ApplyError, CommandRefusal};
use crate::records::profile::{ProfileBuilder, trim_entry};

/// Returns whether a move or a merge brings an undone event. It is stored, so that no import here brings it back.
pub(super) fn is_moved_undo(
    batch: &CommandBatch<'_, '_>,
    origin: ChangeOrigin,
    event: &UserEvent,
) -> bool {
    origin == ChangeOrigin::Transfer
        && batch.log_version() >= LogVersion::CHOICE_RECORD
        && event.is_undone()
}

/// A user's undos by their items. They also hold for what arrives later without an id, or with another one.
#[derive(Default)]
pub(super) struct StoredUndos(BTreeMap<String, Vec<UserEvent>>);

impl StoredUndos {
    pub(super) fn read_all(
        batch: &CommandBatch<'_, '_>,
        writer: &mut UserWriter,
    ) -> Result<Self, ApplyError> {
        let mut undos = Self::default();
        for undo in writer.select_events(batch, |event| event.undo.is_some())? {
            undos.0.entry(undo.item.to_string()).or_default().push(undo);
        }
        Ok(undos)
    }

    /// Reads the undos only if one of them is later than one of the events.
    pub(super) fn read_for_events(
        batch: &CommandBatch<'_, '_>,
        writer: &mut UserWriter,
        events: &[UserEvent],
    ) -> Result<Self, ApplyError> {
        let undone_ms = writer.head.as_ref().and_then(|head| head.undone_ms);
        if events.iter().any(|event| Some(event.at.0) < undone_ms) {
            Self::read_all(batch, writer)
        } else {
            Ok(Self::default())
        }
    }

    pub(super) fn has_item(&self, item: &str) -> bool {
        self.0.contains_key(item)
    }

    fn list_undos(&self, item: &str) -> &[UserEvent] {
        self.0.get(item).map_or(&[], Vec::as_slice)
    }

    /// Returns whether a later undo has taken back all events of this kind and item.
    pub(super) fn covers_event(&self, batch: &CommandBatch<'_, '_>, event: &UserEvent) -> bool {
        let covers = |undo: &UserEvent| {
            !undo.is_undone()
                && undo.target_kind() == event.kind
                && !batch.precedes(undo.at, event.at)
        };
        self.list_undos(event.item.as_str()).iter().any(covers)
    }

    /// Takes from an entry of another profile what was undone here. Returns whether something is left.
    pub(super) fn trim_entry(&self, entry: &mut Interaction) -> bool {
        let undos = self.list_undos(&entry.item);
        let own: Vec<_> =
            undos.iter().filter(|undo| undo.target_kind().as_str() == entry.kind).collect();
        let is_gone = |at_ms| {
            own.iter().any(|undo| at_ms == undo.at.0 || at_ms < undo.at.0 && !undo.is_undone())
        };
        let is_left = own.is_empty() || trim_entry(entry, is_gone);
        let undone_kinds: EventKindSet = undos.iter().map(UserEvent::target_kind).collect();
        if EventKindSet(entry.other_kinds & undone_kinds.0).contains(EventKind::Play) {
            entry.play = None;
        }
        entry.other_kinds &= !undone_kinds.0;
        is_left
    }
}

/// An undo, with the events that it means.
#[derive(Clone, Copy)]
pub(super) struct UndoRequest<'a> {
    pub(super) undo: &'a UserEvent,
    pub(super) target: &'a UndoTarget,
}

impl UndoRequest<'_> {
    fn is_of_kind(&self, event: &UserEvent) -> bool {
        event.item == self.undo.item && event.kind == self.target.kind
    }

    /// Returns the stored line of the order that is taken back, or else the purchase that is nearest in time.
    fn find_order_line<'e>(&self, events: &'e [UserEvent]) -> Option<&'e UserEvent> {
        let lines =
            events.iter().filter(|event| self.is_of_kind(event) && self.is_same_line(event));
        lines.min_by_key(|event| (event.order_line.is_none(), self.gap_ms(event)))
    }

    /// A purchase from before log version 14 is known only by its time.
    fn is_same_line(&self, event: &UserEvent) -> bool {
        match event.order_line.zip(self.undo.order_line) {
            Some((own, meant)) => own == meant,
            None => self.undo.is_by_order && self.gap_ms(event) <= DAY_MS.unsigned_abs(),
        }
    }

    fn gap_ms(&self, event: &UserEvent) -> u64 {
        event.at.0.abs_diff(self.undo.at.0)
    }
}

/// The events about the items that one command's undos name.
pub(super) struct UndoableEvents<'a> {
    items: BTreeSet<&'a ItemId>,
    /// `None` until an undo needs them.
    events: Option<Vec<UserEvent>>,
}

impl<'a> UndoableEvents<'a> {
    pub(super) fn new(events: &'a [UserEvent]) -> Self {
        let undos = events.iter().filter(|event| event.undo.is_some());
        Self { items: undos.map(|undo| &undo.item).collect(), events: None }
    }

    /// Notes an event that the command itself stores.
    pub(super) fn add_event(&mut self, event: &UserEvent) {
        if let Some(events) = self.events.as_mut()
            && self.items.contains(&event.item)
        {
            events.push(event.clone());
        }
    }

    /// Applies an undo. Returns the events that it took back, or `None` if it found nothing. The first one reads all
    /// events of the user.
    pub(super) fn take_back(
        &mut self,
        batch: &mut CommandBatch<'_, '_>,
        writer: &mut UserWriter,
        request: UndoRequest<'_>,
        profile: &mut ProfileBuilder,
        blocks: &mut BlockedItemsBuilder<'_>,
    ) -> Result<Option<Vec<UserEvent>>, ApplyError> {
        let UndoRequest { undo, target } = request;
        writer.head.as_ref().ok_or_else(CommandRefusal::unknown_change)?;
        let is_stored = target.event.as_ref().map(|id| writer.has_event(batch, id)).transpose()?;
        if is_stored == Some(false) && !undo.is_by_order && undo.order_line.is_none() {
            return Ok(None);
        }
        if self.events.is_none() {
            convert_events(batch, writer, usize::MAX)?;
            self.events =
                Some(writer.select_events(batch, |event| self.items.contains(&event.item))?);
        }
        let events = self.events.get_or_insert_default();
        let mut meant_id = target.event.clone();
        if is_stored == Some(false) {
            meant_id = request.find_order_line(events).map(|event| event.id.clone()).or(meant_id);
        }
        let undone = events.extract_if(.., |event| {
            request.is_of_kind(event)
                && meant_id.as_ref().map_or(batch.precedes(event.at, undo.at), |id| *id == event.id)
        });
        let undone: Vec<_> = undone.collect();
        // An entry outlives its events.
        let has_entry = batch.log_version() >= LogVersion::CHOICE_RECORD
            && target.event.is_none()
            && profile.has_entry(undo.item.as_str(), target.kind, undo.at.0);
        let oldest = undone.iter().map(|event| event.at).min();
        let Some(oldest) = oldest.or(has_entry.then_some(undo.at)) else { return Ok(None) };
        for UserEvent { id, at, order_line, .. } in undone.iter().cloned() {
            let target = Some(UndoTarget { kind: target.kind, event: Some(id.clone()) });
            writer.replace_event(
                batch,
                UserEvent { id, at, order_line, undo: target, ..undo.clone() },
            )?;
        }
        let left: Vec<_> = events.iter().filter(|event| event.item == undo.item).cloned().collect();
        if let Some(head) = writer.head.as_mut()
            && !left.iter().any(UserEvent::is_positive)
        {
            head.counted_days.remove(undo.item.as_str());
        }
        Self::rebuild_item(batch, request, oldest, &left, profile, blocks).map(|()| Some(undone))
    }

    /// Makes the profile and the blocks of the undo's item what its events that are `left` make them. What an expired
    /// event has made of them stays. `oldest` is the time of the first event that was undone.
    fn rebuild_item(
        batch: &CommandBatch<'_, '_>,
        UndoRequest { undo, target }: UndoRequest<'_>,
        oldest: UnixMillis,
        left: &[UserEvent],
        profile: &mut ProfileBuilder,
        blocks: &mut BlockedItemsBuilder<'_>,
    ) -> Result<(), ApplyError> {
        let unblocked_at = left
            .iter()
            .filter(|event| event.kind == EventKind::Unblock)
            .map(|event| event.at)
            .max();
        let holding = left
            .iter()
            .filter(|event| !event.kind.is_instruction() || Some(event.at) > unblocked_at);
        if profile.remove_entry(undo.item.as_str(), target.kind, left) {
            for event in holding.clone() {
                if event.kind != EventKind::Block
                    && profile_section(event.kind) == profile_section(target.kind)
                {
                    profile.add_event(event);
                }
            }
        }
        if target.kind == EventKind::Follow
            && left.iter().all(|event| event.kind != EventKind::Follow)
        {
            profile.remove_follow(undo.item.as_str());
        }
        if target.kind.is_instruction() {
            let undoes_all_blocks = target.kind == EventKind::Block && target.event.is_none();
            blocks.remove_block(batch, &undo.item, |at| undoes_all_blocks || at >= oldest)?;
            for event in holding {
                if matches!(event.kind, EventKind::Block | EventKind::Dislike) {
                    blocks.add_block(batch, event)?;
                }
            }
        }
        Ok(())
    }
}
