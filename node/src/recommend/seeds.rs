//! Seed items, whose similar items become candidates. They come from a user's history, the session or the
//! current view.

use std::sync::Arc;

use bailiwick_ann::{Bitmap, Filter, LiveIndex};
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::learning::SimilarityScorer;
use bailiwick_core::policy::{Signal, SignalSet};
use bailiwick_core::ranking::{
    CandidateSource, ItemLookup as _, RowFilter, RowId, SourceError, SourceScore,
};

use super::history::{UserHistory, decayed_rows};
use crate::catalog::CatalogView;
use crate::models::ServedModel;

/// The most seed items that may explain a candidate.
const EXPLANATION_ITEMS_MAX: usize = 50;

/// Seed rows with their weights. The most important ones come first, if that is known.
#[derive(Clone)]
pub(super) struct SeedItems {
    /// The source's name, and its name for items that the model does not know.
    source_names: [&'static str; 2],
    pub(super) signal: Signal,
    pub(super) rows: Vec<(RowId, f32)>,
}

impl SeedItems {
    pub(super) const PROFILE: [&'static str; 2] = ["profile", "profile_new"];
    pub(super) const SESSION: [&'static str; 2] = ["session", "session_new"];
    pub(super) const IN_VIEW: [&'static str; 2] = ["in_view", "in_view_new"];

    /// Creates seeds from explicit opinions and behavior.
    pub(super) fn from_profile(
        catalog: &CatalogView<'_>,
        history: &UserHistory,
        now: UnixMillis,
    ) -> Self {
        let rows = decayed_rows(history.explicit.iter().chain(&history.behavior), catalog, now);
        Self { source_names: Self::PROFILE, signal: Signal::Behavior, rows }
    }

    /// Creates seeds from explicit opinions alone. Nothing is inferred.
    pub(super) fn from_explicit(
        catalog: &CatalogView<'_>,
        history: &UserHistory,
        now: UnixMillis,
    ) -> Self {
        let rows = decayed_rows(history.explicit.iter(), catalog, now);
        Self { source_names: Self::PROFILE, signal: Signal::Explicit, rows }
    }

    /// Creates seeds from the session's items. The latest counts most.
    pub(super) fn from_session(session: &[RowId]) -> Self {
        let latest_first = session.iter().rev().zip(1_u16..);
        let rows = latest_first.map(|(row, place)| (*row, 1.0 / f32::from(place))).collect();
        Self { source_names: Self::SESSION, signal: Signal::Session, rows }
    }

    /// Creates a seed from the item in view.
    pub(super) fn from_viewed_item(row: Option<RowId>) -> Self {
        let rows = row.into_iter().map(|row| (row, 1.0)).collect();
        Self { source_names: Self::IN_VIEW, signal: Signal::Context, rows }
    }

    /// Builds the nearest-neighbor sources of these seeds. Without a served model, there is one source, which
    /// uses the items' own vectors. With a model, a first source uses the model's vectors. A second one uses
    /// the items' own vectors, for items that the model does not know.
    ///
    /// If only few rows can pass the filters, `allowed_rows` lists them. The index then scores these rows
    /// instead of searching all.
    pub(super) fn build_sources<'a>(
        &self,
        catalog: &'a CatalogView<'a>,
        allowed_rows: Option<&Arc<[RowId]>>,
    ) -> Vec<NearestNeighborSource<'a>> {
        let [name, new_items] = self.source_names;
        let allowed_rows = || allowed_rows.map(Arc::clone);
        let source = |name, space| NearestNeighborSource {
            name,
            seeds: self.clone(),
            catalog,
            space,
            allowed_rows: allowed_rows(),
        };
        let by_item_vectors =
            |name| source(name, SimilaritySpace::ItemVectors(self.mean_vector(catalog)));
        match catalog.served_model() {
            Some(model) => {
                vec![source(name, self.model_vectors(catalog, model)), by_item_vectors(new_items)]
            }
            None => vec![by_item_vectors(name)],
        }
    }

    fn model_vectors<'a>(
        &self,
        catalog: &CatalogView<'_>,
        model: &'a ServedModel,
    ) -> SimilaritySpace<'a> {
        SimilaritySpace::ModelVectors(
            SimilarityScorer::from_history(model.embeddings(), self.model_numbers(catalog))
                .map(|scorer| (scorer, model)),
        )
    }

