//! The search for the rows nearest to the seeds' vector.

use std::sync::OnceLock;

use bailiwick_ann::{Bitmap, Filter, LiveIndex};
use bailiwick_core::ranking::{ItemLookup as _, RowFilter, RowId, RowSet};

use crate::catalog::{CatalogView, PassingRows};

/// The number of nearest rows that a history keeps: the 100 that a source wants, and spares for those that a request drops.
const KEPT_HITS: usize = 128;
/// If at most one row in this many passes, the index gets them as a set. It can then score them instead of searching.
const LISTED_SHARE: usize = 16;

/// The facts about a request's filters that a search has without asking them.
#[derive(Clone, Copy, Default)]
pub(in crate::recommend) struct SearchBounds<'a> {
    /// The only rows that can pass.
    pub(in crate::recommend) passing: Option<&'a PassingRows>,
    /// All rows of the seeds' history, if the filters drop them all.
    pub(in crate::recommend) seen: Option<&'a RowSet>,
}

/// The available rows that are nearest to a history and not in it, best first.
#[derive(Default)]
pub(super) struct KeptHits(OnceLock<Vec<RowId>>);

impl KeptHits {
    pub(super) const BYTES_MAX: usize = KEPT_HITS * size_of::<RowId>();
}

/// A search in an index, whose numbers may differ from the catalog's rows.
pub(super) struct IndexSearch<'a> {
    pub(super) catalog: &'a CatalogView<'a>,
    pub(super) index: &'a LiveIndex,
    pub(super) query: &'a [f32],
    pub(super) kept: &'a KeptHits,
    pub(super) bounds: SearchBounds<'a>,
}

impl IndexSearch<'_> {
    pub(super) fn find_nearest(
        &self,
        wanted: usize,
        filter: &RowFilter<'_>,
        to_number: impl Fn(RowId) -> Option<u32>,
        to_row: impl Fn(u32) -> Option<RowId>,
    ) -> Result<Vec<RowId>, String> {
        let search_for = |count: usize, kept: Filter<'_>| {
            let hits = self.index.search(self.query, count, count.max(self.index.ef()), kept);
            let hits = hits.map_err(|error| error.to_string())?;
            Ok(hits.into_iter().filter_map(|hit| to_row(hit.row)).collect::<Vec<_>>())
        };
        let search = |kept: Filter<'_>| search_for(wanted, kept);
        if let Some(rows) = filter.passing_rows() {
            let allowed = rows.iter().filter(|row| filter.allows(**row));
            return search(Filter::Rows(&allowed.filter_map(|row| to_number(*row)).collect()));
        }
        if let Some(few) =
            self.bounds.passing.filter(|rows| rows.count() * LISTED_SHARE <= self.index.len())
        {
            // The other filters seldom drop a row, so they check only the hits.
            let mut hits =
                search(Filter::Rows(&Bitmap::from_iter(few.iter().filter_map(&to_number))))?;
            let found = hits.len();
            hits.retain(|row| filter.allows(*row));
            if found < wanted || hits.len() * 2 > wanted {
                return Ok(hits);
            }
        }
        if let SearchBounds { passing: None, seen: Some(seen) } = self.bounds
            && wanted < KEPT_HITS
        {
            let is_new = |number| to_row(number).is_some_and(|row| self.is_new(row, seen));
            let kept = match self.kept.0.get() {
                Some(kept) => kept,
                None => {
                    let found = search_for(KEPT_HITS, Filter::Where(&is_new))?;
                    self.kept.0.get_or_init(|| found)
                }
            };
            let hits: Vec<_> = filter.select(kept.iter().copied()).take(wanted).collect();
            if hits.len() == wanted || kept.len() < KEPT_HITS {
                return Ok(hits);
            }
        }
        let may_pass = |row: &RowId| self.bounds.passing.is_none_or(|rows| rows.contains(*row));
        search(Filter::Where(&|number| {
            to_row(number).filter(may_pass).is_some_and(|row| filter.allows(row))
        }))
    }

    fn is_new(&self, row: RowId, seen: &RowSet) -> bool {
        let is_available = || self.catalog.metadata(row).is_some_and(|item| item.available);
        !seen.contains(row) && (self.catalog.open_since(row).is_some() || is_available())
    }
}
