//! The beam search in the frozen graph. It starts at some entry points and always continues from the best candidates.

#![expect(
    clippy::indexing_slicing,
    reason = "positions and ranges come from the search itself, and a default would hide a wrong one"
)]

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

/// The number of nodes that every search compares to find a good start. They replace the upper layers of HNSW.
const ENTRY_POINTS: usize = 256;
/// The positions of the entry points in `entry_codes`: 0, 1, 2 and so on.
static ENTRY_INDICES: [u32; ENTRY_POINTS] = count_up();
/// The number of extra entry points that are compared while the codes of the next ones arrive.
const ENTRY_BLOCK: usize = 64;
/// Up to this length, a sorted list of candidates is faster than heaps.
const SORTED_MIN: usize = 160;
/// The sorted candidates beyond those that are scored exactly. They stand in for deleted rows.
const SORTED_SPARE: usize = 32;
/// The number of entry points from which the search starts.
const BEST_ENTRY_POINTS: usize = 8;
/// The number of candidates expanded in one round. They share the round's cache misses and branch mispredictions. With
/// more than two, too many nodes are expanded needlessly.
const EXPANSION_BATCH: usize = 2;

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

/// The buffers that searches reuse, so that they need not allocate.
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
    /// Returns the nodes that an expansion has listed.
    #[inline(always)]
    pub(crate) fn expanded_nodes(&self, filter_mode: FilterMode, range: Range<usize>) -> &[u32] {
        match filter_mode {
            FilterMode::PostFilter => self.visited_nodes.nodes_in_range(range),
            FilterMode::TwoHop => &self.two_hop_nodes[range],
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
        let surplus = scores.len().saturating_sub(count);
        let threshold = if surplus == 0 {
            i32::MIN
        } else {
            let (_, worst_selected, _) = scores.select_nth_unstable(surplus);
            *worst_selected - 1
        };

        score_above(&graph.codes, query, nodes, threshold, &mut self.scored_ids, &[]);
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
        let nodes = match filter_mode {
            FilterMode::PostFilter => visited_nodes.nodes_in_range(range),
            FilterMode::TwoHop => &two_hop_nodes[range],
        };
        (ScoreBuffers { candidates, scored_ids }, nodes)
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
    /// The width of the beam: the number of passing nodes to keep.
    pub(crate) ef: usize,
    /// The greatest number of nodes to visit.
    pub(crate) budget: usize,
    pub(crate) filter_mode: FilterMode,
    /// The rule that ends the search before it has expanded all candidates.
    pub(crate) early_stop: Option<EarlyStop>,
    /// Nodes to start from, besides the usual entry points.
    pub(crate) extra_entry_points: &'a [u32],
}

/// The rule for a second start. The best nodes for a query between several clusters lie in clusters that no link joins, so
/// a beam stays in the first one that it finds. Such a query shows itself by results that are unusually far away. The
/// search then compares a sample of all nodes, and goes on from the good ones.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SecondStart {
    /// The number of results wanted.
    pub(crate) k: usize,
    /// The greatest gap of the `k`-th result with which the search ends at once.
    pub(crate) gap_max: f32,
    /// The distance between two nodes of the sample.
    pub(crate) step: usize,
}

/// The rule that ends a search early. The *gap* of a candidate is how far its score is from the best possible one.
/// The search stops at candidates whose gap exceeds `gap_ratio` times that of the `k`-th.
#[derive(Debug, Clone, Copy)]
pub(crate) struct EarlyStop {
    /// The number of results wanted.
    pub(crate) k: usize,
    /// Candidates that are examined in any case, because this many are scored exactly.
    pub(crate) candidates_min: usize,
    /// The allowed gap, as a multiple of the `k`-th candidate's gap.
    pub(crate) gap_ratio: f32,
}

impl EarlyStop {
    /// Returns the score below which candidates are dropped, or `None` while there are too few candidates.
    #[inline(always)]
    fn score_min(self, query: &QuantizedQuery, candidates: &CandidateList) -> Option<i32> {
        let last_examined_score = candidates.score_at_rank(self.candidates_min)?;
        let kth_score = candidates.score_at_rank(self.k)?;
        Some(query.score_at_gap_ratio(kth_score, self.gap_ratio).min(last_examined_score))
    }
}

