//! The scan of a group's records. It feeds lists, training and expiry.

use std::collections::VecDeque;

use bailiwick_core::pinned::Pinned;
use bailiwick_proto::store::{Expire, KeyRenewal, ScanRecord, UserRole};
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::KeyValue;
use bailiwick_raft::types::LogVersion;

use super::{
    EventReader, RECORDS_PER_PAGE, RecordReader, TrainingProfile, UserReadError, UserReader,
    scan_all,
};
use crate::crypto::{EntropySource, UserKey};
use crate::records::counters::drop_expired_users;
use crate::records::head::HeadDetail;
use crate::records::record_cipher::decode_record;
use crate::records::schema::{UsersRecordKind, is_record_expired};
use crate::{RecordCipher, RetentionLimits, StoredRequestFacts};

/// The users of a group, in the order of their keys. The keys are hashes, so the first users are a fair sample.
pub struct UserScan<'a> {
    reader: &'a RecordReader,
    cipher: &'a RecordCipher,
    page: VecDeque<KeyValue>,
    /// The last user that was read.
    pub after: Option<UserKey>,
    /// The number of users that were left out, since their records can't be read.
    pub unreadable: u64,
}

/// One user of a scan.
pub struct ScannedUser<'a> {
    rows: UserReader<'a>,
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
    pub fn new(reader: &'a RecordReader, cipher: &'a RecordCipher, after: Option<UserKey>) -> Self {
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
                let after = self.after.map(|user| UsersRecordKind::Key.user_record_key(&user));
                let prefix = UsersRecordKind::Key.prefix();
                self.page =
                    self.reader.scan_prefix(&prefix, after.as_deref(), RECORDS_PER_PAGE)?.into();
            }
            let Some(row) = self.page.pop_front() else { return Ok(None) };
            let user = UsersRecordKind::Key.read_user_part(&row.key);
            let user = user.map_or(UserKey::from_bytes([u8::MAX; 32]), |(user, _)| user);
            self.after = Some(user);
            let rows = UserReader::from_key_record(
                self.reader,
                self.cipher,
                &user,
                &row.value,
                HeadDetail::Profile,
            );
            let open = |rows: UserReader<'a>| read(ScannedUser { facts: rows.read_facts()?, rows });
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
        self.rows.head.is_due(limits) || self.is_counted_guest()
    }

    /// Returns whether an earlier release has left a merged guest in the counters. Any command takes it out.
    fn is_counted_guest(&self) -> bool {
        let UserReader { reader, cipher, person, head, .. } = &self.rows;
        head.role == UserRole::Guest
            && reader.log_version() >= LogVersion::COUNT_RELEASE
            && UserReader::open(reader, cipher, person, HeadDetail::Counts)
                .is_ok_and(|rows| rows.is_some_and(|rows| !rows.head.counted_days.is_empty()))
    }

    /// Draws a new data key for the user, if the present one is of an earlier epoch.
    pub fn plan_renewal(
        &self,
        entropy: &dyn EntropySource,
    ) -> Result<Option<KeyRenewal>, UserReadError> {
        let UserReader { cipher, person, key, wrapped_key, .. } = &self.rows;
        if wrapped_key.epoch >= cipher.current_epoch() {
            return Ok(None);
        }
        Ok(Some(KeyRenewal {
            row_key: person.as_bytes().into(),
            former: Some(wrapped_key.clone()),
            key: Some(cipher.wrap_data_key(person, &key.generate_successor(entropy)?)?),
        }))
    }

    /// Returns whether the user is a guest whose records are past their time.
    pub fn is_unused_guest(&self, limits: RetentionLimits) -> bool {
        self.rows.head.role == UserRole::Guest && self.rows.head.is_unused(limits)
    }

    /// Reads all events, and counts what an expiry by `limits` would delete, and one by `spared` would not.
    pub fn count_due(
        self,
        limits: RetentionLimits,
        spared: RetentionLimits,
    ) -> Result<DueData, UserReadError> {
        let head = &self.rows.head;
        let chosen_ms = match &head.consent {
            Some(row) if head.has_event_rows => Some(row.changed_ms),
            _ => None,
        };
        let mut used_ms = head.used_ms.or(chosen_ms);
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

/// Lists the keys of the records of no living user that are wholly or partly past the times of `limits`.
pub fn list_expired_records(
    reader: &RecordReader,
    limits: &Expire,
) -> Result<Vec<Vec<u8>>, UserReadError> {
    let mut found = Vec::new();
    for kind in [
        UsersRecordKind::Tombstone,
        UsersRecordKind::Erasure,
        UsersRecordKind::Outbox,
        UsersRecordKind::Counter,
        UsersRecordKind::Pair,
        UsersRecordKind::Basket,
        UsersRecordKind::BasketKey,
        UsersRecordKind::Tally,
        UsersRecordKind::Case,
        UsersRecordKind::LogHead,
        UsersRecordKind::Census,
        UsersRecordKind::KindCounter,
        UsersRecordKind::OrderHash,
        UsersRecordKind::Revenue,
        UsersRecordKind::Exposure,
        UsersRecordKind::TestState,
    ] {
        let rows = scan_all(reader, &kind.prefix())?;
        found.extend(
            rows.iter()
                .filter(|(key, value)| {
                    is_record_expired(key, value, limits)
                        || drop_expired_users(key, value, limits).is_some()
                })
                .map(|(key, _)| key.to_vec()),
        );
    }
    Ok(found)
}

/// Reads the result of the group's last expiry.
pub fn read_last_scan(reader: &RecordReader) -> Result<Option<ScanRecord>, UserReadError> {
    let row = reader.get(&UsersRecordKind::Scan.prefix())?;
    Ok(row.map(|row| decode_record(&row)).transpose()?)
}
