//! The outbox: the messages that must reach another id, group or domain. The command that erases a user, or changes their
//! choices, also queues its messages. So no crash comes between the two.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::AgeBand;
use bailiwick_proto::store::outbox_record::Message;
use bailiwick_proto::store::{
    DomainErasure, ErasePerson, ErasureDelivery, ErasureRecord, GuestsErasure, OutboxAnswer,
    OutboxChange, OutboxOutcome, OutboxRecord, Sealed, SharedWord, SliceErasure, UserRole,
};
use bailiwick_raft::types::LogVersion;

use super::apply::parse_user_key;
use super::erase::LINKED_ERASURES_MAX;
use crate::crypto::UserKey;
use crate::is_younger;
use crate::records::command_batch::CommandBatch;
use crate::records::head::UserHead;
use crate::records::outcome::{ApplyError, CommandOutcome, skip_damaged};
use crate::records::record_cipher::decode_record;
use crate::records::schema::{FORMAT, UsersRecordKind, erasure_record_key, outbox_row_key};

/// Returns the record that brings a user's choices to the person's other ids, and a reset or a child's age to other domains.
pub fn build_choices_record(user: &UserKey) -> OutboxRecord {
    let message = Some(Message::Word(SharedWord {}));
    OutboxRecord { row_key: user.as_bytes().into(), message, ..OutboxRecord::default() }
}

/// Returns the record that brings an erasure to another domain.
pub fn build_erasure_record(
    user: &UserKey,
    name: &Sealed,
    domain: &str,
    erasure: DomainErasure,
) -> OutboxRecord {
    OutboxRecord {
        row_key: user.as_bytes().into(),
        domain: Some(domain.to_owned()),
        name: Some(name.clone()),
        message: Some(Message::Erasure(erasure)),
        ..OutboxRecord::default()
    }
}

pub(super) fn apply(
    batch: &mut CommandBatch<'_, '_>,
    change: &OutboxChange,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    for row in &change.queued {
        parse_user_key(&row.row_key)?;
        queue_record(batch, row.clone(), now)?;
    }
    for answer in &change.answers {
        record_answer(batch, answer, now)?;
    }
    Ok(CommandOutcome::default())
}

/// A message that waits already keeps its age.
fn queue_record(
    batch: &mut CommandBatch<'_, '_>,
    row: OutboxRecord,
    now: UnixMillis,
) -> Result<(), ApplyError> {
    let at = outbox_row_key(&row);
    let waiting = skip_damaged(batch.get_plain::<OutboxRecord>(&at))?.flatten();
    let queued_ms = waiting.map_or(now.0, |it| it.queued_ms);
    batch.put_plain(
        at,
        &OutboxRecord { format: FORMAT, queued_ms, log_index: batch.log_index(), ..row },
    )
}

/// Returns whether the person's other ids must hear of a head's change: a choice, an age, or a new guest.
pub(super) fn has_new_choice(before: Option<&UserHead>, after: &UserHead) -> bool {
    before.is_none_or(|before| {
        let [age_before, age] =
            [before, after].map(|it| it.facts.as_ref().map(|facts| &facts.age_band));
        before.consent != after.consent
            || age_before != age
            || before.role != after.role && after.role == UserRole::Guest
    })
}

/// Queues the choices of a user who was merged with others.
pub(super) fn queue_choices(
    batch: &mut CommandBatch<'_, '_>,
    user: &UserKey,
    now: UnixMillis,
) -> Result<(), ApplyError> {
    if batch.log_version() >= LogVersion::OUTBOX
        && batch.contains_key(&UsersRecordKind::Merged.user_record_key(user))
    {
        queue_record(batch, build_choices_record(user), now)?;
    }
    Ok(())
}

/// Queues a reset or a child's age for the domains that have records of the user.
pub(super) fn queue_for_holders(
    batch: &mut CommandBatch<'_, '_>,
    user: &UserKey,
    now: UnixMillis,
) -> Result<(), ApplyError> {
    if batch.log_version() >= LogVersion::RECORD_OWNERS
        && batch.contains_key(&UsersRecordKind::Slices.user_record_key(user))
    {
        queue_record(batch, build_choices_record(user), now)?;
    }
    Ok(())
}

/// Returns whether a head has got a child's age, or a lower one.
pub(super) fn has_younger_age(before: Option<&UserHead>, after: &UserHead) -> bool {
    let [age_before, age] = [before, Some(after)].map(|head| {
        let band = head.and_then(|it| it.facts.as_ref()?.age_band.parse().ok());
        band.unwrap_or(AgeBand::Unknown)
    });
    is_younger(age, age_before)
}

