//! The records that a child shard gets from its parent. Each seal names its group, so the child shard seals them again.

use bailiwick_proto::store::{KeyRecord, SaltRecord, TombstoneRecord};
use bailiwick_raft::store::machine::{CommandPosition, KeyValue, StateView};

use super::write_batch;
use crate::crypto::UserKey;
use crate::records::command_batch::CommandBatch;
use crate::records::counters::{LinkedCount, count_linked_user};
use crate::records::outcome::{ApplyError, skip_damaged};
use crate::records::record_cipher::{RecordCipher, decode_record};
use crate::records::resealing::RecordResealer;
use crate::records::schema::UsersRecordKind;

/// Some records of a parent, still sealed for it.
#[derive(Default)]
pub struct InheritedRecords {
    pub(super) users: Vec<MovedUser>,
    /// The records that no user's data key seals.
    pub(super) records: Vec<KeyValue>,
}

pub(super) struct MovedUser {
    pub(super) user: UserKey,
    pub(super) records: Vec<KeyValue>,
    /// The items that count the user, each with that count.
    pub(super) counts: Vec<(String, LinkedCount)>,
}

impl InheritedRecords {
    /// Puts each record as it is, and then what can be sealed again. So a damaged record stays a damaged record, and is never
    /// taken for a missing one.
    pub(super) fn put_into(
        self,
        view: &mut StateView<'_>,
        parent: &RecordCipher,
        child_shard: &RecordCipher,
        at: CommandPosition,
    ) {
        for KeyValue { key, value } in
            self.users.iter().flat_map(|user| &user.records).chain(&self.records)
        {
            if let Err(error) = view.put(key, value.clone()) {
                view.halt(error.to_string());
            }
        }
        for moved in &self.users {
            write_batch(child_shard, view, at, |batch| moved.reseal_records(batch, parent));
            write_batch(child_shard, view, at, |batch| moved.restore_counts(batch));
        }
        for record in &self.records {
            // The epoch of an expired salt or of expired deduplication hashes may be gone. Nothing opens them any more.
            write_batch(child_shard, view, at, |batch| {
                reseal_record(batch, parent, record).or(Ok(()))
            });
        }
    }
}

impl MovedUser {
    fn reseal_records(
        &self,
        batch: &mut CommandBatch<'_, '_>,
        parent: &RecordCipher,
    ) -> Result<(), ApplyError> {
        let at = UsersRecordKind::Key.user_record_key(&self.user);
        let Some(KeyRecord { format, key: Some(wrapped), head }) = batch.get_plain(&at)? else {
            return Ok(());
        };
        let key = &parent.unwrap_data_key(&self.user, &wrapped)?;
        let resealer = RecordResealer { former_group: parent.group(), former_key: key, key };
        for record in &self.records {
            if UsersRecordKind::from_key(&record.key)
                .is_some_and(UsersRecordKind::is_sealed_for_user)
            {
                skip_damaged(resealer.rewrite_record(batch, &record.key, &record.value))?;
            }
        }
        let head = head.map(|head| resealer.seal_again(batch, &at, &head).unwrap_or(head));
        let wrapped = parent.rewrap_key(batch.cipher, &wrapped, |it| it.key_context(&self.user))?;
        batch.put_plain(at, &KeyRecord { format, key: Some(wrapped), head })
    }

    fn restore_counts(&self, batch: &mut CommandBatch<'_, '_>) -> Result<(), ApplyError> {
        self.counts.iter().try_for_each(|(item, count)| count_linked_user(batch, item, *count))
    }
}

/// Seals the parts of a record again that no user's data key seals: the key of a tombstone, the salt, and the day's orders.
fn reseal_record(
    batch: &mut CommandBatch<'_, '_>,
    parent: &RecordCipher,
    KeyValue { key: at, value }: &KeyValue,
) -> Result<(), ApplyError> {
    let child_shard = batch.cipher;
    let kind = UsersRecordKind::from_key(at);
    if let Some((user, _)) = UsersRecordKind::Tombstone.read_user_part(at) {
        let record: TombstoneRecord = decode_record(value)?;
        let rewrap =
            |hash_key| parent.rewrap_key(child_shard, hash_key, |it| it.dedup_key_context(&user));
        let hash_key = record.marks.as_ref().map(rewrap).transpose()?;
        batch.put_plain(at.to_vec(), &TombstoneRecord { marks: hash_key, ..record })
    } else if kind == Some(UsersRecordKind::Salt) {
        let record: SaltRecord = decode_record(value)?;
        let rewrap =
            |salt| parent.rewrap_key(child_shard, salt, |cipher| cipher.day_context(record.day));
        let salt = record.salt.as_ref().map(rewrap).transpose()?;
        batch.put_plain(at.to_vec(), &SaltRecord { salt, ..record })
    } else if kind == Some(UsersRecordKind::DedupHash)
        && !value.is_empty()
        && let Some(SaltRecord { day, salt: Some(salt), .. }) =
            batch.get_plain(&UsersRecordKind::Salt.prefix())?
    {
        let key = &child_shard.unwrap_salt(day, &salt)?;
        RecordResealer { former_group: parent.group(), former_key: key, key }
            .rewrite_record(batch, at, value)
    } else {
        Ok(())
    }
}
