//! The kind of an item: tent or stove. Its type, its categories and the last word of its title tell it.
//!
//! Other shared texts don't. A brand makes tents and stoves, and names both `Cove`.

use super::TextIndex;
use super::features::{FeatureKind, TextFeature};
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
        let find_rarest = |kind| {
            let features = own.features.iter().copied().filter(move |feature| feature.is_of(kind));
            features.min_by_key(|feature| self.items_of(*feature).len())
        };
        let is_telling = |name: &TextFeature| self.is_telling(*name);
        let category = find_rarest(FeatureKind::Category);
        let is_shelf = |word: &TextFeature| {
            let namesakes = self.items_of(*word).iter().take(SAMPLED_NAMESAKES_MAX);
            let is_inside = |other: &&u32| {
                let other = self.items.get(**other as usize);
                other.is_some_and(|other| category.is_none_or(|category| other.has(category)))
            };
            let inside = namesakes.clone().filter(is_inside).count();
            inside >= SHELF_ITEMS_MIN && 5 * inside >= 4 * namesakes.count()
        };
        let name = find_rarest(FeatureKind::Type).filter(is_telling);
        let head = find_rarest(FeatureKind::HeadWord).filter(|word| self.is_kind_name(*word));
        name.map(TextFeature::to_bits)
            .or_else(|| head.filter(is_shelf).and(own.spelled_head).map(u64::from))
            .or(category.filter(is_telling).map(TextFeature::to_bits))
    }

    fn share_features(&self, item: u32) -> Vec<(TextFeature, f32)> {
        let own = self.items.get(item as usize).map_or(&[][..], |own| &own.features);
        let mut shares = Vec::new();
        for (kind, weight) in FEATURE_WEIGHTS {
            let shared = own.iter().filter(|own| own.is_of(kind) && self.items_of(**own).len() > 1);
            let shared =
                shared.filter(|own| kind != FeatureKind::HeadWord || self.is_kind_name(**own));
            let rarities: Vec<_> = shared.map(|own| (*own, self.rarity(*own))).collect();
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
