//! Reads the cases of the desk, and the complaints behind them.

use bailiwick_core::pinned::Pinned;
use bailiwick_proto::store::{CaseRow, ComplaintRow};
use bailiwick_proto::v1;

use super::{RowReader, UserReadError, UserRows, scan_all};
use crate::RowCipher;
use crate::crypto::UserKey;
use crate::rows::record::RecordDetail;
use crate::rows::row_cipher::decode_row;
use crate::rows::schema::UsersRowKind;

/// A case, with the parts of its key.
#[derive(Debug, Clone)]
pub struct StoredCase {
    /// The user whom it is about.
    pub user: UserKey,
    pub id: [u8; 16],
    /// Its content.
    pub row: CaseRow,
}

/// Reads the cases of one user, or all of a group.
pub fn read_cases(
    reader: &RowReader,
    user: Option<&UserKey>,
) -> Result<Vec<StoredCase>, UserReadError> {
    let kind = UsersRowKind::Case;
    let prefix = user.map_or_else(|| kind.prefix(), |user| kind.user_row_key(user));
    let mut cases = Vec::new();
    for (key, value) in scan_all(reader, &prefix)? {
        if let Some((user, id)) = kind.read_user_part(&key)
            && let Ok(id) = id.try_into()
        {
            cases.push(StoredCase { user, id, row: decode_row(&value)? });
        }
    }
    Ok(cases)
}

/// Reads the complaints of a user, the newest first.
pub fn read_complaints(
    reader: &RowReader,
    cipher: &RowCipher,
    user: &UserKey,
) -> Result<Pinned<Vec<v1::Complaint>>, UserReadError> {
    let mut found = Vec::new();
    if let Some(rows) = UserRows::open(reader, cipher, user, RecordDetail::Choices)? {
        for (key, value) in rows.read_rows(UsersRowKind::Complaint)? {
            found.extend(rows.open_row::<ComplaintRow>(&key, &value)?.complaint);
        }
    }
    found.sort_by(|one, other| other.at.cmp(&one.at));
    Ok(Pinned::new(cipher.home().clone(), found))
}
