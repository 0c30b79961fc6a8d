//! How far a user has got: the items that are unfinished, and the episode of each series that is due.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::policy::Signal;
use bailiwick_core::ranking::{CandidateFilter, ItemLookup as _, RowId};
use bailiwick_proto::validate::{EventKind, PlayOutcome, RowKind};

use super::RecommendationInput;
use super::filters::build_item_filters;
use super::row::can_show_history;
use crate::catalog::series::EpisodePlace;
use crate::catalog::{CatalogView, PassingRows};

/// An item that the user has played, or has in the session or in view.
#[derive(Clone, Copy)]
struct PlayedItem {
    row: RowId,
    is_finished: bool,
    signal: Signal,
}

/// An item with which the user would go on.
pub(super) struct DueItem {
    pub(super) row: RowId,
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
    offers: RefCell<BTreeMap<&'a str, Option<RowId>>>,
}

impl<'a> Playback<'a> {
    /// In each series, the episode that was played last decides.
    pub(super) fn new(
        request: &RecommendationInput<'_>,
        kind: RowKind,
        catalog: &'a CatalogView<'a>,
        passing: Option<PassingRows>,
    ) -> Self {
        let filters = build_item_filters(request, passing);
        let mut playback = Self { catalog, filters, due: Vec::new(), offers: RefCell::default() };
        let stored = list_stored_plays(request, catalog);
        let is_finished: BTreeMap<_, _> =
            stored.iter().map(|it| (it.row, it.is_finished)).collect();
        let mut plays = list_current_items(request, kind, catalog);
        // Beside an episode that is playing, other rows offer the next one.
        if kind == RowKind::Continue {
            for play in &mut plays {
                play.is_finished = is_finished.get(&play.row) != Some(&false);
            }
        }
        let mut decided = BTreeSet::new();
        for play in plays.into_iter().chain(stored) {
            let Some(item) = catalog.metadata(play.row) else { continue };
            let Some(episode) = &item.episode else {
                if !play.is_finished {
                    playback.due.push(DueItem {
                        row: play.row,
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
            let next = later.find(|row| {
                let is_done =
                    *row == play.row && play.is_finished || is_finished.get(row) == Some(&true);
                !is_done && playback.is_playable(*row)
            });
            if let Some(row) = next {
                playback.offers.get_mut().insert(&episode.series, next);
                let is_begun = is_finished.contains_key(&row);
                playback.due.push(DueItem { row, is_begun, signal: play.signal });
            }
        }
        playback
    }

    fn is_playable(&self, row: RowId) -> bool {
        let item = self.catalog.metadata(row);
        item.is_some_and(|item| self.filters.iter().all(|filter| filter.is_allowed(row, item)))
    }

    /// Returns the episode that is due in a row's series, or else its first. Any other row stands for itself.
    pub(super) fn find_offer(&self, row: RowId) -> Option<RowId> {
        let Some(episode) = &self.catalog.metadata(row)?.episode else { return Some(row) };
        *self.offers.borrow_mut().entry(&episode.series).or_insert_with(|| {
            let mut episodes = self.catalog.series().list_episodes(&episode.series, None);
            episodes.find(|row| self.is_playable(*row))
        })
    }

    /// Returns whether a row is the episode with which the user would go on.
    pub(super) fn is_due_episode(&self, row: RowId) -> bool {
        self.catalog.metadata(row).is_some_and(|item| item.episode.is_some())
            && self.due.iter().any(|due| due.row == row)
    }
}

/// Returns the item in view and those of the session, the latest first. To look at an episode is no progress in `continue`.
fn list_current_items(
    request: &RecommendationInput<'_>,
    kind: RowKind,
    catalog: &CatalogView<'_>,
) -> Vec<PlayedItem> {
    let query = request.query;
    let in_view = if kind == RowKind::Continue { &[] } else { query.item.as_slice() };
    let mut items = Vec::new();
    for (signal, ids) in [(Signal::Context, in_view), (Signal::Session, query.session.as_slice())] {
        if request.decision.variant.required_signals().contains(signal) {
            let rows = request.find_usable_rows(catalog, ids).into_iter().rev();
            items.extend(rows.map(|row| PlayedItem { row, is_finished: true, signal }));
        }
    }
    items
}

/// Returns the plays of the history that are no skips, the latest first. One without a progress counts as finished.
fn list_stored_plays(
    request: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
) -> Vec<PlayedItem> {
    if !can_show_history(request) {
        return Vec::new();
    }
    let mut plays = Vec::new();
    for own in request.history.behavior.iter().filter(|own| own.kinds().contains(EventKind::Play)) {
        let outcome = own.progress.map_or(PlayOutcome::Finished, PlayOutcome::from_progress);
        if outcome != PlayOutcome::Skipped
            && let Some(row) = catalog.find_row(&own.item)
            && request.can_use_row(catalog, row)
        {
            let is_finished = outcome == PlayOutcome::Finished;
            plays.push((own.at, PlayedItem { row, is_finished, signal: Signal::Behavior }));
        }
    }
    // Episodes of one moment were played in their order.
    plays.sort_by_cached_key(|(at, play)| {
        Reverse((*at, catalog.metadata(play.row).and_then(EpisodePlace::from_item)))
    });
    plays.into_iter().map(|(_, play)| play).collect()
}
