//! The search for score weights, on a domain's side. It tests every point of the grid at home, on held-out items.
//! Only sums over its users leave it.

use std::collections::BTreeSet;

use bailiwick_core::math::dot;
use bailiwick_core::simd::{SimdKernel, dispatch};

use super::weight_search::{CO_OCCURRENCE_WEIGHTS, FILTER_WEIGHTS, TEXT_WEIGHTS};
use crate::math::products::RowProducts;
use crate::scoring::similarity::{NEAREST_WEIGHT, mean_spectral_target, score_unit};
use crate::{
    CatalogScorer, DomainUpdate, EmbeddingModel, HistorySplit, HoldoutSplit, HomeNeighbors,
    InteractionMatrix, NeighborScores, SimilarityScorer, SpectralDecay, TextIndex, WeightGrid,
    top_items,
};

/// Number of items in a tested slate.
const METRIC_CUTOFF: usize = 20;
/// Number of candidates that each part of the score brings, as for a slate of a node.
const CANDIDATES_PER_PART: usize = 100;

/// Computes a domain's update: the sums of NDCG@20 and of Recall@20 for every grid point (1 x
/// [`WeightGrid::POINT_COUNT`] each). They cover the users in `user_indices` with a holdout. `people` includes the
/// held-out items.
pub(crate) fn evaluate_weights(
    people: &InteractionMatrix,
    holdout: &HoldoutSplit,
    model: &EmbeddingModel,
    user_indices: &[usize],
) -> DomainUpdate {
    let mut update = DomainUpdate::zeros(1, WeightGrid::POINT_COUNT);
    let users = people.tagged_rows().enumerate();
    let users = users.filter(|(place, _)| user_indices.binary_search(place).is_ok());
    let users = users.map(|(_, (tag, taken))| holdout.split_items(tag, taken));
    let users = users.map(|(known, hidden)| HistorySplit { known, hidden });
    let users: Vec<_> = users.filter(|user| !user.hidden.is_empty()).collect();
    if users.is_empty() {
        return update;
    }
    let trial = WeightTrial::new(model, &holdout.training_part(people), people.texts());
    for batch in users.chunks(CatalogScorer::BATCH_USERS) {
        for metrics in trial.evaluate_users(batch) {
            metrics.add_to_update(&mut update);
        }
    }
    update
}

/// One user's NDCG@20 and Recall@20 at every grid point. Both are empty if no candidate is a held-out item.
#[derive(Default)]
struct GridMetrics {
    ndcgs: Vec<f32>,
    recalls: Vec<f32>,
}

impl GridMetrics {
    /// Adds the user to an update. An update has two matrices in every round, so the metrics borrow those of the
    /// vectors. [`WeightGrid::find_best`] reads them in the same order.
    fn add_to_update(&self, update: &mut DomainUpdate) {
        update.add_target(0, &self.ndcgs, 1.0);
        update.add_history(0, &self.recalls, 1.0);
        update.add_counts(1, 1, 0.0);
    }
}

/// A value for each part of a model.
struct ModelParts<T> {
    contrastive: T,
    spectral: T,
}

/// The data that all users of a domain are tested with.
struct WeightTrial<'a> {
    model: &'a EmbeddingModel,
    neighbors: HomeNeighbors,
    texts: &'a TextIndex,
    /// The target vectors. Those of the spectral part have the default decay.
    targets: ModelParts<RowProducts>,
}

/// The parts of the scores of one user's candidates. Each has one value per candidate.
struct ScoreTerms {
    contrastive: Vec<f32>,
    nearest: Vec<f32>,
    /// The spectral scores by each decay.
    spectral: Vec<Vec<f32>>,
    together: Vec<f32>,
    filter: Vec<f32>,
    texts: Vec<f32>,
}

fn score_each(candidates: &[u32], score: impl Fn(u32) -> f32) -> Vec<f32> {
    candidates.iter().map(|item| score(*item)).collect()
}

fn newest_first(user: &HistorySplit) -> impl Iterator<Item = (u32, f32)> + Clone {
    user.known.iter().rev().map(|&item| (item, 1.0))
}

impl<'a> WeightTrial<'a> {
    fn new(model: &'a EmbeddingModel, users: &InteractionMatrix, texts: &'a TextIndex) -> Self {
        let [contrastive, spectral] =
            model.target_vectors().split_columns(model.contrastive_dimensions());
        let factors = SpectralDecay::DEFAULT.factors(spectral.shape().1);
        let targets = ModelParts {
            contrastive: RowProducts::new(&contrastive),
            spectral: RowProducts::new(&spectral.scale_columns(&factors)),
        };
        Self { model, neighbors: HomeNeighbors::build(users), texts, targets }
    }

