//! The graph of near neighbours: its construction by `hnsw_rs` and in batches, the choice of links, and the beam
//! search.

pub(crate) mod batch;
pub(crate) mod beam;
pub(crate) mod build;
pub(crate) mod candidates;
pub(crate) mod connectivity;
pub(crate) mod dedup;
pub(crate) mod early_stop;
pub(crate) mod hnsw;
pub(crate) mod inner_product;
pub(crate) mod links;
pub(crate) mod prune;
pub(crate) mod reorder;
pub(crate) mod visited;
