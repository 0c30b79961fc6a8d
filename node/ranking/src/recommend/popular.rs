//! The released popular items of a domain, and all that requests share of them.
//!
//! The first thousand follow the counters within seconds. The others are read from the domain's lists, when a filter or
//! a category needs them.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, OnceLock};

use bailiwick_core::ids::ItemId;
use bailiwick_core::limits::LEADING_POPULAR_ITEMS_MAX;
use bailiwick_core::policy::PrivacyThresholds;
use bailiwick_core::ranking::{ExplorationCandidate, ItemIndex, ItemLookup as _};
use bailiwick_learning::PopularItem;

use super::exploration::CandidatesBasis;
use super::kept::CachedValue;
use super::shared::SharedSlates;
use crate::catalog::CatalogView;

/// The popular items under one floor.
#[derive(Default)]
pub struct PopularItems {
    /// The leading items of the counters with their weights, the heaviest first.
    counted: Vec<(ItemId, f64)>,
    listed: ListedAccess,
    /// The scores, by the catalog's revision.
    scores: CachedValue<u64, PopularityScores>,
}

/// The counts that may be taken from the served lists. The default takes none.
#[derive(Clone, Copy, Default)]
struct ListedAccess {
    /// The users with which any item counts. `None` if the counters have told all such items.
    users_min: Option<u32>,
    /// The request's floor. If the lists keep it, all items count that are not sensitive.
    thresholds: Option<PrivacyThresholds>,
}

impl ListedAccess {
    fn can_use(self, catalog: &CatalogView<'_>, index: ItemIndex, count: &PopularItem) -> bool {
        let lists = self.thresholds.zip(catalog.served_lists());
        self.users_min.is_some_and(|users_min| count.users >= users_min)
            // An item may have become sensitive since the lists were built.
            || lists.is_some_and(|(thresholds, it)| it.lists.has_floor(thresholds.for_ordinary_items()))
                && !catalog.is_sensitive(index)
    }

    fn list_weights(self, catalog: &CatalogView<'_>) -> impl Iterator<Item = (ItemIndex, f64)> {
        catalog.served_lists().into_iter().flat_map(move |served| {
            served.lists.popular.as_slice().iter().filter_map(move |count| {
                let index = served.number_to_index(count.item)?;
                self.can_use(catalog, index, count).then_some((index, count.weight))
            })
        })
    }

    fn find_weight(self, catalog: &CatalogView<'_>, index: ItemIndex) -> Option<f64> {
        let served = catalog.served_lists()?;
        let count = served.lists.popular.find(served.index_to_number(index)?)?;
        self.can_use(catalog, index, count).then_some(count.weight)
    }

    fn find_added_weight(self, catalog: &CatalogView<'_>, index: ItemIndex) -> Option<f64> {
        let served = catalog.served_lists()?;
        let count = served.lists.popular.find(served.index_to_number(index)?)?;
        (count.users >= self.thresholds?.k_min).then_some(count.added_weight)
    }
}

impl From<Vec<(ItemId, f64)>> for PopularItems {
    /// Creates popular items that are these alone.
    fn from(counted: Vec<(ItemId, f64)>) -> Self {
        Self { counted, ..Self::default() }
    }
}

impl PopularItems {
    /// Creates the popular items of the counters and of the lists. `counted` is `None` on a node that lacks some groups.
    pub fn new(counted: Option<Vec<(ItemId, f64)>>, thresholds: PrivacyThresholds) -> Self {
        let are_all = counted.as_ref().is_some_and(|items| items.len() < LEADING_POPULAR_ITEMS_MAX);
        let users_min = (!are_all).then_some(thresholds.k_min);
        let listed = ListedAccess { users_min, thresholds: Some(thresholds) };
        Self { listed, ..Self::from(counted.unwrap_or_default()) }
    }

    pub(super) fn count_leading(&self) -> usize {
        self.counted.len()
    }

    pub(super) fn find_scores(&self, catalog: &CatalogView<'_>) -> Arc<PopularityScores> {
        self.scores.get_or_derive(catalog.revision(), || {
            // An item may have counters under several ids.
            let mut weights = Vec::with_capacity(self.counted.len());
            let mut places = HashMap::with_capacity(self.counted.len());
            for (item, weight) in &self.counted {
                let Some(index) = catalog.find_stored_index(item) else { continue };
                let place = *places.entry(index).or_insert_with(|| {
                    let added = self.listed.find_added_weight(catalog, index).unwrap_or_default();
                    weights.push((index, added));
                    weights.len() - 1
                });
                if let Some((_, sum)) = weights.get_mut(place) {
                    *sum += weight;
                }
            }
            for (_, sum) in &mut weights {
                *sum = sum.max(0.0);
            }
            let counted_len = weights.len();
            weights.extend(self.listed.list_weights(catalog).take(LEADING_POPULAR_ITEMS_MAX));
            let has_more = weights.len() - counted_len == LEADING_POPULAR_ITEMS_MAX;
            PopularityScores::from_weights(weights, has_more.then_some(self.listed))
        })
    }
}

