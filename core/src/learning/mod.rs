//! Federated learning: item vectors that a circle of domains learns together, while users' histories stay at home.
//!
//! In each round every domain computes a [`DomainUpdate`] from its own [`InteractionMatrix`]. [`TrainingRun`] sees
//! only the sum of these updates. Pooled data would give the same sum.
//!
//! The vectors have two parts. A contrastive loss trains the first one. The second is spectral: a linear autoencoder,
//! found by block power iteration. docs/learning-design.md describes both.

mod circle;
mod item_vectors;
mod lists;
mod math;
mod review;
mod scoring;
mod training;
mod update;

pub use circle::{
    CircleParseError, CirclePlan, CircleRefusal, CircleTerms, LearningCircle, LearningCircles,
    LearningLaw, PlannedNoise, WIDE_COST_MAX, describe_disclosure,
};
pub use item_vectors::learn_item_vectors;
pub use lists::history::{TimedHistory, count_test_items};
pub use lists::home_neighbors::HomeNeighbors;
pub use lists::neighbors::ItemNeighbors;
pub use lists::scores::NeighborScores;
pub use lists::texts::{ItemKinds, TextIndex, TextScores};
pub use lists::together::{NeighborOptions, build_neighbors};
pub use lists::trends::{DailyCount, EventTimeline, ItemTrend, ItemTrends};
pub use lists::{
    CountedItem, DomainLists, OrderCounts, OrderPair, RoughCounts, count_proven_users,
};
pub use math::fixed_point::FixedPointMatrix;
pub use math::matrix::Matrix;
pub use review::{
    GROUP_USERS_MIN, GroupComparison, HistorySplit, ProbeSampler, RankingQuality, TasteGroups,
    UserComparison, compare_by_group,
};
pub use scoring::catalog::{CatalogScorer, UserItems};
pub use scoring::model::{EmbeddingModel, SpectralScale, bf16_to_f32, f32_to_bf16};
pub use scoring::similarity::SimilarityScorer;
pub use scoring::{ScoreWeights, top_items};
pub use training::holdout::HoldoutSplit;
pub use training::options::TrainingOptions;
pub use training::round::{ContrastiveParams, ExampleGroup, RoundTask, TrainingRound};
pub use training::schedule::MULTI_TASK_ROUNDS_MIN;
pub use training::state::TrainingState;
pub use training::weight_search::{SpectralDecay, WeightGrid, WeightSearchResult};
pub use training::{TrainingRun, sum_updates, train_model};
pub use update::balance::DomainBalancing;
pub use update::interactions::InteractionMatrix;
pub use update::population::PopulationStats;
pub use update::privacy::{
    DELTA_RANGE, EPSILON_RANGE, NoiseMultiplier, PrivacyBudget, PrivacyCost,
};
pub use update::quantized::{QuantizationStep, QuantizedUpdate};
pub use update::support::ItemSupport;
pub use update::{DomainUpdate, UpdateBounds, UpdateCounts};

use crate::error_kind::ErrorKind;

/// The error of a training.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum LearningError {
    /// An interaction names an item outside the catalog.
    #[error("item {item} is not below the number of items, {items}")]
    ItemOutOfRange {
        /// Index of the item.
        item: u32,
        /// Number of items in the catalog.
        items: usize,
    },
    /// Two matrices have shapes that do not fit together.
    #[error("a part has the shape {found:?}, {expected:?} was expected (rows, columns)")]
    ShapeMismatch {
        /// The shape found.
        found: (usize, usize),
        /// The shape expected.
        expected: (usize, usize),
    },
    /// A matrix holds an infinite value or a NaN.
    #[error("a part has a value at row {row} that is not finite")]
    NotFinite {
        /// Row of the first such value.
        row: usize,
    },
    /// A sum overflowed its 32-bit words, or may have.
    #[error("a sum overflowed: repeat the round with larger quantization steps")]
    Overflow,
    /// No domain sent an update.
    #[error("no domain sent an update")]
    NoUpdates,
    /// Fewer users than the minimum contributed to a sum.
    #[error("{found} people contributed, at least {least} must")]
    TooFewContributors {
        /// Number of users who contributed.
        found: f64,
        /// The minimum.
        least: u32,
    },
    /// A sum is larger than honest updates of its users can make it.
    #[error("{what} is {found}, honest updates give at most {most}")]
    BoundExceeded {
        /// Name of the value that is too large.
        what: &'static str,
        /// The value found.
        found: f64,
        /// The largest value allowed.
        most: f64,
    },
    /// A training option is out of range.
    #[error("{field} is {value}, it must be above 0.000001 and below 10000")]
    InvalidOption {
        /// Name of the option.
        field: &'static str,
        /// Value of the option.
        value: f64,
    },
    /// The epsilon or delta of a privacy budget is out of range.
    #[error("{field} is {value}, it must be {least} to {most}")]
    InvalidBudget {
        /// `epsilon` or `delta`.
        field: &'static str,
        /// Value of the field.
        value: f64,
        /// The smallest value allowed.
        least: f64,
        /// The largest value allowed.
        most: f64,
    },
    /// This build can't resume a saved training with these options.
    #[error("this training can't be resumed: {why}")]
    IncompatibleState {
        /// The reason.
        why: &'static str,
    },
    /// A training option is 0, but must be at least 1.
    #[error("{field} is 0, it must be at least 1")]
    ZeroOption {
        /// Name of the option.
        field: &'static str,
    },
}

impl LearningError {
    /// The error class.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::ItemOutOfRange { .. }
            | Self::ZeroOption { .. }
            | Self::InvalidOption { .. }
            | Self::InvalidBudget { .. } => ErrorKind::Invalid,
            Self::ShapeMismatch { .. }
            | Self::NotFinite { .. }
            | Self::BoundExceeded { .. }
            | Self::IncompatibleState { .. } => ErrorKind::Refused,
            Self::Overflow => ErrorKind::Stale,
            Self::NoUpdates | Self::TooFewContributors { .. } => ErrorKind::Unavailable,
        }
    }
}

#[cfg(test)]
mod tests;
