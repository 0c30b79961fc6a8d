//! The score of an item: the vectors of a circle, plus the item neighbors of the home domain.
//!
//! A cluster scores the candidates that the index and the neighbor lists bring. An evaluation scores every item. Both
//! use these weights, [`SimilarityScorer`](super::SimilarityScorer) and
//! [`NeighborScores`](super::NeighborScores). So an evaluation measures what users get.

pub(crate) mod catalog;
pub(crate) mod model;
pub(crate) mod similarity;

/// The largest weight allowed.
const WEIGHT_MAX: f32 = 100.0;
/// Number of items whose nearest history item is looked up. A source brings no more than this to a node for one
/// slate.
const RESCORED_ITEMS_MAX: usize = 200;

/// Weights of the score components. The best item of a list scores 1, and that of the vectors about as much.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ScoreWeights {
    /// Weight of the learned vectors, both parts together.
    pub embedding: f32,
    /// Weight of the vectors' spectral part. The contrastive part counts 1.
    pub spectral: f32,
    /// Weight of the item neighbors.
    pub co_occurrence: f32,
    /// Weight of the graph filter.
    pub filter: f32,
    /// Weight of the text neighbors.
    pub texts: f32,
}

impl ScoreWeights {
    /// The weights of a model that had no weight search ([`super::WeightGrid`]).
    pub const DEFAULT: Self =
        Self { embedding: 1.0, spectral: 0.5, co_occurrence: 0.08, filter: 0.04, texts: 0.06 };

    /// Creates weights in the order of [`ScoreWeights::to_array`].
    #[must_use]
    pub fn from_array([embedding, spectral, co_occurrence, filter, texts]: [f32; 5]) -> Self {
        Self { embedding, spectral, co_occurrence, filter, texts }
    }

    /// Returns the weights in the order of the fields.
    #[must_use]
    pub fn to_array(self) -> [f32; 5] {
        [self.embedding, self.spectral, self.co_occurrence, self.filter, self.texts]
    }

    /// The weight of both lists that are counted from users.
    #[must_use]
    pub fn taken_together(&self) -> f32 {
        self.co_occurrence + self.filter
    }

    /// Returns whether every weight is from 0 to 100.
    #[must_use]
    pub fn is_usable(&self) -> bool {
        self.to_array().iter().all(|weight| (0.0..=WEIGHT_MAX).contains(weight))
    }
}

impl Default for ScoreWeights {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// Returns the `most` items with the highest scores, best first. Of two equal ones, the lower number wins.
pub(crate) fn select_best(mut scored: Vec<(u32, f32)>, most: usize) -> Vec<(u32, f32)> {
    if scored.len() > most {
        scored.select_nth_unstable_by(most, compare_scored);
        scored.truncate(most);
    }
    scored.sort_unstable_by(compare_scored);
    scored
}

/// Returns the `most` best items of a whole catalog that may be shown, best first.
pub fn top_items(scores: &[f32], most: usize, shown: impl Fn(u32) -> bool) -> Vec<(u32, f32)> {
    select_shown((0..).zip(scores.iter().copied()), most, shown)
}

/// Returns the `most` best items that may be shown, best first. It asks `shown` about few of them.
pub(crate) fn select_shown(
    scores: impl Iterator<Item = (u32, f32)>,
    most: usize,
    shown: impl Fn(u32) -> bool,
) -> Vec<(u32, f32)> {
    let (mut best, mut least) = (Vec::new(), f32::NEG_INFINITY);
    for (item, score) in scores {
        if score > least && shown(item) {
            best.push((item, score));
            // From here on, nearly all items fail the first comparison.
            if best.len() / 2 > most {
                let (_, &mut (_, next), _) = best.select_nth_unstable_by(most, compare_scored);
                best.truncate(most);
                least = next;
            }
        }
    }
    select_best(best, most)
}

fn compare_scored(a: &(u32, f32), b: &(u32, f32)) -> std::cmp::Ordering {
    b.1.total_cmp(&a.1).then(a.0.cmp(&b.0))
}
