//! The choice of the links that a node keeps: near ones, in all directions.
//!
//! This is the heuristic of Malkov and Yashunin (arXiv 1603.09320, algorithm 4). It drops a candidate that is nearer
//! to a neighbour kept so far than to the node. The links therefore point in all directions.
//!
//! A search reads a whole line of links, also its empty places. So a second, milder pass fills them.
//!
//! Distances are those between codes. The search has just read these, and one call compares a link with all candidates.

use crate::graph::beam::QuantizedGraph;
use crate::quantized::QuantizedQuery;
use crate::quantized::dispatch::{SimdKernel, dispatch_kernel};
use crate::quantized::score::{ScoredIds, prefetch_codes, score_above};

/// In the second pass, a kept link hides a candidate only if it is this much nearer, by squared distance.
const FILL_SLACK: f32 = 1.3;
/// That pass tries this many candidates for each link.
const FILL_CANDIDATES_FACTOR: usize = 3;

/// A node that may still get a link. All distances are squared ones between codes.
#[derive(Debug, Clone, Copy)]
struct LinkCandidate {
    /// Its distance from the origin.
    square: i32,
    /// A kept link that is nearer to it than this hides it in the first pass.
    distance: i32,
    /// One that is nearer than this hides it in both.
    mild_distance: i32,
    is_hidden: bool,
}

/// Memory that the choice of links uses again and again.
#[derive(Debug, Default)]
pub(crate) struct PruneScratch {
    query: QuantizedQuery,
    scored_ids: ScoredIds,
    ranked: Vec<(u64, i32)>,
    nodes: Vec<u32>,
    candidates: Vec<LinkCandidate>,
}

impl PruneScratch {
    /// Chooses at most `links_max` diverse nodes of `near`.
    pub(crate) fn choose_links(
        &mut self,
        graph: &QuantizedGraph,
        node: u32,
        near: &[u32],
        links_max: usize,
    ) -> Vec<u32> {
        dispatch_kernel(LinkChoice { scratch: self, graph, node, near, links_max })
    }

    /// Scores all candidates against `node`. Returns a function from a score and a square to the distance.
    #[inline(always)]
    fn score_from(
        &mut self,
        graph: &QuantizedGraph,
        node: u32,
    ) -> impl Fn(i32, i32) -> i32 + use<> {
        let base = graph.quantizer.code_to_query(graph.codes.get(node as usize), &mut self.query);
        score_above(&graph.codes, &self.query, &self.nodes, i32::MIN, &mut self.scored_ids, &[]);
        move |score, square| base + square - 2 * score
    }

    /// Lists each node of `near` once, nearest first.
    #[inline(always)]
    fn rank_candidates(&mut self, graph: &QuantizedGraph, node: u32, near: &[u32], fill: usize) {
        prefetch_codes(&graph.codes, near);
        self.nodes.clear();
        self.nodes.extend(near.iter().filter(|&&other| other != node));
        let to_distance = self.score_from(graph, node);
        self.ranked.clear();
        for (score, other) in self.scored_ids.iter() {
            let square = graph.quantizer.square_code(graph.codes.get(other as usize));
            let distance = to_distance(score, square).cast_unsigned();
            self.ranked.push((u64::from(distance) << 32 | u64::from(other), square));
        }
        self.ranked.sort_unstable_by_key(|(key, _)| *key);
        self.ranked.dedup();
        self.nodes.clear();
        self.candidates.clear();
        #[expect(clippy::cast_possible_truncation, reason = "each half of a key fits")]
        for (rank, &(key, square)) in self.ranked.iter().enumerate() {
            let distance = (key >> 32) as i32;
            let mild_distance =
                if rank < fill { (distance as f32 / FILL_SLACK) as i32 } else { distance };
            self.nodes.push(key as u32);
            self.candidates.push(LinkCandidate {
                square,
                distance,
                mild_distance,
                is_hidden: false,
            });
        }
    }

    /// Drops the kept `link` from the candidates, and all that it hides in both passes. That takes no branch.
    #[inline(always)]
    fn hide_behind(&mut self, graph: &QuantizedGraph, link: u32) {
        let to_distance = self.score_from(graph, link);
        let mut len = 0;
        for (at, (score, node)) in self.scored_ids.iter().enumerate() {
            let Some(mut candidate) = self.candidates.get(at).copied() else { break };
            let apart = to_distance(score, candidate.square);
            candidate.is_hidden |= apart < candidate.distance;
            if let (Some(slot), Some(id)) = (self.candidates.get_mut(len), self.nodes.get_mut(len))
            {
                *slot = candidate;
                *id = node;
            }
            len += usize::from((apart >= candidate.mild_distance) & (node != link));
        }
        self.nodes.truncate(len);
        self.candidates.truncate(len);
    }
}

struct LinkChoice<'a> {
    scratch: &'a mut PruneScratch,
    graph: &'a QuantizedGraph,
    node: u32,
    near: &'a [u32],
    links_max: usize,
}

impl SimdKernel for LinkChoice<'_> {
    type Output = Vec<u32>;

    #[inline(always)]
    fn run(self) -> Vec<u32> {
        let Self { scratch, graph, node, near, links_max } = self;
        scratch.rank_candidates(graph, node, near, FILL_CANDIDATES_FACTOR * links_max);
        let mut kept = Vec::with_capacity(links_max);
        while kept.len() < links_max {
            // The second pass begins when all candidates are hidden.
            let next = scratch.candidates.iter().position(|it| !it.is_hidden).unwrap_or(0);
            let Some(&link) = scratch.nodes.get(next) else { break };
            kept.push(link);
            scratch.hide_behind(graph, link);
        }
        kept
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::matrix::MatrixView;
    use crate::quantized::ScoreOrder;

    #[test]
    fn what_lies_behind_a_nearer_neighbour_is_left_out() {
        // On a line: 0 at the origin, 1 and 2 to the right, 3 to the left.
        let rows = MatrixView::new(1, &[0.0, 1.0, 2.0, -1.5]);
        for order in [ScoreOrder::Product, ScoreOrder::Distance] {
            let graph = QuantizedGraph::from_links(rows, order, &[], 8).unwrap();
            let mut scratch = PruneScratch::default();
            assert_eq!(scratch.choose_links(&graph, 0, &[1, 2, 3, 1, 0], 8), [1, 3]);
            assert_eq!(scratch.choose_links(&graph, 0, &[1, 2, 3, 1], 1), [1]);
        }
    }
}
