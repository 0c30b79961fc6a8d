//! Faults that are never repaired. They hit the node that leads all groups of its domain, and the domain must serve
//! without it. The seed's remainder chooses the fault, so that seven seeds in a row have them all.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::NodeName;
use bailiwick_node_cluster::replication::RaftGroup;
use http::Method;
use openraft::async_runtime::WatchReceiver as _;
use rand::RngExt as _;
use serde_json::json;
use tokio::time::sleep;

use super::{FaultInjector, SimCluster, SimError, SimNode};
use crate::sim::checks::{LEADERS_STAY, MAJORITY_SERVES};
use crate::sim::client::SimClient;
use crate::sim::cluster::ROUTERS;

/// After this time, each request must get a full answer.
const OUTAGE_MAX: Duration = Duration::from_secs(15);
/// Enough users for some to meet each node that the router still asks.
const CHECKED_USERS: usize = 12;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LastingFault {
    /// Each round trip takes 110 to 400 ms longer.
    SlowLinks,
    /// Each answer to a heartbeat comes too late.
    VerySlowLinks,
    /// The node only sends, or only receives.
    OneWay,
    /// The node reaches one peer alone, which is no quorum of the catalog's five voters.
    OnePeer,
    SlowDisk,
    /// The node sends and receives for 30 ms, and then stands still for up to a second. Its timers go on.
    Starved,
    /// All nodes of the domain are equally slow, as on a busy machine.
    AllBusy,
}

impl LastingFault {
    fn from_seed(seed: u64) -> Self {
        match seed % 7 {
            1 => Self::VerySlowLinks,
            2 => Self::SlowLinks,
            3 => Self::OneWay,
            4 => Self::OnePeer,
            5 => Self::SlowDisk,
            6 => Self::Starved,
            _ => Self::AllBusy,
        }
    }
}

impl FaultInjector {
    pub(super) async fn inject_lasting_fault(
        &mut self,
        cluster: &SimCluster,
    ) -> Result<(), SimError> {
        let (name, users) =
            make_leader_of_all(cluster, if self.dice.random() { "eu" } else { "us" }).await?;
        let victim = cluster.find_node(name.as_str())?;
        let fault = LastingFault::from_seed(cluster.seed);
        cluster.trace.add_line(format_args!("  {fault:?} at {name}"));
        let observer = self.observer.clone();
        let check = async {
            let (promise, found) = if fault == LastingFault::AllBusy {
                (LEADERS_STAY, check_leader_stays(&users).await)
            } else {
                sleep(OUTAGE_MAX).await;
                (MAJORITY_SERVES, check_domain(cluster, victim.domain()).await?)
            };
            if let Some(message) = found {
                observer.record_violation(promise, format!("{fault:?} at {name}: {message}"));
            }
            Ok(())
        };
        let checked = tokio::select! {
            biased;
            never = self.keep_up_fault(fault, cluster, victim) => never,
            checked = check => checked,
        };
        cluster.links.heal();
        victim.set_disk_delay(Duration::ZERO);
        checked
    }

