//! The promise that the replicas of a group agree within a time limit. They have applied the same number of entries
//! and hold equal rows, and each group has a leader again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bailiwick_proto::v1::GroupStatus;
use bailiwick_tests::cluster::{Cluster, MetricsText};
use futures::future::join_all;

/// Replicas must agree this long after the last write.
const CONVERGENCE_TIME_MAX: Duration = Duration::from_secs(30);
/// A node that is starved of processor time needs seconds for its metrics.
const SCRAPE_TIME_MAX: Duration = Duration::from_secs(5);

/// Returns the groups whose replicas do not agree in time.
pub async fn check(cluster: &Cluster) -> Vec<String> {
    let began = Instant::now();
    loop {
        let found = find_disagreements(cluster).await;
        if found.is_empty() || began.elapsed() > CONVERGENCE_TIME_MAX {
            return found;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn find_disagreements(cluster: &Cluster) -> Vec<String> {
    match cluster.status("eu").await {
        Ok(status) => {
            let metrics = scrape_members(cluster, &status.groups).await;
            let groups = status.groups.iter();
            groups.filter_map(|group| describe_disagreement(group, &metrics)).collect()
        }
        Err(error) => vec![error],
    }
}

/// The metrics of each node that has answered.
type MetricsByNode<'a> = BTreeMap<&'a str, MetricsText>;

/// Scrapes each node once, however many of the groups it holds.
async fn scrape_members<'a>(cluster: &Cluster, groups: &'a [GroupStatus]) -> MetricsByNode<'a> {
    let members = groups.iter().flat_map(|group| &group.members);
    let nodes: BTreeSet<&str> = members.map(|member| member.node.as_str()).collect();
    let scrapes = nodes.iter().map(|node| cluster.fetch_metrics_within(node, SCRAPE_TIME_MAX));
    let answers = join_all(scrapes).await;
    nodes.into_iter().zip(answers).filter_map(|(node, text)| Some((node, text?))).collect()
}

/// The progress of a replica: its node, its last applied index, and the digest of its rows.
type ReplicaProgress<'a> = (&'a str, Option<u64>, Option<u64>);

fn describe_disagreement(group: &GroupStatus, metrics: &MetricsByNode<'_>) -> Option<String> {
    let mut replicas: Vec<ReplicaProgress<'_>> = Vec::new();
    for member in &group.members {
        let node = member.node.as_str();
        let gauge = |name| metrics.get(node).and_then(|text| text.group_value(name, &group.group));
        replicas.push((node, gauge("raft_applied_log_index"), gauge("raft_applied_digest")));
    }
    let complete =
        replicas.iter().all(|(_, applied, digest)| applied.is_some() && digest.is_some());
    let equal = replicas.windows(2).all(|pair| match pair {
        [(_, applied, digest), (_, other_applied, other_digest)] => {
            applied == other_applied && digest == other_digest
        }
        _ => true,
    });
    if complete && equal && group.leader.is_some() {
        return None;
    }
    let leader = group.leader.as_deref().unwrap_or("nobody");
    Some(format!("{} is led by {leader}; node, applied, digest: {replicas:?}", group.group))
}
