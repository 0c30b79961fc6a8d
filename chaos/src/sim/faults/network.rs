//! Network faults: links that are cut, slow or lossy.

use std::time::Duration;

use bailiwick_core::ids::NodeName;

use bailiwick_testkit::network::LinkFaults;
use rand::RngExt as _;

use super::{FaultInjector, FaultKind, SimCluster};
use crate::sim::wire::SimLinks;

/// Returns the normal state of links, which have a little delay.
pub fn normal_link_faults() -> LinkFaults {
    LinkFaults {
        delay_min: Duration::from_micros(100),
        delay_max: Duration::from_millis(4),
        ..LinkFaults::default()
    }
}

/// Cuts all links between a domain and the others.
pub(in crate::sim) fn cut_off_domain(
    links: &SimLinks,
    processes: &[(NodeName, String)],
    domain: &str,
) {
    for (one, at) in processes {
        for (other, _) in processes.iter().filter(|(_, there)| (at == domain) != (there == domain))
        {
            links.cut(one, other);
        }
    }
}

impl FaultInjector {
    pub(super) async fn cut_links(&mut self, kind: FaultKind, cluster: &mut SimCluster) {
        let victim = self.pick_node(cluster);
        let domain = cluster.nodes.get(&victim).map_or("", |node| node.domain()).to_owned();
        let processes = cluster.list_processes();
        for (one, at) in &processes {
            for (other, there) in &processes {
                let cuts = match kind {
                    FaultKind::Isolate => (*one == victim) != (*other == victim),
                    FaultKind::OneWay => *one == victim && *other != victim,
                    FaultKind::Deaf => {
                        (*one == victim) != (*other == victim) && cluster.are_nodes(one, other)
                    }
                    FaultKind::DomainCut => (*at == domain) != (*there == domain),
                    _ => one != other && self.dice.random_ratio(1, 4),
                };
                if cuts {
                    cluster.links.cut(one, other);
                }
            }
        }
        cluster.trace.add_line(format_args!("  around {victim}"));
        self.wait_duration().await;
        cluster.links.heal();
    }

    /// Cuts off the leader of a users group from the other nodes, while routers still send it writes.
    pub(super) async fn isolate_leader(&mut self, cluster: &mut SimCluster) {
        let Some((leader, _)) = self.pick_leader(cluster) else { return };
        for other in cluster.nodes.keys().filter(|other| **other != leader) {
            cluster.links.cut(&leader, other);
            cluster.links.cut(other, &leader);
        }
        cluster.trace.add_line(format_args!("  around {leader}"));
        self.wait_duration().await;
        cluster.links.heal();
    }

    /// Cuts off the leader of a users group, again and again. Meanwhile messages take nearly as long as the gap
    /// between the candidates' election timeouts.
    pub(super) async fn stormy_election(&mut self, cluster: &mut SimCluster) {
        let most = Duration::from_millis(self.dice.random_range(60..250));
        let delay_min = Duration::from_millis(20);
        cluster.links.set_link_faults(LinkFaults {
            delay_min,
            delay_max: most,
            ..normal_link_faults()
        });
        for _ in 0..self.dice.random_range(1..4) {
            let Some((leader, _)) = self.pick_leader(cluster) else { break };
            for (other, _) in cluster.list_processes() {
                if other != leader {
                    cluster.links.cut(&leader, &other);
                    cluster.links.cut(&other, &leader);
                }
            }
            cluster.trace.add_line(format_args!("  around {leader}"));
            self.wait_duration().await;
            cluster.links.heal();
        }
        cluster.links.set_link_faults(normal_link_faults());
    }

    pub(super) async fn disturb_links(&mut self, cluster: &mut SimCluster) {
        let most = self.dice.random_range(5..120);
        cluster.links.set_link_faults(LinkFaults {
            delay_min: Duration::from_micros(100),
            delay_max: Duration::from_millis(most),
            loss_rate: self.dice.random_range(0.0..0.3),
            retransmit_delay: Duration::from_millis(self.dice.random_range(50..500)),
            disconnect_rate: self.dice.random_range(0.0..0.02),
        });
        self.wait_duration().await;
        cluster.links.set_link_faults(normal_link_faults());
    }
}
