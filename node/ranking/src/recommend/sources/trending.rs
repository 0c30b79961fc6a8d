//! The sources of the items that rise now, and of the new ones.

use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{CandidateSource, RowFilter, RowId, SourceError, SourceScore};

use crate::recommend::evidence::Evidence;
use crate::recommend::source_table;

/// One list of the domain's trends.
pub(in crate::recommend) struct TrendSource<'a> {
    name: &'static str,
    evidence: &'a Evidence<'a>,
    /// The factor of all scores.
    share: f32,
}

impl<'a> TrendSource<'a> {
    pub(in crate::recommend) fn for_rising(evidence: &'a Evidence<'a>, share: f32) -> Self {
        Self { name: source_table::RISING, evidence, share }
    }

    pub(in crate::recommend) fn for_new(evidence: &'a Evidence<'a>) -> Self {
        Self { name: source_table::NEW, evidence, share: 1.0 }
    }
}

impl CandidateSource for TrendSource<'_> {
    fn name(&self) -> &'static str {
        self.name
    }

    /// Novelty needs the signal too, because the domain's events date the items.
    fn required_signals(&self) -> SignalSet {
        [Signal::Aggregate].into_iter().collect()
    }

    fn find_candidates(
        &self,
        wanted: usize,
        filter: &RowFilter<'_>,
    ) -> Result<Vec<(RowId, SourceScore)>, SourceError> {
        let Evidence { lists: Some(lists), trends: Some(trends), k_min, .. } = *self.evidence
        else {
            return Ok(Vec::new());
        };
        let has_rough = self.evidence.rough_counts().is_some();
        let users_min = if has_rough { self.evidence.floor.item_min.min(k_min) } else { k_min };
        // A sensitive item has no rough count.
        let is_released = |(item, _): &(u32, f32)| {
            trends.find(*item).is_some_and(|trend| trend.users >= k_min)
                || lists
                    .number_to_row(*item)
                    .is_some_and(|row| !self.evidence.catalog.is_sensitive(row))
        };
        let (ranked, signal): (Box<dyn Iterator<Item = (u32, f32)>>, _) = match self.name {
            source_table::RISING => {
                (Box::new(trends.list_rising(users_min).filter(is_released)), Signal::Aggregate)
            }
            _ => (Box::new(trends.list_new()), Signal::Catalog),
        };
        let to_candidate = |(item, score): (u32, f32)| {
            let row = lists.number_to_row(item).filter(|row| filter.allows(*row))?;
            let source = self.name;
            let score = self.share * score;
            Some((row, SourceScore { source, signal: Some(signal), score, explanation_item: None }))
        };
        Ok(ranked.take_while(|_| self.share > 0.0).filter_map(to_candidate).take(wanted).collect())
    }
}
