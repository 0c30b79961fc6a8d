//! The candidates of a beam search.
//!
//! The best ones that pass the filter are in one sorted list, which is faster than the usual two heaps while it is short.
//! A candidate is one number that sorts best first. Its parts are the inverted score, the node, and a bit that marks it
//! as expanded.
//!
//! The way to these may lead through worse candidates, and through nodes that fail the filter. Those can be many, so they
//! are in heaps.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::quantized::sorted_keys::{BLOCK_KEYS, KeyBlock, insert_key};

/// The greatest number of nodes that fits into a candidate.
pub(crate) const NODES_MAX: usize = 1 << 30;

const EXPANDED: i64 = 1;

/// Candidates, best first.
///
/// INVARIANT: the keys behind the first `len` are worse than any that [`Self::push`] accepts.
#[derive(Debug, Default)]
pub(crate) struct CandidateList {
    blocks: Vec<KeyBlock>,
    len: usize,
    /// All candidates before this position are expanded.
    cursor: usize,
    sorted_max: usize,
    /// The unexpanded candidates outside the sorted list, the best on top.
    waiting: BinaryHeap<Reverse<i64>>,
    /// The passing candidates that follow the sorted list, the worst on top.
    surplus: BinaryHeap<i64>,
    surplus_max: usize,
    threshold: i32,
}

#[inline]
fn pack_key(score: i32, node: u32) -> i64 {
    i64::from(!score) << 32 | i64::from(node) << 1
}

#[inline]
fn key_node(key: i64) -> u32 {
    #[expect(clippy::cast_possible_truncation, reason = "the lower half holds the node")]
    let low = key.cast_unsigned() as u32;
    low >> 1
}

#[inline]
fn key_score(key: i64) -> i32 {
    !((key >> 32) as i32)
}

impl CandidateList {
    /// Empties the list, which then holds up to `ef` passing candidates.
    pub(crate) fn reset(&mut self, ef: usize) {
        self.reset_partly_sorted(ef, ef);
    }

    /// Does the same, but only the best `sorted_max` candidates can be read afterwards.
    pub(crate) fn reset_partly_sorted(&mut self, ef: usize, sorted_max: usize) {
        self.blocks.clear();
        self.len = 0;
        self.cursor = 0;
        self.sorted_max = sorted_max.min(ef).max(1);
        self.waiting.clear();
        self.surplus.clear();
        self.surplus_max = ef.saturating_sub(self.sorted_max);
        self.threshold = i32::MIN;
    }

    #[inline(always)]
    fn sorted_keys(&self) -> &[i64] {
        self.blocks.as_flattened().get(..self.len).unwrap_or_default()
    }

    /// Only candidates with a better score than this are worth adding.
    #[inline(always)]
    pub(crate) fn threshold(&self) -> i32 {
        self.threshold
    }

    /// Drops candidates with a score below `score_min`, and ignores them from now on.
    #[inline(always)]
    pub(crate) fn raise_score_min(&mut self, score_min: i32) {
        self.threshold = self.threshold.max(score_min.saturating_sub(1));
        while self.sorted_keys().last().is_some_and(|key| key_score(*key) < score_min) {
            self.len -= 1;
        }
    }

    /// The score of the passing candidate of this rank. The best one has rank 1.
    #[inline(always)]
    pub(crate) fn score_at_rank(&self, rank: usize) -> Option<i32> {
        self.sorted_keys().get(rank.checked_sub(1)?).map(|&key| key_score(key))
    }

