//! Reads the links between an account and its guests.

use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::MergedRecord;
use bailiwick_raft::types::LogVersion;

use super::{RECORDS_PER_PAGE, RecordReader, UserReadError, UserReader};
use crate::RecordCipher;
use crate::crypto::UserKey;
use crate::records::head::HeadDetail;
use crate::records::schema::UsersRecordKind;

/// The users that were merged with one user.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MergedUsers {
    /// The account, if the user is a guest.
    pub account: Option<UserKey>,
    /// The guests, if the user is an account.
    pub guests: Vec<UserKey>,
    /// The guest whose arms of experiments the account keeps, since it had no history of its own.
    pub first_guest: Option<UserKey>,
    /// True if an import has renamed this id to the account's. An app may still use it.
    pub is_renamed: bool,
    /// The id under which a renamed one counts. A false link of release 0.6 has left only `account`, and that is void.
    pub newest_id: Option<UserKey>,
    /// The time of a guest's last login.
    pub merged_at: Option<UnixMillis>,
    /// The time at which an import last renamed an id to this one.
    pub renamed_at: Option<UnixMillis>,
}

/// Reads with whom a user was merged.
pub fn read_merged_users(
    reader: &RecordReader,
    cipher: &RecordCipher,
    user: &UserKey,
) -> Result<MergedUsers, UserReadError> {
    // Most users have no link, and their head need not be opened.
    if reader.get(&UsersRecordKind::Merged.user_record_key(user))?.is_none() {
        return Ok(MergedUsers::default());
    }
    let rows = UserReader::open(reader, cipher, user, HeadDetail::Choices)?;
    let Some(rows) = rows else { return Ok(MergedUsers::default()) };
    let MergedRecord { account, guests, first_guest, is_renamed, merged_ms, renamed_ms, .. } =
        rows.read_record(UsersRecordKind::Merged)?.unwrap_or_default();
    // Before log version 16, the head names no newest id.
    let is_checked = reader.log_version() >= LogVersion::CHECKED_LINKS;
    let to_key = |bytes: Vec<u8>| bytes.try_into().ok().map(UserKey::from_bytes);
    let account = account.and_then(to_key);
    Ok(MergedUsers {
        account,
        newest_id: if is_checked { rows.head.newest_id } else { account.filter(|_| is_renamed) },
        merged_at: merged_ms.map(UnixMillis),
        renamed_at: renamed_ms.map(UnixMillis),
        is_renamed,
        first_guest: first_guest.and_then(to_key),
        guests: guests.into_iter().filter_map(to_key).collect(),
    })
}

/// Lists the next page of a group's users who have a link. It is empty at the end.
pub fn list_merged_users(
    reader: &RecordReader,
    after: Option<UserKey>,
) -> Result<Vec<UserKey>, UserReadError> {
    let kind = UsersRecordKind::Merged;
    let prefix = UsersRecordKind::Merged.prefix();
    let after = after.map(|user| kind.user_record_key(&user));
    let rows = reader.scan_prefix(&prefix, after.as_deref(), RECORDS_PER_PAGE)?;
    Ok(rows.iter().filter_map(|row| Some(kind.read_user_part(&row.key)?.0)).collect())
}
