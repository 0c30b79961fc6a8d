//! An A/B test with a goal: a two-armed bandit with a guard for groups of users.
//!
//! Each arm gets the probability that it is the better one as its share (Thompson sampling), but at least a tenth, so that
//! the test still ends. At the verdict the winner gets all. A place or an age band that loses by the main arm gets the
//! control.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    LiftInterval, NamedCells, OTHER, Tally, TallyKind, estimate_lift, estimate_revenue_lift,
};
use crate::policy::closed_enum::closed_enum;

/// The least share of an arm before the verdict.
const SHARE_MIN: f64 = 0.1;
/// A group is doubtful if it does as well as all users with less than this probability.
const DOUBT_CHANCE_MAX: f64 = 0.2;
/// The intervals of a guard are as wide as if the test had at least this many groups. So it stops a given group by mistake
/// in under 1 % of tests.
pub const GUARD_GROUPS_MIN: usize = 5;

closed_enum! {
    /// The measure by which a test moves its traffic.
    pub TestGoal, "goal" {
        /// Clicks a list.
        Clicks = "clicks",
        /// Plays a list.
        Plays = "plays",
        /// Finished plays a list.
        Finished = "finished",
        /// Purchases a list.
        Purchases = "purchases",
        /// Revenue a list, in the currency with the most purchases.
        Revenue = "revenue",
    }
}

closed_enum! {
    /// One of the two definitions of a tested row.
    pub TestArm, "arm" {
        /// The row's own definition.
        Main = "main",
        /// The definition in `experiment`.
        Control = "control",
    }
}

impl TestGoal {
    /// Returns the reaction that reaches this goal.
    pub fn to_kind(self) -> TallyKind {
        match self {
            Self::Clicks => TallyKind::Click,
            Self::Plays => TallyKind::Play,
            Self::Finished => TallyKind::Finished,
            Self::Purchases | Self::Revenue => TallyKind::Purchase,
        }
    }

    /// Returns the lift of the main arm, once `k_min` people have reached the goal in each arm.
    fn release_lift(self, arms: &[Tally; 2], groups: usize, k_min: u32) -> Option<LiftInterval> {
        let [main, control] = arms.each_ref().map(|arm| Some(&arm.weighted.as_ref()?.sums));
        let main = main?;
        if main.people.count_people().min(control?.people.count_people()) < k_min {
            return None;
        }
        if self != Self::Revenue {
            return estimate_lift(arms, self.to_kind(), groups);
        }
        let (currency, _) = main.revenue.iter().max_by_key(|(_, revenue)| revenue.purchases)?;
        estimate_revenue_lift(arms, currency, groups)
    }
}

/// A share of the traffic. It is kept in thousandths, so that a `log_id` can carry it exactly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TrafficShare(u32);

impl TrafficShare {
    const NONE: Self = Self(0);
    const HALF: Self = Self(500);
    const ALL: Self = Self(1000);

    /// Returns the nearest share that leaves some traffic to both arms.
    pub fn from_probability(probability: f64) -> Self {
        Self(((1000.0 * probability).round() as u32).clamp(1, 999))
    }

    /// Returns `None` unless both arms have some traffic. Otherwise their counts can't be compared.
    pub fn from_thousandths(thousandths: u32) -> Option<Self> {
        (1..Self::ALL.0).contains(&thousandths).then_some(Self(thousandths))
    }

    /// Returns the share in thousandths.
    pub fn to_thousandths(self) -> u32 {
        self.0
    }

    /// Returns the share from 0 to 1.
    pub fn to_probability(self) -> f64 {
        f64::from(self.0) / 1000.0
    }

    /// Returns the share of the other arm.
    #[must_use]
    pub fn complement(self) -> Self {
        Self(Self::ALL.0 - self.0)
    }
}

/// The main and the control arm, by place and age band.
pub type ArmCells = NamedCells<2, 2>;

/// A way to divide the users of a test.
#[derive(Debug, Clone, Copy)]
pub enum UserGrouping {
    /// By their homes.
    Place,
    /// By their age bands.
    AgeBand,
}

impl UserGrouping {
    /// Returns both arms of each group.
    pub fn sum_groups<'a>(
        self,
        cells: impl IntoIterator<Item = (&'a [String; 2], &'a [Tally; 2])>,
    ) -> BTreeMap<&'a str, [Tally; 2]> {
        let mut groups = BTreeMap::<_, [Tally; 2]>::new();
        for ([place, age_band], arms) in cells {
            let group = match self {
                Self::Place => place,
                Self::AgeBand => age_band,
            };
            add_arms(groups.entry(group.as_str()).or_default(), arms);
        }
        groups
    }
}

