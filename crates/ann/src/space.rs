//! Vector spaces: the model, the dimensions and the metric of comparable vectors.

use bailiwick_core::ranking::ItemIndex;

use crate::error::AnnError;
use crate::quantized::dispatch;

/// The dense number that the caller gives an item: the row of its vector. This is another name for [`ItemIndex`].
pub type RowId = ItemIndex;

/// The greatest number of dimensions of a space.
pub const DIMENSIONS_MAX: usize = bailiwick_core::limits::VECTOR_DIMENSIONS_MAX;
/// The greatest magnitude of one value. The sum of [`DIMENSIONS_MAX`] such squares still fits in `f32`.
pub const VALUE_MAX: f32 = 1e15;
/// Row numbers stay below this, so that tables indexed by row stay small.
pub const ROW_LIMIT: RowId = 1 << 28;

/// The way to compare two vectors. A greater score is better under each metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Metric {
    /// Cosine of the angle, -1 to 1. Vectors are stored at unit length.
    Cosine,
    /// Inner product: direction and length count.
    InnerProduct,
    /// The negated squared Euclidean distance, 0 at best.
    L2,
}

/// The space of some vectors. Vectors of different spaces are never compared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VectorSpace {
    /// The model that made the vectors.
    pub model: String,
    /// Values of each vector.
    pub dimensions: usize,
    /// The metric that compares them.
    pub metric: Metric,
}

impl VectorSpace {
    /// Returns the space if its number of dimensions is allowed.
    ///
    /// # Errors
    /// [`AnnError::Dimensions`] for zero or too many dimensions.
    pub fn new(
        model: impl Into<String>,
        dimensions: usize,
        metric: Metric,
    ) -> Result<Self, AnnError> {
        let space = Self { model: model.into(), dimensions, metric };
        space.check().map(|()| space)
    }

    pub(crate) fn check(&self) -> Result<(), AnnError> {
        if (1..=DIMENSIONS_MAX).contains(&self.dimensions) {
            Ok(())
        } else {
            Err(AnnError::Dimensions { found: self.dimensions, max: DIMENSIONS_MAX })
        }
    }

    /// Returns a vector or query in the form in which it is stored and compared: checked, without negative zeros, and
    /// at unit length for cosine.
    pub fn prepare_vector(&self, vector: &[f32]) -> Result<Vec<f32>, AnnError> {
        if vector.len() != self.dimensions {
            return Err(AnnError::LengthMismatch {
                found: vector.len(),
                expected: self.dimensions,
            });
        }
        check_values(vector)?;
        match self.metric {
            Metric::Cosine => scale_to_unit(vector).ok_or(AnnError::ZeroVector),
            Metric::InnerProduct | Metric::L2 => Ok(vector.iter().map(|v| v + 0.0).collect()),
        }
    }

    /// Checks a stored vector: [`VectorSpace::prepare_vector`] must be able to return it, up to the rounding of its
    /// length.
    pub(crate) fn check_prepared(&self, vector: &[f32]) -> Result<(), AnnError> {
        check_values(vector)?;
        let has_unit_length =
            self.metric != Metric::Cosine || (dispatch::dot(vector, vector) - 1.0).abs() < 0.02;
        has_unit_length.ok_or(AnnError::ZeroVector)
    }

    /// Returns the exact score of two vectors of this space. For the cosine, neither may be longer than 1.
    #[must_use]
    #[inline]
    pub fn score_pair(&self, a: &[f32], b: &[f32]) -> f32 {
        match self.metric {
            Metric::Cosine => dispatch::dot(a, b).clamp(-1.0, 1.0),
            Metric::InnerProduct => dispatch::dot(a, b),
            Metric::L2 => -dispatch::squared_distance(a, b),
        }
    }
}

impl std::fmt::Display for VectorSpace {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "model `{}`, {} dimensions, {:?}", self.model, self.dimensions, self.metric)
    }
}

fn check_values(vector: &[f32]) -> Result<(), AnnError> {
    let bad = |v: &f32| v.abs().to_bits() > VALUE_MAX.to_bits();
    // Without an early end, all values are checked at once.
    if !vector.iter().fold(false, |has_bad, v| has_bad | bad(v)) {
        return Ok(());
    }
    match vector.iter().enumerate().find(|(_, v)| bad(v)) {
        Some((at, &value)) => Err(AnnError::Value { at, value, max: VALUE_MAX }),
        None => Ok(()),
    }
}

/// Returns the vector at unit length, or `None` for a zero vector. It computes in `f64`, so that tiny and huge values
/// keep their direction.
fn scale_to_unit(vector: &[f32]) -> Option<Vec<f32>> {
    let norm = vector.iter().map(|&v| f64::from(v).powi(2)).sum::<f64>().sqrt();
    if norm == 0.0 {
        return None;
    }
    let share = 1.0 / norm;
    #[expect(clippy::cast_possible_truncation, reason = "a share of the norm fits")]
    Some(vector.iter().map(|&v| (f64::from(v) * share) as f32 + 0.0).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(metric: Metric, vector: &[f32], good: bool) {
        let space = VectorSpace::new("m", 3, metric).unwrap();
        assert_eq!(space.prepare_vector(vector).is_ok(), good, "{metric:?} {vector:?}");
    }

    #[test]
    fn what_cannot_be_compared_is_refused() {
        for metric in [Metric::Cosine, Metric::InnerProduct, Metric::L2] {
            check(metric, &[1.0, 2.0, 3.0], true);
            check(metric, &[1.0, 2.0], false);
            check(metric, &[1.0, f32::NAN, 3.0], false);
            check(metric, &[1.0, f32::INFINITY, 3.0], false);
            check(metric, &[1.0, 1e30, 3.0], false);
            check(metric, &[0.0; 3], metric != Metric::Cosine);
        }
        assert!(VectorSpace::new("m", 0, Metric::L2).is_err());
        assert!(VectorSpace::new("m", DIMENSIONS_MAX + 1, Metric::L2).is_err());
    }

    #[test]
    fn tiny_and_huge_vectors_keep_their_direction() {
        let space = VectorSpace::new("m", 2, Metric::Cosine).unwrap();
        for scale in [1e-38, 1e-20, 1.0, 1e14] {
            let v = space.prepare_vector(&[3.0 * scale, 4.0 * scale]).unwrap();
            assert!((v[0] - 0.6).abs() < 1e-5 && (v[1] - 0.8).abs() < 1e-5, "{scale}: {v:?}");
        }
    }
}