/// A beam search that is compiled for each instruction set.
struct SimdBeamSearch<'a, P: Fn(u32) -> bool> {
    graph: &'a QuantizedGraph,
    query: &'a QuantizedQuery,
    params: BeamParams<'a>,
    second_start: Option<SecondStart>,
    passes: &'a P,
    scratch: &'a mut SearchScratch,
}

impl<P: Fn(u32) -> bool> dispatch::SimdKernel for SimdBeamSearch<'_, P> {
    type Output = SearchStats;

    #[inline(always)]
    fn run(self) -> SearchStats {
        self.graph.search_inner(
            self.query,
            self.params,
            self.second_start,
            self.passes,
            self.scratch,
        )
    }
}

impl QuantizedGraph {
    /// Builds a graph of `vectors` with these links, at most `links_max` for each node.
    pub(crate) fn from_links(
        vectors: MatrixView<'_>,
        order: ScoreOrder,
        lists: &[Vec<u32>],
        links_max: usize,
    ) -> Result<Self, AnnError> {
        Self::new(vectors, order, FITTED_SHARE, NeighborGraph::from_lists(lists, links_max)?)
    }

    /// Builds a graph of `vectors` with these links. The range of its codes covers `fitted_share` of the values.
    pub(crate) fn new(
        vectors: MatrixView<'_>,
        order: ScoreOrder,
        fitted_share: f64,
        adjacency: NeighborGraph,
    ) -> Result<Self, AnnError> {
        let quantizer = Quantizer::fit(vectors, order, fitted_share);
        let codes = QuantizedVectors::from_vectors(&quantizer, vectors.len(), vectors.iter())?;
        Self::from_codes(quantizer, codes, adjacency)
    }

    /// Builds a graph from codes and links. There must be a code for each node.
    pub(crate) fn from_codes(
        quantizer: Quantizer,
        codes: QuantizedVectors,
        adjacency: NeighborGraph,
    ) -> Result<Self, AnnError> {
        let step = (adjacency.node_count() / ENTRY_POINTS).max(1);
        let node_count = u32::try_from(adjacency.node_count()).unwrap_or(u32::MAX);
        let entry_points: Vec<u32> = (0..node_count).step_by(step).take(ENTRY_POINTS).collect();
        let entry_codes = codes.gather(&entry_points)?;

        Ok(Self { quantizer, codes, adjacency, entry_points, entry_codes })
    }

    /// Returns the graph with other links. These may be of its first nodes only.
    pub(crate) fn with_links(self, lists: &[Vec<u32>], links_max: usize) -> Result<Self, AnnError> {
        Self::from_codes(self.quantizer, self.codes, NeighborGraph::from_lists(lists, links_max)?)
    }

