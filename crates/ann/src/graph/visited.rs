//! The visited set of a search: a bit for each node, and a log of the nodes by which the bits are cleared again.

use std::ops::Range;

use crate::graph::links::Neighbors;

/// Consecutive words that can be cleared in the time of one word at a random place.
const WORDS_AT_ONCE: usize = 8;

#[derive(Debug, Default)]
pub(crate) struct VisitedSet {
    bits: Vec<u64>,
    log: Vec<u32>,
    len: usize,
}

impl VisitedSet {
    /// Empties the set and makes room for `nodes` nodes.
    #[inline(always)]
    pub(crate) fn reset(&mut self, nodes: usize) {
        if self.bits.len() < self.len * WORDS_AT_ONCE {
            self.bits.fill(0);
        } else {
            for &node in self.log.iter().take(self.len) {
                if let Some(word) = self.bits.get_mut((node >> 6) as usize) {
                    *word = 0;
                }
            }
        }
        self.len = 0;
        self.bits.resize(self.bits.len().max(nodes.div_ceil(64)), 0);
    }

    /// The number of visited nodes.
    #[inline(always)]
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Makes room for `more` more nodes.
    #[inline(always)]
    pub(crate) fn reserve(&mut self, more: usize) {
        if self.log.len() < self.len + more {
            self.log.resize((self.len + more).next_power_of_two().max(4096), 0);
        }
    }

    /// Marks a node as visited. Returns whether it is new.
    #[inline(always)]
    pub(crate) fn insert(&mut self, node: u32) -> bool {
        let before = self.len;
        let mut writer = self.writer(1);
        writer.insert(node);
        self.len = writer.len;
        self.len > before
    }

    /// Marks the nodes of all these links as visited.
    #[inline(always)]
    pub(crate) fn insert_all(&mut self, links: Neighbors<'_>) {
        let mut writer = self.writer(links.len());
        links.visit_links(
            #[inline(always)]
            |link| writer.insert(link),
        );
        self.len = writer.len;
    }

    /// Returns a writer that can mark up to `most` nodes.
    #[inline(always)]
    fn writer(&mut self, most: usize) -> VisitedWriter<'_> {
        self.reserve(most);
        VisitedWriter { bits: &mut self.bits, log: &mut self.log, len: self.len }
    }

    /// The visited nodes in this range, in the order of the visits.
    #[inline(always)]
    pub(crate) fn nodes_in_range(&self, places: Range<usize>) -> &[u32] {
        self.log.get(places).unwrap_or_default()
    }
}

/// The tables of a [`VisitedSet`], held in registers. Through the set itself, the compiler would have to read them
/// again after each store.
struct VisitedWriter<'a> {
    bits: &'a mut [u64],
    log: &'a mut [u32],
    len: usize,
}

impl VisitedWriter<'_> {
    /// Marks a node without a branch on whether it is new. The processor can't predict that branch.
    #[inline(always)]
    fn insert(&mut self, node: u32) {
        let Some(word) = self.bits.get_mut((node >> 6) as usize) else { return };
        let new = !(*word >> (node & 63)) & 1;
        *word |= 1_u64 << (node & 63);
        if let Some(slot) = self.log.get_mut(self.len) {
            *slot = node;
        }
        self.len += usize::from(new != 0);
    }
}
