//! The results of experiments, for all users and by place and age band.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::policy::{AgeBand, ClosedEnum as _};
use bailiwick_core::report::{
    LiftInterval, OTHER, RevenueCells, Tally, TallyKind, add_arms, estimate_lift,
    estimate_revenue_lift, fold_small_cells,
};
use bailiwick_node_users::StoredTally;
use bailiwick_proto::store::ListLabel;
use bailiwick_proto::v1;
use bailiwick_proto::validate::RowKind;

use super::revenue::{StoredRevenue, release_cells};
use super::{ReportTerms, format_day, tally_to_line};

/// The kinds of the main and the control arm, by the row's name and the experiment's id.
pub(super) type RunningExperiments = BTreeMap<(String, u32), [RowKind; 2]>;

/// The main and the control arm, by place and age band.
type ArmCells = BTreeMap<[String; 2], [Tally; 2]>;

/// Returns the experiments that are `running` or had lists on the report's days, the newest first.
pub(super) fn report_experiments(
    stored: Vec<(ListLabel, StoredTally)>,
    revenue: &StoredRevenue,
    running: &RunningExperiments,
    terms: &ReportTerms<'_>,
) -> Vec<v1::ExperimentReport> {
    let ReportTerms { first, k_min, only_row, .. } = *terms;
    let unseen = running.keys().map(|name| (name.clone(), (BTreeSet::new(), ArmCells::new())));
    let mut experiments = BTreeMap::from_iter(unseen);
    for (label, StoredTally { days, tally }) in stored {
        let (all_days, cells) = experiments.entry((label.row, label.experiment)).or_default();
        let age = AgeBand::ALL.get(label.age_band as usize).map_or(OTHER, |band| band.as_str());
        let [main, control] = cells.entry([label.place, age.to_owned()]).or_default();
        if label.is_control { control } else { main }.add_tally(&tally);
        all_days.extend(days);
    }
    experiments.retain(|name, (days, _)| running.contains_key(name) || days.last() >= Some(&first));
    experiments.retain(|(row, _), _| only_row.is_none_or(|only| only == row));
    let mut reports = Vec::from_iter(experiments.into_iter().map(|(name, (days, cells))| {
        let (cells, _) = fold_small_cells(cells, k_min);
        let (row, id) = &name;
        let kinds = running.get(&name);
        let amounts = sum_revenue(revenue, row, *id, terms);
        v1::ExperimentReport {
            is_running: kinds.is_some(),
            main_kind: kinds.map(|[main, _]| main.as_str().to_owned()),
            control_kind: kinds.map(|[_, control]| control.as_str().to_owned()),
            row: name.0,
            from: days.first().copied().map(format_day),
            until: days.last().copied().map(format_day),
            result: compare_groups(&cells, |_| None)
                .pop()
                .map(|result| add_revenue(result, &cells, &amounts)),
            places: compare_groups(&cells, |[place, _]| Some(place)),
            age_bands: compare_groups(&cells, |[_, age]| Some(age)),
        }
    }));
    reports
        .sort_by(|one, other| (other.is_running, &other.until).cmp(&(one.is_running, &one.until)));
    reports
}

/// Returns the revenue of both arms by currency, over the days and months on which both had enough buyers.
fn sum_revenue(
    stored: &StoredRevenue,
    row: &str,
    id: u32,
    terms: &ReportTerms<'_>,
) -> RevenueCells<1, 2> {
    let place_cell = |label: &ListLabel| {
        (label.row == row && label.experiment == id).then_some(([], usize::from(label.is_control)))
    };
    let mut sums = RevenueCells::new();
    for shown in release_cells(stored, place_cell, terms.today, terms.k_min) {
        shown.cells.values().for_each(|arms| add_arms(&mut sums, [shown.currency.clone()], arms));
    }
    sums
}

fn add_revenue(
    mut result: v1::ExperimentResult,
    cells: &ArmCells,
    revenue: &RevenueCells<1, 2>,
) -> v1::ExperimentResult {
    let mut lists = <[Tally; 2]>::default();
    for arms in cells.values() {
        lists.iter_mut().zip(arms).for_each(|(sum, arm)| sum.add_tally(arm));
    }
    for ([currency], arms) in revenue {
        for (line, arm) in result.main.iter_mut().chain(&mut result.control).zip(arms) {
            line.revenue.insert(currency.clone(), arm.sum_amounts());
        }
        let lift = estimate_revenue_lift(&lists, arms, revenue.len()).map(lift_to_proto);
        result
            .revenue
            .extend(lift.map(|lift| v1::Lift { currency: Some(currency.clone()), ..lift }));
    }
    result
}

fn compare_groups(
    cells: &ArmCells,
    name_group: fn(&[String; 2]) -> Option<&String>,
) -> Vec<v1::ExperimentResult> {
    let mut groups = BTreeMap::<_, [Tally; 2]>::new();
    for (names, arms) in cells {
        groups
            .entry(name_group(names))
            .or_default()
            .iter_mut()
            .zip(arms)
            .for_each(|(sum, arm)| sum.add_tally(arm));
    }
    let compare = |(group, arms): (&Option<&String>, &[Tally; 2])| {
        let [main, control] = arms.each_ref().map(|arm| Some(tally_to_line(arm)));
        let [clicks, purchases] = [TallyKind::Click, TallyKind::Purchase]
            .map(|kind| estimate_lift(arms, kind, groups.len()).map(lift_to_proto));
        v1::ExperimentResult {
            group: group.cloned(),
            main,
            control,
            clicks,
            purchases,
            revenue: Vec::new(),
        }
    };
    groups.iter().map(compare).collect()
}

fn lift_to_proto(LiftInterval { estimate, low, high }: LiftInterval) -> v1::Lift {
    let verdict = match (low > 0.0, high < 0.0) {
        (true, _) => "better",
        (_, true) => "worse",
        _ => "open",
    };
    v1::Lift { estimate, low, high, verdict: verdict.to_owned(), currency: None }
}
