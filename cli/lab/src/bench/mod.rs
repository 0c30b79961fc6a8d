//! The subcommands of `bailiwick bench` that measure in their own process.

pub mod ann;
pub mod lists;
pub mod recommendation;
