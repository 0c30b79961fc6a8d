//! The similarity of items to a history, by their texts.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::features::TextFeature;
use super::{FEATURE_ITEMS_MAX, TextIndex};
use crate::math::select::{BestItems, select_best, select_shown};
use crate::neighbors::scores::NeighborScores;

/// The most items of common features that are looked at, if rare features bring too few.
const COMMON_ITEMS_MAX: usize = 2000;
/// The most items of a history that are read, newest first.
const HISTORY_ITEMS_MAX: usize = 100;
/// The items with rare features that are sorted in advance. A list of 20 reads 200 that its filters accept.
const SORTED_ITEMS_MAX: usize = 256;
/// The least similarity that scores 1. Items that share only what nearly all items have stay far below it.
const SIMILARITY_MIN: f32 = 0.3;

impl TextIndex {
    /// Scores items by a weighted history, newest first. It finds the `wanted` best items that `shown` accepts. The best
    /// one scores 1, unless it has little in common.
    pub fn score_history(
        &self,
        taken: impl IntoIterator<Item = (u32, f32)>,
        wanted: usize,
        shown: impl Fn(u32) -> bool,
    ) -> TextScores<'_> {
        self.score_sums(Cow::Owned(self.sum_history(taken)), wanted, shown)
    }

    /// Returns the first step of [`Self::score_history`], which no filter changes.
    pub fn sum_history(&self, taken: impl IntoIterator<Item = (u32, f32)>) -> TextSums {
        self.sum_items(&taken.into_iter().take(HISTORY_ITEMS_MAX).collect::<Vec<_>>())
    }

    fn sum_items(&self, taken: &[(u32, f32)]) -> TextSums {
        let mut rare_shares = Vec::new();
        let mut common = Vec::new();
        let unit_min = SIMILARITY_MIN * taken.iter().map(|(_, weight)| *weight).fold(0.0, f32::max);
        for share in self.sum_features(taken) {
            let items = self.items_of(share.feature);
            if items.len() > FEATURE_ITEMS_MAX {
                common.push(share);
            } else {
                rare_shares.push((share, items));
            }
        }
        let share_count = rare_shares.iter().map(|(_, items)| items.len()).sum();
        let mut rare = NeighborScores::with_capacity(self.items.len(), share_count);
        for (share, items) in rare_shares {
            for item in items {
                rare.add_share(*item, share.weight, share.by);
            }
        }
        // The history's own items are among the best, and filters drop them.
        let best_rare = BestItems::new(self.scale_sums(&rare), SORTED_ITEMS_MAX + taken.len());
        let masks: Vec<_> =
            common.iter().map(|it| self.masks.feature_to_mask(it.feature)).collect();
        let lookup = if masks.contains(&0) {
            CommonLookup::Places(Box::new(CommonPlaces::new(&common)))
        } else {
            CommonLookup::Masks(masks)
        };
        TextSums { rare, best_rare, common, lookup, unit_min }
    }

    fn scale_sums(&self, sums: &NeighborScores) -> impl Iterator<Item = (u32, f32)> {
        sums.scores().map(|(item, sum)| (item, sum * self.scale_of(item)))
    }

    #[inline]
    pub(super) fn scale_of(&self, item: u32) -> f32 {
        self.scales.get(item as usize).copied().unwrap_or_default()
    }

    /// Returns the second step of [`Self::score_history`].
    pub fn score_sums<'a>(
        &'a self,
        sums: Cow<'a, TextSums>,
        wanted: usize,
        shown: impl Fn(u32) -> bool,
    ) -> TextScores<'a> {
        let unit_min = sums.unit_min;
        let mut scores = TextScores { index: self, sums, unit: 1.0, best: Vec::new() };
        scores.best = scores.find_best(wanted, shown);
        scores.unit = scores.best.first().map_or(f32::INFINITY, |(_, best)| best.max(unit_min));
        for (_, score) in &mut scores.best {
            *score /= scores.unit;
        }
        scores
    }

    /// Returns the features of a history, ascending, each with its weight.
    fn sum_features(&self, taken: &[(u32, f32)]) -> Vec<FeatureShare> {
        let mut sums: BTreeMap<TextFeature, (f32, (f32, u32))> = BTreeMap::new();
        for &(by, weight) in taken {
            let Some(own) = self.items.get(by as usize) else { continue };
            let share = weight * own.scale;
            for feature in own.list_weighted() {
                let (sum, largest) = sums.entry(feature).or_insert((0.0, (share, by)));
                *sum += share;
                if share > largest.0 {
                    *largest = (share, by);
                }
            }
        }
        let weigh = |(feature, (sum, (_, by))): (TextFeature, (f32, (f32, u32)))| {
            let items = self.items_of(feature).len();
            let rarity = self.rarity(feature);
            let weight = sum * feature.weight() * rarity * rarity;
            (items > 1).then_some(FeatureShare { feature, weight, by })
        };
        sums.into_iter().filter_map(weigh).collect()
    }
}

