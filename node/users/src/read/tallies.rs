//! Reads the cells of the reports.

use bailiwick_core::report::{CensusCell, RevenueTally};
use bailiwick_proto::store::{CensusLabel, ListLabel, TallyRow};

use super::{RowReader, UserReadError, scan_all};
use crate::StoredTally;
use crate::rows::row_cipher::decode_row;
use crate::rows::schema::UsersRowKind;
use crate::rows::tally::{
    TallyPeriod, census_key, key_to_cell, row_to_census, row_to_revenue, tally_key,
};

/// Returns the cells of one period.
pub fn read_tallies(
    reader: &RowReader,
    period: TallyPeriod,
) -> Result<Vec<(ListLabel, StoredTally)>, UserReadError> {
    let mut cells = Vec::new();
    for (key, value) in scan_all(reader, &tally_key(period, &ListLabel::default()))? {
        let tally = decode_row::<TallyRow>(&value)?.into();
        cells.extend(key_to_cell(UsersRowKind::Tally, &key).map(|cell| (cell, tally)));
    }
    Ok(cells)
}

/// Returns the cells of revenue of all days.
pub fn read_revenue(reader: &RowReader) -> Result<Vec<(ListLabel, RevenueTally)>, UserReadError> {
    let mut cells = Vec::new();
    for (key, value) in scan_all(reader, &UsersRowKind::Revenue.prefix())? {
        let tally = row_to_revenue(decode_row(&value)?);
        cells.extend(key_to_cell(UsersRowKind::Revenue, &key).map(|cell| (cell, tally)));
    }
    Ok(cells)
}

/// Returns one day's cells of the census.
pub fn read_census(
    reader: &RowReader,
    day: u32,
) -> Result<Vec<(CensusLabel, CensusCell)>, UserReadError> {
    let rows = scan_all(reader, &census_key(day, &CensusLabel::default()))?;
    rows.iter().map(|(_, value)| Ok(row_to_census(decode_row(value)?))).collect()
}
