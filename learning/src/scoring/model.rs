//! The embedding model: two vectors per item, and none per user.

use bailiwick_core::math::{add_scaled, l2_norm, normalize_vector};
use bailiwick_core::ranking::ScoreWeights;

use crate::{LearningError, Matrix};

/// The fewest spectral dimensions that an index holds, if the model has that many.
const INDEXED_SPECTRAL_MIN: usize = 64;

/// The measure of a user's spectral scores.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpectralScale {
    /// The user's own items score 1 on average. So one weight suits users of rare and of popular tastes.
    OwnItems,
    /// The user's vector has length 1. Models of the first release have this scale.
    UnitLength,
}

/// Converts to bfloat16: the upper 16 bits of the nearest value whose lower 16 bits are 0. Ties round to even.
#[inline]
pub fn f32_to_bf16(value: f32) -> u16 {
    let bits = value.to_bits();
    let odd = (bits >> 16) & 1;
    // Values above 3.39e38 would become infinite. No model has such values.
    (bits.wrapping_add(0x7fff + odd) >> 16) as u16
}

/// Converts from bfloat16.
#[inline]
pub fn bf16_to_f32(half: u16) -> f32 {
    f32::from_bits(u32::from(half) << 16)
}

/// An embedding model with two vectors per item. The target vector is the item's direction as a recommendation. The
/// history vector stands for the item in a user's history.
///
/// A user's vector is the normalized sum of the history vectors of their items. A score is a cosine.
///
/// [`EmbeddingModel::with_spectral_part`] adds spectral dimensions behind the contrastive ones. Each part of a user's
/// vector then has its own scale, and [`EmbeddingModel::score_weights`] weighs the parts.
#[derive(Debug, Clone, PartialEq)]
pub struct EmbeddingModel {
    targets: Matrix,
    history: Matrix,
    /// Number of dimensions of the contrastive part.
    contrastive_dimensions: usize,
    spectral_scale: SpectralScale,
    score_weights: ScoreWeights,
}

impl EmbeddingModel {
    /// Creates a model from vectors, items x dimensions each. Target vectors are scaled to length 1. An item counts
    /// as unknown if either of its vectors is zero.
    ///
    /// # Errors
    /// [`LearningError::ShapeMismatch`] if the two matrices differ in shape.
    pub fn new(mut targets: Matrix, history: Matrix) -> Result<Self, LearningError> {
        history.expect_shape(targets.shape())?;
        for row in targets.rows_mut().filter(|row| l2_norm(row) > 0.0) {
            normalize_vector(row);
        }
        Self::from_raw_vectors(targets, history)
    }

    /// Creates a model from unit target vectors and history vectors that another process sent. It keeps every bit, so
    /// that all domains compute with the same numbers.
    ///
    /// # Errors
    /// [`LearningError::ShapeMismatch`] if the two matrices differ in shape.
    pub fn from_raw_vectors(targets: Matrix, history: Matrix) -> Result<Self, LearningError> {
        history.expect_shape(targets.shape())?;
        let contrastive_dimensions = targets.shape().1;
        let spectral_scale = SpectralScale::OwnItems;
        let score_weights = ScoreWeights::DEFAULT;
        Ok(Self { targets, history, contrastive_dimensions, spectral_scale, score_weights })
    }

    /// Adds a spectral part behind the vectors. The length of its target vectors says how much they count.
    ///
    /// # Errors
    /// [`LearningError::ShapeMismatch`] if the other model has another number of items.
    pub fn with_spectral_part(&self, other: &Self) -> Result<Self, LearningError> {
        Ok(Self {
            targets: self.targets.concat_columns(&other.targets)?,
            history: self.history.concat_columns(&other.history)?,
            contrastive_dimensions: self.dimensions(),
            spectral_scale: self.spectral_scale,
            score_weights: self.score_weights,
        })
    }

    /// Sets the measure of spectral scores.
    #[must_use]
    pub fn with_spectral_scale(self, spectral_scale: SpectralScale) -> Self {
        Self { spectral_scale, ..self }
    }

    /// The measure of spectral scores.
    pub fn spectral_scale(&self) -> SpectralScale {
        self.spectral_scale
    }

    /// Multiplies each dimension of the target vectors by its factor. Dimensions without a factor are dropped.
    pub(crate) fn scale_dimensions(self, factors: &[f32]) -> Result<Self, LearningError> {
        let kept = 0..factors.len().min(self.dimensions());
        let targets = self.targets.copy_columns(kept.clone()).scale_columns(factors);
        Self::from_raw_vectors(targets, self.history.copy_columns(kept))
    }

