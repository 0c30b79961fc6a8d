//! The seeded sources, which score items by their relevance to seed items.
//!
//! There is one source for each pair of an occasion and a part of the blend, such as "texts similar to the session's".

mod lists;
mod memo;
mod search;
mod vectors;

use std::borrow::Cow;
use std::cell::OnceCell;
use std::rc::Rc;
use std::sync::OnceLock;

use bailiwick_ann::AnnError;
use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{
    BlendPart, CandidateSource, ItemFilter, ItemIndex, Occasion, ScoreCell, SourceError,
    SourceScore,
};
use bailiwick_learning::{AlternativeScores, TextScores, TextSums};

use self::lists::{ListScores, ListSums};
use self::memo::{MemoizedScores, ScoreMemo};
pub(super) use self::search::SearchBounds;
use self::vectors::{ModelQuery, ModelScores, VectorQuery, VectorScores};
use super::evidence::Evidence;
use super::seeds::SeedItems;
use super::source_table::SeededKind;

/// The cached work on a set of seeds, as far as it depends on no filter. Each part is computed when a source first needs it.
#[derive(Default)]
pub(super) struct SeedSums {
    lists: ListSums,
    texts: OnceLock<TextSums>,
    recent_texts: OnceLock<TextSums>,
    model: OnceLock<Option<ModelQuery>>,
    vectors: OnceLock<Option<VectorQuery>>,
    model_memo: ScoreMemo,
    vectors_memo: ScoreMemo,
}

impl SeedSums {
    pub(super) fn count_bytes(&self) -> usize {
        self.texts.get().map_or(0, TextSums::count_bytes)
            + self.recent_texts.get().map_or(0, TextSums::count_bytes)
            + self.lists.count_bytes()
            + self.model_memo.count_bytes()
            + self.vectors_memo.count_bytes()
            + self.model.get().and_then(Option::as_ref).map_or(0, ModelQuery::count_bytes)
            + self.vectors.get().and_then(Option::as_ref).map_or(0, VectorQuery::count_bytes)
    }
}

/// Returns the score with the source and the signal of `label`, or `None` unless it is positive.
fn attach_score(label: &SourceScore, score: f32) -> Option<SourceScore> {
    if score > 0.0 { Some(SourceScore { score, ..*label }) } else { None }
}

/// The scores of all items by one part, for one set of seeds.
trait ItemScores {
    /// Returns at most `wanted` items that pass the filter, best first.
    fn find_best(&self, wanted: usize, filter: &ItemFilter<'_>)
    -> Result<Vec<ItemIndex>, AnnError>;

    /// Returns the score of an item, from 0 to about 1.
    fn score(&self, index: ItemIndex) -> f32;

    /// Returns whether the part has what it needs to score an item.
    fn can_judge(&self, _index: ItemIndex) -> bool {
        true
    }

    /// Writes the scores of a batch of items into their cells.
    fn score_items(&self, label: &SourceScore, indices: &[ItemIndex], cells: &mut [ScoreCell]) {
        for (index, cell) in indices.iter().zip(cells) {
            cell.fill_with(|| attach_score(label, self.score(*index)));
        }
    }

    /// Returns the seed that contributes most to an item's score.
    fn explanation_item(&self, index: ItemIndex) -> Option<ItemIndex>;
}

impl ItemScores for TextScores<'_> {
    fn find_best(&self, _: usize, _: &ItemFilter<'_>) -> Result<Vec<ItemIndex>, AnnError> {
        Ok(self.top_items().iter().map(|(index, _)| *index).collect())
    }

    fn score(&self, index: ItemIndex) -> f32 {
        TextScores::score(self, index)
    }

    fn explanation_item(&self, index: ItemIndex) -> Option<ItemIndex> {
        TextScores::explanation_item(self, index)
    }
}

