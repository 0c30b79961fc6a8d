//! The spectral part of a model: block power iteration, run as rounds of a training.
//!
//! Each user has a row in `X`, with a 1 for each of their items. The operator is `G = B X' A^2 X B`, with diagonal
//! `A` and `B`. For a user with `n` items, `A` is `n^-1/4`. For an item with `d` users, `B` is `d^-b`.
//!
//! Domains compute only `X' A^2 X M` for a basis `M`, and count `d` in its last column. The coordinator applies `B`.
//!
//! The leading eigenvectors `v` with eigenvalues `s` form a linear autoencoder with ridge `r`. `B v` gives the
//! history vectors, and `v s / (s + r)` the target vectors. This is EASE (Steck 2019), cut off after the leading
//! eigenvectors. With no more users or items than eigenvectors nothing is cut off, and it is the closed form.

use bailiwick_core::math::{add_scaled, l2_norm};
use bailiwick_core::simd::{SimdKernel, dispatch};

use crate::math::eigen::find_singular_vectors;
use crate::{DomainUpdate, EmbeddingModel, InteractionMatrix, LearningError, Matrix};

/// Power of a user's number of items by which the user weighs less. It is twice that of `A`.
const PERSON_EXPONENT: f32 = 0.5;
/// `b` for a narrow and for a broad catalog. In a broad one, popular items would otherwise take all eigenvectors.
const ITEM_EXPONENTS: [f32; 2] = [0.25, 0.4];
/// The breadth of such catalogs: the number of equally popular items that would have the same entropy.
const CATALOG_BREADTHS: [f32; 2] = [4000.0, 16_000.0];
/// The part of `b` that target vectors give back to popular items.
const TARGET_EXPONENT_SHARE: f32 = 0.375;
/// A smaller count of users is a rounding error. The lightest user counts 1/16.
const USER_COUNT_MIN: f32 = 1.0 / 32.0;
/// Largest value of one user's part. Fixed-point sums have no room for more, and no honest basis leads there.
const VALUE_MAX: f32 = 8192.0;
/// The most eigenvectors of a model, and the most for each dimension of its contrastive part.
const RANK_MAX: usize = 512;
const RANK_PER_DIMENSION: usize = 4;
/// The most values of a basis. A catalog of over 100,000 items gets fewer eigenvectors, to bound the memory.
const BASIS_VALUES_MAX: usize = 51_200_000;

/// Returns the number of eigenvectors in a training with `items` and `dimensions`.
pub(crate) fn spectral_rank(items: usize, dimensions: usize) -> usize {
    let affordable = (BASIS_VALUES_MAX / items.max(1)).max(dimensions / 2);
    dimensions.saturating_mul(RANK_PER_DIMENSION).min(RANK_MAX).min(affordable).min(items)
}

/// Returns the columns of a basis: the rank, a sixteenth more so that it converges, and one for the counts. The
/// number is even, since a round carries the basis in two halves.
pub(crate) fn basis_columns(rank: usize) -> usize {
    (rank + rank / 16 + 1).next_multiple_of(2)
}

/// The coordinator's state of the power iteration.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct PowerIteration {
    /// Orthonormal columns, which approach the leading eigenvectors.
    pub(crate) basis: Matrix,
    /// `B` of each item. 0 if no user took it.
    pub(crate) item_scales: Vec<f32>,
    /// One eigenvalue for each direction of the model, largest first. 0 where no direction was found.
    pub(crate) eigenvalues: Vec<f32>,
}

impl PowerIteration {
    /// Creates the first basis, which follows from the seed. Its columns have about the length 1.
    pub(crate) fn start(items: usize, rank: usize, seed: u64) -> Self {
        let scale = (3.0 / items.max(1) as f32).sqrt();
        let basis = Matrix::from_seed(items, basis_columns(rank), seed).scale_by(scale);
        Self { basis, item_scales: vec![1.0; items], eigenvalues: vec![0.0; rank] }
    }

    /// Scale that brings the basis to values of about 1. Sums are then as large as those of other rounds.
    fn basis_scale(&self) -> f32 {
        (self.item_scales.len().max(1) as f32).sqrt()
    }

    /// The basis that domains multiply next, as a model. The target vectors hold the first half of its columns, and
    /// the history vectors hold the second half.
    pub(crate) fn model_for_round(&self) -> Result<EmbeddingModel, LearningError> {
        let halves = self.basis.split_columns(self.basis.shape().1 / 2);
        let [first, second] =
            halves.map(|half| half.scale_rows(&self.item_scales).scale_by(self.basis_scale()));
        EmbeddingModel::from_raw_vectors(first, second)
    }

    /// Largest length of one user's part in the next sum, for a user with at most `items` items. The squared length
    /// of the user's weighted row is at most `sqrt(items)`, and so is the length of the counts.
    pub(crate) fn contribution_max(&self, items: usize) -> f64 {
        let rows = self.basis.rows().zip(&self.item_scales);
        let square: f64 = rows.map(|(row, scale)| f64::from(l2_norm(row) * scale).powi(2)).sum();
        (items as f64).sqrt() * (square.sqrt() * f64::from(self.basis_scale()) + 1.0)
    }

    /// Applies the sum of all updates.
    pub(crate) fn apply_update(&mut self, total: &DomainUpdate) -> Result<(), LearningError> {
        let [first, second, _] = total.matrices();
        let mut answer =
            first.to_scaled_matrix(1.0).concat_columns(&second.to_scaled_matrix(1.0))?;
        answer.expect_shape(self.basis.shape())?;
        let user_counts: Vec<f32> =
            answer.rows_mut().filter_map(<[f32]>::last_mut).map(std::mem::take).collect();
        self.item_scales = compute_item_scales(&user_counts);
        let answer = answer.scale_rows(&self.item_scales).scale_by(1.0 / self.basis_scale());
        let rank = self.eigenvalues.len();
        (self.basis, self.eigenvalues) = find_singular_vectors(&answer);
        self.eigenvalues.truncate(rank);
        Ok(())
    }