/// Queues an erasure for the user's guests, slices and former homes, and lets its report wait for them.
pub(super) fn queue_erasure(
    batch: &mut CommandBatch<'_, '_>,
    change: &ErasePerson,
    delivery: &ErasureDelivery,
    report: &mut ErasureRecord,
) -> Result<(), ApplyError> {
    let user = parse_user_key(&change.row_key)?;
    let now = UnixMillis(report.erased_ms);
    batch.delete(outbox_row_key(&build_choices_record(&user)));
    if !change.is_move {
        for row in batch.stored_records(&UsersRecordKind::Outbox.user_record_key(&user)) {
            if decode_record(&row.value).is_ok_and(|it: OutboxRecord| it.has_items) {
                batch.delete(row.key.to_vec());
            }
        }
    }
    if !delivery.guests.is_empty() {
        let message = Some(Message::Guests(GuestsErasure {
            receipt: change.receipt.clone(),
            asked_ms: report.asked_ms,
            deadline_days: change.deadline_days,
            due_ms: change.due_ms,
            is_move: change.is_move,
            guests: delivery.guests.clone(),
        }));
        queue_record(
            batch,
            OutboxRecord { row_key: change.row_key.clone(), message, ..OutboxRecord::default() },
            now,
        )?;
        report.awaits_guests = true;
    }
    // A new home takes over the slices. Before log version 15, its own slice stood under the key that it has erased.
    if let Some(home) = &delivery.home_domain {
        let has_own_keys = batch.log_version() >= LogVersion::RECORD_OWNERS;
        report.slices.retain(|slice| !change.is_move && (has_own_keys || slice.domain != *home));
    }
    for domain in &delivery.former_homes {
        if report.slices.iter().all(|slice| slice.domain != *domain) {
            report.slices.push(SliceErasure {
                domain: domain.clone(),
                erased_ms: 0,
                is_former_home: true,
            });
        }
    }
    report.name = delivery.name.clone().or(report.name.take());
    let Some(name) = &report.name else { return Ok(()) };
    for slice in &report.slices {
        let erasure = DomainErasure {
            receipt: change.receipt.clone(),
            asked_ms: report.asked_ms,
            is_former_home: slice.is_former_home,
            is_passed_on: delivery.home_domain.is_some(),
        };
        queue_record(batch, build_erasure_record(&user, name, &slice.domain, erasure), now)?;
    }
    Ok(())
}

fn record_answer(
    batch: &mut CommandBatch<'_, '_>,
    answer: &OutboxAnswer,
    now: UnixMillis,
) -> Result<(), ApplyError> {
    if UsersRecordKind::from_key(&answer.key) != Some(UsersRecordKind::Outbox) {
        return Ok(());
    }
    let row = batch.get_plain::<OutboxRecord>(&answer.key)?;
    let Some(row) = row.filter(|row| row.log_index == answer.log_index) else { return Ok(()) };
    match &row.message {
        Some(Message::Erasure(erasure)) => update_report(batch, &erasure.receipt, |report| {
            record_domain_answer(report, row.domain(), answer.outcome(), now);
        })?,
        Some(Message::Guests(erasure)) => update_report(batch, &erasure.receipt, |report| {
            report.awaits_guests = false;
            report.linked.splice(..0, answer.linked.iter().cloned());
            report.linked.truncate(LINKED_ERASURES_MAX);
        })?,
        Some(Message::Word(_) | Message::Notice(_) | Message::LateEvents(_)) | None => {}
    }
    if answer.outcome() == OutboxOutcome::Erased {
        return batch.put_plain(answer.key.clone(), &OutboxRecord { awaits_files: true, ..row });
    }
    batch.delete(answer.key.clone());
    Ok(())
}

fn record_domain_answer(
    report: &mut ErasureRecord,
    domain: &str,
    outcome: OutboxOutcome,
    now: UnixMillis,
) {
    if outcome == OutboxOutcome::NotYours {
        report.slices.retain(|slice| slice.domain != domain);
    }
    for slice in report.slices.iter_mut().filter(|it| it.domain == domain && it.erased_ms == 0) {
        slice.erased_ms = now.0;
    }
    if report.slices.iter().all(|slice| slice.erased_ms != 0) {
        report.name = None;
    }
}

fn update_report(
    batch: &mut CommandBatch<'_, '_>,
    receipt: &[u8],
    update: impl FnOnce(&mut ErasureRecord),
) -> Result<(), ApplyError> {
    let at = erasure_record_key(receipt);
    let Some(mut report) = skip_damaged(batch.get_plain(&at))?.flatten() else { return Ok(()) };
    update(&mut report);
    batch.put_plain(at, &report)
}
