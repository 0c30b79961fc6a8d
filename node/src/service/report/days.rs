//! The sums over days. The floor holds for each day, or two reports of different lengths would reveal one.

use std::collections::BTreeMap;

use bailiwick_core::policy::{AlgorithmVariant, ClosedEnum as _};
use bailiwick_core::report::{OTHER, Tally, fold_small_cells};
use bailiwick_proto::store::ListLabel;
use bailiwick_proto::v1;

use super::{format_day, tally_to_line};
use crate::users::StoredTally;

#[derive(Default)]
pub(super) struct DaySums {
    /// By row, variant and place.
    cells: BTreeMap<[String; 3], Tally>,
    days: Vec<v1::ReportLine>,
    incomplete_days: u32,
}

impl DaySums {
    pub(super) fn add_day(
        &mut self,
        day: u32,
        stored: Vec<(ListLabel, StoredTally)>,
        k_min: u32,
        only_row: Option<&str>,
    ) {
        let mut cells = BTreeMap::<_, [Tally; 1]>::new();
        for (ListLabel { row, variant, place, .. }, StoredTally { tally, .. }) in stored {
            let variant =
                AlgorithmVariant::ALL.get(variant as usize).map_or(OTHER, |own| own.as_str());
            cells.entry([row, variant.to_owned(), place]).or_default()[0].add_tally(&tally);
        }
        let (mut cells, has_gaps) = fold_small_cells(cells, k_min);
        self.incomplete_days += u32::from(has_gaps);
        cells.retain(|[row, ..], _| only_row.is_none_or(|only| only == row));
        let mut total = None::<Tally>;
        for (names, [tally]) in cells {
            total.get_or_insert_default().add_tally(&tally);
            self.cells.entry(names).or_default().add_tally(&tally);
        }
        self.days.extend(
            total.map(|total| v1::ReportLine {
                day: Some(format_day(day)),
                ..tally_to_line(&total)
            }),
        );
    }

    /// Returns the sums by those of row, variant and place that `is_kept` names, the most lists first.
    fn sum_by(&self, is_kept: [bool; 3]) -> Vec<v1::ReportLine> {
        let mut sums = BTreeMap::<[Option<String>; 3], Tally>::new();
        for (names, tally) in &self.cells {
            let names = std::array::from_fn(|at| {
                names.get(at).filter(|_| is_kept.get(at) == Some(&true)).cloned()
            });
            sums.entry(names).or_default().add_tally(tally);
        }
        let to_line = |([row, variant, place], tally): ([_; 3], Tally)| v1::ReportLine {
            row,
            variant,
            place,
            ..tally_to_line(&tally)
        };
        let mut lines = Vec::from_iter(sums.into_iter().map(to_line));
        lines.sort_by_key(|line| std::cmp::Reverse(line.lists));
        lines
    }

    pub(super) fn into_report(self) -> v1::Report {
        v1::Report {
            cells: self.sum_by([true; 3]),
            rows: self.sum_by([true, false, false]),
            variants: self.sum_by([false, true, false]),
            places: self.sum_by([false, false, true]),
            days: self.days,
            incomplete_days: self.incomplete_days,
            ..v1::Report::default()
        }
    }
}
