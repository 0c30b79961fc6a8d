//! Faults for the processes, disks and links of a running cluster.

use std::fs;
use std::path::Path;
use std::time::Duration;

use bailiwick_tests::cluster::{Cluster, ClusterMode};
use bailiwick_tests::faults::ProcessSignal;
use clap::ValueEnum;
use rand::seq::IndexedRandom as _;
use rand_chacha::ChaCha8Rng;
use tokio::time::sleep;

use crate::ChaosError;
use crate::netns::{DOMAINS, NetworkNamespaces};
use crate::proxy::LinkQuality;

/// A bad link to a domain as far away as another continent.
const STORM_LINK: LinkQuality = LinkQuality {
    cut: false,
    delay: Duration::from_millis(40),
    jitter: Duration::from_millis(40),
    loss: 0.02,
    duplicate_rate: 0.02,
};
const CUT_LINK: LinkQuality = LinkQuality {
    cut: true,
    delay: Duration::ZERO,
    jitter: Duration::ZERO,
    loss: 0.0,
    duplicate_rate: 0.0,
};

/// A fault of a running cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum ClusterFault {
    /// A node is killed.
    Kill,
    /// The leader of a group is killed.
    KillLeader,
    /// A node is halted while it holds its ports, and then continues.
    Halt,
    /// A node is killed and its applied state deleted.
    Wipe,
    /// Two of the three nodes of a domain are killed, so its groups have no quorum.
    NoQuorum,
    /// All nodes of a domain are killed.
    DomainGone,
    /// A leader runs alone for a while. It is killed before the other nodes hear what it did.
    LeaderAlone,
    /// All nodes of a domain are stopped in order and started again, one after the other.
    Rolling,
    /// As `rolling`, and each node gets a new key and certificate.
    Certificates,
    /// The disk of a node is full for a while. Needs root.
    DiskFull,
    /// A domain and the others can't reach each other. Needs network namespaces.
    CutOff,
    /// A domain receives from the others but can't send to them. Needs network namespaces.
    Mute,
    /// Packets between domains are delayed, reordered, lost and doubled. Needs network namespaces.
    Storm,
}

impl ClusterFault {
    /// Lists the faults that can be injected, with or without network namespaces.
    pub fn list_available(with_namespaces: bool) -> Vec<Self> {
        let all = Self::value_variants().iter().copied();
        all.filter(|fault| with_namespaces || !fault.needs_namespaces()).collect()
    }

    /// Returns whether the fault is one of the links between namespaces.
    pub fn needs_namespaces(self) -> bool {
        matches!(self, Self::CutOff | Self::Mute | Self::Storm)
    }
}

/// Starts a cluster of processes. With `namespaces`, each domain gets its own network namespace. `settings` are
/// environment variables of the processes.
///
/// # Errors
/// [`ChaosError`] if the file of this program can't be found.
pub fn start_cluster(
    namespaces: Option<&NetworkNamespaces>,
    state: &Path,
    settings: &[(&str, &str)],
) -> Result<Cluster, ChaosError> {
    let binary = std::env::current_exe()?;
    Ok(match namespaces {
        Some(namespaces) => {
            Cluster::start_in_namespaces(&binary, namespaces.domain_namespaces(), state, settings)
        }
        None => Cluster::start_with_state(&binary, ClusterMode::ManyProcesses, state, settings),
    })
}

/// A cluster, with its network namespaces if it has any.
#[derive(Debug, Clone, Copy)]
pub struct FaultTarget<'a> {
    pub cluster: &'a Cluster,
    /// The network namespaces of its domains.
    pub namespaces: Option<&'a NetworkNamespaces>,
}

