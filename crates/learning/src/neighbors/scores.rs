//! The scores of items for one user: the sum of the lists of the user's items.

use crate::ItemNeighbors;
use crate::math::select::{BestItems, select_shown};

/// The most entries that a new table has room for.
const FIRST_CAPACITY_MAX: usize = 2048;
/// The factor by which a table grows once half of its slots are taken.
const GROWTH_FACTOR: usize = 4;

/// The scores of one user. They are personal data, so there is no `Debug`.
#[derive(Clone, PartialEq)]
pub struct NeighborScores {
    /// The positions in `entries`, from 1; an empty slot has 0. In a small catalog each item has its own slot. In a large
    /// one the slots are a hash table, so a request's cost does not grow with the catalog.
    slots: Vec<u32>,
    item_count: usize,
    entries: Vec<ScoreEntry>,
    /// The sum that scores 1.
    unit: f32,
}

/// The sum of an item's weights, and the history item that adds most to it.
#[derive(Clone, Copy, PartialEq)]
struct ScoreEntry {
    item: u32,
    sum: f32,
    share_max: f32,
    explanation_item: u32,
}

impl NeighborScores {
    /// Creates scores with room for the items of `share_count` shares.
    pub(crate) fn with_capacity(item_count: usize, share_count: usize) -> Self {
        let capacity = share_count.min(item_count).clamp(1, FIRST_CAPACITY_MAX);
        let entries = Vec::with_capacity(capacity);
        let mut scores = Self { slots: Vec::new(), item_count, entries, unit: 1.0 };
        scores.resize_slots((2 * capacity).next_power_of_two());
        scores
    }

    #[cold]
    fn resize_slots(&mut self, wanted: usize) {
        let is_small = self.item_count <= wanted * GROWTH_FACTOR;
        self.slots = vec![0; if is_small { self.item_count } else { wanted }];
        for (place, entry) in (1..).zip(&self.entries) {
            let slot = self.find_slot(entry.item);
            if let Some(slot) = self.slots.get_mut(slot) {
                *slot = place;
            }
        }
    }

    #[inline]
    fn is_hashed(&self) -> bool {
        self.slots.len() < self.item_count
    }

    /// Returns the slot that has an item, or would get it.
    #[inline]
    fn find_slot(&self, item: u32) -> usize {
        if !self.is_hashed() {
            return item as usize;
        }
        let hash = u64::from(item.wrapping_mul(0x9e37_79b9));
        let mut slot = ((hash * self.slots.len() as u64) >> 32) as usize;
        while self.entry_in(slot).is_some_and(|entry| entry.item != item) {
            slot = (slot + 1) & (self.slots.len() - 1);
        }
        slot
    }

    #[inline]
    fn entry_in(&self, slot: usize) -> Option<&ScoreEntry> {
        self.entries.get((*self.slots.get(slot)? as usize).wrapping_sub(1))
    }

    /// Returns the bytes on the heap.
    pub fn count_bytes(&self) -> usize {
        size_of_val(&*self.slots) + self.entries.capacity() * size_of::<ScoreEntry>()
    }

    /// Adds up the lists of a weighted history, as far as `users_min` users stand behind an entry. The best item that
    /// `shown` accepts scores 1.
    pub fn from_history(
        neighbors: &ItemNeighbors,
        taken: impl IntoIterator<Item = (u32, f32)>,
        users_min: u32,
        shown: impl Fn(u32) -> bool,
    ) -> Self {
        Self::sum_lists(neighbors, taken, users_min).scaled_to_best(shown)
    }

    /// Does the same without scaling. So the sums serve any filter.
    pub fn sum_lists(
        neighbors: &ItemNeighbors,
        taken: impl IntoIterator<Item = (u32, f32)>,
        users_min: u32,
    ) -> Self {
        Self::sum_weighted_lists(neighbors, &taken.into_iter().collect::<Vec<_>>(), users_min)
    }

