//! Reads the deduplication hashes of orders.

use bailiwick_core::ids::EventId;
use bailiwick_proto::store::{LineState, MarkedLine, OrderMarkRecord, OrderSpanRecord};

use super::{EventReader, RecordReader, UserReadError, read_salt};
use crate::commands::anonymous_events::hash_counted_event;
use crate::crypto::UserKey;
use crate::records::record_cipher::{RecordCipher, decode_record};
use crate::records::schema::{UsersRecordKind, dedup_hash_key};

/// Returns how far each line has come. One without a deduplication hash counts as counted, if the deduplication hashes
/// of its day have expired.
pub fn read_line_states(
    reader: &RecordReader,
    lines: &[&MarkedLine],
) -> Result<Vec<LineState>, UserReadError> {
    // All records are asked for before the first error ends the read. So one fetch brings those of another node.
    let dedup_hashes =
        lines.iter().map(|line| reader.get(&UsersRecordKind::OrderHash.named_key(&line.hash)));
    let dedup_hashes: Vec<_> = dedup_hashes.collect();
    let span = reader.get(&UsersRecordKind::OrderSpan.prefix())?;
    let span: Option<OrderSpanRecord> = span.map(|row| decode_record(&row)).transpose()?;
    let mut states = Vec::new();
    for (line, dedup_hash) in lines.iter().zip(dedup_hashes) {
        let is_expired = span.is_some_and(|it| (it.first_day..=it.last_day).contains(&line.day));
        let row = dedup_hash?.map(|row| decode_record::<OrderMarkRecord>(&row)).transpose()?;
        states.push(match row.unwrap_or_default().state() {
            LineState::New | LineState::Claimed if is_expired => LineState::Counted,
            state => state,
        });
    }
    Ok(states)
}

/// Returns how far each line has come under the former number of its order. The mark of a renumbered line does not
/// count: invoice 1001 is not order 1001.
pub fn read_former_states(
    reader: &RecordReader,
    lines: &[&MarkedLine],
) -> Result<Vec<LineState>, UserReadError> {
    let rows =
        lines.iter().map(|line| reader.get(&UsersRecordKind::OrderHash.named_key(&line.hash)));
    let mut states = Vec::new();
    for row in rows.collect::<Vec<_>>() {
        let row = row?.map(|row| decode_record::<OrderMarkRecord>(&row)).transpose()?;
        let row = row.filter(|row| !row.is_renumbered && row.state() != LineState::Claimed);
        states.push(row.unwrap_or_default().state());
    }
    Ok(states)
}

/// Returns for each id whether the user has that event linked, or had it counted under the current salt.
pub fn read_event_states(
    reader: &RecordReader,
    cipher: &RecordCipher,
    user: &UserKey,
    ids: &[&EventId],
) -> Result<Vec<LineState>, UserReadError> {
    let events = EventReader::open(reader, cipher, user)?;
    let row = read_salt(reader)?.unwrap_or_default();
    let salt = row.salt.as_ref().map(|salt| cipher.unwrap_salt(row.day, salt)).transpose()?;
    let read_state = |id: &&EventId| -> Result<LineState, UserReadError> {
        if events.find_event(id)?.is_some() {
            return Ok(LineState::Linked);
        }
        let Some(salt) = &salt else { return Ok(LineState::New) };
        let key = dedup_hash_key(row.day, &hash_counted_event(salt, user, id));
        Ok(if reader.get(&key)?.is_some() { LineState::Counted } else { LineState::New })
    };
    // All ids are asked for before the first error ends the read.
    ids.iter().map(read_state).collect::<Vec<_>>().into_iter().collect()
}
