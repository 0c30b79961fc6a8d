//! Reads the deduplication hashes of orders.

use bailiwick_proto::store::{LineState, MarkedLine, OrderMarkRow, OrderSpanRow};

use super::{RowReader, UserReadError};
use crate::rows::row_cipher::decode_row;
use crate::rows::schema::UsersRowKind;

/// Returns how far each line has come. One without a deduplication hash counts as counted, if the deduplication hashes
/// of its day have expired.
pub fn read_line_states(
    reader: &RowReader,
    lines: &[&MarkedLine],
) -> Result<Vec<LineState>, UserReadError> {
    // All rows are asked for before the first error ends the read. So one fetch brings those of another node.
    let dedup_hashes =
        lines.iter().map(|line| reader.get(&UsersRowKind::OrderHash.named_key(&line.hash)));
    let dedup_hashes = Vec::from_iter(dedup_hashes);
    let span = reader.get(&UsersRowKind::OrderSpan.prefix())?;
    let span: Option<OrderSpanRow> = span.map(|row| decode_row(&row)).transpose()?;
    let mut states = Vec::new();
    for (line, dedup_hash) in lines.iter().zip(dedup_hashes) {
        let is_expired = span.is_some_and(|it| (it.first_day..=it.last_day).contains(&line.day));
        let row = dedup_hash?.map(|row| decode_row::<OrderMarkRow>(&row)).transpose()?;
        states.push(match row.unwrap_or_default().state() {
            LineState::New | LineState::Claimed if is_expired => LineState::Counted,
            state => state,
        });
    }
    Ok(states)
}
