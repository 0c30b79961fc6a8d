//! The tombstone: what is kept of a user's choices after the records are gone. An erasure, a reset and a move write it. It has the
//! refusals, the departure, and the time up to which all is forgotten.
//!
//! A command names the erasure that its proposer last saw, so no late command brings back the old data key.
//! Requests made before the erasure change nothing. Events are dropped if they happened before it or before a
//! reset, or if their id was deleted in the last two days.

use bailiwick_base::injected_bug;
use bailiwick_core::ids::{EventId, UnixMillis};
use bailiwick_core::policy::{Consent, PersonalizationToggle, SensitiveConsent};
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::store::{
    ChangeOrigin, ConsentRecord, KeptRefusals, PersonChange, TombstoneRecord, WrappedKey,
};
use bailiwick_raft::types::LogVersion;

use super::command_batch::CommandBatch;
use super::counters::day_of;
use super::event::{EventKind, UserEvent};
use super::outcome::CommandRefusal;
use super::record_cipher::RecordCipher;
use super::schema::{FORMAT, UsersRecordKind, dedup_hash_key};
use crate::crypto::{DataKey, SealError, UserKey};
use crate::last_choice::{ChoiceHistory, TombstoneTimes};
use crate::{
    AnswerMeaning, BEFORE_ANY_CHOICE, DataDisposition, DataOrigin, DataSource, PrivacyChoices,
    PurposeSwitches, UserAnswer as _, UserPrivacyState,
};

/// The age up to which the ids of erased events are remembered. No event waits that long to be sent again.
const MARKED_EVENT_AGE_MS_MAX: i64 = 2 * DAY_MS;

/// Returns the key of a user's tombstone.
pub(crate) fn tombstone_key(user: &UserKey) -> Vec<u8> {
    UsersRecordKind::Tombstone.user_record_key(user)
}

/// Returns the time at which a user without records moved away. Before log version 13, a move shows only as an erasure
/// that the user did not ask for.
pub(crate) fn find_departure(row: &TombstoneRecord) -> Option<UnixMillis> {
    let unwished_ms = row.wished_ms.filter(|ms| *ms != row.asked_ms).map(|_| row.asked_ms);
    row.left_ms.or(unwished_ms).filter(|ms| *ms > 0).map(UnixMillis)
}

/// Returns the time of the last reset, or of the last erasure that the user asked for.
pub(crate) fn find_forgotten_at(row: &TombstoneRecord) -> Option<UnixMillis> {
    row.wished_ms.max(row.reset_ms).filter(|ms| *ms > 0).map(UnixMillis)
}

/// Returns the times that a tombstone tells about its user.
pub(crate) fn tombstone_to_times(row: &TombstoneRecord) -> UserPrivacyState {
    let is_user_requested = row.wished_ms == Some(row.asked_ms);
    let is_moved = row.wished_ms.is_some() && !is_user_requested;
    let times = TombstoneTimes {
        asked_ms: row.asked_ms,
        applied_ms: row.erased_ms,
        reset_until: row.reset_ms.map(UnixMillis),
        has_cause: row.wished_ms.is_some(),
        is_user_requested,
        moved_at: is_moved.then_some(UnixMillis(row.asked_ms.max(row.erased_ms))),
    };
    UserPrivacyState {
        erased_at: Some(UnixMillis(row.wished_ms.unwrap_or(row.asked_ms))).filter(|at| at.0 > 0),
        history_deleted_until: find_forgotten_at(row),
        tombstone: Some(times),
        ..UserPrivacyState::default()
    }
}

/// Returns the choices of a user without records. New records begin with them.
pub(crate) fn tombstone_to_choices(
    cipher: &RecordCipher,
    user: &UserKey,
    row: &TombstoneRecord,
) -> Result<PrivacyChoices, SealError> {
    let mut choices = PrivacyChoices { left_at: find_departure(row), ..PrivacyChoices::default() };
    let malformed = |_| SealError::Malformed { what: "a tombstone" };
    let refusals: KeptRefusals = cipher.open_kept(user, row.refusals.as_ref())?.unwrap_or_default();
    let parting: ConsentRecord = cipher.open_kept(user, row.earlier.as_ref())?.unwrap_or_default();
    choices.earlier = ChoiceHistory::from_rows(&parting.earlier).map_err(malformed)?;
    choices.purposes = PurposeSwitches::from_rows(&refusals.purposes).map_err(malformed)?;
    if let Some(at_ms) = refusals.consent_ms {
        choices.consent = if refusals.is_withdrawn { Consent::Withdrawn } else { Consent::Refused };
        choices.answered_at.consent = UnixMillis(at_ms);
    }
    if let Some(at_ms) = refusals.sensitive_ms {
        choices.sensitive = SensitiveConsent::No;
        choices.answered_at.sensitive = UnixMillis(at_ms);
    }
    if let Some(at_ms) = refusals.toggle_ms {
        choices.toggle = PersonalizationToggle::Off;
        choices.answered_at.toggle = UnixMillis(at_ms);
    }
    Ok(PrivacyChoices { requested_at: choices.last_answered_at(), ..choices })
}

