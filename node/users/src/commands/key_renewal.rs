//! Gives users new data keys. A thief of a node knows the former ones, and the epoch key that wrapped them.

use bailiwick_proto::store::{KeyRecord, KeyRenewal};
use bailiwick_raft::types::LogVersion;

use super::apply::{note_refused_key, parse_user_key};
use crate::crypto::UserKey;
use crate::records::command_batch::CommandBatch;
use crate::records::outcome::{ApplyError, CommandRefusal, skip_damaged};
use crate::records::resealing::RecordResealer;
use crate::records::schema::UsersRecordKind;

/// After sealing this many records, a command leaves the other users to the next one.
const SEALED_RECORDS_MAX: usize = 1000;

/// Renews the keys. Returns whether some are left for the same command again.
pub(super) fn renew_keys(
    batch: &mut CommandBatch<'_, '_>,
    renewals: &[KeyRenewal],
) -> Result<bool, ApplyError> {
    if !renewals.is_empty() && batch.log_version() < LogVersion::NEW_KEYS {
        return Err(CommandRefusal::malformed("new data keys need a later log version").into());
    }
    let mut sealed_records = 0;
    let mut is_unfinished = false;
    for renewal in renewals {
        let user = parse_user_key(&renewal.row_key)?;
        let stored = batch.get_plain::<KeyRecord>(&UsersRecordKind::Key.user_record_key(&user));
        match skip_damaged(stored)?.flatten() {
            Some(row) if row.key == renewal.key => {}
            Some(row) if row.key != renewal.former => note_refused_key(batch, &user)?,
            None => note_refused_key(batch, &user)?,
            Some(_) if sealed_records >= SEALED_RECORDS_MAX => is_unfinished = true,
            Some(row) => {
                let renewed = batch.try_part(|batch| renew_key(batch, &user, row, renewal))?;
                sealed_records += renewed.unwrap_or_default();
            }
        }
    }
    Ok(is_unfinished)
}

/// Returns the number of records that it has sealed again.
fn renew_key(
    batch: &mut CommandBatch<'_, '_>,
    user: &UserKey,
    row: KeyRecord,
    renewal: &KeyRenewal,
) -> Result<usize, ApplyError> {
    let (Some(former), Some(wrapped)) = (&renewal.former, &renewal.key) else {
        return Err(CommandRefusal::malformed("there is no key").into());
    };
    let at = UsersRecordKind::Key.user_record_key(user);
    let keys = RecordResealer {
        former_group: batch.cipher.group(),
        former_key: &batch.cipher.unwrap_data_key(user, former)?,
        key: &batch.cipher.unwrap_data_key(user, wrapped)?,
    };
    let head = row.head.map(|head| keys.seal_again(batch, &at, &head)).transpose()?;
    batch.put_plain(at, &KeyRecord { format: row.format, key: Some(wrapped.clone()), head })?;
    let mut sealed_records = 1;
    for kind in UsersRecordKind::ALL.into_iter().filter(|kind| kind.is_sealed_for_user()) {
        for row in batch.stored_records(&kind.user_record_key(user)) {
            // A damaged record opens with no key, and must not keep the others under the former one.
            skip_damaged(keys.rewrite_record(batch, &row.key, &row.value))?;
            sealed_records += 1;
        }
    }
    Ok(sealed_records)
}