    /// Returns the nodes that a search may start from.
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
        self.search_adaptively(query, params, None, passes, scratch)
    }

    /// Does the same, with a second start for a query that needs it.
    pub(crate) fn search_adaptively(
        &self,
        query: &QuantizedQuery,
        params: BeamParams<'_>,
        second_start: Option<SecondStart>,
        passes: &impl Fn(u32) -> bool,
        scratch: &mut SearchScratch,
    ) -> SearchStats {
        dispatch_kernel(SimdBeamSearch {
            graph: self,
            query,
            params,
            second_start,
            passes,
            scratch,
        })
    }

    #[inline(always)]
    fn search_inner(
        &self,
        query: &QuantizedQuery,
        params: BeamParams<'_>,
        mut second_start: Option<SecondStart>,
        passes: &impl Fn(u32) -> bool,
        scratch: &mut SearchScratch,
    ) -> SearchStats {
        let mut stats = self.start_search(query, params, passes, scratch);

        // Expansion runs one round ahead of scoring, so that the next round's codes are prefetched while the current
        // ones are compared. Both ranges are positions in one list of nodes, which only grows.
        let mut current = 0..0;
        loop {
            let next = match self.expand_best(params, passes, scratch, &mut stats) {
                Some(listed) => listed,
                None if current.is_empty() => {
                    let Some(start) = second_start.take().filter(|start| {
                        let kth_score = scratch.candidates.score_at_rank(start.k);
                        !stats.budget_exhausted
                            && kth_score
                                .is_some_and(|score| query.gap(score) as f32 > start.gap_max)
                    }) else {
                        return stats;
                    };
                    let node_count = u32::try_from(self.adjacency.node_count()).unwrap_or(u32::MAX);
                    let sample: Vec<u32> = (0..node_count).step_by(start.step).collect();
                    self.add_entry_points(query, &sample, passes, scratch);
                    stats.compared += sample.len();
                    continue;
                }
                None => current.end..current.end,
            };

            let (buffers, nodes) = scratch.split_borrows(params.filter_mode, 0..next.end);
            self.score_nodes(query, params, passes, buffers, &nodes[current], &nodes[next.clone()]);
            current = next;
        }
    }

    /// Compares some nodes and puts the good ones into the candidate list. Prefetches the codes of `next_nodes`,
    /// which are compared next. Also prefetches the links of the new candidates.
    #[inline(always)]
    pub(crate) fn score_nodes(
        &self,
        query: &QuantizedQuery,
        params: BeamParams<'_>,
        passes: &impl Fn(u32) -> bool,
        ScoreBuffers { candidates, scored_ids }: ScoreBuffers<'_>,
        nodes: &[u32],
        next_nodes: &[u32],
    ) {
        if let Some(stop) = params.early_stop
            && let Some(score_min) = stop.score_min(query, candidates)
        {
            candidates.raise_score_min(score_min);
        }

        score_above(&self.codes, query, nodes, candidates.threshold(), scored_ids, next_nodes);
        for (score, node) in scored_ids.iter() {
            // A two-hop expansion lists only nodes that pass.
            let is_passing = params.filter_mode == FilterMode::TwoHop || passes(node);
            self.adjacency.prefetch(node);
            candidates.push(score, node, is_passing);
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
        let read_count = params.early_stop.map_or(params.ef, |stop| stop.candidates_min);
        candidates.reset_partly_sorted(params.ef, (read_count + SORTED_SPARE).max(SORTED_MIN));
        visited_nodes.reset(self.adjacency.node_count());
        two_hop_nodes.clear();
        visited_nodes.reserve(self.entry_points.len());

        let entry_count = self.entry_points.len();
        let positions = &ENTRY_INDICES[..entry_count];
        score_above(&self.entry_codes, query, positions, i32::MIN, scored_ids, &[]);
        // In a graph with fewer entry points than lanes, the last lanes are empty and their positions don't exist.
        for (score, position) in find_best_of_lanes(scored_ids.scores()).take(entry_count) {
            let node = self.entry_points[position];
            self.adjacency.prefetch(node);
            if visited_nodes.insert(node) {
                candidates.push(score, node, passes(node));
            }
        }

        self.add_entry_points(query, params.extra_entry_points, passes, scratch);
        SearchStats {
            compared: entry_count + params.extra_entry_points.len(),
            ..SearchStats::default()
        }
    }

    /// Compares nodes that no link has led to, and puts the good ones into the candidate list.
    #[inline(always)]
    fn add_entry_points(
        &self,
        query: &QuantizedQuery,
        nodes: &[u32],
        passes: &impl Fn(u32) -> bool,
        scratch: &mut SearchScratch,
    ) {
        let SearchScratch { candidates, scored_ids, visited_nodes, .. } = scratch;
        let mut blocks = nodes.chunks(ENTRY_BLOCK).peekable();
        while let Some(block) = blocks.next() {
            let next = blocks.peek().copied().unwrap_or_default();
            score_above(&self.codes, query, block, candidates.threshold(), scored_ids, next);
            for (score, node) in scored_ids.iter() {
                if visited_nodes.insert(node) {
                    candidates.push(score, node, passes(node));
                }
            }
        }
    }

    /// Expands the best candidates: it lists their unvisited neighbors and returns their range in the list. Returns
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

        let visited_start = visited_nodes.len();
        let two_hop_start = two_hop_nodes.len();
        let expanded_before = stats.expanded;
        while stats.expanded < expanded_before + EXPANSION_BATCH {
            let Some(node) = candidates.expand_next() else { break };
            stats.expanded += 1;
            match params.filter_mode {
                FilterMode::PostFilter => visited_nodes.insert_all(self.adjacency.neighbors(node)),
                FilterMode::TwoHop => {
                    self.expand_two_hop(node, passes, visited_nodes, two_hop_nodes)
                }
            }
        }

        let listed = match params.filter_mode {
            FilterMode::PostFilter => visited_start..visited_nodes.len(),
            FilterMode::TwoHop => two_hop_start..two_hop_nodes.len(),
        };
        stats.compared += listed.len();

        if stats.expanded > expanded_before { Some(listed) } else { None }
    }

    /// Lists the neighbors that pass the filter. In place of a failing neighbor, it lists that node's passing
    /// neighbors.
    #[inline(always)]
    fn expand_two_hop(
        &self,
        node: u32,
        passes: &impl Fn(u32) -> bool,
        visited_nodes: &mut VisitedSet,
        two_hop_nodes: &mut Vec<u32>,
    ) {
        self.adjacency.neighbors(node).visit_links(|link| {
            let second_hop = self.adjacency.neighbors(link);
            visited_nodes.reserve(1 + second_hop.len());
            if !visited_nodes.insert(link) {
                return;
            }

            if passes(link) {
                two_hop_nodes.push(link);
            } else {
                second_hop.visit_links(|far_link| {
                    if passes(far_link) && visited_nodes.insert(far_link) {
                        two_hop_nodes.push(far_link);
                    }
                });
            }
        });
    }
}