/// Returns the part of the choices that outlives an erasure.
pub(crate) fn choices_to_refusals(choices: &PrivacyChoices) -> Option<KeptRefusals> {
    let date = |meaning, at: UnixMillis| (meaning == AnswerMeaning::Refuses).then_some(at.0);
    let refusals = KeptRefusals {
        consent_ms: date(choices.consent.meaning(), choices.answered_at.consent),
        is_withdrawn: choices.consent == Consent::Withdrawn,
        sensitive_ms: date(choices.sensitive.meaning(), choices.answered_at.sensitive),
        toggle_ms: date(choices.toggle.meaning(), choices.answered_at.toggle),
        purposes: choices.purposes.select_off().to_rows(),
    };
    (refusals != KeptRefusals::default() && !injected_bug!(NoChoiceRecord)).then_some(refusals)
}

/// Returns the time at which the last erasure or reset was applied.
pub(crate) fn find_written_at(row: &TombstoneRecord) -> UnixMillis {
    UnixMillis(row.erased_ms.max(row.reset_applied_ms()))
}

/// The way and the time by which some events have come.
#[derive(Clone, Copy)]
pub(crate) struct EventArrival {
    pub(crate) origin: ChangeOrigin,
    /// [`BEFORE_ANY_CHOICE`] for imported events without a time of their own.
    pub(crate) requested_at: UnixMillis,
    pub(crate) log_version: LogVersion,
}

/// An opened tombstone. It is empty for a user who has none.
#[derive(Default)]
pub(crate) struct OpenTombstone {
    row: Option<TombstoneRecord>,
    /// The key for the deduplication hashes of erased event ids; `None` once they are gone.
    dedup_key: Option<DataKey>,
}

impl OpenTombstone {
    /// Reads the erasure from the tombstone, as of `now`.
    pub(crate) fn from_record(
        cipher: &RecordCipher,
        user: &UserKey,
        row: Option<TombstoneRecord>,
        now: UnixMillis,
    ) -> Result<Self, SealError> {
        // INVARIANT: the key is unwrapped only while it is needed. Later, the epoch that wraps it may be gone.
        let unexpired = row.as_ref().filter(|row| day_of(now) <= dedup_day(row));
        let wrapped = unexpired.and_then(|row| row.marks.as_ref());
        let hash_key = wrapped.map(|wrapped| cipher.unwrap_dedup_key(user, wrapped)).transpose()?;
        Ok(Self { row, dedup_key: hash_key })
    }

    pub(crate) fn row(&self) -> Option<&TombstoneRecord> {
        self.row.as_ref()
    }

    pub(crate) fn history_deleted_until(&self) -> Option<UnixMillis> {
        self.row.as_ref().and_then(find_forgotten_at)
    }

    /// Returns the log index of the last erasure, or 0 if there was none. Commands name the epoch they were
    /// built in.
    pub(crate) fn erasure_epoch(&self) -> u64 {
        self.row.as_ref().map_or(0, |row| row.life)
    }

    /// Refuses a command that was built in another erasure epoch. It may carry an erased key.
    pub(crate) fn check_epoch(&self, change: &PersonChange) -> Result<(), CommandRefusal> {
        if change.life == self.erasure_epoch() { Ok(()) } else { Err(CommandRefusal::erased()) }
    }

    /// Returns whether a clock that was ahead has dated the erasure.
    pub(crate) fn is_in_future(&self, batch: &CommandBatch<'_, '_>) -> bool {
        self.row.as_ref().is_some_and(|row| batch.is_in_future(UnixMillis(row.asked_ms)))
    }

    /// Refuses a request that was made before the erasure.
    pub(crate) fn check_not_erased_since(
        &self,
        requested_at: UnixMillis,
    ) -> Result<(), CommandRefusal> {
        if self.is_erased_after(requested_at) { Err(CommandRefusal::superseded()) } else { Ok(()) }
    }

    /// Returns whether the user asked for erasure later than `requested_at`. A request without a time does not
    /// count as earlier.
    pub(crate) fn is_erased_after(&self, requested_at: UnixMillis) -> bool {
        requested_at.0 != 0 && self.row.as_ref().is_some_and(|row| requested_at.0 < row.asked_ms)
    }

