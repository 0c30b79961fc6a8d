//! Buckets of events. An event stands in the first bucket of its user whose bound is at least the hash of its id.

use bailiwick_core::ids::{EventId, UnixMillis};
use bailiwick_proto::store::BucketRecord;
use bailiwick_proto::validate::{CardReason, ReasonKey, UndoTarget};
use prost::Message as _;

use super::event::{EventKind, UserEvent, hash_event_id};
use super::packed_texts::{push_text, steps_to_times, take_text, times_to_steps};
use super::record_cipher::RecordCipher;
use super::schema::{FORMAT, UsersRecordKind, VersionedRecord as _};
use crate::crypto::{DataKey, SealError, UserKey};

/// A larger bucket splits in two.
const BUCKET_BYTES_MAX: usize = 2 << 10;
const KIND_BITS: u8 = 0x0f;
const HAS_VALUE: u8 = 0x10;
const HAS_POSITION: u8 = 0x20;
const HAS_LOG_ID: u8 = 0x40;
const HAS_TARGET: u8 = 0x80;
/// The bit beside a reason's number.
const HAS_REASON_ITEM: u8 = 0x80;
const _: () = assert!(EventKind::ALL.len() <= 1 << KIND_BITS.count_ones());

/// Returns the lowest bound that the bucket of an event can have.
pub(crate) fn hash_to_bound(hash: &[u8]) -> u64 {
    hash.first_chunk().copied().map_or(0, u64::from_be_bytes)
}

pub(crate) fn bucket_key(user: &UserKey, bound: u64) -> Vec<u8> {
    UsersRecordKind::Bucket.user_part_key(user, &bound.to_be_bytes())
}

pub(crate) fn key_to_bound(key: &[u8]) -> u64 {
    let bound = UsersRecordKind::Bucket.read_user_part(key).and_then(|(_, it)| it.try_into().ok());
    bound.map_or(u64::MAX, u64::from_be_bytes)
}

/// Opens the bucket with the key `at`.
pub(crate) fn open_bucket(
    cipher: &RecordCipher,
    key: &DataKey,
    at: &[u8],
    value: &[u8],
) -> Result<Vec<UserEvent>, SealError> {
    unpack(&cipher.open_record(key, at, value)?)
        .ok_or(SealError::Malformed { what: BucketRecord::WHAT })
}

/// Returns the records for the events of one bucket, with their bounds. The last one has the bucket's own.
pub(crate) fn split_bucket(
    key: &DataKey,
    bound: u64,
    events: &[UserEvent],
) -> Vec<(u64, BucketRecord)> {
    let row = pack(events);
    if row.encoded_len() <= BUCKET_BYTES_MAX {
        return vec![(bound, row)];
    }
    let hashes: Vec<_> =
        events.iter().map(|event| hash_to_bound(&hash_event_id(key, &event.id))).collect();
    let middle = *hashes.clone().select_nth_unstable((hashes.len() - 1) / 2).1;
    let select = |is_lower: bool| {
        let part = events.iter().zip(&hashes).filter(|(_, hash)| (**hash <= middle) == is_lower);
        part.map(|(event, _)| event.clone()).collect::<Vec<_>>()
    };
    match select(false) {
        upper if upper.is_empty() => vec![(bound, row)],
        upper => {
            [split_bucket(key, middle, &select(true)), split_bucket(key, bound, &upper)].concat()
        }
    }
}