/// Deals the scores into [`BEST_ENTRY_POINTS`] lanes, and returns the best score of each lane with its position.
///
/// Lane 0 has the positions 0, 8, 16 and so on. Unlike a true top eight, this needs no branch, and the best score of all
/// is still among the results. A lane without scores returns `i32::MIN` and its first position.
#[inline(always)]
fn find_best_of_lanes(scores: &[i32]) -> impl Iterator<Item = (i32, usize)> {
    let (chunks, remainder) = scores.as_chunks::<BEST_ENTRY_POINTS>();
    // The padding is never greater than a lane's best score, so its position is never chosen.
    let mut last_chunk = [i32::MIN; BEST_ENTRY_POINTS];
    for (slot, score) in last_chunk.iter_mut().zip(remainder) {
        *slot = *score;
    }

    let mut best_scores = [i32::MIN; BEST_ENTRY_POINTS];
    let mut best_chunks = [0_u32; BEST_ENTRY_POINTS];
    for (number, chunk) in (0..).zip(chunks.iter().chain([&last_chunk])) {
        let lanes = best_scores.iter_mut().zip(&mut best_chunks);
        for ((best_score, best_chunk), &score) in lanes.zip(chunk) {
            *best_chunk = if score > *best_score { number } else { *best_chunk };
            *best_score = score.max(*best_score);
        }
    }

    let positions =
        (0..).zip(best_chunks).map(|(lane, chunk)| chunk as usize * BEST_ENTRY_POINTS + lane);
    best_scores.into_iter().zip(positions)
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;

    /// Builds a graph in which every node has links to its eight nearest nodes.
    fn build_knn_graph(values: &[f32], width: usize, order: ScoreOrder) -> QuantizedGraph {
        let vectors = MatrixView::new(width, values);

        let mut links = Vec::new();
        for (node, vector) in (0_u32..).zip(vectors.iter()) {
            let mut others: Vec<(f32, u32)> = vectors
                .iter()
                .map(|other| dispatch::squared_distance(vector, other))
                .zip(0..)
                .filter(|(_, other)| *other != node)
                .collect();
            others.sort_unstable_by(|(a, _), (b, _)| a.total_cmp(b));
            links.push(others.into_iter().map(|(_, other)| other).take(8).collect());
        }

        QuantizedGraph::from_links(vectors, order, &links, 8).unwrap()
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
            let graph = build_knn_graph(&values[..values.len() / 8 * 8], 8, order);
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
            let score_min =
                query.score_at_gap_ratio(found[k - 1].0, ratio).min(found[candidates_min - 1].0);
            assert!(found.iter().zip(&all).all(|(f, a)| f.0 <= a.0));
            assert!(half || found.iter().all(|f| f.0 >= score_min));
        }
    }
}
