//! Seals stored records again: under another data key, or for another group.

use bailiwick_core::ids::GroupId;
use bailiwick_proto::store::{Sealed, SealedRecord};

use super::command_batch::CommandBatch;
use super::outcome::ApplyError;
use super::record_cipher::decode_record;
use crate::crypto::{DataKey, SealContext};

/// Opens records as they were sealed, and seals them for the group of a batch.
pub(crate) struct RecordResealer<'a> {
    pub(crate) former_group: &'a GroupId,
    pub(crate) former_key: &'a DataKey,
    pub(crate) key: &'a DataKey,
}

impl RecordResealer<'_> {
    /// Writes the `SealedRecord` in `value` under the key `at`.
    pub(crate) fn rewrite_record(
        &self,
        batch: &mut CommandBatch<'_, '_>,
        at: &[u8],
        value: &[u8],
    ) -> Result<(), ApplyError> {
        let SealedRecord { format, body } = decode_record(value)?;
        let body = body.map(|body| self.seal_again(batch, at, &body)).transpose()?;
        batch.put_plain(at.to_vec(), &SealedRecord { format, body })
    }

    pub(crate) fn seal_again(
        &self,
        batch: &mut CommandBatch<'_, '_>,
        at: &[u8],
        sealed: &Sealed,
    ) -> Result<Sealed, ApplyError> {
        let plain =
            self.former_key.open_record(&SealContext::for_row(self.former_group, at), sealed)?;
        batch.seal_bytes(self.key, at, &plain)
    }
}
