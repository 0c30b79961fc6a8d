//! The ranking pipeline: retrieval, filtering, scoring and the composition of the slate, in that order.

use std::collections::{BTreeMap, BTreeSet};

use super::constraints::has_origin;
use super::filter::combine_filters;
use super::grouping::{ItemGrouping, SlateGroups};
use super::pins::{append_later_pins, list_later_pins, place_pins};
use super::selection::{SlateSelection, select_slate};
use super::slate::to_indices;
use super::{
    Candidate, CandidateFilter, CandidateScorer, CandidateSource, CandidateTable, ExplorationDraw,
    ExplorationOptions, ItemFilter, ItemIndex, ItemLookup, ObjectiveContext, PinnedItem,
    RankingParameter, SlateConstraints, SourceError, SourceScore, UnmetConstraint,
};
use crate::ids::UnixMillis;
use crate::policy::SignalSet;

/// The number of candidates requested from each source per item of the slate.
const OVERSAMPLE: usize = 4;
/// The fewest candidates requested from each source.
const CANDIDATES_MIN: usize = 100;
/// The share of an item's score that a source must contribute to be named as a reason.
const REASON_SHARE_MIN: f32 = 0.05;

/// The parameters of a ranking, from the decision and the request.
#[derive(Debug, Clone, PartialEq)]
pub struct RankingRequest {
    /// The signals that sources may read.
    pub granted_signals: SignalSet,
    /// The number of items wanted.
    pub limit: usize,
    /// The minimums that the policy packs require.
    pub constraints: SlateConstraints,
    /// The objectives besides relevance.
    pub objectives: ObjectiveContext,
    /// The options for exploration, which shows new items at random.
    pub exploration: ExplorationOptions,
    /// The items with fixed positions. A slate with pins is not explored.
    pub pins: Vec<PinnedItem>,
}

impl RankingRequest {
    /// Returns the number of candidates to retrieve from one source. It is also the length of the shortlist.
    pub(super) fn candidates_max(&self) -> usize {
        self.limit.saturating_mul(OVERSAMPLE).max(CANDIDATES_MIN)
    }
}

/// The items that sources have retrieved, each with its source's score. An item can appear once for each source.
type FoundItems = Vec<(ItemIndex, SourceScore)>;

/// The source scores of each item of a slate.
type ScoresByItem = BTreeMap<ItemIndex, Vec<SourceScore>>;

/// An item of the result, with its score and the explanation.
#[derive(Debug, Clone, PartialEq)]
pub struct ScoredItem {
    /// The item's index.
    pub index: ItemIndex,
    /// The sum of the contributions.
    pub score: f32,
    /// The score of each source, with its contribution to the item's score, largest first.
    pub contributions: Vec<(SourceScore, f32)>,
}

impl ScoredItem {
    /// Returns whether a contribution is large enough to be named as a reason for an item with this score.
    pub fn is_reason(contribution: f32, score: f32) -> bool {
        contribution >= REASON_SHARE_MIN * score
    }
}

/// A slate with its explanation.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct RankingResult {
    /// The items, best first under constraints and objectives. Without weighted objectives they are sorted by score.
    pub items: Vec<ScoredItem>,
    /// The weight of each source and objective that affected the result, largest first. The weights sum to 1. Limits
    /// come last, with weight 0.
    pub main_parameters: Vec<RankingParameter>,
    /// The names of the sources that were asked.
    pub queried_sources: Vec<&'static str>,
    /// The errors of the sources that could not answer.
    pub source_errors: Vec<SourceError>,
    /// The minimums that the slate misses.
    pub unmet_constraints: Vec<UnmetConstraint>,
    /// The items drawn at random, with their probabilities. They are logged in the home domain, and never sent
    /// to the caller.
    pub explored_items: Vec<ExplorationDraw>,
    /// Whether further items pass the filters.
    pub has_more: bool,
    /// The number of candidates that the slate has no room for.
    pub spare_count: usize,
}

impl RankingResult {
    /// Returns `time`, or the time at which the first of the items expires if that is earlier.
    pub fn cap_at_first_expiry(&self, catalog: &dyn ItemLookup, time: UnixMillis) -> UnixMillis {
        self.items
            .iter()
            .filter_map(|item| catalog.metadata(item.index)?.expires)
            .fold(time, UnixMillis::min)
    }
}

