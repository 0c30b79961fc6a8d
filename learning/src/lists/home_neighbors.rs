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
    #[must_use]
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
        let parts = [(&self.together, weights.co_occurrence), (&self.filter, weights.filter)];
        let parts = parts.into_iter().filter(|(_, weight)| *weight > 0.0);
        let mut mix = NeighborScores::new(self.filter.item_count().max(self.together.item_count()));
        for (lists, weight) in parts {
            let part = NeighborScores::from_history(lists, taken.clone(), users_min, &shown);
            mix.add_scores(&part, weight / weights.taken_together());
        }
        mix
    }
}
