//! The embedding model: two vectors per item, and none per user.

use bailiwick_core::math::{NORM_MIN, add_scaled, dot, l2_norm, normalize_vector};

use crate::{LearningError, Matrix};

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
#[derive(Debug, Clone, PartialEq)]
pub struct EmbeddingModel {
    targets: Matrix,
    history: Matrix,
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
        Ok(Self { targets, history })
    }

    /// Number of dimensions of a vector.
    pub fn dimensions(&self) -> usize {
        self.targets.shape().1
    }

    /// An item's target vector, by which items are compared. `None` outside the catalog.
    pub fn embedding(&self, item: u32) -> Option<&[f32]> {
        self.targets.row(item as usize)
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
    #[must_use]
    pub fn without_items(mut self, is_excluded: impl Fn(u32) -> bool) -> Self {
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

    /// Pools weighted items into a user vector of length 1. Unknown items are skipped. `None` if all are unknown, or if
    /// they cancel out.
    pub fn pool_history(&self, taken: impl IntoIterator<Item = (u32, f32)>) -> Option<Vec<f32>> {
        self.pool_history_with_length(taken).map(|(pooled, _)| pooled)
    }

    /// The same as [`EmbeddingModel::pool_history`], with the length of the sum.
    pub(crate) fn pool_history_with_length(
        &self,
        taken: impl IntoIterator<Item = (u32, f32)>,
    ) -> Option<(Vec<f32>, f32)> {
        let mut pooled = vec![0.0; self.dimensions()];
        for (item, weight) in taken {
            add_scaled(&mut pooled, self.history.row(item as usize).unwrap_or_default(), weight);
        }
        let length = normalize_vector(&mut pooled);
        (length.is_finite() && length > NORM_MIN).then_some((pooled, length))
    }

    /// The cosine of every item with a user vector. -1 for unknown items.
    pub fn score_catalog(&self, pooled: &[f32]) -> Vec<f32> {
        let score = |(item, row)| if self.has_embedding(item) { dot(row, pooled) } else { -1.0 };
        (0..).zip(self.targets.rows()).map(score).collect()
    }
}
