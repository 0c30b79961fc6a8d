//! The mean of the items' own vectors. Those of a text model all point much the same way, so scores subtract it.

/// The mean is taken as if this many vectors of zeros were there too. Otherwise two items would always be opposites.
const PRIOR_VECTORS: f64 = 10.0;

/// The sum of all vectors in the catalog.
#[derive(Default)]
pub(super) struct VectorSum {
    sum: Vec<f64>,
    count: f64,
}

impl VectorSum {
    /// Adds a vector `times` times. -1 removes it.
    pub(super) fn add(&mut self, vector: &[f32], times: f64) {
        self.sum.resize(vector.len(), 0.0);
        for (sum, value) in self.sum.iter_mut().zip(vector) {
            *sum += times * f64::from(*value);
        }
        self.count += times;
    }

    pub(super) fn mean(&self) -> Vec<f32> {
        self.sum.iter().map(|sum| (sum / (self.count + PRIOR_VECTORS)) as f32).collect()
    }
}
