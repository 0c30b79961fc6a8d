//! The holdout: items that training leaves out, so that each domain can test the vectors on them.

use bailiwick_core::rng::CounterRng;

use crate::{
    CatalogScorer, DomainUpdate, EmbeddingModel, InteractionMatrix, RankingQuality, ScoreWeights,
    UserItems,
};

/// Selects users and their held-out items by random draws. A user has the same holdout in every domain.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct HoldoutSplit {
    /// Seed of the draws.
    pub seed: u64,
    /// Fraction of users with a holdout, 0 to 1.
    pub user_fraction: f64,
    /// Fraction of their items that is held out, 0 to 1.
    pub item_fraction: f64,
}

/// Position of the draw that selects a user. No item has this position.
const USER_DRAW: u64 = u64::MAX;

impl HoldoutSplit {
    /// Returns whether both fractions are from 0 to 1.
    pub fn is_usable(&self) -> bool {
        [self.user_fraction, self.item_fraction].iter().all(|part| (0.0..=1.0).contains(part))
    }

    /// Splits a user's items, ascending, into training items and held-out items. At least one item is for training,
    /// if the user has any.
    pub(crate) fn split_items(&self, tag: u64, taken: &[u32]) -> (Vec<u32>, Vec<u32>) {
        let draws = CounterRng::new(self.seed).derive_stream(tag);
        if !draws.bernoulli(USER_DRAW, self.user_fraction) {
            return (taken.to_vec(), Vec::new());
        }
        let held = |item: &u32| draws.bernoulli((*item).into(), self.item_fraction);
        let (held, kept): (Vec<u32>, Vec<u32>) = taken.iter().copied().partition(held);
        if kept.is_empty() { (held, kept) } else { (kept, held) }
    }

    /// Returns the same users at the same positions, without their held-out items.
    pub(crate) fn training_part(&self, people: &InteractionMatrix) -> InteractionMatrix {
        people.filter_items(|tag, taken| self.split_items(tag, taken).0)
    }

    /// Returns the update of a test. Each of these users with a holdout is one example.
    pub(crate) fn test_model(
        &self,
        model: &EmbeddingModel,
        people: &InteractionMatrix,
        user_indices: impl Iterator<Item = usize>,
    ) -> DomainUpdate {
        let splits = user_indices.map(|user| self.split_items(people.tag(user), people.row(user)));
        let splits: Vec<_> = splits.filter(|(_, held)| !held.is_empty()).collect();
        let scorer = CatalogScorer::new(model, ScoreWeights::DEFAULT);
        let mut update = DomainUpdate::zeros(0, 1);
        for batch in splits.chunks(CatalogScorer::BATCH_USERS) {
            let users =
                batch.iter().map(|(taken, _)| UserItems { taken, seen: taken, neighbors: None });
            for ((_, held), scores) in
                batch.iter().zip(scorer.score_users(&users.collect::<Vec<_>>()))
            {
                let held: Vec<_> = held.iter().copied().map(Some).collect();
                let ndcg = RankingQuality::from_scores(&scores, &held).ndcg as f32;
                update.add_counts(1, 1, (1.0 - ndcg).max(0.0));
            }
        }
        update
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_held_back_is_not_learned_from_and_somebody_is_left_whole() {
        let mut people = InteractionMatrix::new(50);
        for person in 0..200_u32 {
            let taken: Vec<u32> = (0..10).map(|at| (person + at * 3) % 50).collect();
            people.push(&taken, 100).unwrap();
        }
        let holdout = HoldoutSplit { seed: 3, user_fraction: 0.5, item_fraction: 0.2 };
        let rest = holdout.training_part(&people);
        let mut touched = 0;
        let mut pairs = 0;
        for (person, (tag, taken)) in people.tagged_rows().enumerate() {
            let (kept, held) = holdout.split_items(tag, taken);
            assert_eq!(rest.row(person), kept);
            assert!(!kept.is_empty() && kept.len() + held.len() == 10);
            assert!(held.iter().all(|item| !kept.contains(item) && taken.contains(item)));
            touched += usize::from(!held.is_empty());
            pairs += held.len();
        }
        assert!((70..110).contains(&touched), "{touched}");
        assert!((150..250).contains(&pairs), "{pairs}");
        let mut one = InteractionMatrix::new(50);
        one.push(&[7], 1).unwrap();
        let all = HoldoutSplit { seed: 3, user_fraction: 1.0, item_fraction: 1.0 };
        assert_eq!(all.training_part(&one).row(0), [7]);
    }
}
