//! The beam search in the frozen graph. It starts at some entry points and always continues from the best candidates.

use std::ops::Range;

use crate::error::AnnError;
use crate::graph::candidates::CandidateList;
use crate::graph::links::NeighborGraph;
use crate::graph::visited::VisitedSet;
use crate::memory::matrix::MatrixView;
use crate::quantized::dispatch::dispatch_kernel;
use crate::quantized::score::{ScoredIds, score_above};
use crate::quantized::{
    FITTED_SHARE, QuantizedQuery, QuantizedVectors, Quantizer, ScoreOrder, dispatch,
};

/// Nodes whose codes are all compared to find a start. They take the place of HNSW's upper layers.
const ENTRY_POINTS: usize = 256;
/// The positions of their codes.
static ENTRY_INDICES: [u32; ENTRY_POINTS] = count_up();
/// The number of these from which the search starts.
const BEST_ENTRY_POINTS: usize = 8;
/// Candidates expanded at a time. Each round has a chain of waits and wrong predictions, which they share. More than two
/// expand too many nodes in vain.
const EXPANSION_BATCH: usize = 2;
/// Steps between two updates of the threshold while some candidates fail the filter. Finding the `k`-th candidate
/// that passes then takes a while.
const THRESHOLD_UPDATE_INTERVAL: usize = 4;

#[expect(clippy::indexing_slicing, reason = "the compiler runs it")]
const fn count_up() -> [u32; ENTRY_POINTS] {
    let mut numbers = [0; ENTRY_POINTS];
    let mut number = 0;
    while (number as usize) < ENTRY_POINTS {
        numbers[number as usize] = number;
        number += 1;
    }
    numbers
}

/// A graph with the codes of its nodes.
#[derive(Debug)]
pub(crate) struct QuantizedGraph {
    pub(crate) quantizer: Quantizer,
    pub(crate) codes: QuantizedVectors,
    pub(crate) adjacency: NeighborGraph,
    entry_points: Vec<u32>,
    entry_codes: QuantizedVectors,
}

/// The cost of a search.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct SearchStats {
    /// Codes compared.
    pub(crate) compared: usize,
    /// Nodes expanded.
    pub(crate) expanded: usize,
    /// Whether the budget ended the search.
    pub(crate) budget_exhausted: bool,
}

/// Memory that searches use again and again.
#[derive(Debug, Default)]
pub(crate) struct SearchScratch {
    pub(crate) candidates: CandidateList,
    pub(crate) scored_ids: ScoredIds,
    visited_nodes: VisitedSet,
    two_hop_nodes: Vec<u32>,
}

/// The lists that a comparison of nodes writes to.
pub(crate) struct ScoreBuffers<'a> {
    candidates: &'a mut CandidateList,
    scored_ids: &'a mut ScoredIds,
}

impl SearchScratch {
    /// The nodes that an expansion listed.
    #[inline(always)]
    pub(crate) fn expanded_nodes(&self, filter_mode: FilterMode, range: Range<usize>) -> &[u32] {
        match filter_mode {
            FilterMode::PostFilter => self.visited_nodes.nodes_in_range(range),
            FilterMode::TwoHop => self.two_hop_nodes.get(range).unwrap_or_default(),
        }
    }

    /// Returns the best `count` of all nodes that the last search has compared, in any order.
    pub(crate) fn select_compared(
        &mut self,
        graph: &QuantizedGraph,
        query: &QuantizedQuery,
        count: usize,
    ) -> Vec<u32> {
        let nodes = self.visited_nodes.nodes_in_range(0..self.visited_nodes.len());
        score_above(&graph.codes, query, nodes, i32::MIN, &mut self.scored_ids, &[]);
        let mut scores = self.scored_ids.scores().to_vec();
        let at = scores.len().saturating_sub(count);
        let least = if at == 0 { i32::MIN } else { *scores.select_nth_unstable(at).1 - 1 };
        score_above(&graph.codes, query, nodes, least, &mut self.scored_ids, &[]);
        self.scored_ids.iter().map(|(_, node)| node).collect()
    }

    /// Borrows the lists that a comparison writes to, and the nodes that an expansion listed.
    #[inline(always)]
    pub(crate) fn split_borrows(
        &mut self,
        filter_mode: FilterMode,
        range: Range<usize>,
    ) -> (ScoreBuffers<'_>, &[u32]) {
        let Self { candidates, scored_ids, visited_nodes, two_hop_nodes } = self;
        let list = match filter_mode {
            FilterMode::PostFilter => visited_nodes.nodes_in_range(range),
            FilterMode::TwoHop => two_hop_nodes.get(range).unwrap_or_default(),
        };
        (ScoreBuffers { candidates, scored_ids }, list)
    }
}

