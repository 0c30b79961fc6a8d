//! The search for the rows nearest to the seeds' vector.

use std::sync::OnceLock;

use bailiwick_ann::{AnnError, Bitmap, Filter, LiveIndex};
use bailiwick_core::ranking::{ItemLookup as _, RowFilter, RowId, RowSet};

use crate::catalog::{CatalogView, PassingRows};

/// The number of nearest rows that a history caches: the 100 that a source wants, and spares for those that a request drops.
const CACHED_HITS: usize = 128;
/// If at most one row in this many passes, the index gets them as a set. It can then score them instead of searching.
const LISTED_SHARE: usize = 16;

/// The facts about a request's filters that a search has without asking them.
#[derive(Clone, Copy, Default)]
pub(in crate::recommend) struct SearchBounds<'a> {
    /// The only rows that can pass.
    pub(in crate::recommend) passing: Option<&'a PassingRows>,
    /// All rows of the seeds' history, if the filters drop them all.
    pub(in crate::recommend) seen: Option<&'a RowSet>,
    /// The session's rows, if the filters keep them. No fit scores them, since each would be the best fit to itself.
    pub(in crate::recommend) returning: Option<&'a RowSet>,
}

/// The available rows that are nearest to a history and not in it, best first.
#[derive(Default)]
pub(super) struct CachedHits(OnceLock<Vec<RowId>>);

impl CachedHits {
    pub(super) const BYTES_MAX: usize = CACHED_HITS * size_of::<RowId>();
}

/// A search in an index, whose numbers may differ from the catalog's rows.
pub(super) struct IndexSearch<'a, N, R> {
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) index: &'a LiveIndex,
    pub(super) query: &'a [f32],
    pub(super) cache: &'a CachedHits,
    pub(super) bounds: SearchBounds<'a>,
    /// Turns a row of the catalog into its number in the index.
    pub(super) to_number: N,
    /// Turns a number in the index into its row of the catalog.
    pub(super) to_row: R,
}

impl<N: Fn(RowId) -> Option<u32>, R: Fn(u32) -> Option<RowId>> IndexSearch<'_, N, R> {
    pub(super) fn find_nearest(
        &self,
        wanted: usize,
        filter: &RowFilter<'_>,
    ) -> Result<Vec<RowId>, AnnError> {
        if let Some(rows) = filter.passing_rows() {
            return self
                .search_among(wanted, rows.iter().copied().filter(|row| filter.allows(*row)));
        }
        if let Some(few) =
            self.bounds.passing.filter(|rows| rows.count() * LISTED_SHARE <= self.index.len())
        {
            // The other filters seldom drop a row, so they check only the hits.
            let mut hits = self.search_among(wanted, few.iter())?;
            let found = hits.len();
            hits.retain(|row| filter.allows(*row));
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
        self.search_where(wanted, |row| {
            self.bounds.passing.is_none_or(|rows| rows.contains(row)) && filter.allows(row)
        })
    }

    /// Returns the nearest rows that are new to the history. Only the first call searches.
    fn find_cached_hits(&self, seen: &RowSet) -> Result<&[RowId], AnnError> {
        if let Some(hits) = self.cache.0.get() {
            return Ok(hits);
        }
        let hits = self.search_where(CACHED_HITS, |row| self.is_new(row, seen))?;
        Ok(self.cache.0.get_or_init(|| hits))
    }

    fn search_among(
        &self,
        count: usize,
        rows: impl Iterator<Item = RowId>,
    ) -> Result<Vec<RowId>, AnnError> {
        let numbers: Bitmap = rows.filter_map(&self.to_number).collect();
        self.search_index(count, Filter::Rows(&numbers))
    }

    fn search_where(
        &self,
        count: usize,
        passes: impl Fn(RowId) -> bool,
    ) -> Result<Vec<RowId>, AnnError> {
        self.search_index(
            count,
            Filter::Where(&|number| (self.to_row)(number).is_some_and(&passes)),
        )
    }

    fn search_index(&self, count: usize, filter: Filter<'_>) -> Result<Vec<RowId>, AnnError> {
        let hits = self.index.search(self.query, count, count.max(self.index.ef()), filter)?;
        Ok(hits.into_iter().filter_map(|hit| (self.to_row)(hit.row)).collect())
    }

    fn is_new(&self, row: RowId, seen: &RowSet) -> bool {
        let is_available = || self.catalog.metadata(row).is_some_and(|item| item.available);
        !seen.contains(row) && (self.catalog.open_since(row).is_some() || is_available())
    }
}
