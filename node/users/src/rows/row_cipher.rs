//! The encryption of one users group's rows. It combines the group's name, its domain and the key ring.

use std::fmt;
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, GroupId};
use bailiwick_proto::store::{HeadRow, KeyRow, SealedRow, WrappedKey};

use super::record::StoredUserRecord;
use super::schema::{FORMAT, UsersRowKind, VersionedRow};
use crate::crypto::{DataKey, KeyRing, SealContext, SealError, UserKey};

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

/// Seals and opens the rows of one users group.
#[derive(Clone)]
pub struct RowCipher {
    group: GroupId,
    home: DomainId,
    key_ring: Arc<dyn KeyRing>,
}

impl fmt::Debug for RowCipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RowCipher({})", self.group)
    }
}

impl RowCipher {
    /// Creates the cipher of `group`.
    ///
    /// # Errors
    /// [`NotUsersGroupError`] for a group that is not pinned to a domain.
    pub fn new(group: GroupId, key_ring: Arc<dyn KeyRing>) -> Result<Self, NotUsersGroupError> {
        match group.pinned_to().cloned() {
            Some(home) => Ok(Self { group, home, key_ring }),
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
        SealContext::for_row(&self.group, &UsersRowKind::Key.user_row_key(user))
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

    /// Wraps a key of this group for `child_shard`. `context_of` returns the key's context in either group.
    pub(crate) fn rewrap_key(
        &self,
        child_shard: &Self,
        wrapped: &WrappedKey,
        context_of: impl Fn(&Self) -> SealContext,
    ) -> Result<WrappedKey, SealError> {
        self.key_ring.rewrap_key(wrapped, &context_of(self), &context_of(child_shard))
    }

    /// Returns the wrapped key in a key row.
    pub(crate) fn decode_wrapped_key(row: &[u8]) -> Result<WrappedKey, SealError> {
        let row: KeyRow = decode_row(row)?;
        row.key.ok_or(SealError::Malformed { what: KeyRow::WHAT })
    }

    /// Opens a user's key row. Rows from before log version 10 have no record.
    pub(crate) fn open_key_row(
        &self,
        user: &UserKey,
        row: &[u8],
        has_counts: bool,
    ) -> Result<(WrappedKey, DataKey, Option<StoredUserRecord>), SealError> {
        let KeyRow { key, head: record, .. } = decode_row(row)?;
        let wrapped = key.ok_or(SealError::Malformed { what: KeyRow::WHAT })?;
        let key = self.unwrap_data_key(user, &wrapped)?;
        let open = |sealed| {
            let row = decode_row(&key.open_row(&self.key_context(user), &sealed)?)?;
            StoredUserRecord::from_row(row, has_counts)
                .ok_or(SealError::Malformed { what: HeadRow::WHAT })
        };
        let record = record.map(open).transpose()?;
        Ok((wrapped, key, record))
    }

    /// Opens the sealed value of the row with the key `at`.
    pub(crate) fn open_row<M: VersionedRow>(
        &self,
        key: &DataKey,
        at: &[u8],
        value: &[u8],
    ) -> Result<M, SealError> {
        let row: SealedRow = decode_row(value)?;
        let body = row.body.ok_or(SealError::Malformed { what: SealedRow::WHAT })?;
        decode_row(&key.open_row(&SealContext::for_row(&self.group, at), &body)?)
    }
}

/// Decodes a row and checks its version.
pub(crate) fn decode_row<M: VersionedRow>(bytes: &[u8]) -> Result<M, SealError> {
    let message = M::decode(bytes).map_err(|_| SealError::Malformed { what: M::WHAT })?;
    match message.format() {
        0 => Err(SealError::Malformed { what: M::WHAT }),
        found if found > FORMAT => {
            Err(SealError::NewerFormat { what: M::WHAT, found, known: FORMAT })
        }
        _ => Ok(message),
    }
}
