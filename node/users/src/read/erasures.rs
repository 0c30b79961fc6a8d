//! Reads what erasures have left: their progress, their tombstones and their deduplication hashes.

use std::ops::Bound;

use bailiwick_core::ids::{DomainId, IdError, UnixMillis};
use bailiwick_core::policy::LimitKind;
use bailiwick_core::time::{DAY_MS, compute_deadline};
use bailiwick_proto::store::{
    self, ErasedLearning, ErasureRecord, LinkedErasure, Sealed, UserRole,
};

use super::{RECORDS_PER_PAGE, RecordReader, UserReadError, read_tombstone};
use crate::crypto::UserKey;
use crate::records::counters::day_of;
use crate::records::record_cipher::decode_record;
use crate::records::schema::{UsersRecordKind, dedup_hash_key, erasure_record_key};

/// The progress of an erasure. It names no user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErasureProgress {
    /// The time of the request.
    pub requested_at: UnixMillis,
    /// The time at which the erasure was applied, by the leader's clock.
    pub erased_at: UnixMillis,
    /// The index of the erasure in the group's log.
    pub log_index: u64,
    /// The deadline that the user's pack sets.
    pub due_at: UnixMillis,
    /// The days that the pack gives, from the arrival of the request.
    pub deadline_days: u32,
    /// The other domains that held a slice, with the time at which each erased it.
    pub slices: Vec<(DomainId, Option<UnixMillis>)>,
    /// Those of these domains that are asked as possible former homes.
    pub former_homes: Vec<DomainId>,
    /// The hash of the receipt's id and the user's key. It proves whose receipt this is.
    pub holder_hash: Vec<u8>,
    /// Whether anything was stored. Erasures from before log version 11 don't say.
    pub found: Option<bool>,
    /// True if an earlier erasure of the same user has found something.
    pub found_earlier: bool,
    /// The sealed id of the user, while a slice is left.
    pub name: Option<Sealed>,
    /// The erasures of the person's other ids.
    pub linked: Vec<LinkedErasure>,
    /// True while the outbox has guests of the user to erase.
    pub awaits_guests: bool,
}

/// Reads an erasure by the hash of its receipt's id. Returns `None` if the group has no such erasure.
pub fn read_erasure(
    reader: &RecordReader,
    receipt: &[u8; 32],
) -> Result<Option<ErasureProgress>, UserReadError> {
    let Some(row) = reader.get(&erasure_record_key(receipt))? else { return Ok(None) };
    record_to_progress(decode_record(&row)?).map(Some)
}

/// Reads the erasures of a group that `is_wanted` accepts. One that can't be read is left out.
pub fn list_erasures(
    reader: &RecordReader,
    is_wanted: impl Fn(&ErasureProgress) -> bool,
) -> Result<Vec<ErasureProgress>, UserReadError> {
    let mut found = Vec::new();
    visit_erasures(reader, |row| found.extend(record_to_progress(row).ok().filter(&is_wanted)))?;
    Ok(found)
}

/// Reads a page at a time, since each login leaves an erasure.
fn visit_erasures(
    reader: &RecordReader,
    mut visit: impl FnMut(ErasureRecord),
) -> Result<(), UserReadError> {
    let prefix = UsersRecordKind::Erasure.prefix();
    let mut after = None::<bytes::Bytes>;
    loop {
        let page = reader.scan_prefix(&prefix, after.as_deref(), RECORDS_PER_PAGE)?;
        for erasure in page.iter().filter_map(|row| decode_record(&row.value).ok()) {
            visit(erasure);
        }
        match page.get(RECORDS_PER_PAGE - 1) {
            Some(last) => after = Some(last.key.clone()),
            None => return Ok(()),
        }
    }
}

/// Reads the time of the request for the user's last erasure, also for one by a move or a merge.
pub fn read_last_erasure(
    reader: &RecordReader,
    user: &UserKey,
) -> Result<Option<UnixMillis>, UserReadError> {
    Ok(read_tombstone(reader, user)?.map(|row| UnixMillis(row.asked_ms)))
}

fn record_to_progress(row: ErasureRecord) -> Result<ErasureProgress, UserReadError> {
    let days = Some(row.deadline_days)
        .filter(|days| *days > 0)
        .unwrap_or(LimitKind::ErasureDays.built_in());
    let slice = |slice: store::SliceErasure| {
        let erased = Some(UnixMillis(slice.erased_ms)).filter(|at| at.0 > 0);
        Ok::<_, IdError>((DomainId::new(slice.domain)?, erased))
    };
    let former_homes = row.slices.iter().filter(|slice| slice.is_former_home);
    Ok(ErasureProgress {
        former_homes: former_homes.map(|slice| slice.domain.parse()).collect::<Result<_, _>>()?,
        requested_at: UnixMillis(row.asked_ms),
        erased_at: UnixMillis(row.erased_ms),
        log_index: row.log_index,
        due_at: row
            .due_ms
            .map_or_else(|| compute_deadline(UnixMillis(row.asked_ms), days), UnixMillis),
        deadline_days: days,
        slices: row.slices.into_iter().map(slice).collect::<Result<_, _>>()?,
        holder_hash: row.holder,
        found: row.found,
        found_earlier: row.found_earlier,
        name: row.name,
        linked: row.linked,
        awaits_guests: row.awaits_guests,
    })
}

