//! Events as logs before version 10 store them: a record for each, and one for each item that counts the user.

use bailiwick_base::injected_bug;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::EventRecord;
use bailiwick_raft::store::machine::KeyValue;

use super::user_writer::UserWriter;
use crate::records::command_batch::CommandBatch;
use crate::records::counters::{LinkedCount, count_linked_user, day_of, uncount_user};
use crate::records::event::{UserEvent, event_record_key};
use crate::records::outcome::{ApplyError, skip_damaged};
use crate::records::schema::UsersRecordKind;

/// The most event records of a user that one command converts.
pub(super) const CONVERTED_EVENTS_MAX: usize = 1000;

pub(super) fn item_user_key(writer: &UserWriter, event: &UserEvent) -> Vec<u8> {
    let id = writer.key.keyed_hash("item", &[event.item.as_str().as_bytes()]);
    UsersRecordKind::ItemUser.user_part_key(&writer.user, &id)
}

/// Writes an event's record. With a time, the event counts its user for the item.
pub(super) fn put_event(
    batch: &mut CommandBatch<'_, '_>,
    writer: &UserWriter,
    event: &UserEvent,
    counted_at: Option<UnixMillis>,
) -> Result<(), ApplyError> {
    if let Some(day) = counted_at.and_then(day_of) {
        batch.put(item_user_key(writer, event), Vec::new())?;
        count_linked_user(batch, event.item.as_str(), LinkedCount { day, unplayed: 0.0 })?;
    }
    let row = EventRecord { counted_day: counted_at.and_then(day_of), ..event.to_record() };
    batch.put_sealed(&writer.key, event_record_key(&writer.user, &writer.key, &event.id), &row)
}

/// Returns the first event records. A scan from the start would pass all those that were deleted since the last snapshot.
fn list_event_records(
    batch: &CommandBatch<'_, '_>,
    writer: &UserWriter,
    limit: usize,
) -> Vec<KeyValue> {
    let after = writer.head.as_ref().and_then(|head| head.converted_upto.as_deref());
    batch.next_stored_records(&writer.record_key(UsersRecordKind::Event), after, limit)
}

/// Moves the first `limit` event records into buckets, and their counts into the head. Returns how many there were.
pub(super) fn convert_events(
    batch: &mut CommandBatch<'_, '_>,
    writer: &mut UserWriter,
    limit: usize,
) -> Result<usize, ApplyError> {
    if !writer.has_event_rows() {
        return Ok(0);
    }
    let rows = list_event_records(batch, writer, limit);
    let events = uncount_events(batch, writer, limit)?;
    for row in &rows {
        batch.delete(row.key.to_vec());
    }
    for (event, day) in events.into_iter().skip(injected_bug!(ConvertLosesEvents).into()) {
        writer.note_use(event.at);
        writer.add_event(batch, &event, day.map(|day| UnixMillis(i64::from(day) * DAY_MS)))?;
    }
    if let Some(head) = &mut writer.head {
        head.converted_upto =
            limit.checked_sub(1).and_then(|last| rows.get(last)).map(|row| row.key.to_vec());
    }
    if rows.len() < limit {
        batch.delete_prefix(&writer.record_key(UsersRecordKind::ItemUser));
        if let Some(head) = &mut writer.head {
            head.has_event_rows = false;
        }
    }
    Ok(rows.len())
}

/// Takes the counts of the first `limit` event records out of the counters. Returns their events, each with the day of the
/// count that it had.
pub(super) fn uncount_events(
    batch: &mut CommandBatch<'_, '_>,
    writer: &UserWriter,
    limit: usize,
) -> Result<Vec<(UserEvent, Option<u32>)>, ApplyError> {
    let mut found = Vec::new();
    for stored in list_event_records(batch, writer, limit) {
        let opened =
            batch.cipher.open_record::<EventRecord>(&writer.key, &stored.key, &stored.value);
        let row = skip_damaged(opened.map_err(ApplyError::from))?;
        found.extend(
            row.and_then(|row| Some((UserEvent::from_record(&row).ok()?, row.counted_day))),
        );
    }
    // Records of release 0.1 don't name the day on which they counted. There the oldest event counted, on its own day.
    found
        .sort_by_cached_key(|(event, day)| (day.is_none(), event.at, event.id.as_str().to_owned()));
    for (event, counted_day) in &mut found {
        let counted_key = Some(item_user_key(writer, event))
            .filter(|key| event.is_positive() && batch.contains_key(key));
        *counted_day = if counted_key.is_some() { counted_day.or(day_of(event.at)) } else { None };
        if let Some(key) = counted_key {
            batch.delete(key);
        }
        counted_day.map_or(Ok(()), |day| {
            uncount_user(batch, event.item.as_str(), LinkedCount { day, unplayed: 0.0 })
        })?;
    }
    Ok(found)
}
