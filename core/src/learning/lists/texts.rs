//! Items that share a creator, a category, a year or words of their titles. This needs no users, so it finds an item
//! from the moment of its upload, and items that are too rare for the other lists.
//!
//! The similarity of two items is the sum over their shared features, divided by the root of each one's number of
//! features. A feature counts by its squared inverse document frequency.

use std::collections::{BTreeMap, HashMap};

use super::scores::NeighborScores;
use crate::ids::UnixMillis;
use crate::learning::scoring::{select_best, select_shown};
use crate::ranking::ItemMetadata;
use crate::rng::{CounterRng, hash_text};

/// A feature of more items is common. It adds to scores, but its items are not gone through.
const FEATURE_ITEMS_MAX: usize = 500;
/// The most items of common features that are looked at, if rare features bring too few.
const COMMON_ITEMS_MAX: usize = 2000;
/// The most items of a history that are read, newest first.
const HISTORY_ITEMS_MAX: usize = 100;
/// The least similarity that scores 1. Items that share only what nearly all items have stay far below it.
const SIMILARITY_MIN: f32 = 0.3;
/// A shared creator counts as much as this many words.
const CREATOR_WEIGHT: f32 = 2.0;

/// The hash of a feature. Its lowest two bits are its kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct TextFeature(u64);

impl TextFeature {
    const CREATOR: u64 = 0;
    const CATEGORY: u64 = 1;
    const YEAR: u64 = 2;
    const WORD: u64 = 3;

    fn new(kind: u64, text: &str) -> Self {
        Self(hash_text(text) << 2 | kind)
    }

    fn weight(self) -> f32 {
        if self.0 & 3 == Self::CREATOR { CREATOR_WEIGHT } else { 1.0 }
    }
}

/// The features of one item.
#[derive(Debug, Clone, Default, PartialEq)]
struct ItemFeatures {
    /// The features, ascending.
    features: Box<[TextFeature]>,
    /// The factor of the item's similarities.
    scale: f32,
}

impl ItemFeatures {
    fn from_metadata(item: &ItemMetadata) -> Self {
        let creator = item.creator.iter().map(|name| (TextFeature::CREATOR, name.to_lowercase()));
        let categories = item.category.iter().map(|name| (TextFeature::CATEGORY, name.clone()));
        let day = item.published.and_then(UnixMillis::utc_date);
        let year = day.map(|day| (TextFeature::YEAR, day.year().to_string()));
        let words = item.title_words().into_iter().map(|word| (TextFeature::WORD, word));
        let texts = creator.chain(categories).chain(year).chain(words);
        let mut features: Vec<_> =
            texts.map(|(kind, text)| TextFeature::new(kind, &text)).collect();
        features.sort_unstable();
        features.dedup();
        // Many items are equally similar. A trace of chance orders them, and not their numbers.
        let chance = 1.0 + 1e-3 * CounterRng::new(item.id.stable_hash()).draw_centered_f32(0);
        Self { scale: chance / (features.len().max(1) as f32).sqrt(), features: features.into() }
    }

    fn has(&self, feature: TextFeature) -> bool {
        self.features.binary_search(&feature).is_ok()
    }
}

/// An inverted index of the texts of numbered items.
#[derive(Debug, Clone, Default)]
pub struct TextIndex {
    items: Vec<ItemFeatures>,
    /// The items of each feature, ascending.
    items_by_feature: HashMap<TextFeature, Vec<u32>>,
    /// The number of items with a feature.
    described_count: usize,
}

impl TextIndex {
    /// Adds the next items, in the order of their numbers. `None` stands for an item that the catalog no longer has.
    #[must_use]
    pub fn with_items<'a>(
        mut self,
        items: impl IntoIterator<Item = Option<&'a ItemMetadata>>,
    ) -> Self {
        items.into_iter().for_each(|item| self.set_item(self.items.len() as u32, item));
        self
    }

    /// Sets the texts of an item. `None` removes them.
    pub fn set_item(&mut self, item: u32, metadata: Option<&ItemMetadata>) {
        let new = metadata.map(ItemFeatures::from_metadata).unwrap_or_default();
        self.items.resize_with(self.items.len().max(item as usize + 1), Default::default);
        let Some(old) = self.items.get_mut(item as usize) else { return };
        for feature in old.features.iter().filter(|feature| !new.has(**feature)) {
            let Some(items) = self.items_by_feature.get_mut(feature) else { continue };
            if let Ok(place) = items.binary_search(&item) {
                items.remove(place);
            }
            if items.is_empty() {
                self.items_by_feature.remove(feature);
            }
        }
        for feature in new.features.iter().filter(|feature| !old.has(**feature)) {
            let items = self.items_by_feature.entry(*feature).or_default();
            items.insert(items.partition_point(|other| *other < item), item);
        }
        self.described_count += usize::from(!new.features.is_empty());
        self.described_count -= usize::from(!old.features.is_empty());
        *old = new;
    }

    /// Returns whether an item shares a feature with another one.
    #[must_use]
    pub fn has_kin(&self, item: u32) -> bool {
        let mut features = self.items.get(item as usize).into_iter().flat_map(|own| &own.features);
        features.any(|feature| self.items_of(*feature).len() > 1)
    }

    fn items_of(&self, feature: TextFeature) -> &[u32] {
        self.items_by_feature.get(&feature).map_or(&[], Vec::as_slice)
    }

    /// Scores items by a weighted history, newest first. It finds the `wanted` best items that `shown` accepts. The best
    /// one scores 1, unless it has little in common.
    #[must_use]
    pub fn score_history(
        &self,
        taken: impl IntoIterator<Item = (u32, f32)>,
        wanted: usize,
        shown: impl Fn(u32) -> bool,
    ) -> TextScores<'_> {
        let (mut rare, mut common) = (NeighborScores::new(self.items.len()), Vec::new());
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
        let mut scores = TextScores { index: self, rare, common, unit: 1.0, best: Vec::new() };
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
            for feature in &own.features {
                let (sum, largest) = sums.entry(*feature).or_insert((0.0, (share, by)));
                *sum += share;
                if share > largest.0 {
                    *largest = (share, by);
                }
            }
        }
        let weigh = |(feature, (sum, (_, by))): (TextFeature, (f32, (f32, u32)))| {
            let items = self.items_of(feature).len();
            let rarity = ((self.described_count + 1) as f32 / items as f32).ln();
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

/// The similarity of items to one user's history. It is personal data, so there is no `Debug`.
pub struct TextScores<'a> {
    index: &'a TextIndex,
    /// The sums over the history's rare features.
    rare: NeighborScores,
    /// The history's common features, ascending.
    common: Vec<FeatureShare>,
    /// The similarity that scores 1.
    unit: f32,
    best: Vec<(u32, f32)>,
}

