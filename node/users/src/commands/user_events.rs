//! Applies events that are linked to a user: stores them, and updates the profile, the blocked items and the counters.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_base::injected_bug;
use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_proto::store::{ChangeOrigin, DecisionFacts, LinkedEvents};
use bailiwick_proto::validate::CardReason;
use bailiwick_raft::types::LogVersion;

use super::undo::{StoredUndos, UndoRequest, UndoableEvents, is_moved_undo};
use super::user_orders::UserOrders;
use super::user_writer::UserWriter;
use crate::records::blocks::BlockedItemsBuilder;
use crate::records::command_batch::CommandBatch;
use crate::records::event::{
    EventKind, ProfileSection, UserEvent, check_event_count, profile_section,
};
use crate::records::facts::merge_facts;
use crate::records::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::records::profile::ProfileBuilder;
use crate::records::tombstone::{EventArrival, OpenTombstone};

/// Parses the events of a command. An event's time is capped at the time of the command.
pub(super) fn parse_events(
    command: &LinkedEvents,
    log_version: LogVersion,
    now: UnixMillis,
) -> Result<Vec<UserEvent>, CommandRefusal> {
    check_event_count(command.events.len())?;

    let mut events = Vec::with_capacity(command.events.len());
    for encoded in &command.events {
        let mut event = UserEvent::from_record(encoded)?;
        event.at = event.at.min(now);
        drop_unsupported_fields(&mut event, log_version);
        events.push(event);
    }
    Ok(events)
}

/// Clears the fields that are newer than the log's version. Replicas of an older release ignore them, and all replicas
/// must store the same bytes.
fn drop_unsupported_fields(event: &mut UserEvent, log_version: LogVersion) {
    if log_version < LogVersion::SALES {
        event.sale = None;
        event.is_by_order = false;
    }
    if log_version < LogVersion::ORDER_CLAIMS {
        event.order_line = None;
    }
    if event.reason.as_ref().is_some_and(|reason| log_version < first_version_with(reason)) {
        event.reason = None;
    }
    if log_version < LogVersion::PLAY_PROGRESS {
        event.progress = None;
    }
}

/// Returns the first log version that stores this kind of reason.
fn first_version_with(reason: &CardReason) -> LogVersion {
    if reason.key.is_of_other_domains() {
        LogVersion::SHARING
    } else if reason.key.is_of_continue() {
        LogVersion::SERIES
    } else {
        LogVersion::CARD_REASONS
    }
}

/// Drops events from before an erasure or a reset, and returns the others. Each dropped event gets a deduplication
/// hash, so that the group recognizes it if it is sent again.
pub(super) fn without_erased(
    batch: &mut CommandBatch<'_, '_>,
    erasure: &OpenTombstone,
    events: Vec<UserEvent>,
    arrival: EventArrival,
) -> Result<Vec<UserEvent>, ApplyError> {
    let (erased, remaining): (Vec<_>, Vec<_>) = events
        .into_iter()
        .partition(|event| erasure.is_past(event, arrival, |key| batch.contains_key(key)));

    for event in &erased {
        if let Some(dedup_hash) = erasure.event_hash_key(event) {
            batch.put(dedup_hash, Vec::new())?;
        }
    }
    Ok(remaining)
}

/// Returns the items that the events refer to, so that only their part of a long profile has to be read. Returns `None`
/// if an event may also remove an item from the profile, as an opinion or an undo can.
pub(super) fn list_added_items(events: &[UserEvent]) -> Option<BTreeSet<String>> {
    let mut items = BTreeSet::new();
    for event in events {
        if profile_section(event.kind) == ProfileSection::Behavior {
            items.insert(event.item.to_string());
        } else if event.kind != EventKind::Impression {
            return None;
        }
        if let Some(item) = event.reason_item() {
            items.insert(item.to_string());
        }
    }
    Some(items)
}

/// Returns the time of each item's last block or unblock. Only a command from the outbox needs them, because it can
/// arrive after newer ones.
fn read_last_blocks(
    batch: &CommandBatch<'_, '_>,
    writer: &mut UserWriter,
) -> Result<BTreeMap<ItemId, UnixMillis>, ApplyError> {
    if writer.origin != ChangeOrigin::Outbox || batch.log_version() < LogVersion::OUTBOX {
        return Ok(BTreeMap::new());
    }

    let mut instructions =
        writer.select_events(batch, |event| event.target_kind().is_instruction())?;
    instructions.sort_by_key(|event| event.at);
    Ok(instructions.into_iter().map(|event| (event.item, event.at)).collect())
}

/// The user's stored undos and blocks, which win over older events that arrive late.
struct LaterChanges {
    undos: StoredUndos,
    last_blocks: BTreeMap<ItemId, UnixMillis>,
    /// The time of the last undo that has expired.
    expired_undo_ms: Option<i64>,
}

impl LaterChanges {
    fn read(
        batch: &CommandBatch<'_, '_>,
        writer: &mut UserWriter,
        events: &[UserEvent],
    ) -> Result<Self, ApplyError> {
        Ok(Self {
            undos: StoredUndos::read_for_events(batch, writer, events)?,
            last_blocks: read_last_blocks(batch, writer)?,
            expired_undo_ms: writer.head.as_ref().and_then(|head| head.expired_undo_ms),
        })
    }

    fn supersede(&self, batch: &CommandBatch<'_, '_>, event: &UserEvent) -> bool {
        if self.undos.covers_event(batch, event) {
            return true;
        }

        // An expired undo no longer says which events it took back, but all events of its time have expired with it.
        let is_expired = self.expired_undo_ms.is_some_and(|undo_ms| event.at.0 <= undo_ms);
        if is_expired && !event.target_kind().is_instruction() {
            return true;
        }

        let last_block = self.last_blocks.get(&event.item);
        event.undo.is_none() && last_block.is_some_and(|at| !batch.precedes(*at, event.at))
    }
}

