//! The lists that describe a user's taste. They are added up over the whole history.

use bailiwick_core::ranking::ScoreWeights;

use crate::{InteractionMatrix, ItemNeighbors, NeighborOptions, NeighborScores, build_neighbors};

/// The items that the same users of one domain take.
#[derive(Debug, Clone, Default)]
pub struct HomeNeighbors {
    /// The lists by the cosine of the items' users.
    pub together: ItemNeighbors,
    /// The lists by [`NeighborOptions::FILTER`].
    pub filter: ItemNeighbors,
}

impl HomeNeighbors {
    /// Builds the lists of these users. Computes for long.
    pub fn build(users: &InteractionMatrix) -> Self {
        let [together, filter] =
            build_neighbors(users, [NeighborOptions::default(), NeighborOptions::FILTER]);
        Self { together: together.reversed(), filter }
    }

    /// Scores items by both lists, each by its share of [`ScoreWeights::taken_together`].
    pub fn score_taken_together(
        &self,
        weights: ScoreWeights,
        taken: impl IntoIterator<Item = (u32, f32)> + Clone,
        users_min: u32,
        shown: impl Fn(u32) -> bool,
    ) -> NeighborScores {
        self.mix_sums(weights, &self.sum_lists(weights, taken, users_min), shown)
    }

    /// Returns the first step of [`Self::score_taken_together`], which no filter changes: the sums of each list that has
    /// a weight, with that weight.
    pub fn sum_lists(
        &self,
        weights: ScoreWeights,
        taken: impl IntoIterator<Item = (u32, f32)> + Clone,
        users_min: u32,
    ) -> Vec<(NeighborScores, f32)> {
        let parts = [(&self.together, weights.co_occurrence), (&self.filter, weights.filter)];
        let sum =
            |(lists, weight)| (NeighborScores::sum_lists(lists, taken.clone(), users_min), weight);
        parts.into_iter().filter(|(_, weight)| *weight > 0.0).map(sum).collect()
    }

    /// Returns its second step.
    pub fn mix_sums(
        &self,
        weights: ScoreWeights,
        parts: &[(NeighborScores, f32)],
        shown: impl Fn(u32) -> bool,
    ) -> NeighborScores {
        let mut mix = NeighborScores::new(self.filter.item_count().max(self.together.item_count()));
        for (sums, weight) in parts {
            mix.add_sums(sums, weight / weights.taken_together() / sums.find_unit(&shown));
        }
        mix
    }
}
