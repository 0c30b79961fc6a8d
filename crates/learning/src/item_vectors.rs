//! Item vectors for a catalog whose items come without vectors. Learning them takes seconds.
//!
//! They are the leading eigenvectors of `B X' A X B`, found by block power iteration. Each user has a row in `X`, with a 1
//! for each of their items. For a user with `n` items, `A` is `n^-1/2`. For an item with `d` users, `B` is `d^-1/4`.

use bailiwick_core::math::add_scaled;
use bailiwick_core::policy::SupportFloor;

use crate::math::eigen::find_singular_vectors;
use crate::{InteractionMatrix, LearningError, Matrix, TrainingOptions};

/// Number of power iterations. More of them hardly change the order of recommendations.
const ITERATIONS: u32 = 8;
const ITEM_EXPONENT: f32 = 0.25;

/// Learns a vector of `dimensions` values for each item. Items with the same users get vectors of high cosine
/// similarity. An item below the built-in floor gets a vector of zeros.
///
/// # Errors
/// [`LearningError::NoUpdates`] without a domain, [`LearningError::ShapeMismatch`] if the domains' catalogs differ.
#[expect(clippy::indexing_slicing, reason = "all domains have the same items")]
pub fn learn_item_vectors(
    domains: &[InteractionMatrix],
    dimensions: usize,
) -> Result<Matrix, LearningError> {
    let items = domains.first().ok_or(LearningError::NoUpdates)?.item_count();
    let mut users = InteractionMatrix::new(items);
    for domain in domains {
        if domain.item_count() != items {
            let found = (domain.item_count(), dimensions);
            return Err(LearningError::ShapeMismatch { found, expected: (items, dimensions) });
        }
        domain.rows().try_for_each(|taken| users.push(taken, usize::MAX))?;
    }
    let counts = users.count_item_users();
    let users =
        users.retain_items(|item| counts[item as usize] >= SupportFloor::default().item_min);
    let scales: Vec<_> = counts.iter().map(|d| (*d.max(&1) as f32).powf(-ITEM_EXPONENT)).collect();
    // A few more columns let the last wanted ones converge.
    let columns = dimensions + dimensions / 16 + 2;
    let mut basis = Matrix::from_seed(items, columns, TrainingOptions::default().seed);
    let mut eigenvalues = Vec::new();
    for _ in 0..ITERATIONS {
        let product = multiply_by_users(&users, &basis.scale_rows(&scales));
        (basis, eigenvalues) = find_singular_vectors(&product.scale_rows(&scales));
    }
    // A cosine drops an item's length, so the weak directions would decide. Each counts by its eigenvalue.
    let greatest = eigenvalues[0].max(f32::MIN_POSITIVE);
    let weights: Vec<_> = eigenvalues.iter().map(|value| (value / greatest).sqrt()).collect();
    Ok(basis.into_leading_columns(dimensions).scale_columns(&weights))
}

/// Returns `X' A X M`.
#[expect(clippy::indexing_slicing, reason = "the users took only items that have a row")]
fn multiply_by_users(users: &InteractionMatrix, block: &Matrix) -> Matrix {
    let (items, columns) = block.shape();
    let mut product = Matrix::zeros(items, columns);
    let mut rows: Vec<_> = product.rows_mut().collect();
    for taken in users.rows() {
        let mut pooled = vec![0.0; columns];
        for &item in taken {
            add_scaled(&mut pooled, block.index_row(item as usize), 1.0);
        }
        for &item in taken {
            add_scaled(rows[item as usize], &pooled, (taken.len() as f32).sqrt().recip());
        }
    }
    product
}
