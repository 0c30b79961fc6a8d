//! The results of experiments, for all users and by place and age band.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{AgeBand, ClosedEnum as _};
use bailiwick_core::report::{
    ArmCells, GUARD_GROUPS_MIN, LiftInterval, OTHER, Tally, TallyKind, TestGoal, TrafficSplit,
    UserGrouping, estimate_lift, estimate_revenue_lift, fold_small_cells, sum_arms,
};
use bailiwick_node_ranking::catalog::CatalogView;
use bailiwick_node_users::StoredTally;
use bailiwick_proto::store::{ListLabel, StoredShare, TestStateRecord};
use bailiwick_proto::v1;
use bailiwick_proto::validate::RowKind;

use super::{ReportTerms, StoredRevenue, format_day, tally_to_line, tally_to_satisfaction};
use crate::service::recommend::label::shorten_row_name;
use crate::service::user_controls::time_to_rfc3339;

/// The row's name and the experiment's id.
pub(super) type TestName = (String, u32);

/// An experiment that a row has now.
pub(super) struct RunningTest {
    /// The kinds of the main and the control arm.
    pub(super) kinds: [RowKind; 2],
    pub(super) start_share: f64,
    pub(super) goal: Option<TestGoal>,
}

impl RunningTest {
    pub(super) fn list_all(catalog: &CatalogView<'_>) -> BTreeMap<TestName, Self> {
        let mut all = BTreeMap::new();
        for (name, row) in catalog.named_rows() {
            let Some(test) = &row.experiment else { continue };
            let kinds = [row.kind, test.control.kind];
            let name = (shorten_row_name(name).to_owned(), test.id);
            all.insert(name, Self { kinds, start_share: test.share, goal: test.goal });
        }
        all
    }

    /// Returns the split that follows from the stored state and the counts, if the test has a goal.
    pub(super) fn split_traffic(
        &self,
        state: &TestStateRecord,
        cells: &ArmCells,
        k_min: u32,
    ) -> Option<TrafficSplit> {
        let last_share = state.shares.last().map(stored_to_share);
        let mut split = TrafficSplit::new(last_share.unwrap_or(self.start_share));
        split.verdicts.winner = state.winner().parse().ok();
        split.verdicts.guarded_groups = state.guarded_groups.iter().cloned().collect();
        split.follow_counts(self.goal?, cells, k_min);
        Some(split)
    }
}

fn stored_to_share(stored: &StoredShare) -> f64 {
    f64::from(stored.control_share) / 1000.0
}

/// The counts of one experiment.
#[derive(Default)]
pub(super) struct TestCounts {
    /// The first and last days of its cells.
    days: BTreeSet<u32>,
    /// The cells, of which the small ones are folded.
    pub(super) cells: ArmCells,
}

pub(super) fn collect_tests(
    stored: Vec<(ListLabel, StoredTally)>,
    k_min: u32,
) -> BTreeMap<TestName, TestCounts> {
    let mut tests = BTreeMap::<_, TestCounts>::new();
    for (label, StoredTally { days, tally }) in stored {
        let test = tests.entry((label.row, label.experiment)).or_default();
        let age = AgeBand::ALL.get(label.age_band as usize).map_or(OTHER, |band| band.as_str());
        let [main, control] = test.cells.entry([label.place, age.to_owned()]).or_default();
        if label.is_control { control } else { main }.add_tally(&tally);
        test.days.extend(days);
    }
    for test in tests.values_mut() {
        (test.cells, _) = fold_small_cells(std::mem::take(&mut test.cells), k_min);
    }
    tests
}

/// The stored figures of all experiments.
pub(super) struct StoredTests<'a> {
    pub(super) cells: Vec<(ListLabel, StoredTally)>,
    pub(super) revenue: &'a StoredRevenue,
    /// By the experiment's id.
    pub(super) states: BTreeMap<u32, TestStateRecord>,
}

/// Returns the experiments that are `running` or had lists on the report's days, the newest first.
pub(super) fn report_experiments(
    stored: StoredTests<'_>,
    running: &BTreeMap<TestName, RunningTest>,
    terms: &ReportTerms<'_>,
) -> Vec<v1::ExperimentReport> {
    let ReportTerms { first, k_min, only_row, .. } = *terms;
    let mut tests = collect_tests(stored.cells, k_min);
    for name in running.keys() {
        tests.entry(name.clone()).or_default();
    }
    tests.retain(|name, test| running.contains_key(name) || test.days.last() >= Some(&first));
    tests.retain(|(row, _), _| only_row.is_none_or(|only| only == row));

    let mut reports = Vec::new();
    for (name, TestCounts { days, cells }) in tests {
        let test = running.get(&name);
        let (row, id) = name;
        let state = stored.states.get(&id).cloned().unwrap_or_default();
        let split = test.and_then(|test| test.split_traffic(&state, &cells, k_min));
        let groups_min = if state.shares.is_empty() { 1 } else { GUARD_GROUPS_MIN };
        reports.push(v1::ExperimentReport {
            is_running: test.is_some(),
            main_kind: test.map(|RunningTest { kinds: [main, _], .. }| main.as_str().to_owned()),
            control_kind: test
                .map(|RunningTest { kinds: [_, control], .. }| control.as_str().to_owned()),
            goal: test.and_then(|test| test.goal).map(String::from),
            from: days.first().copied().map(format_day),
            until: days.last().copied().map(format_day),
            result: (!cells.is_empty())
                .then(|| compare_totals(&cells, stored.revenue, &row, id, k_min)),
            places: compare_groups(&cells, UserGrouping::Place, groups_min),
            age_bands: compare_groups(&cells, UserGrouping::AgeBand, groups_min),
            row,
            ..report_state(state, split)
        });
    }
    reports
        .sort_by(|one, other| (other.is_running, &other.until).cmp(&(one.is_running, &one.until)));
    reports
}

