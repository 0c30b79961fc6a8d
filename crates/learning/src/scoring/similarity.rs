//! Similarity of items to a user's history, by the learned vectors.
//!
//! An item is compared with the whole history and with the nearest recent item. A user of several tastes is near the
//! middle of none.

use std::borrow::Cow;

use bailiwick_core::math::{dot, normalize_vector};
use bailiwick_core::simd::{SimdKernel, dispatch};

use crate::EmbeddingModel;

/// Weight of the nearest history item. The whole history counts 1. docs/design/learning.md gives the reason.
const NEAREST_WEIGHT: f32 = 0.3;
/// Turns the sum of both similarities into a score of at most 1.
pub(super) const SCORE_FACTOR: f32 = 1.0 / (1.0 + NEAREST_WEIGHT);
/// Number of newest history items that are searched for the nearest.
const RECENT_ITEMS_MAX: usize = 50;

/// Scores items for one user, by the user's vector in a model.
#[derive(Clone)]
pub struct SimilarityScorer<'a> {
    model: &'a EmbeddingModel,
    pooled: Cow<'a, PooledHistory>,
}

/// The vectors of one user's history in a model.
#[derive(Clone)]
pub struct PooledHistory {
    /// The user's unit vector.
    query_vector: Vec<f32>,
    /// The divisor of the pooled sum.
    length: f32,
    recent_items: RecentItems,
}

impl PooledHistory {
    /// Returns the bytes on the heap.
    pub fn count_bytes(&self) -> usize {
        let RecentItems { items, directions } = &self.recent_items;
        size_of::<f32>() * (self.query_vector.capacity() + items.capacity() + directions.capacity())
    }
}

/// Unit vectors of the newest history items, one after the other.
#[derive(Clone)]
struct RecentItems {
    items: Vec<u32>,
    directions: Vec<f32>,
}

impl<'a> SimilarityScorer<'a> {
    /// Pools a weighted history, newest first. `None` if the model knows none of the items, or if they cancel out.
    pub fn from_history(
        model: &'a EmbeddingModel,
        taken: impl IntoIterator<Item = (u32, f32)> + Clone,
    ) -> Option<Self> {
        let (query_vector, length) = model.pool_history_with_length(taken.clone())?;
        let recent_items = RecentItems::from_history(model, taken);
        let pooled = Cow::Owned(PooledHistory { query_vector, length, recent_items });
        Some(Self { model, pooled })
    }

    /// Returns the user's vectors, to keep them.
    pub fn into_pooled(self) -> PooledHistory {
        self.pooled.into_owned()
    }

    /// Creates a scorer from vectors that were pooled in this model.
    pub fn from_pooled(model: &'a EmbeddingModel, pooled: &'a PooledHistory) -> Self {
        Self { model, pooled: Cow::Borrowed(pooled) }
    }

    /// The user's vector. Its inner product with a target vector is the similarity to the whole history.
    pub fn query_vector(&self) -> &[f32] {
        &self.pooled.query_vector
    }

    fn target_vector(&self, item: u32) -> &'a [f32] {
        self.model.target_vectors().row(item as usize).unwrap_or_default()
    }

    /// The cosine of an item with the whole history. Unknown items and items that point away get 0.
    pub fn pooled_similarity(&self, item: u32) -> f32 {
        dot(self.target_vector(item), self.query_vector()).max(0.0)
    }

    /// The score of an item, from 0 to 1. It joins the similarities to the whole history and to the nearest recent item.
    pub fn score(&self, item: u32) -> f32 {
        let nearest = self.pooled.recent_items.find_nearest(self.target_vector(item));
        let nearest = nearest.map_or(0.0, |(_, cosine)| cosine);
        (self.pooled_similarity(item) + NEAREST_WEIGHT * nearest) * SCORE_FACTOR
    }

    /// The item of a weighted history that adds most to an item's score. `None` if no item adds to it.
    pub fn explanation_item(
        &self,
        item: u32,
        taken: impl IntoIterator<Item = (u32, f32)>,
    ) -> Option<u32> {
        let target = self.model.embedding(item)?;
        let nearest = self.pooled.recent_items.find_nearest(target);
        let alone =
            |other| nearest.filter(|(by, _)| *by == other).map_or(0.0, |(_, cosine)| cosine);
        let share = |(other, weight): (u32, f32)| {
            let vector = self.model.history_vectors().row(other as usize)?;
            let together = weight * dot(vector, target) / self.pooled.length;
            Some((other, together + NEAREST_WEIGHT * alone(other)))
                .filter(|(_, share)| *share > 0.0)
        };
        let shares = taken.into_iter().filter_map(share);
        shares.max_by(|a, b| a.1.total_cmp(&b.1).then(b.0.cmp(&a.0))).map(|(other, _)| other)
    }
}

