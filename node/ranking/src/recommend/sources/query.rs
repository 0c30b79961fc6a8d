//! The items that the words of `context.query` name.

use std::cell::OnceCell;

use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{CandidateSource, RowFilter, RowId, SourceScore};
use bailiwick_learning::{QueryScores, TextIndex};

use super::{CandidateResult, score_rows, signal_set, to_source_score};
use crate::catalog::PassingRows;
use crate::recommend::source_table;

/// The search for one query.
pub(in crate::recommend) struct QuerySource<'a> {
    texts: &'a TextIndex,
    words: &'a str,
    passing: Option<&'a PassingRows>,
    scores: OnceCell<QueryScores<'a>>,
}

impl<'a> QuerySource<'a> {
    pub(in crate::recommend) fn new(
        texts: &'a TextIndex,
        words: &'a str,
        passing: Option<&'a PassingRows>,
    ) -> Self {
        Self { texts, words, passing, scores: OnceCell::new() }
    }
}

impl CandidateSource for QuerySource<'_> {
    fn name(&self) -> &'static str {
        source_table::QUERY
    }

    fn required_signals(&self) -> SignalSet {
        signal_set(&[Signal::Context])
    }

    fn find_candidates(&self, wanted: usize, filter: &RowFilter<'_>) -> CandidateResult {
        let shown = |row| filter.allows(row);
        let may_pass = |row| self.passing.is_none_or(|rows| rows.contains(row));
        let scores = self.texts.score_query(self.words);
        let rows = scores.find_best(wanted, may_pass, shown);
        // A second search, for items from one place, keeps the scale of the first.
        if let Some(&best) = rows.first() {
            self.scores.get_or_init(|| scores.scaled_to(best));
        }
        score_rows(self, rows.into_iter())
    }

    fn score(&self, row: RowId) -> Option<SourceScore> {
        to_source_score(source_table::QUERY, Some(Signal::Context), self.scores.get()?.score(row))
    }
}
