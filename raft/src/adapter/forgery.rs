//! Well-formed snapshots with false rows. The simulation sends them, to prove that nodes refuse them.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::state_machine::GroupStateMachine;
use crate::snapshot::SnapshotWriter;
use crate::store::StoreError;
use crate::store::group::update_hash_and_count;
use crate::store::machine::KeyValue;
use crate::store::state::AppliedState;
use crate::types::{LogId, Snapshot};

impl GroupStateMachine {
    /// Writes a snapshot of this replica's rows as `edit` leaves them. It claims to be one entry ahead.
    ///
    /// # Errors
    /// [`StoreError`] when the file can't be written.
    pub fn forge_snapshot(
        &self,
        edit: impl FnOnce(&mut BTreeMap<Bytes, Bytes>),
    ) -> Result<Snapshot, StoreError> {
        let rows = self.reader().scan_prefix(&[], None, u16::MAX.into())?;
        let mut rows = rows.into_iter().map(|row| (row.key, row.value)).collect();
        edit(&mut rows);
        let AppliedState { last_applied, membership, .. } = self.reader().applied_state();
        let last_applied = last_applied.map(|id| LogId { index: id.index + 1, ..id });
        let mut state = AppliedState { last_applied, membership, ..AppliedState::default() };
        rows.iter()
            .for_each(|(key, value)| update_hash_and_count(&mut state, key, None, Some(value)));
        let mut writer =
            SnapshotWriter::new(self.inner.snapshots.create_part()?, &self.inner.group, &state)?;
        rows.into_iter().try_for_each(|(key, value)| writer.push(&KeyValue { key, value }))?;
        Ok(Snapshot { meta: state.snapshot_meta(), snapshot: writer.finish()? })
    }
}
