//! The filters of a ranking: the items that a user must not get, or has seen, blocked or excluded.

use std::collections::BTreeSet;

use bailiwick_core::policy::Signal;
use bailiwick_core::ranking::{
    AttributeCondition, AttributeFilter, CandidateFilter, ExcludedRowsFilter, ExpiryFilter,
    JurisdictionFilter, MinAgeFilter, RowId, UnavailableFilter,
};
use bailiwick_proto::validate::{EventKind, RowKind};
use bailiwick_raft::mutant::{Mutant, is_planted};

use super::row::{HiddenEvents, RequestedRow};
use super::{RecommendationInput, items_to_rows};
use crate::catalog::{CatalogView, PassingRows};

/// Returns the rows that the request's filter, the row's filter and the candidates leave. `None` stands for all.
pub(super) fn find_passing_rows(
    request: &RecommendationInput<'_>,
    row: &RequestedRow<'_>,
    catalog: &CatalogView<'_>,
) -> Option<PassingRows> {
    let query = request.query;
    // The category in view can't lead a row that has one order, so it narrows that row.
    let category = query
        .category
        .iter()
        .filter(|_| RequestedRow::is_plain(row.kind) && request.can_use_context());
    let category =
        category.map(|name| AttributeCondition::from_any("category", vec![name.clone()]));
    let conditions =
        query.filter.conditions().chain(row.definition.filter.conditions.iter().cloned());
    let filter = AttributeFilter { conditions: conditions.chain(category).collect() };
    let passing = (!filter.conditions.is_empty()).then(|| catalog.find_passing(filter));
    let Some(candidates) = &query.candidates else { return passing };
    let candidates = items_to_rows(catalog, candidates).into_iter();
    Some(candidates.filter(|row| passing.as_ref().is_none_or(|rows| rows.contains(*row))).collect())
}

pub(super) fn build_filters(
    request: &RecommendationInput<'_>,
    row: &RequestedRow<'_>,
    catalog: &CatalogView<'_>,
    passing: Option<PassingRows>,
) -> Vec<Box<dyn CandidateFilter>> {
    let query = request.query;
    let in_view = query.item.iter().chain(&query.items);
    let session = query.session.iter().filter(|_| row.kind != RowKind::Again);
    let named =
        query.exclude.iter().chain(in_view.chain(session).filter(|_| query.candidates.is_none()));
    let mut excluded: BTreeSet<RowId> = items_to_rows(catalog, named).into_iter().collect();
    if is_planted(Mutant::ShowExcluded) {
        excluded.clear();
    }
    // A dislike from an early release, or one beyond the limit of blocks, is only in the profile.
    let dislikes = request.history.explicit.iter().filter(|own| own.kind == EventKind::Dislike);
    let blocked = request.history.blocked.iter().chain(dislikes.map(|own| &own.item));
    let blocked = items_to_rows(catalog, blocked).into_iter().collect();
    let mut seen = match row.hidden_events(request) {
        // Seen items are behavior. Without that signal, the app may send `exclude`.
        HiddenEvents::All if !request.decision.granted_signals.contains(Signal::Behavior) => {
            BTreeSet::new()
        }
        HiddenEvents::All => request.history.seen_rows(catalog),
        HiddenEvents::Kinds(kinds) => request.history.find_rows_with(kinds, catalog),
    };
    seen.retain(|row| request.can_use_row(catalog, *row));
    let mut filters: Vec<Box<dyn CandidateFilter>> =
        Vec::from_iter(passing.map(|rows| Box::new(rows) as _));
    filters.extend([
        Box::new(UnavailableFilter) as Box<dyn CandidateFilter>,
        Box::new(ExpiryFilter { now: request.now }),
        Box::new(JurisdictionFilter { location: request.location.to_canonical() }),
        Box::new(MinAgeFilter { age: request.age_min }),
    ]);
    for (reason, rows) in [("excluded", excluded), ("blocked", blocked), ("seen", seen)] {
        filters
            .extend((!rows.is_empty()).then(|| Box::new(ExcludedRowsFilter { reason, rows }) as _));
    }
    filters.extend((request.shown.len() > 0).then(|| Box::new(request.shown.clone()) as _));
    filters
}
