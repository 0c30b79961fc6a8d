//! Takes back events. Such an event becomes an undo with the same id, so it does not return when it is sent again.
//! Profile, blocks and counter become what the item's other events make them.
//!
//! An undo that finds nothing stores nothing. So it needs no consent, and links no user to an item.

use std::collections::BTreeSet;

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::validate::UndoTarget;

use super::event_rows::convert_events;
use super::user_writer::UserWriter;
use crate::rows::blocks::BlockedItemsBuilder;
use crate::rows::command_batch::CommandBatch;
use crate::rows::event::{EventKind, UserEvent, profile_section};
use crate::rows::outcome::{ApplyError, CommandRefusal};
use crate::rows::profile::ProfileBuilder;

/// An undo, with the events that it means.
#[derive(Clone, Copy)]
pub(super) struct UndoRequest<'a> {
    pub(super) undo: &'a UserEvent,
    pub(super) target: &'a UndoTarget,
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

    /// Applies an undo. Returns the events that it found. The first one reads all events of the user.
    pub(super) fn take_back(
        &mut self,
        batch: &mut CommandBatch<'_, '_>,
        writer: &mut UserWriter,
        request: UndoRequest<'_>,
        profile: &mut ProfileBuilder,
        blocks: &mut BlockedItemsBuilder<'_>,
    ) -> Result<Vec<UserEvent>, ApplyError> {
        let UndoRequest { undo, target } = request;
        writer.record.as_ref().ok_or_else(CommandRefusal::unknown_change)?;
        let is_stored = target.event.as_ref().map(|id| writer.has_event(batch, id)).transpose()?;
        if is_stored == Some(false) && !undo.is_by_order {
            return Ok(Vec::new());
        }
        if self.events.is_none() {
            convert_events(batch, writer, usize::MAX)?;
            self.events =
                Some(writer.select_events(batch, |event| self.items.contains(&event.item))?);
        }
        let events = self.events.get_or_insert_default();
        let is_of_kind = |event: &UserEvent| (&event.item, event.kind) == (&undo.item, target.kind);
        let mut meant_id = target.event.clone();
        if is_stored == Some(false) {
            let gap_ms = |event: &&UserEvent| event.at.0.abs_diff(undo.at.0);
            let nearest = events.iter().filter(|event| is_of_kind(event)).min_by_key(gap_ms);
            let nearest = nearest.filter(|event| gap_ms(event) <= DAY_MS.unsigned_abs());
            meant_id = nearest.map(|event| event.id.clone()).or(meant_id);
        }
        let is_meant = |event: &mut UserEvent| {
            is_of_kind(event) && meant_id.as_ref().map_or(event.at <= undo.at, |id| *id == event.id)
        };
        let undone = Vec::from_iter(events.extract_if(.., is_meant));
        let Some(oldest) = undone.iter().map(|event| event.at).min() else { return Ok(undone) };
        for UserEvent { id, at, .. } in undone.iter().cloned() {
            let target = Some(UndoTarget { kind: target.kind, event: Some(id.clone()) });
            writer.replace_event(batch, UserEvent { id, at, undo: target, ..undo.clone() })?;
        }
        let left = Vec::from_iter(events.iter().filter(|event| event.item == undo.item).cloned());
        if let Some(record) = writer.record.as_mut()
            && !left.iter().any(UserEvent::is_positive)
        {
            record.counted_days.remove(undo.item.as_str());
        }
        Self::rebuild_item(batch, request, oldest, &left, profile, blocks).map(|()| undone)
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
        let holds =
            |event: &&UserEvent| !event.kind.is_instruction() || Some(event.at) > unblocked_at;
        if profile.remove_entry(undo.item.as_str(), target.kind, left) {
            let is_in_entry = |event: &&UserEvent| {
                event.kind != EventKind::Block
                    && profile_section(event.kind) == profile_section(target.kind)
            };
            left.iter()
                .filter(is_in_entry)
                .filter(holds)
                .for_each(|event| profile.add_event(event));
        }
        if target.kind == EventKind::Follow
            && left.iter().all(|event| event.kind != EventKind::Follow)
        {
            profile.remove_follow(undo.item.as_str());
        }
        if target.kind.is_instruction() {
            let undoes_all_blocks = target.kind == EventKind::Block && target.event.is_none();
            let since = if undoes_all_blocks { i64::MIN } else { oldest.0 };
            blocks.remove_block(batch, &undo.item, since..=i64::MAX)?;
            let is_block =
                |event: &&UserEvent| matches!(event.kind, EventKind::Block | EventKind::Dislike);
            left.iter()
                .filter(holds)
                .filter(is_block)
                .try_for_each(|block| blocks.add_block(batch, block))?;
        }
        Ok(())
    }
}
