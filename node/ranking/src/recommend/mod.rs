//! The recommendation of items for one decided request: profile -> sources -> filters -> scorer -> slate.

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

use bailiwick_core::ids::{ItemId, Jurisdiction, UnixMillis};
use bailiwick_core::policy::{AlgorithmVariant, CountFloors, Decision, Ratio, Signal};
use bailiwick_core::ranking::{
    CategoryDistribution, ExplorationOptions, ItemGrouping, ItemIndex, ObjectiveContext, Occasion,
    RankingParameter, RankingRequest, RankingResult, ScoredItem, SlateConstraints, SlateObjectives,
    rank_grouped_items,
};
use bailiwick_core::report::CreatorDebts;
use bailiwick_core::rng::CounterRng;
use bailiwick_proto::validate::{RecommendQuery, RowKind};
use bailiwick_raft::mutant::{Mutant, is_planted};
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

/// The size of a catalog from which a ranking may take as long as Raft waits for a heartbeat.
const LONG_RANKING_ITEMS_MIN: usize = 50_000;

/// The released counts of what earlier results have shown.
#[derive(Clone, Copy, Default)]
pub struct ReleasedExposure<'a> {
    /// The showings and clicks of explored items.
    pub item_trials: Option<&'a ItemTrials>,
    /// The debts of the requested row to creators.
    pub creator_debts: Option<&'a Arc<CreatorDebts>>,
}

/// The input of one ranking.
pub struct RecommendationInput<'a> {
    /// The decision that grants the signals.
    pub decision: &'a Decision,
    /// The strictest floors of the decision and of this domain.
    pub floors: CountFloors,
    /// The checked request.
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
    /// Released popularity of this domain, best first.
    pub popular: &'a PopularItems,
    /// Released exposure of this domain.
    pub exposure: ReleasedExposure<'a>,
    /// The node's objectives besides relevance. A row may have its own.
    pub objectives: SlateObjectives,
    /// The largest share of the slate that exploration may fill.
    pub exploration_share_max: Ratio,
    /// The random numbers for exploration.
    pub rng: CounterRng,
}

impl RecommendationInput<'_> {
    /// Returns whether the user's interest in an item may shape the slate. A sensitive item needs `sen`.
    fn can_use_item(&self, catalog: &CatalogView<'_>, index: ItemIndex) -> bool {
        self.decision.granted_signals.contains(Signal::Sensitive) || !catalog.is_sensitive(index)
    }

    fn can_use_context(&self) -> bool {
        self.decision.variant.required_signals().contains(Signal::Context)
    }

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
    let rank = |request: &RecommendationInput<'_>| {
        run_ranking(catalog.len(), || rank_catalog(request, catalog))
    };
    shared::find_shared_slate(request, catalog, &rank).unwrap_or_else(|| rank(request))
}

/// Runs a ranking. In a large catalog, the calling thread first hands its other tasks to another thread. Among them are
/// the heartbeats of Raft, and a late heartbeat would cost this node its groups.
fn run_ranking<T>(catalog_len: usize, ranking: impl FnOnce() -> T) -> T {
    let has_threads = |runtime: Handle| runtime.runtime_flavor() == RuntimeFlavor::MultiThread;
    if catalog_len >= LONG_RANKING_ITEMS_MIN && Handle::try_current().is_ok_and(has_threads) {
        block_in_place(ranking)
    } else {
        ranking()
    }
}

fn rank_catalog(request: &RecommendationInput<'_>, catalog: &CatalogView<'_>) -> RankingResult {
    let evidence = Evidence::from_served(catalog, request.floors);
    rank_row(request, RequestedRow::resolve(request, catalog), evidence)
}

