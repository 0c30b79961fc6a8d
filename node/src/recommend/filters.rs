//! The filters of a ranking: the items that a user must not get, or has seen, blocked or excluded.

use std::collections::BTreeSet;

use bailiwick_core::policy::Signal;
use bailiwick_core::ranking::{
    AttributeFilter, CandidateFilter, ExcludedRowsFilter, ExpiryFilter, JurisdictionFilter,
    MinAgeFilter, RowId, UnavailableFilter,
};
use bailiwick_raft::mutant::{Mutant, is_planted};

use super::{RecommendationInput, items_to_rows};
use crate::catalog::CatalogView;

/// The divisor of the catalog's size up to which requested categories count as small. If they cover at most 1/8
/// of the catalog, their rows are passed to the index as an explicit list.
const CATEGORY_ROWS_DIVISOR: usize = 8;

/// The most rows of requested categories that are passed on as a list. More rows need no list, because a search then
/// finds some soon.
const CATEGORY_ROWS_MAX: usize = 50_000;

pub(super) fn build_filters(
    request: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
) -> Vec<Box<dyn CandidateFilter>> {
    let query = request.query;
    let named = query.exclude.iter().chain(&query.session).chain(&query.item);
    let mut hidden: BTreeSet<RowId> = items_to_rows(catalog, named).into_iter().collect();
    if is_planted(Mutant::ShowExcluded) {
        hidden.clear();
    }
    let blocked = items_to_rows(catalog, &request.history.blocked).into_iter().collect();
    let mut filters: Vec<Box<dyn CandidateFilter>> = vec![
        Box::new(UnavailableFilter),
        Box::new(ExpiryFilter { now: request.now }),
        Box::new(JurisdictionFilter { location: request.location.to_canonical() }),
        Box::new(MinAgeFilter { age: request.age_min }),
        Box::new(ExcludedRowsFilter { reason: "excluded", rows: hidden }),
        Box::new(ExcludedRowsFilter { reason: "blocked", rows: blocked }),
    ];
    // Seen items are behavior. Without that signal, the app may send `exclude`.
    if request.decision.granted_signals.contains(Signal::Behavior) {
        let mut rows = request.history.seen_rows(catalog);
        rows.retain(|row| request.can_use_row(catalog, *row));
        filters.push(Box::new(ExcludedRowsFilter { reason: "seen", rows }));
    }
    filters.push(Box::new(AttributeFilter {
        category: query.filter.category.iter().cloned().collect(),
        language: query.filter.language.iter().cloned().collect(),
        creator: query.filter.creator.iter().cloned().collect(),
    }));
    filters
}

/// Returns the rows of the requested categories, if they are few. Only these rows can pass the filters.
pub(super) fn category_rows(
    request: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
) -> Option<Vec<RowId>> {
    let categories = &request.query.filter.category;
    let rows = || {
        let names = categories.iter().map(String::as_str);
        let most = (catalog.len() / CATEGORY_ROWS_DIVISOR).min(CATEGORY_ROWS_MAX);
        catalog.rows_in_categories(names, most)
    };
    let rows = (!categories.is_empty()).then(rows).flatten();
    rows.map(|rows| rows.into_iter().collect())
}