    /// Sets where the spectral part starts, for a model that another process sent in one piece.
    ///
    /// # Errors
    /// [`LearningError::ShapeMismatch`] if vectors have fewer dimensions.
    pub fn with_contrastive_dimensions(
        self,
        contrastive_dimensions: usize,
    ) -> Result<Self, LearningError> {
        if contrastive_dimensions <= self.dimensions() {
            Ok(Self { contrastive_dimensions, ..self })
        } else {
            let (rows, columns) = self.targets.shape();
            Err(LearningError::ShapeMismatch {
                found: (rows, columns),
                expected: (rows, contrastive_dimensions),
            })
        }
    }

    /// Sets the weights of the score components.
    #[must_use]
    pub fn with_score_weights(self, score_weights: ScoreWeights) -> Self {
        Self { score_weights, ..self }
    }

    /// The weights of the score components.
    pub fn score_weights(&self) -> ScoreWeights {
        self.score_weights
    }

    /// Number of dimensions of a vector.
    pub fn dimensions(&self) -> usize {
        self.targets.shape().1
    }

    /// Number of dimensions of the contrastive part. These are all dimensions if there is no spectral part.
    pub fn contrastive_dimensions(&self) -> usize {
        self.contrastive_dimensions
    }

    /// Number of leading dimensions that an index holds. They are enough to find candidates, which are then scored
    /// by all dimensions.
    pub fn indexed_dimensions(&self) -> usize {
        let spectral = (self.contrastive_dimensions / 2).max(INDEXED_SPECTRAL_MIN);
        self.dimensions().min(self.contrastive_dimensions.saturating_add(spectral))
    }

    /// The contrastive part of an item's target vector, by which items are compared. `None` outside the catalog.
    pub fn embedding(&self, item: u32) -> Option<&[f32]> {
        self.targets.row(item as usize)?.get(..self.contrastive_dimensions)
    }

    /// The target vectors, items x dimensions.
    pub fn target_vectors(&self) -> &Matrix {
        &self.targets
    }

    /// The history vectors, items x dimensions. A user's vector is pooled from them.
    pub fn history_vectors(&self) -> &Matrix {
        &self.history
    }

    /// Rounds all values to bfloat16. The coordinator sends the model of a round in this form. Gradients are sums
    /// over random examples, and this rounding is far smaller than their random error.
    #[must_use]
    pub fn into_bf16(mut self) -> Self {
        for block in [&mut self.targets, &mut self.history] {
            for v in block.values_mut().iter_mut() {
                *v = bf16_to_f32(f32_to_bf16(*v));
            }
        }
        self
    }

    pub(crate) fn vectors_mut(&mut self) -> (&mut Matrix, &mut Matrix) {
        (&mut self.targets, &mut self.history)
    }

    /// Sets the vectors of some items to zero.
    pub(crate) fn without_items(mut self, is_excluded: impl Fn(u32) -> bool) -> Self {
        for block in [&mut self.targets, &mut self.history] {
            let forgotten = (0..).zip(block.rows_mut()).filter(|(item, _)| is_excluded(*item));
            for (_, row) in forgotten {
                row.fill(0.0);
            }
        }
        self
    }

    /// Returns whether the item has learned vectors, that is, whether any user took it before the model was learned.
    pub fn has_embedding(&self, item: u32) -> bool {
        [&self.targets, &self.history]
            .iter()
            .all(|block| block.row(item as usize).is_some_and(|row| row.iter().any(|v| *v != 0.0)))
    }

    /// Pools weighted items into a user vector, which has length 1 in each part. Unknown items are skipped. `None` if
    /// all are unknown, or if they cancel out.
    pub fn pool_history(&self, taken: impl IntoIterator<Item = (u32, f32)>) -> Option<Vec<f32>> {
        self.pool_history_with_norms(taken).map(|(pooled, _)| pooled)
    }

    /// The same as [`EmbeddingModel::pool_history`], with the norms that both parts had before normalizing.
    pub(crate) fn pool_history_with_norms(
        &self,
        taken: impl IntoIterator<Item = (u32, f32)>,
    ) -> Option<(Vec<f32>, [f32; 2])> {
        let mut pooled = vec![0.0; self.dimensions()];
        for (item, weight) in taken {
            add_scaled(&mut pooled, self.history.row(item as usize).unwrap_or_default(), weight);
        }
        let (first, second) = pooled.split_at_mut_checked(self.contrastive_dimensions)?;
        let usable = l2_norm(first);
        if !usable.is_finite() || usable <= bailiwick_core::math::NORM_MIN {
            return None;
        }
        let lengths = [normalize_vector(first), normalize_vector(second)];
        Some((pooled, lengths))
    }

    /// The cosine of every item with a user vector, in the contrastive part. -1 for unknown items.
    pub fn score_catalog(&self, pooled: &[f32]) -> Vec<f32> {
        let of = |row: &[f32]| {
            row.iter().zip(pooled).take(self.contrastive_dimensions).map(|(a, b)| a * b).sum()
        };
        let score = |(item, row)| if self.has_embedding(item) { of(row) } else { -1.0 };
        (0..).zip(self.targets.rows()).map(score).collect()
    }
}
