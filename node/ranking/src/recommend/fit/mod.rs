//! The sources that fit items to seeds. Each pair of an occasion and a part of the blend is one source.

mod lists;
mod search;
mod vectors;

use std::borrow::Cow;
use std::cell::OnceCell;
use std::sync::OnceLock;

use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{
    BlendPart, CandidateSource, RowFilter, RowId, SourceError, SourceScore,
};
use bailiwick_learning::{AlternativeScores, TextScores, TextSums};

use self::lists::{ListScores, ListSums};
pub(super) use self::search::SearchBounds;
use self::vectors::{ModelQuery, ModelScores, VectorQuery, VectorScores};
use super::evidence::Evidence;
use super::seeds::SeedItems;
use super::source_table::FitKind;

/// The work on a set of seeds that no filter changes. Each part is computed when a source first needs it.
#[derive(Default)]
pub(super) struct SeedSums {
    lists: ListSums,
    texts: OnceLock<TextSums>,
    recent_texts: OnceLock<TextSums>,
    model: OnceLock<Option<ModelQuery>>,
    vectors: OnceLock<Option<VectorQuery>>,
}

impl SeedSums {
    pub(super) fn count_bytes(&self) -> usize {
        let texts = [&self.texts, &self.recent_texts].into_iter().filter_map(OnceLock::get);
        texts.map(TextSums::count_bytes).sum::<usize>()
            + self.lists.count_bytes()
            + self.model.get().and_then(Option::as_ref).map_or(0, ModelQuery::count_bytes)
            + self.vectors.get().and_then(Option::as_ref).map_or(0, VectorQuery::count_bytes)
    }
}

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

impl RowScores for AlternativeScores<'_> {
    fn find_best(&self, _: usize, _: &RowFilter<'_>) -> Result<Vec<RowId>, String> {
        Ok(self.top_items().iter().map(|(row, _)| *row).collect())
    }

    fn score(&self, row: RowId) -> f32 {
        AlternativeScores::score(self, row)
    }

    fn explanation_item(&self, row: RowId) -> Option<RowId> {
        AlternativeScores::explanation_item(self, row)
    }
}

/// A source of the items that fit the seeds by one part.
pub(super) struct FitSource<'a> {
    kind: &'static FitKind,
    evidence: &'a Evidence<'a>,
    seeds: &'a SeedItems,
    bounds: SearchBounds<'a>,
    only_reorders: bool,
    /// Whether titles also match by parts of their words.
    has_word_parts: bool,
    /// The scores. They are computed once it is known which rows may be shown.
    scores: OnceCell<Option<Box<dyn RowScores + 'a>>>,
}

impl<'a> FitSource<'a> {
    pub(super) fn new(
        kind: &'static FitKind,
        evidence: &'a Evidence<'a>,
        seeds: &'a SeedItems,
        bounds: SearchBounds<'a>,
        only_reorders: bool,
    ) -> Self {
        Self {
            kind,
            evidence,
            seeds,
            bounds,
            only_reorders,
            has_word_parts: false,
            scores: OnceCell::new(),
        }
    }

    pub(super) fn with_word_parts(self, has_word_parts: bool) -> Self {
        Self { has_word_parts, ..self }
    }

    fn compute_scores(
        &self,
        wanted: usize,
        filter: &RowFilter<'_>,
    ) -> Option<Box<dyn RowScores + 'a>> {
        let Self { evidence, seeds, bounds, .. } = *self;
        let texts = evidence.catalog.texts();
        let shown = |row| filter.allows(row);
        Some(match self.kind.part {
            BlendPart::Model => Box::new(ModelScores::new(evidence, seeds, bounds)?),
            BlendPart::Vectors => Box::new(VectorScores::new(evidence.catalog, seeds, bounds)?),
            BlendPart::Texts => {
                let sums =
                    seeds.sums.texts.get_or_init(|| texts.sum_history(seeds.weighted_rows()));
                Box::new(texts.score_sums(Cow::Borrowed(sums), wanted, shown))
            }
            BlendPart::RecentTexts if self.has_word_parts => {
                Box::new(texts.score_alternatives(seeds.weighted_rows(), wanted, shown))
            }
            BlendPart::RecentTexts => {
                let latest = seeds.latest_rows(8, |place| (-place / 2.0).exp());
                let sums = seeds.sums.recent_texts.get_or_init(|| texts.sum_history(latest));
                Box::new(texts.score_sums(Cow::Borrowed(sums), wanted, shown))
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
