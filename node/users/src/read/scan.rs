//! The scan of a group's records. It feeds lists, training and expiry.

use std::collections::VecDeque;

use bailiwick_core::pinned::Pinned;
use bailiwick_proto::store::{Expire, KeyRenewal, ScanRow, UserRole};
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::KeyValue;
use bailiwick_raft::types::LogVersion;

use super::{
    EventReader, ROWS_PER_PAGE, RowReader, TrainingProfile, UserReadError, UserRows, scan_all,
};
use crate::crypto::{EntropySource, UserKey};
use crate::rows::counters::drop_expired_users;
use crate::rows::record::RecordDetail;
use crate::rows::row_cipher::decode_row;
use crate::rows::schema::{UsersRowKind, is_row_expired};
use crate::{RetentionLimits, RowCipher, StoredRequestFacts};

/// The users of a group, in the order of their keys. The keys are hashes, so the first users are a fair sample.
pub struct UserScan<'a> {
    reader: &'a RowReader,
    cipher: &'a RowCipher,
    page: VecDeque<KeyValue>,
    /// The last user that was read.
    pub after: Option<UserKey>,
    /// The number of users that were left out, since their rows can't be read.
    pub unreadable: u64,
}

/// One user of a scan.
pub struct ScannedUser<'a> {
    rows: UserRows<'a>,
    /// The facts that the app last sent.
    pub facts: Option<StoredRequestFacts>,
}

/// The amount of data that is past its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DueData {
    /// The number of events.
    pub events: u64,
    /// The number of unused profiles.
    pub profiles: u64,
}

impl<'a> UserScan<'a> {
    /// Begins a scan after a user, or at the first one.
    pub fn new(reader: &'a RowReader, cipher: &'a RowCipher, after: Option<UserKey>) -> Self {
        Self { reader, cipher, page: VecDeque::new(), after, unreadable: 0 }
    }

    /// Returns what `read` makes of the next user that it can read, or `None` at the end. Blocks on the disk.
    ///
    /// # Errors
    /// [`StoreError`] when the store fails. That never counts as a group without users.
    pub fn read_next<T>(
        &mut self,
        mut read: impl FnMut(ScannedUser<'a>) -> Result<T, UserReadError>,
    ) -> Result<Option<(UserKey, T)>, StoreError> {
        loop {
            if self.page.is_empty() {
                let after = self.after.map(|user| UsersRowKind::Key.user_row_key(&user));
                let prefix = UsersRowKind::Key.prefix();
                self.page =
                    self.reader.scan_prefix(&prefix, after.as_deref(), ROWS_PER_PAGE)?.into();
            }
            let Some(row) = self.page.pop_front() else { return Ok(None) };
            let user = UsersRowKind::Key.read_user_part(&row.key);
            let user = user.map_or(UserKey::from_bytes([u8::MAX; 32]), |(user, _)| user);
            self.after = Some(user);
            let rows = UserRows::from_key_row(
                self.reader,
                self.cipher,
                &user,
                &row.value,
                RecordDetail::Profile,
            );
            let open = |rows: UserRows<'a>| read(ScannedUser { facts: rows.read_facts()?, rows });
            match rows.and_then(|rows| rows.map(open).transpose()) {
                Ok(Some(found)) => return Ok(Some((user, found))),
                Ok(None) => {}
                Err(UserReadError::Store(error)) => return Err(error),
                Err(_) => self.unreadable += 1,
            }
        }
    }
}

impl ScannedUser<'_> {
    /// Returns the data for training, or `None` if no app has sent the facts that decide about it.
    pub fn into_training_profile(self) -> Result<Option<Pinned<TrainingProfile>>, UserReadError> {
        self.rows.into_training_profile()
    }

    /// Returns whether an expiry has something to delete or to convert.
    pub fn is_due(&self, limits: RetentionLimits) -> bool {
        self.rows.record.is_due(limits) || self.is_counted_guest()
    }

