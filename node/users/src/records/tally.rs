//! The records behind the reports. A list counts in the tally of its day, in that of its experiment, and in the census.

use bailiwick_core::report::{
    CensusCell, ItemSketch, MeanEstimate, PeopleSketch, RevenueTally, Tally, TallyCounts,
    TallyKind, WeightedTally,
};
use bailiwick_proto::store::{
    CensusLabel, CensusRecord, ExposureChange, ListLabel, RevenueRecord, TallyChange, TallyRecord,
    TestStateRecord,
};
use prost::Message as _;

use super::schema::{FORMAT, UsersRecordKind};

/// The number of counts that log version 15 has added to each bucket.
const FURTHER_KINDS: usize = TallyKind::RELEASE_0_6_KINDS - TallyKind::FIRST_KINDS;
/// The same for log version 16.
const FEEDBACK_KINDS: usize = ALL_KINDS - TallyKind::RELEASE_0_6_KINDS;
pub(crate) const ALL_KINDS: usize = size_of::<TallyCounts>() / size_of::<u64>();

/// Returns counts as a command holds them, in the oldest form that has them all. So earlier releases can apply it.
pub fn counts_to_change(counts: &TallyCounts) -> Vec<u64> {
    let has_all = |length: &usize| counts.iter().skip(*length).all(|count| *count == 0);
    let length = [TallyKind::FIRST_KINDS, TallyKind::RELEASE_0_6_KINDS].into_iter().find(has_all);
    counts.iter().copied().take(length.unwrap_or(ALL_KINDS)).collect()
}

/// Returns counts that begin with these numbers. Missing ones are 0.
pub(crate) fn numbers_to_counts<'a>(numbers: impl IntoIterator<Item = &'a u64>) -> TallyCounts {
    let mut counts = TallyCounts::default();
    for (count, number) in counts.iter_mut().zip(numbers) {
        *count = *number;
    }
    counts
}

/// The changes of one command to the reports.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReportChanges<'a> {
    /// Lists, reactions and answers.
    pub tallies: &'a [TallyChange],
    /// The regulator's cells.
    pub census: &'a [CensusRecord],
    /// The exposure of creators and explored items.
    pub exposures: &'a [ExposureChange],
    /// The decisions of A/B tests.
    pub test_states: &'a [TestStateRecord],
}

/// One stored cell.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct StoredTally {
    /// The first and the last day of the lists.
    pub days: [u32; 2],
    /// The counts.
    pub tally: Tally,
}

impl From<TallyRecord> for StoredTally {
    fn from(row: TallyRecord) -> Self {
        Self { days: [row.first_day, row.last_day], tally: record_to_tally(row) }
    }
}

impl StoredTally {
    pub(crate) fn into_record(self) -> TallyRecord {
        let [first_day, last_day] = self.days;
        TallyRecord { format: FORMAT, first_day, last_day, ..tally_to_record(self.tally) }
    }
}

pub(crate) fn words_to_people(words: Vec<u64>) -> PeopleSketch {
    PeopleSketch(words.try_into().unwrap_or_default())
}

fn record_to_tally(row: TallyRecord) -> Tally {
    let mut further = row.further_counts.chunks(FURTHER_KINDS);
    let mut feedback = row.feedback_counts.chunks(FEEDBACK_KINDS);
    let mut buckets = Vec::new();
    for first in row.counts.as_chunks::<{ TallyKind::FIRST_KINDS }>().0 {
        let further = further.next().unwrap_or(&[0; FURTHER_KINDS]);
        let feedback = feedback.next().unwrap_or_default();
        buckets.push(numbers_to_counts(first.iter().chain(further).chain(feedback)));
    }
    let counts = numbers_to_counts(&row.weighted_counts);
    Tally {
        buckets,
        people: words_to_people(row.people),
        revenue: row
            .revenue
            .into_iter()
            .map(|(name, row)| (name, record_to_revenue(row)))
            .collect(),
        respondents: words_to_people(row.respondents),
        weighted: row
            .weighted
            .map(|row| WeightedTally { sums: record_to_tally(*row), counts }.into()),
    }
}