/// A feature of a history, with the history item that adds most to its weight.
#[derive(Clone, Copy)]
struct FeatureShare {
    feature: TextFeature,
    weight: f32,
    by: u32,
}

/// The place of the first common feature for each value of a feature's highest byte, and then their number. Features
/// are hashes, so most bytes have none, and a lookup seldom compares.
#[derive(Clone)]
struct CommonPlaces([u16; 257]);

impl CommonPlaces {
    fn new(common: &[FeatureShare]) -> Self {
        let is_before = |share: &FeatureShare, byte| share.feature.highest_byte() < byte;
        Self(std::array::from_fn(|byte| common.partition_point(|it| is_before(it, byte)) as u16))
    }

    #[inline]
    fn find_share<'a>(
        &self,
        common: &'a [FeatureShare],
        feature: TextFeature,
    ) -> Option<&'a FeatureShare> {
        let &[start, end] = self.0.get(feature.highest_byte()..)?.first_chunk()?;
        common.get(start.into()..end.into())?.iter().find(|share| share.feature == feature)
    }
}

/// The way to the common features that an item shares with a history.
#[derive(Clone)]
enum CommonLookup {
    /// The mask of each feature, if all have one.
    Masks(Vec<u64>),
    Places(Box<CommonPlaces>),
}

/// The features of one user's history, added up. They are personal data, so there is no `Debug`.
#[derive(Clone)]
pub struct TextSums {
    /// The sums over the history's rare features.
    rare: NeighborScores,
    best_rare: BestItems,
    /// The history's common features, ascending.
    common: Vec<FeatureShare>,
    lookup: CommonLookup,
    /// The least similarity that may score 1.
    unit_min: f32,
}

impl TextSums {
    /// Returns the bytes on the heap.
    pub fn count_bytes(&self) -> usize {
        self.rare.count_bytes()
            + self.best_rare.count_bytes()
            + size_of::<CommonPlaces>()
            + self.common.capacity() * size_of::<FeatureShare>()
    }
}

/// The similarity of items to one user's history.
pub struct TextScores<'a> {
    index: &'a TextIndex,
    sums: Cow<'a, TextSums>,
    /// The similarity that scores 1.
    unit: f32,
    best: Vec<(u32, f32)>,
}

impl TextScores<'_> {
    /// Returns the best items that may be shown, best first.
    pub fn top_items(&self) -> &[(u32, f32)] {
        &self.best
    }

    /// Returns the score of an item, from 0 to 1.
    pub fn score(&self, item: u32) -> f32 {
        (self.similarity(item) / self.unit).clamp(0.0, 1.0)
    }

    /// Returns the history item that has most in common with an item.
    pub fn explanation_item(&self, item: u32) -> Option<u32> {
        self.sums.rare.explanation_item(item).or_else(|| {
            let mut heaviest: Option<FeatureShare> = None;
            self.visit_common(item, |share| {
                if share.weight > 0.0 && heaviest.is_none_or(|other| share.weight >= other.weight) {
                    heaviest = Some(*share);
                }
            });
            heaviest.map(|share| share.by)
        })
    }

    fn similarity(&self, item: u32) -> f32 {
        let mut common = 0.0;
        self.visit_common(item, |share| common += share.weight);
        (self.sums.rare.score(item) + common) * self.index.scale_of(item)
    }

    /// Visits the common features that an item shares with the history, ascending.
    #[inline]
    fn visit_common(&self, item: u32, mut visit: impl FnMut(&FeatureShare)) {
        let common = &self.sums.common;
        match &self.sums.lookup {
            CommonLookup::Masks(masks) => {
                let own = self.index.masks.item_to_mask(item);
                for (share, mask) in common.iter().zip(masks) {
                    if own & mask != 0 {
                        visit(share);
                    }
                }
            }
            CommonLookup::Places(places) => {
                let Some(own) = self.index.items.get(item as usize) else { return };
                for feature in own.list_features() {
                    if let Some(share) = places.find_share(common, feature) {
                        visit(share);
                    }
                }
            }
        }
    }

    fn find_best(&self, wanted: usize, shown: impl Fn(u32) -> bool) -> Vec<(u32, f32)> {
        let most = wanted.saturating_mul(2);
        let search_all = || select_shown(self.index.scale_sums(&self.sums.rare), most, &shown);
        let mut found = self.sums.best_rare.select_shown(most, &shown).unwrap_or_else(search_all);
        if found.len() < wanted {
            let mut common = self.sums.common.clone();
            common.sort_by(|a, b| b.weight.total_cmp(&a.weight));
            let items =
                common.iter().flat_map(|share| self.index.items_of(share.feature).iter().rev());
            let items = items.take(COMMON_ITEMS_MAX).filter(|item| shown(**item));
            found.extend(items.take(most).map(|item| (*item, 0.0)));
            found.sort_unstable_by_key(|(item, _)| *item);
            found.dedup_by_key(|(item, _)| *item);
        }
        for (item, score) in &mut found {
            *score = self.similarity(*item);
        }
        found.retain(|(_, score)| *score > 0.0);
        select_best(found, wanted)
    }
}