    /// Returns whether a command drops an event: by its request, its time or its id. `has` tells whether a record exists.
    pub(crate) fn is_past(
        &self,
        event: &UserEvent,
        EventArrival { origin, requested_at, log_version }: EventArrival,
        has: impl Fn(&[u8]) -> bool,
    ) -> bool {
        let Some(row) = &self.row else { return false };
        if self.is_erased_after(requested_at) {
            return true;
        }
        if injected_bug!(ReviveErased) {
            return false;
        }
        // A history may return to the home that it has left. Its times are true, and its ids may be another user's.
        let knows_cause = row.wished_ms.is_some() || row.life == 0;
        let is_transfer = origin == ChangeOrigin::Transfer
            && log_version >= LogVersion::CHOICE_RECORD
            && knows_cause;
        let command = DataSource::Command {
            lacks_time: requested_at == BEFORE_ANY_CHOICE,
            outlasts_reset: matches!(event.kind, EventKind::Block | EventKind::Unblock),
        };
        let source = if is_transfer { DataSource::Transfer } else { command };
        let fate =
            tombstone_to_times(row).check_access(DataOrigin { at: event.at, source }).disposition;
        if is_transfer || fate == DataDisposition::Forgotten {
            return fate == DataDisposition::Forgotten;
        }
        let Some((key, day)) = self.dedup_key.as_ref().zip(dedup_day(row)) else { return false };
        // Deduplication hashes of an erasure on the day before still exist, under a day of their own.
        let day_before =
            day.checked_sub(1).filter(|_| log_version >= LogVersion::REPEATED_ERASURES);
        [Some(day), day_before]
            .into_iter()
            .flatten()
            .any(|day| has(&erased_event_hash_key(key, day, &event.id)))
    }

    /// Returns the key of the deduplication hash by which an event from before the erasure is recognized if it is sent
    /// again. Returns `None` if there was no erasure, or if its deduplication hashes have expired.
    pub(crate) fn event_hash_key(&self, event: &UserEvent) -> Option<Vec<u8>> {
        let day = dedup_day(self.row.as_ref()?)?;
        self.dedup_key.as_ref().map(|key| erased_event_hash_key(key, day, &event.id))
    }
}

/// Returns the day under which the deduplication hashes of erased event ids are stored: the day after the erasure. The
/// deduplication hashes are deleted with that day.
fn dedup_day(row: &TombstoneRecord) -> Option<u32> {
    day_of(find_written_at(row))?.checked_add(1)
}

fn erased_event_hash_key(key: &DataKey, day: u32, id: &EventId) -> Vec<u8> {
    dedup_hash_key(day, &key.keyed_hash("erased event", &[id.as_str().as_bytes()]))
}

/// The times of an erasure, and the epoch that it begins.
pub(crate) struct ErasureStamp {
    pub(crate) requested_at: UnixMillis,
    pub(crate) erased_at: UnixMillis,
    pub(crate) erasure_epoch: u64,
}

/// A tombstone that an erasure or a reset is about to write.
pub(crate) struct PendingTombstone {
    row: TombstoneRecord,
    dedup_key: DataKey,
}

impl PendingTombstone {
    /// Creates the tombstone of an erasure.
    pub(crate) fn new(
        cipher: &RecordCipher,
        user: &UserKey,
        previous: OpenTombstone,
        ErasureStamp { requested_at, erased_at, erasure_epoch }: ErasureStamp,
        proposed: &WrappedKey,
    ) -> Result<Self, SealError> {
        let row = TombstoneRecord {
            asked_ms: requested_at.0,
            erased_ms: erased_at.0,
            life: erasure_epoch,
            reset_ms: previous.row().and_then(|row| row.reset_ms),
            ..TombstoneRecord::default()
        };
        Self::from_record(cipher, user, previous, row, proposed)
    }

    /// Gives a record the key of the `previous` deduplication hashes, so that none is lost. Once they have expired, it gets
    /// the `proposed` key.
    pub(crate) fn from_record(
        cipher: &RecordCipher,
        user: &UserKey,
        previous: OpenTombstone,
        row: TombstoneRecord,
        proposed: &WrappedKey,
    ) -> Result<Self, SealError> {
        let existing = previous.row.and_then(|row| row.marks).zip(previous.dedup_key);
        let (wrapped, dedup_key) = match existing {
            Some(existing) => existing,
            None => (proposed.clone(), cipher.unwrap_dedup_key(user, proposed)?),
        };
        Ok(Self { row: TombstoneRecord { format: FORMAT, marks: Some(wrapped), ..row }, dedup_key })
    }

    pub(crate) fn row(&self) -> &TombstoneRecord {
        &self.row
    }

    /// Returns the key of the deduplication hash by which an erased event is recognized if it is sent again. Returns
    /// `None` if the event is too old for that.
    pub(crate) fn event_hash_key(&self, event: &UserEvent) -> Option<Vec<u8>> {
        let recent = event.at > find_written_at(&self.row).plus_ms(-MARKED_EVENT_AGE_MS_MAX);
        let day = dedup_day(&self.row)?;
        recent.then(|| erased_event_hash_key(&self.dedup_key, day, &event.id))
    }
}
