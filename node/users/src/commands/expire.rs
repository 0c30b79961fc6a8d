//! Deletes what is past its time. The command brings all limits, since a group reads neither packs nor a clock.

use std::collections::BTreeMap;

use bailiwick_base::injected_bug;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::PersonalizationToggle;
use bailiwick_proto::store::{
    BlocksRecord, Expire, ExpireUser, ProfileRecord, SaltRecord, ScanRecord,
};
use bailiwick_raft::types::LogVersion;

use super::anonymous_events::{EXPIRED_HASHES_MAX, delete_expired_hashes};
use super::apply::parse_user_key;
use super::cases::delete_complaint;
use super::key_renewal::renew_keys;
use super::log_heads::note_expired_head;
use super::orders::note_expired_hash;
use super::user_writer::{UserWriter, delete_user};
use crate::crypto::UserKey;
use crate::records::bucket::key_to_bound;
use crate::records::command_batch::CommandBatch;
use crate::records::consent::PrivacyChoices;
use crate::records::counters::{day_of, drop_expired_users};
use crate::records::departures::note_departure;
use crate::records::head::RetentionLimits;
use crate::records::outcome::{ApplyError, CommandOutcome, CommandRefusal, skip_damaged};
use crate::records::schema::{FORMAT, UsersRecordKind, is_record_expired};
use crate::{AnswerMeaning, UserAnswer as _, UserEvent};

/// After reading this many events, a command leaves the other users to the next one.
const READ_EVENTS_MAX: usize = 4000;
/// The most buckets of a user that one command reads.
const READ_BUCKETS_MAX: usize = 64;

/// The work of a command so far.
#[derive(Default)]
pub(super) struct ExpiryProgress {
    read_events: usize,
    pub(super) deleted: Vec<UserEvent>,
    pub(super) outcome: CommandOutcome,
}

pub(super) fn apply(
    batch: &mut CommandBatch<'_, '_>,
    change: &Expire,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    if !change.users.is_sorted_by(|one, next| one.row_key < next.row_key) {
        return Err(CommandRefusal::malformed("the users are not in order").into());
    }
    let mut progress = ExpiryProgress::default();
    progress.outcome.is_unfinished = renew_keys(batch, &change.renewals)?;
    for due in &change.users {
        let user = parse_user_key(&due.row_key)?;
        if progress.read_events >= READ_EVENTS_MAX {
            progress.outcome.is_unfinished = true;
            break;
        }
        // A user who can't be read does not stop the others.
        batch.try_part(|batch| {
            expire_user(batch, &user, due, now, change.is_reset, &mut progress)
        })?;
    }
    for key in &change.rows {
        let Some(value) = batch.get(key) else { continue };
        if is_record_expired(key, &value, change) {
            match UsersRecordKind::from_key(key) {
                Some(UsersRecordKind::Case) => delete_complaint(batch, key),
                Some(UsersRecordKind::LogHead) => note_expired_head(batch, key)?,
                Some(UsersRecordKind::OrderHash) => note_expired_hash(batch, key)?,
                _ => {}
            }
            batch.delete(key.clone());
        } else if batch.log_version() >= LogVersion::COUNT_RELEASE
            && let Some(linked) = drop_expired_users(key, &value, change)
        {
            batch.put_plain(key.clone(), &linked)?;
        }
    }
    if change.ends_scan {
        let today = day_of(now).unwrap_or_default();
        let salt = UsersRecordKind::Salt.prefix();
        progress.outcome.is_unfinished |= delete_expired_hashes(batch, today, EXPIRED_HASHES_MAX);
        if batch.get_plain::<SaltRecord>(&salt)?.is_some_and(|row| row.day < today) {
            batch.delete(salt);
        }
        batch.put_plain(
            UsersRecordKind::Scan.prefix(),
            &ScanRecord {
                format: FORMAT,
                ended_ms: now.0,
                holds_until_ms: change.holds_until_ms,
                has_queued_links: change.has_queued_links,
                has_checked_links: change.has_checked_links
                    && batch.log_version() >= LogVersion::CHECKED_LINKS,
            },
        )?;
    }
    Ok(progress.outcome)
}

