//! The laboratory: `bailiwick eval`, and the benchmarks that need no cluster. No node or router runs this code.

pub mod bench;
pub mod eval;
mod memory;
pub mod split;