fn pack(events: &[UserEvent]) -> BucketRecord {
    let mut events: Vec<_> = events.iter().collect();
    events.sort_by_key(|event| (event.at, event.id.as_str()));
    let times = times_to_steps(events.iter().map(|event| event.at.0));
    let mut row = BucketRecord { format: FORMAT, times, ..BucketRecord::default() };
    for (
        place,
        UserEvent {
            id,
            item,
            kind,
            value,
            log_id,
            position,
            undo,
            sale,
            order_line,
            reason,
            progress,
            ..
        },
    ) in (0..).zip(events)
    {
        let target = undo
            .iter()
            .flat_map(|it| [it.kind.as_str(), it.event.as_ref().map_or("", EventId::as_str)]);
        let texts = [id.as_str(), item.as_str()].into_iter().chain(log_id.as_deref()).chain(target);
        for text in texts {
            push_text(&mut row.texts, text);
        }
        let flags = [
            value.map(|_| HAS_VALUE),
            position.map(|_| HAS_POSITION),
            log_id.as_ref().map(|_| HAS_LOG_ID),
            undo.as_ref().map(|_| HAS_TARGET),
        ];
        row.kinds.push(flags.into_iter().flatten().fold(*kind as u8, |all, flag| all | flag));
        row.values.extend(value);
        row.positions.extend(position);
        row.sales.extend(sale.clone().map(|sale| (place, sale)));
        row.order_places.extend(order_line.map(|_| place));
        row.order_lines.extend(order_line);
        row.progress_places.extend(progress.map(|_| place));
        row.progress.extend(progress);
        if let Some(CardReason { key, item }) = reason {
            row.reasons.resize(place as usize, 0);
            row.reasons.push(key.to_number() | item.as_ref().map_or(0, |_| HAS_REASON_ITEM));
            if let Some(item) = item {
                push_text(&mut row.texts, item.as_str());
            }
        }
    }
    row
}

pub(crate) fn unpack(row: &BucketRecord) -> Option<Vec<UserEvent>> {
    let texts = &mut &row.texts[..];
    let mut values = row.values.iter();
    let mut positions = row.positions.iter();
    let mut lines = row.order_places.iter().zip(&row.order_lines).peekable();
    let mut shares = row.progress_places.iter().zip(&row.progress).peekable();
    let unpack_event = |(place, (flags, at_ms)): (u32, (&u8, i64))| {
        let has = |flag: u8| flags & flag != 0;
        let mut event = UserEvent {
            id: EventId::new(take_text(texts)?).ok()?,
            item: take_text(texts)?.parse().ok()?,
            kind: *EventKind::ALL.get(usize::from(flags & KIND_BITS))?,
            at: UnixMillis(at_ms),
            value: has(HAS_VALUE).then(|| values.next().copied()).flatten(),
            progress: shares.next_if(|(own, _)| **own == place).map(|(_, share)| *share),
            position: has(HAS_POSITION).then(|| positions.next().copied()).flatten(),
            log_id: has(HAS_LOG_ID).then(|| take_text(texts)).flatten(),
            order: None,
            undo: None,
            sale: row.sales.get(&place).cloned(),
            item_kind: None,
            is_sensitive: false,
            is_by_order: false,
            order_line: lines.next_if(|(own, _)| **own == place).map(|(_, line)| *line),
            reason: None,
        };
        if has(HAS_TARGET) {
            let kind = take_text(texts)?.parse().ok()?;
            event.undo = Some(UndoTarget { kind, event: take_text(texts)?.parse().ok() });
        }
        if let Some(byte) = row.reasons.get(place as usize).filter(|byte| **byte != 0) {
            let has_item = byte & HAS_REASON_ITEM != 0;
            let item = if has_item { take_text(texts)?.parse().ok() } else { None };
            let key = ReasonKey::from_number(byte & !HAS_REASON_ITEM)?;
            event.reason = Some(CardReason { key, item });
        }
        Some(event)
    };
    (0..).zip(row.kinds.iter().zip(steps_to_times(&row.times))).map(unpack_event).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{NOW, test_event};

    #[test]
    fn every_field_of_every_kind_survives_its_bucket() {
        let events: Vec<_> = (0_i64..)
            .zip(EventKind::ALL)
            .map(|(number, kind)| UserEvent {
                at: NOW.plus_ms(number),
                value: (number % 2 == 0).then_some(4.5),
                progress: (number % 4 == 2).then_some(0.37),
                position: (number % 3 == 0).then_some(7),
                order_line: (number % 5 == 1).then_some(number.cast_unsigned()),
                reason: ReasonKey::from_number(number as u8 % 3).map(|key| CardReason {
                    key,
                    item: (number % 2 == 0).then(|| "tent".parse().unwrap()),
                }),
                sale: (number == 5).then(Default::default),
                log_id: (number % 4 == 0).then(|| "IeLtYk1CaFJZFmJKuFi1xg".into()),
                undo: (number > 8).then(|| UndoTarget {
                    kind,
                    event: (number > 9).then(|| "e".parse().unwrap()),
                }),
                ..test_event(&format!("e{number}"), "Füße-42", kind.as_str())
            })
            .collect();
        assert_eq!(unpack(&pack(&events)), Some(events));
    }
}