/// The popular items in one revision of the catalog. The best one scores 1.
#[derive(Default)]
pub(super) struct PopularityScores {
    /// The leading items with their scores, best first.
    leading: Vec<(ItemIndex, f32)>,
    /// The same, ascending by index.
    scores: Vec<(ItemIndex, f32)>,
    /// The weight that scores 1.
    unit: f64,
    /// The way to the other items, if the lists have more.
    further: Option<ListedAccess>,
    by_category: OnceLock<HashMap<String, Vec<ItemIndex>>>,
    /// The items that exploration may draw.
    pub(super) exploration: CachedValue<CandidatesBasis, Arc<[ExplorationCandidate]>>,
    /// The slates that rest on these scores.
    pub(super) slates: SharedSlates,
}

impl PopularityScores {
    /// Creates the scores from weights. Of two weights of one item, the first counts.
    fn from_weights(mut weights: Vec<(ItemIndex, f64)>, further: Option<ListedAccess>) -> Self {
        let mut seen = HashSet::with_capacity(weights.len());
        weights.retain(|(index, _)| seen.insert(*index));
        weights.sort_by(|a, b| b.1.total_cmp(&a.1));
        let unit = weights.first().map_or(1.0, |(_, best)| best.max(f64::MIN_POSITIVE));
        let leading: Vec<_> =
            weights.into_iter().map(|(index, weight)| (index, (weight / unit) as f32)).collect();
        let mut scores = leading.clone();
        scores.sort_unstable_by_key(|(index, _)| *index);
        Self { leading, scores, unit, further, ..Self::default() }
    }

    /// Returns the leading items with each score times a share. The best one scores 1 again.
    pub(super) fn scale_scores(&self, share_of: impl Fn(ItemIndex) -> f32) -> Self {
        let scaled =
            self.leading.iter().map(|&(index, score)| (index, (score * share_of(index)).into()));
        Self::from_weights(scaled.filter(|(_, weight)| *weight > 0.0).collect(), None)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.leading.is_empty()
    }

    fn find_leading(&self, index: ItemIndex) -> Option<f32> {
        let place = self.scores.binary_search_by_key(&index, |(own, _)| *own).ok()?;
        self.scores.get(place).map(|(_, score)| *score)
    }

    /// Returns the score of an item that has a released count.
    pub(super) fn score(&self, catalog: &CatalogView<'_>, index: ItemIndex) -> Option<f32> {
        self.find_leading(index)
            .or_else(|| Some((self.further?.find_weight(catalog, index)? / self.unit) as f32))
    }

    /// Returns the items that `may_pass` accepts, best first.
    pub(super) fn indices(
        &self,
        catalog: &CatalogView<'_>,
        may_pass: impl Fn(ItemIndex) -> bool + Copy,
    ) -> impl Iterator<Item = ItemIndex> {
        let further = self.further.into_iter().flat_map(|listed| listed.list_weights(catalog));
        let further = further.map(|(index, _)| index);
        let leading =
            self.leading.iter().map(|(index, _)| *index).filter(move |index| may_pass(*index));
        leading.chain(
            further.filter(move |index| may_pass(*index) && self.find_leading(*index).is_none()),
        )
    }

    /// Sorts the items that follow the leading ones, best first. Those without a count keep their sequence.
    pub(super) fn sort_further_items<'r>(
        &self,
        catalog: &CatalogView<'_>,
        indices: impl Iterator<Item = ItemIndex> + 'r,
    ) -> Box<dyn Iterator<Item = ItemIndex> + 'r> {
        if self.further.is_none() {
            return Box::new(indices);
        }
        let mut indices: Vec<_> = indices.collect();
        // The bits of positive numbers sort as the numbers do.
        indices.sort_by_cached_key(|index| Reverse(self.score(catalog, *index).map(f32::to_bits)));
        Box::new(indices.into_iter())
    }

    /// Returns the leading items of a category, best first.
    pub(super) fn items_in_category(
        &self,
        catalog: &CatalogView<'_>,
        category: &str,
    ) -> &[ItemIndex] {
        let by_category = self.by_category.get_or_init(|| {
            let mut by_category = HashMap::<_, Vec<_>>::new();
            for &(index, _) in &self.leading {
                for name in
                    catalog.metadata(index).into_iter().flat_map(|item| item.list_categories())
                {
                    by_category.entry(name.clone()).or_default().push(index);
                }
            }
            for indices in by_category.values_mut() {
                indices.dedup();
            }
            by_category
        });
        by_category.get(category).map_or(&[], Vec::as_slice)
    }
}