impl RecentItems {
    /// Takes the newest items that the user liked. Disliked items must not raise the score of similar ones.
    fn from_history(model: &EmbeddingModel, taken: impl IntoIterator<Item = (u32, f32)>) -> Self {
        let mut recent = Self { items: Vec::new(), directions: Vec::new() };
        let liked =
            taken.into_iter().filter(|(item, weight)| *weight > 0.0 && model.has_embedding(*item));
        for (item, _) in liked.take(RECENT_ITEMS_MAX) {
            let mut direction = model.history_vectors().index_row(item as usize).to_vec();
            normalize_vector(&mut direction);
            recent.items.push(item);
            recent.directions.append(&mut direction);
        }
        recent
    }

    /// Finds the recent item nearest to a target vector, and its cosine of at most 1. The newer of two equal items
    /// wins. `None` if all point away.
    fn find_nearest(&self, target: &[f32]) -> Option<(u32, f32)> {
        let (at, cosine) = dispatch(NearestCosineKernel { directions: &self.directions, target })?;
        Some((*self.items.get(at)?, cosine.min(1.0))).filter(|(_, cosine)| *cosine > 0.0)
    }
}

/// Finds the largest cosine and its position.
struct NearestCosineKernel<'a> {
    directions: &'a [f32],
    target: &'a [f32],
}

impl SimdKernel for NearestCosineKernel<'_> {
    type Output = Option<(usize, f32)>;

    #[inline(always)]
    fn run(self) -> Self::Output {
        let rows = self.directions.chunks_exact(self.target.len().max(1));
        let cosines = rows.map(|row| dot(row, self.target)).enumerate();
        cosines.fold(None, |best: Self::Output, next| match best {
            Some(best) if best.1 >= next.1 => Some(best),
            _ => Some(next),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Matrix;

    /// Two tastes at right angles, with two items each. Target and history vectors are equal.
    fn model() -> EmbeddingModel {
        let mut values = vec![0.0; 4 * 8];
        for (row, value) in [(0, 0), (1, 0), (2, 1), (3, 1)] {
            values[row * 8 + value] = 2.0;
        }
        values[8 + 2] = 0.5;
        let block = Matrix::new(4, 8, values).unwrap();
        EmbeddingModel::new(block.clone(), block).unwrap()
    }

    #[test]
    fn one_item_is_as_near_as_its_cosine() {
        let model = model();
        let scorer = SimilarityScorer::from_history(&model, [(0, 1.0)]).unwrap();
        let score = scorer.score(1);
        let pooled = scorer.pooled_similarity(1);
        assert!((score - pooled).abs() < 1e-6 && (0.9..1.0).contains(&score), "{score}");
        assert_eq!(scorer.score(2), 0.0);
        assert_eq!(scorer.score(9), 0.0, "not known");
    }

    /// A user with much of one taste and one item of another gets both tastes, each with its own explanation.
    #[test]
    fn a_second_taste_is_not_drowned() {
        let model = model();
        let taken = [(2, 0.2), (0, 1.0)];
        let scorer = SimilarityScorer::from_history(&model, taken).unwrap();
        let other = scorer.score(3);
        assert!(other > SCORE_FACTOR * scorer.pooled_similarity(3) + 0.2, "{other}");
        assert!(scorer.score(1) > other && scorer.score(1) <= 1.0);
        assert_eq!(scorer.explanation_item(3, taken), Some(2));
        assert_eq!(scorer.explanation_item(1, taken), Some(0));
    }

    /// A disliked item does not raise the score of similar items.
    #[test]
    fn dislikes_are_nobody_s_neighbour() {
        let model = model();
        let scorer = SimilarityScorer::from_history(&model, [(2, -1.0), (0, 1.0)]).unwrap();
        assert_eq!(scorer.score(3), 0.0);
    }
}
