//! The ranking pipeline: all stages of a recommendation, in order.

use std::collections::{BTreeMap, BTreeSet};

use super::filter::combine_filters;
use super::grouping::{ItemGrouping, SlateGroups};
use super::pins::{append_later_pins, list_later_pins, place_pins};
use super::selection::{SlateSelection, select_slate};
use super::{
    Candidate, CandidateFilter, CandidateScorer, CandidateSource, CandidateTable, ExplorationDraw,
    ExplorationOptions, ItemFilter, ItemIndex, ItemLookup, ObjectiveContext, PinnedItem,
    RankingParameter, SlateConstraints, SourceError, SourceScore, UnmetConstraint,
};
use crate::policy::SignalSet;
use crate::ranking::constraints::is_from_place;

/// The number of candidates requested from each source per item of the slate.
const OVERSAMPLE: usize = 4;
/// The fewest candidates requested from each source.
const CANDIDATES_MIN: usize = 100;

/// The parameters of a ranking, from the decision and the request.
#[derive(Debug, Clone, PartialEq)]
pub struct RankingRequest {
    /// The signals that sources may read.
    pub granted_signals: SignalSet,
    /// The number of items wanted.
    pub limit: usize,
    /// The minimums that the packs ask for.
    pub constraints: SlateConstraints,
    /// The objectives besides relevance.
    pub objectives: ObjectiveContext,
    /// The options for random new items.
    pub exploration: ExplorationOptions,
    /// The items with fixed places. A slate with pins is not explored.
    pub pins: Vec<PinnedItem>,
}

impl RankingRequest {
    /// Returns the most candidates of one source, and the length of the shortlist.
    pub(super) fn candidates_max(&self) -> usize {
        self.limit.saturating_mul(OVERSAMPLE).max(CANDIDATES_MIN)
    }
}

/// The items that sources have brought, each with its source's score.
type FoundItems = Vec<(ItemIndex, SourceScore)>;

/// The scores of a slate's items, by index.
type CandidateMap = BTreeMap<ItemIndex, Vec<SourceScore>>;

/// The error of a source that failed.
pub type SourceFailure = SourceError;

/// An item of the result, with its score and the explanation.
#[derive(Debug, Clone, PartialEq)]
pub struct ScoredItem {
    /// The item.
    pub index: ItemIndex,
    /// The sum of the contributions.
    pub score: f32,
    /// The score of each source, with its contribution to the item's score, largest first.
    pub contributions: Vec<(SourceScore, f32)>,
}

impl ScoredItem {
    /// Returns whether a contribution is a reason for an item with this score. That takes a twentieth of it.
    pub fn is_reason(contribution: f32, score: f32) -> bool {
        contribution >= 0.05 * score
    }
}

/// A slate with its explanation.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct RankingResult {
    /// The items, best first under constraints and objectives. Without weighted objectives they are sorted by score.
    pub items: Vec<ScoredItem>,
    /// The weights of the sources that scored shown items, and of the objectives that counted. They sum to 1, largest
    /// first. Limits follow, with weight 0.
    pub main_parameters: Vec<RankingParameter>,
    /// The names of the sources that were asked.
    pub queried_sources: Vec<&'static str>,
    /// The errors of the sources that could not answer.
    pub failures: Vec<SourceFailure>,
    /// The minimums that the slate misses.
    pub unmet_constraints: Vec<UnmetConstraint>,
    /// The items drawn at random, with their probabilities. This stays in the home domain and is in no answer.
    pub explored_items: Vec<ExplorationDraw>,
    /// Whether further items pass the filters.
    pub has_more: bool,
    /// The number of candidates that the slate has no room for.
    pub spare_count: usize,
}

