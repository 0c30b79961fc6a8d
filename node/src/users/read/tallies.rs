//! Reads the cells of the reports.

use bailiwick_core::report::CensusCell;
use bailiwick_proto::store::{CensusLabel, ListLabel, TallyRow};

use super::{RowReader, UserReadError, scan_all};
use crate::users::StoredTally;
use crate::users::rows::row_cipher::decode_row;
use crate::users::rows::tally::{census_key, row_to_census, tally_key, tally_key_to_cell};

/// Returns the cells of one day. The day 0 has those of all experiments.
///
/// # Errors
/// [`UserReadError`].
pub fn read_tallies(
    reader: &RowReader,
    day: u32,
) -> Result<Vec<(ListLabel, StoredTally)>, UserReadError> {
    let mut cells = Vec::new();
    for (key, value) in scan_all(reader, &tally_key(day, &ListLabel::default()))? {
        let tally = decode_row::<TallyRow>(&value)?.into();
        cells.extend(tally_key_to_cell(&key).map(|cell| (cell, tally)));
    }
    Ok(cells)
}

/// Returns one day's cells of the census.
///
/// # Errors
/// [`UserReadError`].
pub fn read_census(
    reader: &RowReader,
    day: u32,
) -> Result<Vec<(CensusLabel, CensusCell)>, UserReadError> {
    let rows = scan_all(reader, &census_key(day, &CensusLabel::default()))?;
    rows.iter().map(|(_, value)| Ok(row_to_census(decode_row(value)?))).collect()
}
