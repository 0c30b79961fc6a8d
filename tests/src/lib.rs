//! The tools of the whole-cluster tests. They start clusters, send requests and inject faults.
//!
//! | module | job |
//! |---|---|
//! | `cluster`, `faults` | a cluster on free ports; kills, halts and restarts |
//! | `person`, `catalog` | a user as an app sees one, and a small catalog |
//! | `untrusted_peer` | a peer that claims more than its certificate says |
//! | `wait` | polls until a condition holds |
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout
)] // an error in these tools is a failure of the test, and tests print their measurements

pub mod catalog;
pub mod cluster;
pub mod faults;
pub mod person;
pub mod untrusted_peer;
pub mod wait;