    /// Returns the seeds by their numbers in the model. Seeds that the model does not know are left out.
    fn model_numbers(&self, catalog: &CatalogView<'_>) -> impl Iterator<Item = (u32, f32)> + Clone {
        let number =
            |(row, weight): &(RowId, f32)| Some((catalog.row_to_model_number(*row)?, *weight));
        self.rows.iter().filter_map(number)
    }

    /// Returns the weighted sum of the items' own vectors, scaled to length 1. It is empty if no seed has a
    /// vector.
    fn mean_vector(&self, catalog: &CatalogView<'_>) -> Vec<f32> {
        let mut sum: Vec<f32> = Vec::new();
        for (row, weight) in &self.rows {
            let Some(vector) = catalog.vector(*row) else { continue };
            sum.resize(vector.len(), 0.0);
            sum.iter_mut().zip(vector).for_each(|(s, x)| *s += weight * x);
        }
        let length = dot(&sum, &sum).sqrt();
        match length > 0.0 {
            true => sum.into_iter().map(|x| x / length).collect(),
            false => Vec::new(),
        }
    }
}

/// The vectors in which similarity is measured.
enum SimilaritySpace<'a> {
    /// The vectors that items came with. The value is the mean direction of the seeds.
    ItemVectors(Vec<f32>),
    /// The model's vectors. One vector represents an item in a history, and another one the same item as a
    /// candidate. The value is `None` if the model knows no seed.
    ModelVectors(Option<(SimilarityScorer<'a>, &'a ServedModel)>),
}

/// A source of the items that are most similar to the seeds.
pub(super) struct NearestNeighborSource<'a> {
    name: &'static str,
    seeds: SeedItems,
    catalog: &'a CatalogView<'a>,
    space: SimilaritySpace<'a>,
    /// The only rows that can pass the filters, if they are few.
    allowed_rows: Option<Arc<[RowId]>>,
}

impl NearestNeighborSource<'_> {
    fn source_score(&self, score: f32) -> SourceScore {
        SourceScore {
            source: self.name,
            signal: Some(self.seeds.signal),
            score,
            explanation_item: None,
        }
    }

    /// Returns the similarity of a row to the seeds, from 0 to about 1. While a model is served, an item's own vector is
    /// used only if the model does not know the item.
    fn similarity(&self, row: RowId) -> Option<f32> {
        match &self.space {
            SimilaritySpace::ModelVectors(scorer) => {
                Some(scorer.as_ref()?.0.score(self.catalog.row_to_model_number(row)?))
            }
            SimilaritySpace::ItemVectors(mean_vector)
                if self.catalog.row_to_model_number(row).is_none() =>
            {
                let vector = self.catalog.vector(row).filter(|_| !mean_vector.is_empty())?;
                Some(dot(vector, mean_vector).clamp(0.0, 1.0))
            }
            SimilaritySpace::ItemVectors(_) => None,
        }
    }

    fn find_nearest(
        &self,
        index: &LiveIndex,
        query_vector: &[f32],
        wanted: usize,
        filter: &RowFilter<'_>,
    ) -> Result<Vec<RowId>, SourceError> {
        let is_allowed = |row| filter.allows(row);
        let is_kept = |number: u32| self.number_to_row(number).is_some_and(is_allowed);
        let allowed = filter.passing_rows().map(|rows| self.rows_to_numbers(rows, filter));
        let allowed =
            allowed.or_else(|| Some(self.rows_to_numbers(self.allowed_rows.as_deref()?, filter)));
        let kept = allowed.as_ref().map_or(Filter::Where(&is_kept), Filter::Rows);
        let hits = index.search(query_vector, wanted, wanted.max(index.ef()), kept);
        let reason = |error: bailiwick_ann::AnnError| error.to_string();
        let hits = hits.map_err(|e| SourceError { source_name: self.name, reason: reason(e) })?;
        Ok(hits.into_iter().filter_map(|hit| self.number_to_row(hit.row)).collect())
    }

    /// Returns the index's numbers of the rows that pass the filter.
    fn rows_to_numbers<'r>(
        &self,
        rows: impl IntoIterator<Item = &'r RowId>,
        filter: &RowFilter<'_>,
    ) -> Bitmap {
        let passing = rows.into_iter().filter(|row| filter.allows(**row));
        passing.filter_map(|row| self.row_to_number(*row)).collect()
    }

    fn row_to_number(&self, row: RowId) -> Option<u32> {
        match &self.space {
            SimilaritySpace::ItemVectors(_) => {
                Some(row).filter(|row| self.catalog.row_to_model_number(*row).is_none())
            }
            SimilaritySpace::ModelVectors(_) => self.catalog.row_to_model_number(row),
        }
    }

    fn number_to_row(&self, number: u32) -> Option<RowId> {
        match &self.space {
            SimilaritySpace::ItemVectors(_) => self.row_to_number(number),
            SimilaritySpace::ModelVectors(_) => self.catalog.model_number_to_row(number),
        }
    }
}

