//! The arithmetic of reports: counts of lists and reactions, the floor under each cell, the lift of an arm, revenue,
//! public value, the shares of a bandit, and the exposure of creators.

mod bandit;
mod census;
mod exposure;
mod floor;
mod lift;
mod public_value;
mod revenue;
mod tally;

pub use bandit::{
    ArmCells, GUARD_GROUPS_MIN, TestArm, TestGoal, TestVerdicts, TrafficShare, TrafficSplit,
    UserGrouping, sum_arms,
};
pub use census::{CensusCell, CensusPeriod, ItemSketch, day_to_month, release_cells};
pub use exposure::{CreatorDebts, CreatorExposure, RowExposure, position_to_attention};
pub use floor::{NamedCells, OTHER, fold_small_cells};
pub use lift::{LiftInterval, REACTIONS_MIN, estimate_lift, estimate_revenue_lift};
pub use public_value::{ListMeasure, MeanEstimate, WidestGap, find_widest_gap, measure_list};
pub use revenue::RevenueTally;
pub use tally::{BUCKETS, PeopleSketch, Tally, TallyCounts, TallyKind, WeightedTally};