/// The number of users erased since a given time whose data may be in training sums.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ErasureCounts {
    /// Users whose data training was allowed to use when they asked for erasure.
    pub trained_on: u32,
    /// Users with interactions whose data training was not allowed to use when they asked.
    pub maybe_trained_on: u32,
}

/// Counts the users whose histories have gone since a given time. Those without an erasure count as one.
pub fn count_departures(
    reader: &RecordReader,
    since: UnixMillis,
) -> Result<ErasureCounts, UserReadError> {
    let mut found = ErasureCounts::default();
    if let Some(row) = reader.get(&UsersRecordKind::Departures.prefix())? {
        let store::DeparturesRecord { spans, .. } = decode_record(&row)?;
        if spans.iter().any(|span| (span.from_ms..span.until_ms).contains(&since.0)) {
            found.count_user(ErasedLearning::Perhaps);
        }
    }
    visit_erasures(reader, |row| {
        if row.erased_ms > since.0 {
            let weight = weigh_departure(row.role(), UnixMillis(row.created_ms), since);
            found.count_user(row.learning().min(weight));
        }
    })?;
    Ok(found)
}

impl ErasureCounts {
    /// Counts one user who has gone.
    pub fn count_user(&mut self, learning: ErasedLearning) {
        let count = match learning {
            ErasedLearning::No => return,
            ErasedLearning::Perhaps => &mut self.maybe_trained_on,
            ErasedLearning::Yes => &mut self.trained_on,
        };
        *count = count.saturating_add(1);
    }
}

/// Returns whether a user who goes can have been one more person of the model that was learned at `learned_at`. A guest
/// is no further person. A younger account may hold the history of an older guest.
pub fn weigh_departure(
    role: UserRole,
    created_at: UnixMillis,
    learned_at: UnixMillis,
) -> ErasedLearning {
    let is_younger = created_at > learned_at;
    match role {
        UserRole::Open | UserRole::Guest if is_younger => ErasedLearning::No,
        UserRole::Account if is_younger => ErasedLearning::Perhaps,
        UserRole::Guest => ErasedLearning::Perhaps,
        UserRole::Open | UserRole::Account => ErasedLearning::Yes,
    }
}

/// Returns whether the deduplication hashes that an erasure at the time `erased` left are gone. They stand under the
/// day after it.
pub fn are_dedup_hashes_expired(
    reader: &RecordReader,
    erased: UnixMillis,
) -> Result<bool, UserReadError> {
    let [from, to] = [0, day_of(erased).unwrap_or_default().saturating_add(2)]
        .map(|day| dedup_hash_key(day, &[]));
    Ok(reader.scan_range((Bound::Included(&from), Bound::Excluded(&to)), 1)?.is_empty())
}

/// Returns the index of the last log entry after the user's erasure that may carry the erased key, or 0.
pub fn read_refused_index(reader: &RecordReader, user: &UserKey) -> Result<u64, UserReadError> {
    Ok(read_tombstone(reader, user)?.map_or(0, |row| row.refused_index))
}

/// An erasure is near its deadline once this share of its time is left.
const LEFT_SHARE_DIVISOR: i64 = 6;
/// Without the user's id, no operator can end an erasure. So it stops counting this long after the deadline.
const SLICE_ALERT_MS: i64 = 7 * DAY_MS;

impl ErasureProgress {
    /// Returns the sealed id of a user whose erasure began in this domain, while a slice is left.
    pub fn own_name(&self) -> Option<&Sealed> {
        self.name.as_ref().filter(|_| self.holder_hash.iter().any(|byte| *byte != 0))
    }

    /// Returns whether the erasure has yet to reach a guest or another domain.
    pub fn is_undelivered(&self, now: UnixMillis) -> bool {
        let can_end = self.own_name().is_some() || now < self.due_at.plus_ms(SLICE_ALERT_MS);
        self.awaits_guests || can_end && self.slices.iter().any(|(_, erased)| erased.is_none())
    }

    /// Returns whether the erasure is near its deadline or past it, unless it is done with all up to `done_index`.
    pub fn may_be_late(&self, done_index: Option<u64>, now: UnixMillis) -> bool {
        self.due_at.0 - now.0 < i64::from(self.deadline_days) * DAY_MS / LEFT_SHARE_DIVISOR
            && (Some(self.log_index) > done_index || self.is_undelivered(now))
    }
}