impl ItemScores for AlternativeScores<'_> {
    fn find_best(&self, _: usize, _: &ItemFilter<'_>) -> Result<Vec<ItemIndex>, AnnError> {
        Ok(self.top_items().iter().map(|(index, _)| *index).collect())
    }

    fn score(&self, index: ItemIndex) -> f32 {
        AlternativeScores::score(self, index)
    }

    fn explanation_item(&self, index: ItemIndex) -> Option<ItemIndex> {
        AlternativeScores::explanation_item(self, index)
    }
}

/// Scores that are computed once it is known which items may be shown.
type LazyScores<'a> = Rc<OnceCell<Option<Box<dyn ItemScores + 'a>>>>;

/// A source of the items that are relevant to the seeds, by one part of the blend.
pub(super) struct SeededSource<'a> {
    kind: &'static SeededKind,
    evidence: &'a Evidence<'a>,
    seeds: &'a SeedItems,
    bounds: SearchBounds<'a>,
    only_reorders: bool,
    /// Whether titles also match by parts of their words.
    has_word_parts: bool,
    scores: LazyScores<'a>,
    /// The text similarity, as a fallback for the items without an embedding.
    fallback: Option<LazyScores<'a>>,
    /// The lowest score of the first search.
    lowest_score: OnceCell<Option<f32>>,
}

impl<'a> SeededSource<'a> {
    pub(super) fn new(
        kind: &'static SeededKind,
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
            scores: Rc::default(),
            fallback: None,
            lowest_score: OnceCell::new(),
        }
    }

    pub(super) fn with_word_parts(self, has_word_parts: bool) -> Self {
        Self { has_word_parts, ..self }
    }

    /// Lets each source that compares embeddings fall back on the texts of the same seeds. Otherwise an item without an
    /// embedding would score as if it were irrelevant.
    pub(super) fn link_text_fallbacks(sources: &mut [Self]) {
        let text_scores: Vec<_> = sources
            .iter()
            .filter(|source| source.kind.part == BlendPart::RecentTexts)
            .map(|source| (source.kind.occasion, Rc::clone(&source.scores)))
            .collect();

        for source in sources {
            if matches!(source.kind.part, BlendPart::Model | BlendPart::Vectors) {
                source.fallback = text_scores
                    .iter()
                    .find(|(occasion, _)| *occasion == source.kind.occasion)
                    .map(|(_, scores)| Rc::clone(scores));
            }
        }
    }

    /// Returns the text scores, if the item has no embedding and so needs them.
    fn find_fallback(&self, index: ItemIndex) -> Option<&(dyn ItemScores + 'a)> {
        let text_scores = self.fallback.as_ref()?.get()?.as_deref()?;
        let scores = self.scores.get()?.as_ref()?;
        if scores.can_judge(index) { None } else { Some(text_scores) }
    }

    /// Scores an item by its texts. The best such item scores as much as the last one that the search has found.
    fn score_by_fallback(&self, index: ItemIndex) -> Option<SourceScore> {
        let share = self.find_fallback(index)?.score(index);
        let lowest_score = (*self.lowest_score.get()?)?;
        attach_score(&self.build_label(), share * lowest_score)
    }

    fn is_returning(&self, index: ItemIndex) -> bool {
        self.bounds.returning.is_some_and(|indices| indices.contains(index))
    }

    fn compute_scores(
        &self,
        wanted: usize,
        filter: &ItemFilter<'_>,
    ) -> Option<Box<dyn ItemScores + 'a>> {
        let Self { evidence, seeds, bounds, .. } = *self;
        let texts = evidence.catalog.texts();
        let is_allowed = |index| filter.allows(index);

        Some(match self.kind.part {
            BlendPart::Model => self.memoize_scores(
                Box::new(ModelScores::new(evidence, seeds, bounds)?),
                &seeds.sums.model_memo,
            ),
            BlendPart::Vectors => self.memoize_scores(
                Box::new(VectorScores::new(evidence.catalog, seeds, bounds)?),
                &seeds.sums.vectors_memo,
            ),
            BlendPart::Texts => {
                let sums =
                    seeds.sums.texts.get_or_init(|| texts.sum_history(seeds.weighted_items()));
                Box::new(texts.score_sums(Cow::Borrowed(sums), wanted, is_allowed))
            }
            BlendPart::RecentTexts if self.has_word_parts => {
                Box::new(texts.score_alternatives(seeds.weighted_items(), wanted, is_allowed))
            }
            BlendPart::RecentTexts => {
                let latest = seeds.latest_items(8, |place| (-place / 2.0).exp());
                let sums = seeds.sums.recent_texts.get_or_init(|| texts.sum_history(latest));
                Box::new(texts.score_sums(Cow::Borrowed(sums), wanted, is_allowed))
            }
            part => Box::new(ListScores::new(part, evidence, seeds, filter)?),
        })
    }

    /// Caches the scores of a profile. Other seeds last for only one request, so a cache would not pay.
    fn memoize_scores(
        &self,
        inner: Box<dyn ItemScores + 'a>,
        memo: &'a ScoreMemo,
    ) -> Box<dyn ItemScores + 'a> {
        if self.seeds.occasion == Occasion::Profile {
            Box::new(MemoizedScores { inner, memo })
        } else {
            inner
        }
    }

    fn build_label(&self) -> SourceScore {
        SourceScore {
            source: self.kind.name,
            signal: Some(self.seeds.signal),
            score: 0.0,
            explanation_item: None,
        }
    }
}

