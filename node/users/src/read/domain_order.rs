//! Reads the records in which a domain orders its law and its learning.

use bailiwick_proto::store::{DomainLearning, HomeLearning, OrderedStatement};

use super::{RecordReader, UserReadError, scan_after};
use crate::records::record_cipher::decode_record;
use crate::records::schema::{UsersRecordKind, statement_key};

/// Reads the statements from a number on.
pub fn read_statements(
    reader: &RecordReader,
    first: u64,
) -> Result<Vec<OrderedStatement>, UserReadError> {
    let prefix = UsersRecordKind::Statement.prefix();
    let rows = scan_after(reader, &prefix, first.checked_sub(1).map(statement_key).as_deref())?;
    rows.iter().map(|(_, value)| Ok(decode_record(value)?)).collect()
}

/// Reads the run and the models that the domain had when it was last alone.
pub fn read_home_learning(reader: &RecordReader) -> Result<Option<DomainLearning>, UserReadError> {
    let row = reader.get(&UsersRecordKind::Learning.prefix())?;
    Ok(row.map(|row| decode_record::<HomeLearning>(&row)).transpose()?.and_then(|row| row.learning))
}
