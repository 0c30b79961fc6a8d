//! Measures a cluster of a hundred nodes in twelve domains: the messages of an idle node, and the time for a law to
//! reach every node.

use std::sync::LazyLock;
use std::time::Duration;

use bailiwick_core::placement::DOMAIN_VOTERS_MAX;
use bailiwick_testkit::network::Distance;
use futures::future::try_join;
use tokio::time::{Instant, sleep};

use super::SimError;
use super::cluster::SimCluster;
use super::faults::normal_link_faults;
use super::observe::GroupObserver;
use super::staff::SimStaff;

pub(super) const TWELVE_DOMAINS: [&str; 12] =
    ["eu", "us", "in", "ae", "au", "br", "ca", "ch", "jp", "kr", "uk", "za"];
pub(super) const USERS_GROUPS: u16 = 12;
const NODE_COUNT: usize = 100;
const REGIONS_PER_DOMAIN: usize = 3;

const SETTLE_TIME_MAX: Duration = Duration::from_secs(300);
/// After this time no replica counts as lately read.
const QUIET_TIME: Duration = Duration::from_secs(15);
/// A multiple of the periods of heartbeats, hellos and leases.
const IDLE_TIME: Duration = Duration::from_secs(30);
/// The way between continents. While the law spreads, it lies between any two domains.
const DISTANCE: Distance = Distance { round_trip: Duration::from_millis(140), loss_rate: 0.0 };
const LAW_POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct NodeSite {
    pub(super) name: String,
    pub(super) domain: &'static str,
    pub(super) region: String,
}

/// Domains take turns, so each has eight or nine nodes.
pub(super) static HUNDRED_NODES: LazyLock<Vec<NodeSite>> = LazyLock::new(|| {
    let place_node = |(number, domain): (usize, &'static str)| {
        let region = format!("{domain}-r{}", number / TWELVE_DOMAINS.len() % REGIONS_PER_DOMAIN);
        NodeSite { name: format!("{region}-{number}"), domain, region }
    };
    (0..NODE_COUNT).zip(TWELVE_DOMAINS.into_iter().cycle()).map(place_node).collect()
});

/// Starts all nodes at once, and returns the figures in words.
pub(super) async fn measure_cluster(
    cluster: &mut SimCluster,
    observer: &GroupObserver,
) -> Result<Vec<String>, SimError> {
    cluster.links.set_link_faults(normal_link_faults());
    for name in cluster.nodes.keys().cloned().collect::<Vec<_>>() {
        cluster.start_node(&name, observer).await?;
    }
    while let Some(fault) = find_unsettled(cluster) {
        cluster.trace.add_line(&fault);
        if cluster.began.elapsed() > SETTLE_TIME_MAX {
            return Err(SimError::Component(format!("it does not settle: {fault}")));
        }
        sleep(Duration::from_secs(1)).await;
    }
    let settled = format!("all nodes have their groups after {:.0?}", cluster.began.elapsed());
    sleep(QUIET_TIME).await;
    Ok(vec![settled, measure_idle_traffic(cluster).await, measure_law(cluster).await?])
}

fn find_unsettled(cluster: &SimCluster) -> Option<String> {
    let mut copies = 0;
    for (name, core) in cluster.nodes.iter().filter_map(|(name, it)| Some((name, it.core()?))) {
        if let Some(reason) = core.services().cluster.unready_reasons().first() {
            return Some(format!("{name}: {reason}"));
        }
        copies += core.groups().users_groups().count();
    }
    let wanted = TWELVE_DOMAINS.len() * usize::from(USERS_GROUPS) * DOMAIN_VOTERS_MAX;
    (copies != wanted).then(|| format!("the users groups have {copies} of {wanted} copies"))
}

async fn measure_idle_traffic(cluster: &SimCluster) -> String {
    cluster.leak_detector.take_sent_traffic();
    sleep(IDLE_TIME).await;
    let mut sent = cluster.leak_detector.take_sent_traffic();
    sent.retain(|name, _| cluster.nodes.contains_key(name));
    let mut sent: Vec<_> = sent.into_values().collect();
    sent.sort_by_key(|traffic| traffic.frames);
    let [median, busiest] = [sent.get(sent.len() / 2), sent.last()].map(|traffic| {
        let traffic = traffic.copied().unwrap_or_default();
        let seconds = IDLE_TIME.as_secs();
        format!("{} messages and {} bytes", traffic.frames / seconds, traffic.bytes / seconds)
    });
    format!("an idle node sends {median} a second; the busiest {busiest}")
}

async fn measure_law(cluster: &SimCluster) -> Result<String, SimError> {
    let staff = SimStaff::new(cluster).await?;
    let domains: Result<Vec<_>, _> = TWELVE_DOMAINS.into_iter().map(str::parse).collect();
    let domains = domains.map_err(SimError::from_error)?;
    for (at, one) in domains.iter().enumerate() {
        for other in domains.iter().take(at) {
            cluster.links.node_network().set_distance(one, other, DISTANCE);
        }
    }
    let began = Instant::now();
    let arriving = async {
        for core in cluster.nodes.values().filter_map(|node| node.core()) {
            while core.components().control.view().ledger.report_suspensions().is_empty() {
                sleep(LAW_POLL_INTERVAL).await;
            }
        }
        Ok(began.elapsed())
    };
    let confirming = async { staff.suspend_and_confirm().await.map(|()| began.elapsed()) };
    let (arrived, confirmed) = try_join(arriving, confirming).await.map_err(SimError::Component)?;
    Ok(format!(
        "a suspension is on all nodes after {arrived:.1?}, and confirmed after {confirmed:.1?}"
    ))
}