/// Ranks items and composes a slate.
///
/// 1. Each source whose signals are granted brings candidates, and the filters drop some.
/// 2. Each source also scores the candidates that other sources brought. An expensive one scores only the best.
/// 3. The scorer combines the scores, and the slate is composed from the best candidates.
/// 4. The sources that only order score the slate's items.
pub fn rank_items(
    request: &RankingRequest,
    sources: &[Box<dyn CandidateSource + '_>],
    filters: &[Box<dyn CandidateFilter + '_>],
    scorer: &dyn CandidateScorer,
    catalog: &dyn ItemLookup,
) -> RankingResult {
    rank_grouped_items(request, sources, filters, scorer, catalog, None)
}

/// Does what [`rank_items`] does. With a grouping, the slate has one item of each group, besides its pins.
pub fn rank_grouped_items(
    request: &RankingRequest,
    sources: &[Box<dyn CandidateSource + '_>],
    filters: &[Box<dyn CandidateFilter + '_>],
    scorer: &dyn CandidateScorer,
    catalog: &dyn ItemLookup,
    grouping: Option<&dyn ItemGrouping>,
) -> RankingResult {
    let keep = combine_filters(filters, catalog);
    let groups = grouping.map(|grouping| SlateGroups::new(grouping, &request.pins, &keep));
    let context = RankingContext {
        request,
        sources: select_granted(request, sources),
        scorer,
        shelf: catalog,
        keep: &keep,
        groups: groups.as_ref(),
    };
    let queried_sources = context.sources.iter().map(|source| source.name()).collect();
    let later_pins = list_later_pins(request, &keep);
    let count_kept = |name: &str, most| scorer.count_candidates(name, most);
    let eligible = EligibleItems { keep: &keep, later_pins: &later_pins, groups: context.groups };
    let (table, failures) =
        score_candidates(request, &context.sources, &count_kept, eligible, catalog);
    build_result(
        &context,
        table,
        &later_pins,
        RankingResult { queried_sources, failures, ..Default::default() },
    )
}

/// Returns the candidates that [`rank_items`] would choose from, each with the scores of all sources.
pub fn collect_scores(
    request: &RankingRequest,
    sources: &[Box<dyn CandidateSource + '_>],
    filters: &[Box<dyn CandidateFilter + '_>],
    catalog: &dyn ItemLookup,
) -> Vec<Candidate> {
    let keep = combine_filters(filters, catalog);
    let sources = select_granted(request, sources);
    let eligible = EligibleItems { keep: &keep, later_pins: &[], groups: None };
    let (mut table, _) = score_candidates(request, &sources, &|_, most| most, eligible, catalog);
    table.replace_bounds(&sources);
    let to_candidate =
        |&index| Candidate { index, source_scores: table.list_scores(index).collect() };
    table.indices().iter().map(to_candidate).collect()
}

fn select_granted<'a>(
    request: &RankingRequest,
    sources: &'a [Box<dyn CandidateSource + 'a>],
) -> Vec<&'a dyn CandidateSource> {
    let all = sources.iter().map(|source| &**source);
    all.filter(|source| source.required_signals().is_subset(request.granted_signals)).collect()
}

/// The items that may be candidates: those that `keep` accepts, except the pins of later pages.
struct EligibleItems<'a> {
    keep: &'a dyn Fn(ItemIndex) -> bool,
    later_pins: &'a [ItemIndex],
    groups: Option<&'a SlateGroups<'a>>,
}

/// Returns the scored candidates without the pins of later pages, and the errors of the sources that could not answer.
fn score_candidates(
    request: &RankingRequest,
    sources: &[&dyn CandidateSource],
    count_kept: &dyn Fn(&str, usize) -> usize,
    EligibleItems { keep, later_pins, groups }: EligibleItems<'_>,
    catalog: &dyn ItemLookup,
) -> (CandidateTable, Vec<SourceFailure>) {
    let choosing: Vec<_> =
        sources.iter().copied().filter(|source| !source.only_reorders()).collect();
    let wanted = request.candidates_max();
    let mut candidates = FoundItems::with_capacity(choosing.len() * CANDIDATES_MIN / 2);
    let failures = collect_candidates(
        &choosing,
        SourceQuota { most: wanted, count_kept, groups },
        keep,
        None,
        &mut candidates,
    );
    backfill_origin(request, &choosing, catalog, keep, groups, &mut candidates);
    candidates.retain(|(index, _)| !later_pins.contains(index));
    (CandidateTable::new(&candidates, &choosing), failures)
}

/// The number of candidates that one source may add. A minor source adds fewer than `most`.
struct SourceQuota<'a> {
    most: usize,
    count_kept: &'a dyn Fn(&str, usize) -> usize,
    /// Each group counts once.
    groups: Option<&'a SlateGroups<'a>>,
}

/// Asks the sources for candidates and adds them to `candidates`. Returns the errors of those that could not answer.
fn collect_candidates(
    sources: &[&dyn CandidateSource],
    SourceQuota { most, count_kept, groups }: SourceQuota<'_>,
    keep: &dyn Fn(ItemIndex) -> bool,
    mut passing_items: Option<BTreeSet<ItemIndex>>,
    candidates: &mut FoundItems,
) -> Vec<SourceFailure> {
    let mut failures = Vec::new();
    for source in sources {
        let kept = count_kept(source.name(), most);
        let wanted = if source.searches_all_items() { most.max(kept) } else { kept };
        let filter = ItemFilter::new(keep).with_passing_items(passing_items.as_ref());
        let mut found = match source.find_candidates(wanted, &filter) {
            Ok(found) => found,
            Err(failure) => {
                failures.push(failure);
                continue;
            }
        };
        // The check is repeated here, so a source that ignores the filter can't bypass it.
        found.retain(|(index, _)| keep(*index));
        if source.searches_all_items() && found.len() < wanted {
            passing_items = Some(found.iter().map(|(index, _)| *index).collect());
        }
        if let Some(groups) = groups {
            found = groups.offer_candidates(*source, found, kept, keep).unwrap_or_else(|failure| {
                failures.push(failure);
                Vec::new()
            });
        }
        candidates.extend(found.into_iter().take(kept));
    }
    failures
}

/// Asks the sources again for items from one place only. This happens if the packs set a quota for it and too few
/// candidates come from there. It ignores errors, since the first call has reported them.
fn backfill_origin(
    request: &RankingRequest,
    sources: &[&dyn CandidateSource],
    catalog: &dyn ItemLookup,
    keep: &dyn Fn(ItemIndex) -> bool,
    groups: Option<&SlateGroups<'_>>,
    candidates: &mut FoundItems,
) {
    for (place, share) in &request.constraints.origin_quotas.0 {
        let wanted = share.ceil_count(request.limit);
        let local = |index: ItemIndex| is_from_place(catalog, index, place);
        let indices = candidates.iter().map(|(index, _)| *index);
        let mut local_items: BTreeSet<_> = indices.filter(|index| local(*index)).collect();
        if let Some(mut admit) = groups.map(|groups| groups.admit_once(&[])) {
            local_items.retain(|index| admit(*index));
        }
        // To find rare items, sources search much of the catalog. So don't ask if it has no more of them.
        if local_items.len() < wanted.min(catalog.origin_items_max(place)) {
            let _ = collect_candidates(
                sources,
                SourceQuota { most: wanted, count_kept: &|_, most| most, groups },
                &|index| local(index) && keep(index),
                None,
                candidates,
            );
        }
    }
}

/// Adds the missing scores of an item, from the sources that did not bring it.
fn score_with_all_sources(
    sources: &[&dyn CandidateSource],
    index: ItemIndex,
    scores: &mut Vec<SourceScore>,
) {
    for source in sources {
        let name = source.name();
        if scores.iter().all(|score| score.source != name) {
            scores.extend(source.score(index));
        }
    }
}

/// The inputs of the last stages.
struct RankingContext<'a> {
    request: &'a RankingRequest,
    sources: Vec<&'a dyn CandidateSource>,
    scorer: &'a dyn CandidateScorer,
    shelf: &'a dyn ItemLookup,
    keep: &'a dyn Fn(ItemIndex) -> bool,
    groups: Option<&'a SlateGroups<'a>>,
}

