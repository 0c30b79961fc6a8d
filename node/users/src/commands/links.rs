//! The records that lead from a user to the same person elsewhere: slices, a new home, an account and its guests.

use bailiwick_base::injected_bug;
use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_proto::store::{
    ChangeOrigin, ForwardingAddress, ForwardingChange, MergedRecord, Sealed, SliceNote,
    SlicesRecord, TombstoneRecord, UserRole,
};
use bailiwick_raft::types::LogVersion;

use super::apply::parse_user_key;
use super::outbox::queue_choices;
use super::user_writer::UserWriter;
use crate::crypto::UserKey;
use crate::records::command_batch::CommandBatch;
use crate::records::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::records::schema::{FORMAT, UsersRecordKind};
use crate::records::tombstone::tombstone_key;

/// The most domains that may hold a slice of one user.
const SLICES_MAX: usize = 256;
/// The most former ids and homes that a user keeps.
const FORMER_SELVES_MAX: usize = 64;
/// An account with this many guests must drop one for each new one.
pub const GUESTS_MAX: usize = 1000;
/// Merges at the same moment drop the same guest, so the record has room for more.
const STORED_GUESTS_MAX: usize = 1500;

/// Records that a domain holds a slice of the user, or is the user's new home. A repeated note changes nothing.
pub(super) fn record_slice(
    batch: &mut CommandBatch<'_, '_>,
    writer: &UserWriter,
    note: &SliceNote,
) -> Result<(), ApplyError> {
    let domain = DomainId::new(note.domain.as_str()).map_err(CommandRefusal::from)?;
    if domain == *batch.cipher.home() {
        return Err(CommandRefusal::malformed("a slice lies in another domain than home").into());
    }
    let at = writer.record_key(UsersRecordKind::Slices);
    let mut row: SlicesRecord = batch.get_sealed(&writer.key, &at)?.unwrap_or_default();
    row.format = FORMAT;
    if batch.log_version() >= LogVersion::CHECKED_MOVES {
        if !note.former_selves.is_empty() {
            row.former_selves.retain(|hash| !note.former_selves.contains(hash));
            row.former_selves.extend_from_slice(&note.former_selves);
            row.former_selves.drain(..row.former_selves.len().saturating_sub(FORMER_SELVES_MAX));
            return batch.put_sealed(&writer.key, at, &row);
        }
        if note.is_new_home
            && (note.released_ms.is_some() || row.new_home.as_ref() != Some(&note.domain))
        {
            row.released_ms = note.released_ms;
        }
    }
    let is_named = batch.log_version() >= LogVersion::RECORD_OWNERS
        && row.name.is_none()
        && note.name.is_some();
    if is_named {
        row.name.clone_from(&note.name);
    }
    if note.is_new_home && batch.log_version() >= LogVersion::PERSONS {
        row.new_home = Some(note.domain.clone());
    } else if !row.domains.contains(&note.domain) {
        row.domains.push(note.domain.clone());
        row.domains.sort();
    } else if !is_named {
        return Ok(());
    }
    if row.domains.len() > SLICES_MAX {
        let reason = format!("over {SLICES_MAX} domains hold a slice");
        return Err(CommandRefusal::limit_exceeded(reason).into());
    }
    batch.put_sealed(&writer.key, at, &row)
}

/// Gives the note of a user's slices the sealed id, if an earlier release has written it.
pub(super) fn name_slices(
    batch: &mut CommandBatch<'_, '_>,
    writer: &UserWriter,
    name: &Sealed,
) -> Result<(), ApplyError> {
    let at = writer.record_key(UsersRecordKind::Slices);
    match batch.get_sealed::<SlicesRecord>(&writer.key, &at)? {
        Some(row) if row.name.is_none() => {
            batch.put_sealed(&writer.key, at, &SlicesRecord { name: Some(name.clone()), ..row })
        }
        _ => Ok(()),
    }
}

/// Forgets the departure of a user who is back, and the home that the user had gone to.
pub(super) fn record_return(
    batch: &mut CommandBatch<'_, '_>,
    writer: &UserWriter,
) -> Result<(), ApplyError> {
    let at = writer.record_key(UsersRecordKind::Slices);
    if let Some(row) = batch.get_sealed::<SlicesRecord>(&writer.key, &at)? {
        batch.put_sealed(
            &writer.key,
            at,
            &SlicesRecord { new_home: None, released_ms: None, ..row },
        )?;
    }
    let at = tombstone_key(&writer.user);
    let Some(row) = batch.get_plain::<TombstoneRecord>(&at)? else { return Ok(()) };
    batch.put_plain(at, &TombstoneRecord { left_ms: Some(0), ..row })
}

pub(super) fn change_forwarding(
    batch: &mut CommandBatch<'_, '_>,
    change: &ForwardingChange,
) -> Result<CommandOutcome, ApplyError> {
    let mut address = change.address.clone();
    if let Some(address) =
        address.as_mut().filter(|_| batch.log_version() < LogVersion::RECORD_OWNERS)
    {
        address.home = None;
        address.moved_ms = None;
    }
    for key in &change.row_keys {
        put_forwarding(batch, &parse_user_key(key)?, address.clone())?;
    }
    Ok(CommandOutcome::default())
}

