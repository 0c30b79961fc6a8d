//! Reads the cells of the report.

use bailiwick_proto::store::{ListLabel, TallyRow};
use bailiwick_raft::store::reader::StateReader;

use super::{UserReadError, scan_all};
use crate::users::StoredTally;
use crate::users::rows::row_cipher::decode_row;
use crate::users::rows::tally::{tally_key, tally_key_to_cell};

/// Returns the cells of one day. The day 0 has those of all experiments.
///
/// # Errors
/// [`UserReadError`].
pub fn read_tallies(
    reader: &StateReader,
    day: u32,
) -> Result<Vec<(ListLabel, StoredTally)>, UserReadError> {
    let mut cells = Vec::new();
    for (key, value) in scan_all(reader, &tally_key(day, &ListLabel::default()))? {
        let tally = decode_row::<TallyRow>(&value)?.into();
        cells.extend(tally_key_to_cell(&key).map(|cell| (cell, tally)));
    }
    Ok(cells)
}