    fn sum_weighted_lists(neighbors: &ItemNeighbors, taken: &[(u32, f32)], users_min: u32) -> Self {
        let share_count = taken.iter().map(|(by, _)| neighbors.neighbors_of(*by).len()).sum();
        let mut scores = Self::with_capacity(neighbors.item_count(), share_count);
        // The history fixes the order of additions, so every node computes the same bits.
        for &(by, weight) in taken {
            for (item, nearness) in neighbors.supported_neighbors(by, users_min) {
                scores.add_share(item, weight * nearness, by);
            }
        }
        scores
    }

    /// Lets the best item that `shown` accepts score 1. Without one, all score 0.
    #[must_use]
    pub fn scaled_to_best(self, shown: impl Fn(u32) -> bool) -> Self {
        let is_best = |best: f32, entry: &ScoreEntry| entry.sum > best && shown(entry.item);
        let best = self
            .entries
            .iter()
            .fold(0.0, |best, entry| if is_best(best, entry) { entry.sum } else { best });
        Self { unit: if best > 0.0 { best } else { f32::INFINITY }, ..self }
    }

    #[inline(always)]
    pub(crate) fn add_share(&mut self, item: u32, share: f32, by: u32) {
        let new = ScoreEntry { item, sum: share, share_max: share, explanation_item: by };
        let slot = self.find_slot(new.item);
        let Some(place) = self.slots.get_mut(slot) else { return };
        let Some(entry) = self.entries.get_mut((*place as usize).wrapping_sub(1)) else {
            self.entries.push(new);
            *place = self.entries.len() as u32;
            if self.is_hashed() && 2 * self.entries.len() > self.slots.len() {
                self.resize_slots(GROWTH_FACTOR * self.slots.len());
            }
            return;
        };
        entry.sum += new.sum;
        if new.share_max > entry.share_max {
            entry.share_max = new.share_max;
            entry.explanation_item = new.explanation_item;
        }
    }

    /// Returns the score of an item. It is 0 to 1 for an item that may be shown.
    #[inline]
    pub fn score(&self, item: u32) -> f32 {
        self.find_entry(item).map_or(0.0, |entry| entry.sum / self.unit)
    }

    /// Returns the history item that adds most to an item's score, if the item has one.
    pub fn explanation_item(&self, item: u32) -> Option<u32> {
        self.find_entry(item).map(|entry| entry.explanation_item)
    }

    /// Returns the `most` best items that `shown` accepts, best first.
    pub fn top_items(&self, most: usize, shown: impl Fn(u32) -> bool) -> Vec<(u32, f32)> {
        select_shown(self.scores(), most, shown)
    }

    /// Sorts the `most` best items, for any number of filters.
    pub fn sort_best(&self, most: usize) -> BestItems {
        BestItems::new(self.scores(), most)
    }

    /// Returns all items with a score.
    pub fn scores(&self) -> impl Iterator<Item = (u32, f32)> {
        let scores = self.entries.iter().map(|entry| (entry.item, entry.sum / self.unit));
        scores.filter(|(_, score)| *score > 0.0)
    }

    #[inline]
    fn find_entry(&self, item: u32) -> Option<&ScoreEntry> {
        self.entry_in(self.find_slot(item)).filter(|entry| entry.sum > 0.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_of_the_catalog_changes_no_sum_and_a_large_one_takes_no_more_room() {
        let [small, growing, large] = [4000, 60_000, 10_000_000].map(|item_count| {
            let mut scores = NeighborScores::with_capacity(item_count, 512);
            for by in 0..9000 {
                scores.add_share(by * 7 % 4000, (by % 11) as f32, by);
            }
            scores
        });
        let read = |scores: &NeighborScores| {
            (0..4100).map(|it| (scores.score(it), scores.explanation_item(it))).collect::<Vec<_>>()
        };
        assert!(read(&small) == read(&growing) && read(&small) == read(&large));
        assert!(large.count_bytes() < 200_000 && !growing.is_hashed());
    }
}