/// The treatment of nodes that fail the filter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FilterMode {
    /// They are compared like others, but not returned.
    PostFilter,
    /// They are not compared. The search follows their links at once.
    TwoHop,
}

/// The parameters of a beam search.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BeamParams<'a> {
    /// Passing nodes to keep.
    pub(crate) ef: usize,
    /// The greatest number of nodes to visit.
    pub(crate) budget: usize,
    pub(crate) filter_mode: FilterMode,
    /// The rule that ends the search before it has expanded all candidates.
    pub(crate) early_stop: Option<EarlyStop>,
    /// Nodes to start from, besides the usual entry points.
    pub(crate) extra_entry_points: &'a [u32],
}

/// The rule that ends a search early. The *gap* of a candidate is how far its score is from the best possible one.
/// The search stops at candidates whose gap exceeds `gap_ratio` times that of the `k`-th.
#[derive(Debug, Clone, Copy)]
pub(crate) struct EarlyStop {
    /// Rows wanted.
    pub(crate) k: usize,
    /// Candidates that are examined in any case, because this many are scored exactly.
    pub(crate) candidates_min: usize,
    /// The allowed gap, as a multiple of the `k`-th candidate's gap.
    pub(crate) gap_ratio: f32,
}

impl EarlyStop {
    /// The score below which candidates no longer count. `None` while there are too few candidates.
    #[inline(always)]
    fn score_floor(self, query: &QuantizedQuery, candidates: &CandidateList) -> Option<i32> {
        let least = candidates.score_at_rank(self.candidates_min)?;
        Some(query.score_at_gap_ratio(candidates.score_at_rank(self.k)?, self.gap_ratio).min(least))
    }
}

/// A beam search that is compiled for each instruction set.
struct SimdBeamSearch<'a, P: Fn(u32) -> bool> {
    graph: &'a QuantizedGraph,
    query: &'a QuantizedQuery,
    params: BeamParams<'a>,
    passes: &'a P,
    scratch: &'a mut SearchScratch,
}

impl<P: Fn(u32) -> bool> dispatch::SimdKernel for SimdBeamSearch<'_, P> {
    type Output = SearchStats;

    #[inline(always)]
    fn run(self) -> SearchStats {
        self.graph.search_inner(self.query, self.params, self.passes, self.scratch)
    }
}

impl QuantizedGraph {
    /// Builds a graph of `rows` with these links, at most `links_max` for each node.
    pub(crate) fn from_links(
        rows: MatrixView<'_>,
        order: ScoreOrder,
        lists: &[Vec<u32>],
        links_max: usize,
    ) -> Result<Self, AnnError> {
        Self::new(rows, order, FITTED_SHARE, NeighborGraph::from_lists(lists, links_max)?)
    }

    /// Builds a graph of `rows` with these links. The scale of its codes fits a share of `fitted` of the values.
    pub(crate) fn new(
        rows: MatrixView<'_>,
        order: ScoreOrder,
        fitted: f64,
        adjacency: NeighborGraph,
    ) -> Result<Self, AnnError> {
        let quantizer = Quantizer::fit(rows, order, fitted);
        let codes = QuantizedVectors::from_vectors(&quantizer, rows.len(), rows.iter())?;
        Self::from_codes(quantizer, codes, adjacency)
    }

    /// Builds a graph from codes and links. There must be a code for each node.
    pub(crate) fn from_codes(
        quantizer: Quantizer,
        codes: QuantizedVectors,
        adjacency: NeighborGraph,
    ) -> Result<Self, AnnError> {
        let step = (adjacency.node_count() / ENTRY_POINTS).max(1);
        let nodes = u32::try_from(adjacency.node_count()).unwrap_or(u32::MAX);
        let entry_points: Vec<u32> = (0..nodes).step_by(step).take(ENTRY_POINTS).collect();
        let entry_codes = codes.gather(&entry_points)?;
        Ok(Self { quantizer, codes, adjacency, entry_points, entry_codes })
    }

    /// Returns the graph with other links. These may be of its first nodes only.
    pub(crate) fn with_links(self, lists: &[Vec<u32>], links_max: usize) -> Result<Self, AnnError> {
        Self::from_codes(self.quantizer, self.codes, NeighborGraph::from_lists(lists, links_max)?)
    }

    /// The nodes that a search may start from.
    pub(crate) fn entry_points(&self) -> &[u32] {
        &self.entry_points
    }

    /// Fills `scratch.candidates` with the best `ef` passing nodes that it finds.
    pub(crate) fn search(
        &self,
        query: &QuantizedQuery,
        params: BeamParams<'_>,
        passes: &impl Fn(u32) -> bool,
        scratch: &mut SearchScratch,
    ) -> SearchStats {
        dispatch_kernel(SimdBeamSearch { graph: self, query, params, passes, scratch })
    }

