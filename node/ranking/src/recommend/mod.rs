//! Ranks the catalog for one request, after the policy has decided which signals it may use.
//!
//! This module assembles the sources, filters and scorer that the requested row needs. The pipeline in
//! [`bailiwick_core::ranking`] then runs them.

mod backing;
mod blend_learning;
mod evidence;
mod explain;
mod exploration;
mod fatigue;
mod filters;
mod groups;
mod history;
mod kept;
mod language_preference;
mod notices;
mod page;
mod plan;
mod playback;
mod popular;
mod popularity_cache;
mod quality;
mod reasons;
mod row;
mod scorer;
mod seeded;
mod seeds;
mod shared;
mod source_table;
mod sources;

pub use blend_learning::{
    BlendTrainingData, HeldBackOrder, OrderTrainingData, choose_order_priors,
};
pub use explain::{
    HistoryDisclosure, explored_to_proto, has_shop_choice, items_to_proto, main_parameters,
    unmet_constraints_to_proto,
};
pub use exploration::ItemTrials;
pub use history::{InterestProfile, PastInteraction, UserHistory};
pub use kept::{CachedHistory, CachedValue};
pub use notices::{build_notices, check_against_catalog};
pub use page::ShownItems;
pub use popular::PopularItems;
pub use popularity_cache::{PopularityCache, PopularityCount};
pub use quality::QualityTest;
pub use row::{row_exploration, row_kind, row_objectives};

use std::sync::Arc;

use bailiwick_base::injected_bug;
use bailiwick_core::ids::{ItemId, Jurisdiction, UnixMillis};
use bailiwick_core::policy::{
    AlgorithmVariant, Decision, PrivacyThresholds, Ratio, Signal, SignalSet,
};
use bailiwick_core::ranking::{
    CategoryDistribution, ExplorationOptions, ItemGrouping, ItemIndex, ObjectiveContext, Occasion,
    RankingParameter, RankingRequest, RankingResult, SlateConstraints, SlateObjectives,
    rank_grouped_items,
};
use bailiwick_core::report::CreatorDebts;
use bailiwick_core::rng::CounterRng;
use bailiwick_proto::validate::{RecommendQuery, RowKind};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::block_in_place;

use crate::catalog::CatalogView;
use evidence::{Evidence, is_from_elsewhere};
use exploration::build_exploration;
use filters::{HiddenItems, build_filters};
use groups::{GroupRule, ItemGroups};
use language_preference::LanguagePreference;
use plan::RankingPlan;
use playback::Playback;
use row::RequestedRow;
use sources::{FollowedSource, prefer_languages};

/// The catalog size from which a ranking can take long enough to delay Raft's heartbeats.
const LONG_RANKING_ITEMS_MIN: usize = 50_000;

/// How often earlier results have shown items and creators. Counts below the privacy threshold are
/// left out.
#[derive(Clone, Copy, Default)]
pub struct ReleasedExposure<'a> {
    /// The impressions and clicks of explored items.
    pub item_trials: Option<&'a ItemTrials>,
    /// The exposure that the requested row owes to creators.
    pub creator_debts: Option<&'a Arc<CreatorDebts>>,
}

/// The input of one ranking.
pub struct RecommendationInput<'a> {
    /// The decision that grants the signals.
    pub decision: &'a Decision,
    /// The privacy thresholds: the stricter of the decision's and this domain's.
    pub thresholds: PrivacyThresholds,
    /// The validated request.
    pub query: &'a RecommendQuery,
    /// The time of the request. All steps use the same time.
    pub now: UnixMillis,
    /// The user's location.
    pub location: &'a Jurisdiction,
    /// Other places where the user may be. The items that are barred there are left out too.
    pub other_locations: &'a [Jurisdiction],
    /// The youngest age that the user can have, in years.
    pub age_min: u8,
    /// The user's history. It is empty if nothing may be read.
    pub history: &'a CachedHistory,
    /// Whether the response may name items of the user's history.
    pub disclosure: HistoryDisclosure,
    /// The items of earlier pages.
    pub shown: &'a ShownItems,
    /// The popular items of this domain that pass the privacy threshold, best first.
    pub popular: &'a PopularItems,
    /// The exposure counts of this domain that pass the privacy threshold.
    pub exposure: ReleasedExposure<'a>,
    /// The node's objectives besides relevance. A row may have its own.
    pub objectives: SlateObjectives,
    /// The largest share of the slate that exploration may fill.
    pub exploration_share_max: Ratio,
    /// The random numbers for exploration.
    pub rng: CounterRng,
}

