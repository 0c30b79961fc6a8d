//! The order of a request's `candidates`, such as a search engine's ranking.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use bailiwick_core::policy::SignalSet;
use bailiwick_core::ranking::{CandidateSource, ItemFilter, ItemIndex, SourceScore};

use super::{CandidateResult, score_items, to_source_score};
use crate::recommend::source_table;

/// The candidates, with scores that fall evenly from 1.
pub(in crate::recommend) struct CallerOrderSource {
    indices: Vec<ItemIndex>,
    scores: HashMap<ItemIndex, f32>,
}

impl CallerOrderSource {
    /// Of an item that comes twice, as by two of its SKUs, the first place counts.
    pub(in crate::recommend) fn new(named: Vec<ItemIndex>) -> Self {
        let mut source = Self { indices: Vec::new(), scores: HashMap::new() };
        for (place, &index) in named.iter().enumerate() {
            if let Entry::Vacant(entry) = source.scores.entry(index) {
                entry.insert(1.0 - place as f32 / named.len() as f32);
                source.indices.push(index);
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

    fn searches_all_items(&self) -> bool {
        true
    }

    fn find_candidates(&self, wanted: usize, filter: &ItemFilter<'_>) -> CandidateResult {
        score_items(self, filter.select(self.indices.iter().copied()).take(wanted))
    }

    fn score(&self, index: ItemIndex) -> Option<SourceScore> {
        to_source_score(source_table::CANDIDATES, None, *self.scores.get(&index)?)
    }
}
