//! The rows of one user, as all reads open them.

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::pinned::Pinned;
use bailiwick_proto::store::{BlocksRow, FactsRow, WrappedKey};
use bytes::Bytes;

use super::{BlockedItem, RowReader, TrainingProfile, UserReadError, read_wrapped_key, scan_all};
use crate::crypto::{DataKey, SealError, UserKey};
use crate::rows::record::{RecordDetail, StoredUserRecord};
use crate::rows::schema::{UsersRowKind, VersionedRow};
use crate::{ConsentState, RowCipher, StoredRequestFacts};

/// The rows of one user, with the key that opens them.
pub(super) struct UserRows<'a> {
    pub(super) reader: &'a RowReader,
    pub(super) cipher: &'a RowCipher,
    pub(super) person: UserKey,
    pub(super) key: DataKey,
    pub(super) wrapped_key: WrappedKey,
    /// For a user from before log version 10, it is put together from several rows.
    pub(super) record: StoredUserRecord,
}

impl<'a> UserRows<'a> {
    pub(super) fn open(
        reader: &'a RowReader,
        cipher: &'a RowCipher,
        user: &UserKey,
        detail: RecordDetail,
    ) -> Result<Option<Self>, UserReadError> {
        let Some(row) = reader.get(&UsersRowKind::Key.user_row_key(user))? else { return Ok(None) };
        Self::from_key_row(reader, cipher, user, &row, detail)
    }

    pub(super) fn from_key_row(
        reader: &'a RowReader,
        cipher: &'a RowCipher,
        user: &UserKey,
        row: &[u8],
        detail: RecordDetail,
    ) -> Result<Option<Self>, UserReadError> {
        let (wrapped_key, key, record) = cipher.open_key_row(user, row, detail)?;
        let has_record = record.is_some();
        let record = record.unwrap_or_default();
        let mut rows = Self { reader, cipher, person: *user, key, wrapped_key, record };
        if !has_record {
            rows.record = StoredUserRecord {
                consent: rows.read_row(UsersRowKind::Consent)?,
                facts: rows.read_row(UsersRowKind::Facts)?.and_then(|row: FactsRow| row.facts),
                profile: rows.read_row(UsersRowKind::Profile)?.unwrap_or_default(),
                has_event_rows: true,
                ..StoredUserRecord::default()
            };
        } else if rows.record.has_long_profile && detail != RecordDetail::Choices {
            let long = rows.read_row(UsersRowKind::LongProfile)?.unwrap_or_default();
            rows.record.add_long_profile(long, detail, None)?;
        } else {
            return Ok(Some(rows));
        }

        // A command between these reads could look like a user who never refused, or who has no history.
        if reader.get(&UsersRowKind::Key.user_row_key(user))?.as_deref() == Some(row) {
            Ok(Some(rows))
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
            role: self.record.role,
            newest_id: self.record.newest_id,
            created_at: UnixMillis(self.record.created_ms),
            restated_at: self.record.restated_ms.map(UnixMillis),
            profile: self.record.profile.try_into()?,
        };
        Ok(Some(Pinned::new(self.cipher.home().clone(), found)))
    }

    /// Opens a row with the user's key. The key may have been renewed since it was read, and the row with it.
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

    pub(super) fn open_row<M: VersionedRow>(
        &self,
        at: &[u8],
        value: &[u8],
    ) -> Result<M, UserReadError> {
        self.open_with_key(|key| self.cipher.open_row(key, at, value))
    }

    pub(super) fn read_row<M: VersionedRow>(
        &self,
        kind: UsersRowKind,
    ) -> Result<Option<M>, UserReadError> {
        let at = kind.user_row_key(&self.person);
        let value = self.reader.get(&at)?;
        value.map(|value| self.open_row(&at, &value)).transpose()
    }

    pub(super) fn read_rows(
        &self,
        kind: UsersRowKind,
    ) -> Result<Vec<(Bytes, Bytes)>, UserReadError> {
        scan_all(self.reader, &kind.user_row_key(&self.person))
    }

    pub(super) fn read_consent(&self) -> Result<ConsentState, UserReadError> {
        Ok(self
            .record
            .consent
            .as_ref()
            .map(ConsentState::from_row)
            .transpose()?
            .unwrap_or_default())
    }

    pub(super) fn read_facts(&self) -> Result<Option<StoredRequestFacts>, UserReadError> {
        self.record.facts.as_ref().map(StoredRequestFacts::from_proto).transpose()
    }

    pub(super) fn read_blocked_items(&self) -> Result<Vec<BlockedItem>, UserReadError> {
        let mut found = Vec::new();
        for (key, value) in self.read_rows(UsersRowKind::Blocks)? {
            let row: BlocksRow = self.open_row(&key, &value)?;
            for block in row.blocks {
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
