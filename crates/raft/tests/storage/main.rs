//! Tests of the log, the applied state and their adapters, through the public interface.
#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a test fails by panicking, and prints what it measured"
)]

mod adapters;
mod deleted_rows;
mod state;
mod support;
mod wal;
