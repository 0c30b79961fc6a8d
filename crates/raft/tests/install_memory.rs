//! The memory that installing a snapshot takes. The peak is that of the process, so this test has a program of its own.
#![cfg(target_os = "linux")]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test that fails panics"
)]

#[path = "storage/support/mod.rs"]
mod support;

use std::fs;

use support::state::{Node, send};

fn read_peak_mib() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim_end_matches("kB").trim().parse::<u64>().unwrap() >> 10
}

#[tokio::test]
async fn a_snapshot_of_many_small_rows_is_installed_in_little_memory() {
    let scratch = tempfile::tempdir().unwrap();
    let mut leader = Node::open(&scratch.path().join("leader"));
    for first in (0..60_000).step_by(250) {
        leader.run((first..first + 250).map(|n| format!("put row-{n:06} {n:0100}"))).await;
    }
    let snapshot = leader.build_snapshot().await;
    let mut follower = Node::open(&scratch.path().join("follower"));
    let before = read_peak_mib();
    send(&snapshot, &mut follower).await;
    let grown = read_peak_mib() - before;
    assert!(grown < 100, "installing 7 MiB of rows took {grown} MiB");
    assert_eq!(follower.summary(), leader.summary());
}