fn rank_row(
    request: &RecommendationInput<'_>,
    row: RequestedRow<'_>,
    evidence: Evidence<'_>,
) -> RankingResult {
    let catalog = evidence.catalog;
    // The ranking uses only the signals of the variant, even if more are granted. So the variant's name is true.
    let granted = request.decision.variant.required_signals();
    let plan = RankingPlan::from_request(request, &row, &evidence, granted);
    if plan.passing.as_ref().is_some_and(|passing| passing.count() == 0) {
        return RankingResult::default();
    }
    let objectives = row.definition.objectives.unwrap_or(request.objectives);
    let preferred_categories = if objectives.has_calibration() {
        plan.preferred_categories()
    } else {
        CategoryDistribution::default()
    };
    let mut rules = RankingRequest {
        granted_signals: granted,
        limit: usize::try_from(request.query.limit).unwrap_or(usize::MAX),
        constraints: slate_constraints(request.decision, &plan),
        objectives: ObjectiveContext {
            objectives,
            target_distribution: preferred_categories,
            now: request.now,
            location: (objectives.has_nearness() && granted.contains(Signal::Context))
                .then(|| request.location.clone()),
            creator_debts: request.exposure.creator_debts.cloned(),
        },
        exploration: if row.is_explorable(request) {
            build_exploration(request, catalog)
        } else {
            ExplorationOptions::default()
        },
        pins: row.list_pins(request, catalog),
    };
    let blends =
        row.choose_blends(&plan, evidence.lists.map(|lists| lists.blends()).unwrap_or_default());
    let scorer = plan.build_scorer(&blends).for_request(request, &row);
    let playback = (row.kind == RowKind::Continue || !catalog.series().is_empty())
        .then(|| Playback::new(request, row.kind, catalog, plan.passing.clone()));
    let languages = LanguagePreference::from_request(request, &row, &plan);
    let mut sources = plan.build_sources(request, &blends, playback.as_ref());
    if let Some(languages) = &languages {
        sources = prefer_languages(sources, catalog, languages);
    }
    let hidden = HiddenItems::from_request(request, &row, &evidence, playback.as_ref());
    let groups = GroupRule::from_request(request, catalog).map(|rule| {
        ItemGroups::new(request, rule, catalog, playback.as_ref(), hidden.list_indices())
    });
    let groups = groups.as_ref().map(|groups| groups as &dyn ItemGrouping);
    let filters = build_filters(request, catalog, plan.passing.clone(), hidden);
    let mut result = if row::is_led_by_follows(request, row.kind)
        && let follows = request.find_usable_items(catalog, &request.history.follows)
        && let Some(followed) =
            FollowedSource::from_follows(catalog, &follows, &filters, rules.limit)
    {
        // Neither the operator's objectives nor chance may reorder such a list.
        (rules.objectives, rules.exploration, rules.pins) = Default::default();
        sources.push(Box::new(followed));
        let mut result = rank_grouped_items(&rules, &sources, &filters, &scorer, catalog, groups);
        FollowedSource::order_slate(&mut result.items);
        result
    } else {
        rank_grouped_items(&rules, &sources, &filters, &scorer, catalog, groups)
    };
    if let Some(source) = languages.as_ref().and_then(|it| it.basis.name_parameter())
        && !result.main_parameters.is_empty()
    {
        result.main_parameters.push(RankingParameter { source, weight: 0.0 });
    }
    let has_foreign_score = |item: &ScoredItem| {
        item.contributions.iter().any(|(score, _)| is_from_elsewhere(catalog, item.index, score))
    };
    if !result.main_parameters.is_empty() && result.items.iter().any(has_foreign_score) {
        result.main_parameters.push(RankingParameter { source: "other_regions", weight: 0.0 });
    }
    // A sensitive item in view brings similar ones, but no reason names it.
    for (score, _) in result.items.iter_mut().flat_map(|item| &mut item.contributions) {
        score.explanation_item.take_if(|index| !request.can_use_item(catalog, *index));
    }
    result
}

fn slate_constraints(decision: &Decision, plan: &RankingPlan<'_>) -> SlateConstraints {
    if is_planted(Mutant::ForgetFloors) {
        return SlateConstraints::default();
    }
    // Alternatives are alike on purpose. Without a seed in view, `similar` is a feed like any other.
    let has_alternatives = plan.row_kind == RowKind::Similar && plan.occasion() == Occasion::InView;
    SlateConstraints {
        diversity: if has_alternatives { 0.0 } else { decision.diversity_floor() },
        origin_quotas: decision.local_share().to_canonical(),
    }
}

fn ids_to_indices<'a>(
    catalog: &CatalogView<'_>,
    items: impl IntoIterator<Item = &'a ItemId>,
) -> Vec<ItemIndex> {
    items.into_iter().filter_map(|item| catalog.find_index(item)).collect()
}

#[cfg(test)]
mod tests;
