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
        for [ndcgs, recalls] in trial.evaluate_users(batch) {
            update.add_target(0, &ndcgs, 1.0);
            update.add_history(0, &recalls, 1.0);
            update.add_counts(1, 1, 0.0);
        }
    }
    update
}

/// The data that all users of a domain are tested with.
struct WeightTrial<'a> {
    model: &'a EmbeddingModel,
    neighbors: HomeNeighbors,
    texts: &'a TextIndex,
    /// The target vectors of the contrastive part, and those of the spectral part with the default decay.
    targets: [RowProducts; 2],
}

/// The parts of the scores of one user's candidates. Each has one value per candidate.
struct ScoreTerms {
    contrastive: Vec<f32>,
    nearest: Vec<f32>,
    /// The spectral scores by each decay.
    spectral: Vec<Vec<f32>>,
    /// The scores by the item neighbors, the filter and the texts.
    lists: [Vec<f32>; 3],
}

fn newest_first(user: &HistorySplit) -> impl Iterator<Item = (u32, f32)> + Clone {
    user.known.iter().rev().map(|&item| (item, 1.0))
}

impl<'a> WeightTrial<'a> {
    fn new(model: &'a EmbeddingModel, users: &InteractionMatrix, texts: &'a TextIndex) -> Self {
        let [first, second] = model.target_vectors().split_columns(model.contrastive_dimensions());
        let factors = SpectralDecay::DEFAULT.factors(second.shape().1);
        let targets = [first, second.scale_columns(&factors)].map(|part| RowProducts::new(&part));
        Self { model, neighbors: HomeNeighbors::build(users), texts, targets }
    }

    /// Returns each user's NDCG@20 and Recall@20 at every grid point.
    fn evaluate_users(&self, users: &[HistorySplit]) -> Vec<[Vec<f32>; 2]> {
        let first = self.model.contrastive_dimensions();
        let all = self.model.dimensions();
        let pool = |user| self.model.pool_history(newest_first(user)).unwrap_or(vec![0.0; all]);
        let pooled: Vec<Vec<f32>> = users.iter().map(pool).collect();
        let [contrastive, spectral] = &self.targets;
        let products = [(contrastive, 0..first), (spectral, first..all)].map(|(targets, part)| {
            let queries = pooled.iter().filter_map(|vector| vector.get(part.clone()));
            targets.multiply(&queries.flatten().copied().collect::<Vec<_>>())
        });
        let evaluate = |(at, (user, pooled)): (usize, (&HistorySplit, &Vec<f32>))| {
            let products = products.each_ref().map(|part| part.row(at).unwrap_or_default());
            self.evaluate_user(user, pooled.get(first..).unwrap_or_default(), products)
        };
        users.iter().zip(&pooled).enumerate().map(evaluate).collect()
    }

    /// `products` holds the user's inner products with all items, in both parts.
    fn evaluate_user(
        &self,
        user: &HistorySplit,
        spectral_query: &[f32],
        products: [&[f32]; 2],
    ) -> [Vec<f32>; 2] {
        let shown = |item: u32| user.known.binary_search(&item).is_err();
        let [together, filter] = [&self.neighbors.together, &self.neighbors.filter]
            .map(|lists| NeighborScores::from_history(lists, newest_first(user), 0, shown));
        let texts = self.texts.score_history(newest_first(user), 2 * CANDIDATES_PER_PART, shown);
        let near = products.iter().flat_map(|part| top_items(part, CANDIDATES_PER_PART, shown));
        let listed = [&together, &filter].map(|list| list.top_items(CANDIDATES_PER_PART, shown));
        let kin = texts.top_items().iter().take(CANDIDATES_PER_PART).copied();
        let listed = listed.into_iter().flatten().chain(kin);
        let candidates: BTreeSet<u32> = near.chain(listed).map(|(item, _)| item).collect();
        let candidates: Vec<_> = candidates.into_iter().collect();
        let hits: Vec<usize> =
            user.hidden.iter().filter_map(|item| candidates.binary_search(item).ok()).collect();
        if hits.is_empty() {
            return Default::default();
        }
        let of_candidates =
            |term: &dyn Fn(u32) -> f32| candidates.iter().map(|i| term(*i)).collect();
        let scorer = SimilarityScorer::with_spectral_weight(self.model, newest_first(user), 0.0);
        let terms = ScoreTerms {
            contrastive: of_candidates(&|item| *products[0].get(item as usize).unwrap_or(&0.0)),
            nearest: of_candidates(&|item| {
                scorer.as_ref().map_or(0.0, |s| s.nearest_similarity(item))
            }),
            spectral: self.score_decays(user, spectral_query, &candidates),
            lists: [
                of_candidates(&|item| together.score(item)),
                of_candidates(&|item| filter.score(item)),
                of_candidates(&|item| texts.score(item)),
            ],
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
        let target = |item: &u32| {
            let row = self.model.target_vectors().row(*item as usize);
            row.and_then(|row| row.get(self.model.contrastive_dimensions()..)).unwrap_or_default()
        };
        let score_decay = |decay: SpectralDecay| {
            let factors = decay.factors(query.len());
            let query: Vec<f32> = query.iter().zip(factors).map(|(q, factor)| q * factor).collect();
            let unit = score_unit(&query, &mean_target);
            candidates.iter().map(|item| dot(&query, target(item)) / unit).collect()
        };
        SpectralDecay::list_all().map(score_decay).collect()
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
    type Output = [Vec<f32>; 2];

    #[inline(always)]
    fn run(self) -> Self::Output {
        let ScoreTerms { contrastive, nearest, spectral, lists: [together, filter, texts] } =
            self.terms;
        let gains: [f32; METRIC_CUTOFF] = std::array::from_fn(|at| 1.0 / (at as f32 + 2.0).log2());
        let ideal: f32 = gains.iter().take(self.hidden_count).sum();
        let mut ndcgs = Vec::new();
        let mut recalls = Vec::new();
        let [mut vectors, mut one, mut two, mut three] = [0; 4].map(|_| contrastive.clone());
        for (decay, weight) in WeightGrid::spectral_points() {
            add_weighted(
                &mut vectors,
                contrastive,
                spectral.get(decay.index()).unwrap_or(nearest),
                weight,
            );
            for (score, nearest) in vectors.iter_mut().zip(nearest) {
                *score =
                    (score.max(0.0) + NEAREST_WEIGHT * nearest) / (1.0 + NEAREST_WEIGHT + weight);
            }
            for weight in CO_OCCURRENCE_WEIGHTS {
                add_weighted(&mut one, &vectors, together, weight);
                for weight in FILTER_WEIGHTS {
                    add_weighted(&mut two, &one, filter, weight);
                    for weight in TEXT_WEIGHTS {
                        add_weighted(&mut three, &two, texts, weight);
                        let (gained, found) = sum_gains(&three, self.hits, &gains);
                        ndcgs.push(gained / ideal);
                        recalls.push(found / self.hidden_count as f32);
                    }
                }
            }
        }
        [ndcgs, recalls]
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
fn sum_gains(scores: &[f32], hits: &[usize], gains: &[f32]) -> (f32, f32) {
    let mut gained = 0.0;
    let mut found = 0.0;
    for &hit in hits {
        let Some((before, [own, after @ ..])) = scores.split_at_checked(hit) else { continue };
        let mut better = 0_u32;
        for score in before {
            better = better.wrapping_add(u32::from(score >= own));
        }
        for score in after {
            better = better.wrapping_add(u32::from(score > own));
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
