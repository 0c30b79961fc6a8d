//! The writes of one command, which take effect together or not at all.

use std::collections::BTreeMap;
use std::ops::{Bound, RangeInclusive};

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::limits::VALUE_BYTES_MAX;
use bailiwick_proto::store::{Sealed, SealedRecord};
use bailiwick_raft::store::machine::{CommandPosition, KeyValue, StateView};
use bailiwick_raft::types::LogVersion;
use bytes::Bytes;
use prost::Message;

use super::outcome::{ApplyError, CommandRefusal};
use super::record_cipher::{RecordCipher, decode_record};
use super::schema::{FORMAT, VersionedRecord};
use crate::crypto::{DataKey, RowNonce, SealContext};
use crate::last_choice::{is_impossible, is_present};

/// The records of a command before they are written. A command that is refused half-way drops the batch, and
/// nothing has changed.
pub(crate) struct CommandBatch<'a, 'v> {
    pub(crate) cipher: &'a RecordCipher,
    view: &'a StateView<'v>,
    applied_at: CommandPosition,
    writes: BTreeMap<Vec<u8>, Option<Bytes>>,
    sealed_records: u32,
    /// The command's time, if it doubts the stored times after that.
    doubts_after: Option<UnixMillis>,
}

/// The records that a command writes.
pub(crate) struct CommandWrites(BTreeMap<Vec<u8>, Option<Bytes>>);

impl<'a, 'v> CommandBatch<'a, 'v> {
    pub(crate) fn new(
        cipher: &'a RecordCipher,
        view: &'a StateView<'v>,
        applied_at: CommandPosition,
    ) -> Self {
        Self {
            cipher,
            view,
            applied_at,
            writes: BTreeMap::new(),
            sealed_records: 0,
            doubts_after: None,
        }
    }

    /// Makes the command doubt the stored times after `now`, if the log's version has that rule.
    pub(crate) fn doubt_times_after(&mut self, now: UnixMillis) {
        self.doubts_after = (self.log_version() >= LogVersion::FUTURE_TIMES).then_some(now);
    }

    pub(crate) fn doubts_future_times(&self) -> bool {
        self.doubts_after.is_some()
    }

    /// Returns whether a stored time lies in the future, and so stops no refusal and no erasure.
    pub(crate) fn is_in_future(&self, stored: UnixMillis) -> bool {
        self.doubts_after.is_some_and(|now| stored > now)
    }

    /// Returns whether something stored happened no later than an act at `at`. Whatever a wrong clock has dated
    /// precedes an act of the present.
    pub(crate) fn precedes(&self, stored: UnixMillis, at: UnixMillis) -> bool {
        stored <= at
            || self
                .doubts_after
                .is_some_and(|now| is_impossible(stored, now) && is_present(at, now))
    }

    /// Returns the log index of the command.
    pub(crate) fn log_index(&self) -> u64 {
        self.applied_at.index
    }

    /// Returns the version of the log at the command.
    pub(crate) fn log_version(&self) -> LogVersion {
        self.applied_at.log_version
    }

    /// Returns the value of a record, including this command's own writes.
    pub(crate) fn get(&self, key: &[u8]) -> Option<Bytes> {
        match self.writes.get(key) {
            Some(written) => written.clone(),
            None => self.view.get(key),
        }
    }

    /// Returns whether a record exists.
    pub(crate) fn contains_key(&self, key: &[u8]) -> bool {
        self.get(key).is_some()
    }

    /// Returns the message of a plain-text record.
    pub(crate) fn get_plain<M: VersionedRecord>(
        &self,
        key: &[u8],
    ) -> Result<Option<M>, ApplyError> {
        Ok(self.get(key).map(|value| decode_record(&value)).transpose()?)
    }

    /// Returns the message of a sealed record.
    pub(crate) fn get_sealed<M: VersionedRecord>(
        &self,
        data_key: &DataKey,
        key: &[u8],
    ) -> Result<Option<M>, ApplyError> {
        Ok(self.get(key).map(|value| self.cipher.open_record(data_key, key, &value)).transpose()?)
    }

    /// Returns the keys of stored records in a range, without this command's own writes.
    pub(crate) fn stored_keys(&self, from: &[u8], to: &[u8], limit: usize) -> Vec<Bytes> {
        let rows = self.view.scan_range((Bound::Included(from), Bound::Excluded(to)), limit);
        rows.into_iter().map(|row| row.key).collect()
    }

