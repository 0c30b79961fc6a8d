//! Stories that each need a cluster of their own.
#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a test fails by panicking, and prints what it measured"
)]

mod audit;
mod erasure;
mod export;
mod import;
mod law;
mod learning;
mod next_item;
mod residency;
mod restore;
mod shipping;
mod shop;
mod small_shop;
mod tls;
mod unmarked_guests;

const BINARY: &str = env!("CARGO_BIN_EXE_bailiwick-under-test");
