//! Reads the outbox, and what its messages need of a user.

use bailiwick_core::ids::DomainId;
use bailiwick_proto::store::{ForwardingAddress, MergedRecord, OutboxRecord, Sealed, SlicesRecord};
use bytes::Bytes;

use super::{
    RECORDS_PER_PAGE, RecordReader, UserReadError, UserReader, read_any_tombstone, read_tombstone,
    scan_all,
};
use crate::RecordCipher;
use crate::crypto::UserKey;
use crate::records::head::HeadDetail;
use crate::records::record_cipher::decode_record;
use crate::records::schema::UsersRecordKind;

/// Some records of a group's outbox. One that can't be read is left out.
pub struct OutboxPage {
    pub rows: Vec<OutboxRecord>,
    /// The key after which the next page begins. `None` at the end.
    pub next: Option<Bytes>,
}

/// Reads the records of the outbox after a key.
pub fn read_outbox_page(
    reader: &RecordReader,
    after: Option<&[u8]>,
) -> Result<OutboxPage, UserReadError> {
    let page = reader.scan_prefix(&UsersRecordKind::Outbox.prefix(), after, RECORDS_PER_PAGE)?;
    Ok(OutboxPage {
        rows: page.iter().filter_map(|row| decode_record(&row.value).ok()).collect(),
        next: page.get(RECORDS_PER_PAGE - 1).map(|row| row.key.clone()),
    })
}

/// Reads the records of the outbox that are about one user.
pub fn read_user_outbox(
    reader: &RecordReader,
    user: &UserKey,
) -> Result<Vec<OutboxRecord>, UserReadError> {
    let rows = scan_all(reader, &UsersRecordKind::Outbox.user_record_key(user))?;
    Ok(rows.iter().filter_map(|(_, value)| decode_record(value).ok()).collect())
}

/// Reads the sealed id that a merge or the note of a slice has stored.
pub fn read_sealed_name(
    reader: &RecordReader,
    cipher: &RecordCipher,
    user: &UserKey,
) -> Result<Option<Sealed>, UserReadError> {
    let Some(rows) = UserReader::open(reader, cipher, user, HeadDetail::Choices)? else {
        return Ok(None);
    };
    let of_merge =
        rows.read_record::<MergedRecord>(UsersRecordKind::Merged)?.and_then(|row| row.name);
    Ok(of_merge
        .or(rows.read_record::<SlicesRecord>(UsersRecordKind::Slices)?.and_then(|row| row.name)))
}

/// Reads the notes about a user's slices and moves.
pub fn read_move_notes(
    reader: &RecordReader,
    cipher: &RecordCipher,
    user: &UserKey,
) -> Result<SlicesRecord, UserReadError> {
    let Some(rows) = UserReader::open(reader, cipher, user, HeadDetail::Choices)? else {
        return Ok(SlicesRecord::default());
    };
    Ok(rows.read_record(UsersRecordKind::Slices)?.unwrap_or_default())
}

/// Reads the domain in which an erased user lived, or to which the user moved. Earlier releases did not note it.
pub fn read_last_home(
    reader: &RecordReader,
    user: &UserKey,
) -> Result<Option<DomainId>, UserReadError> {
    let domain = read_tombstone(reader, user)?.and_then(|row| row.home_domain);
    Ok(domain.map(DomainId::new).transpose()?)
}

/// Reads the address to which a user's refusals go since a move.
pub fn read_forwarding(
    reader: &RecordReader,
    user: &UserKey,
) -> Result<Option<ForwardingAddress>, UserReadError> {
    Ok(read_any_tombstone(reader, user)?.and_then(|row| row.forwarding))
}
