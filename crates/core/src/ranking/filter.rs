//! The filters that drop items which may not be shown.
//!
//! Each source gets one check that combines all filters, so that it can skip items while it searches. The pipeline
//! applies the same check again to whatever the source returns.

use std::cell::{Cell, LazyCell};
use std::sync::Arc;

use super::constraints::is_within;
use super::{ItemIndex, ItemLookup, ItemMetadata};
use crate::ids::{Jurisdiction, UnixMillis};
use crate::limits::CLOCK_SKEW_MS_MAX;

/// A filter that keeps or drops items.
pub trait CandidateFilter {
    /// Returns the filter's name, which tests print.
    fn name(&self) -> &'static str;

    /// Returns whether the item may be shown.
    fn is_allowed(&self, index: ItemIndex, item: &ItemMetadata) -> bool;

    /// The fast path of [`Self::is_allowed`] for an [open item](ItemMetadata::open_since), which avoids loading the
    /// item's metadata. Returns `None` if the filter needs the metadata to decide.
    fn is_open_item_allowed(&self, _index: ItemIndex, _published: UnixMillis) -> Option<bool> {
        None
    }
}

/// Drops items that are hidden or out of stock.
#[derive(Debug, Clone, Copy)]
pub struct UnavailableFilter;

impl CandidateFilter for UnavailableFilter {
    fn name(&self) -> &'static str {
        "hidden"
    }

    fn is_allowed(&self, _: ItemIndex, item: &ItemMetadata) -> bool {
        item.available
    }

    fn is_open_item_allowed(&self, _: ItemIndex, _: UnixMillis) -> Option<bool> {
        Some(true)
    }
}

/// Drops items that have expired, or are not published yet.
#[derive(Debug, Clone, Copy)]
pub struct ExpiryFilter {
    /// The time of the request.
    pub now: UnixMillis,
}

impl ExpiryFilter {
    /// Returns the latest time of publication that counts as published. It is a little after `now`, because the
    /// uploader's clock may be ahead.
    pub fn published_until(self) -> UnixMillis {
        self.now.plus_ms(CLOCK_SKEW_MS_MAX)
    }

    fn is_published(self, time: UnixMillis) -> bool {
        time <= self.published_until()
    }
}

impl CandidateFilter for ExpiryFilter {
    fn name(&self) -> &'static str {
        "expired"
    }

    fn is_allowed(&self, _: ItemIndex, item: &ItemMetadata) -> bool {
        item.expires.is_none_or(|at| self.now < at)
            && item.published.is_none_or(|at| self.is_published(at))
    }

    fn is_open_item_allowed(&self, _: ItemIndex, published: UnixMillis) -> Option<bool> {
        Some(self.is_published(published))
    }
}

/// Drops items that may not be shown in the request's location, or in a larger place that contains it.
#[derive(Debug, Clone)]
pub struct JurisdictionFilter {
    /// The request's location.
    pub location: Jurisdiction,
}

impl CandidateFilter for JurisdictionFilter {
    fn name(&self) -> &'static str {
        "barred"
    }

    fn is_allowed(&self, _: ItemIndex, item: &ItemMetadata) -> bool {
        !item.barred_in.iter().any(|barred| is_within(self.location.as_str(), barred.as_str()))
    }

    fn is_open_item_allowed(&self, _: ItemIndex, _: UnixMillis) -> Option<bool> {
        Some(true)
    }
}

/// Drops items with a higher minimum age than the user's age.
#[derive(Debug, Clone, Copy)]
pub struct MinAgeFilter {
    /// The youngest age that the user can have, in years.
    pub age: u8,
}

impl CandidateFilter for MinAgeFilter {
    fn name(&self) -> &'static str {
        "age"
    }

    fn is_allowed(&self, _: ItemIndex, item: &ItemMetadata) -> bool {
        item.min_age <= self.age
    }

    fn is_open_item_allowed(&self, _: ItemIndex, _: UnixMillis) -> Option<bool> {
        Some(true)
    }
}

/// An immutable set of items that is cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct ItemSet(Arc<[ItemIndex]>);

impl ItemSet {
    /// Returns whether the set contains an item.
    #[inline]
    pub fn contains(&self, index: ItemIndex) -> bool {
        self.0.binary_search(&index).is_ok()
    }

    /// Returns whether the set has no items.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the items' indices, ascending.
    pub fn as_slice(&self) -> &[ItemIndex] {
        &self.0
    }

