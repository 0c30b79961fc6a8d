//! The similarity between items of a shortlist, computed once and cached.

use std::borrow::Cow;
use std::cell::OnceCell;

use super::{ItemIndex, ItemLookup};
use crate::math::dot;
use crate::simd::{SimdKernel, dispatch};

/// The most dot products that are cached: those of a shortlist of about a thousand items.
const CACHED_PRODUCTS_MAX: usize = 1 << 20;

/// The embeddings of a shortlist, with the dot products computed so far. A slate is built several times, mostly from
/// the same items. The cache computes each item's dot products only once.
pub(super) struct SimilarityCache<'a> {
    embeddings: Vec<&'a [f32]>,
    dot_products: Vec<OnceCell<Vec<f32>>>,
}

impl<'a> SimilarityCache<'a> {
    pub(super) fn new(catalog: &'a dyn ItemLookup, ranked: &[(ItemIndex, f32)]) -> Self {
        let embedding =
            |(index, _): &(ItemIndex, f32)| catalog.embedding(*index).unwrap_or_default();
        let embeddings: Vec<&[f32]> = ranked.iter().map(embedding).collect();
        let kept = embeddings.len().pow(2) <= CACHED_PRODUCTS_MAX;
        let dot_products = if kept { vec![OnceCell::new(); embeddings.len()] } else { Vec::new() };
        Self { embeddings, dot_products }
    }

    /// Returns the dot products of all items with the item at `place`. They are 0 for an item without an embedding.
    #[expect(clippy::indexing_slicing, reason = "`place` is a place of the shortlist")]
    pub(super) fn dot_products_with(&self, place: usize) -> Cow<'_, [f32]> {
        let find = || {
            let other = self.embeddings[place];
            dispatch(DotProductsKernel { directions: &self.embeddings, other })
        };
        match self.dot_products.get(place) {
            Some(cached) => Cow::Borrowed(cached.get_or_init(find)),
            None => Cow::Owned(find()),
        }
    }
}

/// Computes the dot products of all embeddings with one vector.
struct DotProductsKernel<'a> {
    directions: &'a [&'a [f32]],
    other: &'a [f32],
}

impl SimdKernel for DotProductsKernel<'_> {
    type Output = Vec<f32>;

    #[inline(always)]
    fn run(self) -> Self::Output {
        self.directions.iter().map(|embedding| dot(embedding, self.other)).collect()
    }
}