fn build_result(
    context: &RankingContext<'_>,
    table: CandidateTable,
    later_pins: &[ItemIndex],
    mut result: RankingResult,
) -> RankingResult {
    let RankingContext { request, shelf: catalog, .. } = context;
    let SlateSelection { slate, tables, candidate_count } =
        select_slate(request, table, &context.sources, context.scorer, *catalog, context.groups);
    let mut indices: Vec<ItemIndex> = slate.items.iter().map(|(index, _)| *index).collect();
    let mut candidates = CandidateMap::new();
    for index in &indices {
        let mut scores = Vec::with_capacity(context.sources.len());
        for table in &tables {
            scores.extend(table.list_scores(*index));
        }
        candidates.insert(*index, scores);
    }
    result.items.reserve(indices.len());
    result.spare_count = candidate_count.saturating_sub(indices.len());
    result.has_more = result.spare_count > 0;
    result.failures.extend(context.order_slate(&mut indices, &mut candidates));
    let mut pinned = place_pins(request, *catalog, context.keep, &mut indices);
    pinned.extend(append_later_pins(later_pins, request.limit, &mut indices));
    result.has_more |= candidates.keys().chain(later_pins).any(|index| !indices.contains(index));
    if pinned.is_empty() && later_pins.is_empty() {
        let mut admit_once = context.groups.map(|groups| groups.admit_once(&indices));
        result.explored_items = request.exploration.explore_slate(
            *catalog,
            &request.constraints,
            &mut |index| {
                admit_once.as_mut().map_or_else(|| (context.keep)(index), |admit| admit(index))
            },
            &mut indices,
        );
    }
    result.unmet_constraints = if result.explored_items.is_empty() && pinned.is_empty() {
        slate.unmet_constraints
    } else {
        request.constraints.find_unmet(*catalog, &indices)
    };
    let by_chance: BTreeSet<ItemIndex> =
        result.explored_items.iter().map(|item| item.index).collect();
    for index in indices {
        let mut scores = candidates.remove(&index).unwrap_or_default();
        if by_chance.contains(&index) {
            score_with_all_sources(&context.sources, index, &mut scores);
            scores.push(ExplorationOptions::source_score());
        }
        let mut item = context.explain_candidate(Candidate { index, source_scores: scores });
        if pinned.contains(&index) {
            item.contributions.insert(0, (PinnedItem::source_score(), 0.0));
        }
        result.items.push(item);
    }
    result.main_parameters = main_parameters(context, &result);
    result
}

