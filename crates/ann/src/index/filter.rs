//! The filter of a search. It says which rows the search may return.

use std::sync::{Arc, Weak};

use crate::columns::attributes::Attributes;
use crate::columns::predicate::Predicate;
use crate::generation::search::MatchHint;
use crate::index::evaluate;
use crate::index::live::IndexGeneration;
use crate::memory::bitmap::{Bitmap, iter_ones};
use crate::space::RowId;

/// If at most one node in this many matches, the matching nodes are also kept as a list. Skipping the other nodes'
/// bits would take longer than reading that list.
const LISTED_SHARE: usize = 32;

/// The rows that a search may return.
#[derive(Clone, Copy)]
pub enum Filter<'a> {
    /// Every live row.
    All,
    /// The rows of a set.
    Rows(&'a Bitmap),
    /// The rows of a set that [`crate::LiveIndex::prepare_filter`] prepared. This is faster than the set itself.
    Prepared(&'a PreparedFilter),
    /// The rows that a function accepts. A search calls it for the rows that it meets, in any order, as often as the
    /// budget allows. The function must not call back into a search that waits for it.
    Where(&'a (dyn Fn(RowId) -> bool + 'a)),
    /// The rows of a set that a function also accepts. The plan goes by the set, so the function should accept most of them.
    RowsWhere(&'a Bitmap, &'a (dyn Fn(RowId) -> bool + 'a)),
    /// The rows for which a predicate on their columns holds. Keywords are looked up as sets. A range of numbers that
    /// many rows match is checked row by row.
    Matching(&'a Predicate),
}

impl Filter<'_> {
    #[inline]
    pub(crate) fn accepts(&self, row: RowId, attributes: Option<&Attributes>) -> bool {
        match self {
            Self::All => true,
            Self::Rows(set) => set.contains(row),
            Self::Prepared(prepared) => prepared.rows.contains(row),
            Self::Where(accepts) => accepts(row),
            Self::RowsWhere(set, accepts) => set.contains(row) && accepts(row),
            Self::Matching(predicate) => evaluate::accepts_attributes(predicate, attributes),
        }
    }
}

/// A set of rows, and their nodes in one generation. After a merge it stays correct, but it is slower. Prepare it
/// again then.
#[derive(Debug, Clone)]
pub struct PreparedFilter {
    rows: Bitmap,
    nodes: Vec<u64>,
    /// The same nodes as a list, if they are few.
    list: Option<Vec<u32>>,
    count: usize,
    generation: Weak<IndexGeneration>,
}

impl PreparedFilter {
    pub(crate) fn new(rows: Bitmap, generation: &Arc<IndexGeneration>) -> Self {
        let nodes = generation.frozen.rows_to_nodes(&rows);
        let count = nodes.iter().map(|w| w.count_ones() as usize).sum();
        let few = count * LISTED_SHARE <= generation.frozen.node_count();
        let list = few.then(|| iter_ones(&nodes).collect());
        Self { rows, nodes, list, count, generation: Arc::downgrade(generation) }
    }

    /// The set of rows.
    #[must_use]
    pub fn rows(&self) -> &Bitmap {
        &self.rows
    }

    /// The matching nodes, as bits and as a hint for the search. `None` if the filter was prepared for another
    /// generation.
    pub(crate) fn matching_nodes(
        &self,
        generation: &Arc<IndexGeneration>,
    ) -> Option<(&[u64], MatchHint<'_>)> {
        let same = std::ptr::eq(self.generation.as_ptr(), Arc::as_ptr(generation));
        let matches = match &self.list {
            Some(list) => MatchHint::NodeList(list),
            None => MatchHint::NodeBitmap(&self.nodes, self.count),
        };
        same.then_some((self.nodes.as_slice(), matches))
    }
}

impl<'a> From<&'a PreparedFilter> for Filter<'a> {
    fn from(prepared: &'a PreparedFilter) -> Self {
        Self::Prepared(prepared)
    }
}

impl<'a> From<&'a Predicate> for Filter<'a> {
    fn from(predicate: &'a Predicate) -> Self {
        Self::Matching(predicate)
    }
}

impl<'a> From<&'a Bitmap> for Filter<'a> {
    fn from(set: &'a Bitmap) -> Self {
        Self::Rows(set)
    }
}

impl<'a> From<Option<&'a Bitmap>> for Filter<'a> {
    fn from(set: Option<&'a Bitmap>) -> Self {
        set.map_or(Self::All, Self::Rows)
    }
}

impl std::fmt::Debug for Filter<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::All => f.write_str("All"),
            Self::Rows(set) => write!(f, "Rows({} rows)", set.len()),
            Self::Prepared(prepared) => write!(f, "Prepared({} nodes)", prepared.count),
            Self::Where(_) => f.write_str("Where(..)"),
            Self::RowsWhere(set, _) => write!(f, "RowsWhere({} rows, ..)", set.len()),
            Self::Matching(predicate) => write!(f, "Matching({predicate:?})"),
        }
    }
}