impl FaultTarget<'_> {
    /// Injects a fault for `duration`. Call [`FaultTarget::heal`] afterwards to repair the damage.
    pub async fn inject(&self, fault: ClusterFault, duration: Duration, rng: &mut ChaCha8Rng) {
        let cluster = self.cluster;
        let node = cluster.node_names().choose(rng).cloned().unwrap_or_default();
        let domain = DOMAINS.choose(rng).copied().unwrap_or("eu");
        match fault {
            ClusterFault::Kill => cluster.kill_node(&node).await,
            ClusterFault::KillLeader => self.kill_leader(node, rng).await,
            ClusterFault::Halt => {
                cluster.signal_node(&node, ProcessSignal::Stop);
                sleep(duration).await;
                return cluster.signal_node(&node, ProcessSignal::Continue);
            }
            ClusterFault::Wipe => self.wipe_state(&node).await,
            ClusterFault::NoQuorum => {
                self.kill_all(cluster.node_names_in("eu").iter().skip(1)).await
            }
            ClusterFault::DomainGone => {
                return self.inject_domain_fault(fault, "eu", duration).await;
            }
            ClusterFault::Rolling | ClusterFault::Certificates => {
                return self.rolling_restart(domain, fault == ClusterFault::Certificates).await;
            }
            ClusterFault::LeaderAlone => self.isolate_leader(node, duration).await,
            ClusterFault::DiskFull => return self.fill_disk(node, duration).await,
            ClusterFault::CutOff | ClusterFault::Mute => {
                return self.inject_domain_fault(fault, domain, duration).await;
            }
            ClusterFault::Storm => {
                if let Some(all) = self.namespaces {
                    all.set_all_links(STORM_LINK);
                }
            }
        }
        sleep(duration).await;
    }

    /// Takes a domain away from the others for a while: kills its nodes or cuts its links.
    pub async fn inject_domain_fault(&self, fault: ClusterFault, domain: &str, duration: Duration) {
        match fault {
            ClusterFault::CutOff => self.cut_domain_links(domain, true),
            ClusterFault::Mute => self.cut_domain_links(domain, false),
            _ => self.kill_all(self.cluster.node_names_in(domain).iter()).await,
        }
        sleep(duration).await;
    }

    /// Brings a domain back that was taken away. Does not wait until it is ready.
    pub fn restore_domain(&self, domain: &str) {
        if let Some(namespaces) = self.namespaces {
            namespaces.reset_links();
        }
        let nodes = self.cluster.node_names_in(domain).into_iter();
        for node in nodes.filter(|node| !self.cluster.is_node_running(node)) {
            self.cluster.restart_node(&node);
        }
    }

    /// Repairs everything and waits until every node is ready.
    pub async fn heal(&self) {
        if let Some(namespaces) = self.namespaces {
            namespaces.reset_links();
        }
        self.cluster.heal().await;
    }

    fn cut_domain_links(&self, domain: &str, both: bool) {
        if let Some(all) = self.namespaces {
            all.set_domain_links(domain, both, CUT_LINK);
        }
    }

    async fn kill_leader(&self, fallback: String, rng: &mut ChaCha8Rng) {
        let groups = ["control", "catalog-0", "users-eu-0", "users-eu-1"];
        let group = groups.choose(rng).copied().unwrap_or("control");
        let leader = self.cluster.fetch_reported_leader("in", group).await.unwrap_or(fallback);
        self.cluster.kill_node(&leader).await;
    }

    async fn kill_all<'b>(&self, nodes: impl Iterator<Item = &'b String>) {
        for node in nodes {
            self.cluster.kill_node(node).await;
        }
    }

    async fn wipe_state(&self, node: &str) {
        self.cluster.kill_node(node).await;
        let state = self.cluster.layout().node_dir(node).join("data").join("state");
        if let Err(error) = fs::remove_dir_all(&state) {
            eprintln!("can't delete {}: {error}", state.display());
        }
    }

    /// Restarts the nodes of a domain one after the other. With `renewed`, each gets a new certificate.
    async fn rolling_restart(&self, domain: &str, renewed: bool) {
        let cluster = self.cluster;
        for node in cluster.node_names_in(domain) {
            cluster.stop_node(&node).await;
            if renewed {
                cluster.renew_certificate(&node);
            }
            cluster.restart_node(&node);
            cluster.wait_until_ready(&node).await;
        }
    }

    async fn isolate_leader(&self, fallback: String, duration: Duration) {
        let cluster = self.cluster;
        let leader = cluster.find_leader("users-eu-0").await.unwrap_or(fallback);
        let others: Vec<_> =
            cluster.node_names_in("eu").into_iter().filter(|node| *node != leader).collect();
        for node in &others {
            cluster.signal_node(node, ProcessSignal::Stop);
        }
        sleep(duration).await;
        cluster.kill_node(&leader).await;
        for node in &others {
            cluster.signal_node(node, ProcessSignal::Continue);
        }
    }

    /// Fills the disk of the node that leads a group, so that the node ends itself. Then makes room and restarts it.
    async fn fill_disk(&self, fallback: String, duration: Duration) {
        let leader = self.cluster.find_leader("users-eu-0").await.unwrap_or(fallback);
        let Some(disk) = self.cluster.move_to_small_disk(&leader).await else {
            eprintln!("SKIP disk-full: mounting needs root");
            return;
        };
        disk.fill();
        sleep(duration).await;
        disk.clear();
        self.cluster.move_from_small_disk(&leader, disk).await;
    }
}
