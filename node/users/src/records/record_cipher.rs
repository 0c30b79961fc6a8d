//! The encryption of one users group's records. It combines the group's name, its domain and the key ring.

use std::fmt;
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, GroupId, ItemId};
use bailiwick_proto::store::{
    ConsentRecord, DecisionFacts, HeadRecord, KeptRefusals, KeyRecord, Sealed, SealedRecord,
    WrappedKey,
};
use prost::Message as _;

use super::head::{HeadDetail, UserHead};
use super::schema::{
    FORMAT, SEALED_NAME_MARK, UsersRecordKind, VersionedRecord, counter_key_to_item,
};
use crate::crypto::{DataKey, DomainSecret, KeyRing, RowNonce, SealContext, SealError, UserKey};

/// A sealed id is padded to a multiple of this length, so that its length names no item.
const NAME_BLOCK_BYTES: usize = 32;

/// The error for a group without users where a users group is needed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("group {group} holds no users")]
pub struct NotUsersGroupError {
    pub group: GroupId,
}

impl NotUsersGroupError {
    /// Always [`ErrorKind::Invalid`].
    pub fn kind(&self) -> ErrorKind {
        ErrorKind::Invalid
    }
}

/// A message that a tombstone keeps sealed.
pub(crate) trait KeptPart: prost::Message + Default {
    const PURPOSE: &'static str;

    fn build_context(user: &UserKey) -> SealContext {
        SealContext::new(&GroupId::Control, Self::PURPOSE, user.as_bytes())
    }
}

impl KeptPart for KeptRefusals {
    const PURPOSE: &'static str = "refusals";
}

impl KeptPart for DecisionFacts {
    const PURPOSE: &'static str = "kept facts";
}

impl KeptPart for ConsentRecord {
    const PURPOSE: &'static str = "earlier answers";
}

/// Seals and opens the records of one users group.
#[derive(Clone)]
pub struct RecordCipher {
    group: GroupId,
    home: DomainId,
    key_ring: Arc<dyn KeyRing>,
    counter_key: DataKey,
}

impl fmt::Debug for RecordCipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RecordCipher({})", self.group)
    }
}

impl RecordCipher {
    /// Creates the cipher of `group`.
    ///
    /// # Errors
    /// [`NotUsersGroupError`] for a group that is not pinned to a domain.
    pub fn new(
        group: GroupId,
        key_ring: Arc<dyn KeyRing>,
        secret: &DomainSecret,
    ) -> Result<Self, NotUsersGroupError> {
        match group.pinned_to().cloned() {
            Some(home) => {
                Ok(Self { group, home, key_ring, counter_key: secret.counter_key.clone() })
            }
            None => Err(NotUsersGroupError { group }),
        }
    }

    pub fn group(&self) -> &GroupId {
        &self.group
    }

    /// Returns the domain that the group is pinned to.
    pub fn home(&self) -> &DomainId {
        &self.home
    }

    /// Returns the seal context of a user's wrapped key.
    pub(crate) fn key_context(&self, user: &UserKey) -> SealContext {
        SealContext::for_row(&self.group, &UsersRecordKind::Key.user_record_key(user))
    }

    /// Returns the seal context of the body of a user's command.
    pub(crate) fn body_context(&self, user: &UserKey) -> SealContext {
        SealContext::new(&self.group, "person change", user.as_bytes())
    }

    /// Returns the seal context of a user's buffered events.
    pub(crate) fn buffer_context(&self, user: &UserKey) -> SealContext {
        SealContext::new(&self.group, "buffered events", user.as_bytes())
    }

    /// Returns the seal context of the key for the deduplication hashes of a user's erased event ids.
    pub(crate) fn dedup_key_context(&self, user: &UserKey) -> SealContext {
        SealContext::new(&self.group, "erased marks", user.as_bytes())
    }

    /// Returns the seal context of a day's salt, and of the data sealed under that salt.
    pub(crate) fn day_context(&self, day: u32) -> SealContext {
        SealContext::new(&self.group, "day", &day.to_be_bytes())
    }