    fn leading_vectors(&self) -> Matrix {
        self.basis.copy_columns(0..self.eigenvalues.len())
    }

    /// One vector per item. Their cosines say how similar two items' users are.
    ///
    /// A cosine drops an item's length, so the ridge of [`Self::build_model`] would let the weak directions decide.
    /// Each direction counts by its eigenvalue instead.
    pub(crate) fn item_vectors(&self) -> Matrix {
        let greatest = self.eigenvalues.first().copied().unwrap_or_default().max(f32::MIN_POSITIVE);
        let weights: Vec<f32> = self.eigenvalues.iter().map(|v| (v / greatest).sqrt()).collect();
        self.leading_vectors().scale_columns(&weights)
    }

    /// The spectral vectors, where the longest target vector has length 1. The smallest eigenvalue found is the ridge.
    pub(crate) fn build_model(&self) -> Result<EmbeddingModel, LearningError> {
        let ridge = self.eigenvalues.iter().copied().rfind(|value| *value > 0.0).unwrap_or(1.0);
        let weights: Vec<f32> = self.eigenvalues.iter().map(|s| s / (s + ridge)).collect();
        let popularity =
            |&scale: &f32| if scale > 0.0 { scale.powf(-TARGET_EXPONENT_SHARE) } else { 0.0 };
        let popularity: Vec<f32> = self.item_scales.iter().map(popularity).collect();
        let targets = self.leading_vectors().scale_rows(&popularity).scale_columns(&weights);
        let longest = targets.rows().map(l2_norm).fold(bailiwick_core::math::NORM_MIN, f32::max);
        let history = self.leading_vectors().scale_rows(&self.item_scales);
        EmbeddingModel::from_raw_vectors(targets.scale_by(1.0 / longest), history)
    }
}

/// Computes `B` of each item from its number of users. An item of mean popularity gets 1.
fn compute_item_scales(user_counts: &[f32]) -> Vec<f32> {
    let taken = || user_counts.iter().filter(|count| **count > USER_COUNT_MIN);
    let total: f64 = taken().map(|count| f64::from(*count)).sum();
    let shares = taken().map(|count| f64::from(*count) / total);
    let entropy = shares.map(|share| -share * share.ln()).sum::<f64>() as f32;
    let [narrow, broad] = CATALOG_BREADTHS.map(f32::ln);
    let [low, high] = ITEM_EXPONENTS;
    let exponent = low + (high - low) * ((entropy - narrow) / (broad - narrow)).clamp(0.0, 1.0);
    let mean = (total / taken().count().max(1) as f64) as f32;
    let scale =
        |&count: &f32| if count > USER_COUNT_MIN { (count / mean).powf(-exponent) } else { 0.0 };
    user_counts.iter().map(scale).collect()
}

/// Adds some users' parts of `X' A^2 X M` to an update, and counts the users of each item.
pub(crate) fn add_user_contributions(
    update: &mut DomainUpdate,
    people: &InteractionMatrix,
    block: &EmbeddingModel,
    user_indices: &[usize],
) {
    for &person in user_indices {
        let taken = people.row(person);
        let user_weight = people.user_weight(person);
        dispatch(UserContributionKernel { update, block, taken, user_weight });
    }
    update.add_counts(user_indices.len(), user_indices.len(), 0.0);
}

/// Adds one user's part. The basis rows of the user's items are summed, and the sum is added to each of these items.
struct UserContributionKernel<'a> {
    update: &'a mut DomainUpdate,
    block: &'a EmbeddingModel,
    taken: &'a [u32],
    user_weight: f32,
}

impl SimdKernel for UserContributionKernel<'_> {
    type Output = ();

    #[inline(always)]
    fn run(self) {
        let weight = self.user_weight * (self.taken.len().max(1) as f32).powf(-PERSON_EXPONENT);
        let halves = [self.block.target_vectors(), self.block.history_vectors()];
        let mut pooled = halves.map(|half| vec![0.0_f32; half.shape().1]);
        for (sum, half) in pooled.iter_mut().zip(halves) {
            for &item in self.taken {
                add_scaled(sum, half.index_row(item as usize), weight);
            }
            for v in sum.iter_mut() {
                *v = v.clamp(-VALUE_MAX, VALUE_MAX);
            }
        }
        let [first, mut second] = pooled;
        if let Some(count) = second.last_mut() {
            *count = self.user_weight;
        }
        for &item in self.taken {
            self.update.add_target(item, &first, 1.0);
            self.update.add_history(item, &second, 1.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rank_follows_the_dimensions_as_far_as_catalog_and_memory_allow() {
        let ranks = [(35_648, 128), (35_648, 16), (300, 128), (200_000, 128), (5_000_000, 128)];
        assert_eq!(ranks.map(|(items, dims)| spectral_rank(items, dims)), [512, 64, 300, 256, 64]);
    }

    #[test]
    fn rare_items_weigh_more_in_a_broad_catalog() {
        let ratio = |items: usize| {
            let counts: Vec<f32> = [0.0, 16.0].into_iter().chain(vec![1.0; items]).collect();
            let scales = compute_item_scales(&counts);
            assert_eq!(scales[0], 0.0, "no user took it");
            scales[2] / scales[1]
        };
        assert!((ratio(100) - 2.0).abs() < 1e-4 && (ratio(20_000) - 3.031).abs() < 1e-3);
    }
}
