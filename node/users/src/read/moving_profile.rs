//! Reads a profile for its way to an account or a new home.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::pinned::Pinned;
use bailiwick_proto::store::{Interaction, MovingProfile};

use super::{RowReader, UserReadError, UserRows, read_any_tombstone};
use crate::crypto::UserKey;
use crate::rows::record::RecordDetail;
use crate::rows::tombstone::find_forgotten_at;
use crate::{EventKind, RowCipher};

/// Reads a user's whole profile. Each part has the kind of event by which a law decides about it.
pub fn read_moving_profile(
    reader: &RowReader,
    cipher: &RowCipher,
    user: &UserKey,
) -> Result<Pinned<MovingProfile>, UserReadError> {
    let forgotten_at = read_any_tombstone(reader, user)?.as_ref().and_then(find_forgotten_at);
    let rows = UserRows::open(reader, cipher, user, RecordDetail::Counts)?;
    let record = rows.map(|rows| rows.record).unwrap_or_default();
    let build_entry = |item: &str, at_ms, kind: EventKind| Interaction {
        item: item.to_owned(),
        at_ms,
        kind: kind.as_str().to_owned(),
        ..Interaction::default()
    };
    // Profiles from before log version 4 hold blocks, which move as instructions.
    let entries = record.entries().filter(|entry| entry.kind != EventKind::Block.as_str());
    let follows = record.profile.follows.iter();
    let older = record.list_older_items();
    let profile = MovingProfile {
        entries: entries.cloned().collect(),
        follows: follows.map(|it| build_entry(&it.item, it.at_ms, EventKind::Follow)).collect(),
        older: older.map(|(item, at_ms)| build_entry(item, at_ms, EventKind::View)).collect(),
        forgotten_ms: forgotten_at.map(|at| at.0),
        interests_ms: record.interests_ms,
        counted_items: Vec::new(),
    };
    Ok(Pinned::new(cipher.home().clone(), profile))
}

/// Returns whether a user has an event from before a time, or the entry that one has left in the profile.
pub fn has_events_before(
    reader: &RowReader,
    cipher: &RowCipher,
    user: &UserKey,
    time: UnixMillis,
) -> Result<bool, UserReadError> {
    let Some(UserRows { record, .. }) =
        UserRows::open(reader, cipher, user, RecordDetail::Profile)?
    else {
        return Ok(false);
    };
    let entries = record.entries().chain(&record.profile.follows).map(|entry| entry.at_ms);
    Ok(entries.chain(record.oldest_ms).chain(record.older_ms).any(|at_ms| at_ms < time.0))
}

/// Reads the items whose counters hold the user. They stay in this domain.
pub fn read_counted_items(
    reader: &RowReader,
    cipher: &RowCipher,
    user: &UserKey,
) -> Result<Pinned<Vec<String>>, UserReadError> {
    let rows = UserRows::open(reader, cipher, user, RecordDetail::Counts)?;
    let record = rows.map(|rows| rows.record).unwrap_or_default();
    Ok(Pinned::new(cipher.home().clone(), record.counted_days.into_keys().collect()))
}
