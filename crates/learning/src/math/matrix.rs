//! Dense matrices of items by dimensions. The coordinator and the domains exchange them.

use bailiwick_core::rng::SplitMix64;

use crate::LearningError;

/// A dense matrix of `rows` x `columns` numbers, row after row.
#[derive(Debug, Clone, PartialEq)]
pub struct Matrix {
    rows: usize,
    columns: usize,
    values: Vec<f32>,
}

impl Matrix {
    /// Creates a matrix of zeros.
    pub fn zeros(rows: usize, columns: usize) -> Self {
        Self { rows, columns, values: vec![0.0; rows.saturating_mul(columns)] }
    }

    /// Creates a matrix from these values, row after row.
    ///
    /// # Errors
    /// [`LearningError::ShapeMismatch`] if there are not `rows` x `columns` values, [`LearningError::NotFinite`] if
    /// one is not finite.
    pub fn new(rows: usize, columns: usize, values: Vec<f32>) -> Result<Self, LearningError> {
        if rows.checked_mul(columns) != Some(values.len()) {
            let found = (values.len().checked_div(columns).unwrap_or(0), columns);
            return Err(LearningError::ShapeMismatch { found, expected: (rows, columns) });
        }
        match values.iter().position(|value| !value.is_finite()) {
            Some(at) => Err(LearningError::NotFinite { row: at / columns }),
            None => Ok(Self { rows, columns, values }),
        }
    }

    /// Creates a matrix of values between -1 and 1. They follow from the seed alone, so every domain can make them.
    pub fn from_seed(rows: usize, columns: usize, seed: u64) -> Self {
        let mut rng = SplitMix64::new(seed);
        let values = (0..rows.saturating_mul(columns)).map(|_| rng.next_centered_f32()).collect();
        Self { rows, columns, values }
    }

    /// Rows and columns.
    pub fn shape(&self) -> (usize, usize) {
        (self.rows, self.columns)
    }

    /// All values, row after row.
    pub fn values(&self) -> &[f32] {
        &self.values
    }

    pub(crate) fn values_mut(&mut self) -> &mut [f32] {
        &mut self.values
    }

    /// The rows, in order.
    pub fn rows(&self) -> impl Iterator<Item = &[f32]> {
        // A matrix without columns has no values. `max` avoids chunks of size 0, which would panic.
        self.values.chunks_exact(self.columns.max(1))
    }

    pub(crate) fn rows_mut(&mut self) -> impl Iterator<Item = &mut [f32]> {
        self.values.chunks_exact_mut(self.columns.max(1))
    }

    /// One row. `None` outside the matrix.
    pub fn row(&self, row: usize) -> Option<&[f32]> {
        let start = row.checked_mul(self.columns)?;
        self.values.get(start..start.checked_add(self.columns)?)
    }

    /// One row, which must lie inside the matrix.
    #[inline(always)]
    #[expect(clippy::indexing_slicing, reason = "the caller has checked the row against the shape")]
    pub(crate) fn index_row(&self, row: usize) -> &[f32] {
        &self.values[row * self.columns..(row + 1) * self.columns]
    }

    /// Keeps the first `columns` columns, or all if there are no more.
    #[must_use]
    pub fn into_leading_columns(self, columns: usize) -> Self {
        if columns >= self.columns {
            return self;
        }
        let values = self.rows().flat_map(|row| row.iter().take(columns)).copied().collect();
        Self { rows: self.rows, columns, values }
    }

    /// Multiplies each row by its factor.
    pub(crate) fn scale_rows(mut self, factors: &[f32]) -> Self {
        for (row, factor) in self.rows_mut().zip(factors) {
            for value in row.iter_mut() {
                *value *= factor;
            }
        }
        self
    }

    /// Multiplies each column by its factor. Columns without a factor become 0.
    pub(crate) fn scale_columns(mut self, factors: &[f32]) -> Self {
        for row in self.rows_mut() {
            let factors = factors.iter().copied().chain(std::iter::repeat(0.0));
            for (value, factor) in row.iter_mut().zip(factors) {
                *value *= factor;
            }
        }
        self
    }

    /// Adds another matrix of the same shape.
    pub(crate) fn add(&mut self, other: &Self) {
        for (sum, value) in self.values.iter_mut().zip(&other.values) {
            *sum += value;
        }
    }

    pub(crate) fn expect_shape(&self, expected: (usize, usize)) -> Result<(), LearningError> {
        if self.shape() == expected {
            Ok(())
        } else {
            Err(LearningError::ShapeMismatch { found: self.shape(), expected })
        }
    }

    /// Multiplies every value by `factor`.
    pub(crate) fn scale_by(mut self, factor: f32) -> Self {
        for v in &mut self.values {
            *v *= factor;
        }
        self
    }

    /// Creates a matrix from values that are known to be finite.
    pub(crate) fn from_finite(rows: usize, columns: usize, values: Vec<f32>) -> Self {
        Self { rows, columns, values }
    }
}
