//! The tuning of `ef`, the number of candidates that a graph search keeps. It finds the least `ef` for a wanted
//! recall.

use std::sync::atomic::Ordering;

use bailiwick_core::rng::SplitMix64;

use crate::error::AnnError;
use crate::generation::planner::SearchPlan;
use crate::index::filter::Filter;
use crate::index::live::LiveIndex;
use crate::index::request::SearchRequest;
use crate::space::RowId;

/// The greatest `ef` that tuning tries.
const EF_MAX: usize = 4096;
/// Each step raises `ef` to this percentage of the last one.
const STEP_PERCENT: usize = 125;

/// Queries that are made from stored vectors.
const QUERIES: usize = 64;
/// Vectors that each of these queries is the mean of.
const VECTORS_PER_QUERY: usize = 3;

/// The result of tuning.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TuningResult {
    /// The number of candidates to keep.
    pub ef: usize,
    /// The mean share of the wanted rows that was found with it.
    pub recall: f64,
}

impl LiveIndex {
    /// Finds the least `ef` for a recall of `wanted` (0 to 1). Graph searches then find that share of the best `k`
    /// rows of `queries`. [`LiveIndex::ef`] returns it from then on. The queries should resemble real ones, but must
    /// not be vectors of the index. Returns `None` if there is nothing to find, or if no `ef` within the bounds is
    /// enough.
    ///
    /// # Errors
    /// [`AnnError`] of kind `Invalid` for a query that can't be compared.
    pub fn tune_ef(
        &self,
        queries: &[&[f32]],
        k: usize,
        wanted: f64,
    ) -> Result<Option<TuningResult>, AnnError> {
        let best = |ef: usize, plan: SearchPlan| -> Result<Vec<Vec<RowId>>, AnnError> {
            let rows = |query: &&[f32]| {
                let filter = Filter::All;
                let plan = Some(plan);
                let response =
                    self.search_with(&SearchRequest { query, k, ef, filter, budget: None, plan })?;
                Ok(response.hits.iter().map(|hit| hit.row).collect())
            };
            queries.iter().map(rows).collect()
        };
        let truth = best(k, SearchPlan::Scan)?;
        if truth.iter().all(Vec::is_empty) {
            return Ok(None);
        }
        let mut ef = k.max(8);
        while ef <= EF_MAX {
            let recall = mean_recall(&truth, &best(ef, SearchPlan::PostFilter)?);
            if recall >= wanted {
                self.tuned_ef.store(ef, Ordering::Relaxed);
                return Ok(Some(TuningResult { ef, recall }));
            }
            ef = ef * STEP_PERCENT / 100;
        }
        Ok(None)
    }

    /// Tunes like [`LiveIndex::tune_ef`], on queries made from the index's own vectors. Each query is the mean of
    /// three vectors that `seed` draws. The taste of a user who took several items also lies between those items.
    ///
    /// # Errors
    /// The errors of [`LiveIndex::tune_ef`].
    pub fn tune_ef_on_samples(
        &self,
        k: usize,
        wanted: f64,
        seed: u64,
    ) -> Result<Option<TuningResult>, AnnError> {
        let queries = self.sample_queries(seed);
        let queries: Vec<&[f32]> = queries.iter().map(Vec::as_slice).collect();
        self.tune_ef(&queries, k, wanted)
    }

    fn sample_queries(&self, seed: u64) -> Vec<Vec<f32>> {
        let state = self.state.load_full();
        let rows = state.generation.frozen.row_map.rows();
        let mut rng = SplitMix64::new(seed);
        let mut sum = |_: usize| {
            let mut sum = vec![0.0; self.space.dimensions];
            for _ in 0..VECTORS_PER_QUERY {
                let row = rows.get(rng.next_index(rows.len())).copied();
                let vector = row.and_then(|row| self.vector(row)).unwrap_or_default();
                for (s, v) in sum.iter_mut().zip(vector) {
                    *s += v / VECTORS_PER_QUERY as f32;
                }
            }
            sum
        };
        let sums = (0..QUERIES).map(&mut sum);
        sums.filter(|sum| self.space.prepare_vector(sum).is_ok()).collect()
    }

    /// The `ef` of the last tuning, or [`crate::IndexOptions::ef`] if there was none.
    #[must_use]
    pub fn ef(&self) -> usize {
        match self.tuned_ef.load(Ordering::Relaxed) {
            0 => self.options.ef,
            ef => ef,
        }
    }
}

/// The share of the rows in `wanted` that are also in `found`, over all lists.
pub(crate) fn mean_recall(wanted: &[Vec<RowId>], found: &[Vec<RowId>]) -> f64 {
    let all: usize = wanted.iter().map(Vec::len).sum();
    let hits = wanted.iter().zip(found).map(|(w, f)| w.iter().filter(|r| f.contains(r)).count());
    hits.sum::<usize>() as f64 / all.max(1) as f64
}