    /// Returns the first stored records of a range of keys, without this command's own writes.
    pub(crate) fn stored_range(&self, keys: RangeInclusive<&[u8]>, limit: usize) -> Vec<KeyValue> {
        self.view.scan_range((Bound::Included(*keys.start()), Bound::Included(*keys.end())), limit)
    }

    /// Returns the stored records under a prefix, unless this command has deleted them.
    pub(crate) fn stored_records(&self, prefix: &[u8]) -> Vec<KeyValue> {
        self.next_stored_records(prefix, None, usize::MAX)
    }

    /// Does the same for the first `limit` stored records after a key.
    pub(crate) fn next_stored_records(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Vec<KeyValue> {
        let mut rows = self.view.scan_prefix(prefix, after, limit);
        rows.retain(|row| self.writes.get(&row.key[..]) != Some(&None));
        rows
    }

    /// Deletes every stored record under a prefix.
    pub(crate) fn delete_prefix(&mut self, prefix: &[u8]) {
        for row in self.stored_records(prefix) {
            self.delete(row.key.to_vec());
        }
    }

    /// Sets a record.
    pub(crate) fn put(&mut self, key: Vec<u8>, value: Vec<u8>) -> Result<(), ApplyError> {
        if value.len() > VALUE_BYTES_MAX {
            let reason = format!("a row has {} bytes, at most {VALUE_BYTES_MAX} fit", value.len());
            return Err(CommandRefusal::limit_exceeded(reason).into());
        }
        self.writes.insert(key, Some(value.into()));
        Ok(())
    }

    /// Sets a plain-text record.
    pub(crate) fn put_plain(
        &mut self,
        key: Vec<u8>,
        message: &impl Message,
    ) -> Result<(), ApplyError> {
        self.put(key, message.encode_to_vec())
    }

    /// Sets a sealed record.
    pub(crate) fn put_sealed<M: VersionedRecord>(
        &mut self,
        data_key: &DataKey,
        key: Vec<u8>,
        message: &M,
    ) -> Result<(), ApplyError> {
        let body = Some(self.seal(data_key, &key, message)?);
        self.put_plain(key, &SealedRecord { format: FORMAT, body })
    }

    /// Seals a message for the record with the key `at`.
    pub(crate) fn seal(
        &mut self,
        key: &DataKey,
        at: &[u8],
        message: &impl Message,
    ) -> Result<Sealed, ApplyError> {
        self.seal_bytes(key, at, &message.encode_to_vec())
    }

    /// Does the same for an encoded message.
    pub(crate) fn seal_bytes(
        &mut self,
        key: &DataKey,
        at: &[u8],
        plain: &[u8],
    ) -> Result<Sealed, ApplyError> {
        let moment =
            RowNonce { log_index: self.applied_at.index, write_number: self.sealed_records };
        self.sealed_records += 1;
        Ok(key.seal_record(moment, &SealContext::for_row(self.cipher.group(), at), plain)?)
    }

    /// Deletes a record.
    pub(crate) fn delete(&mut self, key: Vec<u8>) {
        self.writes.insert(key, None);
    }

    /// Runs a part of a command. If all replicas refuse it, its writes are dropped and the command goes on.
    pub(crate) fn try_part<T>(
        &mut self,
        part: impl FnOnce(&mut Self) -> Result<T, ApplyError>,
    ) -> Result<Option<T>, ApplyError> {
        let before = self.writes.clone();
        match part(self) {
            Err(ApplyError::Refused(_)) => self.writes = before,
            done => return done.map(Some),
        }
        Ok(None)
    }

    pub(crate) fn into_writes(self) -> CommandWrites {
        CommandWrites(self.writes)
    }
}

impl CommandWrites {
    /// Writes all records.
    pub(crate) fn commit(self, view: &mut StateView<'_>) -> Result<(), ApplyError> {
        for (key, value) in self.0 {
            match value {
                Some(value) => view.put(&key, value).map_err(|refusal| {
                    ApplyError::from(CommandRefusal::malformed(refusal.to_string()))
                })?,
                None => view.delete(&key),
            }
        }
        Ok(())
    }
}
