//! The filters of a ranking: the items that a user must not get, or has seen, blocked or excluded.

use bailiwick_base::injected_bug;
use bailiwick_core::ids::ItemId;
use bailiwick_core::policy::Signal;
use bailiwick_core::ranking::{
    AttributeCondition, AttributeFilter, CandidateFilter, ExcludedItemsFilter, ExpiryFilter,
    ItemIndex, ItemSet, JurisdictionFilter, MinAgeFilter, UnavailableFilter,
};
use bailiwick_proto::validate::EventKind;

use super::evidence::Evidence;
use super::playback::Playback;
use super::row::{HiddenEvents, RequestedRow};
use super::{RecommendationInput, ids_to_indices};
use crate::catalog::{CatalogView, PassingItems};

/// Returns the items that pass the request's filter and the row's filter, and are among the request's candidates if it
/// names any. Returns `None` if nothing restricts the items.
pub(super) fn find_passing_items(
    input: &RecommendationInput<'_>,
    row: &RequestedRow<'_>,
    catalog: &CatalogView<'_>,
) -> Option<PassingItems> {
    let filter = build_attribute_filter(input, row, catalog);
    let passing =
        if filter.conditions.is_empty() { None } else { Some(catalog.find_passing(filter)) };

    let Some(candidates) = &input.query.candidates else { return passing };
    let passing_candidates = ids_to_indices(catalog, candidates)
        .into_iter()
        .filter(|&index| passing.as_ref().is_none_or(|passing| passing.contains(index)))
        .collect();
    Some(passing_candidates)
}

fn build_attribute_filter(
    input: &RecommendationInput<'_>,
    row: &RequestedRow<'_>,
    catalog: &CatalogView<'_>,
) -> AttributeFilter {
    let query = input.query;
    let mask = catalog.attribute_mask(query.attribute_access);
    let mut conditions: Vec<_> = query
        .filter
        .conditions()
        .map(|condition| mask.mask_condition(condition))
        .chain(row.definition.filter.conditions.iter().cloned())
        .collect();

    // The category in view can't reorder a row that is sorted by one count or date, so it filters that row instead.
    if RequestedRow::is_plain(row.kind)
        && input.can_use_context()
        && let Some(category) = &query.category
    {
        conditions.push(AttributeCondition::from_any("category", vec![category.clone()]));
    }

    AttributeFilter { conditions }
}

/// Returns all items of the history, if the request hides them.
pub(super) fn find_seen_items(
    input: &RecommendationInput<'_>,
    row: &RequestedRow<'_>,
    catalog: &CatalogView<'_>,
) -> Option<ItemSet> {
    // What a user has seen is behavioral data. Without that signal, the app can still send `exclude`.
    let hides_history = matches!(row.hidden_events(input), HiddenEvents::All)
        && input.decision.granted_signals.contains(Signal::Behavior);
    if !hides_history {
        return None;
    }

    let history = input.resolve_history(catalog);
    let seen =
        history.seen.get_or_init(|| find_usable_set(input, catalog, input.history.list_items()));
    Some(seen.clone())
}

/// Returns those of `items` that exist and may shape the slate.
fn find_usable_set<'a>(
    input: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
    items: impl Iterator<Item = &'a ItemId>,
) -> ItemSet {
    items
        .filter_map(|item| catalog.find_index(item))
        .filter(|&index| input.can_use_item(catalog, index))
        .collect()
}

/// Returns the items that the user has blocked or disliked.
pub(super) fn find_blocked_items(
    input: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
) -> ItemSet {
    let history = input.resolve_history(catalog);
    let blocked = history.blocked.get_or_init(|| {
        // A dislike from an early release, or one beyond the limit of blocks, is only in the profile.
        let disliked = input
            .history
            .explicit
            .iter()
            .filter(|interaction| interaction.kind == EventKind::Dislike)
            .map(|interaction| &interaction.item);
        ItemSet::from_iter(ids_to_indices(catalog, input.history.blocked.iter().chain(disliked)))
    });
    blocked.clone()
}

/// Returns the filters that depend only on the item, and not on the user's history.
pub(super) fn build_item_filters(
    input: &RecommendationInput<'_>,
    passing: Option<PassingItems>,
) -> Vec<Box<dyn CandidateFilter>> {
    let mut filters: Vec<Box<dyn CandidateFilter>> = Vec::new();
    if let Some(passing) = passing {
        filters.push(Box::new(passing));
    }
    filters.push(Box::new(UnavailableFilter));
    filters.push(Box::new(ExpiryFilter { now: input.now }));
    for location in std::iter::once(input.location).chain(input.other_locations) {
        filters.push(Box::new(JurisdictionFilter { location: location.to_canonical() }));
    }
    filters.push(Box::new(MinAgeFilter { age: input.age_min }));
    filters
}

/// The items that stay out of a slate, because the user has them already or does not want them.
pub(super) struct HiddenItems {
    /// The items in view and in the session.
    current: Vec<ItemIndex>,
    blocked: ItemSet,
    seen: ItemSet,
}

impl HiddenItems {
    pub(super) fn from_request(
        input: &RecommendationInput<'_>,
        row: &RequestedRow<'_>,
        evidence: &Evidence<'_>,
        playback: Option<&Playback<'_>>,
    ) -> Self {
        let catalog = evidence.catalog;
        let query = input.query;

        let mut current = Vec::new();
        if query.candidates.is_none() {
            current.extend(ids_to_indices(catalog, query.item.iter().chain(&query.items)));
            if !row.kind.is_own_history() && !row.is_hiding_nothing(input) {
                current.extend(ids_to_indices(catalog, &query.session));
            }
        }

        let seen = match row.hidden_events(input) {
            HiddenEvents::All => {
                let seen = find_seen_items(input, row, catalog).unwrap_or_default();
                match playback {
                    // The episode that is due represents its series, even if the user has begun it.
                    Some(playback) => {
                        seen.iter().filter(|&index| !playback.is_due_episode(index)).collect()
                    }
                    None => seen,
                }
            }
            HiddenEvents::Kinds(kinds) => {
                find_usable_set(input, catalog, input.history.list_items_with(kinds))
            }
            HiddenEvents::LastingPurchases => {
                let purchases = [EventKind::Purchase].into_iter().collect();
                find_usable_set(input, catalog, input.history.list_items_with(purchases))
                    .iter()
                    .filter(|&index| !evidence.is_bought_again(index))
                    .collect()
            }
        };

        Self { current, blocked: find_blocked_items(input, catalog), seen }
    }

    pub(super) fn indices(&self) -> impl Iterator<Item = ItemIndex> {
        self.current.iter().copied().chain(self.blocked.iter()).chain(self.seen.iter())
    }
}

/// Returns all filters of a ranking.
pub(super) fn build_filters(
    input: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
    passing: Option<PassingItems>,
    hidden: HiddenItems,
) -> Vec<Box<dyn CandidateFilter>> {
    let mut excluded = hidden.current;
    excluded.extend(ids_to_indices(catalog, &input.query.exclude));
    if injected_bug!(ShowExcluded) {
        excluded.clear();
    }

    let mut filters = build_item_filters(input, passing);
    for (reason, indices) in [
        ("excluded", ItemSet::from_iter(excluded)),
        ("blocked", hidden.blocked),
        ("seen", hidden.seen),
    ] {
        if !indices.is_empty() {
            filters.push(Box::new(ExcludedItemsFilter { reason, indices }));
        }
    }
    if input.shown.len() > 0 {
        filters.push(Box::new(input.shown.clone()));
    }
    filters
}
