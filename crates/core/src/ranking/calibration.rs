//! Calibration (Steck 2018): the slate gets a mix of categories similar to that of the user's history.

use std::collections::BTreeMap;

use super::{ItemIndex, ItemLookup};

/// The share of the history's distribution that is mixed into the slate's. Without it, a category that the slate
/// lacks would make the divergence infinite.
const SMOOTHING: f64 = 0.01;

/// The share of each category, sorted by name. The shares sum to 1, unless there is no category at all.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct CategoryDistribution(Vec<(String, f64)>);

/// One category of an item: its index in a [`CategoryDistribution`], and the share of the item that it gets.
pub(super) type ItemCategories = (usize, f64);

impl CategoryDistribution {
    /// Returns the distribution of weighted items. An item counts equally for each of its categories. Items without a
    /// category don't count, nor do items whose weight is not above 0.
    pub fn from_items(
        catalog: &dyn ItemLookup,
        indices: impl IntoIterator<Item = (ItemIndex, f32)>,
    ) -> Self {
        let mut sums: BTreeMap<&str, f64> = BTreeMap::new();
        for (index, weight) in indices.into_iter().filter(|(_, weight)| *weight > 0.0) {
            let categories = category_names(catalog, index);
            for category in categories {
                *sums.entry(category).or_default() +=
                    f64::from(weight) * category_share(categories);
            }
        }
        let total: f64 = sums.values().sum();
        Self(sums.into_iter().map(|(name, sum)| (name.to_owned(), sum / total)).collect())
    }

    /// Returns whether there is no category.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the categories of an item that are in this distribution.
    pub(super) fn item_categories(
        &self,
        catalog: &dyn ItemLookup,
        index: ItemIndex,
    ) -> Vec<ItemCategories> {
        let categories = category_names(catalog, index);
        let place = |name: &String| self.0.binary_search_by(|(listed, _)| listed.cmp(name)).ok();
        categories.iter().filter_map(place).map(|at| (at, category_share(categories))).collect()
    }
}

fn category_names(catalog: &dyn ItemLookup, index: ItemIndex) -> &[String] {
    catalog.metadata(index).map_or(&[], |item| &item.category)
}

/// Returns the share of an item that each of its categories gets.
fn category_share(categories: &[String]) -> f64 {
    1.0 / (categories.len().max(1) as f64)
}

/// Returns how far a slate's categories are from the history's, in nats.
///
/// The measure is `C_KL(p, q) = sum_g p(g) ln(p(g) / q~(g))`, with `q~ = (1 - a) q + a p` and a = 0.01. Each place r
/// of the slate weighs `v(r) = 1 / log2(1 + r)` in `q`. The result is 0 if the history has no category.
pub fn calibration_divergence(
    catalog: &dyn ItemLookup,
    target: &CategoryDistribution,
    indices: &[ItemIndex],
) -> f64 {
    let mut state = CalibrationState::new(target);
    for index in indices {
        state.add_item(&target.item_categories(catalog, *index));
    }
    state.divergence()
}

/// Returns the weight of a place, counted from 1. It models the attention that the place gets, as exposure metrics
/// do.
pub(super) fn position_weight(place: usize) -> f64 {
    1.0 / (1.0 + place as f64).log2()
}

/// One category of a slate under construction.
#[derive(Debug, Clone, Copy)]
struct CategoryFill {
    /// The category's share of the history.
    share: f64,
    /// The sum of the place weights that the category has got in the slate.
    filled: f64,
}

/// The categories of a slate under construction, which is filled from the first place on.
#[derive(Debug, Clone)]
pub(super) struct CalibrationState {
    categories: Vec<CategoryFill>,
    places: usize,
    weight: f64,
}

#[expect(clippy::indexing_slicing, reason = "an item's categories index the same distribution")]
impl CalibrationState {
    pub(super) fn new(target: &CategoryDistribution) -> Self {
        let category = |(_, share): &(String, f64)| CategoryFill { share: *share, filled: 0.0 };
        Self { categories: target.0.iter().map(category).collect(), places: 0, weight: 0.0 }
    }

    /// Adds the item at the next place.
    pub(super) fn add_item(&mut self, categories: &[ItemCategories]) {
        self.places += 1;
        let weight = position_weight(self.places);
        self.weight += weight;
        for (at, share) in categories {
            self.categories[*at].filled += share * weight;
        }
    }

    pub(super) fn divergence(&self) -> f64 {
        self.categories.iter().map(|category| category.divergence_term(self.weight)).sum()
    }

    /// Returns how much an item lowers the divergence, compared with an item without a category. The result is
    /// divided by the next place's share of the weight. So it compares with the item's own score at every place.
    ///
    /// Only the item's own categories are computed.
    pub(super) fn calibration_gain(&self, categories: &[ItemCategories]) -> f64 {
        let weight = position_weight(self.places + 1);
        let after = self.weight + weight;
        let gains = categories.iter().map(|(at, share)| {
            let category = self.categories[*at];
            let with = CategoryFill { filled: category.filled + share * weight, ..category };
            category.divergence_term(after) - with.divergence_term(after)
        });
        gains.sum::<f64>() * after / weight
    }
}

impl CategoryFill {
    /// Returns the category's term of the divergence, for a slate with this total weight.
    fn divergence_term(self, weight: f64) -> f64 {
        let filled_share = if weight > 0.0 { self.filled / weight } else { 0.0 };
        self.share * (self.share / ((1.0 - SMOOTHING) * filled_share + SMOOTHING * self.share)).ln()
    }
}
