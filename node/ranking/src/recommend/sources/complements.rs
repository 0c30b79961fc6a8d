//! The kinds that people buy with the seeds, by the domain's rough counts of orders.

use std::collections::BTreeMap;

use bailiwick_core::ranking::ItemIndex;
use bailiwick_learning::RoughCounts;

use crate::recommend::evidence::Evidence;
use crate::recommend::seeds::SeedItems;

/// The share of its kind's score that an item needs its own sales for. It orders the items of one kind.
const SALES_SHARE: f32 = 0.1;
/// An item with this many users gets half of that share.
const HALF_SALES_USERS: f32 = 10.0;
/// A kind that is bought with the seeds this much less often than the first one is mere chance.
const KIND_SHARE_MIN: f32 = 0.15;
/// From this share of its best complement on, a kind goes well with itself.
const SECOND_ITEM_SHARE: f32 = 0.3;
const SECOND_ITEM_NEED_MIN: f32 = 0.01;
/// The need for an item of a kind that comes by chance. Any two best sellers meet in a few orders.
const CHANCE_KIND_NEED: f32 = 0.6;

/// The kinds that complete the seeds.
pub(super) struct CountedComplements<'a> {
    evidence: &'a Evidence<'a>,
    rough: &'a RoughCounts,
    /// The share of each kind. The first has 1.
    shares: BTreeMap<u32, f32>,
    /// The need for a second item of each of the seeds' kinds, 0 to 1.
    second_needs: BTreeMap<u32, f32>,
}

impl<'a> CountedComplements<'a> {
    /// Returns `None` if no pair of kinds has enough buyers. Each seed has the same say, however well it sells.
    pub(super) fn from_seeds(evidence: &'a Evidence<'a>, seeds: &SeedItems) -> Option<Self> {
        let rough = evidence.rough_counts()?;
        let mut shares = BTreeMap::<u32, f32>::new();
        let mut second_needs = BTreeMap::new();
        for kind in seeds.items.iter().filter_map(|seed| evidence.kind_of(seed.index)) {
            let complements = rough.complements_of(kind);
            let Some((_, most)) = complements.first() else { continue };
            let need = (share_with_itself(evidence, kind) / SECOND_ITEM_SHARE).powi(2);
            second_needs.insert(kind, need.clamp(SECOND_ITEM_NEED_MIN, 1.0));
            for (other, count) in complements {
                *shares.entry(*other).or_default() += count / most;
            }
        }
        let most = shares.values().copied().reduce(f32::max)?;
        for share in shares.values_mut() {
            *share /= most;
        }
        shares.retain(|_, share| *share >= KIND_SHARE_MIN);
        Some(Self { evidence, rough, shares, second_needs })
    }

    /// Returns the need for an item's kind, 0 to 1. A second novel goes with a first, but a second tent does not.
    pub(super) fn find_need(&self, index: ItemIndex) -> f32 {
        let Some(kind) = self.evidence.kind_of(index) else { return 1.0 };
        match self.second_needs.get(&kind) {
            Some(need) => *need,
            None if self.shares.contains_key(&kind) => 1.0,
            None => CHANCE_KIND_NEED,
        }
    }

    pub(super) fn score(&self, index: ItemIndex) -> Option<f32> {
        let item = self.evidence.lists?.index_to_number(index)?;
        let share = self.shares.get(&self.rough.kind_of(item)?)?;
        let users = self.rough.count_users(item) as f32;
        Some(share * (1.0 - SALES_SHARE * HALF_SALES_USERS / (users + HALF_SALES_USERS)))
    }

    /// Returns about `wanted` items that `shown` accepts: the best sellers of each kind, by its share.
    pub(super) fn top_items(
        &self,
        wanted: usize,
        shown: impl Fn(ItemIndex) -> bool,
    ) -> Vec<ItemIndex> {
        let total = self.shares.values().sum::<f32>();
        let mut indices = Vec::new();
        for (kind, share) in &self.shares {
            let items = self.rough.items_of(*kind).iter();
            let own = items.filter_map(|item| self.evidence.lists?.number_to_index(*item));
            let count = ((wanted as f32 * share / total) as usize).max(1);
            indices.extend(own.filter(|index| shown(*index)).take(count));
        }
        indices
    }
}

/// Returns how often orders have a kind twice, as a share of those with its best complement. The count is rounded up, so
/// that few orders say nothing against a second item.
pub(in crate::recommend) fn share_with_itself(evidence: &Evidence<'_>, kind: u32) -> f32 {
    let complements = evidence.rough_counts().map_or(&[][..], |rough| rough.complements_of(kind));
    let own = complements.iter().find(|(other, _)| *other == kind).map_or(0.0, |(_, count)| *count);
    complements.first().map_or(1.0, |(_, most)| (own + evidence.kind_count_step() as f32) / most)
}