/// Ranks items and composes a slate.
///
/// 1. Each source whose signals are granted retrieves candidates, and the filters drop some.
/// 2. Each source also scores the candidates that the others retrieved. An expensive source scores only the best.
/// 3. The scorer combines the scores, and the slate is composed from the best candidates.
/// 4. The sources that only reorder score the slate's items.
pub fn rank_items(
    request: &RankingRequest,
    sources: &[Box<dyn CandidateSource + '_>],
    filters: &[Box<dyn CandidateFilter + '_>],
    scorer: &dyn CandidateScorer,
    catalog: &dyn ItemLookup,
) -> RankingResult {
    rank_grouped_items(request, sources, filters, scorer, catalog, None)
}

/// Like [`rank_items`], but with a grouping the slate has at most one item of each group, apart from its pins.
pub fn rank_grouped_items(
    request: &RankingRequest,
    sources: &[Box<dyn CandidateSource + '_>],
    filters: &[Box<dyn CandidateFilter + '_>],
    scorer: &dyn CandidateScorer,
    catalog: &dyn ItemLookup,
    grouping: Option<&dyn ItemGrouping>,
) -> RankingResult {
    let is_allowed = combine_filters(filters, catalog);
    let groups = grouping.map(|grouping| SlateGroups::new(grouping, &request.pins, &is_allowed));
    let sources = select_granted(request, sources);
    let later_pins = list_later_pins(request, &is_allowed);

    let context = RankingContext {
        request,
        sources: &sources,
        catalog,
        is_allowed: &is_allowed,
        groups: groups.as_ref(),
        later_pins: &later_pins,
    };
    let (table, source_errors) = context.retrieve_candidates(Some(scorer));
    context.build_result(scorer, table, source_errors)
}

/// Returns the candidates that [`rank_items`] would choose from, each with the scores of all sources.
pub fn collect_scores(
    request: &RankingRequest,
    sources: &[Box<dyn CandidateSource + '_>],
    filters: &[Box<dyn CandidateFilter + '_>],
    catalog: &dyn ItemLookup,
) -> Vec<Candidate> {
    let is_allowed = combine_filters(filters, catalog);
    let sources = select_granted(request, sources);

    let context = RankingContext {
        request,
        sources: &sources,
        catalog,
        is_allowed: &is_allowed,
        groups: None,
        later_pins: &[],
    };
    let (mut table, _source_errors) = context.retrieve_candidates(None);
    table.replace_bounds(&sources);

    table
        .indices()
        .iter()
        .map(|&index| Candidate { index, source_scores: table.scores_for(index).collect() })
        .collect()
}

/// Returns the sources whose signals are all granted.
fn select_granted<'a>(
    request: &RankingRequest,
    sources: &'a [Box<dyn CandidateSource + 'a>],
) -> Vec<&'a dyn CandidateSource> {
    sources
        .iter()
        .map(Box::as_ref)
        .filter(|source| source.required_signals().is_subset(request.granted_signals))
        .collect()
}

/// The inputs that all stages of one ranking share.
struct RankingContext<'a> {
    request: &'a RankingRequest,
    /// The sources whose signals are granted.
    sources: &'a [&'a dyn CandidateSource],
    catalog: &'a dyn ItemLookup,
    /// All filters, combined into one check.
    is_allowed: &'a dyn Fn(ItemIndex) -> bool,
    groups: Option<&'a SlateGroups<'a>>,
    /// The items that are pinned to a later page, and so must not be candidates for this one.
    later_pins: &'a [ItemIndex],
}

impl RankingContext<'_> {
    /// Returns the candidates with their source scores, and the errors of the sources that could not answer.
    ///
    /// A scorer adjusts the number of candidates of each source. Without one, all sources get the same number.
    fn retrieve_candidates(
        &self,
        scorer: Option<&dyn CandidateScorer>,
    ) -> (CandidateTable, Vec<SourceError>) {
        let sources: Vec<_> =
            self.sources.iter().copied().filter(|source| !source.only_reorders()).collect();
        let mut candidates = FoundItems::with_capacity(sources.len() * CANDIDATES_MIN / 2);

        let search = CandidateSearch {
            count: self.request.candidates_max(),
            scorer,
            is_allowed: self.is_allowed,
            passing_items: None,
            groups: self.groups,
        };
        // Diversity and objectives may need items that are unlike those of the other sources.
        let RankingRequest { constraints, objectives, .. } = self.request;
        let needs_variety = constraints.diversity > 0.0
            || objectives.has_weights()
            || objectives.has_creator_limit();
        let source_errors = if needs_variety {
            search.run(&sources, &mut candidates)
        } else {
            search.run_until_filled(&sources, &mut candidates)
        };

        self.backfill_origin_quotas(&sources, &mut candidates);
        candidates.retain(|(index, _)| !self.later_pins.contains(index));

        (CandidateTable::new(&candidates, &sources), source_errors)
    }

    /// Searches again for items from each origin that has a quota and too few candidates to fill it.
    fn backfill_origin_quotas(
        &self,
        sources: &[&dyn CandidateSource],
        candidates: &mut FoundItems,
    ) {
        for (origin, share) in &self.request.constraints.origin_quotas.0 {
            let wanted = share.ceil_count(self.request.limit);

            let mut local_items: BTreeSet<_> = candidates
                .iter()
                .map(|(index, _)| *index)
                .filter(|&index| has_origin(self.catalog, index, origin))
                .collect();
            if let Some(groups) = self.groups {
                let mut admit = groups.admit_once(&[]);
                local_items.retain(|&index| admit(index));
            }

            // A search for rare items scans much of the catalog, so skip it if the catalog has no more of them.
            if local_items.len() >= wanted.min(self.catalog.origin_items_max(origin)) {
                continue;
            }

            let search = CandidateSearch {
                count: wanted,
                scorer: None,
                is_allowed: &|index| {
                    has_origin(self.catalog, index, origin) && (self.is_allowed)(index)
                },
                passing_items: None,
                groups: self.groups,
            };
            // The first search has already reported the sources that fail.
            let _ = search.run(sources, candidates);
        }
    }

    /// Selects the slate, applies reordering, pins and exploration to it, and explains each item.
    fn build_result(
        &self,
        scorer: &dyn CandidateScorer,
        table: CandidateTable,
        mut source_errors: Vec<SourceError>,
    ) -> RankingResult {
        let request = self.request;
        let SlateSelection { slate, tables, candidate_count } =
            select_slate(request, table, self.sources, scorer, self.catalog, self.groups);
        let mut indices = to_indices(&slate.items);
        let spare_count = candidate_count.saturating_sub(indices.len());

        let mut scores = self.gather_scores(&indices, &tables);
        source_errors.extend(self.reorder_slate(scorer, &mut indices, &mut scores));

        let mut pinned = place_pins(request, self.catalog, self.is_allowed, &mut indices);
        pinned.extend(append_later_pins(self.later_pins, request.limit, &mut indices));

        // An item that a pin has displaced is left for the next page.
        let has_items_left_out =
            scores.keys().chain(self.later_pins).any(|index| !indices.contains(index));

        let explored_items = if pinned.is_empty() && self.later_pins.is_empty() {
            self.explore_slate(&mut indices)
        } else {
            Vec::new()
        };

        let unmet_constraints = if explored_items.is_empty() && pinned.is_empty() {
            slate.unmet_constraints
        } else {
            request.constraints.find_unmet(self.catalog, &indices)
        };

        let mut items = Vec::with_capacity(indices.len());
        for index in indices {
            // A pinned or explored item may never have been a candidate, and then has no scores yet.
            let mut source_scores = scores.remove(&index).unwrap_or_default();
            if explored_items.iter().any(|draw| draw.index == index) {
                self.add_missing_scores(index, &mut source_scores);
                source_scores.push(ExplorationOptions::source_score());
            }

            let mut item = self.explain_candidate(scorer, Candidate { index, source_scores });
            if pinned.contains(&index) {
                item.contributions.insert(0, (PinnedItem::source_score(), 0.0));
            }
            items.push(item);
        }

        RankingResult {
            main_parameters: self.main_parameters(scorer, &items),
            items,
            queried_sources: self.sources.iter().map(|source| source.name()).collect(),
            source_errors,
            unmet_constraints,
            explored_items,
            has_more: spare_count > 0 || has_items_left_out,
            spare_count,
        }
    }

    /// Copies the source scores of the slate's items out of the tables.
    fn gather_scores(&self, indices: &[ItemIndex], tables: &[CandidateTable]) -> ScoresByItem {
        let mut scores_by_item = ScoresByItem::new();
        for &index in indices {
            let mut scores = Vec::with_capacity(self.sources.len());
            for table in tables {
                scores.extend(table.scores_for(index));
            }
            scores_by_item.insert(index, scores);
        }
        scores_by_item
    }

    /// Adds the scores of the sources that only reorder, and returns their errors.
    ///
    /// Each item moves by as many positions as these scores change its rank. Sorting by the new scores would be simpler,
    /// but it would undo the order that the objectives have chosen.
    #[expect(clippy::indexing_slicing, reason = "each item of the slate has scores, and so a rank")]
    fn reorder_slate(
        &self,
        scorer: &dyn CandidateScorer,
        indices: &mut Vec<ItemIndex>,
        scores: &mut ScoresByItem,
    ) -> Vec<SourceError> {
        let sources: Vec<_> =
            self.sources.iter().copied().filter(|source| source.only_reorders()).collect();
        if sources.is_empty() {
            return Vec::new();
        }

        let old_ranks = rank_by_score(scorer, scores);

        let chosen: BTreeSet<_> = indices.iter().copied().collect();
        let search = CandidateSearch {
            count: indices.len(),
            scorer: None,
            is_allowed: &|index| chosen.contains(&index),
            passing_items: Some(chosen.clone()),
            groups: None,
        };
        let mut found = FoundItems::new();
        let source_errors = search.run(&sources, &mut found);

        for (index, score) in found {
            let item_scores = scores.entry(index).or_default();
            // Keep one score per source, because a source can return an item twice, for example
            // once as the item and once as its SKU.
            if item_scores.iter().all(|other| other.source != score.source) {
                item_scores.push(score);
            }
        }

        let new_ranks = rank_by_score(scorer, scores);
        let mut moved: Vec<(i64, ItemIndex)> = (0..)
            .zip(indices.drain(..))
            .map(|(position, index)| (position + new_ranks[&index] - old_ranks[&index], index))
            .collect();
        moved.sort_by_key(|(position, _)| *position);
        indices.extend(moved.into_iter().map(|(_, index)| index));

        source_errors
    }

    /// Replaces some items of the slate with randomly drawn ones, and returns the draws.
    fn explore_slate(&self, indices: &mut [ItemIndex]) -> Vec<ExplorationDraw> {
        let RankingRequest { exploration, constraints, .. } = self.request;
        let mut admit_once = self.groups.map(|groups| groups.admit_once(indices));

        exploration.explore_slate(
            self.catalog,
            constraints,
            &mut |index| match &mut admit_once {
                Some(admit) => admit(index),
                None => (self.is_allowed)(index),
            },
            indices,
        )
    }

    /// Adds an item's scores from the sources that have not scored it yet.
    fn add_missing_scores(&self, index: ItemIndex, scores: &mut Vec<SourceScore>) {
        for source in self.sources {
            let name = source.name();
            if scores.iter().all(|score| score.source != name) {
                scores.extend(source.score(index));
            }
        }
    }

    /// Splits a candidate's score into the contributions of its sources.
    fn explain_candidate(&self, scorer: &dyn CandidateScorer, candidate: Candidate) -> ScoredItem {
        let index = candidate.index;
        let score = scorer.score(&candidate);

        let mut contributions = Vec::with_capacity(candidate.source_scores.len());
        for mut source_score in candidate.source_scores {
            let contribution = scorer.contribution(index, &source_score);
            // Finding the item behind a score takes work, so it is done only for the reasons that are shown.
            if ScoredItem::is_reason(contribution, score) {
                source_score.explanation_item =
                    self.find_explanation_item(source_score.source, index);
            }
            contributions.push((source_score, contribution));
        }
        contributions.sort_by(|(_, a), (_, b)| b.total_cmp(a));

        ScoredItem { index, score, contributions }
    }

    fn find_explanation_item(&self, source_name: &str, index: ItemIndex) -> Option<ItemIndex> {
        self.sources.iter().find(|source| source.name() == source_name)?.explanation_item(index)
    }

    /// Returns the weights of everything that shaped the slate: sources, objectives, exploration and pins.
    fn main_parameters(
        &self,
        scorer: &dyn CandidateScorer,
        items: &[ScoredItem],
    ) -> Vec<RankingParameter> {
        let used_sources: Vec<&'static str> = items
            .iter()
            .flat_map(|item| &item.contributions)
            .map(|(score, _)| score.source)
            .collect();
        let source_weights = scorer.main_parameters(&used_sources);
        let mut parameters = self.request.objectives.main_parameters(source_weights);

        // Exploration and pins fill positions without scoring anything. Their weight is their share of the positions,
        // and the other weights shrink so that the sum is still 1.
        for source in [ExplorationOptions::NAME, PinnedItem::NAME] {
            let item_count = used_sources.iter().filter(|name| **name == source).count();
            if item_count == 0 {
                continue;
            }

            let weight = item_count as f32 / items.len() as f32;
            for other in &mut parameters {
                other.weight *= 1.0 - weight;
            }
            parameters.push(RankingParameter { source, weight });
            parameters.sort_by(|a, b| b.weight.total_cmp(&a.weight));
        }

        parameters
    }
}