    /// Wraps a user's data key under the current epoch.
    pub(crate) fn wrap_data_key(
        &self,
        user: &UserKey,
        key: &DataKey,
    ) -> Result<WrappedKey, SealError> {
        self.key_ring.wrap_key(key, &self.key_context(user))
    }

    /// Unwraps a user's data key.
    pub(crate) fn unwrap_data_key(
        &self,
        user: &UserKey,
        wrapped: &WrappedKey,
    ) -> Result<DataKey, SealError> {
        self.key_ring.unwrap_key(wrapped, &self.key_context(user))
    }

    /// Wraps the key for the deduplication hashes of a user's erased event ids under the current epoch.
    pub(crate) fn wrap_dedup_key(
        &self,
        user: &UserKey,
        key: &DataKey,
    ) -> Result<WrappedKey, SealError> {
        self.key_ring.wrap_key(key, &self.dedup_key_context(user))
    }

    /// Unwraps the key for the deduplication hashes of a user's erased event ids.
    pub(crate) fn unwrap_dedup_key(
        &self,
        user: &UserKey,
        wrapped: &WrappedKey,
    ) -> Result<DataKey, SealError> {
        self.key_ring.unwrap_key(wrapped, &self.dedup_key_context(user))
    }

    /// Returns the oldest epoch that this node has a key for. Keys wrapped under an older epoch can't be
    /// opened.
    pub fn oldest_epoch(&self) -> u32 {
        self.key_ring.oldest_epoch()
    }

    /// Returns the epoch under which new keys are wrapped.
    pub(crate) fn current_epoch(&self) -> u32 {
        self.key_ring.current_epoch()
    }

    /// Wraps a day's salt under the current epoch.
    pub(crate) fn wrap_salt(&self, day: u32, salt: &DataKey) -> Result<WrappedKey, SealError> {
        self.key_ring.wrap_key(salt, &self.day_context(day))
    }

    /// Unwraps a day's salt.
    pub(crate) fn unwrap_salt(&self, day: u32, wrapped: &WrappedKey) -> Result<DataKey, SealError> {
        self.key_ring.unwrap_key(wrapped, &self.day_context(day))
    }

    /// Wraps the key of a day's baskets under the current epoch.
    pub(crate) fn wrap_basket_key(&self, day: u32, key: &DataKey) -> Result<WrappedKey, SealError> {
        self.key_ring.wrap_key(key, &self.basket_key_context(day))
    }

    /// Unwraps the key of a day's baskets.
    pub(crate) fn unwrap_basket_key(
        &self,
        day: u32,
        wrapped: &WrappedKey,
    ) -> Result<DataKey, SealError> {
        self.key_ring.unwrap_key(wrapped, &self.basket_key_context(day))
    }

    fn basket_key_context(&self, day: u32) -> SealContext {
        SealContext::new(&self.group, "baskets", &day.to_be_bytes())
    }

    /// Returns the key of an item's counter, with the id sealed. The same item always gives the same key.
    ///
    /// The store's files keep records in the order of their writing. Plain ids would show there what one buyer took.
    pub(crate) fn seal_counter_key(&self, item: &str) -> Result<Vec<u8>, SealError> {
        let mut name = item.as_bytes().to_vec();
        name.resize(name.len().next_multiple_of(NAME_BLOCK_BYTES), 0);
        let timeless = RowNonce { log_index: 0, write_number: 0 };
        let sealed = self.counter_key.seal_record(timeless, &self.counter_context(), &name)?;
        Ok([UsersRecordKind::Counter.named_key([SEALED_NAME_MARK]), sealed.encode_to_vec()]
            .concat())
    }

