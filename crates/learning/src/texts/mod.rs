//! Items that share a creator, a category, a year or words of their texts. This needs no users, so it finds an item
//! from the moment of its upload, and items that are too rare for the other lists.
//!
//! The similarity of two items is the sum over their shared features, divided by the root of each one's number of
//! features. A feature counts by its squared inverse document frequency.

mod alternatives;
mod features;
mod heads;
mod kinds;
mod lists;
mod masks;
mod query;
mod saved;
mod scores;
#[cfg(test)]
mod script_tests;
mod spelling;
mod titles;
mod words;

pub use alternatives::{AlternativeScores, TitleLikeness};
pub use kinds::ItemKinds;
pub use query::QueryScores;
pub use scores::{TextScores, TextSums};
pub use words::fold_text;

use bailiwick_core::ranking::ItemMetadata;

use self::features::{ItemFeatures, TextFeature, draw_chance, hash_sources};
use self::heads::{HeadCounts, list_changed_words};
use self::lists::PostingLists;
use self::masks::FeatureMasks;
use self::titles::TitleIndex;

/// A feature of more items is common. It adds to scores, but its items are not gone through.
const FEATURE_ITEMS_MAX: usize = 500;

/// An inverted index of the texts of numbered items.
#[derive(Debug, Clone, Default)]
pub struct TextIndex {
    items: Vec<ItemFeatures>,
    /// The hash of each item's texts, which tells whether they have changed.
    source_hashes: Vec<u64>,
    /// The number of changes since the index was empty or saved.
    unsaved_count: usize,
    /// The items' scales again. A search reads thousands of them, and the features of few.
    scales: Vec<f32>,
    masks: FeatureMasks,
    items_by_feature: PostingLists<TextFeature>,
    /// The number of items with a feature.
    described_count: usize,
    head_counts: HeadCounts,
    titles: TitleIndex,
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
        for item in items {
            self.set_item(self.items.len() as u32, item);
        }
        self
    }

    /// Sets the texts of an item. `None` removes them.
    pub fn set_item(&mut self, item: u32, metadata: Option<&ItemMetadata>) {
        let hash = hash_sources(metadata);
        match self.source_hashes.get_mut(item as usize) {
            Some(own) if *own == hash => return,
            Some(own) => *own = hash,
            None => {
                self.source_hashes.resize(item as usize, hash_sources(None));
                self.source_hashes.push(hash);
            }
        }
        self.unsaved_count += 1;

        let title = metadata.map(|own| fold_text(&own.title)).unwrap_or_default();
        self.titles.set_title(item, &title, metadata.map_or(0.0, draw_chance));
        let new = metadata.map(|own| ItemFeatures::from_metadata(own, &title)).unwrap_or_default();
        let words = list_changed_words(
            self.items.get(item as usize).unwrap_or(&ItemFeatures::default()),
            &new,
        );
        let old_counts = self.count_heads(&words);
        self.set_features(item, new);
        self.head_counts.replace_counts(old_counts, self.count_heads(&words));
    }

    #[expect(clippy::indexing_slicing, reason = "the lists grow to hold the item")]
    fn set_features(&mut self, item: u32, new: ItemFeatures) {
        self.items.resize_with(self.items.len().max(item as usize + 1), Default::default);
        self.scales.resize(self.items.len(), 0.0);
        self.scales[item as usize] = new.scale;
        self.masks.set_item(item, new.list_features());
        let old = &mut self.items[item as usize];
        for feature in old.list_features().filter(|feature| !new.has(*feature)) {
            self.items_by_feature.remove_item(feature, item);
        }
        for feature in new.list_features().filter(|feature| !old.has(*feature)) {
            let items = self.items_by_feature.insert_item(feature, item);
            if items.len() == FEATURE_ITEMS_MAX + 1 && feature.weight() > 0.0 {
                self.masks.add_feature(feature, items);
            }
        }
        self.described_count += usize::from(new.list_weighted().next().is_some());
        self.described_count -= usize::from(old.list_weighted().next().is_some());
        *old = new;
    }

    /// Returns the number of changes that a saved copy of this index lacks.
    pub fn count_unsaved(&self) -> usize {
        self.unsaved_count
    }

    /// Returns the items whose texts differ in another index.
    pub fn list_differences(&self, other: &Self) -> impl Iterator<Item = u32> {
        let count = self.source_hashes.len().max(other.source_hashes.len());
        (0..count as u32).filter(|item| {
            self.source_hashes.get(*item as usize) != other.source_hashes.get(*item as usize)
        })
    }

    /// Returns whether an item shares a feature with another one.
    pub fn has_kin(&self, item: u32) -> bool {
        let mut features =
            self.items.get(item as usize).into_iter().flat_map(ItemFeatures::list_weighted);
        features.any(|feature| self.items_of(feature).len() > 1)
    }

    fn items_of(&self, feature: TextFeature) -> &[u32] {
        self.items_by_feature.get(feature)
    }

    /// Returns whether more than a tenth of the items lack a feature.
    fn is_telling(&self, feature: TextFeature) -> bool {
        10 * self.items_of(feature).len() < 9 * self.described_count
    }

    /// Returns the inverse document frequency of a feature. It is above 0.
    fn rarity(&self, feature: TextFeature) -> f32 {
        let items = self.items_of(feature).len();
        ((self.described_count.max(items) + 1) as f32 / items as f32).ln().max(f32::EPSILON)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn book(title: &str, creator: &str, category: &str) -> ItemMetadata {
        let creator = (!creator.is_empty()).then(|| creator.into());
        let category = [category.to_owned()].into();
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
        let find = |query| index.score_query(query).find_best(5, |_| true, |_| true);
        assert_eq!((find("light TENTS")[0], find("gas"), find("kayak")), (4, vec![3], vec![]));
    }

    #[test]
    fn a_disliked_item_speaks_against_its_kin() {
        let index = shelf();
        let scores = index.score_history([(2, 1.0), (1, -1.0)], 5, |item| item == 0 || item == 3);
        assert_eq!((scores.top_items(), scores.score(0)), (&[][..], 0.0));
    }

    #[test]
    fn masks_follow_changed_items_and_change_no_score() {
        let mut index = TextIndex::default();
        for number in 0..2400 {
            let creator = format!("Author {}", number % 2);
            let category = ["Crime", "Poems", "Travel"][number as usize % 3];
            index.set_item(
                number % 1801,
                (number % 50 != 0).then_some(&book("", &creator, category)),
            );
        }
        assert_eq!(index.masks.item_to_mask(1).count_ones(), 2);
        let without_masks = TextIndex { masks: FeatureMasks::default(), ..index.clone() };
        let [masked, plain] = [index, without_masks].map(|index| {
            let scores = index.score_history([(1, 1.0), (3, 0.5)], 10, |_| true);
            (0..1801)
                .map(|item| (scores.score(item), scores.explanation_item(item)))
                .collect::<Vec<_>>()
        });
        assert!(masked == plain && masked[1].0 > 0.0);
    }
}
