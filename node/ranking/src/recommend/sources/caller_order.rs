//! The order of a request's `candidates`, such as a search engine's ranking.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use bailiwick_core::policy::SignalSet;
use bailiwick_core::ranking::{CandidateSource, RowFilter, RowId, SourceScore};

use super::{CandidateResult, score_rows, to_source_score};
use crate::recommend::source_table;

/// The candidates, with scores that fall evenly from 1.
pub(in crate::recommend) struct CallerOrderSource {
    rows: Vec<RowId>,
    scores: HashMap<RowId, f32>,
}

impl CallerOrderSource {
    /// Of an item that comes twice, as by two of its SKUs, the first place counts.
    pub(in crate::recommend) fn new(named: Vec<RowId>) -> Self {
        let mut source = Self { rows: Vec::new(), scores: HashMap::new() };
        for (place, &row) in named.iter().enumerate() {
            if let Entry::Vacant(entry) = source.scores.entry(row) {
                entry.insert(1.0 - place as f32 / named.len() as f32);
                source.rows.push(row);
            }
        }
        source
    }
}

impl CandidateSource for CallerOrderSource {
    fn name(&self) -> &'static str {
        source_table::CANDIDATES
    }

    fn required_signals(&self) -> SignalSet {
        SignalSet::default()
    }

    fn searches_all_rows(&self) -> bool {
        true
    }

    fn find_candidates(&self, wanted: usize, filter: &RowFilter<'_>) -> CandidateResult {
        score_rows(self, filter.select(self.rows.iter().copied()).take(wanted))
    }

    fn score(&self, row: RowId) -> Option<SourceScore> {
        to_source_score(source_table::CANDIDATES, None, *self.scores.get(&row)?)
    }
}