    /// Adds a candidate, and drops the one that no longer counts.
    #[inline(always)]
    pub(crate) fn push(&mut self, score: i32, node: u32, passes: bool) {
        if score <= self.threshold {
            return;
        }
        let key = pack_key(score, node);
        if !passes {
            self.waiting.push(Reverse(key));
            return;
        }

        let is_full = self.len == self.sorted_max;
        if self.surplus_max > 0
            && let Some(&worst) = self.sorted_keys().last().filter(|_| is_full)
        {
            self.add_surplus(key.max(worst));
            if key > worst {
                return;
            }
        }

        let last = self.len / BLOCK_KEYS;
        if last == self.blocks.len() {
            self.blocks.push([i64::MAX; BLOCK_KEYS]);
        }
        let at = insert_key(self.blocks.get_mut(..=last).unwrap_or_default(), key);
        self.cursor = self.cursor.min(at);
        self.len += usize::from(!is_full);
        if self.surplus_max == 0 && self.len == self.sorted_max {
            self.threshold = self.sorted_keys().last().map_or(i32::MIN, |&key| key_score(key));
        }
    }

    /// Keeps a passing candidate for which the sorted list has no room.
    fn add_surplus(&mut self, key: i64) {
        if key & EXPANDED == 0 {
            self.waiting.push(Reverse(key));
        }
        if self.surplus.len() < self.surplus_max {
            self.surplus.push(key);
        } else if let Some(mut worst) = self.surplus.peek_mut() {
            *worst = key;
        }
        if let Some(&worst) = self.surplus.peek().filter(|_| self.surplus.len() == self.surplus_max)
        {
            self.threshold = self.threshold.max(key_score(worst));
        }
    }

    /// Marks the best unexpanded candidate as expanded and returns it.
    #[inline(always)]
    pub(crate) fn expand_next(&mut self) -> Option<u32> {
        let keys = self.blocks.as_flattened_mut().get_mut(..self.len)?;
        while keys.get(self.cursor).is_some_and(|key| key & EXPANDED != 0) {
            self.cursor += 1;
        }
        let sorted = keys.get_mut(self.cursor);

        if let Some(&Reverse(waiting)) = self.waiting.peek()
            && key_score(waiting) > self.threshold
            && sorted.as_deref().is_none_or(|sorted| waiting < *sorted)
        {
            self.waiting.pop();
            return Some(key_node(waiting));
        }

        let key = sorted?;
        *key |= EXPANDED;
        self.cursor += 1;
        Some(key_node(*key))
    }

    /// The passing candidates, best first, with the scores of their codes.
    pub(crate) fn iter_passing(&self) -> impl Iterator<Item = (i32, u32)> {
        self.sorted_keys().iter().map(|&key| (key_score(key), key_node(key)))
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;

    proptest! {
        #[test]
        fn it_keeps_the_best_passing_and_expands_best_first(
            offers in prop::collection::vec((i32::MIN + 1.., any::<bool>()), 0..80),
            ef in 1usize..20,
            sorted_max in 1usize..25,
        ) {
            let mut list = CandidateList::default();
            list.reset_partly_sorted(ef, sorted_max);
            for (&(score, passes), node) in offers.iter().zip(0..) {
                list.push(score, node, passes);
            }
            let mut best: Vec<(i32, u32)> = offers.iter().zip(0..).filter(|((_, p), _)| *p)
                .map(|(&(s, _), n)| (s, n)).collect();
            best.sort_by_key(|&(s, n)| (std::cmp::Reverse(s), n));
            let worst_kept = (best.len() >= ef).then(|| best[ef - 1].0);
            best.truncate(ef.min(sorted_max));
            let kept: Vec<i32> = list.iter_passing().map(|(s, _)| s).collect();
            assert_eq!(kept, best.iter().map(|b| b.0).collect::<Vec<_>>());
            assert_eq!(list.threshold(), worst_kept.unwrap_or(i32::MIN));
            let order: Vec<i32> = std::iter::from_fn(|| list.expand_next()).map(|n| offers[n as usize].0).collect();
            assert!(order.is_sorted_by(|a, b| a >= b) && order.len() >= kept.len());
            let above = offers.iter().filter(|(score, _)| *score > list.threshold()).count();
            assert_eq!(order.iter().filter(|score| **score > list.threshold()).count(), above);
        }
    }
}
