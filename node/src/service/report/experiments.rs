//! The results of experiments, for all users and by place and age band.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::policy::{AgeBand, ClosedEnum as _};
use bailiwick_core::report::{
    LiftInterval, OTHER, Tally, TallyKind, estimate_lift, estimate_revenue_lift, fold_small_cells,
};
use bailiwick_node_users::StoredTally;
use bailiwick_proto::store::ListLabel;
use bailiwick_proto::v1;
use bailiwick_proto::validate::RowKind;

use super::{ReportTerms, StoredRevenue, format_day, tally_to_line};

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
    let mut experiments: BTreeMap<_, _> = unseen.collect();
    for (label, StoredTally { days, tally }) in stored {
        let (all_days, cells) = experiments.entry((label.row, label.experiment)).or_default();
        let age = AgeBand::ALL.get(label.age_band as usize).map_or(OTHER, |band| band.as_str());
        let [main, control] = cells.entry([label.place, age.to_owned()]).or_default();
        if label.is_control { control } else { main }.add_tally(&tally);
        all_days.extend(days);
    }
    experiments.retain(|name, (days, _)| running.contains_key(name) || days.last() >= Some(&first));
    experiments.retain(|(row, _), _| only_row.is_none_or(|only| only == row));
    let mut reports: Vec<_> = experiments
        .into_iter()
        .map(|(name, (days, cells))| {
            let (cells, _) = fold_small_cells(cells, k_min);
            let (row, id) = &name;
            let kinds = running.get(&name);
            let result = (!cells.is_empty())
                .then(|| compare_arms(None, &sum_arms(&cells, revenue, row, *id), 1));
            v1::ExperimentReport {
                is_running: kinds.is_some(),
                main_kind: kinds.map(|[main, _]| main.as_str().to_owned()),
                control_kind: kinds.map(|[_, control]| control.as_str().to_owned()),
                row: name.0,
                from: days.first().copied().map(format_day),
                until: days.last().copied().map(format_day),
                result,
                places: compare_groups(&cells, |[place, _]| place),
                age_bands: compare_groups(&cells, |[_, age]| age),
            }
        })
        .collect();
    reports
        .sort_by(|one, other| (other.is_running, &other.until).cmp(&(one.is_running, &one.until)));
    reports
}

/// Returns both arms of an experiment, with their revenue.
fn sum_arms(cells: &ArmCells, revenue: &StoredRevenue, row: &str, id: u32) -> [Tally; 2] {
    let mut sums = <[Tally; 2]>::default();
    for arms in cells.values() {
        for (sum, arm) in sums.iter_mut().zip(arms) {
            sum.add_tally(arm);
        }
    }
    for (label, amounts) in revenue.iter().filter(|(it, _)| it.row == row && it.experiment == id) {
        let [main, control] = &mut sums;
        if label.is_control { control } else { main }.add_revenue(&label.currency, amounts);
    }
    sums
}

fn compare_groups(
    cells: &ArmCells,
    name_group: fn(&[String; 2]) -> &String,
) -> Vec<v1::ExperimentResult> {
    let mut groups = BTreeMap::<_, [Tally; 2]>::new();
    for (names, arms) in cells {
        for (sum, arm) in groups.entry(name_group(names)).or_default().iter_mut().zip(arms) {
            sum.add_tally(arm);
        }
    }
    groups.iter().map(|(group, arms)| compare_arms(Some(group), arms, groups.len())).collect()
}

/// Compares the arms of one among several `groups`.
fn compare_arms(group: Option<&String>, arms: &[Tally; 2], groups: usize) -> v1::ExperimentResult {
    let [main, control] = arms;
    let compare_counts = |kind| estimate_lift(arms, kind, groups).map(lift_to_proto);
    let compare_revenue = |currency: &String| {
        let lift = estimate_revenue_lift(arms, currency, main.revenue.len())?;
        Some(v1::Lift { currency: Some(currency.clone()), ..lift_to_proto(lift) })
    };
    v1::ExperimentResult {
        group: group.cloned(),
        main: Some(arm_to_line(main)),
        control: Some(arm_to_line(control)),
        clicks: compare_counts(TallyKind::Click),
        purchases: compare_counts(TallyKind::Purchase),
        plays: compare_counts(TallyKind::Play),
        finished: compare_counts(TallyKind::Finished),
        revenue: main.revenue.keys().filter_map(compare_revenue).collect(),
    }
}

fn arm_to_line(arm: &Tally) -> v1::ReportLine {
    v1::ReportLine {
        diversity: arm.find_mean(TallyKind::Diversity),
        small_creators: arm.find_mean(TallyKind::SmallCreators),
        ..tally_to_line(arm)
    }
}

fn lift_to_proto(LiftInterval { estimate, low, high }: LiftInterval) -> v1::Lift {
    let verdict = match (low > 0.0, high < 0.0) {
        (true, _) => "better",
        (_, true) => "worse",
        _ => "open",
    };
    v1::Lift { estimate, low, high, verdict: verdict.to_owned(), currency: None }
}
