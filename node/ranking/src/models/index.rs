//! The vector index over a model's target vectors. One node builds it, and the others read
//! it from the model's file.

use bailiwick_ann::{AnnError, IndexOptions, LiveIndex, Metric, VectorPrecision, VectorSpace};
use bailiwick_learning::EmbeddingModel;

use crate::models::tune_index;

/// Number of unmerged vectors at which the index merges.
const MERGE_THRESHOLD: usize = 131_072;
/// Largest difference of a value in the index from that in the model, relative to the largest value. The index stores
/// twelve bits per value, to a thirtieth of a unit. The largest value has 127 units.
const ROUNDING_ERROR_MAX: f32 = 1.0 / (127.0 * 29.0);

fn vector_space(model: &EmbeddingModel) -> Result<VectorSpace, AnnError> {
    VectorSpace::new("learned", model.dimensions(), Metric::Cosine)
}

fn index_options() -> IndexOptions {
    // The model computes the scores. The index only finds near items.
    IndexOptions {
        threads: 1,
        vector_precision: VectorPrecision::Rounded,
        ..IndexOptions::default()
    }
}

/// Builds the index over the items with learned vectors. Rows are item numbers. Computes for long.
pub(crate) fn build(model: &EmbeddingModel) -> Result<LiveIndex, AnnError> {
    let index = LiveIndex::new(vector_space(model)?, index_options())?;
    for (number, direction) in known_embeddings(model) {
        index.upsert(number, direction)?;
        if index.unmerged_len() >= MERGE_THRESHOLD {
            index.merge()?;
        }
    }
    index.merge()?;
    tune_index(&index)?;
    Ok(index)
}

/// Reads an index from a file. `None` if it does not hold exactly this model's target vectors.
pub(crate) fn read(bytes: &[u8], model: &EmbeddingModel) -> Option<LiveIndex> {
    let index = LiveIndex::from_bytes(bytes, &vector_space(model).ok()?, index_options()).ok()?;
    let greatest = known_embeddings(model)
        .flat_map(|(_, direction)| direction)
        .fold(0.0_f32, |m, v| m.max(v.abs()));
    let off = greatest * ROUNDING_ERROR_MAX;
    let near = |a: &[f32], b: &[f32]| a.iter().zip(b).all(|(a, b)| (a - b).abs() <= off);
    let same = |(number, direction): (u32, &[f32])| {
        index.vector(number).is_some_and(|found| near(&found, direction))
    };
    (index.len() == known_embeddings(model).count() && known_embeddings(model).all(same))
        .then_some(index)
}

fn known_embeddings(model: &EmbeddingModel) -> impl Iterator<Item = (u32, &[f32])> {
    (0..).zip(model.target_vectors().rows()).filter(|(number, _)| model.has_embedding(*number))
}
