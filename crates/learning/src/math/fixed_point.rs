//! Fixed-point matrices. Their sums are exact, so the order of additions does not matter and masks cancel exactly.

use bailiwick_core::simd::{SimdKernel, dispatch};

use crate::{LearningError, Matrix};

/// Fraction bits of a fixed-point number. Values are rounded to the nearest multiple of 2^-36.
pub(crate) const FRACTION_BITS: u32 = 36;
/// Fixed-point steps in 1.0.
const STEPS_PER_UNIT: f64 = (1_u64 << FRACTION_BITS) as f64;
/// 1.5 * 2^52. A number below 2^51 that is added to it has its integer part in the last bits.
const ROUNDER: f64 = 6_755_399_441_055_744.0;

/// A matrix of `rows` x `columns` fixed-point numbers. One step is 2^-36. Additions are modulo 2^64.
#[derive(Clone, PartialEq, Eq)]
pub struct FixedPointMatrix {
    rows: usize,
    columns: usize,
    raw_values: Vec<i64>,
}

impl std::fmt::Debug for FixedPointMatrix {
    /// Shows the shape alone. A domain's sum must not appear in logs.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FixedPointMatrix")
            .field("rows", &self.rows)
            .field("columns", &self.columns)
            .finish()
    }
}

impl FixedPointMatrix {
    /// Creates a matrix of zeros.
    pub fn zeros(rows: usize, columns: usize) -> Self {
        Self { rows, columns, raw_values: vec![0; rows.saturating_mul(columns)] }
    }

    /// Creates a matrix from raw fixed-point values, row after row.
    ///
    /// # Errors
    /// [`LearningError::ShapeMismatch`] if there are not `rows` x `columns` values.
    pub fn new(rows: usize, columns: usize, raw_values: Vec<i64>) -> Result<Self, LearningError> {
        if rows.checked_mul(columns) != Some(raw_values.len()) {
            let found = (raw_values.len().checked_div(columns).unwrap_or(0), columns);
            return Err(LearningError::ShapeMismatch { found, expected: (rows, columns) });
        }
        Ok(Self { rows, columns, raw_values })
    }

    /// Rows and columns.
    pub fn shape(&self) -> (usize, usize) {
        (self.rows, self.columns)
    }

    /// The raw fixed-point values, row after row.
    pub fn raw_values(&self) -> &[i64] {
        &self.raw_values
    }

    /// Adds another matrix.
    ///
    /// # Errors
    /// [`LearningError::ShapeMismatch`] if the other matrix has another shape. Then nothing is added.
    pub fn add(&mut self, other: &Self) -> Result<(), LearningError> {
        other.expect_shape(self.shape())?;
        for (sum, &step) in self.raw_values.iter_mut().zip(&other.raw_values) {
            *sum = sum.wrapping_add(step);
        }
        Ok(())
    }

    pub(crate) fn expect_shape(&self, expected: (usize, usize)) -> Result<(), LearningError> {
        if self.shape() == expected {
            Ok(())
        } else {
            Err(LearningError::ShapeMismatch { found: self.shape(), expected })
        }
    }

    /// The largest absolute raw value.
    pub(crate) fn max_abs_raw(&self) -> u64 {
        dispatch(MaxAbsKernel(&self.raw_values))
    }

    /// Number of values.
    pub(crate) fn value_count(&self) -> f64 {
        self.raw_values.len() as f64
    }

    /// The Frobenius norm: the Euclidean length of all values together.
    pub(crate) fn frobenius_norm(&self) -> f64 {
        dispatch(SumSquaresKernel(&self.raw_values)).sqrt()
    }

    /// Adds `factor` times `values` to a row. The products must be finite and below 2^14. A row outside the matrix is
    /// ignored.
    #[inline(always)]
    pub(crate) fn add_row(&mut self, row: usize, values: &[f32], factor: f32) {
        let start = row.saturating_mul(self.columns);
        if let Some(sums) = self.raw_values.get_mut(start..start.saturating_add(self.columns)) {
            for (sum, &value) in sums.iter_mut().zip(values) {
                *sum = sum.wrapping_add(f32_to_fixed(value * factor));
            }
        }
    }

