//! The rows that a child shard gets from its parent. Each seal names its group, so the child shard seals them again.

use bailiwick_proto::store::{KeyRow, SaltRow, TombstoneRow};
use bailiwick_raft::store::machine::{CommandPosition, KeyValue, StateView};

use super::write_batch;
use crate::crypto::UserKey;
use crate::rows::command_batch::CommandBatch;
use crate::rows::counters::{LinkedCount, count_linked_user};
use crate::rows::outcome::{ApplyError, skip_damaged};
use crate::rows::resealing::RowResealer;
use crate::rows::row_cipher::{RowCipher, decode_row};
use crate::rows::schema::UsersRowKind;

/// Some rows of a parent, still sealed for it.
#[derive(Default)]
pub struct InheritedRows {
    pub(super) users: Vec<MovedUser>,
    /// The rows that no user's data key seals.
    pub(super) rows: Vec<KeyValue>,
}

pub(super) struct MovedUser {
    pub(super) user: UserKey,
    pub(super) rows: Vec<KeyValue>,
    /// The items that count the user, each with that count.
    pub(super) counts: Vec<(String, LinkedCount)>,
}

impl InheritedRows {
    /// Puts each row as it is, and then what can be sealed again. So a damaged row stays a damaged row, and is never
    /// taken for a missing one.
    pub(super) fn put_into(
        self,
        view: &mut StateView<'_>,
        parent: &RowCipher,
        child_shard: &RowCipher,
        at: CommandPosition,
    ) {
        for KeyValue { key, value } in self.users.iter().flat_map(|it| &it.rows).chain(&self.rows) {
            if let Err(error) = view.put(key, value.clone()) {
                view.halt(error.to_string());
            }
        }
        for moved in &self.users {
            write_batch(child_shard, view, at, |batch| moved.reseal_rows(batch, parent));
            write_batch(child_shard, view, at, |batch| moved.restore_counts(batch));
        }
        for row in &self.rows {
            // The epoch of an expired salt or of expired deduplication hashes may be gone. Nothing opens them any more.
            write_batch(child_shard, view, at, |batch| reseal_row(batch, parent, row).or(Ok(())));
        }
    }
}

impl MovedUser {
    fn reseal_rows(
        &self,
        batch: &mut CommandBatch<'_, '_>,
        parent: &RowCipher,
    ) -> Result<(), ApplyError> {
        let at = UsersRowKind::Key.user_row_key(&self.user);
        let Some(KeyRow { format, key: Some(wrapped), head: record }) = batch.get_plain(&at)?
        else {
            return Ok(());
        };
        let key = &parent.unwrap_data_key(&self.user, &wrapped)?;
        let resealer = RowResealer { former_group: parent.group(), former_key: key, key };
        for row in &self.rows {
            if UsersRowKind::from_key(&row.key).is_some_and(UsersRowKind::is_sealed_for_user) {
                skip_damaged(resealer.rewrite_row(batch, &row.key, &row.value))?;
            }
        }
        let record =
            record.map(|record| resealer.seal_again(batch, &at, &record).unwrap_or(record));
        let wrapped = parent.rewrap_key(batch.cipher, &wrapped, |it| it.key_context(&self.user))?;
        batch.put_plain(at, &KeyRow { format, key: Some(wrapped), head: record })
    }

    fn restore_counts(&self, batch: &mut CommandBatch<'_, '_>) -> Result<(), ApplyError> {
        self.counts.iter().try_for_each(|(item, count)| count_linked_user(batch, item, *count))
    }
}

/// Seals the parts of a row again that no user's data key seals: the key of a tombstone, the salt, and the day's orders.
fn reseal_row(
    batch: &mut CommandBatch<'_, '_>,
    parent: &RowCipher,
    KeyValue { key: at, value }: &KeyValue,
) -> Result<(), ApplyError> {
    let child_shard = batch.cipher;
    let kind = UsersRowKind::from_key(at);
    if let Some((user, _)) = UsersRowKind::Tombstone.read_user_part(at) {
        let row: TombstoneRow = decode_row(value)?;
        let rewrap =
            |hash_key| parent.rewrap_key(child_shard, hash_key, |it| it.dedup_key_context(&user));
        let hash_key = row.marks.as_ref().map(rewrap).transpose()?;
        batch.put_plain(at.to_vec(), &TombstoneRow { marks: hash_key, ..row })
    } else if kind == Some(UsersRowKind::Salt) {
        let row: SaltRow = decode_row(value)?;
        let rewrap = |salt| parent.rewrap_key(child_shard, salt, |it| it.day_context(row.day));
        let salt = row.salt.as_ref().map(rewrap).transpose()?;
        batch.put_plain(at.to_vec(), &SaltRow { salt, ..row })
    } else if kind == Some(UsersRowKind::DedupHash)
        && !value.is_empty()
        && let Some(SaltRow { day, salt: Some(salt), .. }) =
            batch.get_plain(&UsersRowKind::Salt.prefix())?
    {
        let key = &child_shard.unwrap_salt(day, &salt)?;
        RowResealer { former_group: parent.group(), former_key: key, key }
            .rewrite_row(batch, at, value)
    } else {
        Ok(())
    }
}
