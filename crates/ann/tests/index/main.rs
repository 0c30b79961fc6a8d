//! Tests of the index through its public interface.
#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a test fails by panicking, and prints what it measured"
)]

mod adopt;
mod columns;
mod edge;
mod file;
mod live;
mod map;
mod recall;
mod story;
