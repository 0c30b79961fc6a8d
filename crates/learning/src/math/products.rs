//! Products of whole matrices, on top of the packed kernel.

use bailiwick_core::simd::{SimdKernel, dispatch};

use super::matmul::{PackedLhs, PackedRhs};
use crate::Matrix;

/// The rows that are multiplied at once. They fit a near cache, and their sums keep single precision.
const BLOCK_ROWS: usize = 128;

/// The rows of a matrix, packed to be multiplied with many queries. One pass over them serves a whole batch, which is
/// several times as fast as a pass for each query.
pub(crate) struct RowProducts {
    packed: PackedRhs,
    shape: (usize, usize),
}

impl RowProducts {
    pub(crate) fn new(matrix: &Matrix) -> Self {
        let shape = matrix.shape();
        Self { packed: PackedRhs::from_transposed(matrix.values(), shape.1), shape }
    }

    /// Returns the dot product of each query with every row: one row of the result per query.
    pub(crate) fn multiply(&self, queries: &[f32]) -> Matrix {
        let (rows, depth) = self.shape;
        let product =
            dispatch(ProductKernel(&PackedLhs::from_row_major(queries, depth), &self.packed));
        product.to_matrix(queries.len().checked_div(depth).unwrap_or(0), rows)
    }
}

impl Matrix {
    /// Returns `self * other'`.
    pub(crate) fn multiply_transposed(&self, other: &Self) -> Self {
        let (rows, depth) = self.shape();
        let columns = other.shape().0;
        let products = RowProducts::new(other);
        let mut values = Vec::with_capacity(rows * columns);
        for block in self.values().chunks(BLOCK_ROWS * depth.max(1)) {
            values.extend_from_slice(products.multiply(block).values());
        }
        values.resize(rows * columns, 0.0);
        Self::from_finite(rows, columns, values)
    }

    /// Returns `self' * self`, row after row. The blocks are added in double precision.
    pub(crate) fn gram_matrix(&self) -> Vec<f64> {
        let columns = self.shape().1;
        let mut gram = vec![0.0; columns * columns];
        for block in self.values().chunks(BLOCK_ROWS * columns.max(1)) {
            let left = PackedLhs::from_transposed(block, columns);
            let right = PackedRhs::from_row_major(block, columns);
            let part = dispatch(ProductKernel(&left, &right)).to_matrix(columns, columns);
            for (sum, value) in gram.iter_mut().zip(part.values()) {
                *sum += f64::from(*value);
            }
        }
        gram
    }
}

impl PackedRhs {
    fn to_matrix(&self, rows: usize, columns: usize) -> Matrix {
        let mut matrix = Matrix::zeros(rows, columns);
        let mut places: Vec<_> =
            matrix.rows_mut().map(|row| row.chunks_mut(super::matmul::TILE_COLUMNS)).collect();
        for strip in self.column_strips() {
            for (place, values) in places.iter_mut().filter_map(Iterator::next).zip(strip) {
                for (place, value) in place.iter_mut().zip(values) {
                    *place = *value;
                }
            }
        }
        matrix
    }
}

struct ProductKernel<'a>(&'a PackedLhs, &'a PackedRhs);

impl SimdKernel for ProductKernel<'_> {
    type Output = PackedRhs;

    #[inline(always)]
    fn run(self) -> PackedRhs {
        self.0.matmul(self.1)
    }
}