fn add_arms(sums: &mut [Tally; 2], arms: &[Tally; 2]) {
    for (sum, arm) in sums.iter_mut().zip(arms) {
        sum.add_tally(arm);
    }
}

/// Returns both arms of all cells together.
pub fn sum_arms<'a>(cells: impl IntoIterator<Item = &'a [Tally; 2]>) -> [Tally; 2] {
    let mut sums = Default::default();
    for arms in cells {
        add_arms(&mut sums, arms);
    }
    sums
}

/// The decisions of a test that later counts don't take back.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TestVerdicts {
    /// The arm that gets all traffic.
    pub winner: Option<TestArm>,
    /// The places and age bands that get the control.
    pub guarded_groups: BTreeSet<String>,
}

/// The division of a test's traffic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrafficSplit {
    /// The decisions so far.
    pub verdicts: TestVerdicts,
    /// The control's share outside the guarded groups.
    pub control_share: TrafficShare,
    /// The groups that have lost by the main arm so far, and more than the others. They test at an even share, which tells
    /// the guard most, and go on after the others have chosen the main arm.
    doubtful_groups: BTreeSet<String>,
}

impl TrafficSplit {
    /// Returns the split of a test without counts.
    pub fn new(start_share: f64) -> Self {
        Self {
            verdicts: TestVerdicts::default(),
            control_share: TrafficShare::from_probability(start_share),
            doubtful_groups: BTreeSet::new(),
        }
    }

    /// Follows the counts of a test, whose small cells are folded.
    pub fn follow_counts(&mut self, goal: TestGoal, cells: &ArmCells, k_min: u32) {
        let mut losing = self.guard_groups(UserGrouping::Place.sum_groups(cells), goal, k_min);
        // A guarded group has its answer, so its loss must not decide for the others.
        let age_bands = UserGrouping::AgeBand.sum_groups(self.select_unguarded(cells));
        losing.extend(self.guard_groups(age_bands, goal, k_min));
        let unguarded = sum_arms(self.select_unguarded(cells).map(|(_, arms)| arms));
        let lift = goal.release_lift(&unguarded, 1, k_min);
        let lift = lift.or_else(|| goal.release_lift(&sum_arms(cells.values()), 1, k_min));

        if let Some(lift) = lift {
            let share = (1.0 - lift.probability_above(0.0)).clamp(SHARE_MIN, 1.0 - SHARE_MIN);
            self.control_share = TrafficShare::from_probability(share);
            if lift.is_gain() {
                self.verdicts.winner.get_or_insert(TestArm::Main);
            } else if lift.is_loss() {
                self.verdicts.winner.get_or_insert(TestArm::Control);
            }
        }

        match self.verdicts.winner {
            Some(TestArm::Main) => self.control_share = TrafficShare::NONE,
            Some(TestArm::Control) => {
                self.control_share = TrafficShare::ALL;
                losing.clear();
            }
            None => losing.retain(|(_, own)| {
                lift.is_some_and(|all| own.probability_above(all.estimate) < DOUBT_CHANCE_MAX)
            }),
        }
        self.doubtful_groups = losing.into_iter().map(|(group, _)| group.to_owned()).collect();
    }

    /// Guards the groups whose verdict is `worse`. Returns those that have lost so far, without a verdict.
    fn guard_groups<'a>(
        &mut self,
        groups: BTreeMap<&'a str, [Tally; 2]>,
        goal: TestGoal,
        k_min: u32,
    ) -> Vec<(&'a str, LiftInterval)> {
        let count = groups.len().max(GUARD_GROUPS_MIN);
        let mut losing = Vec::new();
        for (group, arms) in groups.into_iter().filter(|(group, _)| *group != OTHER) {
            let Some(lift) = goal.release_lift(&arms, count, k_min) else { continue };
            if lift.is_loss() {
                self.verdicts.guarded_groups.insert(group.to_owned());
            } else if lift.estimate < 0.0 {
                losing.push((group, lift));
            }
        }
        losing
    }

    fn select_unguarded<'a>(
        &self,
        cells: &'a ArmCells,
    ) -> impl Iterator<Item = (&'a [String; 2], &'a [Tally; 2])> {
        let guarded = &self.verdicts.guarded_groups;
        cells.iter().filter(|(groups, _)| !groups.iter().any(|group| guarded.contains(group)))
    }

    /// Returns the control's share of one place and age band.
    pub fn find_control_share(&self, place: &str, age_band: &str) -> TrafficShare {
        let is_among =
            |groups: &BTreeSet<String>| groups.contains(place) || groups.contains(age_band);
        if is_among(&self.verdicts.guarded_groups) {
            TrafficShare::ALL
        } else if is_among(&self.doubtful_groups) {
            TrafficShare::HALF
        } else {
            self.control_share
        }
    }
}
