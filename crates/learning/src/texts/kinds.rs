//! The kind of an item: tent or stove. Its type, its categories and the last word of its title tell it.
//!
//! Other shared texts don't. A brand makes tents and stoves, and names both `Cove`.

use super::TextIndex;
use super::features::{FeatureKind, ItemFeatures, TextFeature};
use crate::math::select::select_best;

/// The weight of each kind of feature. Several categories share theirs by their rarity.
const FEATURE_WEIGHTS: [(FeatureKind, f32); 3] =
    [(FeatureKind::Type, 1.0), (FeatureKind::Category, 0.7), (FeatureKind::HeadWord, 0.3)];
/// The most items of one feature that a search looks at.
const FEATURE_ITEMS_MAX: usize = 5000;
/// The fewest items of a category whose titles must end alike to make a kind, and the most that are looked at.
const SHELF_ITEMS_MIN: usize = 3;
const SAMPLED_NAMESAKES_MAX: usize = 20;

/// The kinds of a few items.
pub struct ItemKinds<'a> {
    index: &'a TextIndex,
    kinds: Vec<ItemKind>,
}

struct ItemKind {
    item: u32,
    weight: f32,
    /// The features that other items have too. Their shares sum to 1.
    shares: Vec<(TextFeature, f32)>,
}

impl TextIndex {
    /// Returns the kinds of weighted items. Of two items of one kind, the first counts.
    pub fn find_kinds(&self, items: impl IntoIterator<Item = (u32, f32)>) -> ItemKinds<'_> {
        let mut kinds: Vec<ItemKind> = Vec::new();
        for (item, weight) in items {
            let shares = self.share_features(item);
            if !shares.is_empty() && kinds.iter().all(|earlier| earlier.shares != shares) {
                kinds.push(ItemKind { item, weight, shares });
            }
        }
        ItemKinds { index: self, kinds }
    }

    /// Returns the hash of the one name under which orders count an item. That is its type, unless nearly all items have
    /// it. Else it is the last word of its title, if that names a part of its category. Else it is its smallest category.
    pub fn name_kind(&self, item: u32) -> Option<u64> {
        let own = self.items.get(item as usize)?;
        if let Some(name) = self.find_rarest(own, FeatureKind::Type)
            && self.is_telling(name)
        {
            return Some(name.to_bits());
        }
        let category = self.find_rarest(own, FeatureKind::Category);
        if let Some(head) = self.find_rarest(own, FeatureKind::HeadWord)
            && self.is_kind_name(head)
            && self.is_shelf(head, category)
            && let Some(spelled) = own.spelled_head
        {
            return Some(u64::from(spelled));
        }
        category.filter(|name| self.is_telling(*name)).map(TextFeature::to_bits)
    }

    /// Returns the item's feature of this kind that the fewest items have.
    fn find_rarest(&self, own: &ItemFeatures, kind: FeatureKind) -> Option<TextFeature> {
        let features = own.list_features().filter(|feature| feature.is_of(kind));
        features.min_by_key(|feature| self.items_of(*feature).len())
    }

    /// Returns whether a head word names a part of a category: four of five items that end with it are inside.
    fn is_shelf(&self, head: TextFeature, category: Option<TextFeature>) -> bool {
        let namesakes = self.items_of(head).iter().take(SAMPLED_NAMESAKES_MAX);
        let sampled = namesakes.len();
        let mut inside = 0;
        for other in namesakes.filter_map(|other| self.items.get(*other as usize)) {
            if category.is_none_or(|category| other.has(category)) {
                inside += 1;
            }
        }
        inside >= SHELF_ITEMS_MIN && 5 * inside >= 4 * sampled
    }

    fn share_features(&self, item: u32) -> Vec<(TextFeature, f32)> {
        let Some(own) = self.items.get(item as usize) else { return Vec::new() };
        let mut shares = Vec::new();
        for (kind, weight) in FEATURE_WEIGHTS {
            let shared =
                own.list_features().filter(|own| own.is_of(kind) && self.items_of(*own).len() > 1);
            let shared =
                shared.filter(|own| kind != FeatureKind::HeadWord || self.is_kind_name(*own));
            let rarities: Vec<_> = shared.map(|own| (own, self.rarity(own))).collect();
            shares.extend(scale_to_sum(rarities, weight));
        }
        scale_to_sum(shares, 1.0)
    }
}

fn scale_to_sum(mut shares: Vec<(TextFeature, f32)>, sum: f32) -> Vec<(TextFeature, f32)> {
    let total: f32 = shares.iter().map(|(_, share)| share).sum();
    for (_, share) in &mut shares {
        *share *= sum / total;
    }
    shares
}

impl ItemKinds<'_> {
    /// Returns how far an item is of one of the kinds, from 0 to that kind's weight.
    pub fn kinship(&self, item: u32) -> f32 {
        self.find_nearest(item).map_or(0.0, |(_, kinship)| kinship)
    }

    /// Returns the item whose kind is nearest, with the kinship. The cube keeps a shared department far below a
    /// shared shelf.
    pub fn find_nearest(&self, item: u32) -> Option<(u32, f32)> {
        let own = self.index.items.get(item as usize)?;
        let measure = |kind: &ItemKind| {
            let shared = kind.shares.iter().filter(|(feature, _)| own.has(*feature));
            let share: f32 = shared.map(|(_, share)| share).sum();
            // The scale has a trace of chance, which orders the items of one kind.
            (kind.item, kind.weight * share.powi(3) * (0.999 + 1e-3 * own.scale))
        };
        self.kinds.iter().map(measure).max_by(|a, b| a.1.total_cmp(&b.1))
    }

    /// Returns the `wanted` items of the highest kinship that `shown` accepts, best first. `may_pass` is a quick check,
    /// and what it refuses does not count as looked at.
    pub fn top_items(
        &self,
        wanted: usize,
        may_pass: impl Fn(u32) -> bool,
        shown: impl Fn(u32) -> bool,
    ) -> Vec<(u32, f32)> {
        let mut found = Vec::new();
        for (feature, _) in self.kinds.iter().flat_map(|kind| &kind.shares) {
            let items = self
                .index
                .items_of(*feature)
                .iter()
                .rev()
                .filter(|item| may_pass(**item))
                .take(FEATURE_ITEMS_MAX);
            found.extend(items.copied().filter(|item| shown(*item)).take(wanted.saturating_mul(2)));
        }
        found.sort_unstable();
        found.dedup();
        select_best(found.into_iter().map(|item| (item, self.kinship(item))).collect(), wanted)
    }
}
