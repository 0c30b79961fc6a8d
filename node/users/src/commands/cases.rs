//! The cases of the desk. A case is a plain record that outlives an erasure. The text of a complaint is the user's data.

use bailiwick_proto::store::{CaseChange, CaseRecord, ComplaintRecord};
use bailiwick_raft::types::LogVersion;

use super::apply::parse_user_key;
use super::user_writer::UserWriter;
use crate::records::command_batch::CommandBatch;
use crate::records::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::records::schema::{FORMAT, UsersRecordKind};

/// The most complaints of one user. They expire with their cases.
const COMPLAINTS_MAX: usize = 50;

/// Opens, changes or answers a case, or deletes one that has moved to another user. Its deadline and first answer stay.
pub(super) fn record_case(
    batch: &mut CommandBatch<'_, '_>,
    change: &CaseChange,
) -> Result<CommandOutcome, ApplyError> {
    let user = parse_user_key(&change.row_key)?;
    let at = UsersRecordKind::Case.user_part_key(&user, &change.id);
    if change.row.is_none() && batch.log_version() >= LogVersion::MOVED_CASES {
        delete_complaint(batch, &at);
        batch.delete(at);
        return Ok(CommandOutcome::default());
    }
    let has_remarks = batch.log_version() >= LogVersion::OPEN_REQUESTS;
    let mut new = CaseRecord { format: FORMAT, ..change.row.clone().unwrap_or_default() };
    if !has_remarks {
        new.remarks = None;
    }
    let row = match batch.get_plain::<CaseRecord>(&at)? {
        None => new,
        Some(answered) if answered.answered_ms.is_some() => answered,
        Some(open) if has_remarks => {
            CaseRecord { received_ms: open.received_ms, due_ms: open.due_ms, ..new }
        }
        Some(open) => CaseRecord { answered_ms: new.answered_ms, by: new.by, ..open },
    };
    batch.put_plain(at, &row).map(|()| CommandOutcome::default())
}

/// Stores a complaint, or its first answer.
pub(super) fn record_complaint(
    batch: &mut CommandBatch<'_, '_>,
    writer: &UserWriter,
    change: ComplaintRecord,
) -> Result<CommandOutcome, ApplyError> {
    let prefix = writer.record_key(UsersRecordKind::Complaint);
    let at = UsersRecordKind::Complaint.user_part_key(&writer.user, &change.id);
    let new = change.complaint.unwrap_or_default();
    let stored =
        batch.get_sealed::<ComplaintRecord>(&writer.key, &at)?.and_then(|row| row.complaint);
    let complaint = match stored {
        Some(mut stored) => {
            stored.answer = stored.answer.or(new.answer);
            stored
        }
        // An answer must not bring back a user who was erased meanwhile.
        None if new.text.is_empty() => return Err(CommandRefusal::superseded().into()),
        None if batch.stored_records(&prefix).len() >= COMPLAINTS_MAX => {
            let reason = format!("{COMPLAINTS_MAX} complaints are stored, no more fit");
            return Err(CommandRefusal::limit_exceeded(reason).into());
        }
        None => new,
    };
    let row = ComplaintRecord { format: FORMAT, id: change.id, complaint: Some(complaint) };
    batch.put_sealed(&writer.key, at, &row).map(|()| CommandOutcome::default())
}

/// Deletes the complaint of a case that ends.
pub(super) fn delete_complaint(batch: &mut CommandBatch<'_, '_>, case_key: &[u8]) {
    if let Some((user, id)) = UsersRecordKind::Case.read_user_part(case_key) {
        batch.delete(UsersRecordKind::Complaint.user_part_key(&user, id));
    }
}
