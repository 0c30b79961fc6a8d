//! Reads the cases of the desk, and the complaints behind them.

use bailiwick_core::pinned::Pinned;
use bailiwick_proto::store::{CaseRecord, ComplaintRecord};
use bailiwick_proto::v1;

use super::{RecordReader, UserReadError, UserReader, scan_all};
use crate::RecordCipher;
use crate::crypto::UserKey;
use crate::records::head::HeadDetail;
use crate::records::record_cipher::decode_record;
use crate::records::schema::UsersRecordKind;

/// A case, with the parts of its key.
#[derive(Debug, Clone)]
pub struct StoredCase {
    /// The user whom it is about.
    pub user: UserKey,
    pub id: [u8; 16],
    /// Its content.
    pub row: CaseRecord,
}

/// Reads the cases of one user, or all of a group.
pub fn read_cases(
    reader: &RecordReader,
    user: Option<&UserKey>,
) -> Result<Vec<StoredCase>, UserReadError> {
    let kind = UsersRecordKind::Case;
    let prefix = user.map_or_else(|| kind.prefix(), |user| kind.user_record_key(user));
    let mut cases = Vec::new();
    for (key, value) in scan_all(reader, &prefix)? {
        if let Some((user, id)) = kind.read_user_part(&key)
            && let Ok(id) = id.try_into()
        {
            cases.push(StoredCase { user, id, row: decode_record(&value)? });
        }
    }
    Ok(cases)
}

/// Reads the complaints of a user, the newest first.
pub fn read_complaints(
    reader: &RecordReader,
    cipher: &RecordCipher,
    user: &UserKey,
) -> Result<Pinned<Vec<v1::Complaint>>, UserReadError> {
    let mut found = Vec::new();
    if let Some(rows) = UserReader::open(reader, cipher, user, HeadDetail::Choices)? {
        for (key, value) in rows.read_records(UsersRecordKind::Complaint)? {
            found.extend(rows.open_record::<ComplaintRecord>(&key, &value)?.complaint);
        }
    }
    found.sort_by(|one, other| other.at.cmp(&one.at));
    Ok(Pinned::new(cipher.home().clone(), found))
}
