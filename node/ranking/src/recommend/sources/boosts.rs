//! The items that the operator boosts in a named row.

use bailiwick_core::policy::SignalSet;
use bailiwick_core::ranking::{
    CandidateFilter as _, CandidateSource, ItemLookup as _, RowFilter, RowId, SourceScore,
};
use bailiwick_proto::validate::RowBoost;

use super::{CandidateResult, newest_passing, score_rows, to_source_score};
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

    fn find_candidates(&self, wanted: usize, filter: &RowFilter<'_>) -> CandidateResult {
        let mut rows = Vec::new();
        for boost in self.boosts {
            match &boost.item {
                Some(item) => rows.extend(filter.select(self.catalog.find_row(item).into_iter())),
                None => {
                    let boosted = self.catalog.find_passing(boost.filter.clone());
                    rows.extend(
                        filter.select(newest_passing(self.catalog, Some(&boosted))).take(wanted),
                    );
                }
            }
        }
        rows.sort_unstable();
        rows.dedup();
        let mut found = score_rows(self, rows.into_iter())?;
        found.sort_by(|a, b| b.1.score.total_cmp(&a.1.score));
        found.truncate(wanted);
        Ok(found)
    }

    fn score(&self, row: RowId) -> Option<SourceScore> {
        let item = self.catalog.metadata(row)?;
        let own = self.boosts.iter().filter(|boost| {
            boost.item.as_ref().is_none_or(|id| self.catalog.find_row(id) == Some(row))
                && boost.filter.is_allowed(row, item)
        });
        let weight: f32 = own.map(|boost| boost.weight).sum();
        to_source_score(source_table::BOOST, None, weight / Self::sum_weights(self.boosts))
    }
}
