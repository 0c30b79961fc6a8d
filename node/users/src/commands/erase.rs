//! The erasure of a user. It deletes all of the user's records, and removes the user from the counters.

use std::collections::BTreeMap;

use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::limits;
use bailiwick_core::policy::AgeBand;
use bailiwick_proto::store::{
    ConsentRecord, DecisionFacts, ErasePerson, ErasedLearning, ErasureRecord, LinkedErasure,
    MergedRecord, NoteErased, SliceErasure, SlicesRecord, TombstoneRecord,
};
use bailiwick_raft::types::LogVersion;

use super::apply::parse_user_key;
use super::event_records::uncount_events;
use super::outbox;
use super::slices::check_unchanged;
use super::user_writer::{UserWriter, delete_user};
use crate::crypto::UserKey;
use crate::is_younger;
use crate::records::bucket::open_bucket;
use crate::records::command_batch::CommandBatch;
use crate::records::consent::PrivacyChoices;
use crate::records::outcome::{
    ApplyError, CommandOutcome, CommandRefusal, RequestTime, skip_damaged,
};
use crate::records::record_cipher::RecordCipher;
use crate::records::schema::{FORMAT, UsersRecordKind, erasure_record_key};
use crate::records::tombstone::{
    ErasureStamp, OpenTombstone, PendingTombstone, choices_to_refusals, find_departure,
    tombstone_key,
};

/// The most ids of events in buckets that an erasure marks. Further ones are known by their time alone.
const DEDUP_HASHES_MAX: usize = 10_000;
/// The most erasures of other ids that one record names. With more it would not fit.
pub(super) const LINKED_ERASURES_MAX: usize = 512;
/// The number of bytes of the hashes in a command.
const HASH_BYTES: usize = 32;

/// Checks the fields of a command that have a fixed length.
pub(super) fn check_erasure(change: &ErasePerson) -> Result<UserKey, CommandRefusal> {
    if change.receipt.len() != HASH_BYTES || change.holder.len() != HASH_BYTES {
        return Err(CommandRefusal::malformed(format!("a receipt's hash has {HASH_BYTES} bytes")));
    }
    parse_user_key(&change.row_key)
}