impl CandidateSource for SeededSource<'_> {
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
        filter: &ItemFilter<'_>,
    ) -> Result<Vec<(ItemIndex, SourceScore)>, SourceError> {
        let is_allowed = |index| !self.is_returning(index) && filter.allows(index);
        let narrowed = self.bounds.returning.map(|_| ItemFilter::new(&is_allowed));
        let filter = narrowed.as_ref().unwrap_or(filter);

        // The scores are computed once, so that a second search for an origin quota keeps the scale of the first.
        let Some(scores) = self.scores.get_or_init(|| self.compute_scores(wanted, filter)) else {
            return Ok(Vec::new());
        };
        let indices = scores.find_best(wanted, filter).map_err(|error| SourceError {
            source_name: self.kind.name,
            reason: error.to_string(),
        })?;

        let mut found = Vec::with_capacity(indices.len());
        for index in indices {
            if let Some(score) = self.score(index) {
                found.push((index, score));
            }
        }

        self.lowest_score
            .get_or_init(|| found.iter().map(|(_, score)| score.score).reduce(f32::min));
        Ok(found)
    }

    fn score(&self, index: ItemIndex) -> Option<SourceScore> {
        if self.is_returning(index) {
            return None;
        }

        let score = self.scores.get()?.as_ref()?.score(index);
        attach_score(&self.build_label(), score).or_else(|| self.score_by_fallback(index))
    }

    fn score_items(&self, indices: &[ItemIndex], cells: &mut [ScoreCell]) {
        let Some(Some(scores)) = self.scores.get() else { return };

        if self.bounds.returning.is_some() {
            for (index, cell) in indices.iter().zip(cells) {
                cell.fill_with(|| self.score(*index));
            }
            return;
        }

        scores.score_items(&self.build_label(), indices, cells);
        if self.fallback.is_some() {
            for (index, cell) in indices.iter().zip(cells) {
                cell.fill_with(|| self.score_by_fallback(*index));
            }
        }
    }

    /// Embeddings and texts are expensive to compare. An item that their search has not found seldom beats one that it has,
    /// so the lowest score that was found serves as the bound.
    fn score_bound(&self) -> Option<f32> {
        use BlendPart::*;
        let is_expensive = matches!(self.kind.part, Model | Vectors | Texts | RecentTexts);
        if is_expensive { *self.lowest_score.get()? } else { None }
    }

    fn explanation_item(&self, index: ItemIndex) -> Option<ItemIndex> {
        self.find_fallback(index).or(self.scores.get()?.as_deref())?.explanation_item(index)
    }
}