    /// Returns each user's NDCG@20 and Recall@20 at every grid point.
    #[expect(clippy::indexing_slicing, reason = "a pooled vector has all dimensions of the model")]
    fn evaluate_users(&self, users: &[HistorySplit]) -> Vec<GridMetrics> {
        let spectral_start = self.model.contrastive_dimensions();
        let mut queries = ModelParts { contrastive: Vec::new(), spectral: Vec::new() };
        let mut pooled = Vec::with_capacity(users.len());
        for user in users {
            let vector = self.model.pool_history(newest_first(user));
            let vector = vector.unwrap_or_else(|| vec![0.0; self.model.dimensions()]);
            queries.contrastive.extend_from_slice(&vector[..spectral_start]);
            queries.spectral.extend_from_slice(&vector[spectral_start..]);
            pooled.push(vector);
        }
        let contrastive = self.targets.contrastive.multiply(&queries.contrastive);
        let spectral = self.targets.spectral.multiply(&queries.spectral);
        let mut metrics = Vec::with_capacity(users.len());
        for (at, (user, vector)) in users.iter().zip(&pooled).enumerate() {
            // A part without dimensions has no products.
            let products = ModelParts {
                contrastive: contrastive.row(at).unwrap_or_default(),
                spectral: spectral.row(at).unwrap_or_default(),
            };
            metrics.push(self.evaluate_user(user, &vector[spectral_start..], products));
        }
        metrics
    }

    /// `products` holds the user's inner products with all items, in both parts.
    fn evaluate_user(
        &self,
        user: &HistorySplit,
        spectral_query: &[f32],
        products: ModelParts<&[f32]>,
    ) -> GridMetrics {
        let shown = |item: u32| user.known.binary_search(&item).is_err();
        let [together, filter] = [&self.neighbors.together, &self.neighbors.filter]
            .map(|lists| NeighborScores::from_history(lists, newest_first(user), 0, shown));
        let texts = self.texts.score_history(newest_first(user), 2 * CANDIDATES_PER_PART, shown);
        let near = [products.contrastive, products.spectral]
            .into_iter()
            .flat_map(|part| top_items(part, CANDIDATES_PER_PART, shown));
        let listed = [&together, &filter].map(|list| list.top_items(CANDIDATES_PER_PART, shown));
        let kin = texts.top_items().iter().take(CANDIDATES_PER_PART).copied();
        let listed = listed.into_iter().flatten().chain(kin);
        let candidates: BTreeSet<u32> = near.chain(listed).map(|(item, _)| item).collect();
        let candidates: Vec<_> = candidates.into_iter().collect();
        let hits: Vec<usize> =
            user.hidden.iter().filter_map(|item| candidates.binary_search(item).ok()).collect();
        if hits.is_empty() {
            return GridMetrics::default();
        }
        let scorer = SimilarityScorer::with_spectral_weight(self.model, newest_first(user), 0.0);
        let terms = ScoreTerms {
            // The texts may bring items that are newer than the model. These have no vectors, and score 0.
            contrastive: score_each(&candidates, |item| {
                products.contrastive.get(item as usize).copied().unwrap_or(0.0)
            }),
            nearest: score_each(&candidates, |item| {
                scorer.as_ref().map_or(0.0, |scorer| scorer.nearest_similarity(item))
            }),
            spectral: self.score_decays(user, spectral_query, &candidates),
            together: score_each(&candidates, |item| together.score(item)),
            filter: score_each(&candidates, |item| filter.score(item)),
            texts: score_each(&candidates, |item| texts.score(item)),
        };
        dispatch(GridKernel { terms: &terms, hits: &hits, hidden_count: user.hidden.len() })
    }

    /// Returns the candidates' spectral scores by each decay.
    fn score_decays(
        &self,
        user: &HistorySplit,
        query: &[f32],
        candidates: &[u32],
    ) -> Vec<Vec<f32>> {
        let mean_target = mean_spectral_target(self.model, newest_first(user));
        let mut scores = Vec::with_capacity(SpectralDecay::list_all().count());
        for decay in SpectralDecay::list_all() {
            let factors = decay.factors(query.len());
            let query: Vec<f32> = query.iter().zip(factors).map(|(q, factor)| q * factor).collect();
            let unit = score_unit(&query, &mean_target);
            scores.push(score_each(candidates, |item| {
                dot(&query, self.spectral_target(item)) / unit
            }));
        }
        scores
    }

