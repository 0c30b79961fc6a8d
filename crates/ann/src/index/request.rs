//! A search, and its result.

use crate::generation::planner::SearchPlan;
use crate::index::filter::Filter;
use crate::space::RowId;

/// A row that a search found.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct SearchHit {
    /// The row.
    pub row: RowId,
    /// The exact score under the space's metric. A greater one is better.
    pub score: f32,
}

/// A search with all its options.
#[derive(Debug, Clone, Copy)]
pub struct SearchRequest<'a> {
    /// The vector to search near.
    pub query: &'a [f32],
    /// Rows wanted.
    pub k: usize,
    /// Candidates that a graph search keeps.
    pub ef: usize,
    /// The rows that may be returned.
    pub filter: Filter<'a>,
    /// The greatest number of vectors to compare. `None` means the limit in the options of the index.
    pub budget: Option<usize>,
    /// The plan to use, whatever it costs. `None` means the cheapest.
    pub plan: Option<SearchPlan>,
}

/// The result of a search and its cost.
#[derive(Debug, Clone, Default)]
pub struct SearchResponse {
    /// The rows, best first.
    pub hits: Vec<SearchHit>,
    /// The plan that searched the frozen generation. `None` if there was nothing to search.
    pub plan: Option<SearchPlan>,
    /// Vectors of the frozen generation compared.
    pub compared: usize,
    /// Nodes of the frozen generation whose links were followed.
    pub expanded: usize,
    /// Nodes of the frozen generation whose vectors were compared, and not only their codes.
    pub rescored: usize,
    /// Whether the budget was enough.
    pub complete: bool,
}