/// Erases all data of a user. The same command again changes nothing.
pub(crate) fn apply(
    batch: &mut CommandBatch<'_, '_>,
    change: &ErasePerson,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    let user = check_erasure(change)?;
    let receipt = erasure_record_key(&change.receipt);
    if batch.contains_key(&receipt) {
        return Ok(CommandOutcome::default());
    }
    let has_owners = batch.log_version() >= LogVersion::RECORD_OWNERS;
    if let Some(seen_record) = change.seen_record.as_ref().filter(|_| has_owners) {
        check_unchanged(batch, &user, seen_record)?;
    }
    let dedup_key =
        change.marks.as_ref().ok_or_else(|| CommandRefusal::malformed("there is no key"))?;
    // As with consent, an edge whose clock is ahead must not block later requests at other edges for long. So
    // the request time is at most the leader's time plus the allowed clock skew. Without the skew, a leader
    // whose clock is behind would let requests through that this edge received before the erasure.
    let latest = now.plus_ms(limits::CLOCK_SKEW_MS_MAX);
    let requested_at =
        if change.asked_ms == 0 { now } else { latest.min(UnixMillis(change.asked_ms)) };
    let previous = OpenTombstone::from_record(
        batch.cipher,
        &user,
        batch.get_plain(&tombstone_key(&user))?,
        now,
    )?;
    let time = RequestTime { stated: UnixMillis(change.asked_ms), lowered: requested_at };
    if !previous.is_in_future(batch) {
        CommandRefusal::check_request_time(time, |at| previous.check_not_erased_since(at))?;
    }
    let previous = if batch.log_version() >= LogVersion::REPEATED_ERASURES {
        previous
    } else {
        OpenTombstone::default()
    };
    let erasure_epoch = batch.log_index();
    let earlier = previous.row().cloned().unwrap_or_default();
    let stamp = ErasureStamp { requested_at, erased_at: now, erasure_epoch };
    let tombstone = PendingTombstone::new(batch.cipher, &user, previous, stamp, dedup_key)?;
    let mut row = ErasureRecord {
        format: FORMAT,
        asked_ms: requested_at.0,
        erased_ms: now.0,
        log_index: erasure_epoch,
        epoch: dedup_key.epoch,
        holder: change.holder.clone(),
        due_ms: change.due_ms.filter(|_| batch.log_version() >= LogVersion::OPEN_REQUESTS),
        ..ErasureRecord::default()
    };
    let mut opened = UserWriter::open(batch, &user);
    if batch.log_version() >= LogVersion::EXPIRY {
        row.deadline_days = change.deadline_days;
        opened = match skip_damaged(opened)? {
            Some(whole) => Ok(whole),
            None => skip_damaged(UserWriter::open_without_head(batch, &user)),
        };
    }
    let opened = opened?;
    let delivery = change.delivery.as_ref().filter(|_| batch.log_version() >= LogVersion::OUTBOX);
    if batch.log_version() >= LogVersion::RIGHTS {
        row.found = Some(opened.is_some() || !change.is_unknown);
        if let Some(receipt) = &change.earlier_receipt {
            let earlier: Option<ErasureRecord> = batch.get_plain(&erasure_record_key(receipt))?;
            row.found_earlier =
                earlier.is_some_and(|it| it.found != Some(false) || it.found_earlier);
        }
    }
    let mut left_ms = find_departure(&earlier).map_or(0, |at| at.0);
    let mut refusals = earlier.refusals.clone();
    let mut new_home = earlier.home_domain.clone();
    let mut tombstone_record = tombstone.row().clone();
    if has_owners {
        keep_remains(batch, opened.as_ref(), change, &earlier, &mut tombstone_record)?;
    }
    if let Some(writer) = opened {
        let consent = skip_damaged(writer.read_consent(batch))?.flatten();
        left_ms = consent.as_ref().map_or(0, |it| it.left_ms);
        let kept =
            consent.and_then(|it| choices_to_refusals(&PrivacyChoices::from_record(&it).ok()?));
        refusals = kept.map(|it| batch.cipher.seal_kept(&user, &it, erasure_epoch)).transpose()?;
        if !delivery.is_some_and(|it| it.is_binding) {
            CommandRefusal::check_request_time(time, |at| {
                check_no_later_choice(batch, &writer, at)
            })?;
        }
        new_home = read_slices(batch, &writer)?.new_home.or(new_home);
        describe_user(batch, &writer, change, &mut row)?;
        uncount_and_mark(batch, &writer, &tombstone)?;
    }
    delete_user(batch, &user);
    let mut tombstone = tombstone_record;
    // A move has handed the refusals over. A copy here would not hear of a later consent.
    if batch.log_version() >= LogVersion::CHOICE_RECORD && !change.is_move {
        tombstone.refusals = refusals;
    }
    if batch.log_version() >= LogVersion::PERSONS {
        row.linked = change.linked.iter().take(LINKED_ERASURES_MAX).cloned().collect();
        mark_departure(&mut tombstone, change, left_ms);
    }
    if batch.log_version() >= LogVersion::ERASURE_CAUSES {
        tombstone.wished_ms =
            Some(if change.is_move { earlier.wished_ms() } else { requested_at.0 });
        if let Some(receipt) = &change.earlier_receipt {
            inherit_open_parts(batch, receipt, &mut row)?;
        }
    }
    if let Some(delivery) = delivery {
        let known_home =
            if left_ms == 0 { Some(batch.cipher.home().to_string()) } else { new_home };
        tombstone.home_domain = delivery.home_domain.clone().or(known_home);
        tombstone.forwarding = earlier.forwarding.filter(|_| change.is_move);
        outbox::queue_erasure(batch, change, delivery, &mut row)?;
    }
    if row.slices.is_empty() {
        row.name = None;
    }
    batch.put_plain(tombstone_key(&user), &tombstone)?;
    batch.put_plain(receipt, &row)?;
    Ok(CommandOutcome::default())
}

