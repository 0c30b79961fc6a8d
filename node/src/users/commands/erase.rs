//! The erasure of a user. It deletes all of the user's rows, and removes the user from the counters.

use std::collections::BTreeSet;

use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::limits;
use bailiwick_proto::store::{
    ConsentRow, ErasePerson, ErasedLearning, ErasureRow, EventRow, FactsRow, NoteErased,
    ProfileRow, SliceErasure, SlicesRow,
};
use bailiwick_raft::types::LogVersion;

use super::apply::parse_user_key;
use super::user_events::item_user_key;
use crate::crypto::{DEFAULT_TENANT, DataKey, SealError, UserKey};
use crate::users::rows::command_batch::CommandBatch;
use crate::users::rows::counters::{day_of, uncount_user};
use crate::users::rows::event::UserEvent;
use crate::users::rows::outcome::{ApplyError, CommandOutcome, CommandRefusal};
use crate::users::rows::row_cipher::RowCipher;
use crate::users::rows::schema::{FORMAT, UsersRowKind, VersionedRow, erasure_row_key};
use crate::users::rows::tombstone::{ErasureRecord, PendingTombstone, tombstone_key};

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
pub(in crate::users) fn apply(
    batch: &mut CommandBatch<'_, '_>,
    change: &ErasePerson,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    let user = check_erasure(change)?;
    let receipt = erasure_row_key(&change.receipt);
    if batch.contains_key(&receipt) {
        return Ok(CommandOutcome::default());
    }
    let marks =
        change.marks.as_ref().ok_or_else(|| CommandRefusal::malformed("there is no key"))?;
    // As with consent, an edge whose clock is ahead must not block later requests at other edges for long. So
    // the request time is at most the leader's time plus the allowed clock skew. Without the skew, a leader
    // whose clock is behind would let requests through that this edge received before the erasure.
    let latest = now.plus_ms(limits::CLOCK_SKEW_MS_MAX);
    let asked_at = if change.asked_ms == 0 { now } else { latest.min(UnixMillis(change.asked_ms)) };
    let previous =
        ErasureRecord::from_row(batch.cipher, &user, batch.get_plain(&tombstone_key(&user))?, now)?;
    previous.check_not_erased_since(asked_at)?;
    let previous = match batch.log_version() >= LogVersion::SECOND {
        true => previous,
        false => ErasureRecord::default(),
    };
    let (erasure_epoch, earlier) = (batch.log_index(), previous.row().cloned().unwrap_or_default());
    let tombstone = PendingTombstone::new(
        batch.cipher,
        &user,
        previous,
        (asked_at, now),
        erasure_epoch,
        marks,
    )?;
    let mut row = ErasureRow {
        format: FORMAT,
        asked_ms: asked_at.0,
        erased_ms: now.0,
        log_index: erasure_epoch,
        epoch: marks.epoch,
        holder: change.holder.clone(),
        ..ErasureRow::default()
    };
    if let Some(wrapped) = batch.get(&UsersRowKind::Key.user_row_key(DEFAULT_TENANT, &user)) {
        let wrapped = RowCipher::decode_wrapped_key(&wrapped)?;
        row.epoch = row.epoch.max(wrapped.epoch);
        let target =
            ErasureTarget { person: user, key: batch.cipher.unwrap_data_key(&user, &wrapped)? };
        target.check_no_later_choice(batch, asked_at)?;
        row.learning = target.training_exposure(batch, change.learnable)?.into();
        row.slices = target.pending_slices(batch)?;
        remove_from_counters(batch, &user, &target.key, Some(&tombstone))?;
    }
    for kind in UsersRowKind::ALL.into_iter().filter(|kind| kind.is_erasable()) {
        batch.delete_prefix(&kind.user_row_key(DEFAULT_TENANT, &user));
    }
    let mut tombstone = tombstone.row().clone();
    if batch.log_version() >= LogVersion::NINTH {
        tombstone.wished_ms = Some(if change.is_move { earlier.wished_ms() } else { asked_at.0 });
        if let Some(receipt) = &change.earlier_receipt {
            inherit_pending_slices(batch, receipt, &mut row.slices)?;
        }
    }
    batch.put_plain(tombstone_key(&user), &tombstone)?;
    batch.put_plain(receipt, &row)?;
    Ok(CommandOutcome::default())
}

/// Adds the domains that never confirmed an earlier erasure. Its answer may have been lost, and with it its id.
fn inherit_pending_slices(
    batch: &CommandBatch<'_, '_>,
    earlier_receipt: &[u8],
    slices: &mut Vec<SliceErasure>,
) -> Result<(), ApplyError> {
    let earlier: Option<ErasureRow> = batch.get_plain(&erasure_row_key(earlier_receipt))?;
    for slice in earlier.into_iter().flat_map(|row| row.slices) {
        if slice.erased_ms == 0 && slices.iter().all(|own| own.domain != slice.domain) {
            slices.push(slice);
        }
    }
    Ok(())
}

/// The user that a command erases, with the key of the user's rows.
struct ErasureTarget {
    person: UserKey,
    key: DataKey,
}

impl ErasureTarget {
    fn read_row<M: VersionedRow>(
        &self,
        batch: &CommandBatch<'_, '_>,
        kind: UsersRowKind,
    ) -> Result<Option<M>, ApplyError> {
        let value = batch.get(&kind.user_row_key(DEFAULT_TENANT, &self.person));
        let at = kind.user_row_key(DEFAULT_TENANT, &self.person);
        let opened = value.map(|value| skip_damaged(batch.cipher.open_row(&self.key, &at, &value)));
        Ok(opened.transpose()?.flatten())
    }

