//! The router's calls to nodes: for requests, for its lease, and as probes.

pub(crate) mod calls;
pub(crate) mod hints;
pub(crate) mod lease;
