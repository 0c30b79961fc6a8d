//! Reads the cells of the reports.

use bailiwick_core::report::{CensusCell, PeopleSketch, RevenueTally};
use bailiwick_proto::store::{
    CensusLabel, ExposureLabel, ExposureRecord, ListLabel, TallyRecord, TestStateRecord,
};

use super::{RecordReader, UserReadError, scan_all};
use crate::StoredTally;
use crate::records::record_cipher::decode_record;
use crate::records::schema::{UsersRecordKind, exposure_prefix, test_state_key};
use crate::records::tally::{
    TallyPeriod, census_key, key_to_cell, record_to_census, record_to_revenue, tally_key,
    words_to_people,
};

/// Returns the cells of one period.
pub fn read_tallies(
    reader: &RecordReader,
    period: TallyPeriod,
) -> Result<Vec<(ListLabel, StoredTally)>, UserReadError> {
    let mut cells = Vec::new();
    for (key, value) in scan_all(reader, &tally_key(period, &ListLabel::default()))? {
        let tally = decode_record::<TallyRecord>(&value)?.into();
        cells.extend(key_to_cell(UsersRecordKind::Tally, &key).map(|cell| (cell, tally)));
    }
    Ok(cells)
}

/// Returns the cells of revenue of all days.
pub fn read_revenue(
    reader: &RecordReader,
) -> Result<Vec<(ListLabel, RevenueTally)>, UserReadError> {
    let mut cells = Vec::new();
    for (key, value) in scan_all(reader, &UsersRecordKind::Revenue.prefix())? {
        let tally = record_to_revenue(decode_record(&value)?);
        cells.extend(key_to_cell(UsersRecordKind::Revenue, &key).map(|cell| (cell, tally)));
    }
    Ok(cells)
}

/// Returns one day's cells of the census.
pub fn read_census(
    reader: &RecordReader,
    day: u32,
) -> Result<Vec<(CensusLabel, CensusCell)>, UserReadError> {
    let rows = scan_all(reader, &census_key(day, &CensusLabel::default()))?;
    rows.iter().map(|(_, value)| Ok(record_to_census(decode_record(value)?))).collect()
}

/// The exposure of one creator or item in one month.
#[derive(Debug, Clone, Copy, Default)]
pub struct StoredExposure {
    /// The attention in thousandths, the showings or the clicks.
    pub count: u64,
    /// The people behind the count.
    pub people: PeopleSketch,
}

/// Returns one month's exposure under a label, with the hash of each creator or item.
pub fn read_exposure(
    reader: &RecordReader,
    month: u32,
    label: &ExposureLabel,
) -> Result<Vec<(u64, StoredExposure)>, UserReadError> {
    let mut found = Vec::new();
    for (key, value) in scan_all(reader, &exposure_prefix(month, label))? {
        let ExposureRecord { count, people, .. } = decode_record(&value)?;
        let exposure = StoredExposure { count, people: words_to_people(people) };
        found.extend(key.last_chunk().map(|subject| (u64::from_be_bytes(*subject), exposure)));
    }
    Ok(found)
}

/// Returns the decisions and shares of an A/B test. They are empty until a node has noted some.
pub fn read_test_state(
    reader: &RecordReader,
    experiment: u32,
) -> Result<TestStateRecord, UserReadError> {
    let row = reader.get(&test_state_key(experiment))?;
    Ok(row.map(|row| decode_record(&row)).transpose()?.unwrap_or_default())
}
