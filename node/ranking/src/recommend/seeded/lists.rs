//! Scores by the lists of this domain.

use std::sync::OnceLock;

use bailiwick_ann::AnnError;
use bailiwick_core::ranking::{BlendPart, ItemFilter, ItemIndex};
use bailiwick_learning::{BestItems, NeighborScores};

use super::ItemScores;
use crate::recommend::evidence::{Evidence, NeighborKind, ReleasedLists};
use crate::recommend::seeds::SeedItems;

/// The best items of a sum that are sorted in advance, besides one for each seed. A list of 20 reads 100 of them.
const SORTED_ITEMS: usize = 140;

/// The sum of some lists, with its best items.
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
    taste: OnceLock<SortedSums>,
}

impl ListSums {
    pub(super) fn count_bytes(&self) -> usize {
        let all = [&self.next, &self.adjacent, &self.orders, &self.baskets, &self.taste];
        let sums = all.into_iter().filter_map(OnceLock::get);
        sums.map(|sums| sums.all.count_bytes() + sums.best.count_bytes()).sum()
    }
}

/// The sum of the seeds' lists of one kind.
pub(super) struct ListScores<'a> {
    lists: ReleasedLists<'a>,
    sums: &'a SortedSums,
    /// The sum that scores 1.
    unit: f32,
}

impl<'a> ListScores<'a> {
    pub(super) fn new(
        part: BlendPart,
        evidence: &Evidence<'a>,
        seeds: &'a SeedItems,
        filter: &ItemFilter<'_>,
    ) -> Option<Self> {
        let served = evidence.lists?;
        let shown = |item| served.number_to_index(item).is_some_and(|index| filter.allows(index));
        let sums = sum_seed_lists(part, served, seeds);
        let (_, best) = sums.select_shown(1, &shown).pop()?;
        // If the last seed has no list, the faint sums of earlier ones must not count as much as its list would.
        let unit_min = match part {
            BlendPart::Next => served.mean_first_weight(NeighborKind::Next),
            BlendPart::Adjacent => served.mean_first_weight(NeighborKind::Adjacent),
            _ => 0.0,
        };
        Some(Self { lists: served, sums, unit: best.max(unit_min) })
    }
}

/// Returns the sum of the lists of those seeds that a part reads.
fn sum_seed_lists<'a>(
    part: BlendPart,
    served: ReleasedLists<'_>,
    seeds: &'a SeedItems,
) -> &'a SortedSums {
    let ListSums { next, adjacent, orders, baskets, taste } = &seeds.sums.lists;
    let (cache, kind, latest) = match part {
        BlendPart::Next => (
            next,
            NeighborKind::Next,
            seeds.latest_items(30, |place| 0.4 * (-place / 1.5).exp() + 0.6 * (-place / 8.0).exp()),
        ),
        BlendPart::Adjacent => {
            (adjacent, NeighborKind::Adjacent, seeds.latest_items(10, |place| (-place).exp()))
        }
        BlendPart::Orders => {
            (orders, NeighborKind::Orders, seeds.latest_items(10, |place| (-place / 2.0).exp()))
        }
        BlendPart::Baskets => {
            (baskets, NeighborKind::Baskets, seeds.latest_items(usize::MAX, |_| 1.0))
        }
        _ => {
            let taken = indices_to_numbers(served, seeds.weighted_items());
            return taste.get_or_init(|| {
                SortedSums::new(served.sum_lists(NeighborKind::Taste, taken), seeds)
            });
        }
    };
    let latest = indices_to_numbers(served, latest);
    cache.get_or_init(|| SortedSums::new(served.sum_lists(kind, latest), seeds))
}

/// Gives weighted items their numbers in the lists, and drops those without one.
fn indices_to_numbers(
    served: ReleasedLists<'_>,
    indices: impl Iterator<Item = (ItemIndex, f32)> + Clone,
) -> impl Iterator<Item = (u32, f32)> + Clone {
    indices.filter_map(move |(index, weight)| Some((served.index_to_number(index)?, weight)))
}

impl ItemScores for ListScores<'_> {
    fn find_best(
        &self,
        wanted: usize,
        filter: &ItemFilter<'_>,
    ) -> Result<Vec<ItemIndex>, AnnError> {
        let shown =
            |item| self.lists.number_to_index(item).is_some_and(|index| filter.allows(index));
        let best = self.sums.select_shown(wanted, &shown).into_iter();
        Ok(best.filter_map(|(item, _)| self.lists.number_to_index(item)).collect())
    }

    fn score(&self, index: ItemIndex) -> f32 {
        self.lists.index_to_number(index).map_or(0.0, |item| self.sums.all.score(item) / self.unit)
    }

    fn explanation_item(&self, index: ItemIndex) -> Option<ItemIndex> {
        self.lists
            .number_to_index(self.sums.all.explanation_item(self.lists.index_to_number(index)?)?)
    }
}
