//! Events without a link to their user. They leave counters of items and pairs, and marks that lose their meaning
//! with the day's salt.

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_proto::store::{
    AggregateBody, AggregateEvent, AggregateEvents, OrderLine, OrderRow, SaltRow, TallyChange,
    UsersRefusal,
};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::tallies::add_tally;
use crate::cluster::clock_monitor::RIGHT_CLOCK_SKEW_MS_MAX;
use crate::crypto::DataKey;
use crate::users::rows::command_batch::CommandBatch;
use crate::users::rows::counters::{CountedUser, count_user, counter_key, day_of};
use crate::users::rows::event::{UserEvent, check_event_count};
use crate::users::rows::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::users::rows::schema::{FORMAT, UsersRowKind, mark_key, pair_key};

/// The number of bytes of a mark.
const MARK_BYTES: usize = 16;
/// The most expired marks that one command deletes. Their salt is deleted at once, so the marks mean nothing
/// any more.
const EXPIRED_MARKS_MAX: usize = 4096;
/// The most items of an order that make pairs. Their number grows with its square.
const ORDER_LINES_MAX: usize = 20;

/// Counts events. An event that was already seen that day counts as a duplicate and changes nothing.
pub(in crate::users) fn apply(
    batch: &mut CommandBatch<'_, '_>,
    change: &AggregateEvents,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    let day = change.day;
    if day_of(now) != Some(day) {
        return Err(
            CommandRefusal::malformed(format!("day {day} is not the day of the command")).into()
        );
    }
    let salt = salt_for_day(batch, change)?;
    let (events, tallies) = open_body(batch, change, &salt)?;
    delete_expired_marks(batch, day);
    let mut outcome = CommandOutcome::default();
    for (event, item) in &events {
        if !insert_mark(batch, day, &event.event_mark)? {
            outcome.duplicates += 1;
            continue;
        }
        outcome.accepted += 1;
        let has_orders = batch.log_version() >= LogVersion::SEVENTH;
        if event.weight > 0.0 && insert_mark(batch, day, &event.person_mark)? {
            let counted =
                CountedUser::Anonymous { day, event_day: has_orders.then_some(event.day.min(day)) };
            count_user(batch, counter_key(item.as_str()), &counted, event.weight, now)?;
        }
        if event.weight > 0.0 && has_orders && event.order_mark.len() == MARK_BYTES {
            count_pairs(batch, (day, now), &salt, event)?;
        }
    }
    for tally in &tallies {
        if tally.mark.is_empty() || admit_reaction(batch, day, tally)? {
            outcome.accepted += 1;
            add_tally(batch, &salt, tally)?;
        } else {
            outcome.duplicates += 1;
        }
    }
    Ok(outcome)
}

/// Marks a reaction. Returns false for a repeated one, and once the list has as many of its kind as it had items.
fn admit_reaction(
    batch: &mut CommandBatch<'_, '_>,
    day: u32,
    tally: &TallyChange,
) -> Result<bool, ApplyError> {
    let is_bounded = batch.log_version() >= LogVersion::THIRTEENTH && !tally.list_mark.is_empty();
    let items = tally.label.as_ref().and_then(|label| label.items).filter(|_| is_bounded);
    let Some(items) = items else { return insert_mark(batch, day, &tally.mark) };
    let key = mark_key(day, &tally.list_mark);
    let taken =
        batch.get(&key).and_then(|row| row.first_chunk().copied()).map_or(0, u32::from_le_bytes);
    if taken >= items || !insert_mark(batch, day, &tally.mark)? {
        return Ok(false);
    }
    batch.put(key, (taken + 1).to_le_bytes().into()).map(|()| true)
}

/// Adds a purchase to its order, and counts its pair with each earlier item of the order. The order is kept for the day,
/// so its lines may come in several requests. A user counts once a day for a pair.
fn count_pairs(
    batch: &mut CommandBatch<'_, '_>,
    (day, now): (u32, UnixMillis),
    salt: &DataKey,
    event: &AggregateEvent,
) -> Result<(), ApplyError> {
    let key = mark_key(day, &event.order_mark);
    let mut lines = batch.get_sealed::<OrderRow>(salt, &key)?.unwrap_or_default().lines;
    if lines.len() >= ORDER_LINES_MAX || lines.iter().any(|line| line.item == event.item) {
        return Ok(());
    }
    for line in &lines {
        let (one, other) = (&line.person_mark[..], &event.person_mark[..]);
        if insert_mark(batch, day, &salt.keyed_hash("pair", &[one.min(other), one.max(other)]))? {
            let counted = CountedUser::Anonymous { day, event_day: None };
            count_user(batch, pair_key(&line.item, &event.item), &counted, 1.0, now)?;
        }
    }
    lines.push(OrderLine { item: event.item.clone(), person_mark: event.person_mark.clone() });
    batch.put_sealed(salt, key, &OrderRow { format: FORMAT, lines })
}

/// Decodes the outcome of a command that [`crate::users::CommandBuilder::record_anonymous_events`] built. The builder
/// has checked the events. So if a group calls the command malformed, only its day is wrong: midnight has passed. The
/// command must then be built again.
///
/// # Errors
/// [`CommandRefusal`] if the command changed nothing.
pub fn decode_anonymous_outcome(outcome: &[u8]) -> Result<CommandOutcome, CommandRefusal> {
    CommandOutcome::decode(outcome).map_err(|refusal| match refusal.code {
        UsersRefusal::Malformed => CommandRefusal::wrong_salt(refusal.reason),
        _ => refusal,
    })
}