    #[inline(always)]
    fn search_inner(
        &self,
        query: &QuantizedQuery,
        params: BeamParams<'_>,
        passes: &impl Fn(u32) -> bool,
        scratch: &mut SearchScratch,
    ) -> SearchStats {
        let mut stats = self.start_search(query, params, passes, scratch);
        let mut now = 0..0;
        loop {
            let next = self.expand_best(params, passes, scratch, &mut stats);
            if now.is_empty() && next.is_none() {
                return stats;
            }
            let next = next.unwrap_or(now.end..now.end);
            let (front, list) = scratch.split_borrows(params.filter_mode, 0..next.end);
            let now_list = list.get(now).unwrap_or_default();
            let next_list = list.get(next.clone());
            // The next codes arrive while these are compared.
            self.score_nodes(query, params, passes, front, now_list, next_list.unwrap_or_default());
            now = next;
        }
    }

    /// Compares some nodes and puts the good ones into the candidate list. Prefetches the codes of `wanted`, which
    /// are compared next. Also prefetches the links of the new candidates.
    #[inline(always)]
    pub(crate) fn score_nodes(
        &self,
        query: &QuantizedQuery,
        params: BeamParams<'_>,
        passes: &impl Fn(u32) -> bool,
        ScoreBuffers { candidates, scored_ids }: ScoreBuffers<'_>,
        now: &[u32],
        wanted: &[u32],
    ) {
        if let Some(stop) = params.early_stop
            && (candidates.has_only_passing()
                || candidates.cursor().is_multiple_of(THRESHOLD_UPDATE_INTERVAL))
            && let Some(floor) = stop.score_floor(query, candidates)
        {
            candidates.raise_floor(floor);
        }
        score_above(&self.codes, query, now, candidates.threshold(), scored_ids, wanted);
        for (score, node) in scored_ids.iter() {
            let passes = params.filter_mode == FilterMode::TwoHop || passes(node);
            self.adjacency.prefetch(node);
            candidates.push(score, node, passes);
        }
    }

    /// Puts the best entry points and the extra ones into the empty candidate list.
    #[inline(always)]
    pub(crate) fn start_search(
        &self,
        query: &QuantizedQuery,
        params: BeamParams<'_>,
        passes: &impl Fn(u32) -> bool,
        scratch: &mut SearchScratch,
    ) -> SearchStats {
        let SearchScratch { candidates, scored_ids, visited_nodes, two_hop_nodes } = scratch;
        candidates.reset(params.ef);
        visited_nodes.reset(self.adjacency.node_count());
        two_hop_nodes.clear();
        visited_nodes.reserve(self.entry_points.len() + params.extra_entry_points.len());
        let indices = ENTRY_INDICES.get(..self.entry_points.len()).unwrap_or(&ENTRY_INDICES);
        score_above(&self.entry_codes, query, indices, i32::MIN, scored_ids, &[]);
        for (score, index) in find_best_of_lanes(scored_ids.scores()).take(indices.len()) {
            let node = self.entry_points.get(index).copied().unwrap_or_default();
            self.adjacency.prefetch(node);
            if visited_nodes.insert(node) {
                candidates.push(score, node, passes(node));
            }
        }
        score_above(&self.codes, query, params.extra_entry_points, i32::MIN, scored_ids, &[]);
        for (score, node) in scored_ids.iter() {
            if visited_nodes.insert(node) {
                candidates.push(score, node, passes(node));
            }
        }
        SearchStats {
            compared: self.entry_points.len() + params.extra_entry_points.len(),
            ..SearchStats::default()
        }
    }

    /// Expands the best candidates: it lists their unvisited neighbours and returns their range in the list. Returns
    /// `None` if there was no candidate, or no budget.
    #[inline(always)]
    pub(crate) fn expand_best(
        &self,
        params: BeamParams<'_>,
        passes: &impl Fn(u32) -> bool,
        scratch: &mut SearchScratch,
        stats: &mut SearchStats,
    ) -> Option<Range<usize>> {
        let SearchScratch { candidates, visited_nodes, two_hop_nodes, .. } = scratch;
        if visited_nodes.len() >= params.budget {
            stats.budget_exhausted = candidates.expand_next().is_some();
            return None;
        }
        let met = visited_nodes.len();
        let taken = two_hop_nodes.len();
        let before = stats.expanded;
        while stats.expanded < before + EXPANSION_BATCH {
            let Some(node) = candidates.expand_next() else { break };
            stats.expanded += 1;
            match params.filter_mode {
                FilterMode::PostFilter => visited_nodes.insert_all(self.adjacency.neighbors(node)),
                FilterMode::TwoHop => {
                    self.expand_two_hop(node, passes, visited_nodes, two_hop_nodes)
                }
            }
        }
        let found = match params.filter_mode {
            FilterMode::PostFilter => met..visited_nodes.len(),
            FilterMode::TwoHop => taken..two_hop_nodes.len(),
        };
        stats.compared += found.len();
        (stats.expanded > before).then_some(found)
    }

