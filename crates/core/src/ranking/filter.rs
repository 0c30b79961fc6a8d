//! Filters: they drop items that may not be shown. Each source gets one check that combines all filters, and ranking
//! applies it again to each result.

use std::cell::{Cell, LazyCell};
use std::sync::Arc;

use super::constraints::is_within;
use super::{ItemLookup, ItemMetadata, RowId};
use crate::ids::{Jurisdiction, UnixMillis};
use crate::limits::CLOCK_SKEW_MS_MAX;

/// A filter that keeps or drops items.
pub trait CandidateFilter {
    /// Returns the filter's name, which tests print.
    fn name(&self) -> &'static str;

    /// Returns whether the item may be shown.
    fn is_allowed(&self, row: RowId, item: &ItemMetadata) -> bool;

    /// Returns the same for an [open item](ItemMetadata::open_since), if the filter needs no attribute for that.
    fn is_open_row_allowed(&self, _row: RowId, _published: UnixMillis) -> Option<bool> {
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
    fn is_allowed(&self, _: RowId, item: &ItemMetadata) -> bool {
        item.available
    }
    fn is_open_row_allowed(&self, _: RowId, _: UnixMillis) -> Option<bool> {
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
    fn is_allowed(&self, _: RowId, item: &ItemMetadata) -> bool {
        item.expires.is_none_or(|at| self.now < at)
            && item.published.is_none_or(|at| self.is_past(at))
    }
    fn is_open_row_allowed(&self, _: RowId, published: UnixMillis) -> Option<bool> {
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
    fn is_allowed(&self, _: RowId, item: &ItemMetadata) -> bool {
        !item.barred_in.iter().any(|barred| is_within(self.location.as_str(), barred.as_str()))
    }
    fn is_open_row_allowed(&self, _: RowId, _: UnixMillis) -> Option<bool> {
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
    fn is_allowed(&self, _: RowId, item: &ItemMetadata) -> bool {
        item.min_age <= self.age
    }
    fn is_open_row_allowed(&self, _: RowId, _: UnixMillis) -> Option<bool> {
        Some(true)
    }
}

/// A set of rows that never changes. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct RowSet(Arc<[RowId]>);

impl RowSet {
    /// Returns whether the set has a row.
    #[inline]
    pub fn contains(&self, row: RowId) -> bool {
        self.0.binary_search(&row).is_ok()
    }

    /// Returns the rows, ascending.
    pub fn as_slice(&self) -> &[RowId] {
        &self.0
    }
}

impl FromIterator<RowId> for RowSet {
    fn from_iter<I: IntoIterator<Item = RowId>>(rows: I) -> Self {
        let mut rows: Vec<_> = rows.into_iter().collect();
        rows.sort_unstable();
        rows.dedup();
        Self(rows.into())
    }
}

/// Drops the listed rows: items that the user has seen or blocked, or that the app excludes.
#[derive(Debug, Clone)]
pub struct ExcludedRowsFilter {
    /// The reason why the rows are dropped. It serves as the filter's name.
    pub reason: &'static str,
    pub rows: RowSet,
}

impl CandidateFilter for ExcludedRowsFilter {
    fn name(&self) -> &'static str {
        self.reason
    }
    fn is_allowed(&self, row: RowId, _: &ItemMetadata) -> bool {
        !self.rows.contains(row)
    }
    fn is_open_row_allowed(&self, row: RowId, _: UnixMillis) -> Option<bool> {
        Some(!self.rows.contains(row))
    }
}

/// The verdicts that one ranking remembers. A row takes the place of another with the same remainder.
const KEPT_VERDICTS: usize = 1024;

/// Returns the check of a row by all filters. Most rows are checked by several sources, so it remembers its verdicts.
pub(super) fn combine_filters(
    filters: &[Box<dyn CandidateFilter + '_>],
    catalog: &dyn ItemLookup,
) -> impl Fn(RowId) -> bool {
    // An entry is the row's quotient plus 1, followed by one bit for the verdict.
    let verdicts = vec![Cell::new(0_u32); KEPT_VERDICTS];
    move |row| {
        let kept = verdicts.get(row as usize % KEPT_VERDICTS);
        let tag = row / KEPT_VERDICTS as RowId + 1;
        if let Some(entry) = kept.map(Cell::get).filter(|entry| entry >> 1 == tag) {
            return entry & 1 == 1;
        }
        let open_since = catalog.open_since(row);
        let item = LazyCell::new(|| catalog.metadata(row));
        let is_allowed = (open_since.is_some() || item.is_some())
            && filters.iter().all(|filter| {
                let verdict = open_since.and_then(|since| filter.is_open_row_allowed(row, since));
                verdict.unwrap_or_else(|| item.is_some_and(|item| filter.is_allowed(row, item)))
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
        fn metadata(&self, _: RowId) -> Option<&ItemMetadata> {
            Some(&self.0)
        }

        fn vector(&self, _: RowId) -> Option<&[f32]> {
            None
        }
    }

    #[test]
    fn two_rows_that_share_a_place_keep_their_own_verdicts() {
        let catalog = SameItem(ItemMetadata::new("a".parse().unwrap()));
        let filters =
            [Box::new(ExcludedRowsFilter { reason: "blocked", rows: RowSet::from_iter([7]) }) as _];
        let other = 7 + KEPT_VERDICTS as RowId;
        let verdicts = [other, 7, 7, other, other].map(combine_filters(&filters, &catalog));
        assert_eq!(verdicts, [true, false, false, true, true]);
    }
}
