//! The sources of the items that rise now, and of the new ones.

use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{
    CandidateSource, ItemLookup as _, RowFilter, RowId, SourceError, SourceScore,
};
use bailiwick_core::time::DAY_MS;

use crate::recommend::evidence::Evidence;
use crate::recommend::source_table;

/// The latest publications among which a request looks for items that the lists lack.
const LATEST_ROWS_MAX: usize = 200;
/// The place at which a new item counts half of its novelty. So a large upload floods no slate.
const HALVING_PLACE: f32 = 10.0;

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

    /// Returns the new rows, best first. An article is read most in its first minutes, so it waits for no build.
    fn list_new_rows(&self, filter: &RowFilter<'_>) -> Option<impl Iterator<Item = (RowId, f32)>> {
        let lists = self.evidence.lists?;
        let mut listed = self.evidence.list_new()?.peekable();
        let catalog = self.evidence.catalog;
        let date_of = |row: RowId| catalog.metadata(row)?.published.map(|at| at.0);
        // An upload of the archive brings no news.
        let newest = listed.peek().and_then(|(row, _)| date_of(*row));
        let since = newest.unwrap_or(lists.built_ms() - DAY_MS);
        let latest = catalog
            .newest_rows()
            .take(LATEST_ROWS_MAX)
            .take_while(|row| date_of(*row) >= Some(since));
        let unlisted =
            latest.filter(|row| lists.row_to_number(*row).is_none() && filter.allows(*row));
        let unlisted: Vec<_> = unlisted.map(|row| (row, 1.0_f32)).collect();
        let all = unlisted.into_iter().chain(listed).enumerate();
        Some(
            all.map(|(place, (row, novelty))| {
                (row, novelty / (1.0 + place as f32 / HALVING_PLACE))
            }),
        )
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
        let (ranked, signal): (Box<dyn Iterator<Item = (RowId, f32)>>, _) = match self.name {
            source_table::RISING => (Box::new(self.evidence.list_rising()), Signal::Aggregate),
            _ => (Box::new(self.list_new_rows(filter).into_iter().flatten()), Signal::Catalog),
        };
        let to_candidate = |(row, score): (RowId, f32)| {
            let source = self.name;
            let score = self.share * score;
            (row, SourceScore { source, signal: Some(signal), score, explanation_item: None })
        };
        let allowed =
            ranked.take_while(|_| self.share > 0.0).filter(|(row, _)| filter.allows(*row));
        Ok(allowed.map(to_candidate).take(wanted).collect())
    }
}