impl CandidateSource for NearestNeighborSource<'_> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn required_signals(&self) -> SignalSet {
        [self.seeds.signal].into_iter().collect()
    }

    fn find_candidates(
        &self,
        wanted: usize,
        filter: &RowFilter<'_>,
    ) -> Result<Vec<(RowId, SourceScore)>, SourceError> {
        let catalog = self.catalog;
        let rows = match &self.space {
            SimilaritySpace::ModelVectors(Some((scorer, model))) => {
                self.find_nearest(model.index(), scorer.index_query(), wanted, filter)?
            }
            SimilaritySpace::ItemVectors(mean_vector) => {
                let index = catalog.item_index().filter(|_| !mean_vector.is_empty());
                let find_nearest = |index| self.find_nearest(index, mean_vector, wanted, filter);
                index.map_or_else(|| Ok(Vec::new()), find_nearest)?
            }
            SimilaritySpace::ModelVectors(None) => Vec::new(),
        };
        Ok(rows
            .into_iter()
            .filter_map(|row| Some((row, self.source_score(self.similarity(row)?))))
            .collect())
    }

    fn score(&self, row: RowId) -> Option<SourceScore> {
        self.similarity(row).filter(|score| *score > 0.0).map(|score| self.source_score(score))
    }

    /// Returns the seed that speaks most for `row`.
    fn explanation_item(&self, row: RowId) -> Option<RowId> {
        let reasons = self.seeds.rows.iter().take(EXPLANATION_ITEMS_MAX);
        match &self.space {
            SimilaritySpace::ModelVectors(scorer) => {
                let number = |(row, weight): &(RowId, f32)| {
                    Some((self.catalog.row_to_model_number(*row)?, *weight))
                };
                let target = self.catalog.row_to_model_number(row)?;
                let by = scorer.as_ref()?.0.explanation_item(target, reasons.filter_map(number))?;
                self.catalog.model_number_to_row(by)
            }
            SimilaritySpace::ItemVectors(_) => {
                let target = self.catalog.vector(row)?;
                let share = |(by, weight): &(RowId, f32)| {
                    let share = weight * dot(self.catalog.vector(*by)?, target);
                    Some((*by, share)).filter(|(_, share)| *share > 0.0)
                };
                let shares = reasons.filter_map(share);
                shares.max_by(|a, b| a.1.total_cmp(&b.1)).map(|(by, _)| by)
            }
        }
    }
}

fn dot(a: &[f32], b: &[f32]) -> f32 {
    a.iter().zip(b).map(|(x, y)| x * y).sum()
}