    /// Adds an integer below 2^27 to a value of the first row. A column outside the matrix is ignored.
    pub(crate) fn add_integer(&mut self, column: usize, count: usize) {
        if let Some(sum) = self.raw_values.get_mut(column) {
            *sum = sum.wrapping_add((count as i64).wrapping_shl(FRACTION_BITS));
        }
    }

    /// The integer part of a value of the first row. `None` if the column is outside or the value is negative.
    pub(crate) fn integer_part(&self, column: usize) -> Option<u64> {
        u64::try_from(self.raw_values.get(column)? >> FRACTION_BITS).ok()
    }

    /// Adds Gaussian noise of this deviation to every value, each with a draw of its own. The noise must be below
    /// 2^26.
    pub(crate) fn add_noise(&mut self, deviation: f64, normal: &mut dyn FnMut() -> f64) {
        for step in &mut self.raw_values {
            *step = step.wrapping_add((normal() * deviation * STEPS_PER_UNIT).round() as i64);
        }
    }

    /// Multiplies every value by `factor` and rounds it.
    pub(crate) fn scale_by(&mut self, factor: f64) {
        for step in &mut self.raw_values {
            *step = (*step as f64 * factor).round() as i64;
        }
    }

    /// Sets a value of the first row to 0. A column outside the matrix is ignored.
    pub(crate) fn clear_value(&mut self, column: usize) {
        if let Some(step) = self.raw_values.get_mut(column) {
            *step = 0;
        }
    }

    /// Converts the values to floating point and multiplies them by `factor`.
    pub fn to_scaled_matrix(&self, factor: f64) -> Matrix {
        let each = factor / STEPS_PER_UNIT;
        let mut values = vec![0.0; self.raw_values.len()];
        dispatch(FixedToFloatKernel { steps: &self.raw_values, each, values: &mut values });
        Matrix::from_finite(self.rows, self.columns, values)
    }
}

/// Finds the largest absolute raw value.
struct MaxAbsKernel<'a>(&'a [i64]);

impl SimdKernel for MaxAbsKernel<'_> {
    type Output = u64;

    #[inline(always)]
    fn run(self) -> u64 {
        let mut most = 0;
        for step in self.0 {
            most = step.unsigned_abs().max(most);
        }
        most
    }
}

/// Sums the squares of all values. Separate partial sums let the processor add several values at once.
struct SumSquaresKernel<'a>(&'a [i64]);

impl SimdKernel for SumSquaresKernel<'_> {
    type Output = f64;

    #[inline(always)]
    fn run(self) -> f64 {
        const LANES: usize = 16;
        let mut sums = [0.0_f64; LANES];
        for steps in self.0.chunks(LANES) {
            for (sum, step) in sums.iter_mut().zip(steps) {
                let value = *step as f64 * (1.0 / STEPS_PER_UNIT);
                *sum += value * value;
            }
        }
        sums.iter().sum()
    }
}

/// Converts raw values to floating point.
struct FixedToFloatKernel<'a> {
    steps: &'a [i64],
    each: f64,
    values: &'a mut [f32],
}

impl SimdKernel for FixedToFloatKernel<'_> {
    type Output = ();

    #[inline(always)]
    fn run(self) {
        for (value, step) in self.values.iter_mut().zip(self.steps) {
            *value = (*step as f64 * self.each) as f32;
        }
    }
}

/// Rounds to fixed point, half to even. An addition of doubles does this for several values at once.
#[inline(always)]
fn f32_to_fixed(value: f32) -> i64 {
    let rounded = f64::from(value) * STEPS_PER_UNIT + ROUNDER;
    (rounded.to_bits() as i64).wrapping_sub(ROUNDER.to_bits() as i64)
}
