//! Reads the heads of the nodes' decision logs.

use std::collections::BTreeMap;

use bailiwick_proto::store::LogHeadRecord;

use super::{RecordReader, UserReadError, scan_all};
use crate::records::record_cipher::decode_record;
use crate::records::schema::{UsersRecordKind, log_head_key};

/// Reads the heads of the files whose names begin with `prefix`, by their names.
pub fn read_log_heads(
    reader: &RecordReader,
    prefix: &str,
) -> Result<BTreeMap<String, LogHeadRecord>, UserReadError> {
    let to_name =
        |key: &[u8]| UsersRecordKind::LogHead.read_name(key).unwrap_or_default().to_owned();
    let rows = scan_all(reader, &log_head_key(prefix))?;
    rows.iter().map(|(key, value)| Ok((to_name(key), decode_record(value)?))).collect()
}
