//! The search for the items nearest to the seeds' vector.

use std::sync::OnceLock;

use bailiwick_ann::{AnnError, Bitmap, Filter, LiveIndex};
use bailiwick_core::ranking::{ItemFilter, ItemIndex, ItemLookup as _, ItemSet};

use crate::catalog::{CatalogView, PassingItems};

/// The number of nearest items that a history caches: the 100 that a source wants, and spares for those that a
/// request drops.
const CACHED_HITS: usize = 128;
/// If at most one item in this many passes, the index gets them as a set. It can then score them instead of searching.
const LISTED_SHARE: usize = 16;

/// The facts about a request's filters that a search has without asking them.
#[derive(Clone, Copy, Default)]
pub(in crate::recommend) struct SearchBounds<'a> {
    /// The only items that can pass.
    pub(in crate::recommend) passing: Option<&'a PassingItems>,
    /// All items of the seeds' history, if the filters drop them all.
    pub(in crate::recommend) seen: Option<&'a ItemSet>,
    /// The session's items, if the filters keep them. No seeded source scores them, since each is most similar to itself.
    pub(in crate::recommend) returning: Option<&'a ItemSet>,
}

/// The available items that are nearest to a history and not in it, best first.
#[derive(Default)]
pub(super) struct CachedHits(OnceLock<Vec<ItemIndex>>);

impl CachedHits {
    pub(super) const BYTES_MAX: usize = CACHED_HITS * size_of::<ItemIndex>();
}

/// A search in a vector index, which may number its items differently from the catalog.
pub(super) struct IndexSearch<'a, N, R> {
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) vector_index: &'a LiveIndex,
    pub(super) query: &'a [f32],
    pub(super) cache: &'a CachedHits,
    pub(super) bounds: SearchBounds<'a>,
    /// Turns a catalog index into the item's number in the vector index.
    pub(super) to_number: N,
    /// Turns a number in the vector index into the item's catalog index.
    pub(super) to_index: R,
}

impl<N: Fn(ItemIndex) -> Option<u32>, R: Fn(u32) -> Option<ItemIndex>> IndexSearch<'_, N, R> {
    pub(super) fn find_nearest(
        &self,
        wanted: usize,
        filter: &ItemFilter<'_>,
    ) -> Result<Vec<ItemIndex>, AnnError> {
        if let Some(indices) = filter.passing_items() {
            return self.search_among(
                wanted,
                indices.iter().copied().filter(|index| filter.allows(*index)),
            );
        }
        if let Some(few) = self
            .bounds
            .passing
            .filter(|indices| indices.count() * LISTED_SHARE <= self.vector_index.len())
        {
            // The other filters seldom drop an item, so they check only the hits.
            let mut hits = self.search_among(wanted, few.iter())?;
            let found = hits.len();
            hits.retain(|index| filter.allows(*index));
            if found < wanted || hits.len() * 2 > wanted {
                return Ok(hits);
            }
        }
        if let SearchBounds { passing: None, seen: Some(seen), .. } = self.bounds
            && wanted < CACHED_HITS
        {
            let cached = self.find_cached_hits(seen)?;
            let hits: Vec<_> = filter.select(cached.iter().copied()).take(wanted).collect();
            if hits.len() == wanted || cached.len() < CACHED_HITS {
                return Ok(hits);
            }
        }
        self.search_where(wanted, |index| {
            self.bounds.passing.is_none_or(|indices| indices.contains(index))
                && filter.allows(index)
        })
    }

    /// Returns the nearest items that are new to the history. Only the first call searches.
    fn find_cached_hits(&self, seen: &ItemSet) -> Result<&[ItemIndex], AnnError> {
        if let Some(hits) = self.cache.0.get() {
            return Ok(hits);
        }
        let hits = self.search_where(CACHED_HITS, |index| self.is_new(index, seen))?;
        Ok(self.cache.0.get_or_init(|| hits))
    }

    fn search_among(
        &self,
        count: usize,
        indices: impl Iterator<Item = ItemIndex>,
    ) -> Result<Vec<ItemIndex>, AnnError> {
        let numbers: Bitmap = indices.filter_map(&self.to_number).collect();
        self.search_index(count, Filter::Rows(&numbers))
    }

    fn search_where(
        &self,
        count: usize,
        passes: impl Fn(ItemIndex) -> bool,
    ) -> Result<Vec<ItemIndex>, AnnError> {
        self.search_index(
            count,
            Filter::Where(&|number| (self.to_index)(number).is_some_and(&passes)),
        )
    }

    fn search_index(&self, count: usize, filter: Filter<'_>) -> Result<Vec<ItemIndex>, AnnError> {
        let hits = self.vector_index.search(
            self.query,
            count,
            count.max(self.vector_index.ef()),
            filter,
        )?;
        Ok(hits.into_iter().filter_map(|hit| (self.to_index)(hit.row)).collect())
    }

    fn is_new(&self, index: ItemIndex, seen: &ItemSet) -> bool {
        let is_available = || self.catalog.metadata(index).is_some_and(|item| item.available);
        !seen.contains(index) && (self.catalog.open_since(index).is_some() || is_available())
    }
}
