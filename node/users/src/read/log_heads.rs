//! Reads the heads of the nodes' decision logs.

use std::collections::BTreeMap;

use bailiwick_proto::store::LogHeadRow;

use super::{RowReader, UserReadError, scan_all};
use crate::rows::row_cipher::decode_row;
use crate::rows::schema::{UsersRowKind, log_head_key};

/// Reads the heads of the files whose names begin with `prefix`, by their names.
pub fn read_log_heads(
    reader: &RowReader,
    prefix: &str,
) -> Result<BTreeMap<String, LogHeadRow>, UserReadError> {
    let to_name = |key: &[u8]| UsersRowKind::LogHead.read_name(key).unwrap_or_default().to_owned();
    let rows = scan_all(reader, &log_head_key(prefix))?;
    rows.iter().map(|(key, value)| Ok((to_name(key), decode_row(value)?))).collect()
}