impl RecommendationInput<'_> {
    /// Returns whether the user's interest in an item may shape the slate. For a sensitive item, that
    /// needs [`Signal::Sensitive`].
    fn can_use_item(&self, catalog: &CatalogView<'_>, index: ItemIndex) -> bool {
        self.decision.granted_signals.contains(Signal::Sensitive) || !catalog.is_sensitive(index)
    }

    fn can_use_context(&self) -> bool {
        self.decision.variant.required_signals().contains(Signal::Context)
    }

    /// Returns the indices of those of `items` that exist and may shape the slate.
    fn usable_items(&self, catalog: &CatalogView<'_>, items: &[ItemId]) -> Vec<ItemIndex> {
        let mut indices = ids_to_indices(catalog, items);
        indices.retain(|index| self.can_use_item(catalog, *index));
        indices
    }
}

/// Ranks the current items of the catalog for one request.
pub fn recommend_items(
    input: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
) -> RankingResult {
    if input.decision.variant == AlgorithmVariant::Silent {
        return RankingResult::default();
    }

    shared::find_shared_slate(input, catalog, &|input| rank_catalog(input, catalog))
        .unwrap_or_else(|| rank_catalog(input, catalog))
}

/// Ranks the catalog without looking for a shared slate.
fn rank_catalog(input: &RecommendationInput<'_>, catalog: &CatalogView<'_>) -> RankingResult {
    run_ranking(catalog.len(), || {
        let evidence = Evidence::from_served(catalog, input.thresholds);
        rank_row(input, RequestedRow::resolve(input, catalog), evidence)
    })
}

/// Runs a ranking. In a large catalog, the calling thread first hands its other tasks to another thread. Raft's
/// heartbeats are among them, and a late heartbeat would cost this node the leadership of its groups.
fn run_ranking<T>(catalog_len: usize, ranking: impl FnOnce() -> T) -> T {
    if catalog_len >= LONG_RANKING_ITEMS_MIN
        && let Ok(runtime) = Handle::try_current()
        && runtime.runtime_flavor() == RuntimeFlavor::MultiThread
    {
        block_in_place(ranking)
    } else {
        ranking()
    }
}

/// Assembles the sources, filters and scorer for one row of recommendations, and ranks the items with them.
fn rank_row(
    input: &RecommendationInput<'_>,
    row: RequestedRow<'_>,
    evidence: Evidence<'_>,
) -> RankingResult {
    let catalog = evidence.catalog;

    // The response names the variant, so the ranking uses only the variant's signals, even if more are granted.
    let signals = input.decision.variant.required_signals();
    let plan = RankingPlan::from_request(input, &row, &evidence, signals);
    if plan.passing.as_ref().is_some_and(|passing| passing.count() == 0) {
        return RankingResult::default();
    }
    let mut ranking_request = build_ranking_request(input, &row, &plan, signals);

    let learned_blends = evidence.lists.map(|lists| lists.blends()).unwrap_or_default();
    let blends = row.choose_blends(&plan, learned_blends);
    let scorer = plan.build_scorer(&blends).for_request(input, &row);

    let needs_playback = row.kind == RowKind::Continue || !catalog.series().is_empty();
    let playback =
        needs_playback.then(|| Playback::new(input, row.kind, catalog, plan.passing.clone()));
    let languages = LanguagePreference::from_request(input, &row, &plan);
    let mut sources = plan.build_sources(input, &blends, playback.as_ref());
    if let Some(languages) = &languages {
        sources = prefer_languages(sources, catalog, languages);
    }

    let hidden = HiddenItems::from_request(input, &row, &evidence, playback.as_ref());
    let groups = GroupRule::from_request(input, catalog)
        .map(|rule| ItemGroups::new(input, rule, catalog, playback.as_ref(), hidden.indices()));
    let grouping = groups.as_ref().map(|groups| groups as &dyn ItemGrouping);
    let filters = build_filters(input, catalog, plan.passing.clone(), hidden);

    let followed = if row::is_led_by_follows(input, row.kind) {
        let follows = input.usable_items(catalog, &input.history.follows);
        FollowedSource::from_follows(catalog, &follows, &filters, ranking_request.limit)
    } else {
        None
    };
    let is_following_feed = followed.is_some();
    if let Some(followed) = followed {
        // The user has chosen this feed, so neither the operator nor exploration may reorder it.
        ranking_request.objectives = ObjectiveContext::default();
        ranking_request.exploration = ExplorationOptions::default();
        ranking_request.pins = Vec::new();
        sources.push(Box::new(followed));
    }

    let mut result =
        rank_grouped_items(&ranking_request, &sources, &filters, &scorer, catalog, grouping);
    if is_following_feed {
        FollowedSource::order_slate(&mut result.items);
    }

    add_unweighted_parameters(&mut result, catalog, languages.as_ref());
    hide_sensitive_seeds(&mut result, input, catalog);
    result
}