/// One round of asking the sources for candidates.
struct CandidateSearch<'a> {
    /// The number of candidates that each source may add.
    count: usize,
    /// The scorer that adjusts `count` for each source, so that one with little weight adds fewer.
    scorer: Option<&'a dyn CandidateScorer>,
    is_allowed: &'a dyn Fn(ItemIndex) -> bool,
    /// All items that pass `is_allowed`, once they are known. Sources then search only these.
    passing_items: Option<BTreeSet<ItemIndex>>,
    /// The groups whose items count as one candidate.
    groups: Option<&'a SlateGroups<'a>>,
}

impl CandidateSearch<'_> {
    /// Appends the candidates of each source to `candidates`. Returns the errors of the sources that could not answer.
    fn run(
        mut self,
        sources: &[&dyn CandidateSource],
        candidates: &mut FoundItems,
    ) -> Vec<SourceError> {
        let mut source_errors = Vec::new();
        for &source in sources {
            if let Err(error) = self.query_source(source, candidates) {
                source_errors.push(error);
            }
        }
        source_errors
    }

    /// Does the same, but asks the sources that only fill a slate last, and only if no other one has found enough.
    fn run_until_filled(
        mut self,
        sources: &[&dyn CandidateSource],
        candidates: &mut FoundItems,
    ) -> Vec<SourceError> {
        let mut source_errors = Vec::new();
        let mut is_filled = false;
        for &source in sources.iter().filter(|source| !source.only_fills()) {
            let before = candidates.len();
            source_errors.extend(self.query_source(source, candidates).err());
            is_filled |= candidates.len() - before >= self.count;
        }
        if !is_filled {
            for &source in sources.iter().filter(|source| source.only_fills()) {
                source_errors.extend(self.query_source(source, candidates).err());
            }
        }
        source_errors
    }

    fn query_source(
        &mut self,
        source: &dyn CandidateSource,
        candidates: &mut FoundItems,
    ) -> Result<(), SourceError> {
        let quota = match self.scorer {
            Some(scorer) => scorer.candidate_quota(source.name(), self.count),
            None => self.count,
        };
        let wanted = if source.searches_all_items() { self.count.max(quota) } else { quota };

        let filter =
            ItemFilter::new(self.is_allowed).with_passing_items(self.passing_items.as_ref());
        let mut found = source.find_candidates(wanted, &filter)?;
        // The check is repeated here, so a source that ignores the filter can't bypass it.
        found.retain(|(index, _)| (self.is_allowed)(*index));

        // An exhaustive search that comes up short has found every item that passes.
        if source.searches_all_items() && found.len() < wanted {
            self.passing_items = Some(found.iter().map(|(index, _)| *index).collect());
        }

        if let Some(groups) = self.groups {
            found = groups.offer_candidates(source, found, quota, self.is_allowed)?;
        }
        candidates.extend(found.into_iter().take(quota));
        Ok(())
    }
}

/// Returns the rank of each item by its combined score. The best item has rank 0.
fn rank_by_score(scorer: &dyn CandidateScorer, scores: &ScoresByItem) -> BTreeMap<ItemIndex, i64> {
    let mut scored = Vec::with_capacity(scores.len());
    for (&index, source_scores) in scores {
        let candidate = Candidate { index, source_scores: source_scores.clone() };
        scored.push((index, scorer.score(&candidate)));
    }
    scored.sort_by(|(_, a), (_, b)| b.total_cmp(a));

    scored.into_iter().map(|(index, _)| index).zip(0..).collect()
}