/// Records events. An event whose id or order line is already stored counts as a duplicate and changes nothing.
pub(super) fn apply(
    batch: &mut CommandBatch<'_, '_>,
    writer: &mut UserWriter,
    events: &[UserEvent],
    command: &LinkedEvents,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    if let Some(facts) = &command.facts {
        update_facts(batch, writer, facts, now)?;
    }

    let log_version = batch.log_version();
    let key = writer.key.clone();
    let mut profile =
        ProfileBuilder::new(writer.read_profile(batch)?).with_log_version(log_version);
    let mut undoable = UndoableEvents::new(events);
    let mut blocks = BlockedItemsBuilder::new(writer.user, &key);
    let later_changes = LaterChanges::read(batch, writer, events)?;
    let mut orders = UserOrders::read_for_events(batch, writer, events)?;

    let mut outcome = CommandOutcome::default();
    for event in events {
        let is_stored = writer.has_event(batch, &event.id)?;
        let is_moved_undo = is_moved_undo(batch, writer.origin, event);
        let is_duplicate = is_stored && !is_moved_undo && !injected_bug!(CountTwice);
        let may_be_new = !is_duplicate && !later_changes.supersede(batch, event);
        if !orders.admit_event(batch, writer, event, may_be_new, &mut outcome)? {
            outcome.duplicates += 1;
            continue;
        }
        outcome.accepted += 1;
        writer.note_use(event.at);

        if let Some(target) = &event.undo {
            let request = UndoRequest { undo: event, target };
            let undone = undoable.take_back(batch, writer, request, &mut profile, &mut blocks)?;
            count_undo(&mut outcome, undone.as_deref());

            // An undo is stored so that a retry of it leaves newer events alone. That can't happen to an undo that
            // names its event.
            if undone.is_some() && target.event.is_none() {
                store_undo(batch, writer, event)?;
            } else if is_moved_undo && !is_stored {
                writer.add_event(batch, event, None)?;
            }
        } else {
            undoable.add_event(event);
            let counted_at = if command.uncounted {
                None
            } else if log_version >= LogVersion::EVENT_DAYS {
                Some(event.at)
            } else {
                Some(now)
            };
            writer.add_event(batch, event, counted_at)?;
            update_profile(batch, &mut profile, &mut blocks, event, command)?;
        }
    }

    if let Some(changed) = profile.into_record() {
        writer.put_profile(batch, changed)?;
    }
    blocks.write_changes(batch)?;
    Ok(outcome)
}

/// Merges the facts that came with the events, such as the user's age, into the stored ones.
fn update_facts(
    batch: &mut CommandBatch<'_, '_>,
    writer: &mut UserWriter,
    facts: &DecisionFacts,
    now: UnixMillis,
) -> Result<(), ApplyError> {
    let stored = writer.read_facts(batch)?;
    let merged = merge_facts(stored.as_ref(), writer.role(), facts, batch.log_version(), now)?;

    // Facts with a time come from a token, so the user is active now, however old the events are.
    if facts.stated_ms != 0 {
        writer.note_use(now);
    }
    if merged != stored {
        writer.put_facts(batch, merged)?;
    }
    Ok(())
}

/// Adds the result of an undo to the outcome. `undone` is `None` if the undo matched no event.
fn count_undo(outcome: &mut CommandOutcome, undone: Option<&[UserEvent]>) {
    let Some(undone) = undone else {
        outcome.unmatched += 1;
        return;
    };

    outcome.undone += 1;
    for event in undone {
        if event.sale.as_ref().is_some_and(|sale| sale.booked_day.is_some()) {
            outcome.refunds.push(event.to_record());
        }
    }
}

fn store_undo(
    batch: &mut CommandBatch<'_, '_>,
    writer: &mut UserWriter,
    undo: &UserEvent,
) -> Result<(), ApplyError> {
    writer.add_event(batch, undo, None)?;
    if let Some(head) = &mut writer.head
        && batch.log_version() >= LogVersion::CHOICE_RECORD
    {
        head.undone_ms = head.undone_ms.max(Some(undo.at.0));
    }
    Ok(())
}

/// Applies a new event to the user's profile and blocked items.
fn update_profile(
    batch: &CommandBatch<'_, '_>,
    profile: &mut ProfileBuilder,
    blocks: &mut BlockedItemsBuilder<'_>,
    event: &UserEvent,
    command: &LinkedEvents,
) -> Result<(), ApplyError> {
    // Since policy model 2, blocks are not part of the profile, and follows have a list of their own.
    let is_model_2 = batch.log_version() >= LogVersion::POLICY_MODEL_2;
    let is_only_blocked = is_model_2 && event.kind == EventKind::Block;
    if !command.instructions_only && !is_only_blocked {
        profile.add_event(event);
    }

    match event.kind {
        EventKind::Follow if is_model_2 => profile.add_follow(event.item.as_str(), event.at.0),
        EventKind::Block => blocks.add_block(batch, event)?,
        EventKind::Dislike if batch.log_version() >= LogVersion::INSTRUCTIONS => {
            blocks.add_block(batch, event)?;
        }
        EventKind::Unblock => {
            let was_blocked =
                blocks.remove_block(batch, &event.item, |at| batch.precedes(at, event.at))?;
            if was_blocked {
                profile.remove_rejection(event);
            }
        }
        _ => {}
    }
    Ok(())
}
