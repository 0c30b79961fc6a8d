//! Runs of `bailiwick-chaos` that are short enough for every change.
#![cfg(target_os = "linux")]
#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a test fails by panicking, and prints what it measured"
)]

mod mutants;
mod real;
mod restore;
mod sim;
mod twins;
