//! The filters of a ranking: the items that a user must not get, or has seen, blocked or excluded.

use bailiwick_core::ids::ItemId;
use bailiwick_core::policy::Signal;
use bailiwick_core::ranking::{
    AttributeCondition, AttributeFilter, CandidateFilter, ExcludedItemsFilter, ExpiryFilter,
    ItemIndex, ItemSet, JurisdictionFilter, MinAgeFilter, UnavailableFilter,
};
use bailiwick_proto::validate::EventKind;
use bailiwick_raft::mutant::{Mutant, is_planted};

use super::evidence::Evidence;
use super::playback::Playback;
use super::row::{HiddenEvents, RequestedRow};
use super::{RecommendationInput, ids_to_indices};
use crate::catalog::{CatalogView, PassingItems};

/// Returns the items that the request's filter, the row's filter and the candidates leave. `None` stands for all.
pub(super) fn find_passing_items(
    request: &RecommendationInput<'_>,
    row: &RequestedRow<'_>,
    catalog: &CatalogView<'_>,
) -> Option<PassingItems> {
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
    let candidates = ids_to_indices(catalog, candidates).into_iter();
    Some(
        candidates
            .filter(|index| passing.as_ref().is_none_or(|indices| indices.contains(*index)))
            .collect(),
    )
}

/// Returns all items of the history, if the request hides them.
pub(super) fn find_seen_items(
    request: &RecommendationInput<'_>,
    row: &RequestedRow<'_>,
    catalog: &CatalogView<'_>,
) -> Option<ItemSet> {
    // Seen items are behavior. Without that signal, the app may send `exclude`.
    let is_hidden = matches!(row.hidden_events(request), HiddenEvents::All)
        && request.decision.granted_signals.contains(Signal::Behavior);
    let find = || find_usable_set(request, catalog, request.history.list_items());
    is_hidden.then(|| request.resolve_history(catalog).seen.get_or_init(find).clone())
}

fn find_usable_set<'a>(
    request: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
    items: impl Iterator<Item = &'a ItemId>,
) -> ItemSet {
    let indices = items.filter_map(|item| catalog.find_index(item));
    indices.filter(|index| request.can_use_item(catalog, *index)).collect()
}

pub(super) fn find_blocked_items(
    request: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
) -> ItemSet {
    // A dislike from an early release, or one beyond the limit of blocks, is only in the profile.
    let dislikes = request.history.explicit.iter().filter(|own| own.kind == EventKind::Dislike);
    let blocked = request.history.blocked.iter().chain(dislikes.map(|own| &own.item));
    let find = || ItemSet::from_iter(ids_to_indices(catalog, blocked));
    request.resolve_history(catalog).blocked.get_or_init(find).clone()
}

/// Returns the filters that ask only what an item is, and not what the user did with it.
pub(super) fn build_item_filters(
    request: &RecommendationInput<'_>,
    passing: Option<PassingItems>,
) -> Vec<Box<dyn CandidateFilter>> {
    let mut filters: Vec<Box<dyn CandidateFilter>> =
        passing.map(|indices| Box::new(indices) as _).into_iter().collect();
    filters.extend([
        Box::new(UnavailableFilter) as Box<dyn CandidateFilter>,
        Box::new(ExpiryFilter { now: request.now }),
        Box::new(JurisdictionFilter { location: request.location.to_canonical() }),
        Box::new(MinAgeFilter { age: request.age_min }),
    ]);
    filters
}

/// The items that stay out of a slate, since the user has them already or does not want them.
pub(super) struct HiddenItems {
    /// The items in view and in the session.
    current: Vec<ItemIndex>,
    blocked: ItemSet,
    seen: ItemSet,
}

impl HiddenItems {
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
            current.extend(ids_to_indices(catalog, query.item.iter().chain(&query.items)));
            if !row.kind.is_own_history() && !row.is_hiding_nothing(request) {
                current.extend(ids_to_indices(catalog, &query.session));
            }
        }
        let seen = match row.hidden_events(request) {
            HiddenEvents::All => {
                let seen = find_seen_items(request, row, catalog).unwrap_or_default();
                // The episode that is due stands for its series, also if the user has begun it.
                match playback {
                    Some(own) => seen
                        .as_slice()
                        .iter()
                        .copied()
                        .filter(|index| !own.is_due_episode(*index))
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
                    .filter(|index| !evidence.is_bought_again(*index))
                    .collect()
            }
        };
        Self { current, blocked: find_blocked_items(request, catalog), seen }
    }

    pub(super) fn list_indices(&self) -> impl Iterator<Item = ItemIndex> {
        self.current.iter().chain(self.blocked.as_slice()).chain(self.seen.as_slice()).copied()
    }
}

pub(super) fn build_filters(
    request: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
    passing: Option<PassingItems>,
    HiddenItems { current: mut named, blocked, seen }: HiddenItems,
) -> Vec<Box<dyn CandidateFilter>> {
    named.extend(ids_to_indices(catalog, &request.query.exclude));
    if is_planted(Mutant::ShowExcluded) {
        named.clear();
    }
    let mut filters = build_item_filters(request, passing);
    for (reason, indices) in
        [("excluded", ItemSet::from_iter(named)), ("blocked", blocked), ("seen", seen)]
    {
        filters.extend(
            (!indices.as_slice().is_empty())
                .then(|| Box::new(ExcludedItemsFilter { reason, indices }) as _),
        );
    }
    filters.extend((request.shown.len() > 0).then(|| Box::new(request.shown.clone()) as _));
    filters
}
