//! The similarity of items to a history, by their texts.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::features::TextFeature;
use super::{FEATURE_ITEMS_MAX, TextIndex};
use crate::math::select::{select_best, select_shown};
use crate::neighbors::scores::NeighborScores;

/// The most items of common features that are looked at, if rare features bring too few.
const COMMON_ITEMS_MAX: usize = 2000;
/// The most items of a history that are read, newest first.
const HISTORY_ITEMS_MAX: usize = 100;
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
        let mut rare = NeighborScores::new(self.items.len());
        let mut common = Vec::new();
        let taken = Vec::from_iter(taken.into_iter().take(HISTORY_ITEMS_MAX));
        let unit_min = SIMILARITY_MIN * taken.iter().map(|(_, weight)| *weight).fold(0.0, f32::max);
        for share in self.sum_features(&taken) {
            match self.items_of(share.feature) {
                items if items.len() > FEATURE_ITEMS_MAX => common.push(share),
                items => {
                    items.iter().for_each(|item| rare.add_share(*item, share.weight, share.by))
                }
            }
        }
        let common_places = CommonPlaces::new(&common);
        TextSums { rare, common, common_places, unit_min }
    }

    /// Returns its second step.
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
        scores.best.iter_mut().for_each(|(_, score)| *score /= scores.unit);
        scores
    }

    /// Returns the features of a history, ascending, each with its weight.
    fn sum_features(&self, taken: &[(u32, f32)]) -> Vec<FeatureShare> {
        let mut sums: BTreeMap<TextFeature, (f32, (f32, u32))> = BTreeMap::new();
        for &(by, weight) in taken {
            let Some(own) = self.items.get(by as usize) else { continue };
            let share = weight * own.scale;
            for feature in own.list_weighted() {
                let (sum, largest) = sums.entry(*feature).or_insert((0.0, (share, by)));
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

/// The features of one user's history, added up. They are personal data, so there is no `Debug`.
#[derive(Clone)]
pub struct TextSums {
    /// The sums over the history's rare features.
    rare: NeighborScores,
    /// The history's common features, ascending.
    common: Vec<FeatureShare>,
    common_places: CommonPlaces,
    /// The least similarity that may score 1.
    unit_min: f32,
}

impl TextSums {
    /// Returns the bytes on the heap.
    pub fn count_bytes(&self) -> usize {
        self.rare.count_bytes() + self.common.capacity() * size_of::<FeatureShare>()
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
        let common = self.list_common(item).filter(|share| share.weight > 0.0);
        let heaviest = common.max_by(|a, b| a.weight.total_cmp(&b.weight));
        self.sums.rare.explanation_item(item).or(heaviest.map(|share| share.by))
    }

    fn similarity(&self, item: u32) -> f32 {
        let common: f32 = self.list_common(item).map(|share| share.weight).sum();
        (self.sums.rare.score(item) + common) * self.scale_of(item)
    }

    #[inline]
    fn scale_of(&self, item: u32) -> f32 {
        self.index.scales.get(item as usize).copied().unwrap_or_default()
    }

    fn list_common(&self, item: u32) -> impl Iterator<Item = &FeatureShare> {
        let TextSums { common, common_places, .. } = &*self.sums;
        let own = if common.is_empty() { None } else { self.index.items.get(item as usize) };
        let features = own.map_or(&[][..], |own| &own.features);
        features.iter().filter_map(|feature| common_places.find_share(common, *feature))
    }

    fn find_best(&self, wanted: usize, shown: impl Fn(u32) -> bool) -> Vec<(u32, f32)> {
        let scaled = self.sums.rare.scores().map(|(item, sum)| (item, sum * self.scale_of(item)));
        let mut found = select_shown(scaled, wanted.saturating_mul(2), &shown);
        if found.len() < wanted {
            let mut common = self.sums.common.clone();
            common.sort_by(|a, b| b.weight.total_cmp(&a.weight));
            let items =
                common.iter().flat_map(|share| self.index.items_of(share.feature).iter().rev());
            let items = items.take(COMMON_ITEMS_MAX).filter(|item| shown(**item));
            found.extend(items.take(wanted.saturating_mul(2)).map(|item| (*item, 0.0)));
            found.sort_unstable_by_key(|(item, _)| *item);
            found.dedup_by_key(|(item, _)| *item);
        }
        found.iter_mut().for_each(|(item, score)| *score = self.similarity(*item));
        found.retain(|(_, score)| *score > 0.0);
        select_best(found, wanted)
    }
}
