//! The results of experiments, for all users and by place and age band.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::policy::{AgeBand, ClosedEnum as _};
use bailiwick_core::report::{
    LiftInterval, OTHER, Tally, TallyKind, estimate_lift, fold_small_cells,
};
use bailiwick_proto::store::ListLabel;
use bailiwick_proto::v1;

use super::{format_day, tally_to_line};
use crate::users::StoredTally;

/// The main and the control arm, by place and age band.
type ArmCells = BTreeMap<[String; 2], [Tally; 2]>;

/// Returns the experiments that are `running` or had lists since the day `first`, the newest first.
pub(super) fn report_experiments(
    stored: Vec<(ListLabel, StoredTally)>,
    running: &BTreeSet<(String, u32)>,
    first: u32,
    k_min: u32,
) -> Vec<v1::ExperimentReport> {
    let unseen = running.iter().map(|name| (name.clone(), (BTreeSet::new(), ArmCells::new())));
    let mut experiments = BTreeMap::from_iter(unseen);
    for (label, StoredTally { days, tally }) in stored {
        let (all_days, cells) = experiments.entry((label.row, label.experiment)).or_default();
        let age = AgeBand::ALL.get(label.age_band as usize).map_or(OTHER, |band| band.as_str());
        let [main, control] = cells.entry([label.place, age.to_owned()]).or_default();
        if label.is_control { control } else { main }.add_tally(&tally);
        all_days.extend(days);
    }
    experiments.retain(|name, (days, _)| running.contains(name) || days.last() >= Some(&first));
    let mut reports = Vec::from_iter(experiments.into_iter().map(|(name, (days, cells))| {
        let (cells, _) = fold_small_cells(cells, k_min);
        v1::ExperimentReport {
            is_running: running.contains(&name),
            row: name.0,
            from: days.first().copied().map(format_day),
            until: days.last().copied().map(format_day),
            result: compare_groups(&cells, |_| None).pop(),
            places: compare_groups(&cells, |[place, _]| Some(place)),
            age_bands: compare_groups(&cells, |[_, age]| Some(age)),
        }
    }));
    reports
        .sort_by(|one, other| (other.is_running, &other.until).cmp(&(one.is_running, &one.until)));
    reports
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
        v1::ExperimentResult { group: group.cloned(), main, control, clicks, purchases }
    };
    groups.iter().map(compare).collect()
}

fn lift_to_proto(LiftInterval { estimate, low, high }: LiftInterval) -> v1::Lift {
    let verdict = match (low > 0.0, high < 0.0) {
        (true, _) => "better",
        (_, true) => "worse",
        _ => "open",
    };
    v1::Lift { estimate, low, high, verdict: verdict.to_owned() }
}