    /// Returns whether an earlier release has left a merged guest in the counters. Any command takes it out.
    fn is_counted_guest(&self) -> bool {
        let UserRows { reader, cipher, person, record, .. } = &self.rows;
        record.role == UserRole::Guest
            && reader.log_version() >= LogVersion::COUNT_RELEASE
            && UserRows::open(reader, cipher, person, RecordDetail::Counts)
                .is_ok_and(|rows| rows.is_some_and(|rows| !rows.record.counted_days.is_empty()))
    }

    /// Draws a new data key for the user, if the present one is of an earlier epoch.
    pub fn plan_renewal(
        &self,
        entropy: &dyn EntropySource,
    ) -> Result<Option<KeyRenewal>, UserReadError> {
        let UserRows { cipher, person, key, wrapped_key, .. } = &self.rows;
        if wrapped_key.epoch >= cipher.current_epoch() {
            return Ok(None);
        }
        Ok(Some(KeyRenewal {
            row_key: person.as_bytes().into(),
            former: Some(wrapped_key.clone()),
            key: Some(cipher.wrap_data_key(person, &key.generate_successor(entropy)?)?),
        }))
    }

    /// Returns whether the user is a guest whose rows are past their time.
    pub fn is_unused_guest(&self, limits: RetentionLimits) -> bool {
        self.rows.record.role == UserRole::Guest && self.rows.record.is_unused(limits)
    }

    /// Reads all events, and counts what an expiry by `limits` would delete, and one by `spared` would not.
    pub fn count_due(
        self,
        limits: RetentionLimits,
        spared: RetentionLimits,
    ) -> Result<DueData, UserReadError> {
        let record = &self.rows.record;
        let chosen_ms = match &record.consent {
            Some(row) if record.has_event_rows => Some(row.changed_ms),
            _ => None,
        };
        let mut used_ms = record.used_ms.or(chosen_ms);
        let mut all = 0;
        let mut older = 0;
        let mut older_spared = 0;
        EventReader::from_rows(self.rows).visit_all(|event| {
            used_ms = used_ms.max(Some(event.at.0));
            all += 1;
            older += u64::from(event.at.0 < limits.events_before_ms);
            older_spared += u64::from(event.at.0 < spared.events_before_ms);
        })?;
        let [due, spared] = [(limits, older), (spared, older_spared)].map(|(limits, older)| {
            let is_unused = used_ms.is_some_and(|used_ms| used_ms < limits.unused_before_ms);
            DueData { events: if is_unused { all } else { older }, profiles: is_unused.into() }
        });
        Ok(DueData {
            events: due.events.saturating_sub(spared.events),
            profiles: due.profiles.saturating_sub(spared.profiles),
        })
    }
}

/// Lists the keys of the rows of no living user that are wholly or partly past the times of `limits`.
pub fn list_expired_rows(
    reader: &RowReader,
    limits: &Expire,
) -> Result<Vec<Vec<u8>>, UserReadError> {
    let mut found = Vec::new();
    for kind in [
        UsersRowKind::Tombstone,
        UsersRowKind::Erasure,
        UsersRowKind::Outbox,
        UsersRowKind::Counter,
        UsersRowKind::Pair,
        UsersRowKind::Basket,
        UsersRowKind::BasketKey,
        UsersRowKind::Tally,
        UsersRowKind::Case,
        UsersRowKind::LogHead,
        UsersRowKind::Census,
        UsersRowKind::KindCounter,
        UsersRowKind::OrderHash,
        UsersRowKind::Revenue,
        UsersRowKind::Exposure,
        UsersRowKind::TestState,
    ] {
        let rows = scan_all(reader, &kind.prefix())?;
        found.extend(
            rows.iter()
                .filter(|(key, value)| {
                    is_row_expired(key, value, limits)
                        || drop_expired_users(key, value, limits).is_some()
                })
                .map(|(key, _)| key.to_vec()),
        );
    }
    Ok(found)
}

/// Reads the result of the group's last expiry.
pub fn read_last_scan(reader: &RowReader) -> Result<Option<ScanRow>, UserReadError> {
    let row = reader.get(&UsersRowKind::Scan.prefix())?;
    Ok(row.map(|row| decode_row(&row)).transpose()?)
}
