//! The leading directions of a tall matrix: its left singular vectors, found through its small Gram matrix.

use nalgebra::{DMatrix, Dyn, SymmetricEigen};

use crate::Matrix;

/// The smallest singular value that products in single precision can tell from 0, relative to the largest one.
const SINGULAR_RATIO_MIN: f64 = 3e-4;
/// The most QR steps for each eigenvalue. Two or three are usual.
const STEPS_PER_VALUE_MAX: usize = 100;

/// Returns orthonormal columns that span those of `tall`, and their singular values, largest first.
///
/// A value that is lost in rounding is returned as 0. Its column is then shorter than 1 and not dropped, so a later
/// step of a power iteration can still find that direction.
pub(crate) fn find_singular_vectors(tall: &Matrix) -> (Matrix, Vec<f32>) {
    let (rows, columns) = tall.shape();
    let Some(eigen) = decompose_gram(DMatrix::from_vec(columns, columns, tall.gram_matrix()))
    else {
        return (Matrix::zeros(rows, columns), vec![0.0; columns]);
    };
    let values = eigen.eigenvalues.iter().map(|square| square.max(0.0).sqrt());
    let mut pairs: Vec<_> = values.zip(eigen.eigenvectors.column_iter()).collect();
    pairs.sort_by(|a, b| b.0.total_cmp(&a.0));
    let least = pairs.first().map_or(0.0, |(value, _)| value * SINGULAR_RATIO_MIN);
    let mut rotation = Vec::with_capacity(columns * columns);
    for (value, direction) in &pairs {
        rotation.extend(direction.iter().map(|entry| (entry / value.max(least)) as f32));
    }
    let values = pairs.iter().map(|(value, _)| if *value > least { *value as f32 } else { 0.0 });
    (tall.multiply_transposed(&Matrix::from_finite(columns, columns, rotation)), values.collect())
}

/// Decomposes a Gram matrix. `None` if it is zero, or if no finite result is found.
///
/// The library judges convergence relative to the eigenvalues. Among many that are nearly 0 it can return NaN.
/// Few users give such a matrix, so all eigenvalues are shifted away from 0 first.
fn decompose_gram(mut gram: DMatrix<f64>) -> Option<SymmetricEigen<f64, Dyn>> {
    let shift = Some(gram.iter().copied().fold(0.0, f64::max)).filter(|most| *most > 0.0)?;
    let size = gram.nrows();
    for diagonal in gram.iter_mut().step_by(size + 1) {
        *diagonal += shift;
    }
    let mut eigen = SymmetricEigen::try_new(gram, f64::EPSILON, size * STEPS_PER_VALUE_MAX)?;
    for value in eigen.eigenvalues.iter_mut() {
        *value -= shift;
    }
    let is_finite = eigen.eigenvalues.iter().chain(&eigen.eigenvectors).all(|v| v.is_finite());
    is_finite.then_some(eigen)
}