impl TextScores<'_> {
    /// Returns the best items that may be shown, best first.
    #[must_use]
    pub fn top_items(&self) -> &[(u32, f32)] {
        &self.best
    }

    /// Returns the score of an item, from 0 to 1.
    #[must_use]
    pub fn score(&self, item: u32) -> f32 {
        (self.similarity(item) / self.unit).clamp(0.0, 1.0)
    }

    /// Returns the history item that has most in common with an item.
    #[must_use]
    pub fn explanation_item(&self, item: u32) -> Option<u32> {
        let common = self.list_common(item).filter(|share| share.weight > 0.0);
        let heaviest = common.max_by(|a, b| a.weight.total_cmp(&b.weight));
        self.rare.explanation_item(item).or(heaviest.map(|share| share.by))
    }

    fn similarity(&self, item: u32) -> f32 {
        let common: f32 = self.list_common(item).map(|share| share.weight).sum();
        (self.rare.score(item) + common) * self.scale_of(item)
    }

    fn scale_of(&self, item: u32) -> f32 {
        self.index.items.get(item as usize).map_or(0.0, |own| own.scale)
    }

    fn list_common(&self, item: u32) -> impl Iterator<Item = &FeatureShare> {
        let own = self.index.items.get(item as usize).filter(|_| !self.common.is_empty());
        own.into_iter().flat_map(|own| &own.features).filter_map(|feature| {
            self.common.get(self.common.binary_search_by_key(feature, |share| share.feature).ok()?)
        })
    }

    fn find_best(&self, wanted: usize, shown: impl Fn(u32) -> bool) -> Vec<(u32, f32)> {
        let scaled = self.rare.scores().map(|(item, sum)| (item, sum * self.scale_of(item)));
        let mut found = select_shown(scaled, wanted.saturating_mul(2), &shown);
        if found.len() < wanted {
            let mut common = self.common.clone();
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

#[cfg(test)]
mod tests {
    use super::*;

    fn book(title: &str, creator: &str, category: &str) -> ItemMetadata {
        let creator = Some(creator.to_owned()).filter(|name| !name.is_empty());
        let category = vec![category.to_owned()];
        ItemMetadata {
            title: title.into(),
            creator,
            category,
            ..ItemMetadata::new("b".parse().unwrap())
        }
    }

    fn shelf() -> TextIndex {
        let mut books = vec![
            book("The Dune Sea", "Ann Lee", "novels"),
            book("Winter", "ANN LEE", "maps"),
            book("The dune", "Ben Ito", "maps"),
            book("The Sea", "Cy Roe", "maps"),
        ];
        books.resize(FEATURE_ITEMS_MAX + 10, book("", "", "novels"));
        TextIndex::default().with_items(books.iter().map(Some).chain([None]))
    }

    fn find_kin(index: &TextIndex, item: u32, wanted: usize) -> Vec<u32> {
        let scores = index.score_history([(item, 1.0)], wanted, |other| other != item);
        scores.top_items().iter().map(|(kin, _)| *kin).collect()
    }

    #[test]
    fn a_creator_joins_items_more_than_a_word_and_a_common_category_least() {
        let kin = find_kin(&shelf(), 0, 5);
        assert_eq!(kin[..2], [1, 2]);
        assert!(kin.len() == 5 && kin[2..].iter().all(|novel| *novel > 3), "{kin:?}");
        assert_eq!(find_kin(&shelf(), 510, 5), [], "an item that the catalog lacks");
    }

    #[test]
    fn a_changed_or_deleted_item_loses_its_kin_at_once() {
        let mut index = shelf();
        index.set_item(1, None);
        index.set_item(3, Some(&book("Dune", "Ann Lee", "maps")));
        assert_eq!(find_kin(&index, 0, 2), [3, 2]);
        assert!(index.has_kin(3) && !index.has_kin(1));
    }

    #[test]
    fn a_disliked_item_speaks_against_its_kin() {
        let index = shelf();
        let scores = index.score_history([(2, 1.0), (1, -1.0)], 5, |item| item == 0 || item == 3);
        assert_eq!((scores.top_items(), scores.score(0)), (&[][..], 0.0));
    }
}
