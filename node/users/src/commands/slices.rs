//! Gives each user key one owner: a slice leaves a key that is not its own, and a resident gets their home back.

use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::{Jurisdiction, UnixMillis};
use bailiwick_proto::store::{DropSlice, ResidentHome, UserRole};

use super::apply::parse_user_key;
use super::user_writer::{UserWriter, delete_user, withdraw_counts};
use crate::crypto::UserKey;
use crate::records::command_batch::CommandBatch;
use crate::records::departures::note_departure;
use crate::records::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::records::schema::UsersRecordKind;

/// Refuses a command if the user's head has changed since its proposer copied it.
pub(super) fn check_unchanged(
    batch: &CommandBatch<'_, '_>,
    user: &UserKey,
    seen_record: &[u8],
) -> Result<(), CommandRefusal> {
    match batch.get(&UsersRecordKind::Key.user_record_key(user)) {
        Some(row) if sha256_of(&row) != seen_record => Err(CommandRefusal::superseded()),
        _ => Ok(()),
    }
}

pub(super) fn drop_slice(
    batch: &mut CommandBatch<'_, '_>,
    change: &DropSlice,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    let user = parse_user_key(&change.row_key)?;
    check_unchanged(batch, &user, &change.seen_record)?;
    if let Some(head) = UserWriter::open(batch, &user)?.and_then(|writer| writer.head) {
        note_departure(batch, &head, now)?;
    }
    withdraw_counts(batch, &user)?;
    delete_user(batch, &user);
    Ok(CommandOutcome::default())
}

pub(super) fn correct_home(
    batch: &mut CommandBatch<'_, '_>,
    writer: &mut UserWriter,
    change: ResidentHome,
) -> Result<CommandOutcome, ApplyError> {
    Jurisdiction::new(change.home.as_str()).map_err(CommandRefusal::from)?;
    if let Some(mut facts) = writer.read_facts(batch)? {
        facts.home = change.home;
        writer.put_facts(batch, Some(facts))?;
    }
    if change.drops_link {
        batch.delete(writer.record_key(UsersRecordKind::Merged));
        writer.put_role(UserRole::Open);
    }
    Ok(CommandOutcome::default())
}
