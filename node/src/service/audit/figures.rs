//! The figures about users in the regulator's report. Each is a sum of released cells.

use std::collections::BTreeMap;

use bailiwick_core::report::{CensusCell, CensusPeriod, ListMeasure, find_widest_gap};
use bailiwick_proto::store::CensusLabel;
use bailiwick_proto::v1;

use crate::config::ValueBounds;
use crate::service::report::format_day;

/// The cells that may be shown.
pub(super) struct ReleasedCells(pub(super) Vec<(CensusPeriod, CensusLabel, CensusCell)>);

pub(super) fn round_figure(value: f64) -> f64 {
    (value * 1000.0).round() / 1000.0
}

fn format_period(period: CensusPeriod) -> String {
    match period {
        CensusPeriod::Day(day) => format_day(day),
        CensusPeriod::Month(first) => format!("{:.7}", format_day(first)),
    }
}

impl ReleasedCells {
    /// Adds the cells of lists that have the same key.
    fn sum_lists<K: Ord>(
        &self,
        key_of: impl Fn(CensusPeriod, &CensusLabel) -> K,
    ) -> BTreeMap<K, CensusCell> {
        let mut sums = BTreeMap::<K, CensusCell>::new();
        for (period, label, cell) in self.0.iter().filter(|(_, label, _)| !label.variant.is_empty())
        {
            sums.entry(key_of(*period, label)).or_default().add_cell(cell);
        }
        sums
    }

    /// Counts the cells that have a name, by their place and that name.
    fn count_by(&self, name_of: impl Fn(&CensusLabel) -> Option<&str>) -> Vec<v1::AuditCount> {
        let mut counts = BTreeMap::<_, u64>::new();
        for (_, label, cell) in &self.0 {
            if let Some(name) = name_of(label) {
                *counts.entry((label.place.clone(), name.to_owned())).or_default() += cell.count;
            }
        }
        let to_proto = |((place, name), count)| v1::AuditCount { place: Some(place), name, count };
        counts.into_iter().map(to_proto).collect()
    }

    fn measure_values(&self, items: usize, bounds: &ValueBounds) -> Vec<v1::PublicValue> {
        let all = self.sum_lists(|_, _| ()).remove(&()).unwrap_or_default();
        let coverage = (all.items.count_items() / items.max(1) as f64).min(1.0);
        let means = ListMeasure::ALL.iter().zip(all.values);
        let means = means.filter_map(|(measure, all)| {
            Some((measure.as_str(), all.mean()?, bounds.minimum_of(*measure)))
        });
        let coverage = (coverage > 0.0).then_some(("coverage", coverage, bounds.coverage_min));
        let to_proto = |(measure, value, bound): (&str, f64, f64)| v1::PublicValue {
            measure: measure.to_owned(),
            value: round_figure(value),
            bound,
        };
        means.chain(coverage).map(to_proto).collect()
    }

    /// Compares groups within one variant, since the law itself gives some groups another one. The share of local items
    /// is left out: it follows from the catalog.
    fn find_gaps(
        &self,
        between: &str,
        group_of: fn(&CensusLabel) -> &String,
        ratio_min: f64,
    ) -> Vec<v1::GroupGap> {
        let sums = self.sum_lists(|_, label| (label.variant.clone(), group_of(label).clone()));
        let sums: Vec<_> = sums.into_iter().collect();
        let mut gaps = Vec::new();
        for groups in sums.chunk_by(|(one, _), (next, _)| one.0 == next.0) {
            for (at, measure) in ListMeasure::ALL.into_iter().enumerate() {
                if measure == ListMeasure::Local {
                    continue;
                }
                let groups = groups.iter().filter_map(|(key, cell)| {
                    Some((key, *cell.values.get(at)?, cell.people.count_people()))
                });
                let widest = find_widest_gap(groups);
                gaps.extend(widest.map(|gap| {
                    let [(variant, lower_group), (_, higher_group)] = gap.groups.map(Clone::clone);
                    v1::GroupGap {
                        measure: measure.as_str().to_owned(),
                        between: between.to_owned(),
                        ratio: round_figure(gap.ratio),
                        is_alert: gap.ratio_max < ratio_min,
                        variant,
                        lower_group,
                        higher_group,
                    }
                }));
            }
        }
        gaps
    }

    /// Returns a report with only these figures. `items` is the size of the catalog.
    pub(super) fn to_report(&self, items: usize, bounds: &ValueBounds) -> v1::AuditReport {
        let values = self.measure_values(items, bounds);
        let ratio_min = bounds.group_ratio_min;
        let mut gaps = self.find_gaps("age", |label| &label.ages, ratio_min);
        gaps.extend(self.find_gaps("place", |label| &label.place, ratio_min));
        let low = values.iter().filter(|it| it.value < it.bound);
        let low = low
            .map(|it| format!("{} is {}, below its bound of {}", it.measure, it.value, it.bound));
        let wide = gaps.iter().filter(|gap| gap.is_alert).map(|gap| {
            let v1::GroupGap { measure, variant, lower_group, higher_group, ratio, .. } = gap;
            format!("in {variant}, the {measure} of {lower_group} is {ratio} times that of {higher_group}")
        });
        let periods = self.sum_lists(|period, _| format_period(period)).into_iter();
        let is_list = |label: &CensusLabel| !label.variant.is_empty();
        v1::AuditReport {
            periods: periods
                .map(|(name, cell)| v1::AuditCount { place: None, name, count: cell.count })
                .collect(),
            variants: self.count_by(|label| is_list(label).then_some(&label.variant)),
            consents: self.count_by(|label| is_list(label).then_some(&label.consent)),
            opt_outs: self.count_by(|label| label.gpc.then_some("gpc")),
            answers: self.count_by(|label| (!is_list(label)).then_some(&label.consent)),
            alerts: low.chain(wide).collect(),
            values,
            gaps,
            ..v1::AuditReport::default()
        }
    }
}
