//! The query planner. It estimates the cost of each search plan and takes the cheapest.

use crate::generation::search::RESCORE_EXTRA_MIN;
use crate::graph::beam::{BeamParams, FilterMode, QuantizedGraph, SearchScratch};
use crate::graph::early_stop::DistanceProfile;
use crate::memory::matrix::MatrixView;
use crate::quantized::dispatch::squared_distance;

/// The plans of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SearchPlan {
    /// Compares every row that matches.
    Scan,
    /// Searches the graph, and also passes through rows that do not match.
    PostFilter,
    /// Searches the graph, but compares only rows that match. It steps over the others to their neighbours.
    TwoHop,
}

/// The comparisons of a scan that take as long as one of a graph search, which keeps an order and fetches links.
const SCANNED_PER_STEP: usize = 4;
/// The cost of a two-hop search, relative to a graph search without a filter.
const TWO_HOP_COST: f32 = 9.0;
/// The share of matches below which two hops no longer connect them.
const TWO_HOP_SHARE_MIN: f32 = 0.002;
/// Searches that the cost model is measured with.
const COST_SAMPLES: usize = 16;
/// Rows wanted by each of these searches.
const COST_SAMPLE_K: usize = 10;
const EF_LOW: usize = 24;
const EF_HIGH: usize = 96;

/// An index with fewer nodes than this is always scanned, so its costs need no measurement.
const GRAPH_SEARCH_NODES_MIN: usize = 1024;
/// Nodes whose codes are checked.
const CODE_ERROR_SAMPLES: usize = 256;
/// Codes are too coarse if their error exceeds this share of the distance to a node's farthest neighbour.
const CODE_ERROR_MAX: f32 = 0.25;

/// The facts about a search that decide its plan.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SearchSize {
    /// The number of nodes that pass the filter.
    pub(crate) matches: usize,
    pub(crate) nodes: usize,
    pub(crate) ef: usize,
    pub(crate) has_second_start: bool,
}

/// The comparisons of a graph search, as measured: `base + per_ef * ef`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct CostModel {
    base: f32,
    per_ef: f32,
}

impl CostModel {
    /// Measures searches for some of the graph's own vectors.
    pub(crate) fn measure(
        graph: &QuantizedGraph,
        vectors: MatrixView<'_>,
        profile: &DistanceProfile,
    ) -> Self {
        if vectors.len() < GRAPH_SEARCH_NODES_MIN {
            return Self { base: f32::INFINITY, per_ef: 1.0 };
        }
        let step = (vectors.len() / COST_SAMPLES).max(1);
        let mut scratch = SearchScratch::default();
        let mut compared = |ef: usize| {
            let (ef, early_stop) =
                profile.beam_limits(COST_SAMPLE_K, COST_SAMPLE_K + RESCORE_EXTRA_MIN, ef, 1.0);
            let params = BeamParams {
                ef,
                budget: usize::MAX,
                filter_mode: FilterMode::PostFilter,
                early_stop,
                extra_entry_points: &[],
            };
            let queries = vectors.iter().step_by(step).map(|v| graph.quantizer.encode_query(v));
            let counts =
                queries.map(|q| graph.search(&q, params, &|_| true, &mut scratch).compared);
            counts.sum::<usize>() as f32 / vectors.len().div_ceil(step).max(1) as f32
        };
        let low = compared(EF_LOW);
        let high = compared(EF_HIGH);
        let per_ef = ((high - low) / (EF_HIGH - EF_LOW) as f32).max(1.0);
        Self { base: (low - per_ef * EF_LOW as f32).max(1.0), per_ef }
    }

    /// The two numbers that a file stores.
    pub(crate) fn as_array(&self) -> [f32; 2] {
        [self.base, self.per_ef]
    }

    /// Returns the model with these numbers, or `None` if no measurement can give them.
    pub(crate) fn from_array([base, per_ef]: [f32; 2]) -> Option<Self> {
        (base >= 1.0 && per_ef >= 1.0 && per_ef.is_finite()).then_some(Self { base, per_ef })
    }

    fn count_steps(&self, ef: f32) -> f32 {
        self.base + self.per_ef * ef
    }

    /// Returns the cheapest plan.
    pub(crate) fn choose_plan(&self, size: SearchSize) -> SearchPlan {
        let SearchSize { matches, nodes, ef, has_second_start } = size;
        let share = (matches as f32 / nodes.max(1) as f32).clamp(f32::MIN_POSITIVE, 1.0);
        let walks = if has_second_start { 2.0 } else { 1.0 };
        // Two hops have no second start, and without it they miss the clusters that it would find.
        let two_hop = if share < TWO_HOP_SHARE_MIN || has_second_start {
            f32::INFINITY
        } else {
            self.count_steps(ef as f32) * TWO_HOP_COST
        };
        let ways = [
            (count_steps_per_scan(matches) as f32, SearchPlan::Scan),
            (walks * self.count_steps(ef as f32 / share), SearchPlan::PostFilter),
            (two_hop, SearchPlan::TwoHop),
        ];
        ways.into_iter()
            .min_by(|a, b| a.0.total_cmp(&b.0))
            .map_or(SearchPlan::Scan, |(_, plan)| plan)
    }
}

/// Returns the number of comparisons in a graph search that take as long as a scan of `matches` nodes.
pub(crate) fn count_steps_per_scan(matches: usize) -> usize {
    matches / SCANNED_PER_STEP
}

/// Returns whether codes fail to tell neighbours apart. One scale can't fit vectors of very different size.
pub(crate) fn has_coarse_codes(graph: &QuantizedGraph, vectors: MatrixView<'_>) -> bool {
    let step = vectors.len().div_ceil(CODE_ERROR_SAMPLES).max(1);
    let nodes = (0u32..).take(vectors.len()).step_by(step);
    let mut shares: Vec<f32> = nodes
        .map(|node| {
            let own = vectors.row(node as usize);
            let near = graph.adjacency.neighbors(node).to_vec();
            let links = near.iter().map(|&link| squared_distance(own, vectors.row(link as usize)));
            let extent = links.fold(0.0, f32::max).sqrt();
            graph.quantizer.quantization_error(own) / extent.max(f32::MIN_POSITIVE)
        })
        .collect();
    shares.sort_unstable_by(f32::total_cmp);
    // The worst tenth decides, and not the median. Otherwise searches could miss a part of the rows.
    shares.get(shares.len() * 9 / 10).is_some_and(|&share| share > CODE_ERROR_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_matches_are_scanned_and_many_walked_to() {
        let model = CostModel { base: 800.0, per_ef: 25.0 };
        for (matches, nodes, plan) in [
            (0, 0, SearchPlan::Scan),
            (300, 300, SearchPlan::Scan),
            (200, 200_000, SearchPlan::Scan),
            (2_000, 200_000, SearchPlan::Scan),
            (200_000, 200_000, SearchPlan::PostFilter),
            (100_000, 200_000, SearchPlan::PostFilter),
            (5_000_000, 10_000_000, SearchPlan::PostFilter),
            (300_000, 10_000_000, SearchPlan::TwoHop),
            (10_000, 10_000_000, SearchPlan::Scan),
        ] {
            let size = SearchSize { matches, nodes, ef: 40, has_second_start: false };
            assert_eq!(model.choose_plan(size), plan, "{matches} of {nodes}");
        }
        let wide =
            SearchSize { matches: 300_000, nodes: 10_000_000, ef: 100, has_second_start: true };
        assert_eq!(model.choose_plan(wide), SearchPlan::Scan);
    }
}
