//! Tests of four nodes in one process, on the simulated network and by the real clock.
#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a test fails by panicking, and prints what it measured"
)]

mod alone;
mod audit;
mod cluster;
mod distance;
mod last_choice;
mod learning;
mod new_keys;
mod orders;
mod outbox;
mod owners;
mod retention;
mod shipping;
mod steering;
mod visitors;
mod world;