fn build_ranking_request(
    input: &RecommendationInput<'_>,
    row: &RequestedRow<'_>,
    plan: &RankingPlan<'_>,
    signals: SignalSet,
) -> RankingRequest {
    let catalog = plan.evidence.catalog;

    let objectives = row.definition.objectives.unwrap_or(input.objectives);
    let target_distribution = if objectives.has_calibration() {
        plan.preferred_categories()
    } else {
        CategoryDistribution::default()
    };
    let uses_location = objectives.has_nearness() && signals.contains(Signal::Context);
    let location = uses_location.then(|| input.location.clone());

    RankingRequest {
        granted_signals: signals,
        limit: usize::try_from(input.query.limit).unwrap_or(usize::MAX),
        constraints: slate_constraints(input.decision, plan),
        objectives: ObjectiveContext {
            objectives,
            target_distribution,
            now: input.now,
            location,
            creator_debts: input.exposure.creator_debts.cloned(),
        },
        exploration: if row.is_explorable(input) {
            build_exploration(input, catalog)
        } else {
            ExplorationOptions::default()
        },
        pins: row.active_pins(input, catalog),
    }
}

/// Adds the main parameters that shaped the slate without being a source: the guessed language, and counts from other
/// domains.
fn add_unweighted_parameters(
    result: &mut RankingResult,
    catalog: &CatalogView<'_>,
    languages: Option<&LanguagePreference>,
) {
    if result.main_parameters.is_empty() {
        return;
    }

    if let Some(languages) = languages
        && let Some(source) = languages.basis.parameter_name()
    {
        result.main_parameters.push(RankingParameter { source, weight: 0.0 });
    }

    let uses_other_domains = result.items.iter().any(|item| {
        item.contributions.iter().any(|(score, _)| is_from_elsewhere(catalog, item.index, score))
    });
    if uses_other_domains {
        result.main_parameters.push(RankingParameter { source: "other_regions", weight: 0.0 });
    }
}

/// Removes sensitive items from the explanations. A sensitive item in view still retrieves similar ones, but no reason
/// may name it.
fn hide_sensitive_seeds(
    result: &mut RankingResult,
    input: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
) {
    for item in &mut result.items {
        for (score, _) in &mut item.contributions {
            if let Some(seed) = score.explanation_item
                && !input.can_use_item(catalog, seed)
            {
                score.explanation_item = None;
            }
        }
    }
}

fn slate_constraints(decision: &Decision, plan: &RankingPlan<'_>) -> SlateConstraints {
    if injected_bug!(ForgetFloors) {
        return SlateConstraints::default();
    }

    // Alternatives to an item are alike on purpose, so they need no diversity. Without an item in view, `similar` is a
    // feed like any other.
    let shows_alternatives =
        plan.row_kind == RowKind::Similar && plan.occasion() == Occasion::InView;
    SlateConstraints {
        diversity: if shows_alternatives { 0.0 } else { decision.diversity_floor() },
        origin_quotas: decision.local_share().to_canonical(),
    }
}

/// Returns the indices of the items that the catalog has, and skips unknown ids.
fn ids_to_indices<'a>(
    catalog: &CatalogView<'_>,
    items: impl IntoIterator<Item = &'a ItemId>,
) -> Vec<ItemIndex> {
    items.into_iter().filter_map(|item| catalog.find_index(item)).collect()
}

#[cfg(test)]
mod tests;
