//! The options of an index: how it is built and how large it may get.

/// The precision in which the frozen generation stores vectors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VectorPrecision {
    /// Vectors are stored unchanged. Scores are exact.
    Exact,
    /// A value takes twelve bits, which needs under half the memory. Scores are those of the rounded vectors. Each
    /// merge rounds the vectors that it keeps again. If vectors differ so much in size that codes can't tell
    /// neighbours apart, they are stored unchanged.
    Rounded,
}

/// The build and search options of an index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IndexOptions {
    /// The greatest number of links of a node in the frozen graph. Twenty-one fill a cache line.
    pub links_max: usize,
    /// Candidates among which a node's first links are chosen, by `hnsw_rs` or while the graph grows.
    pub ef_construction: usize,
    /// Candidates among which a node's final links are chosen.
    pub ef_refine: usize,
    /// Candidates that a search keeps if the index was never tuned. See [`crate::LiveIndex::ef`].
    pub ef: usize,
    /// Threads of a build. Their number does not change the graph.
    pub threads: usize,
    /// Vectors in the mutable segment at which [`crate::LiveIndex::needs_merge`] returns true.
    pub merge_rows_min: usize,
    /// The greatest number of vectors in the mutable segment. A full segment refuses upserts until a merge.
    pub unmerged_max: usize,
    /// The greatest number of vectors that one search may compare.
    pub comparisons_max: usize,
    /// The precision in which the frozen generation stores vectors.
    pub vector_precision: VectorPrecision,
    /// The greatest number of bytes that opening a file may take.
    pub memory_max: u64,
}

impl Default for IndexOptions {
    fn default() -> Self {
        Self {
            links_max: 21,
            ef_construction: 28,
            ef_refine: 180,
            ef: 96,
            threads: 2,
            merge_rows_min: 4096,
            unmerged_max: 262_144,
            comparisons_max: 2_000_000,
            vector_precision: VectorPrecision::Exact,
            memory_max: 64 << 30,
        }
    }
}
