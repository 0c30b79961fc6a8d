//! The scores of items for one user: the sum of the lists of the user's items.

use crate::ItemNeighbors;
use crate::math::select::select_shown;

/// The scores of one user. They are personal data, so there is no `Debug`.
#[derive(Clone, PartialEq)]
pub struct NeighborScores {
    /// The position of each item in `entries`, from 1. An item without an entry has 0.
    places: Vec<u32>,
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
    pub(crate) fn new(items: usize) -> Self {
        Self { places: vec![0; items], entries: Vec::new(), unit: 1.0 }
    }

    /// Adds up the lists of a weighted history, as far as `users_min` users stand behind an entry. The best item that
    /// `shown` accepts scores 1.
    #[must_use]
    pub fn from_history(
        neighbors: &ItemNeighbors,
        taken: impl IntoIterator<Item = (u32, f32)>,
        users_min: u32,
        shown: impl Fn(u32) -> bool,
    ) -> Self {
        let mut scores = Self::new(neighbors.item_count());
        // The history fixes the order of additions, so every node computes the same bits.
        for (by, weight) in taken {
            for (item, nearness) in neighbors.supported_neighbors(by, users_min) {
                scores.add_share(item, weight * nearness, by);
            }
        }
        scores.scaled_to_best(shown)
    }

    /// Lets the best item that `shown` accepts score 1.
    pub(crate) fn scaled_to_best(self, shown: impl Fn(u32) -> bool) -> Self {
        let is_best = |best: f32, entry: &ScoreEntry| entry.sum > best && shown(entry.item);
        let best = self
            .entries
            .iter()
            .fold(0.0, |best, entry| if is_best(best, entry) { entry.sum } else { best });
        Self { unit: if best > 0.0 { best } else { f32::INFINITY }, ..self }
    }

    #[inline]
    pub(crate) fn add_share(&mut self, item: u32, share: f32, by: u32) {
        self.add_entry(ScoreEntry { item, sum: share, share_max: share, explanation_item: by });
    }

    /// Adds other scores with a weight.
    pub(crate) fn add_scores(&mut self, other: &Self, weight: f32) {
        let factor = weight / other.unit;
        for entry in other.entries.iter().filter(|entry| entry.sum > 0.0) {
            let (sum, share_max) = (entry.sum * factor, entry.share_max * factor);
            self.add_entry(ScoreEntry { sum, share_max, ..*entry });
        }
    }

    #[inline]
    fn add_entry(&mut self, new: ScoreEntry) {
        let Some(place) = self.places.get_mut(new.item as usize) else { return };
        let Some(entry) = self.entries.get_mut((*place as usize).wrapping_sub(1)) else {
            self.entries.push(new);
            *place = self.entries.len() as u32;
            return;
        };
        entry.sum += new.sum;
        if new.share_max > entry.share_max {
            (entry.share_max, entry.explanation_item) = (new.share_max, new.explanation_item);
        }
    }

    /// Returns the score of an item. It is 0 to 1 for an item that may be shown.
    #[must_use]
    pub fn score(&self, item: u32) -> f32 {
        self.find_entry(item).map_or(0.0, |entry| entry.sum / self.unit)
    }

    /// Returns the history item that adds most to an item's score, if the item has one.
    #[must_use]
    pub fn explanation_item(&self, item: u32) -> Option<u32> {
        self.find_entry(item).map(|entry| entry.explanation_item)
    }

    /// Returns the `most` best items that `shown` accepts, best first.
    #[must_use]
    pub fn top_items(&self, most: usize, shown: impl Fn(u32) -> bool) -> Vec<(u32, f32)> {
        select_shown(self.scores(), most, shown)
    }

    /// Returns all items with a score.
    pub fn scores(&self) -> impl Iterator<Item = (u32, f32)> {
        let scores = self.entries.iter().map(|entry| (entry.item, entry.sum / self.unit));
        scores.filter(|(_, score)| *score > 0.0)
    }

    fn find_entry(&self, item: u32) -> Option<&ScoreEntry> {
        let place = *self.places.get(item as usize)? as usize;
        self.entries.get(place.wrapping_sub(1)).filter(|entry| entry.sum > 0.0)
    }
}
