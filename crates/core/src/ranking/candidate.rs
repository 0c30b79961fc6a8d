//! The candidates of a ranking, with the scores that sources gave them.

use super::{CandidateSource, ItemIndex};
use crate::policy::Signal;

/// The score that one source gives a candidate.
#[derive(Debug, Clone, PartialEq)]
pub struct SourceScore {
    /// The source's name.
    pub source: &'static str,
    /// The signal that the score is based on, or `None` for the editors' choice.
    pub signal: Option<Signal>,
    /// The score, from 0 to 1. It is comparable only with scores of the same source.
    pub score: f32,
    /// The item that explains the score: one from the history, the session or the request. A source leaves it out, and
    /// is [asked for it](CandidateSource::explanation_item) if the score is a reason of a shown item.
    pub explanation_item: Option<ItemIndex>,
}

/// An item that may be shown.
#[derive(Debug, Clone, PartialEq)]
pub struct Candidate {
    /// The item's index.
    pub index: ItemIndex,
    /// One score from each source that scored the item.
    pub source_scores: Vec<SourceScore>,
}

/// The place for one source's score of one candidate.
#[derive(Clone, Copy, Default)]
pub struct ScoreCell {
    /// Without a score, this is 0 or the source's [bound](CandidateSource::score_bound).
    score: f32,
    signal: Option<Signal>,
    has_score: bool,
}

impl ScoreCell {
    /// Computes the score, unless the cell has one.
    #[inline]
    pub fn fill_with(&mut self, compute: impl FnOnce() -> Option<SourceScore>) {
        if !self.has_score {
            *self = match compute() {
                Some(SourceScore { score, signal, .. }) => Self { score, signal, has_score: true },
                None => Self::default(),
            };
        }
    }
}

/// The candidates of a ranking, with one column of scores for each source.
pub struct CandidateTable {
    indices: Vec<ItemIndex>,
    source_names: Vec<&'static str>,
    /// The columns, one after the other.
    cells: Vec<ScoreCell>,
}

#[expect(clippy::indexing_slicing, reason = "each column has a cell for each item")]
impl CandidateTable {
    /// Creates the table of the items that sources have found. Cheap sources score the items that only others brought.
    /// Expensive ones give them their bound, until [`Self::replace_bounds`].
    pub(super) fn new(
        found: &[(ItemIndex, SourceScore)],
        sources: &[&dyn CandidateSource],
    ) -> Self {
        let mut indices: Vec<_> = found.iter().map(|(index, _)| *index).collect();
        indices.sort_unstable();
        indices.dedup();
        let column_count = sources.len() + 1;
        let cells = Vec::with_capacity(column_count * indices.len());
        let mut table = Self { indices, source_names: Vec::with_capacity(column_count), cells };
        // Equal names nearly always have one address. If they don't, a run only ends early.
        for run in found.chunk_by(|(_, one), (_, next)| std::ptr::eq(one.source, next.source)) {
            let Some((_, first)) = run.first() else { continue };
            let (indices, cells) = table.open_column(first.source);
            for (index, score) in run {
                if let Ok(at) = indices.binary_search(index) {
                    cells[at].fill_with(|| Some(score.clone()));
                }
            }
        }
        for source in sources {
            let (indices, cells) = table.open_column(source.name());
            let Some(bound) = source.score_bound() else {
                source.score_items(indices, cells);
                continue;
            };
            for cell in cells {
                cell.score = if cell.has_score { cell.score } else { bound };
            }
        }
        table
    }

    /// Returns the items, and the cells of a source. It adds a missing column.
    fn open_column(&mut self, source: &'static str) -> (&[ItemIndex], &mut [ScoreCell]) {
        let known = self.source_names.iter().position(|name| *name == source);
        let start = known.unwrap_or(self.source_names.len()) * self.indices.len();
        let end = start + self.indices.len();
        if known.is_none() {
            self.source_names.push(source);
            self.cells.resize(end, ScoreCell::default());
        }
        (&self.indices, &mut self.cells[start..end])
    }

    fn list_columns(&self) -> impl Iterator<Item = (&'static str, &[ScoreCell])> {
        self.source_names.iter().copied().zip(self.cells.chunks(self.indices.len().max(1)))
    }

    /// Lets the expensive sources score all items.
    pub(super) fn replace_bounds(&mut self, sources: &[&dyn CandidateSource]) {
        for source in sources.iter().filter(|source| source.score_bound().is_some()) {
            let (indices, cells) = self.open_column(source.name());
            source.score_items(indices, cells);
        }
    }

    /// Returns a table of some of the items.
    pub(super) fn select_items(&self, mut indices: Vec<ItemIndex>) -> Self {
        indices.sort_unstable();
        let places: Vec<_> =
            indices.iter().map(|index| self.indices.binary_search(index).ok()).collect();
        let mut cells = Vec::with_capacity(self.source_names.len() * indices.len());
        for (_, column) in self.list_columns() {
            let selected = places.iter().map(|place| place.map(|at| column[at]));
            cells.extend(selected.map(Option::unwrap_or_default));
        }
        Self { indices, source_names: self.source_names.clone(), cells }
    }

    /// Returns the items' indices, ascending.
    pub fn indices(&self) -> &[ItemIndex] {
        &self.indices
    }

    /// Returns the weighted sum of each item's scores and bounds. It adds them in the order of [`Self::scores_for`].
    pub fn sum_scores(&self, weigh_source: impl Fn(&str) -> f32) -> Vec<f32> {
        let mut sums = vec![0.0; self.indices.len()];
        let weighted = self.list_columns().map(|(source, cells)| (cells, weigh_source(source)));
        for (cells, weight) in weighted.filter(|(_, weight)| *weight != 0.0) {
            for (sum, cell) in sums.iter_mut().zip(cells) {
                *sum += weight * cell.score;
            }
        }
        sums
    }

    /// Returns the scores of an item.
    pub fn scores_for(&self, index: ItemIndex) -> impl Iterator<Item = SourceScore> {
        let place = self.indices.binary_search(&index).ok();
        self.list_columns().filter_map(move |(source, cells)| {
            let ScoreCell { score, signal, has_score } = cells[place?];
            has_score.then_some(SourceScore { source, signal, score, explanation_item: None })
        })
    }
}
