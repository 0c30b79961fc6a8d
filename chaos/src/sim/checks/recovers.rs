//! Checks that the cluster is healthy within a time limit after the last fault. Each group has a leader that all
//! members know, and replicas that applied the same number of entries and hold equal rows. Each node is fresh, and
//! each router is ready.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bailiwick_core::placement::DOMAIN_VOTERS_MAX;
use tokio::time::{Instant, sleep};

use crate::sim::cluster::SimCluster;

/// The cluster must be healthy within this time.
pub const RECOVERY_TIME_MAX: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// A replica of a users group is stale if it was last confirmed longer ago than this. An idle follower of a shared group
/// may ask only shortly before that age, and then waits for a far leader. So the node's own limit holds there.
const STALENESS_MAX: Duration = Duration::from_secs(2);

/// Returns how long the recovery took.
///
/// # Errors
/// A description of what is still unhealthy at the time limit.
pub async fn check(cluster: &SimCluster) -> Result<Duration, String> {
    let began = Instant::now();
    loop {
        let missing = find_unhealthy(cluster);
        if missing.is_empty() {
            return Ok(began.elapsed());
        }
        if began.elapsed() > RECOVERY_TIME_MAX {
            return Err(format!("after {} s: {}", RECOVERY_TIME_MAX.as_secs(), missing.join("; ")));
        }
        sleep(LOOK_EVERY).await;
    }
}

/// The progress of one group: the leaders that its members name, and the positions of its replicas.
#[derive(Default)]
struct GroupProgress {
    leaders: BTreeSet<String>,
    places: BTreeSet<(u64, Vec<u8>)>,
    stale: Vec<String>,
    /// The number of replicas of a users group.
    copies: usize,
}

/// Returns everything that is not healthy yet.
pub fn find_unhealthy(cluster: &SimCluster) -> Vec<String> {
    let mut groups: BTreeMap<String, GroupProgress> = BTreeMap::new();
    let mut missing = Vec::new();
    let mut ledgers = BTreeSet::new();
    for node in cluster.nodes.values() {
        let Some(core) = node.core() else {
            missing.push(format!("{} is down", node.name()));
            continue;
        };
        let view = core.components().control.view();
        ledgers.extend([view.ledger.fingerprint(), view.shared_ledger.fingerprint()]);
        for group in core.groups().iter() {
            let progress = groups.entry(group.id().to_string()).or_default();
            let leader =
                group.leader().map_or_else(|| "nobody".to_owned(), |(_, name)| name.to_string());
            progress.leaders.insert(leader);
            progress.copies += usize::from(group.id().pinned_to().is_some());
            let state = group.reader().applied_state();
            progress.places.insert((state.applied_index(), state.hash.to_bytes()));
            let is_fresh = match group.id().pinned_to() {
                Some(_) => group.staleness().is_some_and(|age| age <= STALENESS_MAX),
                None => group.is_healthy(),
            };
            if !is_fresh {
                progress.stale.push(node.name().to_string());
            }
        }
    }
    missing.extend(
        groups.into_iter().filter_map(|(group, progress)| progress.describe_disagreement(&group)),
    );
    missing.extend((ledgers.len() > 1).then(|| format!("there are {} ledgers", ledgers.len())));
    for (domain, router) in &cluster.routers {
        let pending = router.list_warnings();
        if !pending.is_empty() {
            missing.push(format!("the router of {domain}: {}", pending.join(", ")));
        }
    }
    missing
}

impl GroupProgress {
    fn describe_disagreement(&self, group: &str) -> Option<String> {
        let led = self.leaders.len() == 1 && !self.leaders.contains("nobody");
        if led
            && self.places.len() == 1
            && self.stale.is_empty()
            && self.copies <= DOMAIN_VOTERS_MAX
        {
            return None;
        }
        let places: Vec<u64> = self.places.iter().map(|(index, _)| *index).collect();
        let copies = self.copies;
        Some(format!(
            "{group}: {copies} copies, led by {:?}, at {places:?}, stale {:?}",
            self.leaders, self.stale
        ))
    }
}
