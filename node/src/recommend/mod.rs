//! The recommendation of items for one decided request: profile -> sources -> filters -> scorer -> slate.

mod co_occurrence;
mod content;
mod explain;
mod filters;
mod following;
mod history;
mod popular;
mod seeds;
mod sources;

pub use explain::{
    HistoryDisclosure, explored_to_proto, items_to_proto, main_parameters,
    unmet_constraints_to_proto,
};
pub use history::{InterestProfile, PastInteraction, UserHistory};
pub use popular::{PopularItems, PopularityCache};

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use bailiwick_core::ids::{ItemId, Jurisdiction, UnixMillis};
use bailiwick_core::learning::ScoreWeights;
use bailiwick_core::policy::{AlgorithmVariant, Decision, Ratio, Signal, SignalSet};
use bailiwick_core::ranking::{
    CandidateSource, CategoryDistribution, ExplorationOptions, ItemLookup, LinearScorer,
    ObjectiveContext, RankingParameter, RankingRequest, RankingResult, RowId, SlateConstraints,
    SlateObjectives, rank_items,
};
use bailiwick_core::rng::CounterRng;
use bailiwick_proto::validate::RecommendQuery;
use bailiwick_raft::mutant::{Mutant, is_planted};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::block_in_place;

use crate::catalog::CatalogView;
use co_occurrence::CoOccurrenceSource;
use content::ContentSource;
use filters::build_filters;
use following::FollowedSource;
use seeds::SeedItems;
use sources::{CategorySource, EditorialSource, InterestSource, PopularSource};

/// Returns the weights of the sources for a user without a history. The descriptions are shown to users.
fn source_weights(weights: ScoreWeights) -> [RankingParameter; 16] {
    let (ScoreWeights { embedding, texts, .. }, together) = (weights, weights.taken_together());
    let parameter = |source, weight, description| RankingParameter { source, description, weight };
    let [profile, profile_new] = SeedItems::PROFILE;
    let [session, session_new] = SeedItems::SESSION;
    let [in_view, in_view_new] = SeedItems::IN_VIEW;
    [
        parameter(profile, embedding, "similarity to what you liked"),
        parameter(CoOccurrenceSource::TAKEN_TOGETHER, together, "what people here took along"),
        parameter(CoOccurrenceSource::SIMILAR_TEXTS, texts, "what items share with what you liked"),
        parameter(session, 0.6, "similarity to this session"),
        parameter(in_view, 0.5, "similarity to the item in view"),
        parameter(profile_new, 0.5 * embedding, "similarity of new items to what you liked"),
        parameter(session_new, 0.3, "similarity of new items to this session"),
        parameter(in_view_new, 0.25, "similarity of new items to the item in view"),
        parameter(
            ContentSource::PROFILE,
            0.3 * embedding,
            "what new items share with what you liked",
        ),
        parameter(ContentSource::SESSION, 0.2, "what new items share with this session"),
        parameter(ContentSource::IN_VIEW, 0.15, "what new items share with the item in view"),
        parameter(FollowedSource::NAME, FollowedSource::WEIGHT, "the sources that you follow"),
        parameter(InterestSource::NAME, 0.35, "your declared interests"),
        parameter(CategorySource::NAME, 0.3, "the category in view"),
        parameter(PopularSource::NAME, 0.15, "popularity here"),
        parameter(EditorialSource::NAME, 0.02, "the editors' choice"),
    ]
}

/// The number of newest items among which exploration looks for candidates.
const EXPLORATION_ITEMS_MAX: usize = 2000;

/// The divisor of the catalog's size up to which requested categories count as small. If they cover at most 1/8
/// of the catalog, their rows are passed to the index as an explicit list.
const CATEGORY_ROWS_DIVISOR: usize = 8;

/// The most rows of requested categories that are passed on as a list. More rows need no list, because a search then
/// finds some soon.
const CATEGORY_ROWS_MAX: usize = 50_000;

