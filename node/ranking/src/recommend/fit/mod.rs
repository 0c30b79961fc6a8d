//! The sources that fit items to seeds. Each pair of an occasion and a part of the blend is one source.

mod lists;
mod vectors;

use std::cell::OnceCell;

use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{
    BlendPart, CandidateSource, Occasion, RowFilter, RowId, SourceError, SourceScore,
};
use bailiwick_learning::TextScores;

use self::lists::ListScores;
use self::vectors::{ModelScores, VectorScores};
use super::evidence::Evidence;
use super::seeds::SeedItems;
use crate::catalog::PassingRows;

/// The name and the description of one source. Users see the description.
pub(super) struct FitKind {
    pub(super) occasion: Occasion,
    pub(super) part: BlendPart,
    pub(super) name: &'static str,
    pub(super) description: &'static str,
}

macro_rules! fit_kinds {
    ($($occasion:ident $part:ident $name:literal $description:literal,)+) => {
        /// All sources that fit items to seeds.
        pub(super) const FIT_KINDS: &[FitKind] = &[$(FitKind {
            occasion: Occasion::$occasion,
            part: BlendPart::$part,
            name: $name,
            description: $description,
        }),+];
    };
}

fit_kinds! {
    Profile Model "profile" "similarity to your history",
    Profile Vectors "profile_vectors" "similarity of content to your history",
    Profile Together "taken_together" "what people here took along",
    Profile Texts "similar_texts" "what items share with your history",
    Profile RecentTexts "profile_texts" "what items share with your last ones",
    Profile Next "profile_next" "what people here took after your last items",
    Profile Adjacent "profile_adjacent" "what people here took right after your last item",
    Profile Orders "profile_orders" "what people here bought with your last items",
    Session Model "session" "similarity to this session",
    Session Vectors "session_vectors" "similarity of content to this session",
    Session RecentTexts "session_texts" "what items share with this session",
    Session Next "session_next" "what people here took after this session's items",
    Session Adjacent "session_adjacent" "what people here took right after this session's last item",
    Session Orders "session_orders" "what people here bought with this session's items",
    InView Model "in_view" "similarity to the item in view",
    InView Vectors "in_view_vectors" "similarity of content to the item in view",
    InView RecentTexts "in_view_texts" "what items share with the item in view",
    InView Next "in_view_next" "what people here took after the item in view",
    InView Adjacent "in_view_adjacent" "what people here took right after the item in view",
    InView Orders "in_view_orders" "what people here bought with the item in view",
}

impl FitKind {
    pub(super) fn from_name(name: &str) -> Option<&'static Self> {
        FIT_KINDS.iter().find(|kind| kind.name == name)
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

/// A source of the items that fit the seeds by one part.
pub(super) struct FitSource<'a> {
    kind: &'static FitKind,
    evidence: &'a Evidence<'a>,
    seeds: &'a SeedItems,
    passing: Option<&'a PassingRows>,
    only_orders: bool,
    /// The scores. They are computed once it is known which rows may be shown.
    scores: OnceCell<Option<Box<dyn RowScores + 'a>>>,
}

impl<'a> FitSource<'a> {
    pub(super) fn new(
        kind: &'static FitKind,
        evidence: &'a Evidence<'a>,
        seeds: &'a SeedItems,
        passing: Option<&'a PassingRows>,
        only_orders: bool,
    ) -> Self {
        Self { kind, evidence, seeds, passing, only_orders, scores: OnceCell::new() }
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

    fn only_orders(&self) -> bool {
        self.only_orders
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