impl RankingContext<'_> {
    /// Adds the scores of the sources that only order. Each item then moves by as many places as they change its rank, so
    /// an order that objectives made stays where these sources say nothing.
    fn order_slate(
        &self,
        indices: &mut Vec<ItemIndex>,
        scores: &mut CandidateMap,
    ) -> Vec<SourceFailure> {
        let ordering: Vec<_> = self.sources.iter().copied().filter(|s| s.only_reorders()).collect();
        if ordering.is_empty() {
            return Vec::new();
        }
        let chosen: BTreeSet<_> = indices.iter().copied().collect();
        let before = self.rank_by_score(scores);
        let is_chosen = |index| chosen.contains(&index);
        let mut found = FoundItems::new();
        let failures = collect_candidates(
            &ordering,
            SourceQuota { most: indices.len(), count_kept: &|_, most| most, groups: None },
            &is_chosen,
            Some(chosen.clone()),
            &mut found,
        );
        for (index, score) in found {
            let own = scores.entry(index).or_default();
            // An item and its SKU can both be popular.
            if own.iter().all(|other| other.source != score.source) {
                own.push(score);
            }
        }
        let after = self.rank_by_score(scores);
        let rank = |ranks: &BTreeMap<ItemIndex, i64>, index| {
            ranks.get(&index).copied().unwrap_or_default()
        };
        let mut moved: Vec<_> = (0..)
            .zip(indices.drain(..))
            .map(|(place, index)| (place + rank(&after, index) - rank(&before, index), index))
            .collect();
        moved.sort_by_key(|(place, _)| *place);
        indices.extend(moved.into_iter().map(|(_, index)| index));
        failures
    }

    /// Returns the place of each item by its score.
    fn rank_by_score(&self, scores: &CandidateMap) -> BTreeMap<ItemIndex, i64> {
        let sum = |(index, scores): (&ItemIndex, &Vec<SourceScore>)| {
            (*index, self.scorer.score(&Candidate { index: *index, source_scores: scores.clone() }))
        };
        let mut scored: Vec<_> = scores.iter().map(sum).collect();
        scored.sort_by(|a, b| b.1.total_cmp(&a.1));
        scored.into_iter().map(|(index, _)| index).zip(0..).collect()
    }

    fn explain_candidate(&self, candidate: Candidate) -> ScoredItem {
        let index = candidate.index;
        let score = self.scorer.score(&candidate);
        let explain = |source_score: SourceScore| {
            let share = self.scorer.contribution(index, &source_score);
            if ScoredItem::is_reason(share, score) {
                (add_explanation_item(&self.sources, index, source_score), share)
            } else {
                (source_score, share)
            }
        };
        let mut contributions: Vec<_> = candidate.source_scores.into_iter().map(explain).collect();
        contributions.sort_by(|a, b| b.1.total_cmp(&a.1));
        ScoredItem { index, score, contributions }
    }
}

/// Returns the weights of everything that shaped the slate: sources, objectives, exploration and pins.
fn main_parameters(context: &RankingContext<'_>, result: &RankingResult) -> Vec<RankingParameter> {
    let contributions = result.items.iter().flat_map(|item| &item.contributions);
    let used: Vec<&'static str> = contributions.map(|(score, _)| score.source).collect();
    let mut parameters =
        context.request.objectives.main_parameters(context.scorer.main_parameters(&used));
    // These two fill places and score nothing. Each weighs its share of the places, and the other weights shrink.
    for source in [ExplorationOptions::NAME, PinnedItem::NAME] {
        let places = used.iter().filter(|name| **name == source).count();
        if places > 0 {
            let weight = places as f32 / result.items.len() as f32;
            for other in &mut parameters {
                other.weight *= 1.0 - weight;
            }
            parameters.push(RankingParameter { source, weight });
            parameters.sort_by(|a, b| b.weight.total_cmp(&a.weight));
        }
    }
    parameters
}

/// Adds the item that explains the score. This happens only for shown items, to save work.
fn add_explanation_item(
    sources: &[&dyn CandidateSource],
    index: ItemIndex,
    source_score: SourceScore,
) -> SourceScore {
    let source = sources.iter().find(|source| source.name() == source_score.source);
    let explanation_item = source.and_then(|source| source.explanation_item(index));
    SourceScore { explanation_item, ..source_score }
}