/// The size of a catalog from which a ranking may take as long as Raft waits for a heartbeat.
const LONG_RANKING_ITEMS_MIN: usize = 50_000;

/// The sources that serve users without a history. They weigh less, the longer the history is.
const COLD_START_SOURCES: [&str; 2] = [PopularSource::NAME, EditorialSource::NAME];

/// The input of one ranking.
pub struct RecommendationInput<'a> {
    /// The decision that grants the signals.
    pub decision: &'a Decision,
    /// The checked request.
    pub query: &'a RecommendQuery,
    /// The time of the request. All steps use the same time.
    pub now: UnixMillis,
    /// The user's location.
    pub location: &'a Jurisdiction,
    /// The youngest age that the user can have, in years.
    pub age_min: u8,
    /// The user's history. It is empty if nothing may be read.
    pub history: &'a UserHistory,
    /// Released popularity of this domain, best first.
    pub popular: &'a [(ItemId, f64)],
    /// The operator's objectives for slates besides relevance.
    pub objectives: SlateObjectives,
    /// The largest share of the slate that exploration may fill.
    pub exploration_share_max: Ratio,
    /// The random numbers for exploration.
    pub rng: CounterRng,
}

impl RecommendationInput<'_> {
    /// Returns whether the user's interest in a row may shape the slate. A sensitive item needs `sen`.
    fn can_use_row(&self, catalog: &CatalogView<'_>, row: RowId) -> bool {
        self.decision.granted_signals.contains(Signal::Sensitive) || !catalog.is_sensitive(row)
    }

    fn find_usable_rows(&self, catalog: &CatalogView<'_>, items: &[ItemId]) -> Vec<RowId> {
        let mut rows = items_to_rows(catalog, items);
        rows.retain(|row| self.can_use_row(catalog, *row));
        rows
    }
}

/// Ranks the current items of the catalog for one request.
#[must_use]
pub fn recommend_items(
    request: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
) -> RankingResult {
    if request.decision.variant == AlgorithmVariant::Silent {
        return RankingResult::default();
    }
    run_ranking(catalog.len(), || rank_catalog(request, catalog))
}

/// Runs a ranking. In a large catalog, the calling thread first hands its other tasks to another thread. Among them are
/// the heartbeats of Raft, and a late heartbeat would cost this node its groups.
fn run_ranking<T>(catalog_len: usize, ranking: impl FnOnce() -> T) -> T {
    let has_threads = |runtime: Handle| runtime.runtime_flavor() == RuntimeFlavor::MultiThread;
    match catalog_len >= LONG_RANKING_ITEMS_MIN && Handle::try_current().is_ok_and(has_threads) {
        true => block_in_place(ranking),
        false => ranking(),
    }
}

fn rank_catalog(request: &RecommendationInput<'_>, catalog: &CatalogView<'_>) -> RankingResult {
    // The ranking uses only the signals of the variant, even if more are granted. So the variant's name is true.
    let granted = request.decision.variant.required_signals();
    let seed_sets = SeedSets::from_request(request, catalog);
    let preferred_categories = match request.objectives.has_calibration() {
        true => seed_sets.preferred_categories(catalog, granted),
        false => CategoryDistribution::default(),
    };
    let mut rules = RankingRequest {
        granted_signals: granted,
        limit: usize::try_from(request.query.limit).unwrap_or(usize::MAX),
        constraints: slate_constraints(request.decision),
        objectives: ObjectiveContext {
            objectives: request.objectives,
            target_distribution: preferred_categories,
            now: request.now,
            location: (request.objectives.has_nearness() && granted.contains(Signal::Context))
                .then(|| request.location.clone()),
        },
        exploration: build_exploration(request, catalog),
    };
    // The weights are learned with the model, and served with it.
    let score_weights = catalog
        .served_model()
        .map_or(ScoreWeights::DEFAULT, |model| model.embeddings().score_weights());
    let scorer = build_scorer(score_weights, seed_sets.history_len(rules.granted_signals));
    let mut sources = build_sources(request, catalog, &seed_sets);
    let filters = build_filters(request, catalog);
    let mut result = if request.decision.variant == AlgorithmVariant::Following
        && let follows = request.find_usable_rows(catalog, &request.history.follows)
        && let Some(followed) =
            FollowedSource::from_follows(catalog, &follows, &filters, rules.limit)
    {
        // Neither the operator's objectives nor chance may reorder such a list.
        (rules.objectives, rules.exploration) = Default::default();
        sources.push(Box::new(followed));
        let mut result = rank_items(&rules, &sources, &filters, &scorer, catalog);
        FollowedSource::order_slate(&mut result.items);
        result
    } else {
        rank_items(&rules, &sources, &filters, &scorer, catalog)
    };
    // A sensitive item in view brings similar ones, but no reason names it.
    for (score, _) in result.items.iter_mut().flat_map(|item| &mut item.contributions) {
        score.explanation_item.take_if(|row| !request.can_use_row(catalog, *row));
    }
    result
}

