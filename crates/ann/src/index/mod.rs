//! The index that a node holds: an immutable generation, and a small mutable segment for newer rows.

pub(crate) mod column_builder;
pub(crate) mod evaluate;
pub(crate) mod filter;
pub(crate) mod import;
pub(crate) mod live;
pub(crate) mod merge;
pub(crate) mod request;
pub(crate) mod segment;
pub(crate) mod tombstones;
pub(crate) mod tune;
pub(crate) mod vectors;
