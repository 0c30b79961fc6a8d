//! Items that share a creator, a category, a year or words of their texts. This needs no users, so it finds an item
//! from the moment of its upload, and items that are too rare for the other lists.
//!
//! The similarity of two items is the sum over their shared features, divided by the root of each one's number of
//! features. A feature counts by its squared inverse document frequency.

mod features;
mod kinds;
mod query;

pub use kinds::ItemKinds;

use std::collections::{BTreeMap, HashMap};

use bailiwick_core::ranking::ItemMetadata;

use self::features::{ItemFeatures, TextFeature};
use crate::math::select::{select_best, select_shown};
use crate::neighbors::scores::NeighborScores;

/// A feature of more items is common. It adds to scores, but its items are not gone through.
const FEATURE_ITEMS_MAX: usize = 500;
/// The most items of common features that are looked at, if rare features bring too few.
const COMMON_ITEMS_MAX: usize = 2000;
/// The most items of a history that are read, newest first.
const HISTORY_ITEMS_MAX: usize = 100;
/// The least similarity that scores 1. Items that share only what nearly all items have stay far below it.
const SIMILARITY_MIN: f32 = 0.3;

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
    /// The attributes that count among an item's texts.
    pub const ATTRIBUTES: [&'static str; 2] = [features::TYPE, features::TAGS];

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
        self.described_count += usize::from(new.list_weighted().next().is_some());
        self.described_count -= usize::from(old.list_weighted().next().is_some());
        *old = new;
    }

    /// Returns whether an item shares a feature with another one.
    #[must_use]
    pub fn has_kin(&self, item: u32) -> bool {
        let mut features =
            self.items.get(item as usize).into_iter().flat_map(ItemFeatures::list_weighted);
        features.any(|feature| self.items_of(*feature).len() > 1)
    }

    fn items_of(&self, feature: TextFeature) -> &[u32] {
        self.items_by_feature.get(&feature).map_or(&[], Vec::as_slice)
    }

    /// Returns the inverse document frequency of a feature. It is above 0.
    fn rarity(&self, feature: TextFeature) -> f32 {
        let items = self.items_of(feature).len();
        ((self.described_count.max(items) + 1) as f32 / items as f32).ln().max(f32::EPSILON)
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
            for feature in own.list_weighted() {
                let (sum, largest) = sums.entry(*feature).or_insert((0.0, (share, by)));
                *sum += share;
                if share > largest.0 {
                    *largest = (share, by);
                }
            }
        }
        let weigh = |(feature, (sum, (_, by))): (TextFeature, (f32, (f32, u32)))| {
            let (items, rarity) = (self.items_of(feature).len(), self.rarity(feature));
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

    fn outdoor_shop(category: fn(&str) -> String) -> TextIndex {
        let titles =
            ["Cove Tent, green", "Cove Stove", "Ridge Tent 2", "Light Gas Stove", "Light Tent"];
        let item = |title: &str| {
            book(title, "Acme", &category(if title.contains("Tent") { "tents" } else { "stoves" }))
        };
        TextIndex::default().with_items(titles.map(item).iter().map(Some))
    }

    #[test]
    fn a_tent_s_kind_is_told_by_its_category_or_else_by_its_title() {
        for category in [|own: &str| own.to_owned(), |_: &str| "camping".to_owned()] {
            let index = outdoor_shop(category);
            let kinds = index.find_kinds([(0, 1.0)]);
            let is_tent = [1, 2, 3, 4].map(|item| kinds.kinship(item) > 0.5);
            assert_eq!(is_tent, [false, true, false, true]);
        }
    }

    #[test]
    fn orders_count_an_item_under_its_shelf_and_not_under_its_model_s_name() {
        let kinds = |titles: [(&str, &str); 7]| {
            let items = titles.map(|(title, category)| book(title, "", category));
            let index = TextIndex::default().with_items(items.iter().map(Some));
            [1, 3, 6].map(|item| index.name_kind(item) == index.name_kind(0))
        };
        let sleep = |title| (title, "sleep");
        let [a, b, c, d, e, f] =
            ["Pika Bag", "Cove Bag", "Dune Bag", "Pika Pad", "Cove Pad", "Dune Pad"].map(sleep);
        assert_eq!(kinds([a, b, c, d, e, f, ("Pika Pot", "cook")]), [true, false, false]);
        let [a, b, c, d] = ["Bag Pika", "Bag Cove", "Bag Dune", "Pad Pika"].map(sleep);
        let [e, f, g] = ["Pot Pika", "Pan Pika", "Mug Pika"].map(|title| (title, "cook"));
        assert_eq!(kinds([a, b, c, d, e, f, g]), [true, true, false]);
    }

    #[test]
    fn a_query_finds_plurals_and_short_words_and_prefers_all_its_words() {
        let index = outdoor_shop(|_| "camping".to_owned());
        let find = |query| {
            let found = index.score_query(query, |_| true, |_| true).top_items(5, |_| true);
            Vec::from_iter(found.into_iter().map(|(item, _)| item))
        };
        assert_eq!((find("light TENTS")[0], find("gas"), find("kayak")), (4, vec![3], vec![]));
    }

    #[test]
    fn a_disliked_item_speaks_against_its_kin() {
        let index = shelf();
        let scores = index.score_history([(2, 1.0), (1, -1.0)], 5, |item| item == 0 || item == 3);
        assert_eq!((scores.top_items(), scores.score(0)), (&[][..], 0.0));
    }
}
