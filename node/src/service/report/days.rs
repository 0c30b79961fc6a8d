//! The sums over days. The floor holds for each day, or two reports of different lengths would reveal one.

use std::collections::BTreeMap;

use bailiwick_core::policy::{AlgorithmVariant, ClosedEnum as _, ListPurpose};
use bailiwick_core::report::{NamedCells, OTHER, Tally, TallyKind, fold_small_cells};
use bailiwick_node_users::StoredTally;
use bailiwick_proto::store::ListLabel;
use bailiwick_proto::v1;

use super::{ReportTerms, StoredRevenue, format_day, tally_to_line, tally_to_satisfaction};

/// The purpose, the row, the variant and the place.
type CellNames = [String; 4];

fn name_cell(label: &ListLabel) -> CellNames {
    let purpose = ListPurpose::ALL.get(label.purpose as usize).map_or(OTHER, |own| own.as_str());
    let variant =
        AlgorithmVariant::ALL.get(label.variant as usize).map_or(OTHER, |own| own.as_str());
    [purpose, &label.row, variant, &label.place].map(str::to_owned)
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
    cells: BTreeMap<CellNames, Tally>,
    days: BTreeMap<u32, Tally>,
    incomplete_days: u32,
}

impl<'a> DaySums<'a> {
    pub(super) fn new(terms: &'a ReportTerms<'a>) -> Self {
        Self { terms, cells: BTreeMap::new(), days: BTreeMap::new(), incomplete_days: 0 }
    }

    fn add_cell(&mut self, day: u32, names: CellNames, sums: &Tally) {
        let [_, row, ..] = &names;
        if self.terms.only_row.is_none_or(|only| only == row) {
            self.days.entry(day).or_default().add_tally(sums);
            self.cells.entry(names).or_default().add_tally(sums);
        }
    }

    pub(super) fn add_day(
        &mut self,
        day: u32,
        stored: Vec<(ListLabel, StoredTally)>,
        revenue: &StoredRevenue,
    ) {
        let mut cells = NamedCells::<4, 1>::new();
        for (label, StoredTally { tally, .. }) in stored {
            let [cell] = cells.entry(name_cell(&label)).or_default();
            cell.add_tally(&tally);
        }
        for (label, amounts) in revenue.iter().filter(|(it, _)| it.day == day && it.experiment == 0)
        {
            let [cell] = cells.entry(name_cell(label)).or_default();
            cell.add_revenue(&label.currency, amounts);
        }
        let feed = ListPurpose::Feed.as_str();
        let rest_purpose =
            if cells.keys().all(|[purpose, ..]| purpose == feed) { feed } else { OTHER };
        let (cells, rest) = fold_small_cells(cells, self.terms.k_min);
        for (names, [tally]) in cells {
            self.add_cell(day, names, &tally);
        }
        let Some([rest]) = rest else { return };
        self.incomplete_days += u32::from(!rest.buckets.is_empty());
        // The shop has its orders anyway. So the rest hides only what its people saw and opened.
        if !rest.revenue.is_empty() {
            let purchases = TallyKind::Purchase.to_counts(rest.sum_kind(TallyKind::Purchase));
            let names = [rest_purpose, OTHER, OTHER, OTHER].map(str::to_owned);
            self.add_cell(day, names, &Tally { buckets: vec![purchases], ..rest });
        }
    }

    /// Returns the sums by the names that `keep` leaves, the most lists first. It may leave a cell out.
    fn sum_by(&self, keep: fn(LineNames) -> Option<LineNames>) -> Vec<v1::ReportLine> {
        let mut sums = BTreeMap::<LineNames, Tally>::new();
        for (names, cell) in &self.cells {
            let [purpose, row, variant, place] = names.clone().map(Some);
            let purpose = purpose.filter(|name| name != ListPurpose::Feed.as_str());
            if let Some(names) = keep(LineNames { purpose, row, variant, place }) {
                sums.entry(names).or_default().add_tally(cell);
            }
        }
        let to_line = |(LineNames { purpose, row, variant, place }, sums): (_, Tally)| {
            // Answers are few. In finer lines, a row minus its large places would show those of a few people.
            let is_row = row.is_some() && place.is_none();
            let satisfaction = tally_to_satisfaction(&sums, self.terms.k_min).filter(|_| is_row);
            v1::ReportLine { purpose, row, variant, place, satisfaction, ..tally_to_line(&sums) }
        };
        let mut lines: Vec<_> = sums.into_iter().map(to_line).collect();
        lines.sort_by_key(|line| std::cmp::Reverse(line.lists));
        lines
    }

    pub(super) fn into_report(self) -> v1::Report {
        let mut days = Vec::new();

        let mut total = Tally::default();
        for (day, sums) in &self.days {
            total.add_tally(sums);
            days.push(v1::ReportLine { day: Some(format_day(*day)), ..tally_to_line(sums) });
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
            revenue: tally_to_line(&total).revenue,
            incomplete_days: self.incomplete_days,
            ..v1::Report::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_core::report::RevenueTally;

    use super::*;

    #[test]
    fn an_amount_that_release_0_4_booked_on_a_day_without_lists_shows_in_all_sums() {
        let terms = ReportTerms { first: 9, today: 9, k_min: 20, only_row: None };
        let label = ListLabel { day: 9, currency: "EUR".into(), ..ListLabel::default() };
        let mut sums = DaySums::new(&terms);
        sums.add_day(
            9,
            Vec::new(),
            &[(label, RevenueTally { amounts: vec![12_500], purchases: 1 })],
        );
        let report = sums.into_report();
        assert_eq!(report.revenue["EUR"], 12.5);
        for lines in [report.cells, report.days, report.rows, report.variants, report.places] {
            assert_eq!(lines[0].revenue, report.revenue);
        }
    }
}
