//! Exploration: it gives a few places of a slate to random new items.
//!
//! The places are filled one after the other. Each time, an item's chance is its share of the weights of all allowed
//! items. So each item's probability (its propensity) is known exactly, and the outcome can be judged without bias.
//! Nothing is inferred about any user.

use std::sync::Arc;

use super::{ItemIndex, ItemLookup, SlateConstraints, SourceScore};
use crate::policy::Ratio;
use crate::rng::CounterRng;

/// The most places explored in one slate, whatever its length.
const PLACES_MAX: usize = 10;
/// The number of places tried for each draw, from the last one upwards. A place is suitable if a change there breaks
/// no further minimum.
const PLACES_TRIED_MAX: usize = 8;

/// The options of exploration for one slate.
#[derive(Debug, Clone, PartialEq)]
pub struct ExplorationOptions {
    /// The largest share of the slate's places to explore.
    pub share_max: Ratio,
    /// The items that may be drawn, the newest first.
    pub candidates: Arc<[ExplorationCandidate]>,
    /// The random numbers. The same numbers and the same catalog give the same slate.
    pub draws: CounterRng,
}

impl Default for ExplorationOptions {
    fn default() -> Self {
        Self { share_max: Ratio::ZERO, candidates: Arc::default(), draws: CounterRng::new(0) }
    }
}

/// An item that may be drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExplorationCandidate {
    /// The item.
    pub index: ItemIndex,
    /// Its chance, relative to the others.
    pub weight: u32,
    /// Whether it is recent. Of the others, only the first 100 that pass the filters enter a draw.
    pub is_recent: bool,
}

/// An item that was drawn at random.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ExplorationDraw {
    /// The item.
    pub index: ItemIndex,
    /// The item's place in the slate, from 1.
    pub place: usize,
    /// The probability that this item was drawn for this place, given the earlier draws.
    pub propensity: f64,
}

impl ExplorationOptions {
    /// The name of exploration among sources and weights.
    pub const NAME: &'static str = "exploration";
    /// The most items in a draw that are not recent.
    pub const OLDER_ITEMS_MAX: usize = 100;

    /// Returns the score entry that marks an item as drawn at random. It adds nothing to the item's score.
    pub(super) fn source_score() -> SourceScore {
        SourceScore { source: Self::NAME, signal: None, score: 0.0, explanation_item: None }
    }

    /// Replaces items of a finished slate by random new items that `admit` accepts, from the last place upwards. Returns
    /// the new items.
    ///
    /// An item is replaced only if the slate then misses no more minimums than before. A draw that fits no place is lost,
    /// because a second try would change the probabilities.
    pub(super) fn explore_slate(
        &self,
        catalog: &dyn ItemLookup,
        constraints: &SlateConstraints,
        admit: &mut dyn FnMut(ItemIndex) -> bool,
        indices: &mut [ItemIndex],
    ) -> Vec<ExplorationDraw> {
        let places = self.share_max.floor_count(indices.len()).min(PLACES_MAX);
        if places == 0 {
            return Vec::new();
        }

        let mut pool = self.collect_pool(|index| !indices.contains(&index) && admit(index));
        let unmet_max = constraints.find_unmet(catalog, indices).len();
        let mut explored: Vec<ExplorationDraw> = Vec::new();
        for draw in 0..places {
            let total: u64 = pool.iter().map(|candidate| u64::from(candidate.weight)).sum();
            let point = self.draws.draw_below(draw as u64, total);
            let Some(drawn) = find_at_weight(&pool, point) else { break };
            let ExplorationCandidate { index, weight, .. } = pool.remove(drawn);

            let is_free = |place: &usize| explored.iter().all(|earlier| earlier.place != *place);
            let fits = |place: &usize| {
                constraints.find_unmet(catalog, &replace_item(indices, *place, index)).len()
                    <= unmet_max
            };
            let mut free = (1..=indices.len()).rev().filter(is_free).take(PLACES_TRIED_MAX);
            if let Some(place) = free.find(fits) {
                indices.copy_from_slice(&replace_item(indices, place, index));
                let propensity = f64::from(weight) / total as f64;
                explored.push(ExplorationDraw { index, place, propensity });
            }
        }
        explored
    }

    fn collect_pool(&self, mut admit: impl FnMut(ItemIndex) -> bool) -> Vec<ExplorationCandidate> {
        let mut pool = Vec::new();
        let mut older_count = 0;
        for candidate in self.candidates.iter() {
            if (candidate.is_recent || older_count < Self::OLDER_ITEMS_MAX)
                && admit(candidate.index)
            {
                older_count += usize::from(!candidate.is_recent);
                pool.push(*candidate);
            }
        }
        pool
    }
}

/// Returns the position of the candidate whose weight covers `point`, if all weights are laid end to end.
fn find_at_weight(pool: &[ExplorationCandidate], point: u64) -> Option<usize> {
    let mut end = 0;
    for (position, candidate) in pool.iter().enumerate() {
        end += u64::from(candidate.weight);
        if point < end {
            return Some(position);
        }
    }
    None
}

/// Returns the items with `index` at `place`.
fn replace_item(indices: &[ItemIndex], place: usize, index: ItemIndex) -> Vec<ItemIndex> {
    let place = |(at, old): (usize, &ItemIndex)| if at + 1 == place { index } else { *old };
    indices.iter().enumerate().map(place).collect()
}