fn put_forwarding(
    batch: &mut CommandBatch<'_, '_>,
    user: &UserKey,
    forwarding: Option<ForwardingAddress>,
) -> Result<(), ApplyError> {
    let at = tombstone_key(user);
    let row: TombstoneRecord = batch.get_plain(&at)?.unwrap_or_default();
    if row.forwarding == forwarding {
        return Ok(());
    }
    batch.put_plain(at, &TombstoneRecord { format: FORMAT, forwarding, ..row })
}

/// Adds guests to an account's record, or the account to a guest's. A guest keeps its first account, unless that is renamed. A
/// change that names neither only marks an account.
pub(super) fn record_merge(
    batch: &mut CommandBatch<'_, '_>,
    writer: &mut UserWriter,
    others: MergedRecord,
    now: UnixMillis,
) -> Result<(), ApplyError> {
    let mut keys = others.account.iter().chain(&others.guests);
    keys.try_for_each(|key| parse_user_key(key).map(drop))?;
    let at = writer.record_key(UsersRecordKind::Merged);
    let mut row: MergedRecord = batch.get_sealed(&writer.key, &at)?.unwrap_or_default();
    let mut has_news = others.replaces_links;
    if batch.log_version() >= LogVersion::PERSONS {
        row.account = row.account.or(take_merged_into(batch, writer)?);
        if batch.log_version() >= LogVersion::RECORD_OWNERS {
            update_terms(&mut row, &others);
        }
        if batch.log_version() >= LogVersion::CHECKED_LINKS {
            // A node of release 0.6 that holds no replica of this group would link strangers after the repair.
            if writer.origin == ChangeOrigin::Import
                && others.account.is_none()
                && others.renamed_ms.is_none()
            {
                return Err(CommandRefusal::malformed("an import needs all nodes upgraded").into());
            }
            row.renamed_ms = row.renamed_ms.max(others.renamed_ms);
            has_news |= update_newest_id(writer, &row, &others)?;
        }
        row.name = others.name.or(row.name);
        let is_new = writer.head.as_ref().is_some_and(|head| head.entries().next().is_none());
        if is_new && row.guests.is_empty() {
            row.first_guest = others.guests.first().cloned();
        }
        // An app may go on with a renamed id, so that one keeps its history and can permit.
        let is_guest = !row.is_renamed && (row.account.is_some() || others.account.is_some());
        writer.put_role(if is_guest { UserRole::Guest } else { UserRole::Account });
    }
    row.guests.retain(|guest| !others.guests.contains(guest));
    row.guests.extend(others.guests);
    if batch.log_version() < LogVersion::CHOICE_RECORD {
        row.guests.drain(..row.guests.len().saturating_sub(GUESTS_MAX));
    } else {
        row.guests.retain(|guest| Some(guest) != others.dropped_guest.as_ref());
        if row.guests.len() > STORED_GUESTS_MAX {
            return Err(CommandRefusal::limit_exceeded("the account has too many guests").into());
        }
        // The address is that of the guest's former account.
        if row.account.is_none() && others.account.is_some() {
            put_forwarding(batch, &writer.user, None)?;
        }
    }
    row.format = FORMAT;
    row.account = row.account.or(others.account);
    batch.put_sealed(&writer.key, at, &row)?;
    if has_news && batch.log_version() >= LogVersion::RECORD_OWNERS {
        queue_choices(batch, &writer.user, now)?;
    }
    Ok(())
}

/// Notes in the head under which id a renamed one counts. Returns whether that has changed.
fn update_newest_id(
    writer: &mut UserWriter,
    row: &MergedRecord,
    change: &MergedRecord,
) -> Result<bool, ApplyError> {
    let Some(head) = &mut writer.head else { return Ok(false) };
    let before = head.newest_id;
    if !change.guests.is_empty() {
        // Only a newest id gets guests. Its former account has expired.
        head.newest_id = None;
    } else if let Some(account) = &change.account
        && row.is_renamed
        && row.account.as_ref() == Some(account)
        && !injected_bug!(CountIds)
    {
        head.newest_id = Some(parse_user_key(account)?);
    }
    Ok(head.newest_id != before)
}

/// Takes the terms of a change that links this user to an account.
fn update_terms(row: &mut MergedRecord, change: &MergedRecord) {
    if change.replaces_links {
        row.account.clone_from(&change.account);
        row.guests.clear();
        row.is_renamed |= change.is_renamed;
    } else if change.account.is_some() && (row.account.is_none() || row.account == change.account) {
        row.merged_ms = row.merged_ms.max(change.merged_ms);
        row.is_unmarked = change.is_unmarked;
    }
}

/// Takes the account from the tombstone of a guest whose merge has just erased it. So no other account gets in between.
fn take_merged_into(
    batch: &mut CommandBatch<'_, '_>,
    writer: &UserWriter,
) -> Result<Option<Vec<u8>>, ApplyError> {
    let at = tombstone_key(&writer.user);
    let mut row: TombstoneRecord = batch.get_plain(&at)?.unwrap_or_default();
    let Some(account) = row.merged_into.take() else { return Ok(None) };
    batch.put_plain(at, &row).map(|()| Some(account))
}
