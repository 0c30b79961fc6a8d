//! Filters: they drop items that may not be shown. Each source gets one check that combines all filters, and ranking
//! applies it again to each result.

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

    /// Returns the same for an [open item](ItemMetadata::open_since), if the filter needs no attribute for that.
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
    /// Returns the last time of publication that counts as past. The uploader's clock may be ahead.
    pub fn published_until(self) -> UnixMillis {
        self.now.plus_ms(CLOCK_SKEW_MS_MAX)
    }

    fn is_past(self, time: UnixMillis) -> bool {
        time <= self.published_until()
    }
}

impl CandidateFilter for ExpiryFilter {
    fn name(&self) -> &'static str {
        "expired"
    }
    fn is_allowed(&self, _: ItemIndex, item: &ItemMetadata) -> bool {
        item.expires.is_none_or(|at| self.now < at)
            && item.published.is_none_or(|at| self.is_past(at))
    }
    fn is_open_item_allowed(&self, _: ItemIndex, published: UnixMillis) -> Option<bool> {
        Some(self.is_past(published))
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

/// A set of items that never changes. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct ItemSet(Arc<[ItemIndex]>);

impl ItemSet {
    /// Returns whether the set has an item.
    #[inline]
    pub fn contains(&self, index: ItemIndex) -> bool {
        self.0.binary_search(&index).is_ok()
    }

    /// Returns the items, ascending.
    pub fn as_slice(&self) -> &[ItemIndex] {
        &self.0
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

/// Drops the listed items: items that the user has seen or blocked, or that the app excludes.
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

/// The verdicts that one ranking remembers. An item takes the place of another with the same remainder.
const KEPT_VERDICTS: usize = 1024;

/// Returns the check of an item by all filters. Most items are checked by several sources, so it remembers its verdicts.
pub(super) fn combine_filters(
    filters: &[Box<dyn CandidateFilter + '_>],
    catalog: &dyn ItemLookup,
) -> impl Fn(ItemIndex) -> bool {
    // An entry is the item's quotient plus 1, followed by one bit for the verdict.
    let verdicts = vec![Cell::new(0_u32); KEPT_VERDICTS];
    move |index| {
        let kept = verdicts.get(index as usize % KEPT_VERDICTS);
        let tag = index / KEPT_VERDICTS as ItemIndex + 1;
        if let Some(entry) = kept.map(Cell::get).filter(|entry| entry >> 1 == tag) {
            return entry & 1 == 1;
        }
        let open_since = catalog.open_since(index);
        let item = LazyCell::new(|| catalog.metadata(index));
        let is_allowed = (open_since.is_some() || item.is_some())
            && filters.iter().all(|filter| {
                let verdict =
                    open_since.and_then(|since| filter.is_open_item_allowed(index, since));
                verdict.unwrap_or_else(|| item.is_some_and(|item| filter.is_allowed(index, item)))
            });
        kept.inspect(|kept| kept.set((tag << 1) | u32::from(is_allowed)));
        is_allowed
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
        let other = 7 + KEPT_VERDICTS as ItemIndex;
        let verdicts = [other, 7, 7, other, other].map(combine_filters(&filters, &catalog));
        assert_eq!(verdicts, [true, false, false, true, true]);
    }
}
