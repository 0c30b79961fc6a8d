//! A fresh start. It deletes what a user did and liked up to a time, and the tombstone keeps that from coming back.
//! Choices and blocks stay.

use std::collections::BTreeSet;

use bailiwick_base::injected_bug;
use bailiwick_core::ids::UnixMillis;
use bailiwick_proto::store::{Interaction, ResetPerson, TombstoneRecord, UserRole};
use bailiwick_raft::types::LogVersion;

use super::apply::parse_user_key;
use super::expire::{ExpiryProgress, expire_events};
use super::links::name_slices;
use super::outbox::{queue_choices, queue_for_holders};
use super::user_writer::UserWriter;
use crate::records::command_batch::CommandBatch;
use crate::records::departures::note_departure;
use crate::records::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::records::profile::{ProfileBuilder, trim_entry};
use crate::records::schema::UsersRecordKind;
use crate::records::showings::expire_showings;
use crate::records::tombstone::{OpenTombstone, PendingTombstone, tombstone_key};

/// Does the next step of a reset. Only the last one stores its time, so a reset that broke off is done again.
pub(super) fn apply(
    batch: &mut CommandBatch<'_, '_>,
    change: &ResetPerson,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    let user = parse_user_key(&change.row_key)?;
    let dedup_key =
        change.marks.as_ref().ok_or_else(|| CommandRefusal::malformed("there is no key"))?;
    let at = tombstone_key(&user);
    let previous = OpenTombstone::from_record(batch.cipher, &user, batch.get_plain(&at)?, now)?;
    let until_ms = change.until_ms.unwrap_or(i64::MAX);
    if Some(UnixMillis(until_ms)) <= previous.history_deleted_until() {
        return Ok(CommandOutcome::default());
    }
    let row = TombstoneRecord {
        reset_applied_ms: Some(now.0),
        ..previous.row().cloned().unwrap_or_default()
    };
    let tombstone = PendingTombstone::from_record(batch.cipher, &user, previous, row, dedup_key)?;
    let mut progress = ExpiryProgress::default();
    if let Some(mut writer) = UserWriter::open(batch, &user)? {
        // A reset that another id or home passes on at once also takes what a wrong clock has dated.
        let used_ms = writer.head.as_ref().and_then(|head| head.used_ms);
        let until_ms = match used_ms {
            Some(used_ms) if batch.precedes(UnixMillis(used_ms), UnixMillis(until_ms)) => {
                until_ms.max(used_ms)
            }
            _ => until_ms,
        };
        if writer.has_event_rows() {
            writer.convert(batch, now)?;
            progress.outcome.is_unfinished = true;
        } else if expire_events(batch, &mut writer, until_ms.saturating_add(1), &mut progress)? {
            forget_profile(batch, &mut writer, until_ms, now)?;
        } else {
            progress.outcome.is_unfinished = true;
        }
        if change.until_ms.is_none() {
            writer.note_use(now);
        }
        if writer.role() != UserRole::Guest {
            queue_choices(batch, &user, now)?;
        }
        if let Some(name) = &change.name
            && batch.log_version() >= LogVersion::RECORD_OWNERS
        {
            name_slices(batch, &writer, name)?;
        }
        queue_for_holders(batch, &user, now)?;
        writer.finish(batch, now)?;
    }
    if injected_bug!(NoChoiceRecord) {
        return Ok(progress.outcome);
    }
    for dedup_hash in progress.deleted.iter().filter_map(|event| tombstone.event_hash_key(event)) {
        batch.put(dedup_hash, Vec::new())?;
    }
    let mut row = tombstone.row().clone();
    if !progress.outcome.is_unfinished {
        row.reset_ms = row.reset_ms.max(Some(until_ms.min(now.0)));
    }
    batch.put_plain(at, &row).map(|()| progress.outcome)
}

/// Leaves of the profile and the interests what is later. The earlier events are gone by now.
fn forget_profile(
    batch: &mut CommandBatch<'_, '_>,
    writer: &mut UserWriter,
    until_ms: i64,
    now: UnixMillis,
) -> Result<(), ApplyError> {
    let Some(head) = &mut writer.head else { return Ok(()) };
    if head.interests_ms <= Some(until_ms) {
        head.interests_ms = None;
        batch.delete(UsersRecordKind::Interests.user_record_key(&writer.user));
    }
    if head.entries().any(|entry| entry.at_ms <= until_ms) {
        note_departure(batch, head, now)?;
    }
    let later = head.entries().filter(|entry| entry.at_ms > until_ms);
    let later_items: BTreeSet<_> = later.map(|entry| entry.item.clone()).collect();
    let trim = |entry: &mut Interaction| trim_entry(entry, |at_ms| at_ms <= until_ms);
    head.profile.explicit.retain_mut(trim);
    head.profile.behaviour.retain_mut(trim);
    head.profile.follows.retain_mut(trim);
    expire_showings(&mut head.profile.showings, until_ms.saturating_add(1));
    head.expire_older_items(until_ms.saturating_add(1));
    if later_items.is_empty() {
        return Ok(());
    }
    let mut profile =
        ProfileBuilder::new(Some(head.profile.clone())).with_log_version(batch.log_version());
    let events = writer.select_events(batch, |event| {
        !event.kind.is_instruction() && later_items.contains(event.item.as_str())
    })?;
    for event in &events {
        profile.add_event(event);
    }
    profile.into_record().map_or(Ok(()), |row| writer.put_profile(batch, row))
}
