//! The items that the words of `context.query` name.

use std::cell::OnceCell;

use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{CandidateSource, ItemFilter, ItemIndex, SourceScore};
use bailiwick_learning::{QueryScores, TextIndex};

use super::{CandidateResult, score_items, signal_set, to_source_score};
use crate::catalog::PassingItems;
use crate::recommend::source_table;

/// The search for one query.
pub(in crate::recommend) struct QuerySource<'a> {
    texts: &'a TextIndex,
    words: &'a str,
    passing: Option<&'a PassingItems>,
    scores: OnceCell<QueryScores<'a>>,
}

impl<'a> QuerySource<'a> {
    pub(in crate::recommend) fn new(
        texts: &'a TextIndex,
        words: &'a str,
        passing: Option<&'a PassingItems>,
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

    fn find_candidates(&self, wanted: usize, filter: &ItemFilter<'_>) -> CandidateResult {
        let shown = |index| filter.allows(index);
        let may_pass = |index| self.passing.is_none_or(|indices| indices.contains(index));
        let scores = self.texts.score_query(self.words);
        let indices = scores.find_best(wanted, may_pass, shown);
        // A second search, for items from one place, keeps the scale of the first.
        if let Some(&best) = indices.first() {
            self.scores.get_or_init(|| scores.scaled_to(best));
        }
        score_items(self, indices.into_iter())
    }

    fn score(&self, index: ItemIndex) -> Option<SourceScore> {
        to_source_score(source_table::QUERY, Some(Signal::Context), self.scores.get()?.score(index))
    }
}
