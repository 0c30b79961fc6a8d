//! The checks of a command before it is proposed.

use std::ops::Bound;

use bailiwick_proto::store::UsersCommand;
use bailiwick_proto::store::users_command::Change;

use super::apply::{decode_command, decode_part, parse_user_key};
use super::builder::CommandBuildError;
use crate::crypto::UserKey;
use crate::read::{RecordReader, UserReadError};
use crate::records::outcome::CommandRefusal;
use crate::records::record_cipher::RecordCipher;
use crate::records::schema::UsersRecordKind;

/// The most events that are stored for one user, about a million. An export or an erasure reads all of them.
const EVENTS_MAX: usize = SAMPLED_EVENTS_MAX << 14;
/// The events of a user are counted in a sample: those whose hashed id begins with a number below
/// [`SAMPLE_END`]. Hashes are spread evenly, so these are one in 2^14.
const SAMPLED_EVENTS_MAX: usize = 64;
const SAMPLE_END: u16 = 4;
/// The same for buckets, which have about 32 events each.
const BUCKET_SAMPLE_END: u16 = 32 * SAMPLE_END;

/// Checks a command before it is proposed. The command must be well-formed, of a known version, and sealed
/// under keys that this node has.
///
/// If a leader let a command under an unknown key into the log, every replica that lacks the key would stop.
pub fn check_command(cipher: &RecordCipher, command: &[u8]) -> Result<(), CommandBuildError> {
    check_keys(cipher, decode_command(command)?)
}

fn check_keys(cipher: &RecordCipher, command: UsersCommand) -> Result<(), CommandBuildError> {
    match command.change {
        Some(Change::Shared(shared)) => {
            for part in &shared.parts {
                check_keys(cipher, decode_part(part, command.at_ms)?)?;
            }
        }
        Some(Change::Person(change)) => {
            let user = parse_user_key(&change.row_key)?;
            let key = change.key.ok_or_else(|| CommandRefusal::malformed("there is no key"))?;
            cipher.unwrap_data_key(&user, &key)?;
        }
        Some(Change::Aggregate(change)) => {
            let salt = change.salt.ok_or_else(|| CommandRefusal::malformed("there is no salt"))?;
            cipher.unwrap_salt(change.day, &salt)?;
        }
        Some(Change::Erase(change)) => {
            let user = super::erase::check_erasure(&change)?;
            let hash_key =
                change.marks.ok_or_else(|| CommandRefusal::malformed("there is no key"))?;
            cipher.unwrap_dedup_key(&user, &hash_key)?;
        }
        Some(Change::Reset(change)) => {
            let hash_key =
                change.marks.ok_or_else(|| CommandRefusal::malformed("there is no key"))?;
            cipher.unwrap_dedup_key(&parse_user_key(&change.row_key)?, &hash_key)?;
        }
        Some(Change::Expire(change)) => {
            for renewal in &change.renewals {
                let user = parse_user_key(&renewal.row_key)?;
                cipher.unwrap_data_key(&user, &renewal.key.clone().unwrap_or_default())?;
            }
        }
        Some(
            Change::Erased(_)
            | Change::Outbox(_)
            | Change::Forwarding(_)
            | Change::DropSlice(_)
            | Change::DeskCase(_)
            | Change::LogHead(_)
            | Change::Census(_)
            | Change::Orders(_)
            | Change::Shop(_)
            | Change::Statement(_)
            | Change::HomeLearning(_),
        ) => {}
        None => return Err(CommandRefusal::unknown_change().into()),
    }
    Ok(())
}

/// Checks that the user may store more events. The number of stored events is estimated.
pub(super) fn check_room_for_events(
    reader: &RecordReader,
    user: &UserKey,
) -> Result<(), CommandBuildError> {
    let kinds =
        [(UsersRecordKind::Event, SAMPLE_END), (UsersRecordKind::Bucket, BUCKET_SAMPLE_END)];
    let [rows, buckets] = kinds.map(|(kind, end)| {
        let [from, to] = [0, end].map(|id| kind.user_part_key(user, &id.to_be_bytes()));
        let sample = (Bound::Included(from.as_slice()), Bound::Excluded(to.as_slice()));
        reader.scan_range(sample, SAMPLED_EVENTS_MAX).map_err(UserReadError::from)
    });
    if rows?.len() + buckets?.len() < SAMPLED_EVENTS_MAX {
        Ok(())
    } else {
        let reason = format!("about {EVENTS_MAX} events are stored, no more fit");
        Err(CommandRefusal::limit_exceeded(reason).into())
    }
}