/// Returns the items that exploration may insert: the newest ones without a released count. So no user's choice
/// influences them.
fn build_exploration(
    request: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
) -> ExplorationOptions {
    let share_max = request.exploration_share_max;
    if share_max == Ratio::ZERO {
        return ExplorationOptions::default();
    }
    let counted = request.popular.iter().filter_map(|(item, _)| catalog.find_row(item));
    let counted: BTreeSet<RowId> = counted.collect();
    let newest = catalog.newest_rows().take(EXPLORATION_ITEMS_MAX);
    let mut rows: Vec<RowId> = newest.filter(|row| !counted.contains(row)).collect();
    // Row numbers differ between nodes. Sorted by date and id, the items have one order on all nodes. So a
    // repeated request draws the same items on any node.
    let order = |row: &RowId| {
        catalog
            .metadata(*row)
            .map(|metadata| (Reverse(metadata.published.unwrap_or_default()), &metadata.id))
    };
    rows.sort_by(|a, b| order(a).cmp(&order(b)));
    ExplorationOptions { share_max, rows, draws: request.rng }
}

fn slate_constraints(decision: &Decision) -> SlateConstraints {
    if is_planted(Mutant::ForgetFloors) {
        return SlateConstraints::default();
    }
    SlateConstraints {
        diversity: decision.diversity_floor(),
        origin_quotas: decision.local_share().to_canonical(),
    }
}

/// Creates the scorer for a history of `history_len` items. Popularity weighs as much as one more item of the
/// history. So the longer the history is, the less popularity counts.
fn build_scorer(score_weights: ScoreWeights, history_len: usize) -> LinearScorer {
    let history_len = u16::try_from(history_len).unwrap_or(u16::MAX);
    let scale = |parameter: RankingParameter| match COLD_START_SOURCES.contains(&parameter.source) {
        true => RankingParameter {
            weight: parameter.weight / (1.0 + f32::from(history_len)),
            ..parameter
        },
        false => parameter,
    };
    LinearScorer::new(source_weights(score_weights).map(scale).to_vec())
}

fn items_to_rows<'a>(
    catalog: &CatalogView<'_>,
    items: impl IntoIterator<Item = &'a ItemId>,
) -> Vec<RowId> {
    items.into_iter().filter_map(|item| catalog.find_row(item)).collect()
}

/// The seed items of a request, as far as the variant allows them.
struct SeedSets {
    profile: SeedItems,
    session: SeedItems,
    in_view: SeedItems,
}

impl SeedSets {
    fn from_request(request: &RecommendationInput<'_>, catalog: &CatalogView<'_>) -> Self {
        // Only one of the two is used, so that no explicit opinion counts twice.
        let mut profile = match request.decision.variant {
            AlgorithmVariant::ExplicitOnly => {
                SeedItems::from_explicit(catalog, request.history, request.now)
            }
            _ => SeedItems::from_profile(catalog, request.history, request.now),
        };
        profile.rows.retain(|(row, _)| request.can_use_row(catalog, *row));
        let in_view = items_to_rows(catalog, &request.query.item).first().copied();
        let session =
            SeedItems::from_session(&request.find_usable_rows(catalog, &request.query.session));
        Self { profile, session, in_view: SeedItems::from_viewed_item(in_view) }
    }

