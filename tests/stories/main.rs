//! Stories on one cluster with three domains, through its public interface.
//!
//! All stories run at the same time. So each has its own users, and changes only items that it has added.
#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a test fails by panicking, and prints what it measured"
)]

mod backend;
mod bad_input;
mod bounds;
mod desk;
mod erasure;
mod event_batches;
mod everyday_input;
mod feedback;
mod imported_choices;
mod last_choice;
mod lists;
mod merge;
mod moves;
mod orders;
mod owners;
mod person;
mod policy_model;
mod reasons;
mod report;
mod shop;

use bailiwick_tests::catalog;
use bailiwick_tests::cluster::{Cluster, ClusterMode};
use tokio::sync::OnceCell;

const BINARY: &str = env!("CARGO_BIN_EXE_bailiwick-under-test");

static CLUSTER: OnceCell<Cluster> = OnceCell::const_new();

/// Returns the cluster with the test catalog. The first story that asks starts it.
async fn cluster() -> &'static Cluster {
    let start = || async {
        let cluster = Cluster::start(BINARY, ClusterMode::SingleProcess);
        catalog::load(&cluster).await;
        cluster
    };
    CLUSTER.get_or_init(start).await
}
