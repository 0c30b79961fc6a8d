//! The records of one user, as all reads open them.

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::pinned::Pinned;
use bailiwick_proto::store::{BlocksRecord, FactsRecord, WrappedKey};
use bytes::Bytes;

use super::{
    BlockedItem, RecordReader, TrainingProfile, UserReadError, read_wrapped_key, scan_all,
};
use crate::crypto::{DataKey, SealError, UserKey};
use crate::records::head::{HeadDetail, UserHead};
use crate::records::schema::{UsersRecordKind, VersionedRecord};
use crate::{PrivacyChoices, RecordCipher, StoredRequestFacts};

/// The records of one user, with the key that opens them.
pub(super) struct UserReader<'a> {
    pub(super) reader: &'a RecordReader,
    pub(super) cipher: &'a RecordCipher,
    pub(super) person: UserKey,
    pub(super) key: DataKey,
    pub(super) wrapped_key: WrappedKey,
    /// For a user from before log version 10, it is put together from several records.
    pub(super) head: UserHead,
}

impl<'a> UserReader<'a> {
    pub(super) fn open(
        reader: &'a RecordReader,
        cipher: &'a RecordCipher,
        user: &UserKey,
        detail: HeadDetail,
    ) -> Result<Option<Self>, UserReadError> {
        let Some(record) = reader.get(&UsersRecordKind::Key.user_record_key(user))? else {
            return Ok(None);
        };
        Self::from_key_record(reader, cipher, user, &record, detail)
    }

    pub(super) fn from_key_record(
        reader: &'a RecordReader,
        cipher: &'a RecordCipher,
        user: &UserKey,
        record: &[u8],
        detail: HeadDetail,
    ) -> Result<Option<Self>, UserReadError> {
        let (wrapped_key, key, head) = cipher.open_key_record(user, record, detail)?;
        let has_head = head.is_some();
        let head = head.unwrap_or_default();
        let mut records = Self { reader, cipher, person: *user, key, wrapped_key, head };
        if !has_head {
            records.head = UserHead {
                consent: records.read_record(UsersRecordKind::Consent)?,
                facts: records
                    .read_record(UsersRecordKind::Facts)?
                    .and_then(|record: FactsRecord| record.facts),
                profile: records.read_record(UsersRecordKind::Profile)?.unwrap_or_default(),
                has_event_rows: true,
                ..UserHead::default()
            };
        } else if records.head.has_long_profile && detail != HeadDetail::Choices {
            let long = records.read_record(UsersRecordKind::LongProfile)?.unwrap_or_default();
            records.head.add_long_profile(long, detail, None)?;
        } else {
            return Ok(Some(records));
        }

        // A command between these reads could look like a user who never refused, or who has no history.
        if reader.get(&UsersRecordKind::Key.user_record_key(user))?.as_deref() == Some(record) {
            Ok(Some(records))
        } else {
            Self::open(reader, cipher, user, detail)
        }
    }

    pub(super) fn into_training_profile(
        self,
    ) -> Result<Option<Pinned<TrainingProfile>>, UserReadError> {
        let Some(facts) = self.read_facts()? else { return Ok(None) };
        let found = TrainingProfile {
            consent: self.read_consent()?,
            facts,
            role: self.head.role,
            newest_id: self.head.newest_id,
            created_at: UnixMillis(self.head.created_ms),
            restated_at: self.head.restated_ms.map(UnixMillis),
            profile: self.head.profile.try_into()?,
        };
        Ok(Some(Pinned::new(self.cipher.home().clone(), found)))
    }

    /// Opens a record with the user's key. The key may have been renewed since it was read, and the record with it.
    pub(super) fn open_with_key<T>(
        &self,
        open: impl Fn(&DataKey) -> Result<T, SealError>,
    ) -> Result<T, UserReadError> {
        open(&self.key).or_else(|error| {
            let present = read_wrapped_key(self.reader, &self.person)?;
            let present = present.map(|key| self.cipher.unwrap_data_key(&self.person, &key));
            let renewed = present.transpose()?.filter(|key| key.is_related(&self.key));
            Ok(open(&renewed.ok_or(error)?)?)
        })
    }

    pub(super) fn open_record<M: VersionedRecord>(
        &self,
        at: &[u8],
        value: &[u8],
    ) -> Result<M, UserReadError> {
        self.open_with_key(|key| self.cipher.open_record(key, at, value))
    }

    pub(super) fn read_record<M: VersionedRecord>(
        &self,
        kind: UsersRecordKind,
    ) -> Result<Option<M>, UserReadError> {
        let at = kind.user_record_key(&self.person);
        let value = self.reader.get(&at)?;
        value.map(|value| self.open_record(&at, &value)).transpose()
    }

    pub(super) fn read_records(
        &self,
        kind: UsersRecordKind,
    ) -> Result<Vec<(Bytes, Bytes)>, UserReadError> {
        scan_all(self.reader, &kind.user_record_key(&self.person))
    }

    pub(super) fn read_consent(&self) -> Result<PrivacyChoices, UserReadError> {
        Ok(self
            .head
            .consent
            .as_ref()
            .map(PrivacyChoices::from_record)
            .transpose()?
            .unwrap_or_default())
    }

    pub(super) fn read_facts(&self) -> Result<Option<StoredRequestFacts>, UserReadError> {
        self.head.facts.as_ref().map(StoredRequestFacts::from_proto).transpose()
    }

    pub(super) fn read_blocked_items(&self) -> Result<Vec<BlockedItem>, UserReadError> {
        let mut found = Vec::new();
        for (key, value) in self.read_records(UsersRecordKind::Blocks)? {
            let record: BlocksRecord = self.open_record(&key, &value)?;
            for block in record.blocks {
                found.push(BlockedItem {
                    item: ItemId::new(block.item)?,
                    at: UnixMillis(block.at_ms),
                });
            }
        }
        found.sort_by(|a, b| b.at.cmp(&a.at).then_with(|| a.item.cmp(&b.item)));
        Ok(found)
    }
}
