//! Ranking: sources bring candidates, filters drop some, a scorer weighs the rest, and the best make up the slate.
//!
//! Each stage is a small trait without side effects. The slate keeps the minimums that the packs ask for. A source
//! declares the signals that it reads, and [`rank_items`] asks it only if all of them are granted. So no source reads
//! data that the law or the user's choices forbid.

mod attributes;
mod blend;
mod blend_priors;
mod blend_search;
mod calibration;
mod candidate;
mod category_paths;
mod constraints;
mod exploration;
mod exploration_weights;
mod filter;
mod grouping;
mod item;
mod language;
mod objectives;
mod pins;
mod pipeline;
mod scorer;
mod selection;
mod similarity;
mod slate;
mod source;
#[cfg(test)]
mod tests;

pub use attributes::{AttributeCondition, AttributeFilter, AttributeRef, AttributeValue};
pub use blend::{Blend, BlendPart, Blends, Occasion, RelevanceScale, RelevanceScales};
pub use blend_search::{BlendTrial, PartScores};
pub use calibration::{CategoryDistribution, calibration_divergence};
pub use candidate::{Candidate, CandidateTable, ScoreCell, SourceScore};
pub use category_paths::{CATEGORY_PATHS, LEVEL_SEPARATOR, expand_categories, spell_category};
pub(crate) use constraints::has_origin;
pub use constraints::{SlateConstraints, UnmetConstraint, intra_list_diversity};
pub use exploration::{ExplorationCandidate, ExplorationDraw, ExplorationOptions};
pub use exploration_weights::{ItemTrial, weigh_item_trials};
pub use filter::{
    CandidateFilter, ExcludedItemsFilter, ExpiryFilter, ItemSet, JurisdictionFilter, MinAgeFilter,
    UnavailableFilter,
};
pub use grouping::ItemGrouping;
pub use item::{Episode, ItemIndex, ItemLookup, ItemMetadata};
pub use language::{is_in_language_range, tag_to_language, tag_to_language_key};
pub use objectives::{ObjectiveContext, SlateObjectives};
pub use pins::PinnedItem;
pub use pipeline::{
    RankingRequest, RankingResult, ScoredItem, collect_scores, rank_grouped_items, rank_items,
};
pub use scorer::{CandidateScorer, LinearScorer, RankingParameter};
pub use slate::{Slate, compose_slate};
pub use source::{CandidateSource, ITEMS_PER_SEARCH_MAX, ItemFilter, SourceError};
