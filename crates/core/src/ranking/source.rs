//! The trait of candidate sources, and the filter that bounds their searches.

use std::cell::Cell;
use std::collections::BTreeSet;

use super::{RowId, ScoreCell, SourceScore};
use crate::policy::SignalSet;

/// The most rows that a source may look at in one search. Without this bound, a filter that matches nothing would
/// lead each source through the whole catalog.
pub const ROWS_PER_SEARCH_MAX: usize = 500_000;

/// The error of a source that could not answer. The result reports it, because missing candidates are hard to notice.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("source {source_name} failed: {reason}")]
pub struct SourceError {
    /// The source's name.
    pub source_name: &'static str,
    /// The cause. It contains no personal data.
    pub reason: String,
}

/// The filters of a ranking as one check, for one search of one source. Each row that is checked uses up a part of the
/// budget, [`ROWS_PER_SEARCH_MAX`].
pub struct RowFilter<'a> {
    is_allowed: &'a dyn Fn(RowId) -> bool,
    rows_left: Cell<usize>,
    passing_rows: Option<&'a BTreeSet<RowId>>,
}

impl<'a> RowFilter<'a> {
    /// Creates a filter with a full budget.
    pub fn new(is_allowed: &'a dyn Fn(RowId) -> bool) -> Self {
        Self { is_allowed, rows_left: Cell::new(ROWS_PER_SEARCH_MAX), passing_rows: None }
    }

    /// Restricts the filter to rows that are known to pass, if they are known.
    pub(super) fn with_passing_rows(self, rows: Option<&'a BTreeSet<RowId>>) -> Self {
        Self { passing_rows: rows, ..self }
    }

    /// Returns all rows that pass, if an earlier source found that they are few. Search them instead of the catalog.
    pub fn passing_rows(&self) -> Option<&'a BTreeSet<RowId>> {
        self.passing_rows
    }

    /// Returns whether a row passes. Once the budget is spent, no row does.
    #[inline]
    pub fn allows(&self, row: RowId) -> bool {
        let Some(rest) = self.rows_left.get().checked_sub(1) else { return false };
        self.rows_left.set(rest);
        self.passing_rows.map_or_else(|| (self.is_allowed)(row), |rows| rows.contains(&row))
    }

    /// Returns the rows that pass, in the same order. It stops when the budget is spent.
    pub fn select<'r>(
        &'r self,
        rows: impl Iterator<Item = RowId> + 'r,
    ) -> impl Iterator<Item = RowId> + 'r {
        rows.take_while(|_| self.rows_left.get() > 0).filter(|row| self.allows(*row))
    }
}

/// A source of candidates. It uses only the signals that it declares.
pub trait CandidateSource {
    /// Returns the source's name in weights, errors and explanations.
    fn name(&self) -> &'static str;

    /// Returns the signals that the source reads. The source is asked only if all of them are granted.
    fn required_signals(&self) -> SignalSet;

    /// Returns whether a search goes through the whole catalog if it must. If such a source then finds fewer rows than
    /// wanted, these are all that pass, and the sources after it search only them.
    fn searches_all_rows(&self) -> bool {
        false
    }

    /// Returns whether the source has no say in which items are shown, and only changes their order.
    fn only_reorders(&self) -> bool {
        false
    }

    /// Returns at most `wanted` rows that pass `filter`, best first, each with its score.
    ///
    /// # Errors
    /// [`SourceError`] if the source can't answer. An empty result is not an error.
    fn find_candidates(
        &self,
        wanted: usize,
        filter: &RowFilter<'_>,
    ) -> Result<Vec<(RowId, SourceScore)>, SourceError>;

    /// Returns the source's score for a row that another source brought. So a score does not depend on which source
    /// brought the row.
    ///
    /// The default is `None`, for a source that only brings candidates.
    fn score(&self, _row: RowId) -> Option<SourceScore> {
        None
    }

    /// Writes the [scores](Self::score) of a batch of rows into their cells.
    fn score_rows(&self, rows: &[RowId], cells: &mut [ScoreCell]) {
        for (row, cell) in rows.iter().zip(cells) {
            cell.fill_with(|| self.score(*row));
        }
    }

    /// Returns the highest score to expect of a row that the source has not brought, if its scores are expensive. The
    /// source then scores only the rows that would reach the slate with this score.
    fn score_bound(&self) -> Option<f32> {
        None
    }

    /// Returns the item that explains the source's score of a shown row.
    fn explanation_item(&self, _row: RowId) -> Option<RowId> {
        None
    }
}
