//! Events that are linked to their user.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_proto::store::{ChangeOrigin, LinkedEvents};
use bailiwick_raft::mutant::{Mutant, is_planted};
use bailiwick_raft::types::LogVersion;

use super::undo::{StoredUndos, UndoRequest, UndoableEvents, is_moved_undo};
use super::user_orders::UserOrders;
use super::user_writer::UserWriter;
use crate::rows::blocks::BlockedItemsBuilder;
use crate::rows::command_batch::CommandBatch;
use crate::rows::event::{
    EventKind, ProfileSection, UserEvent, check_event_count, profile_section,
};
use crate::rows::facts::merge_facts;
use crate::rows::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::rows::profile::ProfileBuilder;
use crate::rows::tombstone::{ErasureRecord, EventArrival};

/// Parses the events of a command. An event time after the command's own time counts as the command's time.
pub(super) fn parse_events(
    events: &LinkedEvents,
    log_version: LogVersion,
    now: UnixMillis,
) -> Result<Vec<UserEvent>, CommandRefusal> {
    check_event_count(events.events.len())?;
    let has_sales = log_version >= LogVersion::SALES;
    let clamped = |event: UserEvent| UserEvent {
        at: event.at.min(now),
        sale: if has_sales { event.sale } else { None },
        is_by_order: event.is_by_order && has_sales,
        order_line: event.order_line.filter(|_| log_version >= LogVersion::ORDER_CLAIMS),
        reason: event.reason.filter(|reason| {
            log_version
                >= match reason.key {
                    key if key.is_of_other_domains() => LogVersion::SHARING,
                    key if key.is_of_continue() => LogVersion::SERIES,
                    _ => LogVersion::CARD_REASONS,
                }
        }),
        progress: event.progress.filter(|_| log_version >= LogVersion::PLAY_PROGRESS),
        ..event
    };
    events.events.iter().map(|row| UserEvent::from_row(row).map(clamped)).collect()
}

/// Drops events from before an erasure or a reset, and returns the others. Each dropped event gets a deduplication
/// hash, so that the group recognizes it if it is sent again.
pub(super) fn without_erased(
    batch: &mut CommandBatch<'_, '_>,
    erasure: &ErasureRecord,
    events: Vec<UserEvent>,
    arrival: EventArrival,
) -> Result<Vec<UserEvent>, ApplyError> {
    let is_erased =
        |event: &UserEvent| erasure.is_past(event, arrival, |key| batch.contains_key(key));
    let (erased, remaining): (Vec<_>, Vec<_>) = events.into_iter().partition(is_erased);
    let dedup_hashes = erased.iter().filter_map(|event| erasure.event_hash_key(event));
    for dedup_hash in dedup_hashes {
        batch.put(dedup_hash, Vec::new())?;
    }
    Ok(remaining)
}

/// Returns the items that the events name, if they only add to the profile. An opinion or an undo may take an item out.
pub(super) fn list_added_items(events: &[UserEvent]) -> Option<BTreeSet<String>> {
    let mut items = BTreeSet::new();
    for event in events {
        let is_observed = profile_section(event.kind) == ProfileSection::Behavior;
        if !is_observed && event.kind != EventKind::Impression {
            return None;
        }
        if is_observed {
            items.insert(event.item.to_string());
        }
        items.extend(event.reason_item().map(ItemId::to_string));
    }
    Some(items)
}

/// Returns the time of each item's last block or unblock, for a command that may be older.
fn date_last_blocks(
    batch: &CommandBatch<'_, '_>,
    writer: &mut UserWriter,
) -> Result<BTreeMap<ItemId, UnixMillis>, ApplyError> {
    if writer.origin != ChangeOrigin::Outbox || batch.log_version() < LogVersion::OUTBOX {
        return Ok(BTreeMap::new());
    }
    let mut instructions =
        writer.select_events(batch, |event| event.meant_kind().is_instruction())?;
    instructions.sort_by_key(|event| event.at);
    Ok(instructions.into_iter().map(|event| (event.item, event.at)).collect())
}

