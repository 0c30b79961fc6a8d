//! The sources of the items that rise now, and of the new ones.

use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{
    CandidateSource, ItemFilter, ItemIndex, ItemLookup as _, SourceError, SourceScore,
};
use bailiwick_core::time::DAY_MS;

use crate::recommend::evidence::Evidence;
use crate::recommend::source_table;

/// The latest publications among which a request looks for items that the lists lack.
const LATEST_ITEMS_MAX: usize = 200;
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

    /// Returns the new items, best first. An article is read most in its first minutes, so it waits for no build.
    fn list_new_items(
        &self,
        filter: &ItemFilter<'_>,
    ) -> Option<impl Iterator<Item = (ItemIndex, f32)>> {
        let lists = self.evidence.lists?;
        let mut listed = self.evidence.list_new()?.peekable();
        let catalog = self.evidence.catalog;
        let date_of = |index: ItemIndex| catalog.metadata(index)?.published.map(|at| at.0);
        // An upload of the archive brings no news.
        let newest = listed.peek().and_then(|(index, _)| date_of(*index));
        let since = newest.unwrap_or(lists.built_ms() - DAY_MS);
        let latest = catalog
            .newest_items()
            .take(LATEST_ITEMS_MAX)
            .take_while(|index| date_of(*index) >= Some(since));
        let unlisted =
            latest.filter(|index| lists.index_to_number(*index).is_none() && filter.allows(*index));
        let unlisted: Vec<_> = unlisted.map(|index| (index, 1.0_f32)).collect();
        let all = unlisted.into_iter().chain(listed).enumerate();
        Some(all.map(|(place, (index, novelty))| {
            (index, novelty / (1.0 + place as f32 / HALVING_PLACE))
        }))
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
        filter: &ItemFilter<'_>,
    ) -> Result<Vec<(ItemIndex, SourceScore)>, SourceError> {
        let (ranked, signal): (Box<dyn Iterator<Item = (ItemIndex, f32)>>, _) = match self.name {
            source_table::RISING => (Box::new(self.evidence.list_rising()), Signal::Aggregate),
            _ => (Box::new(self.list_new_items(filter).into_iter().flatten()), Signal::Catalog),
        };
        let to_candidate = |(index, score): (ItemIndex, f32)| {
            let source = self.name;
            let score = self.share * score;
            (index, SourceScore { source, signal: Some(signal), score, explanation_item: None })
        };
        let allowed =
            ranked.take_while(|_| self.share > 0.0).filter(|(index, _)| filter.allows(*index));
        Ok(allowed.map(to_candidate).take(wanted).collect())
    }
}
