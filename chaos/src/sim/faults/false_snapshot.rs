//! Well-formed snapshots with false rows. The simulation sends them, to prove that nodes refuse them.

use std::collections::BTreeMap;

use bailiwick_node_cluster::replication::RaftGroup;
use bailiwick_raft::snapshot::Snapshot;
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::KeyValue;
use bailiwick_raft::store::state::AppliedState;
use bailiwick_raft::types::LogId;
use bytes::Bytes;

/// Users go on writing, and a node drops a snapshot that they have overtaken without counting a refusal.
const ENTRIES_AHEAD: u64 = 100;

/// Writes a snapshot of a replica's rows as `edit` leaves them. It claims to be far ahead.
pub(super) fn forge_snapshot(
    group: &RaftGroup,
    edit: impl FnOnce(&mut BTreeMap<Bytes, Bytes>),
) -> Result<Snapshot, StoreError> {
    let machine = group.state_machine();
    let rows = machine.reader().scan_prefix(&[], None, u16::MAX.into())?;
    let mut rows = rows.into_iter().map(|row| (row.key, row.value)).collect();
    edit(&mut rows);
    let AppliedState { last_applied, membership, .. } = machine.reader().applied_state();
    let last_applied = last_applied.map(|id| LogId { index: id.index + ENTRIES_AHEAD, ..id });
    let mut state = AppliedState {
        last_applied,
        membership,
        rows: rows.len() as u64,
        ..AppliedState::default()
    };
    for (key, value) in &rows {
        state.hash.add(key, value);
    }
    let mut writer = machine.create_snapshot_writer(&state)?;
    rows.into_iter().try_for_each(|(key, value)| writer.push(&KeyValue { key, value }))?;
    Ok(Snapshot { meta: state.snapshot_meta(), snapshot: writer.finish()? })
}
