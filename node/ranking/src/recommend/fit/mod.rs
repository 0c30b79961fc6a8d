//! The sources that fit items to seeds. Each pair of an occasion and a part of the blend is one source.

mod lists;
mod vectors;

use std::cell::OnceCell;

use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{
    BlendPart, CandidateSource, RowFilter, RowId, SourceError, SourceScore,
};
use bailiwick_learning::TextScores;

use self::lists::ListScores;
use self::vectors::{ModelScores, VectorScores};
use super::evidence::Evidence;
use super::seeds::SeedItems;
use super::source_table::FitKind;
use crate::catalog::PassingRows;

/// The scores of all rows by one part, for one set of seeds.
trait RowScores {
    /// Returns at most `wanted` rows that pass the filter, best first.
    fn find_best(&self, wanted: usize, filter: &RowFilter<'_>) -> Result<Vec<RowId>, String>;

    /// Returns the score of a row, from 0 to about 1.
    fn score(&self, row: RowId) -> f32;

    /// Returns the seed that speaks most for a row.
    fn explanation_item(&self, row: RowId) -> Option<RowId>;
}

impl RowScores for TextScores<'_> {
    fn find_best(&self, _: usize, _: &RowFilter<'_>) -> Result<Vec<RowId>, String> {
        Ok(self.top_items().iter().map(|(row, _)| *row).collect())
    }

    fn score(&self, row: RowId) -> f32 {
        TextScores::score(self, row)
    }

    fn explanation_item(&self, row: RowId) -> Option<RowId> {
        TextScores::explanation_item(self, row)
    }
}

/// A source of the items that fit the seeds by one part.
pub(super) struct FitSource<'a> {
    kind: &'static FitKind,
    evidence: &'a Evidence<'a>,
    seeds: &'a SeedItems,
    passing: Option<&'a PassingRows>,
    only_reorders: bool,
    /// The scores. They are computed once it is known which rows may be shown.
    scores: OnceCell<Option<Box<dyn RowScores + 'a>>>,
}

impl<'a> FitSource<'a> {
    pub(super) fn new(
        kind: &'static FitKind,
        evidence: &'a Evidence<'a>,
        seeds: &'a SeedItems,
        passing: Option<&'a PassingRows>,
        only_reorders: bool,
    ) -> Self {
        Self { kind, evidence, seeds, passing, only_reorders, scores: OnceCell::new() }
    }

    fn compute_scores(
        &self,
        wanted: usize,
        filter: &RowFilter<'_>,
    ) -> Option<Box<dyn RowScores + 'a>> {
        let Self { evidence, seeds, passing, .. } = *self;
        let (texts, shown) = (evidence.catalog.texts(), |row| filter.allows(row));
        Some(match self.kind.part {
            BlendPart::Model => Box::new(ModelScores::new(evidence, seeds, passing)?),
            BlendPart::Vectors => Box::new(VectorScores::new(evidence.catalog, seeds, passing)?),
            BlendPart::Texts => Box::new(texts.score_history(seeds.weighted_rows(), wanted, shown)),
            BlendPart::RecentTexts => {
                let latest = seeds.latest_rows(8, |place| (-place / 2.0).exp());
                Box::new(texts.score_history(latest, wanted, shown))
            }
            part => Box::new(ListScores::new(part, evidence, seeds, filter)?),
        })
    }

    fn source_score(&self, score: f32) -> SourceScore {
        SourceScore {
            source: self.kind.name,
            signal: Some(self.seeds.signal),
            score,
            explanation_item: None,
        }
    }
}

impl CandidateSource for FitSource<'_> {
    fn name(&self) -> &'static str {
        self.kind.name
    }

    fn required_signals(&self) -> SignalSet {
        [self.seeds.signal, Signal::Aggregate].into_iter().collect()
    }

    fn only_reorders(&self) -> bool {
        self.only_reorders
    }

    fn find_candidates(
        &self,
        wanted: usize,
        filter: &RowFilter<'_>,
    ) -> Result<Vec<(RowId, SourceScore)>, SourceError> {
        // A second search, for items from one place, keeps the scale of the first.
        let Some(scores) = self.scores.get_or_init(|| self.compute_scores(wanted, filter)) else {
            return Ok(Vec::new());
        };
        let rows = scores.find_best(wanted, filter);
        let rows = rows.map_err(|reason| SourceError { source_name: self.kind.name, reason })?;
        Ok(rows.into_iter().filter_map(|row| Some((row, self.score(row)?))).collect())
    }

    fn score(&self, row: RowId) -> Option<SourceScore> {
        let score = self.scores.get()?.as_ref()?.score(row);
        (score > 0.0).then(|| self.source_score(score))
    }

    fn explanation_item(&self, row: RowId) -> Option<RowId> {
        self.scores.get()?.as_ref()?.explanation_item(row)
    }
}