    /// Returns the item of a counter's key, sealed or plain.
    pub(crate) fn open_counter_key(&self, key: &[u8]) -> Option<ItemId> {
        let Some([SEALED_NAME_MARK, sealed @ ..]) = UsersRecordKind::Counter.strip_prefix(key)
        else {
            return counter_key_to_item(key);
        };
        let name = self
            .counter_key
            .open_record(&self.counter_context(), &Sealed::decode(sealed).ok()?)
            .ok()?;
        ItemId::new(std::str::from_utf8(&name).ok()?.trim_end_matches('\0')).ok()
    }

    fn counter_context(&self) -> SealContext {
        SealContext::new(&self.group, "counter", &[])
    }

    /// Seals a part of a tombstone. It outlives each epoch, and opens in any group of the domain.
    pub(crate) fn seal_kept<M: KeptPart>(
        &self,
        user: &UserKey,
        part: &M,
        log_index: u64,
    ) -> Result<Sealed, SealError> {
        let nonce = RowNonce { log_index, write_number: 0 };
        self.counter_key.seal_record(nonce, &M::build_context(user), &part.encode_to_vec())
    }

    pub(crate) fn open_kept<M: KeptPart>(
        &self,
        user: &UserKey,
        sealed: Option<&Sealed>,
    ) -> Result<Option<M>, SealError> {
        let Some(sealed) = sealed else { return Ok(None) };
        let plain = self.counter_key.open_record(&M::build_context(user), sealed)?;
        M::decode(plain.as_slice())
            .map(Some)
            .map_err(|_| SealError::Malformed { what: "a tombstone" })
    }

    /// Wraps a key of this group for `child_shard`. `context_of` returns the key's context in either group.
    pub(crate) fn rewrap_key(
        &self,
        child_shard: &Self,
        wrapped: &WrappedKey,
        context_of: impl Fn(&Self) -> SealContext,
    ) -> Result<WrappedKey, SealError> {
        self.key_ring.rewrap_key(wrapped, &context_of(self), &context_of(child_shard))
    }

    /// Returns the wrapped key in a key record.
    pub(crate) fn decode_wrapped_key(row: &[u8]) -> Result<WrappedKey, SealError> {
        let row: KeyRecord = decode_record(row)?;
        row.key.ok_or(SealError::Malformed { what: KeyRecord::WHAT })
    }

    /// Opens a user's key record. Records from before log version 10 have no head.
    pub(crate) fn open_key_record(
        &self,
        user: &UserKey,
        row: &[u8],
        detail: HeadDetail,
    ) -> Result<(WrappedKey, DataKey, Option<UserHead>), SealError> {
        let KeyRecord { key, head, .. } = decode_record(row)?;
        let wrapped = key.ok_or(SealError::Malformed { what: KeyRecord::WHAT })?;
        let key = self.unwrap_data_key(user, &wrapped)?;
        let open = |sealed| {
            let row = decode_record(&key.open_record(&self.key_context(user), &sealed)?)?;
            UserHead::from_record(row, detail)
                .ok_or(SealError::Malformed { what: HeadRecord::WHAT })
        };
        let head = head.map(open).transpose()?;
        Ok((wrapped, key, head))
    }

    /// Opens the sealed value of the record with the key `at`.
    pub(crate) fn open_record<M: VersionedRecord>(
        &self,
        key: &DataKey,
        at: &[u8],
        value: &[u8],
    ) -> Result<M, SealError> {
        let row: SealedRecord = decode_record(value)?;
        let body = row.body.ok_or(SealError::Malformed { what: SealedRecord::WHAT })?;
        decode_record(&key.open_record(&SealContext::for_row(&self.group, at), &body)?)
    }
}

/// Decodes a record and checks its version.
pub(crate) fn decode_record<M: VersionedRecord>(bytes: &[u8]) -> Result<M, SealError> {
    let message = M::decode(bytes).map_err(|_| SealError::Malformed { what: M::WHAT })?;
    match message.format() {
        0 => Err(SealError::Malformed { what: M::WHAT }),
        found if found > FORMAT => {
            Err(SealError::NewerFormat { what: M::WHAT, found, known: FORMAT })
        }
        _ => Ok(message),
    }
}
