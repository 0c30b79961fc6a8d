//! Scores by the lists of this domain.

use std::borrow::Cow;
use std::sync::OnceLock;

use bailiwick_ann::AnnError;
use bailiwick_core::ranking::{BlendPart, RowFilter, RowId, ScoreWeights};
use bailiwick_learning::{BestItems, NeighborScores};

use super::RowScores;
use crate::recommend::evidence::{Evidence, NeighborKind, ReleasedLists};
use crate::recommend::seeds::SeedItems;

/// The best items of a sum that are sorted in advance, besides one for each seed. A list of 20 reads 100 of them.
const SORTED_ITEMS: usize = 140;

/// The sum of some lists, with its best items.
#[derive(Clone)]
struct SortedSums {
    all: NeighborScores,
    best: BestItems,
}

impl SortedSums {
    fn new(all: NeighborScores, seeds: &SeedItems) -> Self {
        Self { best: all.sort_best(SORTED_ITEMS + seeds.items.len()), all }
    }

    fn select_shown(&self, most: usize, shown: &dyn Fn(u32) -> bool) -> Vec<(u32, f32)> {
        self.best.select_shown(most, shown).unwrap_or_else(|| self.all.top_items(most, shown))
    }
}

/// The sums of the seeds' lists, before any is scaled.
#[derive(Default)]
pub(super) struct ListSums {
    next: OnceLock<SortedSums>,
    adjacent: OnceLock<SortedSums>,
    orders: OnceLock<SortedSums>,
    baskets: OnceLock<SortedSums>,
    taste: OnceLock<Vec<(NeighborScores, f32)>>,
}

impl ListSums {
    pub(super) fn count_bytes(&self) -> usize {
        let latest = [&self.next, &self.adjacent, &self.orders, &self.baskets]
            .into_iter()
            .filter_map(OnceLock::get);
        let taste = self.taste.get().into_iter().flatten().map(|(sums, _)| sums.count_bytes());
        latest.map(|sums| sums.all.count_bytes() + sums.best.count_bytes()).chain(taste).sum()
    }
}

/// The sum of the seeds' lists of one kind.
pub(super) struct ListScores<'a> {
    lists: ReleasedLists<'a>,
    sums: Cow<'a, SortedSums>,
    /// The sum that scores 1.
    unit: f32,
}

impl<'a> ListScores<'a> {
    pub(super) fn new(
        part: BlendPart,
        evidence: &Evidence<'a>,
        seeds: &'a SeedItems,
        filter: &RowFilter<'_>,
    ) -> Option<Self> {
        let served = evidence.lists?;
        let shown = |item| served.number_to_row(item).is_some_and(|row| filter.allows(row));
        let (sums, unit) = if let Some(sums) = sum_latest_lists(part, served, seeds) {
            let best = sums.select_shown(1, &shown).pop();
            (Cow::Borrowed(sums), best.map_or(f32::INFINITY, |(_, sum)| sum))
        } else {
            let learned = Some(evidence.model_weights()).filter(|by| by.taken_together() > 0.0);
            let weights = learned.unwrap_or(ScoreWeights::DEFAULT);
            let taken = rows_to_numbers(served, seeds.weighted_rows());
            let mix = served.score_taste(weights, taken, &seeds.sums.lists.taste, shown);
            (Cow::Owned(SortedSums::new(mix, seeds)), 1.0)
        };
        // An infinite unit makes every score 0.
        unit.is_finite().then_some(Self { lists: served, sums, unit })
    }
}

/// Returns the sum of the latest seeds' lists, or `None` for a part that reads the whole taste.
fn sum_latest_lists<'a>(
    part: BlendPart,
    served: ReleasedLists<'_>,
    seeds: &'a SeedItems,
) -> Option<&'a SortedSums> {
    let ListSums { next, adjacent, orders, baskets, .. } = &seeds.sums.lists;
    let (cache, kind, latest) = match part {
        BlendPart::Next => (
            next,
            NeighborKind::Next,
            seeds.latest_rows(30, |place| 0.4 * (-place / 1.5).exp() + 0.6 * (-place / 8.0).exp()),
        ),
        BlendPart::Adjacent => {
            (adjacent, NeighborKind::Adjacent, seeds.latest_rows(10, |place| (-2.0 * place).exp()))
        }
        BlendPart::Orders => {
            (orders, NeighborKind::Orders, seeds.latest_rows(10, |place| (-place / 2.0).exp()))
        }
        BlendPart::Baskets => {
            (baskets, NeighborKind::Baskets, seeds.latest_rows(usize::MAX, |_| 1.0))
        }
        _ => return None,
    };
    let latest = rows_to_numbers(served, latest);
    Some(cache.get_or_init(|| SortedSums::new(served.sum_lists(kind, latest), seeds)))
}

/// Gives weighted rows their numbers in the lists, and drops those without one.
fn rows_to_numbers(
    served: ReleasedLists<'_>,
    rows: impl Iterator<Item = (RowId, f32)> + Clone,
) -> impl Iterator<Item = (u32, f32)> + Clone {
    rows.filter_map(move |(row, weight)| Some((served.row_to_number(row)?, weight)))
}

impl RowScores for ListScores<'_> {
    fn find_best(&self, wanted: usize, filter: &RowFilter<'_>) -> Result<Vec<RowId>, AnnError> {
        let shown = |item| self.lists.number_to_row(item).is_some_and(|row| filter.allows(row));
        let best = self.sums.select_shown(wanted, &shown).into_iter();
        Ok(best.filter_map(|(item, _)| self.lists.number_to_row(item)).collect())
    }

    fn score(&self, row: RowId) -> f32 {
        self.lists.row_to_number(row).map_or(0.0, |item| self.sums.all.score(item) / self.unit)
    }

    fn explanation_item(&self, row: RowId) -> Option<RowId> {
        self.lists.number_to_row(self.sums.all.explanation_item(self.lists.row_to_number(row)?)?)
    }
}
