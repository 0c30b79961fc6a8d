//! The trait of candidate sources, and the filter that bounds their searches.

use std::cell::Cell;
use std::collections::BTreeSet;

use super::{ItemIndex, ScoreCell, SourceScore};
use crate::policy::SignalSet;

/// The most items that a source may look at in one search. Without this bound, a filter that matches nothing would
/// lead each source through the whole catalog.
pub const ITEMS_PER_SEARCH_MAX: usize = 500_000;

/// The error of a source that could not answer. The result reports it, because missing candidates are hard to notice.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("source {source_name} failed: {reason}")]
pub struct SourceError {
    /// The source's name.
    pub source_name: &'static str,
    /// The cause. It contains no personal data.
    pub reason: String,
}

/// The filters of a ranking as one check, for one search of one source. Each item that is checked uses up a part of the
/// budget, [`ITEMS_PER_SEARCH_MAX`].
pub struct ItemFilter<'a> {
    is_allowed: &'a dyn Fn(ItemIndex) -> bool,
    checks_left: Cell<usize>,
    passing_items: Option<&'a BTreeSet<ItemIndex>>,
}

impl<'a> ItemFilter<'a> {
    /// Creates a filter with a full budget.
    pub fn new(is_allowed: &'a dyn Fn(ItemIndex) -> bool) -> Self {
        Self { is_allowed, checks_left: Cell::new(ITEMS_PER_SEARCH_MAX), passing_items: None }
    }

    /// Restricts the filter to items that are known to pass, if they are known.
    pub(super) fn with_passing_items(self, indices: Option<&'a BTreeSet<ItemIndex>>) -> Self {
        Self { passing_items: indices, ..self }
    }

    /// Returns all items that pass, if an earlier source found that they are few. Search them instead of the catalog.
    pub fn passing_items(&self) -> Option<&'a BTreeSet<ItemIndex>> {
        self.passing_items
    }

    /// Returns whether an item passes. Once the budget is spent, no item does.
    #[inline]
    pub fn allows(&self, index: ItemIndex) -> bool {
        let Some(rest) = self.checks_left.get().checked_sub(1) else { return false };
        self.checks_left.set(rest);
        self.passing_items
            .map_or_else(|| (self.is_allowed)(index), |indices| indices.contains(&index))
    }

    /// Returns the items that pass, in the same order. It stops when the budget is spent.
    pub fn select<'r>(
        &'r self,
        indices: impl Iterator<Item = ItemIndex> + 'r,
    ) -> impl Iterator<Item = ItemIndex> + 'r {
        indices.take_while(|_| self.checks_left.get() > 0).filter(|index| self.allows(*index))
    }
}

/// A source of candidates. It uses only the signals that it declares.
pub trait CandidateSource {
    /// Returns the source's name in weights, errors and explanations.
    fn name(&self) -> &'static str;

    /// Returns the signals that the source reads. The source is asked only if all of them are granted.
    fn required_signals(&self) -> SignalSet;

    /// Returns whether a search goes through the whole catalog if it must. If such a source then finds fewer items than
    /// wanted, these are all that pass, and the sources after it search only them.
    fn searches_all_items(&self) -> bool {
        false
    }

    /// Returns whether the source's items only fill a slate for which the others find too few.
    fn only_fills(&self) -> bool {
        false
    }

    /// Returns whether the source has no say in which items are shown, and only changes their order.
    fn only_reorders(&self) -> bool {
        false
    }

    /// Returns at most `wanted` items that pass `filter`, best first, each with its score.
    ///
    /// # Errors
    /// [`SourceError`] if the source can't answer. An empty result is not an error.
    fn find_candidates(
        &self,
        wanted: usize,
        filter: &ItemFilter<'_>,
    ) -> Result<Vec<(ItemIndex, SourceScore)>, SourceError>;

    /// Returns the source's score for an item that another source brought. So a score does not depend on which source
    /// brought the item.
    ///
    /// The default is `None`, for a source that only brings candidates.
    fn score(&self, _index: ItemIndex) -> Option<SourceScore> {
        None
    }

    /// Writes the [scores](Self::score) of a batch of items into their cells.
    fn score_items(&self, indices: &[ItemIndex], cells: &mut [ScoreCell]) {
        for (index, cell) in indices.iter().zip(cells) {
            cell.fill_with(|| self.score(*index));
        }
    }

    /// Returns the highest score to expect of an item that the source has not brought, if its scores are expensive. The
    /// source then scores only the items that would reach the slate with this score.
    fn score_bound(&self) -> Option<f32> {
        None
    }

    /// Returns the item that explains the source's score of a shown item.
    fn explanation_item(&self, _index: ItemIndex) -> Option<ItemIndex> {
        None
    }
}