/// Records events. An event whose id or order's line is already stored counts as a duplicate and changes nothing.
pub(super) fn apply(
    batch: &mut CommandBatch<'_, '_>,
    writer: &mut UserWriter,
    events: &[UserEvent],
    command: &LinkedEvents,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    if let Some(stated) = &command.facts {
        let stored = writer.read_facts(batch)?;
        let merged = merge_facts(stored.as_ref(), writer.role(), stated, batch.log_version(), now)?;
        // A token has stated them now, however old its events are.
        if stated.stated_ms != 0 {
            writer.note_use(now);
        }
        if merged != stored {
            writer.put_facts(batch, merged)?;
        }
    }
    let mut outcome = CommandOutcome::default();
    let key = writer.key.clone();
    let mut profile =
        ProfileBuilder::new(writer.read_profile(batch)?).with_log_version(batch.log_version());
    let mut undoable = UndoableEvents::new(events);
    let mut blocks = BlockedItemsBuilder::new(writer.user, &key);
    let undos = StoredUndos::read_for_events(batch, writer, events)?;
    let last_blocks = date_last_blocks(batch, writer)?;
    // An expired undo no longer says which events it took back. All events of its time have expired with it.
    let expired_undo_ms = writer.record.as_ref().and_then(|record| record.expired_undo_ms);
    let mut orders = UserOrders::from_rows(batch, writer, events)?;
    for event in events {
        let is_stored = writer.has_event(batch, &event.id)?;
        let is_moved_undo = is_moved_undo(batch, writer.origin, event);
        let is_repeat = is_stored && !is_moved_undo && !is_planted(Mutant::CountTwice)
            || undos.covers_event(event)
            || Some(event.at.0) <= expired_undo_ms && !event.meant_kind().is_instruction()
            || event.undo.is_none() && last_blocks.get(&event.item) > Some(&event.at);
        if !orders.admit_event(batch, writer, event, !is_repeat, &mut outcome)? {
            outcome.duplicates += 1;
            continue;
        }
        outcome.accepted += 1;
        writer.note_use(event.at);
        if let Some(target) = &event.undo {
            let undone = undoable.take_back(
                batch,
                writer,
                UndoRequest { undo: event, target },
                &mut profile,
                &mut blocks,
            )?;
            let is_matched = undone.is_some();
            let is_booked =
                |event: &&UserEvent| event.sale.as_ref().is_some_and(|it| it.booked_day.is_some());
            outcome
                .refunds
                .extend(undone.iter().flatten().filter(is_booked).map(UserEvent::to_row));
            *if is_matched { &mut outcome.undone } else { &mut outcome.unmatched } += 1;
            // The stored undo lets a repeated one leave newer events alone. One that names its event needs none.
            if is_matched && target.event.is_none() {
                writer.add_event(batch, event, None)?;
                if let Some(record) = &mut writer.record
                    && batch.log_version() >= LogVersion::CHOICE_RECORD
                {
                    record.undone_ms = record.undone_ms.max(Some(event.at.0));
                }
            } else if is_moved_undo && !is_stored {
                writer.add_event(batch, event, None)?;
            }
            continue;
        }
        undoable.add_event(event);
        let counted_at = if batch.log_version() >= LogVersion::EVENT_DAYS { event.at } else { now };
        writer.add_event(batch, event, (!command.uncounted).then_some(counted_at))?;
        let is_model_2 = batch.log_version() >= LogVersion::POLICY_MODEL_2;
        if !(command.instructions_only || is_model_2 && event.kind == EventKind::Block) {
            profile.add_event(event);
        }
        match event.kind {
            EventKind::Follow if is_model_2 => profile.add_follow(event.item.as_str(), event.at.0),
            EventKind::Block => blocks.add_block(batch, event)?,
            EventKind::Dislike if batch.log_version() >= LogVersion::INSTRUCTIONS => {
                blocks.add_block(batch, event)?
            }
            EventKind::Unblock
                if blocks.remove_block(batch, &event.item, i64::MIN..=event.at.0)? =>
            {
                profile.remove_rejection(event)
            }
            _ => {}
        }
    }
    if let Some(row) = profile.into_row() {
        writer.put_profile(batch, row)?;
    }
    blocks.write_changes(batch)?;
    Ok(outcome)
}
