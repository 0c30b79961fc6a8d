//! The number of users and interactions of all domains. It is summed before the first round.

use crate::{DomainUpdate, FixedPointMatrix, InteractionMatrix, LearningError, NoiseMultiplier};

/// Number of users, and of pairs of a user and an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PopulationStats {
    /// Users with at least two items.
    pub people: u64,
    /// Pairs of these users.
    pub pairs: u64,
}

impl PopulationStats {
    /// Counts the users of one domain.
    pub fn from_interactions(people: &InteractionMatrix) -> Self {
        let rows = people.rows().filter(|taken| taken.len() > 1);
        let add = |sum: Self, taken: &[u32]| Self {
            people: sum.people + 1,
            pairs: sum.pairs.saturating_add(taken.len() as u64),
        };
        rows.fold(Self { people: 0, pairs: 0 }, add)
    }

    /// Converts to an update, which can be masked and summed like that of a round. It has no items, only counts.
    ///
    /// # Errors
    /// This never fails, since the shapes always fit.
    pub fn to_update(self) -> Result<DomainUpdate, LearningError> {
        let mut counts = FixedPointMatrix::zeros(1, 3);
        let whole = |count: u64| usize::try_from(count).unwrap_or(usize::MAX);
        counts.add_integer(0, whole(self.pairs));
        counts.add_integer(1, whole(self.people));
        DomainUpdate::new(FixedPointMatrix::zeros(0, 1), FixedPointMatrix::zeros(0, 1), counts)
    }

    /// The same as [`PopulationStats::to_update`], with noise. No user may have more than `most` pairs.
    ///
    /// # Errors
    /// This never fails, since the shapes always fit.
    pub fn to_noisy_update(
        self,
        noise: NoiseMultiplier,
        most: usize,
        normal: &mut dyn FnMut() -> f64,
    ) -> Result<DomainUpdate, LearningError> {
        // With pairs counted in units of `most`, one user changes each number by at most 1.
        let deviation = noise.standard_deviation(std::f64::consts::SQRT_2);
        let noisy = |count: u64, unit: f64, draw: f64| {
            (count as f64 + draw * deviation * unit).max(0.0) as u64
        };
        let people = noisy(self.people, 1.0, normal());
        Self { people, pairs: noisy(self.pairs, most as f64, normal()) }.to_update()
    }

    /// Reads the population from a sum of such updates.
    pub fn from_update(total: &DomainUpdate) -> Self {
        let [_, _, counts] = total.matrices();
        let whole = |at: usize| counts.integer_part(at).unwrap_or_default();
        Self { people: whole(1), pairs: whole(0) }
    }

    /// Adds two populations.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            people: self.people.saturating_add(other.people),
            pairs: self.pairs.saturating_add(other.pairs),
        }
    }
}