/// Returns the time for which to build a command on its `attempt`th try, from 0. Around midnight, the leader's clock
/// may be on another day than this node's. The second and the third try cover both neighboring days.
#[must_use]
pub fn retry_time(now: UnixMillis, attempt: usize) -> UnixMillis {
    match attempt % 3 {
        0 => now,
        1 => now.plus_ms(RIGHT_CLOCK_SKEW_MS_MAX),
        _ => now.plus_ms(-RIGHT_CLOCK_SKEW_MS_MAX),
    }
}

/// Returns the day's salt. On a new day, the command's salt becomes the day's salt. Later commands must bring
/// that one.
fn salt_for_day(
    batch: &mut CommandBatch<'_, '_>,
    change: &AggregateEvents,
) -> Result<DataKey, ApplyError> {
    let wrapped =
        change.salt.as_ref().ok_or_else(|| CommandRefusal::malformed("there is no salt"))?;
    let key = UsersRowKind::Salt.prefix();
    let stored: Option<SaltRow> = batch.get_plain(&key)?;
    match &stored {
        Some(row) if row.day > change.day => {
            return Err(CommandRefusal::wrong_salt(format!("day {} is over", change.day)).into());
        }
        Some(row) if row.day == change.day && row.salt.as_ref() != Some(wrapped) => {
            return Err(
                CommandRefusal::wrong_salt(format!("day {} has another salt", change.day)).into()
            );
        }
        _ => (),
    }
    let salt = batch.cipher.unwrap_salt(change.day, wrapped)?;
    if stored.is_none_or(|row| row.day < change.day) {
        let row = SaltRow { format: FORMAT, day: change.day, salt: Some(wrapped.clone()) };
        batch.put_plain(key, &row)?;
    }
    Ok(salt)
}

/// The events of a command with their items, and its tallies.
type OpenBody = (Vec<(AggregateEvent, ItemId)>, Vec<TallyChange>);

fn open_body(
    batch: &CommandBatch<'_, '_>,
    change: &AggregateEvents,
    salt: &DataKey,
) -> Result<OpenBody, ApplyError> {
    let sealed =
        change.body.as_ref().ok_or_else(|| CommandRefusal::malformed("there is no body"))?;
    let plain = salt.open_body(&batch.cipher.day_context(change.day), sealed)?;
    let body = AggregateBody::decode(plain.as_slice())
        .map_err(|_| CommandRefusal::malformed("the events could not be read"))?;
    check_event_count(body.events.len())?;
    // A replica of an earlier release would skip the field.
    let tallies =
        if batch.log_version() >= LogVersion::ELEVENTH { body.tallies } else { Vec::new() };
    check_event_count(tallies.len())?;
    let checked =
        body.events.into_iter().map(|event| check_event(&event).map(|item| (event, item)));
    Ok((checked.collect::<Result<_, CommandRefusal>>()?, tallies))
}

fn check_event(event: &AggregateEvent) -> Result<ItemId, CommandRefusal> {
    if event.person_mark.len() != MARK_BYTES || event.event_mark.len() != MARK_BYTES {
        return Err(CommandRefusal::malformed(format!("a mark has {MARK_BYTES} bytes")));
    }
    if !(0.0..=1.0).contains(&event.weight) {
        return Err(CommandRefusal::malformed("a weight is not within 0 and 1"));
    }
    ItemId::new(event.item.as_str()).map_err(|error| CommandRefusal::malformed(error.to_string()))
}

/// Sets a mark. Returns whether it is new.
fn insert_mark(
    batch: &mut CommandBatch<'_, '_>,
    day: u32,
    mark: &[u8],
) -> Result<bool, ApplyError> {
    let key = mark_key(day, mark);
    if batch.contains_key(&key) {
        return Ok(false);
    }
    batch.put(key, Vec::new()).map(|()| true)
}

/// Deletes some marks of the days before `day`. Returns whether more may be left.
pub(super) fn delete_expired_marks(batch: &mut CommandBatch<'_, '_>, day: u32) -> bool {
    let old = batch.stored_keys(&mark_key(0, &[]), &mark_key(day, &[]), EXPIRED_MARKS_MAX);
    old.iter().for_each(|key| batch.delete(key.to_vec()));
    old.len() == EXPIRED_MARKS_MAX
}

/// Returns two marks under a day's salt: one of the user at the item, and one of the event.
pub(super) fn event_marks(
    salt: &DataKey,
    user: &[u8; 32],
    item: &str,
    event: &str,
) -> [[u8; 16]; 2] {
    [
        salt.keyed_hash("person", &[user, item.as_bytes()]),
        salt.keyed_hash("event", &[user, event.as_bytes()]),
    ]
}

/// Returns the mark of a purchase's order. Without the order's id, the time stands for it.
pub(super) fn order_mark(salt: &DataKey, user: &[u8; 32], purchase: &UserEvent) -> [u8; 16] {
    match &purchase.order {
        Some(order) => salt.keyed_hash("order", &[user, order.as_str().as_bytes()]),
        None => salt.keyed_hash("moment", &[user, &purchase.at.0.to_be_bytes()]),
    }
}
