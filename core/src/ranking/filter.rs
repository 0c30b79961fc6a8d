//! Filters: they drop items that may not be shown. Each source gets one check that combines all filters, and ranking
//! applies it again to each result.

use std::collections::BTreeSet;

use super::{ItemMetadata, RowId};
use crate::ids::{Jurisdiction, UnixMillis};
use crate::limits::CLOCK_SKEW_MS_MAX;

/// A filter that keeps or drops items.
pub trait CandidateFilter {
    /// Returns the filter's name, which tests print.
    fn name(&self) -> &'static str;

    /// Returns whether the item may be shown.
    fn is_allowed(&self, row: RowId, item: &ItemMetadata) -> bool;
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
}

/// Drops items that have expired, or are not published yet.
#[derive(Debug, Clone, Copy)]
pub struct ExpiryFilter {
    /// The time of the request.
    pub now: UnixMillis,
}

impl CandidateFilter for ExpiryFilter {
    fn name(&self) -> &'static str {
        "expired"
    }
    fn is_allowed(&self, _: RowId, item: &ItemMetadata) -> bool {
        item.expires.is_none_or(|at| self.now < at)
            && item.published.is_none_or(|at| at <= self.now.plus_ms(CLOCK_SKEW_MS_MAX))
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
        !self.location.prefixes().any(|place| item.barred_in.iter().any(|b| b.as_str() == place))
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
}

/// Drops the listed rows: items that the user has seen or blocked, or that the app excludes.
#[derive(Debug, Clone)]
pub struct ExcludedRowsFilter {
    /// The reason why the rows are dropped. It serves as the filter's name.
    pub reason: &'static str,
    /// The rows.
    pub rows: BTreeSet<RowId>,
}

impl CandidateFilter for ExcludedRowsFilter {
    fn name(&self) -> &'static str {
        self.reason
    }
    fn is_allowed(&self, row: RowId, _: &ItemMetadata) -> bool {
        !self.rows.contains(&row)
    }
}
