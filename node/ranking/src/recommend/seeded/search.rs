//! The search for the items nearest to the seeds' vector.

use std::sync::OnceLock;

use bailiwick_ann::{AnnError, Bitmap, Filter, LiveIndex};
use bailiwick_core::ranking::{ItemFilter, ItemIndex, ItemSet};

use crate::catalog::{CatalogView, PassingItems};
use crate::models::choose_ef;

/// The number of nearest available items that a history caches: the 100 that a source wants, and spares for those that a
/// request drops.
const CACHED_HITS: usize = 128;
/// The cache also has the items that are sold out, so that it outlives a change of stock. It is at most this many times as
/// long for that.
const CACHE_GROWTH_MAX: usize = 4;
/// If at most one item in this many passes, an index with numbers of its own gets them as a set. It can then score them
/// instead of searching.
const LISTED_SHARE: usize = 8;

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

/// The items that are nearest to a history and not in it, best first.
#[derive(Default)]
pub(super) struct CachedHits(OnceLock<NearestItems>);

struct NearestItems {
    indices: Vec<ItemIndex>,
    /// Whether the index has no further items.
    is_complete: bool,
}

impl CachedHits {
    pub(super) fn count_bytes(&self) -> usize {
        self.0.get().map_or(0, |nearest| size_of_val(&*nearest.indices))
    }
}

/// The numbers that a vector index gives to the items, if they are not the catalog's indices.
#[derive(Clone, Copy)]
pub(super) struct OwnNumbers<'a> {
    pub(super) to_number: &'a dyn Fn(ItemIndex) -> Option<u32>,
    pub(super) to_index: &'a dyn Fn(u32) -> Option<ItemIndex>,
}

/// A search in a vector index.
pub(super) struct IndexSearch<'a> {
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) vector_index: &'a LiveIndex,
    pub(super) numbers: Option<OwnNumbers<'a>>,
    pub(super) query: &'a [f32],
    pub(super) cache: &'a CachedHits,
    pub(super) bounds: SearchBounds<'a>,
}

impl IndexSearch<'_> {
    pub(super) fn find_nearest(
        &self,
        wanted: usize,
        filter: &ItemFilter<'_>,
    ) -> Result<Vec<ItemIndex>, AnnError> {
        if let Some(indices) = filter.passing_items() {
            let numbers = self.indices_to_numbers(indices.iter().copied());
            return self.search_index(wanted, Some(&numbers), |index| filter.allows(index));
        }
        if let Some(passing) = self.bounds.passing {
            return self.search_passing(wanted, passing, filter);
        }

        if let Some(seen) = self.bounds.seen
            && wanted < CACHED_HITS
            && let Some(cached) = self.find_cached_hits(seen)?
        {
            let hits: Vec<_> = filter.select(cached.indices.iter().copied()).take(wanted).collect();
            if hits.len() == wanted || cached.is_complete {
                return Ok(hits);
            }
        }
        self.search_index(wanted, None, |index| filter.allows(index))
    }

    fn search_passing(
        &self,
        wanted: usize,
        passing: &PassingItems,
        filter: &ItemFilter<'_>,
    ) -> Result<Vec<ItemIndex>, AnnError> {
        if self.numbers.is_none() {
            self.search_index(wanted, Some(passing.as_bitmap()), |index| filter.allows(index))
        } else if passing.count() * LISTED_SHARE <= self.vector_index.len() {
            let numbers = self.indices_to_numbers(passing.iter());
            self.search_index(wanted, Some(&numbers), |index| filter.allows(index))
        } else {
            self.search_index(wanted, None, |index| passing.contains(index) && filter.allows(index))
        }
    }

    /// Returns the nearest items that are new to the history. Only the first call searches. Returns `None` if so many items
    /// are sold out that the cache would seldom have enough.
    fn find_cached_hits(&self, seen: &ItemSet) -> Result<Option<&NearestItems>, AnnError> {
        let count = CACHED_HITS * self.catalog.len() / self.catalog.count_available().max(1);
        if self.cache.0.get().is_none() && count <= CACHE_GROWTH_MAX * CACHED_HITS {
            let indices = self.search_index(count, None, |index| !seen.contains(index))?;
            let is_complete = indices.len() < count;
            self.cache.0.get_or_init(|| NearestItems { indices, is_complete });
        }
        Ok(self.cache.0.get())
    }

    fn indices_to_numbers(&self, indices: impl Iterator<Item = ItemIndex>) -> Bitmap {
        match self.numbers {
            Some(numbers) => indices.filter_map(numbers.to_number).collect(),
            None => indices.collect(),
        }
    }

    fn number_to_index(&self, number: u32) -> Option<ItemIndex> {
        self.numbers.map_or(Some(number), |numbers| (numbers.to_index)(number))
    }

    /// Returns the nearest items that pass. If they are all `among` some numbers, the index can plan by those.
    fn search_index(
        &self,
        count: usize,
        among: Option<&Bitmap>,
        passes: impl Fn(ItemIndex) -> bool,
    ) -> Result<Vec<ItemIndex>, AnnError> {
        let accepts: &dyn Fn(u32) -> bool =
            &|number| self.number_to_index(number).is_some_and(&passes);
        let filter = among.map_or(Filter::Where(accepts), |rows| Filter::RowsWhere(rows, accepts));
        let ef = choose_ef(self.vector_index, count);
        let hits = self.vector_index.search(self.query, count, ef, filter)?;
        Ok(hits.into_iter().filter_map(|hit| self.number_to_index(hit.row)).collect())
    }
}
