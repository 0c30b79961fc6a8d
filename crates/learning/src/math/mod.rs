//! Dense matrices, eigenvectors, fixed-point numbers and the choice of the best scores.

pub(crate) mod eigen;
pub(crate) mod fixed_point;
pub(crate) mod matmul;
pub(crate) mod matrix;
pub(crate) mod products;
pub(crate) mod select;
