//! Federated learning: item vectors that a circle of domains learns together, while users' histories stay at home.
//!
//! In each round every domain computes a [`DomainUpdate`] from its own [`InteractionMatrix`]. [`TrainingRun`] sees
//! only the sum of these updates. Pooled data would give the same sum.
//!
//! A contrastive loss trains the vectors. docs/design/learning.md describes it.
//!
//! | module | job |
//! |---|---|
//! | `training` | the coordinator's rounds: loss, Adam, the tests that end a run. `options` has the defaults |
//! | `update` | a domain's update for one round, with its noise and its floor |
//! | `circle` | the domains that may learn together |
//! | `lists` | what users take next and together, what sells, and what rises |
//! | `texts` | items that share words, a creator or a category; the row `similar`, and queries |
//! | `neighbors` | the storage of all such lists |
//! | `scoring` | an item's score from vectors and neighbors |
//! | `review` | the comparison of a new model with the served one |
//! | `math` | dense matrices, eigenvectors and fixed-point numbers |

mod circle;
mod error;
mod interactions;
mod item_numbering;
mod item_vectors;
mod lists;
mod math;
mod neighbors;
mod review;
mod scoring;
mod texts;
mod training;
mod update;

pub use circle::{
    CirclePlan, CircleRefusal, CircleTerms, LearningLaw, PlannedNoise, WIDE_COST_MAX,
    describe_disclosure,
};
pub use error::LearningError;
pub use interactions::InteractionMatrix;
pub use item_numbering::ItemNumbering;
pub use item_vectors::learn_item_vectors;
pub use lists::history::{TimedHistory, count_test_items};
pub use lists::together::build_taste_lists;
pub use lists::trends::{DailyCount, EventTimeline, ItemTrend, ItemTrends};
pub use lists::{
    CountedItem, CountryLanguages, DEFAULT_HALF_LIFE_DAYS, DomainLists, DomainOrders, DomainSales,
    ItemSales, LanguageReaders, OrderCounts, OrderPair, PartnerSums, PopularItem, PopularList,
    Purchase, ReceivedLists, RoughCounts, choose_half_life, count_proven_users, fade_purchase,
    split_orders, weigh_order_size,
};
pub use math::fixed_point::FixedPointMatrix;
pub use math::matrix::Matrix;
pub use math::select::{BestItems, top_items};
pub use neighbors::ItemNeighbors;
pub use neighbors::scores::NeighborScores;
pub use review::{
    GROUP_USERS_MIN, GroupComparison, HistorySplit, LanguageShares, ProbeSampler, RankingQuality,
    TasteGroups, UserComparison, compare_by_group,
};
pub use scoring::catalog::{CatalogScorer, ScoreWeights, UserItems};
pub use scoring::model::{EmbeddingModel, bf16_to_f32, f32_to_bf16};
pub use scoring::similarity::{PooledHistory, SimilarityScorer};
pub use texts::{
    AlternativeScores, ItemKinds, QueryScores, TextIndex, TextScores, TextSums, TitleLikeness,
    fold_text,
};
pub use training::holdout::HoldoutSplit;
pub use training::options::TrainingOptions;
pub use training::round::{ContrastiveParams, ExampleGroup, RoundTask, TrainingRound};
pub use training::state::TrainingState;
pub use training::{TrainingRun, sum_updates, train_model};
pub use update::balance::DomainBalancing;
pub use update::population::PopulationStats;
pub use update::privacy::{
    DELTA_RANGE, EPSILON_RANGE, NoiseMultiplier, PrivacyBudget, PrivacyCost,
};
pub use update::quantized::{QuantizationStep, QuantizedUpdate};
pub use update::support::ItemSupport;
pub use update::{DomainUpdate, UpdateBounds, UpdateCounts};

#[cfg(test)]
mod tests;
