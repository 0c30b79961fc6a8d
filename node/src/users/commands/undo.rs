//! Takes back events. The row of such an event becomes that of an undo with the same id, so the event does not return
//! when it is sent again. Profile, blocks and counter become what the item's other events make them.
//!
//! An undo that finds nothing stores nothing. So it needs no consent, and links no user to an item.

use std::collections::BTreeMap;

use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::EventRow;
use bailiwick_proto::validate::UndoTarget;

use super::user_events::item_user_key;
use crate::crypto::{DEFAULT_TENANT, DataKey, UserKey};
use crate::users::rows::blocks::BlockedItemsBuilder;
use crate::users::rows::command_batch::CommandBatch;
use crate::users::rows::counters::{day_of, uncount_user};
use crate::users::rows::event::{EventKind, UserEvent, event_row_key, profile_section};
use crate::users::rows::outcome::ApplyError;
use crate::users::rows::profile::ProfileBuilder;
use crate::users::rows::schema::UsersRowKind;

/// A stored event, with the day on which it counted its user for the item.
type CountedEvent = (UserEvent, Option<u32>);

/// The events about the items that one command's undos name.
pub(super) struct UndoableEvents<'a> {
    user: &'a UserKey,
    key: &'a DataKey,
    /// The keys of each item's event rows.
    keys_by_item: BTreeMap<&'a str, Vec<Vec<u8>>>,
    has_stored_keys: bool,
}

impl<'a> UndoableEvents<'a> {
    pub(super) fn new(user: &'a UserKey, key: &'a DataKey, events: &'a [UserEvent]) -> Self {
        let items = events
            .iter()
            .filter(|event| event.undo.is_some())
            .map(|undo| (undo.item.as_str(), Vec::new()));
        Self { user, key, keys_by_item: items.collect(), has_stored_keys: false }
    }

    /// Notes a row that the command itself writes.
    pub(super) fn add_row(&mut self, event: &UserEvent, row_key: &[u8]) {
        self.keys_by_item
            .get_mut(event.item.as_str())
            .into_iter()
            .for_each(|keys| keys.push(row_key.to_vec()));
    }

    /// Applies an undo. Returns whether it found an event.
    pub(super) fn take_back(
        &mut self,
        batch: &mut CommandBatch<'_, '_>,
        (undo, target): (&UserEvent, &UndoTarget),
        profile: &mut ProfileBuilder,
        blocks: &mut BlockedItemsBuilder<'_>,
    ) -> Result<bool, ApplyError> {
        if target
            .event
            .as_ref()
            .is_some_and(|id| !batch.contains_key(&event_row_key(self.user, self.key, id)))
        {
            return Ok(false);
        }
        let is_meant = |(event, _): &CountedEvent| {
            event.kind == target.kind
                && target.event.as_ref().map_or(event.at <= undo.at, |id| *id == event.id)
        };
        let (undone, left): (Vec<_>, Vec<_>) =
            self.read_events(batch, undo.item.as_str())?.into_iter().partition(is_meant);
        if undone.is_empty() {
            return Ok(false);
        }
        for (UserEvent { id, at, .. }, _) in &undone {
            let target = Some(UndoTarget { kind: target.kind, event: Some(id.clone()) });
            self.write_event(
                batch,
                &UserEvent { id: id.clone(), at: *at, undo: target, ..undo.clone() },
                None,
            )?;
        }
        self.recount_user(batch, &undone, &left)?;
        let left = Vec::from_iter(left.into_iter().map(|(event, _)| event));
        let unblocked_at = left
            .iter()
            .filter(|event| event.kind == EventKind::Unblock)
            .map(|event| event.at)
            .max();
        let holds =
            |event: &&UserEvent| !event.kind.is_instruction() || Some(event.at) > unblocked_at;
        if profile.remove_entry(undo.item.as_str(), target.kind) {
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
            match left
                .iter()
                .filter(holds)
                .find(|event| matches!(event.kind, EventKind::Block | EventKind::Dislike))
            {
                Some(block) => blocks.add_block(batch, block)?,
                None => {
                    _ = blocks.remove_block(
                        batch,
                        &UserEvent { at: UnixMillis(i64::MAX), ..undo.clone() },
                    )?
                }
            }
        }
        Ok(true)
    }

    /// Returns the events about an item. The first call reads all events of the user, since no key names the item.
    fn read_events(
        &mut self,
        batch: &CommandBatch<'_, '_>,
        item: &str,
    ) -> Result<Vec<CountedEvent>, ApplyError> {
        if !std::mem::replace(&mut self.has_stored_keys, true) {
            for stored in
                batch.stored_rows(&UsersRowKind::Event.user_row_key(DEFAULT_TENANT, self.user))
            {
                let row: EventRow = batch.cipher.open_row(self.key, &stored.key, &stored.value)?;
                self.keys_by_item
                    .get_mut(row.item.as_str())
                    .into_iter()
                    .for_each(|keys| keys.push(stored.key.to_vec()));
            }
        }
        let mut events = Vec::new();
        for row_key in self.keys_by_item.get(item).into_iter().flatten() {
            if let Some(row) = batch.get_sealed::<EventRow>(self.key, row_key)? {
                events.push((UserEvent::from_row(&row)?, row.counted_day));
            }
        }
        Ok(events)
    }

    fn write_event(
        &self,
        batch: &mut CommandBatch<'_, '_>,
        event: &UserEvent,
        counted_day: Option<u32>,
    ) -> Result<(), ApplyError> {
        batch.put_sealed(
            self.key,
            event_row_key(self.user, self.key, &event.id),
            &EventRow { counted_day, ..event.to_row() },
        )
    }

    /// Passes the count on to another event that speaks for the item, or takes the user out of the item's counter.
    fn recount_user(
        &self,
        batch: &mut CommandBatch<'_, '_>,
        undone: &[CountedEvent],
        left: &[CountedEvent],
    ) -> Result<(), ApplyError> {
        let Some((first, _)) = undone.first() else { return Ok(()) };
        let (counted_day, mark) =
            (undone.iter().find_map(|(_, day)| *day), item_user_key(self.user, self.key, first));
        match left.iter().find(|(event, _)| event.is_positive()) {
            Some((heir, _)) if counted_day.is_some() => self.write_event(batch, heir, counted_day),
            None if batch.contains_key(&mark) => {
                batch.delete(mark);
                uncount_user(
                    batch,
                    &first.item,
                    counted_day.or(day_of(first.at)).unwrap_or_default(),
                )
            }
            _ => Ok(()),
        }
    }
}
