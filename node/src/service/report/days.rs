//! The sums over days. The floor holds for each day, or two reports of different lengths would reveal one.

use std::collections::BTreeMap;

use bailiwick_core::policy::{AlgorithmVariant, ClosedEnum as _, ListPurpose};
use bailiwick_core::report::{
    CensusPeriod, FlooredCell as _, NamedCells, OTHER, RevenueTally, Tally, add_arms, day_to_month,
    fold_small_cells,
};
use bailiwick_node_users::StoredTally;
use bailiwick_proto::store::ListLabel;
use bailiwick_proto::v1;

use super::revenue::{
    CurrencyAmounts, ShownRevenue, StoredRevenue, amounts_to_proto, release_cells,
};
use super::{ReportTerms, format_day, tally_to_line};

/// The purpose, the row, the variant and the place.
type CellNames = [String; 4];

fn name_cell(label: &ListLabel) -> CellNames {
    let purpose = ListPurpose::ALL.get(label.purpose as usize).map_or(OTHER, |own| own.as_str());
    let variant =
        AlgorithmVariant::ALL.get(label.variant as usize).map_or(OTHER, |own| own.as_str());
    [purpose, &label.row, variant, &label.place].map(str::to_owned)
}

/// The figures of one line.
#[derive(Default)]
struct LineSums {
    tally: Tally,
    amounts: CurrencyAmounts,
}

impl LineSums {
    fn add_amount(&mut self, currency: &str, revenue: &RevenueTally) {
        self.amounts.entry(currency.to_owned()).or_default().add_cell(revenue);
    }

    fn add_sums(&mut self, other: &Self) {
        self.tally.add_tally(&other.tally);
        other.amounts.iter().for_each(|(currency, revenue)| self.add_amount(currency, revenue));
    }

    fn to_line(&self) -> v1::ReportLine {
        v1::ReportLine { revenue: amounts_to_proto(&self.amounts), ..tally_to_line(&self.tally) }
    }
}

/// The names that a line of sums keeps.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct LineNames {
    purpose: Option<String>,
    row: Option<String>,
    variant: Option<String>,
    place: Option<String>,
}

pub(super) struct DaySums<'a> {
    terms: &'a ReportTerms<'a>,
    cells: BTreeMap<CellNames, LineSums>,
    periods: BTreeMap<CensusPeriod, LineSums>,
    incomplete_days: u32,
}

impl<'a> DaySums<'a> {
    pub(super) fn new(terms: &'a ReportTerms<'a>) -> Self {
        Self { terms, cells: BTreeMap::new(), periods: BTreeMap::new(), incomplete_days: 0 }
    }

    fn add_cell(&mut self, period: CensusPeriod, names: CellNames, sums: &LineSums) {
        let [_, row, ..] = &names;
        if self.terms.only_row.is_none_or(|only| only == row) {
            self.periods.entry(period).or_default().add_sums(sums);
            self.cells.entry(names).or_default().add_sums(sums);
        }
    }

    pub(super) fn add_day(&mut self, day: u32, stored: Vec<(ListLabel, StoredTally)>) {
        let mut cells = NamedCells::new();
        for (label, StoredTally { tally, .. }) in stored {
            add_arms(&mut cells, name_cell(&label), &[tally]);
        }
        let (cells, has_gaps) = fold_small_cells(cells, self.terms.k_min);
        self.incomplete_days += u32::from(has_gaps);
        for (names, [tally]) in cells {
            self.add_cell(
                CensusPeriod::Day(day),
                names,
                &LineSums { tally, ..LineSums::default() },
            );
        }
    }

    pub(super) fn add_revenue(&mut self, stored: &StoredRevenue) {
        let ReportTerms { first, today, k_min, .. } = *self.terms;
        let place_cell = |label: &ListLabel| (label.experiment == 0).then(|| (name_cell(label), 0));
        for ShownRevenue { currency, period, cells } in
            release_cells(stored, place_cell, today, k_min)
        {
            let last_day = match period {
                CensusPeriod::Day(day) => day,
                CensusPeriod::Month(day) => *day_to_month(day).end(),
            };
            if last_day >= first {
                for (names, [revenue]) in cells {
                    let amounts = [(currency.clone(), revenue)].into();
                    self.add_cell(period, names, &LineSums { amounts, ..LineSums::default() });
                }
            }
        }
    }

    /// Returns the sums by the names that `keep` leaves, the most lists first. It may leave a cell out.
    fn sum_by(&self, keep: fn(LineNames) -> Option<LineNames>) -> Vec<v1::ReportLine> {
        let mut sums = BTreeMap::<LineNames, LineSums>::new();
        for (names, cell) in &self.cells {
            let [purpose, row, variant, place] = names.clone().map(Some);
            let purpose = purpose.filter(|name| name != ListPurpose::Feed.as_str());
            if let Some(names) = keep(LineNames { purpose, row, variant, place }) {
                sums.entry(names).or_default().add_sums(cell);
            }
        }
        let to_line = |(LineNames { purpose, row, variant, place }, sums): (_, LineSums)| {
            v1::ReportLine { purpose, row, variant, place, ..sums.to_line() }
        };
        let mut lines = Vec::from_iter(sums.into_iter().map(to_line));
        lines.sort_by_key(|line| std::cmp::Reverse(line.lists));
        lines
    }

    pub(super) fn into_report(self) -> v1::Report {
        let mut days = Vec::new();
        let mut months = Vec::new();
        let mut total = LineSums::default();
        for (period, sums) in &self.periods {
            total.add_sums(sums);
            match *period {
                CensusPeriod::Day(day) => {
                    days.push(v1::ReportLine { day: Some(format_day(day)), ..sums.to_line() });
                }
                CensusPeriod::Month(day) => {
                    let month = format_day(day).rsplit_once('-').map(|(month, _)| month.to_owned());
                    months.push(v1::ReportLine { month, ..sums.to_line() });
                }
            }
        }
        v1::Report {
            cells: self.sum_by(Some),
            rows: self.sum_by(|all| Some(LineNames { variant: None, place: None, ..all })),
            variants: self.sum_by(|all| {
                all.purpose
                    .is_none()
                    .then(|| LineNames { variant: all.variant, ..LineNames::default() })
            }),
            places: self.sum_by(|all| Some(LineNames { place: all.place, ..LineNames::default() })),
            days,
            months,
            revenue: amounts_to_proto(&total.amounts),
            incomplete_days: self.incomplete_days,
            ..v1::Report::default()
        }
    }
}
