//! The weights of a model's score, which are also the priors of a blend.

/// The largest weight allowed.
const WEIGHT_MAX: f32 = 100.0;

/// Weights of the score components. The best item of a list scores 1, and that of the vectors about as much.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ScoreWeights {
    /// Weight of the learned vectors, both parts together.
    pub embedding: f32,
    /// Weight of the vectors' spectral part. The contrastive part counts 1.
    pub spectral: f32,
    /// Weight of the item neighbors.
    pub co_occurrence: f32,
    /// Weight of the graph filter.
    pub filter: f32,
    /// Weight of the text neighbors.
    pub texts: f32,
}

impl ScoreWeights {
    /// The weights of a model that had no weight search.
    pub const DEFAULT: Self =
        Self { embedding: 1.0, spectral: 0.5, co_occurrence: 0.08, filter: 0.04, texts: 0.06 };

    /// Creates weights in the order of [`ScoreWeights::to_array`].
    pub fn from_array([embedding, spectral, co_occurrence, filter, texts]: [f32; 5]) -> Self {
        Self { embedding, spectral, co_occurrence, filter, texts }
    }

    /// Returns the weights in the order of the fields.
    pub fn to_array(self) -> [f32; 5] {
        [self.embedding, self.spectral, self.co_occurrence, self.filter, self.texts]
    }

    /// The weight of both lists that are counted from users.
    pub fn taken_together(&self) -> f32 {
        self.co_occurrence + self.filter
    }

    /// Returns whether every weight is from 0 to 100.
    pub fn is_usable(&self) -> bool {
        self.to_array().iter().all(|weight| (0.0..=WEIGHT_MAX).contains(weight))
    }
}

impl Default for ScoreWeights {
    fn default() -> Self {
        Self::DEFAULT
    }
}
