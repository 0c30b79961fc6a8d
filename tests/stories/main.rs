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
use bailiwick_tests::cluster::{Cluster, ClusterMode, PATIENT_NODES, PATIENT_ROUTERS};
use tokio::sync::OnceCell;

const BINARY: &str = env!("CARGO_BIN_EXE_bailiwick-under-test");

/// Lets the stories merge marked and unmarked guests. `tests/operations/test_serve.py` tries the default.
const UNMARKED_GUESTS: (&str, &str) = ("BAILIWICK_NODE_TOKENS__ONLY_MARKED_GUESTS", "false");

static CLUSTER: OnceCell<Cluster> = OnceCell::const_new();

/// Returns the cluster with the test catalog. The first story that asks starts it.
async fn cluster() -> &'static Cluster {
    let start = || async {
        let settings = [PATIENT_ROUTERS, PATIENT_NODES, UNMARKED_GUESTS];
        let cluster = Cluster::start_with_settings(BINARY, ClusterMode::SingleProcess, &settings);
        catalog::load(&cluster).await;
        cluster
    };
    CLUSTER.get_or_init(start).await
}