    /// Returns the number of items in the user's history, or 0 if `granted` does not allow its signal. The few
    /// items of a session are not counted, so popularity keeps its weight there. When they were counted,
    /// NDCG@20 of MovieLens sessions fell from .1577 to .1343.
    fn history_len(&self, granted: SignalSet) -> usize {
        match granted.contains(self.profile.signal) {
            true => self.profile.rows.len(),
            false => 0,
        }
    }

    /// Returns the mix of categories in the user's history. If the history may not be used or is empty, the
    /// session counts.
    fn preferred_categories(
        &self,
        catalog: &CatalogView<'_>,
        granted: SignalSet,
    ) -> CategoryDistribution {
        let granted_seeds = [&self.profile, &self.session].into_iter();
        let granted_seeds = granted_seeds.filter(|seeds| granted.contains(seeds.signal));
        let mut mixes = granted_seeds
            .map(|seeds| CategoryDistribution::from_rows(catalog, seeds.rows.iter().copied()));
        mixes.find(|mix| !mix.is_empty()).unwrap_or_default()
    }
}

fn build_sources<'a>(
    request: &'a RecommendationInput<'_>,
    catalog: &'a CatalogView<'a>,
    seed_sets: &SeedSets,
) -> Vec<Box<dyn CandidateSource + 'a>> {
    let interests = &request.history.interests;
    let allowed_rows = category_rows(request, catalog);
    let mut sources: Vec<Box<dyn CandidateSource + 'a>> = vec![
        // This source searches the whole catalog. So it comes first, and the others know if few rows pass.
        Box::new(EditorialSource { catalog, allowed_rows: allowed_rows.clone() }),
        Box::new(PopularSource { catalog, ranked: request.popular }),
        Box::new(InterestSource { catalog, interests, popular: request.popular }),
    ];
    for source in CoOccurrenceSource::build_both(catalog, &seed_sets.profile) {
        sources.push(Box::new(source));
    }
    for seeds in [&seed_sets.profile, &seed_sets.session, &seed_sets.in_view] {
        let nearest = seeds.build_sources(catalog, allowed_rows.as_ref()).into_iter();
        sources.extend(nearest.map(|nearest| Box::new(nearest) as Box<dyn CandidateSource + 'a>));
    }
    for (name, seeds) in [
        (ContentSource::PROFILE, &seed_sets.profile),
        (ContentSource::SESSION, &seed_sets.session),
        (ContentSource::IN_VIEW, &seed_sets.in_view),
    ] {
        sources.push(Box::new(ContentSource::new(name, catalog, seeds)));
    }
    if let Some(category) = &request.query.category {
        sources.push(Box::new(CategorySource { catalog, category, popular: request.popular }));
    }
    sources
}

/// Returns the rows of the requested categories, if they are few. Only these rows can pass the filters.
fn category_rows(
    request: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
) -> Option<Arc<[RowId]>> {
    let categories = &request.query.filter.category;
    let rows = || {
        let names = categories.iter().map(String::as_str);
        let most = (catalog.len() / CATEGORY_ROWS_DIVISOR).min(CATEGORY_ROWS_MAX);
        catalog.rows_in_categories(names, most)
    };
    let rows = (!categories.is_empty()).then(rows).flatten();
    rows.map(|rows| rows.into_iter().collect())
}

/// Returns the title of a row, for an explanation.
fn item_title(catalog: &dyn ItemLookup, row: RowId) -> &str {
    catalog.metadata(row).map_or("", |metadata| metadata.title.as_str())
}

#[cfg(test)]
mod tests;
