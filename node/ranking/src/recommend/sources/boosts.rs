//! The items that the operator boosts in a named row.

use bailiwick_core::policy::SignalSet;
use bailiwick_core::ranking::{
    CandidateFilter as _, CandidateSource, ItemFilter, ItemIndex, ItemLookup as _, SourceScore,
};
use bailiwick_proto::validate::RowBoost;

use super::{CandidateResult, newest_passing, score_items, to_source_score};
use crate::catalog::CatalogView;
use crate::recommend::source_table;

/// The boosts that hold for one request. An item scores its share of all their weight.
pub(in crate::recommend) struct BoostSource<'a> {
    pub(in crate::recommend) catalog: &'a CatalogView<'a>,
    pub(in crate::recommend) boosts: &'a [&'a RowBoost],
}

impl BoostSource<'_> {
    pub(in crate::recommend) fn sum_weights(boosts: &[&RowBoost]) -> f32 {
        boosts.iter().map(|boost| boost.weight).sum()
    }
}

impl CandidateSource for BoostSource<'_> {
    fn name(&self) -> &'static str {
        source_table::BOOST
    }

    fn required_signals(&self) -> SignalSet {
        SignalSet::default()
    }

    fn find_candidates(&self, wanted: usize, filter: &ItemFilter<'_>) -> CandidateResult {
        let mut indices = Vec::new();
        for boost in self.boosts {
            match &boost.item {
                Some(item) => {
                    indices.extend(filter.select(self.catalog.find_index(item).into_iter()))
                }
                None => {
                    let boosted = self.catalog.find_passing(boost.filter.clone());
                    indices.extend(
                        filter.select(newest_passing(self.catalog, Some(&boosted))).take(wanted),
                    );
                }
            }
        }
        indices.sort_unstable();
        indices.dedup();
        let mut found = score_items(self, indices.into_iter())?;
        found.sort_by(|a, b| b.1.score.total_cmp(&a.1.score));
        found.truncate(wanted);
        Ok(found)
    }

    fn score(&self, index: ItemIndex) -> Option<SourceScore> {
        let item = self.catalog.metadata(index)?;
        let own = self.boosts.iter().filter(|boost| {
            boost.item.as_ref().is_none_or(|id| self.catalog.find_index(id) == Some(index))
                && boost.filter.is_allowed(index, item)
        });
        let weight: f32 = own.map(|boost| boost.weight).sum();
        to_source_score(source_table::BOOST, None, weight / Self::sum_weights(self.boosts))
    }
}
