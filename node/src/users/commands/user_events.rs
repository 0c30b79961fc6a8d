//! Events that are linked to their user.

use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::{EventRow, LinkedEvents, ProfileRow};
use bailiwick_raft::mutant::{Mutant, is_planted};
use bailiwick_raft::types::LogVersion;

use super::undo::UndoableEvents;
use crate::crypto::{DEFAULT_TENANT, DataKey, UserKey};
use crate::users::rows::blocks::BlockedItemsBuilder;
use crate::users::rows::command_batch::CommandBatch;
use crate::users::rows::counters::{CountedUser, count_user, counter_key, day_of};
use crate::users::rows::event::{EventKind, UserEvent, check_event_count, event_row_key};
use crate::users::rows::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::users::rows::schema::UsersRowKind;
use crate::users::rows::tombstone::ErasureRecord;
use crate::users::rows::{facts, profile};

pub(super) fn item_user_key(user: &UserKey, key: &DataKey, event: &UserEvent) -> Vec<u8> {
    let id = key.keyed_hash("item", &[event.item.as_str().as_bytes()]);
    UsersRowKind::ItemUser.row_key(DEFAULT_TENANT, &[user.as_bytes(), &id])
}

/// Parses the events of a command. An event time after the command's own time counts as the command's time.
pub(super) fn parse_events(
    events: &LinkedEvents,
    now: UnixMillis,
) -> Result<Vec<UserEvent>, CommandRefusal> {
    check_event_count(events.events.len())?;
    let clamped = |event: UserEvent| UserEvent { at: event.at.min(now), ..event };
    events.events.iter().map(|row| UserEvent::from_row(row).map(clamped)).collect()
}

/// Drops events from before an erasure, and returns the others. If the request was made before the erasure, all
/// events are dropped. Each dropped event gets a mark, so that the group recognizes it if it is sent again.
pub(super) fn without_erased(
    batch: &mut CommandBatch<'_, '_>,
    erasure: &ErasureRecord,
    events: Vec<UserEvent>,
    asked_at: UnixMillis,
) -> Result<Vec<UserEvent>, ApplyError> {
    let all_erased = erasure.is_erased_after(asked_at);
    let is_erased = |event: &UserEvent| {
        let has = |key: &[u8]| batch.contains_key(key);
        all_erased || erasure.covers_event(event, batch.log_version(), has)
    };
    let (erased, remaining): (Vec<_>, Vec<_>) = events.into_iter().partition(is_erased);
    let marks = erased.iter().filter_map(|event| erasure.event_mark_key(event));
    marks.into_iter().try_for_each(|mark| batch.put(mark, Vec::new()))?;
    Ok(remaining)
}

/// Records events. An event whose id is already stored counts as a duplicate and changes nothing.
pub(in crate::users) fn apply(
    batch: &mut CommandBatch<'_, '_>,
    user: &UserKey,
    key: &DataKey,
    events: &[UserEvent],
    command: &LinkedEvents,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    facts::store_facts(batch, user, key, command.facts.as_ref(), now)?;
    let mut outcome = CommandOutcome::default();
    let profile_key = UsersRowKind::Profile.user_row_key(DEFAULT_TENANT, user);
    let mut profile =
        profile::ProfileBuilder::new(batch.get_sealed::<ProfileRow>(key, &profile_key)?)
            .with_all_kinds(batch.log_version() >= LogVersion::EIGHTH);
    let mut undoable = UndoableEvents::new(user, key, events);
    let mut blocks = BlockedItemsBuilder::new(*user, key);
    for event in events {
        let mut row = event_row_key(user, key, &event.id);
        while is_planted(Mutant::CountTwice) && batch.contains_key(&row) {
            row.push(0);
        }
        if batch.contains_key(&row) {
            outcome.duplicates += 1;
            continue;
        }
        outcome.accepted += 1;
        if let Some(target) = &event.undo {
            let is_matched =
                undoable.take_back(batch, (event, target), &mut profile, &mut blocks)?;
            *if is_matched { &mut outcome.undone } else { &mut outcome.unmatched } += 1;
            // The row lets a repeated undo leave newer events alone. One that names its event needs none.
            if is_matched && target.event.is_none() {
                batch.put_sealed(key, row, &event.to_row())?;
            }
            continue;
        }
        undoable.add_row(event, &row);
        let counted = !command.uncounted && count_user_once(batch, user, key, event, now)?;
        let counted_day = day_of(now).filter(|_| counted);
        batch.put_sealed(key, row, &EventRow { counted_day, ..event.to_row() })?;
        let is_model_2 = batch.log_version() >= LogVersion::FOURTH;
        if !(command.instructions_only || is_model_2 && event.kind == EventKind::Block) {
            profile.add_event(event);
        }
        match event.kind {
            EventKind::Follow if is_model_2 => profile.add_follow(event),
            EventKind::Block => blocks.add_block(batch, event)?,
            EventKind::Dislike if batch.log_version() >= LogVersion::THIRD => {
                blocks.add_block(batch, event)?
            }
            EventKind::Unblock if blocks.remove_block(batch, event)? => {
                profile.remove_rejection(event)
            }
            _ => {}
        }
    }
    if let Some(row) = profile.into_row() {
        batch.put_sealed(key, profile_key, &row)?;
    }
    blocks.write_changes(batch)?;
    Ok(outcome)
}

/// Counts the user once for an item, whatever the user did with it and how often. Returns whether this event
/// counted.
fn count_user_once(
    batch: &mut CommandBatch<'_, '_>,
    user: &UserKey,
    key: &DataKey,
    event: &UserEvent,
    now: UnixMillis,
) -> Result<bool, ApplyError> {
    let item_key = item_user_key(user, key, event);
    if !event.is_positive() || batch.contains_key(&item_key) {
        return Ok(false);
    }
    batch.put(item_key, Vec::new())?;
    count_user(batch, counter_key(&event.item), &CountedUser::Linked, 1.0, now).map(|()| true)
}