    /// Returns the spectral part of an item's target vector. It is empty for an item that is newer than the model.
    #[expect(clippy::indexing_slicing, reason = "a row has all dimensions of the model")]
    fn spectral_target(&self, item: u32) -> &[f32] {
        match self.model.target_vectors().row(item as usize) {
            Some(row) => &row[self.model.contrastive_dimensions()..],
            None => &[],
        }
    }
}

/// Computes one user's NDCG and recall at every point, in the order of [`WeightGrid::list_points`].
struct GridKernel<'a> {
    terms: &'a ScoreTerms,
    /// The positions of held-out items among the candidates.
    hits: &'a [usize],
    hidden_count: usize,
}

impl SimdKernel for GridKernel<'_> {
    type Output = GridMetrics;

    #[inline(always)]
    #[expect(clippy::indexing_slicing, reason = "`spectral` has the scores of every decay")]
    fn run(self) -> Self::Output {
        let ScoreTerms { contrastive, nearest, spectral, together, filter, texts } = self.terms;
        let gains: [f32; METRIC_CUTOFF] = std::array::from_fn(|at| 1.0 / (at as f32 + 2.0).log2());
        let ideal: f32 = gains.iter().take(self.hidden_count).sum();
        let mut metrics = GridMetrics::default();
        // Each buffer holds the one before it, plus one more weighted term.
        let mut by_vectors = contrastive.clone();
        let mut with_together = contrastive.clone();
        let mut with_filter = contrastive.clone();
        let mut with_texts = contrastive.clone();
        for (decay, weight) in WeightGrid::spectral_points() {
            add_weighted(&mut by_vectors, contrastive, &spectral[decay.index()], weight);
            for (score, nearest) in by_vectors.iter_mut().zip(nearest) {
                *score =
                    (score.max(0.0) + NEAREST_WEIGHT * nearest) / (1.0 + NEAREST_WEIGHT + weight);
            }
            for weight in CO_OCCURRENCE_WEIGHTS {
                add_weighted(&mut with_together, &by_vectors, together, weight);
                for weight in FILTER_WEIGHTS {
                    add_weighted(&mut with_filter, &with_together, filter, weight);
                    for weight in TEXT_WEIGHTS {
                        add_weighted(&mut with_texts, &with_filter, texts, weight);
                        let (gained, found) = sum_gains(&with_texts, self.hits, &gains);
                        metrics.ndcgs.push(gained / ideal);
                        metrics.recalls.push(found / self.hidden_count as f32);
                    }
                }
            }
        }
        metrics
    }
}

#[inline(always)]
fn add_weighted(out: &mut [f32], base: &[f32], term: &[f32], weight: f32) {
    for (out, (base, term)) in out.iter_mut().zip(base.iter().zip(term)) {
        *out = base + weight * term;
    }
}

/// Returns the gain and the number of the hits that reach a slate. Counting better candidates is faster than sorting.
/// Of two equal candidates, the earlier one wins.
#[inline(always)]
#[expect(clippy::indexing_slicing, reason = "a hit is a position among the candidates")]
fn sum_gains(scores: &[f32], hits: &[usize], gains: &[f32]) -> (f32, f32) {
    let mut gained = 0.0;
    let mut found = 0.0;
    for &hit in hits {
        let own = scores[hit];
        let mut better = 0_u32;
        for score in &scores[..hit] {
            better = better.wrapping_add(u32::from(*score >= own));
        }
        for score in &scores[hit + 1..] {
            better = better.wrapping_add(u32::from(*score > own));
        }
        if let Some(gain) = gains.get(better as usize) {
            gained += gain;
            found += 1.0;
        }
    }
    (gained, found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hit_is_worth_what_its_place_says() {
        let scores = [0.5, 0.9, 0.5, 0.1];
        let gains = [8.0, 4.0, 2.0];
        assert_eq!(sum_gains(&scores, &[1], &gains), (8.0, 1.0));
        assert_eq!(sum_gains(&scores, &[0, 2], &gains), (6.0, 2.0), "equals take turns");
        assert_eq!(sum_gains(&scores, &[3], &gains), (0.0, 0.0), "below the slate");
    }
}
