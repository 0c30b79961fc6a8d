//! Scores every item of a catalog, for evaluations and for the review of a model.

use std::collections::BTreeSet;

use super::RESCORED_ITEMS_MAX;
use super::similarity::SCORE_FACTOR;
use crate::math::products::RowProducts;
use crate::math::select::top_items;
use crate::{EmbeddingModel, ItemNeighbors, NeighborScores, SimilarityScorer, TextIndex};

/// The weights of a score that ignores the sequence of a history. The best item of the lists or the texts scores 1.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ScoreWeights {
    /// Weight of the learned vectors.
    pub embedding: f32,
    /// Weight of the items that the same users take.
    pub together: f32,
    /// Weight of the shared texts.
    pub texts: f32,
}

impl ScoreWeights {
    /// The weights by which models are reviewed and evaluated. A domain learns its own for its lists.
    pub const DEFAULT: Self = Self { embedding: 1.0, together: 0.25, texts: 0.15 };
}

/// The items of one user.
#[derive(Clone, Copy)]
pub struct UserItems<'a> {
    /// The history that scores rest on, newest last.
    pub taken: &'a [u32],
    /// The items that must not be shown.
    pub seen: &'a [u32],
    /// The lists of the user's home domain, and the items' texts. Without them only the vectors count.
    pub neighbors: Option<(&'a ItemNeighbors, &'a TextIndex)>,
}

impl UserItems<'_> {
    fn newest_first(&self) -> impl Iterator<Item = (u32, f32)> + Clone {
        self.taken.iter().rev().map(|&item| (item, 1.0))
    }
}

/// Scores a whole catalog as a node scores its candidates. It holds a second copy of the target vectors.
pub struct CatalogScorer<'a> {
    model: &'a EmbeddingModel,
    weights: ScoreWeights,
    targets: RowProducts,
}

impl<'a> CatalogScorer<'a> {
    /// The number of users for which one pass over the target vectors pays.
    pub const BATCH_USERS: usize = 64;

    /// Creates the scorer of a model.
    pub fn new(model: &'a EmbeddingModel, weights: ScoreWeights) -> Self {
        Self { model, weights, targets: RowProducts::new(model.target_vectors()) }
    }

    /// Returns the scores of all items for one user.
    pub fn score_user(&self, user: UserItems<'_>) -> Vec<f32> {
        self.score_users(&[user]).pop().unwrap_or_default()
    }

    /// Returns the scores of all items for each user. Seen items get negative infinity. The nearest history item is
    /// looked up only where it can change the best items.
    pub fn score_users(&self, users: &[UserItems<'_>]) -> Vec<Vec<f32>> {
        let pool = |user: &UserItems<'_>| {
            if self.weights.embedding > 0.0 {
                SimilarityScorer::from_history(self.model, user.newest_first())
            } else {
                None
            }
        };
        let scorers: Vec<_> = users.iter().map(pool).collect();
        let queries = scorers.iter().flatten().flat_map(SimilarityScorer::query_vector);
        let products = self.targets.multiply(&queries.copied().collect::<Vec<_>>());
        let mut products = products.rows();
        let score = |(user, scorer): (&UserItems<'_>, &Option<SimilarityScorer<'_>>)| {
            self.add_parts(
                user,
                scorer.as_ref().and_then(|scorer| Some((scorer, products.next()?))),
            )
        };
        users.iter().zip(&scorers).map(score).collect()
    }

    /// Adds up the parts of one user's scores. `vectors` has the inner products of the user with all items.
    #[expect(clippy::indexing_slicing, reason = "`shown` accepts only items of the model")]
    fn add_parts(
        &self,
        user: &UserItems<'_>,
        vectors: Option<(&SimilarityScorer<'_>, &[f32])>,
    ) -> Vec<f32> {
        let mut is_hidden = vec![false; self.model.target_vectors().shape().0];
        for &item in user.seen {
            if let Some(hidden) = is_hidden.get_mut(item as usize) {
                *hidden = true;
            }
        }
        let shown = |item: u32| is_hidden.get(item as usize) == Some(&false);
        let lists = user.neighbors.map(|(lists, texts)| {
            let together = NeighborScores::from_history(lists, user.newest_first(), 0, shown);
            (together, texts.score_history(user.newest_first(), RESCORED_ITEMS_MAX, shown))
        });
        let mut scores = vec![0.0; is_hidden.len()];
        if let Some((scorer, products)) = vectors {
            let factor = self.weights.embedding * SCORE_FACTOR;
            for (s, product) in scores.iter_mut().zip(products) {
                *s = factor * product.max(0.0);
            }
            let listed = lists.iter().flat_map(|(together, texts)| {
                [&together.top_items(RESCORED_ITEMS_MAX, shown), texts.top_items()].concat()
            });
            let best = top_items(products, RESCORED_ITEMS_MAX, shown).into_iter().chain(listed);
            for item in best.map(|(item, _)| item).collect::<BTreeSet<u32>>() {
                scores[item as usize] = self.weights.embedding * scorer.score(item);
            }
        }
        if let Some((together, texts)) = &lists {
            for (item, value) in together.scores() {
                if let Some(s) = scores.get_mut(item as usize) {
                    *s += self.weights.together * value;
                }
            }
            for (item, score) in
                (0..).zip(&mut scores).take_while(|_| !texts.top_items().is_empty())
            {
                *score += self.weights.texts * texts.score(item);
            }
        }
        let hidden = scores.iter_mut().zip(&is_hidden).filter(|(_, hidden)| **hidden);
        for (score, _) in hidden {
            *score = f32::NEG_INFINITY;
        }
        scores
    }
}
