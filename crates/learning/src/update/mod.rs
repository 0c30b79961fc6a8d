//! A domain's update for a round: sums of fixed shape over its own users.

pub(crate) mod balance;
pub(crate) mod population;
pub(crate) mod privacy;
pub(crate) mod quantized;
pub(crate) mod support;
#[cfg(test)]
mod tests;

use super::{FixedPointMatrix, LearningError};

/// Columns of the count matrix.
const EXAMPLES_COLUMN: usize = 0;
const USERS_COLUMN: usize = 1;
const LOSS_COLUMN: usize = 2;

/// A domain's update for a round, or a sum of such updates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DomainUpdate {
    targets: FixedPointMatrix,
    history: FixedPointMatrix,
    counts: FixedPointMatrix,
}

/// Counts and loss of an update.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct UpdateCounts {
    /// Number of examples.
    pub examples: f64,
    /// Number of users who gave at least one example.
    pub people: f64,
    /// Sum of the examples' losses, in nats.
    pub loss: f64,
}

/// The limits that a sum of honest updates keeps.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct UpdateBounds {
    /// Minimum number of users.
    pub people_min: u32,
    /// Maximum number of examples per user.
    pub person_examples_max: usize,
    /// Maximum length of an example's part in the sums over target and over history vectors.
    pub contributions_max: [f64; 2],
    /// Maximum weight of a domain. The minimum is its inverse.
    pub weight_max: f64,
    /// Standard deviation of the noise in every value. 0 without noise.
    pub deviation: f64,
}

/// Number of standard deviations that noise can explain.
const DEVIATIONS_MAX: f64 = 8.0;

/// Maximum length of an example's part in the sum over target vectors. Its coefficients are probabilities on unit
/// vectors, minus 1 for the target. So their squares sum to less than 2.
pub(crate) const TARGET_CONTRIBUTION_MAX: f64 = std::f64::consts::SQRT_2;

impl DomainUpdate {
    /// Creates an update of zeros, which a domain without users gives.
    pub fn zeros(items: usize, dimensions: usize) -> Self {
        Self {
            targets: FixedPointMatrix::zeros(items, dimensions),
            history: FixedPointMatrix::zeros(items, dimensions),
            counts: FixedPointMatrix::zeros(1, 3),
        }
    }

    /// Creates an update from received matrices. The sums by target and by history vectors have items x dimensions
    /// values each, and the counts have 1 x 3.
    ///
    /// # Errors
    /// [`LearningError::ShapeMismatch`] if the shapes do not fit together.
    pub fn new(
        targets: FixedPointMatrix,
        history: FixedPointMatrix,
        counts: FixedPointMatrix,
    ) -> Result<Self, LearningError> {
        history.expect_shape(targets.shape())?;
        counts.expect_shape((1, 3))?;
        Ok(Self { targets, history, counts })
    }

    /// Items and dimensions.
    pub fn shape(&self) -> (usize, usize) {
        self.targets.shape()
    }

    /// The matrices by target vectors and by history vectors, and the counts.
    pub fn matrices(&self) -> [&FixedPointMatrix; 3] {
        [&self.targets, &self.history, &self.counts]
    }

    /// The same matrices, to be masked.
    pub fn matrices_mut(&mut self) -> [&mut FixedPointMatrix; 3] {
        [&mut self.targets, &mut self.history, &mut self.counts]
    }

    /// Adds another update. Every order of additions gives the same result.
    ///
    /// # Errors
    /// [`LearningError::ShapeMismatch`] if the other update has another shape. Then nothing is added.
    pub fn add(&mut self, other: &Self) -> Result<(), LearningError> {
        other.targets.expect_shape(self.targets.shape())?;
        self.targets.add(&other.targets)?;
        self.history.add(&other.history)?;
        self.counts.add(&other.counts)
    }

    /// The counts and the loss.
    #[expect(clippy::indexing_slicing, reason = "every constructor gives the counts three columns")]
    pub fn counts(&self) -> UpdateCounts {
        let counts = self.counts.to_scaled_matrix(1.0);
        let values = counts.values();
        UpdateCounts {
            examples: values[EXAMPLES_COLUMN].into(),
            people: values[USERS_COLUMN].into(),
            loss: values[LOSS_COLUMN].into(),
        }
    }

