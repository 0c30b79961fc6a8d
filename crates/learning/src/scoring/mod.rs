//! The score of an item: the vectors of a circle, plus the item neighbors of the home domain.
//!
//! A cluster scores the candidates that the index and the neighbor lists bring. An evaluation scores every item. Both
//! use [`SimilarityScorer`](super::SimilarityScorer) and
//! [`NeighborScores`](super::NeighborScores). So an evaluation measures what users get.

pub(crate) mod catalog;
pub(crate) mod model;
pub(crate) mod similarity;

/// Number of items whose nearest history item is looked up. A source brings no more than this to a node for one
/// slate.
const RESCORED_ITEMS_MAX: usize = 200;
