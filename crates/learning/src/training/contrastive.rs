//! The gradient of the contrastive loss. A user's vector, pooled from their items, must tell a left-out item from
//! random ones.
//!
//! An example has the pooled unit vector `u`, the target `+` and the negatives `j`. With item vectors `v` and
//! temperature `t`, its loss is the sampled softmax over cosines:
//! `loss = -ln(e^(u.v+ / t) / (e^(u.v+ / t) + w sum_j e^(u.v_j / t)))`.
//!
//! The negatives together count as `negative_weight` items. The user's own items are no negatives. Gradients are
//! multiplied by `t`, which does not change Adam's steps.

use bailiwick_core::math::{NORM_MIN, add_scaled, dot, fast_exp, l2_norm, normalize_vector};
use bailiwick_core::simd::{SimdKernel, dispatch};

use super::round::TrainingExample;
use crate::math::matmul::{PackedLhs, PackedRhs, TILE_COLUMNS, TILE_ROWS};
use crate::{
    DomainUpdate, EmbeddingModel, ExampleGroup, InteractionMatrix, LearningError, RoundTask,
    TrainingRound,
};

/// Number of examples per matrix product. Their scores then stay in a near cache.
const CHUNK_EXAMPLES: usize = 128;

impl TrainingRound {
    /// Computes the update of some groups of a domain's users. The updates of all groups add up to the domain's
    /// update. Every order of additions gives the same bits, so groups can be computed in parallel.
    ///
    /// # Errors
    /// [`LearningError::ShapeMismatch`] if the users' catalog is not the model's.
    pub fn compute_update<'a>(
        &self,
        people: &InteractionMatrix,
        model: &EmbeddingModel,
        groups: impl IntoIterator<Item = &'a ExampleGroup>,
    ) -> Result<DomainUpdate, LearningError> {
        let (items, dimensions) = model.target_vectors().shape();
        if people.item_count() != items {
            let found = (people.item_count(), dimensions);
            return Err(LearningError::ShapeMismatch { found, expected: (items, dimensions) });
        }
        if self.task == RoundTask::Test {
            let users = groups.into_iter().flat_map(ExampleGroup::user_indices);
            return Ok(self.holdout.unwrap_or_default().test_model(model, people, users.copied()));
        }
        let people = &*self.training_interactions(people);
        let mut update = DomainUpdate::zeros(items, dimensions);
        for group in groups {
            let negative_items = self.draw_negatives(group, items);
            let work = GroupGradientKernel {
                round: self,
                people,
                model,
                negative_items: &negative_items,
                group,
                update: &mut update,
            };
            work.add_gradients();
        }
        Ok(update)
    }
}

/// Computes the gradients of one group.
struct GroupGradientKernel<'a> {
    round: &'a TrainingRound,
    people: &'a InteractionMatrix,
    model: &'a EmbeddingModel,
    negative_items: &'a [u32],
    group: &'a ExampleGroup,
    update: &'a mut DomainUpdate,
}

impl GroupGradientKernel<'_> {
    /// Runs the kernel as this crate compiles it. Generic callers are compiled in other crates, some of them for size.
    #[inline(never)]
    fn add_gradients(self) {
        dispatch(self);
    }
}

/// Target vectors of the negatives, packed for both products that use them.
struct PackedNegatives {
    columns: PackedRhs,
    rows: PackedRhs,
}

/// The pooled histories of some examples: their unit vectors, their norms before normalizing, and the items pooled.
struct PooledExamples {
    directions: Vec<f32>,
    lengths: Vec<f32>,
    history_items: Vec<Vec<u32>>,
}

/// The softmax of a chunk of examples. A negative's probability is its weight times the example's `scale`. `scale`
/// and `targets` are multiplied by the user's weight.
struct SampledSoftmax {
    weights: PackedRhs,
    scale: Vec<f32>,
    /// The targets' probabilities minus 1.
    targets: Vec<f32>,
    loss: f32,
}

