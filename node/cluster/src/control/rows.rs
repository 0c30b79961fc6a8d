//! Reads and writes one row of the control group.

use bailiwick_proto::store::ControlRecord;
use bailiwick_proto::store::control_record::Row;
use bailiwick_raft::store::machine::StateView;
use prost::Message as _;

use super::key::ControlKey;

/// The version of the control group's commands and rows.
pub const FORMAT: u32 = 1;

pub(super) fn read_row(view: &StateView<'_>, key: ControlKey<'_>) -> Option<Row> {
    view.get(&key.to_bytes()).and_then(|row| ControlRecord::decode(row).ok()?.row)
}

pub(super) fn put_row(
    view: &mut StateView<'_>,
    key: ControlKey<'_>,
    row: Row,
) -> Result<(), String> {
    let row = ControlRecord { format: FORMAT, row: Some(row) };
    view.put(&key.to_bytes(), row.encode_to_vec()).map_err(|refusal| refusal.to_string())
}
