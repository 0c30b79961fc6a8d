//! How far a user has got: the items that are unfinished, and the episode of each series that is due.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::policy::Signal;
use bailiwick_core::ranking::{CandidateFilter, ItemIndex, ItemLookup as _};
use bailiwick_proto::validate::{EventKind, PlayOutcome, RowKind};

use super::RecommendationInput;
use super::filters::build_item_filters;
use super::row::can_show_history;
use crate::catalog::series::EpisodePlace;
use crate::catalog::{CatalogView, PassingItems};

/// An item that the user has played, or has in the session or in view.
#[derive(Clone, Copy)]
struct PlayedItem {
    index: ItemIndex,
    is_finished: bool,
    signal: Signal,
}

/// An item with which the user would go on.
pub(super) struct DueItem {
    pub(super) index: ItemIndex,
    /// False for an episode that the user has not begun.
    pub(super) is_begun: bool,
    pub(super) signal: Signal,
}

/// The state of one user's plays, for one request.
pub(super) struct Playback<'a> {
    catalog: &'a CatalogView<'a>,
    /// An episode that these drop is passed over. One that the user has blocked takes its series out instead.
    filters: Vec<Box<dyn CandidateFilter>>,
    /// The latest first.
    pub(super) due: Vec<DueItem>,
    /// The episode that stands for each series so far.
    offers: RefCell<BTreeMap<&'a str, Option<ItemIndex>>>,
}

impl<'a> Playback<'a> {
    /// In each series, the episode that was played last decides.
    pub(super) fn new(
        input: &RecommendationInput<'_>,
        kind: RowKind,
        catalog: &'a CatalogView<'a>,
        passing: Option<PassingItems>,
    ) -> Self {
        let filters = build_item_filters(input, passing);
        let mut playback = Self { catalog, filters, due: Vec::new(), offers: RefCell::default() };
        let stored = list_stored_plays(input, catalog);
        let is_finished: BTreeMap<_, _> =
            stored.iter().map(|play| (play.index, play.is_finished)).collect();
        let mut plays = list_current_items(input, kind, catalog);
        // Beside an episode that is playing, other rows offer the next one.
        if kind == RowKind::Continue {
            for play in &mut plays {
                play.is_finished = is_finished.get(&play.index) != Some(&false);
            }
        }
        let mut decided = BTreeSet::new();
        for play in plays.into_iter().chain(stored) {
            let Some(item) = catalog.metadata(play.index) else { continue };
            let Some(episode) = &item.episode else {
                if !play.is_finished {
                    playback.due.push(DueItem {
                        index: play.index,
                        is_begun: true,
                        signal: play.signal,
                    });
                }
                continue;
            };
            if !decided.insert(&episode.series) {
                continue;
            }
            let mut later =
                catalog.series().list_episodes(&episode.series, EpisodePlace::from_item(item));
            let next = later.find(|index| {
                let is_done = *index == play.index && play.is_finished
                    || is_finished.get(index) == Some(&true);
                !is_done && playback.is_playable(*index)
            });
            if let Some(index) = next {
                playback.offers.get_mut().insert(&episode.series, next);
                let is_begun = is_finished.contains_key(&index);
                playback.due.push(DueItem { index, is_begun, signal: play.signal });
            }
        }
        playback
    }

    fn is_playable(&self, index: ItemIndex) -> bool {
        let item = self.catalog.metadata(index);
        item.is_some_and(|item| self.filters.iter().all(|filter| filter.is_allowed(index, item)))
    }

    /// Returns the episode that is due in an item's series, or else its first. Any other item stands for itself.
    pub(super) fn find_offer(&self, index: ItemIndex) -> Option<ItemIndex> {
        let Some(episode) = &self.catalog.metadata(index)?.episode else { return Some(index) };
        *self.offers.borrow_mut().entry(&episode.series).or_insert_with(|| {
            let mut episodes = self.catalog.series().list_episodes(&episode.series, None);
            episodes.find(|index| self.is_playable(*index))
        })
    }

    /// Returns whether an item is the episode with which the user would go on.
    pub(super) fn is_due_episode(&self, index: ItemIndex) -> bool {
        self.catalog.metadata(index).is_some_and(|item| item.episode.is_some())
            && self.due.iter().any(|due| due.index == index)
    }
}

/// Returns the item in view and those of the session, the latest first. To look at an episode is no progress in `continue`.
fn list_current_items(
    input: &RecommendationInput<'_>,
    kind: RowKind,
    catalog: &CatalogView<'_>,
) -> Vec<PlayedItem> {
    let query = input.query;
    let in_view = if kind == RowKind::Continue { &[] } else { query.item.as_slice() };
    let mut items = Vec::new();
    for (signal, ids) in [(Signal::Context, in_view), (Signal::Session, query.session.as_slice())] {
        if input.decision.variant.required_signals().contains(signal) {
            let indices = input.usable_items(catalog, ids).into_iter().rev();
            items.extend(indices.map(|index| PlayedItem { index, is_finished: true, signal }));
        }
    }
    items
}

/// Returns the plays of the history that are no skips, the latest first. One without a progress counts as finished.
fn list_stored_plays(
    input: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
) -> Vec<PlayedItem> {
    if !can_show_history(input) {
        return Vec::new();
    }
    let mut plays = Vec::new();
    for own in input.history.behavior.iter().filter(|own| own.kinds().contains(EventKind::Play)) {
        let outcome = own.progress.map_or(PlayOutcome::Finished, PlayOutcome::from_progress);
        if outcome != PlayOutcome::Skipped
            && let Some(index) = catalog.find_index(&own.item)
            && input.can_use_item(catalog, index)
        {
            let is_finished = outcome == PlayOutcome::Finished;
            plays.push((own.at, PlayedItem { index, is_finished, signal: Signal::Behavior }));
        }
    }
    // Episodes of one moment were played in their order.
    plays.sort_by_cached_key(|(at, play)| {
        Reverse((*at, catalog.metadata(play.index).and_then(EpisodePlace::from_item)))
    });
    plays.into_iter().map(|(_, play)| play).collect()
}