fn expire_user(
    batch: &mut CommandBatch<'_, '_>,
    user: &UserKey,
    due: &ExpireUser,
    now: UnixMillis,
    is_reset: bool,
    progress: &mut ExpiryProgress,
) -> Result<(), ApplyError> {
    let Some(mut writer) = UserWriter::open(batch, user)? else { return Ok(()) };
    let Some(head) = writer.head.as_ref().filter(|head| !head.has_event_rows) else {
        progress.read_events += writer.convert(batch, now)?;
        return writer.finish(batch, now).map(|()| progress.outcome.is_unfinished = true);
    };
    let ExpireUser { events_before_ms, unused_before_ms, .. } = *due;
    let limits = RetentionLimits { events_before_ms, unused_before_ms };
    let keeps_only_wishes = batch.log_version() >= LogVersion::PERSONS && !is_reset;
    // The user may have come back since the scan.
    let is_unused =
        is_reset || head.is_unused(limits) || keeps_only_wishes && head.has_outlived_facts();
    let takes_all = is_unused || injected_bug!(ExpireEarly);
    let before_ms = if takes_all { i64::MAX } else { limits.events_before_ms };
    let deleted_before = progress.deleted.len();
    let is_finished = expire_events(batch, &mut writer, before_ms, progress)?;
    if let Some(head) = &mut writer.head
        && !is_reset
        && batch.log_version() >= LogVersion::RECORD_OWNERS
    {
        let undos = progress.deleted.iter().skip(deleted_before).filter(|it| it.undo.is_some());
        head.expired_undo_ms = head.expired_undo_ms.max(undos.map(|undo| undo.at.0).max());
    }
    if is_finished && is_unused && !is_reset && !has_lasting_wishes(batch, &writer, due) {
        writer.update_counters(batch, &BTreeMap::new())?;
        writer.head.iter().try_for_each(|head| note_departure(batch, head, now))?;
        delete_user(batch, user);
        return Ok(());
    }
    if is_finished && is_unused {
        batch.delete(writer.record_key(UsersRecordKind::Interests));
        if let Some(head) = &mut writer.head {
            head.profile = ProfileRecord::default();
            head.used_ms = is_reset.then_some(now.0);
        }
        if let Some(head) = writer.head.as_mut()
            && keeps_only_wishes
        {
            (head.consent, head.facts) = head.list_wishes();
            head.newest_id = None;
            batch.delete(UsersRecordKind::Merged.user_record_key(user));
        }
    }
    if let Some(head) = writer.head.as_mut().filter(|head| head.has_expired_items(limits)) {
        head.profile.explicit.retain(|entry| entry.at_ms >= limits.unused_before_ms);
        head.profile.behaviour.retain(|entry| entry.at_ms >= limits.unused_before_ms);
        head.expire_event_details(limits.events_before_ms);
        head.expire_older_items(limits.unused_before_ms);
    }
    writer.finish(batch, now).map(|()| progress.outcome.is_unfinished |= !is_finished)
}

/// Deletes the older events from the next buckets. Returns whether no older one is left.
pub(super) fn expire_events(
    batch: &mut CommandBatch<'_, '_>,
    writer: &mut UserWriter,
    before_ms: i64,
    progress: &mut ExpiryProgress,
) -> Result<bool, ApplyError> {
    let is_due = |oldest_ms: Option<i64>| oldest_ms.is_some_and(|oldest_ms| oldest_ms < before_ms);
    let Some(head) = writer.head.as_ref().filter(|head| is_due(head.oldest_ms)) else {
        return Ok(true);
    };
    let mut oldest_ms = head.expired_oldest_ms;
    let rows = writer.list_buckets(
        batch,
        head.expired_upto.map_or(0, |bound| bound + 1),
        READ_BUCKETS_MAX,
    );
    for row in &rows {
        // No reader gets the events of a damaged bucket, and it would otherwise stay for ever.
        let Some(bucket) = skip_damaged(writer.open_bucket(batch, row))? else {
            batch.delete(row.key.to_vec());
            progress.outcome.damaged += 1;
            continue;
        };
        progress.read_events += bucket.events.len();
        let expired: Vec<_> =
            bucket.events.extract_if(.., |event| event.at.0 < before_ms).collect();
        bucket.is_changed = !expired.is_empty();
        progress.outcome.accepted += expired.len() as u32;
        progress.deleted.extend(expired);
        oldest_ms = bucket.events.iter().map(|event| event.at.0).chain(oldest_ms).min();
    }
    let upto = rows
        .get(READ_BUCKETS_MAX - 1)
        .map(|row| key_to_bound(&row.key))
        .filter(|bound| *bound < u64::MAX);
    let Some(head) = &mut writer.head else { return Ok(true) };
    head.expired_upto = upto;
    head.expired_oldest_ms = upto.and(oldest_ms);
    if upto.is_none() {
        head.oldest_ms = oldest_ms;
    }
    Ok(!is_due(head.oldest_ms))
}

/// Returns whether the user has a refusal, a switch or a block, or has moved away. What can't be read counts as one.
fn has_lasting_wishes(batch: &CommandBatch<'_, '_>, writer: &UserWriter, due: &ExpireUser) -> bool {
    let has_links = batch.log_version() >= LogVersion::PERSONS;
    let is_lasting = |state: PrivacyChoices| {
        [state.consent.meaning(), state.sensitive.meaning()].contains(&AnswerMeaning::Refuses)
            || state.toggle != PersonalizationToggle::Unset
            || !state.purposes.name_off().is_empty()
            || has_links && state.left_at.is_some()
    };
    let consent = writer.head.as_ref().and_then(|head| head.consent.as_ref());
    let consent = if has_links && due.is_covered { None } else { consent };
    let blocks = batch.stored_records(&writer.record_key(UsersRecordKind::Blocks));
    let mut blocks = blocks
        .iter()
        .map(|row| batch.cipher.open_record::<BlocksRecord>(&writer.key, &row.key, &row.value));
    // Each use of a slice is a use at home too, so the slice has expired by now. Earlier releases keep its note.
    consent.is_some_and(|row| PrivacyChoices::from_record(row).map_or(true, is_lasting))
        || blocks.any(|row| row.map_or(true, |row| !row.blocks.is_empty()))
        || !has_links && batch.contains_key(&writer.record_key(UsersRecordKind::Slices))
}
