//! The candidate list of a beam search: one sorted list in place of two heaps.
//!
//! A candidate is one number that sorts best first. Its parts are the inverted score, the node and two bits. One bit
//! marks a node that fails the filter, the other an expanded one. The list ends with the `ef`-th candidate that
//! passes. Failing ones before it stay, since the way to passing ones may lead through them.

use crate::quantized::sorted_keys::{BLOCK_KEYS, KeyBlock, insert_key};

/// The greatest number of nodes that fits into a candidate.
pub(crate) const NODES_MAX: usize = 1 << 30;
/// The greatest length of the list while fewer than `ef` candidates pass.
const CANDIDATES_MAX: usize = 1 << 16;

const EXPANDED: i64 = 1;
const FAILING: i64 = 2;

/// Candidates, best first.
///
/// INVARIANT: the keys behind the first `len` are worse than any that [`Self::push`] accepts.
#[derive(Debug, Default)]
pub(crate) struct CandidateList {
    blocks: Vec<KeyBlock>,
    len: usize,
    /// All candidates before this position are expanded.
    cursor: usize,
    passing_len: usize,
    ef: usize,
    threshold: i32,
}

#[inline]
fn pack_key(score: i32, node: u32, passes: bool) -> i64 {
    i64::from(!score) << 32 | i64::from(node) << 2 | if passes { 0 } else { FAILING }
}

#[inline]
fn key_node(key: i64) -> u32 {
    #[expect(clippy::cast_possible_truncation, reason = "the lower half holds the node")]
    let low = key.cast_unsigned() as u32;
    low >> 2
}

#[inline]
fn key_score(key: i64) -> i32 {
    !((key >> 32) as i32)
}

impl CandidateList {
    /// Empties the list, which then holds up to `ef` passing candidates.
    pub(crate) fn reset(&mut self, ef: usize) {
        self.blocks.clear();
        self.len = 0;
        self.cursor = 0;
        self.passing_len = 0;
        self.ef = ef.max(1);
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
        self.drop_last_while(|key| key_score(key) < score_min);
    }

    #[inline(always)]
    fn drop_last_while(&mut self, is_dropped: impl Fn(i64) -> bool) {
        while self.sorted_keys().last().is_some_and(|key| is_dropped(*key)) {
            self.drop_last();
        }
    }

    #[inline(always)]
    fn drop_last(&mut self) {
        if let Some(&key) = self.sorted_keys().last() {
            self.len -= 1;
            self.passing_len -= usize::from(key & FAILING == 0);
        }
    }

    /// Returns whether all candidates pass the filter.
    #[inline(always)]
    pub(crate) fn has_only_passing(&self) -> bool {
        self.passing_len == self.len
    }

    /// The score of the passing candidate of this rank. The best one has rank 1.
    #[inline(always)]
    pub(crate) fn score_at_rank(&self, rank: usize) -> Option<i32> {
        let at = rank.checked_sub(1)?;
        if self.has_only_passing() {
            return self.sorted_keys().get(at).map(|&key| key_score(key));
        }
        self.iter_passing().nth(at).map(|(score, _)| score)
    }

    /// Adds a candidate, and drops those that no longer count.
    #[inline(always)]
    pub(crate) fn push(&mut self, score: i32, node: u32, passes: bool) {
        if score <= self.threshold {
            return;
        }
        let key = pack_key(score, node, passes);
        let last = self.len / BLOCK_KEYS;
        if last == self.blocks.len() {
            self.blocks.push([i64::MAX; BLOCK_KEYS]);
        }
        let at = insert_key(self.blocks.get_mut(..=last).unwrap_or_default(), key);
        self.cursor = self.cursor.min(at);
        self.len += 1;
        self.passing_len += usize::from(passes);
        self.trim();
    }

    #[inline(always)]
    fn trim(&mut self) {
        if self.passing_len > self.ef || self.len > CANDIDATES_MAX {
            self.drop_last();
        }
        if self.passing_len == self.ef {
            self.drop_last_while(|key| key & FAILING != 0);
        }
        if self.passing_len == self.ef || self.len == CANDIDATES_MAX {
            self.threshold = self.sorted_keys().last().map_or(i32::MIN, |&key| key_score(key));
        }
    }

    /// Marks the best unexpanded candidate as expanded and returns it.
    #[inline(always)]
    pub(crate) fn expand_next(&mut self) -> Option<u32> {
        let keys = self.blocks.as_flattened_mut().get_mut(..self.len)?;
        while let Some(key) = keys.get_mut(self.cursor) {
            self.cursor += 1;
            if *key & EXPANDED == 0 {
                *key |= EXPANDED;
                return Some(key_node(*key));
            }
        }
        None
    }

    /// The position from which the next candidate to expand is searched.
    #[inline(always)]
    pub(crate) fn cursor(&self) -> usize {
        self.cursor
    }

    /// The passing candidates, best first, with the scores of their codes.
    pub(crate) fn iter_passing(&self) -> impl Iterator<Item = (i32, u32)> {
        self.sorted_keys()
            .iter()
            .filter(|k| *k & FAILING == 0)
            .map(|&k| (key_score(k), key_node(k)))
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
        ) {
            let mut list = CandidateList::default();
            list.reset(ef);
            for (&(score, passes), node) in offers.iter().zip(0..) {
                list.push(score, node, passes);
            }
            let mut best: Vec<(i32, u32)> = offers.iter().zip(0..).filter(|((_, p), _)| *p)
                .map(|(&(s, _), n)| (s, n)).collect();
            best.sort_by_key(|&(s, n)| (std::cmp::Reverse(s), n));
            let worst_kept = (best.len() >= ef).then(|| best[ef - 1].0);
            best.truncate(ef);
            let kept: Vec<i32> = list.iter_passing().map(|(s, _)| s).collect();
            assert_eq!(kept, best.iter().map(|b| b.0).collect::<Vec<_>>());
            assert_eq!(list.threshold(), worst_kept.unwrap_or(i32::MIN));
            let order: Vec<i32> = std::iter::from_fn(|| list.expand_next()).map(|n| offers[n as usize].0).collect();
            assert!(order.is_sorted_by(|a, b| a >= b) && order.len() >= kept.len());
        }
    }
}
