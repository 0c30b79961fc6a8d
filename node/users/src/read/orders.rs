//! Reads the marks of orders.

use bailiwick_proto::store::{LineState, MarkedLine, OrderMarkRow, OrderSpanRow};

use super::{RowReader, UserReadError};
use crate::rows::row_cipher::decode_row;
use crate::rows::schema::UsersRowKind;

/// Returns how far each line has come. One without a mark counts as counted, if the marks of its day have expired.
///
/// # Errors
/// [`UserReadError`].
pub fn read_line_states(
    reader: &RowReader,
    lines: &[&MarkedLine],
) -> Result<Vec<LineState>, UserReadError> {
    // All rows are asked for before the first error ends the read. So one fetch brings those of another node.
    let marks = lines.iter().map(|line| reader.get(&UsersRowKind::OrderMark.named_key(&line.hash)));
    let marks = Vec::from_iter(marks);
    let span = reader.get(&UsersRowKind::OrderSpan.prefix())?;
    let span: Option<OrderSpanRow> = span.map(|row| decode_row(&row)).transpose()?;
    let mut states = Vec::new();
    for (line, mark) in lines.iter().zip(marks) {
        let is_expired = span.is_some_and(|it| (it.first_day..=it.last_day).contains(&line.day));
        states.push(match mark? {
            Some(row) => decode_row::<OrderMarkRow>(&row)?.state(),
            None if is_expired => LineState::Counted,
            None => LineState::New,
        });
    }
    Ok(states)
}