    #[inline(always)]
    pub(crate) fn add_counts(&mut self, examples: usize, people: usize, loss: f32) {
        // Integers are added separately, because they may be too large for a rounded value.
        self.counts.add_integer(EXAMPLES_COLUMN, examples);
        self.counts.add_integer(USERS_COLUMN, people);
        self.counts.add_row(0, &[0.0, 0.0, loss], 1.0);
    }

    #[inline(always)]
    pub(crate) fn add_target(&mut self, item: u32, values: &[f32], factor: f32) {
        self.targets.add_row(item as usize, values, factor);
    }

    #[inline(always)]
    pub(crate) fn add_history(&mut self, item: u32, values: &[f32], factor: f32) {
        self.history.add_row(item as usize, values, factor);
    }

    /// Multiplies everything but the number of users by `weight`.
    pub fn scale_by(&mut self, weight: f64) {
        if weight.to_bits() == 1.0_f64.to_bits() {
            return;
        }
        let people = self.counts.integer_part(USERS_COLUMN).unwrap_or_default();
        for block in self.matrices_mut() {
            block.scale_by(weight);
        }
        self.counts.clear_value(USERS_COLUMN);
        self.counts.add_integer(USERS_COLUMN, usize::try_from(people).unwrap_or(usize::MAX));
    }

    /// Adds Gaussian noise of this deviation to every value. `normal` draws from the standard normal distribution.
    /// The loss is removed, since training does not need it.
    pub fn add_noise(&mut self, deviation: f64, normal: &mut dyn FnMut() -> f64) {
        for block in self.matrices_mut() {
            block.add_noise(deviation, normal);
        }
        self.counts.clear_value(LOSS_COLUMN);
    }

    pub(crate) fn history_sums(&self) -> &FixedPointMatrix {
        &self.history
    }

    /// Checks that honest domains can have given this sum. A domain that lies within these bounds is not detected,
    /// because masks hide honest and false updates alike.
    ///
    /// # Errors
    /// [`LearningError::TooFewContributors`] below the minimum number of users, [`LearningError::BoundExceeded`] if
    /// counts or lengths are more than these users can give.
    pub fn check_bounds(&self, bounds: &UpdateBounds) -> Result<UpdateCounts, LearningError> {
        let counts = self.counts();
        let UpdateCounts { examples, people, loss } = counts;
        let noise = bounds.deviation * DEVIATIONS_MAX;
        // With noise, the count of users before the first round already checked the minimum. Its numbers are less
        // noisy.
        if people + noise < f64::from(bounds.people_min) {
            return Err(LearningError::TooFewContributors {
                found: people,
                least: bounds.people_min,
            });
        }
        let each = bounds.person_examples_max as f64 * bounds.weight_max;
        check_at_most("examples", examples, (people + noise) * each + noise)?;
        check_at_most(
            "the people who gave them",
            people,
            examples * bounds.weight_max + 2.0 * noise,
        )?;
        check_at_most("loss", -loss, 0.0)?;
        // The number of examples already includes the weights of the domains.
        let examples = examples + noise;
        let noise_length = bounds.deviation * (self.targets.value_count().sqrt() + DEVIATIONS_MAX);
        let most = |each: f64| each * examples + noise_length;
        let [targets, history] = bounds.contributions_max;
        check_at_most("the sum over targets", self.targets.frobenius_norm(), most(targets))?;
        check_at_most("the sum over history", self.history.frobenius_norm(), most(history))?;
        Ok(counts)
    }
}

/// Refuses a value above `most`, with a tolerance for rounding.
fn check_at_most(what: &'static str, found: f64, most: f64) -> Result<(), LearningError> {
    if found <= most * (1.0 + 1e-3) + 1e-3 {
        Ok(())
    } else {
        Err(LearningError::BoundExceeded { what, found, most })
    }
}
