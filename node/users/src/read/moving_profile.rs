//! Reads a profile for its way to an account or a new home.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::pinned::Pinned;
use bailiwick_proto::store::{Interaction, MovingProfile};

use super::{RecordReader, UserReadError, UserReader, read_any_tombstone};
use crate::crypto::UserKey;
use crate::records::head::HeadDetail;
use crate::records::tombstone::find_forgotten_at;
use crate::{EventKind, RecordCipher};

/// Reads a user's whole profile. Each part has the kind of event by which a law decides about it.
pub fn read_moving_profile(
    reader: &RecordReader,
    cipher: &RecordCipher,
    user: &UserKey,
) -> Result<Pinned<MovingProfile>, UserReadError> {
    let history_deleted_until =
        read_any_tombstone(reader, user)?.as_ref().and_then(find_forgotten_at);
    let rows = UserReader::open(reader, cipher, user, HeadDetail::Counts)?;
    let head = rows.map(|rows| rows.head).unwrap_or_default();
    let build_entry = |item: &str, at_ms, kind: EventKind| Interaction {
        item: item.to_owned(),
        at_ms,
        kind: kind.as_str().to_owned(),
        ..Interaction::default()
    };
    // Profiles from before log version 4 hold blocks, which move as instructions.
    let entries = head.entries().filter(|entry| entry.kind != EventKind::Block.as_str());
    let follows = head.profile.follows.iter();
    let older = head.list_older_items();
    let profile = MovingProfile {
        entries: entries.cloned().collect(),
        follows: follows.map(|it| build_entry(&it.item, it.at_ms, EventKind::Follow)).collect(),
        older: older.map(|(item, at_ms)| build_entry(item, at_ms, EventKind::View)).collect(),
        forgotten_ms: history_deleted_until.map(|at| at.0),
        interests_ms: head.interests_ms,
        counted_items: Vec::new(),
    };
    Ok(Pinned::new(cipher.home().clone(), profile))
}

/// Returns whether a user has an event from before a time, or the entry that one has left in the profile.
pub fn has_events_before(
    reader: &RecordReader,
    cipher: &RecordCipher,
    user: &UserKey,
    time: UnixMillis,
) -> Result<bool, UserReadError> {
    let Some(UserReader { head, .. }) =
        UserReader::open(reader, cipher, user, HeadDetail::Profile)?
    else {
        return Ok(false);
    };
    let entries = head.entries().chain(&head.profile.follows).map(|entry| entry.at_ms);
    Ok(entries.chain(head.oldest_ms).chain(head.older_ms).any(|at_ms| at_ms < time.0))
}

/// Reads the items whose counters hold the user. They stay in this domain.
pub fn read_counted_items(
    reader: &RecordReader,
    cipher: &RecordCipher,
    user: &UserKey,
) -> Result<Pinned<Vec<String>>, UserReadError> {
    let rows = UserReader::open(reader, cipher, user, HeadDetail::Counts)?;
    let head = rows.map(|rows| rows.head).unwrap_or_default();
    Ok(Pinned::new(cipher.home().clone(), head.counted_days.into_keys().collect()))
}
