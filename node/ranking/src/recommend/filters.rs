//! The filters of a ranking: the items that a user must not get, or has seen, blocked or excluded.

use bailiwick_base::injected_bug;
use bailiwick_core::ids::ItemId;
use bailiwick_core::policy::Signal;
use bailiwick_core::ranking::{
    AttributeCondition, AttributeFilter, CandidateFilter, ExcludedRowsFilter, ExpiryFilter,
    JurisdictionFilter, MinAgeFilter, RowId, RowSet, UnavailableFilter,
};
use bailiwick_proto::validate::EventKind;

use super::evidence::Evidence;
use super::playback::Playback;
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
    let is_narrowed = RequestedRow::is_plain(row.kind) && request.can_use_context();
    let category = if is_narrowed { query.category.as_ref() } else { None };
    let category =
        category.map(|name| AttributeCondition::from_any("category", vec![name.clone()]));
    let mask = catalog.attribute_mask(query.attribute_access);
    let asked = query.filter.conditions().map(|condition| mask.mask_condition(condition));
    let conditions = asked.chain(row.definition.filter.conditions.iter().cloned());
    let filter = AttributeFilter { conditions: conditions.chain(category).collect() };
    let passing = (!filter.conditions.is_empty()).then(|| catalog.find_passing(filter));
    let Some(candidates) = &query.candidates else { return passing };
    let candidates = items_to_rows(catalog, candidates).into_iter();
    Some(candidates.filter(|row| passing.as_ref().is_none_or(|rows| rows.contains(*row))).collect())
}

/// Returns all rows of the history, if the request hides them.
pub(super) fn find_seen_rows(
    request: &RecommendationInput<'_>,
    row: &RequestedRow<'_>,
    catalog: &CatalogView<'_>,
) -> Option<RowSet> {
    // Seen items are behavior. Without that signal, the app may send `exclude`.
    let is_hidden = matches!(row.hidden_events(request), HiddenEvents::All)
        && request.decision.granted_signals.contains(Signal::Behavior);
    let find = || find_usable_set(request, catalog, request.history.list_items());
    is_hidden.then(|| request.find_history_rows(catalog).seen.get_or_init(find).clone())
}

fn find_usable_set<'a>(
    request: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
    items: impl Iterator<Item = &'a ItemId>,
) -> RowSet {
    let rows = items.filter_map(|item| catalog.find_row(item));
    rows.filter(|row| request.can_use_row(catalog, *row)).collect()
}

pub(super) fn find_blocked_rows(
    request: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
) -> RowSet {
    // A dislike from an early release, or one beyond the limit of blocks, is only in the profile.
    let dislikes = request.history.explicit.iter().filter(|own| own.kind == EventKind::Dislike);
    let blocked = request.history.blocked.iter().chain(dislikes.map(|own| &own.item));
    let find = || RowSet::from_iter(items_to_rows(catalog, blocked));
    request.find_history_rows(catalog).blocked.get_or_init(find).clone()
}

/// Returns the filters that ask only what an item is, and not what the user did with it.
pub(super) fn build_item_filters(
    request: &RecommendationInput<'_>,
    passing: Option<PassingRows>,
) -> Vec<Box<dyn CandidateFilter>> {
    let mut filters: Vec<Box<dyn CandidateFilter>> =
        passing.map(|rows| Box::new(rows) as _).into_iter().collect();
    filters.extend([
        Box::new(UnavailableFilter) as Box<dyn CandidateFilter>,
        Box::new(ExpiryFilter { now: request.now }),
        Box::new(JurisdictionFilter { location: request.location.to_canonical() }),
        Box::new(MinAgeFilter { age: request.age_min }),
    ]);
    filters
}

/// The rows that stay out of a slate, since the user has them already or does not want them.
pub(super) struct HiddenRows {
    /// The items in view and in the session.
    current: Vec<RowId>,
    blocked: RowSet,
    seen: RowSet,
}

impl HiddenRows {
    pub(super) fn from_request(
        request: &RecommendationInput<'_>,
        row: &RequestedRow<'_>,
        evidence: &Evidence<'_>,
        playback: Option<&Playback<'_>>,
    ) -> Self {
        let catalog = evidence.catalog;
        let query = request.query;
        let mut current = Vec::new();
        if query.candidates.is_none() {
            current.extend(items_to_rows(catalog, query.item.iter().chain(&query.items)));
            if !row.kind.is_own_history() && !row.is_hiding_nothing(request) {
                current.extend(items_to_rows(catalog, &query.session));
            }
        }
        let seen = match row.hidden_events(request) {
            HiddenEvents::All => {
                let seen = find_seen_rows(request, row, catalog).unwrap_or_default();
                // The episode that is due stands for its series, also if the user has begun it.
                match playback {
                    Some(own) => seen
                        .as_slice()
                        .iter()
                        .copied()
                        .filter(|row| !own.is_due_episode(*row))
                        .collect(),
                    None => seen,
                }
            }
            HiddenEvents::Kinds(kinds) => {
                find_usable_set(request, catalog, request.history.list_items_with(kinds))
            }
            HiddenEvents::LastingPurchases => {
                let bought =
                    request.history.list_items_with([EventKind::Purchase].into_iter().collect());
                let bought = find_usable_set(request, catalog, bought);
                bought
                    .as_slice()
                    .iter()
                    .copied()
                    .filter(|row| !evidence.is_bought_again(*row))
                    .collect()
            }
        };
        Self { current, blocked: find_blocked_rows(request, catalog), seen }
    }

    pub(super) fn list_rows(&self) -> impl Iterator<Item = RowId> {
        self.current.iter().chain(self.blocked.as_slice()).chain(self.seen.as_slice()).copied()
    }
}

pub(super) fn build_filters(
    request: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
    passing: Option<PassingRows>,
    HiddenRows { current: mut named, blocked, seen }: HiddenRows,
) -> Vec<Box<dyn CandidateFilter>> {
    named.extend(items_to_rows(catalog, &request.query.exclude));
    if injected_bug!(ShowExcluded) {
        named.clear();
    }
    let mut filters = build_item_filters(request, passing);
    for (reason, rows) in
        [("excluded", RowSet::from_iter(named)), ("blocked", blocked), ("seen", seen)]
    {
        filters.extend(
            (!rows.as_slice().is_empty())
                .then(|| Box::new(ExcludedRowsFilter { reason, rows }) as _),
        );
    }
    filters.extend((request.shown.len() > 0).then(|| Box::new(request.shown.clone()) as _));
    filters
}