    async fn keep_up_fault(
        &mut self,
        fault: LastingFault,
        cluster: &SimCluster,
        victim: &SimNode,
    ) -> ! {
        let links = &cluster.links;
        let name = victim.name();
        let mut others: Vec<_> =
            cluster.list_processes().into_iter().map(|(name, _)| name).collect();
        // A router that still reaches the node quickly can't tell that anything is wrong.
        let hits_routers = fault == LastingFault::Starved || self.dice.random();
        others.retain(|other| other != name && (hits_routers || cluster.are_nodes(name, other)));
        let delay_links = |one: &NodeName, others: &[NodeName], round_trip: Duration| {
            for other in others {
                links.node_network().delay_one_way(one, other, round_trip / 2);
                links.node_network().delay_one_way(other, one, round_trip / 2);
            }
        };
        let cut_both_ways = |other: &NodeName| {
            links.cut(name, other);
            links.cut(other, name);
        };
        let domestic: Vec<_> =
            cluster.nodes_in(victim.domain()).map(|node| node.name().clone()).collect();
        match fault {
            LastingFault::SlowLinks => delay_links(name, &others, self.draw_ms(110..400)),
            LastingFault::VerySlowLinks => delay_links(name, &others, self.draw_ms(500..1800)),
            LastingFault::OneWay if self.dice.random() => {
                for other in &others {
                    links.cut(name, other);
                }
            }
            LastingFault::OneWay => {
                for other in &others {
                    links.cut(other, name);
                }
            }
            LastingFault::OnePeer => {
                let peer = others.iter().find(|other| !domestic.contains(other));
                for other in others.iter().filter(|other| Some(*other) != peer) {
                    cut_both_ways(other);
                }
            }
            LastingFault::SlowDisk => victim.set_disk_delay(self.draw_ms(500..5000)),
            LastingFault::Starved => loop {
                let stall = self.draw_ms(300..1000);
                victim.set_disk_delay(stall);
                for other in &others {
                    cut_both_ways(other);
                }
                sleep(stall).await;
                links.heal();
                sleep(Duration::from_millis(30)).await;
            },
            LastingFault::AllBusy => loop {
                // The first answers come too late for longer than the leader's lease.
                for round_trip in
                    [Duration::from_millis(450), self.draw_ms(110..300), self.draw_ms(110..300)]
                {
                    for one in &domestic {
                        delay_links(one, &domestic, round_trip);
                    }
                    sleep(Duration::from_millis(1500)).await;
                }
            },
        }
        pending().await
    }

    fn draw_ms(&mut self, range: std::ops::Range<u64>) -> Duration {
        Duration::from_millis(self.dice.random_range(range))
    }
}

/// Hands all groups to one node of the domain. Returns that node, and its users group.
async fn make_leader_of_all(
    cluster: &SimCluster,
    domain: &str,
) -> Result<(NodeName, Arc<RaftGroup>), SimError> {
    let is_voter = |group: Arc<RaftGroup>| {
        let now = group.raft().metrics().borrow_watched().clone();
        now.membership_config.voter_ids().any(|id| id == now.id)
    };
    loop {
        for node in cluster.nodes_in(domain) {
            let Some(groups) = node.core().map(|core| core.groups()) else { continue };
            if let Some(users) = groups.users_groups().next()
                && groups.iter().all(is_voter)
            {
                for group in groups.iter() {
                    cluster.hand_over(&group).await?;
                }
                return Ok((node.name().clone(), users));
            }
        }
        sleep(Duration::from_secs(1)).await;
    }
}

async fn check_leader_stays(group: &RaftGroup) -> Option<String> {
    let read_term = || group.raft().metrics().borrow_watched().current_term;
    let term = read_term();
    if let Err(error) = group.read_barrier(OUTAGE_MAX).await {
        return Some(format!("a read gave up early: {error}"));
    }
    sleep(OUTAGE_MAX).await;
    (read_term() != term).then(|| format!("the term rose from {term} to {}", read_term()))
}

/// Returns the first answer that is not a full one.
async fn check_domain(cluster: &SimCluster, domain: &str) -> Result<Option<String>, SimError> {
    let edge =
        ROUTERS.into_iter().find(|(_, at, _)| *at == domain).zip(cluster.routers.get(domain));
    let ((_, _, home), router) =
        edge.ok_or_else(|| SimError::Component(format!("{domain} has no router")))?;
    for number in 0..CHECKED_USERS {
        let scopes = "recommend events person items:write";
        let user = SimClient::new(
            router,
            &cluster.tokens.mint(&format!("patient-{number}"), home, scopes)?,
        );
        let events = json!({"events": [{"id": "wait", "kind": "like", "item": "shelf-1"}]});
        for (method, path, body, expected) in [
            (Method::PUT, "/v1/me/consent", json!({"consent": "granted"}), "granted"),
            (Method::POST, "/v1/events", events, "linked@"),
            (Method::POST, "/v1/recommendations", json!({}), r#""variant":"profile_"#),
            (
                Method::PUT,
                "/v1/items",
                json!({"item": "snail", "title": "A snail"}),
                r#""errors":[]"#,
            ),
        ] {
            let answer = user.send(method, path, &body).await;
            let text = String::from_utf8_lossy(&answer.body);
            if !answer.status.is_success() || !text.contains(expected) {
                return Ok(Some(format!("{path} of user {number}: {text:.300}")));
            }
            // The other replica applies a write a moment later.
            sleep(Duration::from_millis(50)).await;
        }
    }
    Ok(None)
}
