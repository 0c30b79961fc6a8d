//! The defaults and bounds of a run's options.

use bailiwick_learning::{DELTA_RANGE, EPSILON_RANGE, TrainingOptions};
use bailiwick_proto::store::LearningOptions;

/// The smallest allowed number of users behind a sum. No option can lower it.
const USERS_PER_SUM_MIN: u32 = 20;

/// The error for an option of a run that is out of bounds.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("{field} is {found}, it must be {least} to {most}")]
pub struct OptionOutOfBounds {
    /// The option.
    pub field: &'static str,
    found: f64,
    least: f64,
    most: f64,
}

/// The options of a run that was started without any.
pub fn default_options() -> LearningOptions {
    let TrainingOptions { dimensions, rounds, seed, people_min, .. } = TrainingOptions::default();
    let dimensions = u32::try_from(dimensions).unwrap_or(u32::MAX);
    LearningOptions { dimensions, rounds, seed, people_min, ..LearningOptions::default() }
}

/// Checks the options of a run.
///
/// # Errors
/// [`OptionOutOfBounds`] for the first option that is out of bounds.
pub fn check_options(options: &LearningOptions) -> Result<(), OptionOutOfBounds> {
    check_bounds("dimensions", options.dimensions, 8, 512)?;
    check_bounds("rounds", options.rounds, 1, 10_000)?;
    check_bounds("people_min", options.people_min, USERS_PER_SUM_MIN, u32::MAX)?;
    if let Some(epsilon) = options.epsilon {
        check_bounds("epsilon", epsilon, *EPSILON_RANGE.start(), *EPSILON_RANGE.end())?;
        check_bounds("delta", options.delta(), *DELTA_RANGE.start(), *DELTA_RANGE.end())?;
    }
    check_bounds("balance", options.balance, 0.0, 1.0)
}

fn check_bounds<N: Copy + PartialOrd + Into<f64>>(
    field: &'static str,
    found: N,
    least: N,
    most: N,
) -> Result<(), OptionOutOfBounds> {
    if (least..=most).contains(&found) {
        return Ok(());
    }
    let [found, least, most] = [found, least, most].map(Into::into);
    Err(OptionOutOfBounds { field, found, least, most })
}