    /// Iterates over the items' indices, ascending.
    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = ItemIndex> {
        self.0.iter().copied()
    }
}

impl FromIterator<ItemIndex> for ItemSet {
    fn from_iter<I: IntoIterator<Item = ItemIndex>>(indices: I) -> Self {
        let mut indices: Vec<_> = indices.into_iter().collect();
        indices.sort_unstable();
        indices.dedup();
        Self(indices.into())
    }
}

/// Drops a set of items, such as those that the user has seen or blocked, or that the app excludes.
#[derive(Debug, Clone)]
pub struct ExcludedItemsFilter {
    /// The reason why the items are dropped. It serves as the filter's name.
    pub reason: &'static str,
    pub indices: ItemSet,
}

impl CandidateFilter for ExcludedItemsFilter {
    fn name(&self) -> &'static str {
        self.reason
    }

    fn is_allowed(&self, index: ItemIndex, _: &ItemMetadata) -> bool {
        !self.indices.contains(index)
    }

    fn is_open_item_allowed(&self, index: ItemIndex, _: UnixMillis) -> Option<bool> {
        Some(!self.indices.contains(index))
    }
}

/// Combines the filters into one check. The check caches its verdicts, because most items are checked by several sources.
pub(super) fn combine_filters(
    filters: &[Box<dyn CandidateFilter + '_>],
    catalog: &dyn ItemLookup,
) -> impl Fn(ItemIndex) -> bool {
    let cache = VerdictCache::new();

    move |index| {
        if let Some(is_allowed) = cache.get(index) {
            return is_allowed;
        }

        let is_allowed = passes_filters(filters, catalog, index);
        cache.insert(index, is_allowed);
        is_allowed
    }
}

/// Returns whether an item exists and passes all filters. Its metadata is loaded only if a filter needs it.
fn passes_filters(
    filters: &[Box<dyn CandidateFilter + '_>],
    catalog: &dyn ItemLookup,
    index: ItemIndex,
) -> bool {
    let open_since = catalog.open_since(index);
    let metadata = LazyCell::new(|| catalog.metadata(index));
    if open_since.is_none() && metadata.is_none() {
        return false;
    }

    filters.iter().all(|filter| {
        if let Some(published) = open_since
            && let Some(is_allowed) = filter.is_open_item_allowed(index, published)
        {
            return is_allowed;
        }
        metadata.is_some_and(|item| filter.is_allowed(index, item))
    })
}

/// A direct-mapped cache of the filters' verdicts during one ranking.
///
/// The low bits of an item's index choose its slot. The slot stores the remaining bits as a tag, followed by one bit for
/// the verdict. Tags start at 1, so an empty slot matches no item.
struct VerdictCache {
    slots: Vec<Cell<u32>>,
}

impl VerdictCache {
    const SLOT_COUNT: u32 = 1024;

    fn new() -> Self {
        Self { slots: vec![Cell::new(0); Self::SLOT_COUNT as usize] }
    }

    fn get(&self, index: ItemIndex) -> Option<bool> {
        let entry = self.slot(index).get();
        if entry >> 1 == Self::tag(index) { Some(entry & 1 == 1) } else { None }
    }

    fn insert(&self, index: ItemIndex, is_allowed: bool) {
        self.slot(index).set((Self::tag(index) << 1) | u32::from(is_allowed));
    }

    #[expect(clippy::indexing_slicing, reason = "the remainder is below the number of slots")]
    fn slot(&self, index: ItemIndex) -> &Cell<u32> {
        &self.slots[(index % Self::SLOT_COUNT) as usize]
    }

    fn tag(index: ItemIndex) -> u32 {
        index / Self::SLOT_COUNT + 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct SameItem(ItemMetadata);

    impl ItemLookup for SameItem {
        fn metadata(&self, _: ItemIndex) -> Option<&ItemMetadata> {
            Some(&self.0)
        }

        fn vector(&self, _: ItemIndex) -> Option<&[f32]> {
            None
        }
    }

    #[test]
    fn two_items_that_share_a_cache_slot_keep_their_own_verdicts() {
        let catalog = SameItem(ItemMetadata::new("a".parse().unwrap()));
        let filters =
            [Box::new(ExcludedItemsFilter { reason: "blocked", indices: ItemSet::from_iter([7]) })
                as _];
        let other = 7 + VerdictCache::SLOT_COUNT;
        let verdicts = [other, 7, 7, other, other].map(combine_filters(&filters, &catalog));
        assert_eq!(verdicts, [true, false, false, true, true]);
    }
}
