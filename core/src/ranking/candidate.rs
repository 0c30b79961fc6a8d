//! The candidates of a ranking, with the scores that sources gave them.

use super::{CandidateSource, RowId};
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
    pub explanation_item: Option<RowId>,
}

/// An item that may be shown.
#[derive(Debug, Clone, PartialEq)]
pub struct Candidate {
    /// The item.
    pub row: RowId,
    /// One score from each source that scored the item.
    pub source_scores: Vec<SourceScore>,
}

/// The scores of one source, in the order of a table's rows.
struct ScoreColumn {
    source: &'static str,
    scores: Vec<Option<(f32, Option<Signal>)>>,
}

/// All candidates of a ranking: a row for each item, and a column for each source.
pub struct CandidateTable {
    rows: Vec<RowId>,
    columns: Vec<ScoreColumn>,
}

impl CandidateTable {
    /// Creates the table of what sources have found, and lets each score the rows that only others brought.
    pub(super) fn new(found: &[(RowId, SourceScore)], sources: &[&dyn CandidateSource]) -> Self {
        let mut rows = Vec::from_iter(found.iter().map(|(row, _)| *row));
        rows.sort_unstable();
        rows.dedup();
        let mut columns = Vec::new();
        for run in found.chunk_by(|(_, one), (_, next)| one.source == next.source) {
            let Some((_, first)) = run.first() else { continue };
            let cells = find_column(&mut columns, first.source, rows.len());
            for (row, score) in run {
                // A source that is asked twice can return a row twice.
                let cell = rows.binary_search(row).ok().and_then(|place| cells.get_mut(place));
                cell.map(|cell| cell.get_or_insert((score.score, score.signal)));
            }
        }
        for source in sources {
            let cells = find_column(&mut columns, source.name(), rows.len());
            for (cell, row) in cells.iter_mut().zip(&rows).filter(|(cell, _)| cell.is_none()) {
                *cell = source.score(*row).map(|score| (score.score, score.signal));
            }
        }
        Self { rows, columns }
    }

    /// Returns the rows, ascending.
    pub fn rows(&self) -> &[RowId] {
        &self.rows
    }

    /// Returns the weighted sum of each row's scores. It adds them in the order of [`Self::list_scores`].
    pub fn sum_scores(&self, weigh_source: impl Fn(&str) -> f32) -> Vec<f32> {
        let mut sums = vec![0.0; self.rows.len()];
        let weighted = self.columns.iter().map(|column| (column, weigh_source(column.source)));
        for (column, weight) in weighted.filter(|(_, weight)| *weight != 0.0) {
            for (sum, cell) in sums.iter_mut().zip(&column.scores) {
                *sum += weight * cell.map_or(0.0, |(score, _)| score);
            }
        }
        sums
    }

    /// Returns the scores of a row.
    pub fn list_scores(&self, row: RowId) -> impl Iterator<Item = SourceScore> {
        let place = self.rows.binary_search(&row).ok();
        self.columns.iter().filter_map(move |ScoreColumn { source, scores }| {
            let (score, signal) = (*scores.get(place?)?)?;
            Some(SourceScore { source, signal, score, explanation_item: None })
        })
    }
}

/// Returns the cells of a source's column, which it adds if it is missing.
fn find_column<'a>(
    columns: &'a mut Vec<ScoreColumn>,
    source: &'static str,
    row_count: usize,
) -> &'a mut [Option<(f32, Option<Signal>)>] {
    if columns.iter().all(|column| column.source != source) {
        columns.push(ScoreColumn { source, scores: vec![None; row_count] });
    }
    columns.iter_mut().find(|column| column.source == source).map_or(&mut [], |it| &mut it.scores)
}
