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
mod quality;
mod reasons;
mod row;
mod scorer;
mod seeded;
mod seeds;
mod shared;
mod source_table;
mod sources;

pub use blend_learning::{BlendLesson, HeldBackOrder, OrderLesson, choose_order_priors};
pub use explain::{
    HistoryDisclosure, explored_to_proto, has_shop_choice, items_to_proto, main_parameters,
    unmet_constraints_to_proto,
};
pub use exploration::ItemTrials;
pub use history::{InterestProfile, PastInteraction, UserHistory};
pub use kept::{KeptHistory, KeptValue};
pub use notices::{check_against_catalog, list_notices};
pub use page::ShownItems;
pub use popular::{PopularItems, PopularityCache};
pub use quality::QualityTest;
pub use row::{find_exploration, find_objectives, find_row_kind};

use std::sync::Arc;

use bailiwick_base::injected_bug;
use bailiwick_core::ids::{ItemId, Jurisdiction, UnixMillis};
use bailiwick_core::policy::{AlgorithmVariant, CountFloors, Decision, Ratio, Signal, SignalSet};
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

/// The counts of what earlier results have shown, as far as the privacy threshold releases them.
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
    pub floors: CountFloors,
    /// The validated request.
    pub query: &'a RecommendQuery,
    /// The time of the request. All steps use the same time.
    pub now: UnixMillis,
    /// The user's location.
    pub location: &'a Jurisdiction,
    /// The youngest age that the user can have, in years.
    pub age_min: u8,
    /// The user's history. It is empty if nothing may be read.
    pub history: &'a KeptHistory,
    /// Whether the answer may show items of that history.
    pub disclosure: HistoryDisclosure,
    /// The items of earlier pages.
    pub shown: &'a ShownItems,
    /// The released popularity counts of this domain, best first.
    pub popular: &'a PopularItems,
    /// The released exposure counts of this domain.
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
    fn find_usable_items(&self, catalog: &CatalogView<'_>, items: &[ItemId]) -> Vec<ItemIndex> {
        let mut indices = ids_to_indices(catalog, items);
        indices.retain(|index| self.can_use_item(catalog, *index));
        indices
    }
}

/// Ranks the current items of the catalog for one request.
pub fn recommend_items(
    request: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
) -> RankingResult {
    if request.decision.variant == AlgorithmVariant::Silent {
        return RankingResult::default();
    }

    match shared::find_shared_slate(request, catalog, &|request| rank_catalog(request, catalog)) {
        Some(result) => result,
        None => rank_catalog(request, catalog),
    }
}

/// Ranks the catalog without looking for a shared slate.
fn rank_catalog(request: &RecommendationInput<'_>, catalog: &CatalogView<'_>) -> RankingResult {
    run_ranking(catalog.len(), || {
        let evidence = Evidence::from_served(catalog, request.floors);
        rank_row(request, RequestedRow::resolve(request, catalog), evidence)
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
    request: &RecommendationInput<'_>,
    row: RequestedRow<'_>,
    evidence: Evidence<'_>,
) -> RankingResult {
    let catalog = evidence.catalog;

    // The response names the variant, so the ranking uses only the variant's signals, even if more are granted.
    let signals = request.decision.variant.required_signals();
    let plan = RankingPlan::from_request(request, &row, &evidence, signals);
    if plan.passing.as_ref().is_some_and(|passing| passing.count() == 0) {
        return RankingResult::default();
    }
    let mut ranking_request = build_ranking_request(request, &row, &plan, signals);

    let learned_blends = evidence.lists.map(|lists| lists.blends()).unwrap_or_default();
    let blends = row.choose_blends(&plan, learned_blends);
    let scorer = plan.build_scorer(&blends).for_request(request, &row);

    let playback = if row.kind == RowKind::Continue || !catalog.series().is_empty() {
        Some(Playback::new(request, row.kind, catalog, plan.passing.clone()))
    } else {
        None
    };
    let languages = LanguagePreference::from_request(request, &row, &plan);
    let mut sources = plan.build_sources(request, &blends, playback.as_ref());
    if let Some(languages) = &languages {
        sources = prefer_languages(sources, catalog, languages);
    }

    let hidden = HiddenItems::from_request(request, &row, &evidence, playback.as_ref());
    let groups = GroupRule::from_request(request, catalog).map(|rule| {
        ItemGroups::new(request, rule, catalog, playback.as_ref(), hidden.list_indices())
    });
    let grouping = groups.as_ref().map(|groups| groups as &dyn ItemGrouping);
    let filters = build_filters(request, catalog, plan.passing.clone(), hidden);

    let followed = if row::is_led_by_follows(request, row.kind) {
        let follows = request.find_usable_items(catalog, &request.history.follows);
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
    hide_sensitive_seeds(&mut result, request, catalog);
    result
}

fn build_ranking_request(
    request: &RecommendationInput<'_>,
    row: &RequestedRow<'_>,
    plan: &RankingPlan<'_>,
    signals: SignalSet,
) -> RankingRequest {
    let catalog = plan.evidence.catalog;

    let objectives = row.definition.objectives.unwrap_or(request.objectives);
    let target_distribution = if objectives.has_calibration() {
        plan.preferred_categories()
    } else {
        CategoryDistribution::default()
    };
    let location = if objectives.has_nearness() && signals.contains(Signal::Context) {
        Some(request.location.clone())
    } else {
        None
    };

    RankingRequest {
        granted_signals: signals,
        limit: usize::try_from(request.query.limit).unwrap_or(usize::MAX),
        constraints: slate_constraints(request.decision, plan),
        objectives: ObjectiveContext {
            objectives,
            target_distribution,
            now: request.now,
            location,
            creator_debts: request.exposure.creator_debts.cloned(),
        },
        exploration: if row.is_explorable(request) {
            build_exploration(request, catalog)
        } else {
            ExplorationOptions::default()
        },
        pins: row.list_pins(request, catalog),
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
        && let Some(source) = languages.basis.name_parameter()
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
    request: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
) {
    for item in &mut result.items {
        for (score, _) in &mut item.contributions {
            if let Some(seed) = score.explanation_item
                && !request.can_use_item(catalog, seed)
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
    let has_alternatives = plan.row_kind == RowKind::Similar && plan.occasion() == Occasion::InView;
    SlateConstraints {
        diversity: if has_alternatives { 0.0 } else { decision.diversity_floor() },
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
