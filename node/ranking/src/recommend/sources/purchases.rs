//! The sources that rest on purchases: the user's own, and the shop's recent ones.

use std::collections::BTreeMap;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{CandidateSource, ItemFilter, ItemIndex, SourceScore};
use bailiwick_learning::fade_purchase;

use super::{CandidateResult, score_items, signal_set, to_source_score};
use crate::recommend::evidence::Evidence;
use crate::recommend::{PastInteraction, source_table};

/// A purchase of today counts a third more. That extra halves in three weeks.
const RECENT_EXTRA: f32 = 0.33;
const RECENT_HALF_LIFE_DAYS: f32 = 21.0;
/// A purchase counts `(RATE_OFFSET + rate)^RATE_EXPONENT`, by the rate at which others repeat it.
const RATE_OFFSET: f32 = 0.05;
const RATE_EXPONENT: f32 = 0.3;

/// The items that a user has bought.
#[derive(Default)]
pub(in crate::recommend) struct OwnPurchases {
    weights: BTreeMap<ItemIndex, f32>,
    largest: f32,
}

impl OwnPurchases {
    pub(in crate::recommend) fn from_history(
        history: &[PastInteraction],
        evidence: &Evidence<'_>,
        now: UnixMillis,
        can_use: &dyn Fn(ItemIndex) -> bool,
    ) -> Self {
        let mut purchases = Self::default();
        for own in history.iter().filter(|own| !own.purchase_times.is_empty()) {
            let Some(index) =
                evidence.catalog.find_index(&own.item).filter(|index| can_use(*index))
            else {
                continue;
            };
            let each = (RATE_OFFSET + evidence.repeat_rate(index)).powf(RATE_EXPONENT);
            let weight = purchases.weights.entry(index).or_default();
            for at in &own.purchase_times {
                *weight +=
                    each * (1.0 + RECENT_EXTRA * fade_purchase(*at, now, RECENT_HALF_LIFE_DAYS));
            }
            purchases.largest = purchases.largest.max(*weight);
        }
        purchases
    }

    pub(in crate::recommend) fn is_empty(&self) -> bool {
        self.weights.is_empty()
    }

    /// Returns the score of an item. The best one has 1.
    pub(super) fn score(&self, index: ItemIndex) -> f32 {
        self.weights.get(&index).map_or(0.0, |own| own / self.largest)
    }
}

/// The user's own purchases.
pub(in crate::recommend) struct RepeatSource<'a> {
    pub(in crate::recommend) purchases: &'a OwnPurchases,
    /// Whether it only scores what other sources bring. A purchase has nothing to do with the item in view.
    pub(in crate::recommend) only_scores: bool,
}

impl CandidateSource for RepeatSource<'_> {
    fn name(&self) -> &'static str {
        source_table::REPEATS
    }

    fn required_signals(&self) -> SignalSet {
        signal_set(&[Signal::Behavior, Signal::Aggregate])
    }

    fn find_candidates(&self, _: usize, filter: &ItemFilter<'_>) -> CandidateResult {
        if self.only_scores {
            return Ok(Vec::new());
        }
        let indices = self.purchases.weights.keys().copied().filter(|index| filter.allows(*index));
        let mut found = score_items(self, indices)?;
        found.sort_by(|a, b| b.1.score.total_cmp(&a.1.score));
        Ok(found)
    }

    fn score(&self, index: ItemIndex) -> Option<SourceScore> {
        to_source_score(self.name(), Some(Signal::Behavior), self.purchases.score(index))
    }
}

/// The best sellers of the last weeks.
pub(in crate::recommend) struct SalesSource<'a>(pub(in crate::recommend) &'a Evidence<'a>);

impl CandidateSource for SalesSource<'_> {
    fn name(&self) -> &'static str {
        source_table::SALES
    }

    fn required_signals(&self) -> SignalSet {
        signal_set(&[Signal::Aggregate])
    }

    fn find_candidates(&self, wanted: usize, filter: &ItemFilter<'_>) -> CandidateResult {
        let items = self.0.sales().into_iter().flat_map(|sales| sales.best_sellers());
        let indices = items.filter_map(|item| self.0.lists?.number_to_index(*item));
        score_items(self, filter.select(indices).take(wanted))
    }

    fn score(&self, index: ItemIndex) -> Option<SourceScore> {
        let share = self.0.sales()?.share_of(self.0.lists?.index_to_number(index)?);
        to_source_score(source_table::SALES, Some(Signal::Aggregate), share)
    }
}