impl SimdKernel for GroupGradientKernel<'_> {
    type Output = ();

    #[inline(always)]
    fn run(mut self) {
        let dimensions = self.model.dimensions();
        let rows = self.negative_items.iter().flat_map(|&item| self.target_vector(item));
        let rows: Vec<f32> = rows.copied().collect();
        let negatives = PackedNegatives {
            columns: PackedRhs::from_transposed(&rows, dimensions),
            rows: PackedRhs::from_row_major(&rows, dimensions),
        };
        for examples in self.group.examples().chunks(CHUNK_EXAMPLES) {
            let pooled = self.pool_examples(examples);
            let softmax = self.compute_softmax(examples, &pooled, &negatives);
            self.add_negatives(&pooled, &softmax);
            self.add_examples(examples, &pooled, &softmax, &negatives);
            self.update.add_counts(examples.len(), 0, softmax.loss);
        }
        self.update.add_counts(0, self.group.user_indices().len(), 0.0);
    }
}

impl<'a> GroupGradientKernel<'a> {
    #[inline(always)]
    fn target_vector(&self, item: u32) -> &'a [f32] {
        self.model.target_vectors().row(item as usize).unwrap_or_default()
    }

    #[inline(always)]
    fn pool_examples(&self, examples: &[TrainingExample]) -> PooledExamples {
        let dimensions = self.model.dimensions();
        let mut directions = vec![0.0_f32; examples.len().saturating_mul(dimensions)];
        let mut lengths = Vec::with_capacity(examples.len());
        let mut history_items = Vec::with_capacity(examples.len());
        for (example, out) in examples.iter().zip(directions.chunks_exact_mut(dimensions)) {
            let items =
                self.round.contrastive.sample_history(example, self.people.row(example.user_index));
            // `compute_update` has checked that the users and the model have one catalog.
            for &item in &items {
                add_scaled(out, self.model.history_vectors().index_row(item as usize), 1.0);
            }
            lengths.push(normalize_vector(out));
            history_items.push(items);
        }
        PooledExamples { directions, lengths, history_items }
    }

    #[inline(always)]
    fn compute_softmax(
        &self,
        examples: &[TrainingExample],
        pooled: &PooledExamples,
        negatives: &PackedNegatives,
    ) -> SampledSoftmax {
        let dimensions = self.model.dimensions();
        let mut weights =
            PackedLhs::from_row_major(&pooled.directions, dimensions).matmul(&negatives.columns);
        self.weigh_negatives(examples, &mut weights);
        let mut scale = vec![0.0_f32; examples.len()];
        for strip in weights.column_strips() {
            for (sum, row) in scale.iter_mut().zip(strip) {
                *sum += row.iter().sum::<f32>();
            }
        }
        let mut targets = Vec::with_capacity(examples.len());
        let mut loss = 0.0;
        let directions = pooled.directions.chunks_exact(dimensions);
        for ((example, scale), direction) in examples.iter().zip(&mut scale).zip(directions) {
            let own = self.softmax_weight(dot(direction, self.target_vector(example.target)));
            let share = 1.0 / (*scale + own);
            let weight = self.people.user_weight(example.user_index);
            *scale = weight * share;
            targets.push(weight * (own * share - 1.0));
            loss -= (own * share).ln();
        }
        SampledSoftmax { weights, scale, targets, loss }
    }

    /// Returns `e^((cosine - 1) / temperature)`. The largest weight is 1.
    #[inline(always)]
    fn softmax_weight(&self, cosine: f32) -> f32 {
        fast_exp((cosine - 1.0) * (1.0 / self.round.contrastive.temperature))
    }

    /// Turns cosines into softmax weights. The user's own items and the padding behind the last negative get 0.
    #[inline(always)]
    fn weigh_negatives(&self, examples: &[TrainingExample], cosines: &mut PackedRhs) {
        let each = self.round.contrastive.negative_weight / self.negative_items.len().max(1) as f32;
        for (strip, drawn) in
            cosines.column_strips_mut().zip(self.negative_items.chunks(TILE_COLUMNS))
        {
            for row in strip {
                for cosine in row.iter_mut() {
                    *cosine = self.softmax_weight(*cosine) * each;
                }
                for weight in row.iter_mut().skip(drawn.len()) {
                    *weight = 0.0;
                }
            }
        }
        for (at, example) in examples.iter().enumerate() {
            let taken = self.people.row(example.user_index).iter();
            for column in taken.filter_map(|item| self.negative_items.binary_search(item).ok()) {
                if let Some(weight) = cosines.get_mut(at, column) {
                    *weight = 0.0;
                }
            }
        }
    }

    /// Adds the gradients of the negatives' target vectors: probabilities times pooled vectors.
    #[inline(always)]
    fn add_negatives(&mut self, pooled: &PooledExamples, softmax: &SampledSoftmax) {
        let dimensions = self.model.dimensions();
        let mut scaled = pooled.directions.clone();
        for (row, &scale) in scaled.chunks_exact_mut(dimensions).zip(&softmax.scale) {
            for v in row.iter_mut() {
                *v *= scale;
            }
        }
        // The weights have whole panels of rows. Rows behind the last example must count nothing.
        let rows = softmax.scale.len().next_multiple_of(TILE_ROWS);
        scaled.resize(rows.saturating_mul(dimensions), 0.0);
        let sums = PackedLhs::from_transposed(&scaled, dimensions).matmul(&softmax.weights);
        let mut row = vec![0.0; dimensions];
        for (items, strip) in self.negative_items.chunks(TILE_COLUMNS).zip(sums.column_strips()) {
            for (lane, &item) in items.iter().enumerate() {
                let column = strip.iter().filter_map(|step| step.get(lane));
                for (r, &v) in row.iter_mut().zip(column) {
                    *r = v;
                }
                self.update.add_target(item, &row, 1.0);
            }
        }
    }

    /// Adds the gradients of the targets' vectors and of the pooled history vectors.
    #[inline(always)]
    fn add_examples(
        &mut self,
        examples: &[TrainingExample],
        pooled: &PooledExamples,
        softmax: &SampledSoftmax,
        negatives: &PackedNegatives,
    ) {
        let back = PackedLhs::from_packed_rhs(&softmax.weights).matmul(&negatives.rows);
        let directions = pooled.directions.chunks_exact(self.model.dimensions());
        let coefficients = softmax.scale.iter().zip(&softmax.targets);
        let origins = pooled.lengths.iter().zip(&pooled.history_items);
        let each = examples.iter().zip(directions).zip(coefficients).zip(origins);
        for (at, (((example, direction), (&scale, &target)), (&norm, kept))) in each.enumerate() {
            let by_negatives = back.column_strips().filter_map(|strip| strip.get(at)).flatten();
            let own = self.target_vector(example.target);
            let mut gradient: Vec<f32> =
                by_negatives.zip(own).map(|(n, v)| n * scale + target * v).collect();
            // A unit vector has no gradient along itself.
            let along = dot(&gradient, direction);
            add_scaled(&mut gradient, direction, -along);
            let unweighted = l2_norm(&gradient) / self.people.user_weight(example.user_index);
            let factor = self.clipping_factor(unweighted, kept.len(), norm);
            self.update.add_target(example.target, direction, target);
            for &item in kept {
                self.update.add_history(item, &gradient, factor);
            }
        }
    }

    /// Factor of a gradient for each of the `count` history vectors, whose sum had the length `norm`. It keeps the
    /// length of all these gradients together within the bound.
    #[inline(always)]
    fn clipping_factor(&self, gradient: f32, count: usize, norm: f32) -> f32 {
        let together = gradient * (count as f32).sqrt() / norm;
        (self.round.contrastive.contribution_max / together.max(NORM_MIN)).min(1.0) / norm
    }
}