/// Returns the fields of a test with a goal. Only a running test has a split, which can be ahead of the stored state.
fn report_state(state: TestStateRecord, split: Option<TrafficSplit>) -> v1::ExperimentReport {
    let to_point = |stored: &StoredShare| {
        Some(v1::SharePoint {
            at: time_to_rfc3339(UnixMillis(stored.at_ms))?,
            share: stored_to_share(stored),
        })
    };
    let mut report = v1::ExperimentReport {
        shares: state.shares.iter().filter_map(to_point).collect(),
        winner: state.winner,
        guarded_groups: state.guarded_groups,
        ..v1::ExperimentReport::default()
    };
    if let Some(TrafficSplit { verdicts, control_share, .. }) = split {
        report.share = Some(control_share.to_probability());
        report.winner = verdicts.winner.map(String::from);
        report.guarded_groups = verdicts.guarded_groups.into_iter().collect();
    }
    report
}

/// Compares both arms for all users, with their revenue and their answers.
fn compare_totals(
    cells: &ArmCells,
    revenue: &StoredRevenue,
    row: &str,
    id: u32,
    k_min: u32,
) -> v1::ExperimentResult {
    let mut arms = sum_arms(cells.values());
    for (label, amounts) in revenue.iter().filter(|(it, _)| it.row == row && it.experiment == id) {
        let [main, control] = &mut arms;
        if label.is_control { control } else { main }.add_revenue(&label.currency, amounts);
    }
    let [main, control] = arms.each_ref().map(|arm| {
        Some(v1::ReportLine { satisfaction: tally_to_satisfaction(arm, k_min), ..arm_to_line(arm) })
    });
    v1::ExperimentResult { main, control, ..compare_arms(None, &arms, 1) }
}

fn compare_groups(
    cells: &ArmCells,
    grouping: UserGrouping,
    groups_min: usize,
) -> Vec<v1::ExperimentResult> {
    let groups = grouping.sum_groups(cells);
    let count = groups.len().max(groups_min);
    groups.iter().map(|(group, arms)| compare_arms(Some(group), arms, count)).collect()
}

/// Compares the arms of one among several `groups`.
fn compare_arms(group: Option<&str>, arms: &[Tally; 2], groups: usize) -> v1::ExperimentResult {
    let [main, control] = arms;
    let compare_counts = |kind| estimate_lift(arms, kind, groups).map(lift_to_proto);
    let currencies = main.weighted.as_ref().map_or(&main.revenue, |it| &it.sums.revenue);
    let compare_revenue = |currency: &String| {
        let lift = estimate_revenue_lift(arms, currency, groups.max(currencies.len()))?;
        Some(v1::Lift { currency: Some(currency.clone()), ..lift_to_proto(lift) })
    };
    v1::ExperimentResult {
        group: group.map(str::to_owned),
        main: Some(arm_to_line(main)),
        control: Some(arm_to_line(control)),
        clicks: compare_counts(TallyKind::Click),
        purchases: compare_counts(TallyKind::Purchase),
        plays: compare_counts(TallyKind::Play),
        finished: compare_counts(TallyKind::Finished),
        dislikes: estimate_lift(arms, TallyKind::Dislike, groups).map(dislikes_to_proto),
        revenue: currencies.keys().filter_map(compare_revenue).collect(),
    }
}

fn arm_to_line(arm: &Tally) -> v1::ReportLine {
    v1::ReportLine {
        diversity: arm.find_mean(TallyKind::Diversity),
        small_creators: arm.find_mean(TallyKind::SmallCreators),
        ..tally_to_line(arm)
    }
}

fn lift_to_proto(lift: LiftInterval) -> v1::Lift {
    let LiftInterval { estimate, low, high, .. } = lift;
    let verdict = name_verdict(lift.is_gain(), lift.is_loss());
    v1::Lift { estimate, low, high, verdict, currency: None }
}

fn dislikes_to_proto(lift: LiftInterval) -> v1::Lift {
    v1::Lift { verdict: name_verdict(lift.is_loss(), lift.is_gain()), ..lift_to_proto(lift) }
}

fn name_verdict(is_better: bool, is_worse: bool) -> String {
    let verdict = match (is_better, is_worse) {
        (true, _) => "better",
        (_, true) => "worse",
        _ => "open",
    };
    verdict.to_owned()
}