    /// Refuses the erasure if the user made a choice after asking for it. A request that was held up must not
    /// undo that.
    fn check_no_later_choice(
        &self,
        batch: &CommandBatch<'_, '_>,
        asked_at: UnixMillis,
    ) -> Result<(), ApplyError> {
        match self.read_row::<ConsentRow>(batch, UsersRowKind::Consent)? {
            Some(consent) if asked_at.0 < consent.asked_ms => {
                Err(CommandRefusal::superseded().into())
            }
            _ => Ok(()),
        }
    }

    /// Returns whether training sums may contain data of the user. They contain none if the user has no
    /// interactions, or if no app sent the facts that decide about training.
    fn training_exposure(
        &self,
        batch: &CommandBatch<'_, '_>,
        is_trainable: bool,
    ) -> Result<ErasedLearning, ApplyError> {
        let facts = self.read_row::<FactsRow>(batch, UsersRowKind::Facts)?;
        let profile =
            self.read_row::<ProfileRow>(batch, UsersRowKind::Profile)?.unwrap_or_default();
        let has_interactions = !profile.explicit.is_empty() || !profile.behaviour.is_empty();
        Ok(match (facts.is_some() && has_interactions, is_trainable) {
            (false, _) => ErasedLearning::No,
            (true, false) => ErasedLearning::Perhaps,
            (true, true) => ErasedLearning::Yes,
        })
    }

    fn pending_slices(
        &self,
        batch: &CommandBatch<'_, '_>,
    ) -> Result<Vec<SliceErasure>, ApplyError> {
        let row = self.read_row::<SlicesRow>(batch, UsersRowKind::Slices)?.unwrap_or_default();
        let pending = |domain| SliceErasure { domain, erased_ms: 0, is_former_home: false };
        Ok(row.domains.into_iter().map(pending).collect())
    }
}

/// Removes the user from the items' counters. With a tombstone, it also marks the ids of recent events.
pub(super) fn remove_from_counters(
    batch: &mut CommandBatch<'_, '_>,
    user: &UserKey,
    key: &DataKey,
    tombstone: Option<&PendingTombstone>,
) -> Result<(), ApplyError> {
    let prefix = UsersRowKind::ItemUser.user_row_key(DEFAULT_TENANT, user);
    let mut item_users =
        BTreeSet::from_iter(batch.stored_rows(&prefix).iter().map(|row| row.key.to_vec()));
    for (event, counted_day) in read_events(batch, user, key)? {
        if let Some(mark) = tombstone.and_then(|tombstone| tombstone.event_mark_key(&event)) {
            batch.put(mark, Vec::new())?;
        }
        let is_counted =
            event.is_positive() && item_users.remove(&item_user_key(user, key, &event));
        // Rows of earlier builds don't name the day on which they counted. There the oldest event counted,
        // on its own day.
        if let Some(day) = counted_day.or_else(|| day_of(event.at)).filter(|_| is_counted) {
            uncount_user(batch, &event.item, day)?;
        }
    }
    if tombstone.is_none() {
        batch.delete_prefix(&prefix);
    }
    Ok(())
}

/// Returns the user's events with the day on which each one counted. Events that name this day come first.
/// The oldest events come first among equals.
fn read_events(
    batch: &CommandBatch<'_, '_>,
    user: &UserKey,
    key: &DataKey,
) -> Result<Vec<(UserEvent, Option<u32>)>, ApplyError> {
    let mut found = Vec::new();
    for stored in batch.stored_rows(&UsersRowKind::Event.user_row_key(DEFAULT_TENANT, user)) {
        let opened = batch.cipher.open_row::<EventRow>(key, &stored.key, &stored.value);
        let Some(row) = skip_damaged(opened)? else { continue };
        // An event that this build can't parse is erased all the same.
        if let Ok(event) = UserEvent::from_row(&row) {
            found.push((event, row.counted_day));
        }
    }
    found.sort_by(|(a, day_a), (b, day_b)| {
        let order = |event: &UserEvent, day: &Option<u32>| (day.is_none(), event.at);
        order(a, day_a).cmp(&order(b, day_b)).then_with(|| a.id.as_str().cmp(b.id.as_str()))
    });
    Ok(found)
}

/// Skips a damaged row. It is damaged on every replica, so it is no reason to keep the user. A row whose key is
/// missing only on this replica is an error.
fn skip_damaged<T>(opened: Result<T, SealError>) -> Result<Option<T>, ApplyError> {
    match opened {
        Err(error) if error.is_local() => Err(error.into()),
        opened => Ok(opened.ok()),
    }
}

/// Records that another domain has erased its slice, or that the erasure waits for one more domain.
pub(in crate::users) fn record_slice_erasure(
    batch: &mut CommandBatch<'_, '_>,
    change: &NoteErased,
    now: UnixMillis,
) -> Result<CommandOutcome, ApplyError> {
    DomainId::new(change.domain.as_str()).map_err(|e| CommandRefusal::malformed(e.to_string()))?;
    let at = erasure_row_key(&change.receipt);
    let row: Option<ErasureRow> = batch.get_plain(&at)?;
    let mut row = row.ok_or_else(|| CommandRefusal::malformed("there is no such erasure"))?;
    if change.awaits_former_home && batch.log_version() >= LogVersion::FOURTH {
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
        batch.put_plain(at, &row)?;
    }
    Ok(CommandOutcome::default())
}
