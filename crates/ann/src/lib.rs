//! The vector index of the catalog. It answers searches while rows change.
//!
//! Each node holds a [`LiveIndex`]: a graph that `hnsw_rs` starts and that is frozen for reading, and a small mutable
//! part. The next search finds every earlier upsert. It never returns a removed row. Readers never wait. A merge in
//! the background puts the fresh vectors into a new frozen generation and swaps it in atomically.
//!
//! | module | job |
//! |---|---|
//! | `index` | the live index: upserts, merges, and the tuning of the beam |
//! | `generation` | one frozen part. `planner` chooses between a scan and the graph, and `search` runs it |
//! | `graph` | the construction of the graph, its pruning, and the beam search |
//! | `quantized` | vectors of one byte a value, with a kernel for each instruction set |
//! | `columns`, `memory` | attributes for filters, in memory or in a mapped file |
//! | `file` | the format of an index on disk |
//! | `options`, `space` | the defaults, such as `ef` and links; dimensions and metrics |
//! | `bench` | recall against speed |
#![warn(missing_docs)]

pub mod bench;
mod columns;
mod error;
mod file;
mod generation;
mod graph;
mod index;
mod memory;
mod options;
mod quantized;
mod space;

pub use bailiwick_core::ranking::ItemIndex;
pub use columns::attributes::{
    Attributes, COLUMN_BYTES_MAX, COLUMNS_MAX, ColumnKind, KEYWORD_BYTES_MAX, KEYWORDS_MAX,
    NUMBER_MIN,
};
pub use columns::predicate::{PREDICATE_DEPTH_MAX, PREDICATE_PARTS_MAX, Predicate};
pub use error::AnnError;
pub use file::{IndexFileInfo, LoadedIndex};
pub use generation::planner::SearchPlan;
pub use index::filter::{Filter, PreparedFilter};
pub use index::live::LiveIndex;
pub use index::merge::MergeReport;
pub use index::request::{SearchHit, SearchRequest, SearchResponse};
pub use index::tune::TuningResult;
pub use index::vectors::IndexVectors;
pub use memory::bitmap::Bitmap;
pub use options::{IndexOptions, VectorPrecision};
pub use space::{DIMENSIONS_MAX, Metric, ROW_LIMIT, RowId, VALUE_MAX, VectorSpace};