    /// Lists the neighbours that pass the filter. In place of a failing neighbour, it lists that node's passing
    /// neighbours.
    #[inline(always)]
    fn expand_two_hop(
        &self,
        node: u32,
        passes: &impl Fn(u32) -> bool,
        visited_nodes: &mut VisitedSet,
        two_hop_nodes: &mut Vec<u32>,
    ) {
        self.adjacency.neighbors(node).visit_links(|link| {
            let beyond = self.adjacency.neighbors(link);
            visited_nodes.reserve(1 + beyond.len());
            if !visited_nodes.insert(link) {
                return;
            }
            if passes(link) {
                two_hop_nodes.push(link);
            } else {
                beyond.visit_links(|far| {
                    if passes(far) && visited_nodes.insert(far) {
                        two_hop_nodes.push(far);
                    }
                });
            }
        });
    }
}

/// Returns the best score at the positions 0, 8, 16 and so on, then at 1, 9, 17, each with its position. That takes no
/// branch, and the best of all is among them.
#[inline(always)]
fn find_best_of_lanes(scores: &[i32]) -> impl Iterator<Item = (i32, usize)> {
    let mut best = [i32::MIN; BEST_ENTRY_POINTS];
    let mut rounds = [0_u32; BEST_ENTRY_POINTS];
    let (whole, rest) = scores.as_chunks::<BEST_ENTRY_POINTS>();
    let mut last = best;
    for (slot, score) in last.iter_mut().zip(rest) {
        *slot = *score;
    }
    for (round, scores) in (0..).zip(whole.iter().chain([&last])) {
        for ((best, best_round), &score) in best.iter_mut().zip(&mut rounds).zip(scores) {
            *best_round = if score > *best { round } else { *best_round };
            *best = score.max(*best);
        }
    }
    let positions =
        (0..).zip(rounds).map(|(lane, round)| round as usize * BEST_ENTRY_POINTS + lane);
    best.into_iter().zip(positions)
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;

    /// A graph in which every node has links to its eight nearest nodes.
    fn map(values: &[f32], width: usize, order: ScoreOrder) -> QuantizedGraph {
        let rows = MatrixView::new(width, values);
        let nodes: Vec<u32> = (0u32..).take(rows.len()).collect();
        let near = |&node: &u32| {
            let own = rows.row(node as usize);
            let distances = rows.iter().map(|other| dispatch::squared_distance(own, other));
            let mut near: Vec<_> = distances.zip(0..).filter(|n| n.1 != node).collect();
            near.sort_unstable_by(|a, b| a.0.total_cmp(&b.0));
            near.into_iter().map(|(_, other)| other).take(8).collect()
        };
        QuantizedGraph::from_links(rows, order, &nodes.iter().map(near).collect::<Vec<_>>(), 8)
            .unwrap()
    }

    proptest! {
        #[test]
        fn a_walk_stops_where_candidates_are_too_far_and_no_earlier(
            values in prop::collection::vec(-1.0f32..1.0, 8 * 300..8 * 500),
            ratio in 1.0f32..2.0,
            half in any::<bool>(),
            by_distance in any::<bool>(),
        ) {
            let order = if by_distance { ScoreOrder::Distance } else { ScoreOrder::Product };
            let graph = map(&values[..values.len() / 8 * 8], 8, order);
            let query = graph.quantizer.encode_query(&values[3..11]);
            let passes = |node: u32| !half || node.is_multiple_of(2);
            let search = |early_stop: Option<EarlyStop>| {
                let mut scratch = SearchScratch::default();
                let filter_mode = FilterMode::PostFilter;
                let params = BeamParams {
                    ef: 60,
                    budget: usize::MAX,
                    filter_mode,
                    early_stop,
                    extra_entry_points: &[],
                };
                let stats = graph.search(&query, params, &passes, &mut scratch);
                (stats, scratch.candidates.iter_passing().collect::<Vec<_>>())
            };
            let k = 5;
            let candidates_min = 15;
            let (whole, all) = search(None);
            assert_eq!(
                search(Some(EarlyStop { k, candidates_min, gap_ratio: 1e6 })),
                (whole, all.clone())
            );
            let (stats, found) = search(Some(EarlyStop { k, candidates_min, gap_ratio: ratio }));
            assert!(stats.compared <= whole.compared && found.len() >= candidates_min);
            // The search left out only candidates that are beyond the ratio and not among those always examined.
            let floor =
                query.score_at_gap_ratio(found[k - 1].0, ratio).min(found[candidates_min - 1].0);
            assert!(found.iter().zip(&all).all(|(f, a)| f.0 <= a.0));
            assert!(half || found.iter().all(|f| f.0 >= floor));
        }
    }
}