/// Keeps what must outlast the records besides refusals. After a wish, these are a child's age and the opt-out signal. After
/// a login or a move, these are the choices by which late events are decided.
fn keep_remains(
    batch: &CommandBatch<'_, '_>,
    writer: Option<&UserWriter>,
    change: &ErasePerson,
    earlier: &TombstoneRecord,
    tombstone: &mut TombstoneRecord,
) -> Result<(), ApplyError> {
    let keeps_choices = change.is_move && !change.is_given_up;
    let Some(writer) = writer else {
        tombstone.facts.clone_from(&earlier.facts);
        tombstone.earlier = earlier.earlier.clone().filter(|_| keeps_choices);
        return Ok(());
    };
    if keeps_choices {
        let row = skip_damaged(writer.read_consent(batch))?.flatten();
        let mut state =
            row.and_then(|it| PrivacyChoices::from_record(&it).ok()).unwrap_or_default();
        let until = UnixMillis(tombstone.asked_ms.max(tombstone.erased_ms));
        state.earlier.add_entry(state.to_in_force(), until);
        let row = ConsentRecord { earlier: state.earlier.to_rows(), ..ConsentRecord::default() };
        tombstone.earlier = Some(batch.cipher.seal_kept(&writer.user, &row, tombstone.life)?);
    } else if !change.is_move
        && let Some(facts) = skip_damaged(writer.read_facts(batch))?.flatten()
        && (facts.gpc || facts.age_band.parse().is_ok_and(|age| is_younger(age, AgeBand::Adult)))
    {
        let facts = DecisionFacts { location: facts.home.clone(), ..facts };
        tombstone.facts = Some(batch.cipher.seal_kept(&writer.user, &facts, tombstone.life)?);
    }
    Ok(())
}

/// Notes in the tombstone where the user has gone. A departure outlasts later erasures.
fn mark_departure(tombstone: &mut TombstoneRecord, change: &ErasePerson, left_ms: i64) {
    let is_leaving = change.is_move && change.merged_into.is_none();
    tombstone.left_ms = Some(if is_leaving { tombstone.asked_ms } else { left_ms });
    tombstone.merged_into.clone_from(&change.merged_into);
}

/// Fills in what the report and the next training run must know of the erased records.
fn describe_user(
    batch: &CommandBatch<'_, '_>,
    writer: &UserWriter,
    change: &ErasePerson,
    row: &mut ErasureRecord,
) -> Result<(), ApplyError> {
    let key_record = batch.get(&writer.record_key(UsersRecordKind::Key));
    row.epoch =
        row.epoch.max(RecordCipher::decode_wrapped_key(&key_record.unwrap_or_default())?.epoch);
    row.learning = training_exposure(batch, writer, change.learnable)?.into();
    let to_open_slice = |domain| SliceErasure { domain, erased_ms: 0, is_former_home: false };
    row.slices = read_slices(batch, writer)?.domains.into_iter().map(to_open_slice).collect();
    if batch.log_version() < LogVersion::PERSONS {
        return Ok(());
    }
    row.role = writer.role().into();
    row.created_ms = writer.head.as_ref().map_or(0, |head| head.created_ms);
    let merged =
        batch.get_sealed::<MergedRecord>(&writer.key, &writer.record_key(UsersRecordKind::Merged));
    row.name = skip_damaged(merged)?.flatten().and_then(|merged| merged.name);
    // The history of a merged guest lives on, so the next model does not lack it.
    if change.merged_into.is_some() {
        row.learning = ErasedLearning::No.into();
    }
    Ok(())
}

/// Takes over what an earlier erasure may still wait for. Its answer may have been lost, and with it its id. A domain
/// that has confirmed is asked again, since its files may still hold the user.
fn inherit_open_parts(
    batch: &CommandBatch<'_, '_>,
    earlier_receipt: &[u8],
    row: &mut ErasureRecord,
) -> Result<(), ApplyError> {
    let earlier: ErasureRecord =
        batch.get_plain(&erasure_record_key(earlier_receipt))?.unwrap_or_default();
    for slice in earlier.slices {
        let is_open = slice.erased_ms == 0 || batch.log_version() >= LogVersion::PERSONS;
        if is_open && row.slices.iter().all(|own| own.domain != slice.domain) {
            row.slices.push(SliceErasure { erased_ms: 0, ..slice });
        }
    }
    row.name = row.name.take().or(earlier.name);
    if earlier.awaits_guests {
        let group = batch.cipher.group().to_string();
        row.linked.push(LinkedErasure { group, receipt: earlier_receipt.into() });
    }
    row.linked.extend(earlier.linked);
    row.linked.truncate(LINKED_ERASURES_MAX);
    Ok(())
}

