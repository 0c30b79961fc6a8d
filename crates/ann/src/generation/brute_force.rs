//! The scan: it compares the code of every node that may match.

use roaring::RoaringBitmap;

use crate::generation::search::{FrozenSearch, MatchHint};
use crate::graph::beam::{SearchScratch, SearchStats};
use crate::quantized::score::score_above;

/// The least number of extra candidates, beyond `k`, that a scan keeps. A scan should be nearly exact.
pub(crate) const SCAN_RESCORE_EXTRA_MIN: usize = 32;
/// Codes that are prefetched before the first of them is compared.
const BLOCK: usize = 64;
/// A filter may be called for this many times as many nodes as may be compared.
const FILTER_CALLS_FACTOR: usize = 4;
/// A filter is dense if it passes at least one node in this many.
const DENSE_SHARE: usize = 4;

impl<P: Fn(u32) -> bool> FrozenSearch<'_, P> {
    /// Calls `visit` with every node that may match. It stops if `visit` returns false, or if the filter was called
    /// too often. Returns whether it reached the end. If no filter was called, some of the nodes may not match.
    #[inline(always)]
    pub(crate) fn visit_candidates(
        &self,
        match_hint: MatchHint<'_>,
        visit: impl FnMut(u32) -> bool,
    ) -> bool {
        match match_hint {
            MatchHint::AllLive | MatchHint::NearlyAllLive => {
                (0u32..).take(self.frozen.node_count()).all(visit)
            }
            MatchHint::Unknown => {
                let nodes = (0u32..).take(self.frozen.node_count());
                self.visit_passing(nodes, visit)
            }
            MatchHint::SlotSuperset(slots) => self.visit_passing(self.nodes_of_slots(slots), visit),
            MatchHint::SlotSet(slots) => self.nodes_of_slots(slots).all(visit),
            MatchHint::NodeList(nodes) => nodes.iter().copied().all(visit),
            MatchHint::NodeBitmap(words, _) => visit_set_bits(words, visit),
            // In the order of the nodes, the codes arrive twice as fast as in that of the rows.
            MatchHint::Rows(rows) => visit_set_bits(&self.frozen.rows_to_nodes(rows), visit),
        }
    }

    /// Calls `visit` with each node that passes the filter, within the limit of filter calls.
    #[inline(always)]
    fn visit_passing(
        &self,
        mut nodes: impl Iterator<Item = u32>,
        mut visit: impl FnMut(u32) -> bool,
    ) -> bool {
        let mut tries = self.params.budget.saturating_mul(FILTER_CALLS_FACTOR);
        nodes.all(|node| {
            tries = tries.saturating_sub(1);
            tries > 0 && (!(self.passes)(node) || visit(node))
        })
    }

    /// The nodes of some slots, each once. Slots and nodes are in ascending order.
    #[inline(always)]
    fn nodes_of_slots(&self, set: &RoaringBitmap) -> impl Iterator<Item = u32> {
        let row_map = &self.frozen.row_map;
        let count = row_map.len();
        let mut last = None;
        let within = set.iter().take_while(move |&slot| (slot as usize) < count);
        within
            .map(|slot| row_map.node_of_slot(slot))
            .filter(move |node| last.replace(*node) != Some(*node))
    }

    /// Puts the best of all matching nodes into the candidate list. While it compares one block, the codes of the
    /// next block arrive.
    #[inline(always)]
    #[expect(clippy::indexing_slicing, reason = "a full block is emptied at once")]
    pub(crate) fn scan_matches(
        &self,
        matches: usize,
        budget: usize,
        scratch: &mut SearchScratch,
    ) -> SearchStats {
        let graph = &self.frozen.graph;
        let query = graph.quantizer.encode_query(self.params.query);
        let SearchScratch { candidates, scored_ids, .. } = scratch;
        candidates.reset(self.params.k + SCAN_RESCORE_EXTRA_MIN.max(self.params.k / 4));
        let mut now = [0_u32; BLOCK];
        let mut next = [0_u32; BLOCK];
        let mut waiting = 0;
        let mut filled = 0;
        let mut compared = 0;
        let mut compare = |now: &[u32], next: &[u32]| {
            score_above(&graph.codes, &query, now, candidates.threshold(), scored_ids, next);
            for (score, node) in scored_ids.iter() {
                // The filter is called only now. Few nodes get this far, and the call may cost a cache miss.
                if score > candidates.threshold() && (self.passes)(node) {
                    candidates.push(score, node, true);
                }
            }
        };
        // If many nodes pass, comparing all costs less than asking the filter about each.
        let is_dense = matches * DENSE_SHARE >= self.frozen.node_count();
        let match_hint = match self.match_hint {
            MatchHint::Unknown if is_dense => MatchHint::AllLive,
            hint => hint,
        };
        let whole = self.visit_candidates(match_hint, |node| {
            next[filled] = node;
            filled += 1;
            compared += 1;
            if filled == BLOCK {
                compare(&now[..waiting], &next);
                now = next;
                waiting = BLOCK;
                filled = 0;
            }
            compared < budget
        });
        let rest = &next[..filled];
        compare(&now[..waiting], rest);
        compare(rest, &[]);
        SearchStats { compared, expanded: 0, budget_exhausted: !whole }
    }
}

/// Calls `visit` with the position of every set bit, in ascending order, until it returns false. Returns whether it
/// reached the end.
#[inline(always)]
fn visit_set_bits(words: &[u64], mut visit: impl FnMut(u32) -> bool) -> bool {
    for (at, &word) in (0u32..).zip(words) {
        let mut left = word;
        while left != 0 {
            if !visit(at * 64 + left.trailing_zeros()) {
                return false;
            }
            left &= left - 1;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_set_bit_is_visited_until_enough() {
        let check = |words: &[u64], most: usize, wanted: &[u32], whole: bool| {
            let mut seen = Vec::new();
            let ended = visit_set_bits(words, |at| {
                seen.push(at);
                seen.len() < most
            });
            assert_eq!((seen.as_slice(), ended), (wanted, whole));
        };
        check(&[], 9, &[], true);
        check(&[0b101, 0, 1 << 63], 9, &[0, 2, 191], true);
        check(&[0b101, 0, 1 << 63], 2, &[0, 2], false);
    }
}
