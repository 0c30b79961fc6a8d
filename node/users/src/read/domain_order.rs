//! Reads the rows in which a domain orders its law and its learning.

use bailiwick_proto::store::{DomainLearning, HomeLearning, OrderedStatement};

use super::{RowReader, UserReadError, scan_after};
use crate::rows::row_cipher::decode_row;
use crate::rows::schema::{UsersRowKind, statement_key};

/// Reads the statements from a number on.
pub fn read_statements(
    reader: &RowReader,
    first: u64,
) -> Result<Vec<OrderedStatement>, UserReadError> {
    let prefix = UsersRowKind::Statement.prefix();
    let rows = scan_after(reader, &prefix, first.checked_sub(1).map(statement_key).as_deref())?;
    rows.iter().map(|(_, value)| Ok(decode_row(value)?)).collect()
}

/// Reads the run and the models that the domain had when it was last alone.
pub fn read_home_learning(reader: &RowReader) -> Result<Option<DomainLearning>, UserReadError> {
    let row = reader.get(&UsersRowKind::Learning.prefix())?;
    Ok(row.map(|row| decode_row::<HomeLearning>(&row)).transpose()?.and_then(|row| row.learning))
}