/// Leaves out the parts that are empty, so that a replica of an earlier release writes the same bytes.
fn tally_to_record(tally: Tally) -> TallyRecord {
    let Tally { buckets, people, revenue, respondents, weighted } = tally;
    let mut row = TallyRecord {
        people: people.0.into(),
        respondents: respondents.0.into(),
        revenue: revenue.into_iter().map(|(name, own)| (name, revenue_to_record(own))).collect(),
        ..TallyRecord::default()
    };
    for counts in &buckets {
        let (first, later) = counts.split_at(TallyKind::FIRST_KINDS);
        let (further, feedback) = later.split_at(FURTHER_KINDS);
        row.counts.extend(first);
        row.further_counts.extend(further);
        row.feedback_counts.extend(feedback);
    }
    for numbers in [&mut row.further_counts, &mut row.feedback_counts, &mut row.respondents] {
        if numbers.iter().all(|number| *number == 0) {
            numbers.clear();
        }
    }
    if let Some(weighted) = weighted {
        row.weighted_counts = weighted.counts.into();
        row.weighted = Some(tally_to_record(weighted.sums).into());
    }
    row
}

/// The time over which a cell counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TallyPeriod {
    /// One day, counted from 1970.
    Day(u32),
    /// The whole life of an experiment.
    Experiment,
}

impl TallyPeriod {
    /// Returns the day in the cell's key. The cells of experiments stand under a day that no list has.
    fn to_stored(self) -> u32 {
        match self {
            Self::Day(day) => day,
            Self::Experiment => 0,
        }
    }
}

/// The cells in which a list counts.
pub struct ListCells {
    /// The cell of the day.
    pub of_day: ListLabel,
    /// The cell of the list's experiment, if it has one.
    pub of_experiment: Option<ListLabel>,
}

/// Returns the cells of a list's counts.
pub fn label_to_cells(label: &ListLabel) -> ListCells {
    let ListLabel { variant, purpose, age_band, experiment, is_control, .. } = *label;
    let cell =
        ListLabel { row: label.row.clone(), place: label.place.clone(), ..Default::default() };
    ListCells {
        of_experiment: (experiment != 0).then(|| ListLabel {
            age_band,
            experiment,
            is_control,
            ..cell.clone()
        }),
        of_day: ListLabel { variant, purpose, ..cell },
    }
}

/// Returns the cells of a list's revenue. An experiment's has no place and no age band.
pub fn label_to_revenue_cells(label: &ListLabel, currency: &str) -> ListCells {
    let ListCells { of_day, of_experiment } = label_to_cells(label);
    let priced = |cell| ListLabel { currency: currency.to_owned(), ..cell };
    let whole_arm = |cell| priced(ListLabel { place: String::new(), age_band: 0, ..cell });
    ListCells { of_day: priced(of_day), of_experiment: of_experiment.map(whole_arm) }
}

pub(crate) fn record_to_revenue(row: RevenueRecord) -> RevenueTally {
    RevenueTally { amounts: row.amounts, purchases: row.purchases }
}

pub(crate) fn revenue_to_record(tally: RevenueTally) -> RevenueRecord {
    let RevenueTally { amounts, purchases } = tally;
    RevenueRecord { format: FORMAT, amounts, purchases, buyers: Vec::new() }
}

/// Returns the key of a cell. With an empty label, it is the start of a day's keys.
pub(crate) fn tally_key(period: TallyPeriod, cell: &ListLabel) -> Vec<u8> {
    UsersRecordKind::Tally.day_key(period.to_stored(), &cell.encode_to_vec())
}

/// Returns the cell of a key, with its day.
pub(crate) fn key_to_cell(kind: UsersRecordKind, key: &[u8]) -> Option<ListLabel> {
    let (day, cell) = kind.read_day_part(key)?;
    Some(ListLabel { day, ..ListLabel::decode(cell).ok()? })
}

/// Returns the key of a cell of the census. With an empty label, it is the start of a day's keys.
pub(crate) fn census_key(day: u32, label: &CensusLabel) -> Vec<u8> {
    UsersRecordKind::Census.day_key(day, &label.encode_to_vec())
}

/// Returns the record of a cell of the census.
pub fn census_to_record(label: CensusLabel, cell: CensusCell) -> CensusRecord {
    CensusRecord {
        format: FORMAT,
        label: Some(label),
        count: cell.count,
        people: cell.people.0.into(),
        moments: cell.values.iter().flat_map(|values| values.0).collect(),
        items: cell.items.0.into_iter().collect(),
        k_min: cell.k_min,
    }
}

pub(crate) fn record_to_census(row: CensusRecord) -> (CensusLabel, CensusCell) {
    let moments = row.moments.as_chunks().0;
    let cell = CensusCell {
        count: row.count,
        people: words_to_people(row.people),
        values: std::array::from_fn(|at| {
            MeanEstimate(moments.get(at).copied().unwrap_or_default())
        }),
        items: ItemSketch(row.items.into_iter().collect()),
        k_min: row.k_min,
    };
    (row.label.unwrap_or_default(), cell)
}