/// Refuses the erasure if the user made a choice after asking for it. A request that was held up must not undo that.
fn check_no_later_choice(
    batch: &CommandBatch<'_, '_>,
    writer: &UserWriter,
    requested_at: UnixMillis,
) -> Result<(), ApplyError> {
    match skip_damaged(writer.read_consent(batch))?.flatten() {
        Some(consent) if batch.is_in_future(UnixMillis(consent.asked_ms)) => Ok(()),
        Some(consent) if requested_at.0 < consent.asked_ms => {
            Err(CommandRefusal::superseded().into())
        }
        _ => Ok(()),
    }
}

/// Returns whether training sums may contain data of the user. They contain none if the user has no interactions, or if
/// no app sent the facts that decide about training.
fn training_exposure(
    batch: &CommandBatch<'_, '_>,
    writer: &UserWriter,
    is_trainable: bool,
) -> Result<ErasedLearning, ApplyError> {
    let facts = skip_damaged(writer.read_facts(batch))?.flatten();
    let profile = skip_damaged(writer.read_profile(batch))?.flatten().unwrap_or_default();
    let has_interactions = !profile.explicit.is_empty() || !profile.behaviour.is_empty();
    Ok(match (facts.is_some() && has_interactions, is_trainable) {
        (false, _) => ErasedLearning::No,
        (true, false) => ErasedLearning::Perhaps,
        (true, true) => ErasedLearning::Yes,
    })
}

fn read_slices(
    batch: &CommandBatch<'_, '_>,
    writer: &UserWriter,
) -> Result<SlicesRecord, ApplyError> {
    let row = batch.get_sealed(&writer.key, &writer.record_key(UsersRecordKind::Slices));
    Ok(skip_damaged(row)?.flatten().unwrap_or_default())
}

/// Removes the user from the items' counters, and marks the ids of recent events.
fn uncount_and_mark(
    batch: &mut CommandBatch<'_, '_>,
    writer: &UserWriter,
    tombstone: &PendingTombstone,
) -> Result<(), ApplyError> {
    writer.update_counters(batch, &BTreeMap::new())?;
    let rows = uncount_events(batch, writer, usize::MAX)?;
    let mut dedup_hashes: Vec<_> =
        rows.iter().filter_map(|(event, _)| tombstone.event_hash_key(event)).collect();
    let buckets = writer.list_buckets(batch, 0, usize::MAX);
    let events = buckets
        .iter()
        .flat_map(|row| open_bucket(batch.cipher, &writer.key, &row.key, &row.value))
        .flatten();
    dedup_hashes
        .extend(events.filter_map(|event| tombstone.event_hash_key(&event)).take(DEDUP_HASHES_MAX));
    dedup_hashes.into_iter().try_for_each(|dedup_hash| batch.put(dedup_hash, Vec::new()))
}

/// Records that another domain has erased its slice, or that the erasure waits for one more domain.
pub(crate) fn record_slice_erasure(
    batch: &mut CommandBatch<'_, '_>,
    change: &NoteErased,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    DomainId::new(change.domain.as_str()).map_err(|e| CommandRefusal::malformed(e.to_string()))?;
    let at = erasure_record_key(&change.receipt);
    let row: Option<ErasureRecord> = batch.get_plain(&at)?;
    let mut row = row.ok_or_else(|| CommandRefusal::malformed("there is no such erasure"))?;
    if change.awaits_former_home && batch.log_version() >= LogVersion::FORMER_HOMES {
        if row.slices.iter().all(|slice| slice.domain != change.domain) {
            row.slices.push(SliceErasure {
                domain: change.domain.clone(),
                erased_ms: 0,
                is_former_home: true,
            });
            batch.put_plain(at, &row)?;
        }
        return Ok(CommandOutcome::default());
    }
    let slice = row.slices.iter_mut().find(|s| s.domain == change.domain && s.erased_ms == 0);
    if let Some(slice) = slice {
        slice.erased_ms = now.0;
        if row.slices.iter().all(|it| it.erased_ms != 0) {
            row.name = None;
        }
        batch.put_plain(at, &row)?;
    }
    Ok(CommandOutcome::default())
}
