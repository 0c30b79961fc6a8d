//! Exploration: it gives a few places of a slate to random items about which nothing is known yet.
//!
//! The places are filled one after the other. Each time, all items that are allowed there have the same chance. So
//! each item's probability (its propensity) is known exactly, and the outcome can be judged without bias. Nothing is
//! inferred about any user.

use super::{ItemLookup, RowId, SlateConstraints, SourceScore};
use crate::policy::Ratio;
use crate::rng::CounterRng;

/// The most places explored in one slate, whatever its length.
const PLACES_MAX: usize = 10;
/// The most items to draw from.
const POOL_MAX: usize = 100;
/// The number of places tried for each draw, from the last one upwards. A place is suitable if a change there breaks
/// no further minimum.
const PLACES_TRIED_MAX: usize = 8;

/// The options of exploration for one slate.
#[derive(Debug, Clone, PartialEq)]
pub struct ExplorationOptions {
    /// The largest share of the slate's places to explore.
    pub share_max: Ratio,
    /// Rows about which nothing is known yet. The first 100 of them that pass the filters enter the draw.
    pub rows: Vec<RowId>,
    /// The random numbers. The same numbers and the same catalog give the same slate.
    pub draws: CounterRng,
}

impl Default for ExplorationOptions {
    fn default() -> Self {
        Self { share_max: Ratio::ZERO, rows: Vec::new(), draws: CounterRng::new(0) }
    }
}

/// An item that was drawn at random.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ExploredRow {
    /// The item.
    pub row: RowId,
    /// The item's place in the slate, from 1.
    pub place: usize,
    /// The probability that this item was drawn for this place, given the earlier draws.
    pub propensity: f64,
}

impl ExplorationOptions {
    /// The name of exploration among sources and weights.
    pub const NAME: &'static str = "exploration";

    /// Returns the score entry that marks an item as drawn at random. It adds nothing to the item's score.
    pub(super) fn source_score() -> SourceScore {
        SourceScore { source: Self::NAME, signal: None, score: 0.0, explanation_item: None }
    }

    /// Replaces items of a finished slate by random new items that `admit` accepts, from the last place upwards. Returns
    /// the new items.
    ///
    /// An item is replaced only if the slate then misses no more minimums than before.
    pub(super) fn explore_slate(
        &self,
        catalog: &dyn ItemLookup,
        constraints: &SlateConstraints,
        admit: &mut dyn FnMut(RowId) -> bool,
        rows: &mut [RowId],
    ) -> Vec<ExploredRow> {
        let places = self.share_max.floor_count(rows.len()).min(PLACES_MAX);
        if places == 0 {
            return Vec::new();
        }
        let fresh = self.rows.iter().copied().filter(|row| !rows.contains(row) && admit(*row));
        let mut pool = ExplorationPool {
            catalog,
            constraints,
            rows: fresh.take(POOL_MAX).collect(),
            unmet_max: constraints.find_unmet(catalog, rows).len(),
        };
        let mut explored: Vec<ExploredRow> = Vec::new();
        for draw in 0..places {
            let Some((place, fit)) = pool.find_place(rows, &explored) else { break };
            let row = self.draw_row(draw, &fit);
            rows.copy_from_slice(&replace_row(rows, place, row));
            pool.rows.retain(|other| *other != row);
            explored.push(ExploredRow { row, place, propensity: 1.0 / fit.len() as f64 });
        }
        explored
    }

    #[expect(clippy::indexing_slicing, reason = "a place is found only with rows that fit it")]
    fn draw_row(&self, draw: usize, fit: &[RowId]) -> RowId {
        fit[self.draws.draw_below(draw as u64, fit.len() as u64) as usize]
    }
}

/// The rows that may still be drawn into one slate.
struct ExplorationPool<'a> {
    catalog: &'a dyn ItemLookup,
    constraints: &'a SlateConstraints,
    rows: Vec<RowId>,
    /// The number of minimums that the slate missed before exploration.
    unmet_max: usize,
}

impl ExplorationPool<'_> {
    /// Returns the last unexplored place where some rows may stand, with these rows.
    fn find_place(&self, slate: &[RowId], explored: &[ExploredRow]) -> Option<(usize, Vec<RowId>)> {
        let places = (1..=slate.len()).rev();
        let free = places.filter(|place| explored.iter().all(|earlier| earlier.place != *place));
        for place in free.take(PLACES_TRIED_MAX) {
            let mut fit = Vec::new();
            for &row in &self.rows {
                let tried = replace_row(slate, place, row);
                if self.constraints.find_unmet(self.catalog, &tried).len() <= self.unmet_max {
                    fit.push(row);
                }
            }
            if !fit.is_empty() {
                return Some((place, fit));
            }
        }
        None
    }
}

/// Returns the rows with `row` at `place`.
fn replace_row(rows: &[RowId], place: usize, row: RowId) -> Vec<RowId> {
    let place = |(at, old): (usize, &RowId)| if at + 1 == place { row } else { *old };
    rows.iter().enumerate().map(place).collect()
}
