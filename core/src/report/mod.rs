//! The arithmetic of the report: counts of lists and reactions, the floor under each cell, and the lift of an arm.

mod floor;
mod lift;
mod tally;

pub use floor::{OTHER, fold_small_cells};
pub use lift::{LiftInterval, estimate_lift};
pub use tally::{BUCKETS, PeopleSketch, Tally, TallyCounts, TallyKind};
