//! The session's own items, for a request with `hide: []`. Shoppers go back to compare, and readers seldom do.

use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{CandidateSource, ItemFilter, ItemIndex, SourceScore};

use super::{CandidateResult, signal_set, to_source_score};
use crate::recommend::evidence::Evidence;
use crate::recommend::seeds::SeedItems;
use crate::recommend::source_table;

/// The rate of returns in a domain that has too few users to tell it.
const RATE_PRIOR: f32 = 0.1;
/// The least rate that counts, so that the items stay in a long list.
const RATE_MIN: f32 = 0.005;
/// The weight for each share of returns. The best new item scores about 1, and gets a tenth of the clicks.
const WEIGHT_PER_RATE: f32 = 10.0;
/// The words of a search must still outweigh it.
const WEIGHT_MAX: f32 = 2.0;
/// An item this many places back scores `1 / e`.
const FADING_PLACES: f32 = 4.0;

/// The items of the session, the latest first.
pub(in crate::recommend) struct ReturnSource<'a>(pub(in crate::recommend) &'a SeedItems);

impl ReturnSource<'_> {
    /// Returns the source's weight, by how often the domain's users return to an item.
    pub(in crate::recommend) fn find_weight(evidence: &Evidence<'_>) -> f32 {
        let rate = evidence.return_rate().unwrap_or(RATE_PRIOR);
        (WEIGHT_PER_RATE * rate.max(RATE_MIN)).min(WEIGHT_MAX)
    }
}

impl CandidateSource for ReturnSource<'_> {
    fn name(&self) -> &'static str {
        source_table::SEEN_BEFORE
    }

    fn required_signals(&self) -> SignalSet {
        signal_set(&[Signal::Session, Signal::Aggregate])
    }

    fn find_candidates(&self, wanted: usize, filter: &ItemFilter<'_>) -> CandidateResult {
        let indices = filter.select(self.0.items.iter().map(|seed| seed.index));
        super::score_items(self, indices.take(wanted))
    }

    fn score(&self, index: ItemIndex) -> Option<SourceScore> {
        let seed = self.0.items.iter().find(|seed| seed.index == index)?;
        let score = (-f32::from(seed.place) / FADING_PLACES).exp();
        to_source_score(self.name(), Some(Signal::Session), score)
    }
}
