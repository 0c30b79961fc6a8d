//! The machine under a node: its files, keys, certificates and disk.

mod disk_watermarks;
mod issuer_files;
mod problem;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bailiwick_core::ids::NodeName;
use bailiwick_net::SharedTrust;
use bailiwick_net::renewal::ProcessCertificates;
use bailiwick_net::resolve::find_name_problem;
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_cluster::replication::{IncarnationStore, UpgradeHold};
use bailiwick_node_users::PlayWeighting;
use bailiwick_node_users::crypto::{KekRing, SecretKey};
use bailiwick_proto::address::HostAddress;
use parking_lot::Mutex;
use rustix::fs::{StatVfsMountFlags, statvfs};
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use crate::config::NodeConfig;
use crate::join::join_all;
use crate::keys::ReplaceableKeys;
use crate::service::AuditStatus;
use crate::upkeep::UpkeepStatus;

pub(crate) use disk_watermarks::{DiskHistory, WATERMARKS_FILE, read_watermarks};
pub use issuer_files::ISSUER_DIR;
pub use problem::{NodeProblem, Severity};

/// Names are looked up this often, to tell of wrong ones before a dial needs them.
const NAME_CHECK_INTERVAL: Duration = Duration::from_secs(10);
const VAULT_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The warnings of a router that has fallen silent end after this time.
const ROUTER_WARNING_LIFETIME: Duration = Duration::from_secs(60);
const ROUTER_WARNINGS_MAX: usize = 4;
const ROUTER_MEMORY: Duration = Duration::from_secs(24 * 3600);
/// Below this, the log is about to end the process. Snapshots stop at the same mark.
const FREE_BYTES_MIN: u64 = 16 << 20;
/// Below this, and below a twentieth of the disk, the node warns.
const FREE_BYTES_WANTED: u64 = 1 << 30;

/// The room on the disk of a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskSpace {
    /// The bytes that this process may still write.
    pub free_bytes: u64,
    /// The size of the disk.
    pub size_bytes: u64,
    /// True if the disk takes no writes.
    pub is_read_only: bool,
}

impl DiskSpace {
    /// Measures the disk of `dir`. Returns `None` for a file system that does not tell.
    pub fn measure(dir: &Path) -> Option<Self> {
        let disk = statvfs(dir).ok().filter(|disk| disk.f_blocks > 0)?;
        Some(Self {
            free_bytes: disk.f_bavail.saturating_mul(disk.f_frsize),
            size_bytes: disk.f_blocks.saturating_mul(disk.f_frsize),
            is_read_only: disk.f_flag.contains(StatVfsMountFlags::RDONLY),
        })
    }

    /// Returns what is wrong with the disk, and the remedy.
    pub fn find_problem(self) -> Option<NodeProblem> {
        let free = format!("the data disk has {} MiB free", self.free_bytes >> 20);
        if self.is_read_only {
            Some(NodeProblem::blocking(
                "disk",
                "the data disk is read-only: mount it for writing, or replace the node",
            ))
        } else if self.free_bytes < FREE_BYTES_MIN {
            Some(NodeProblem::blocking(
                "disk",
                format!("{free}, and the node ends on a full one: make room now"),
            ))
        } else {
            let is_low = self.free_bytes < FREE_BYTES_WANTED.min(self.size_bytes / 20);
            is_low.then(|| {
                NodeProblem::warning("low disk", format!("{free}: make room, or enlarge it"))
            })
        }
    }
}

/// The parts of a node that belong to its machine, and not to the cluster.
pub struct LocalMachine {
    pub(crate) config: NodeConfig,
    /// The epoch keys.
    pub key_ring: Arc<KekRing>,
    /// The receipt keys, and the cluster's secrets.
    pub keys: Arc<ReplaceableKeys>,
    pub(crate) disk_history: Arc<DiskHistory>,
    pub(crate) trust: SharedTrust,
    /// A simulated node has no certificates, and no disk or names to check.
    pub(crate) certificates: Option<Arc<ProcessCertificates>>,
    pub(crate) upgrade: Arc<UpgradeHold>,
    pub(crate) upkeep: Arc<UpkeepStatus>,
    pub(crate) incarnations: Arc<IncarnationStore>,
    pub(crate) audit: AuditStatus,
    /// A hash of each setting that all nodes of a domain should share.
    pub(crate) setting_hashes: BTreeMap<String, Vec<u8>>,
    pub(crate) started_at: Instant,
    /// True once every group has been confirmed since the start.
    pub(crate) is_warm: AtomicBool,
    pub(crate) is_stopping: AtomicBool,
    /// The findings of checks that run in the background, by topic.
    findings: Mutex<BTreeMap<&'static str, Vec<String>>>,
    router_calls: Mutex<BTreeMap<String, Instant>>,
    /// The warnings of each router, with the time at which it last told them.
    router_warnings: Mutex<BTreeMap<NodeName, (Instant, Vec<String>)>>,
}

/// The keys that a node reads at its start.
pub(crate) struct MachineKeys<'a> {
    pub(crate) key_ring: Arc<KekRing>,
    pub(crate) cluster_key: &'a SecretKey,
    pub(crate) replaceable: ReplaceableKeys,
}

impl LocalMachine {
    pub(crate) fn new(
        config: &NodeConfig,
        keys: MachineKeys<'_>,
        disk_history: DiskHistory,
        trust: SharedTrust,
        certificates: Option<Arc<ProcessCertificates>>,
    ) -> Self {
        let MachineKeys { key_ring, cluster_key, replaceable } = keys;
        // The default has the text of earlier releases.
        let plays = if config.play_weighting == PlayWeighting::Alike { " plays alike" } else { "" };
        let settings = [
            ("edge", format!("{:?}", config.edge_url)),
            (
                "tokens",
                format!("{} {:?}", config.tokens.describe_rules(), config.anonymous_service),
            ),
            ("learning", format!("{:?}", config.learning)),
            ("ranking", format!("{:?}{plays}", config.ranking)),
            ("storage", format!("{:?}", config.storage)),
            ("cluster_key", format!("{:?}", cluster_key.compute_mac_128(&[b"setting check"]))),
        ];
        Self {
            config: config.clone(),
            key_ring,
            keys: Arc::new(replaceable),
            disk_history: Arc::new(disk_history),
            trust,
            certificates,
            upgrade: Arc::new(UpgradeHold::open(
                &config.data_dir,
                config.cluster.finalize_upgrades,
            )),
            upkeep: Arc::new(UpkeepStatus::new(config)),
            incarnations: Arc::new(IncarnationStore::new(&config.data_dir)),
            audit: AuditStatus::default(),
            setting_hashes: settings
                .map(|(name, text)| (name.to_owned(), Sha256::digest(text).to_vec()))
                .into(),
            started_at: Instant::now(),
            is_warm: false.into(),
            is_stopping: false.into(),
            findings: Mutex::default(),
            router_calls: Mutex::default(),
            router_warnings: Mutex::default(),
        }
    }

    /// Replaces the warnings of one background check.
    pub(crate) fn report(&self, topic: &'static str, warnings: impl IntoIterator<Item = String>) {
        self.findings.lock().insert(topic, warnings.into_iter().collect::<Vec<_>>());
    }

    pub(crate) fn measure_disk(&self) -> Option<DiskSpace> {
        self.certificates.as_ref().and_then(|_| DiskSpace::measure(&self.config.data_dir))
    }

    pub(crate) fn find_problems(&self) -> Vec<NodeProblem> {
        let mut found: Vec<_> =
            self.measure_disk().and_then(DiskSpace::find_problem).into_iter().collect();
        if let Some(certificates) = &self.certificates {
            found.extend(
                certificates
                    .find_refusal()
                    .map(|why| NodeProblem::blocking("own certificate", why)),
            );
            found.extend(
                certificates
                    .list_warnings()
                    .into_iter()
                    .map(|why| NodeProblem::warning("certificates", why)),
            );
        }
        for (topic, warnings) in self.findings.lock().iter() {
            found.extend(warnings.iter().map(|why| NodeProblem::warning(topic, why)));
        }
        let mut routers = self.router_warnings.lock();
        routers.retain(|_, (told_at, _)| told_at.elapsed() < ROUTER_WARNING_LIFETIME);
        for (router, (_, warnings)) in routers.iter() {
            for text in warnings {
                found.push(NodeProblem::warning("routers", format!("at {router}, {text}")));
            }
        }
        found
    }

    /// Lets Vault open the epoch keys, again and again. Otherwise only the next start would find that it no longer does.
    pub(crate) async fn check_vault(self: Arc<Self>) {
        while self.config.key_folder().vault.is_some() {
            tokio::time::sleep(VAULT_CHECK_INTERVAL).await;
            let fault = self.config.key_folder().read_epochs().await.err();
            self.report(
                "vault",
                fault.map(|why| format!("this node could not start again: {why}")),
            );
        }
        std::future::pending().await
    }

    /// Notes that a router of this domain has called.
    pub(crate) fn note_router(&self, name: &NodeName) {
        self.router_calls.lock().insert(name.to_string(), Instant::now());
    }

    pub(crate) fn note_router_warnings(&self, name: &NodeName, warnings: &[String]) {
        let warnings = warnings.iter().take(ROUTER_WARNINGS_MAX).cloned().collect();
        self.router_warnings.lock().insert(name.clone(), (Instant::now(), warnings));
    }

    /// Returns the seconds since the last call of each router. One that is silent for a day is forgotten.
    pub(crate) fn list_routers(&self) -> BTreeMap<String, u64> {
        let mut calls = self.router_calls.lock();
        calls.retain(|_, at| at.elapsed() < ROUTER_MEMORY);
        calls.iter().map(|(name, at)| (name.clone(), at.elapsed().as_secs())).collect()
    }

    /// Looks up this node's names and those of its peers, again and again. Seeds count until the node knows its peers.
    pub(crate) async fn check_names(self: Arc<Self>, control: Arc<ControlState>) {
        loop {
            let view = control.view();
            let seeds = if view.nodes.is_empty() { self.config.seeds.as_slice() } else { &[] };
            let seeds = seeds.iter().map(|seed| &seed.peer_address);
            let peers = view.nodes.values().map(|node| &node.peer_address);
            let own = self.config.advertise_peers.iter();
            let mut names: Vec<&HostAddress> = own.chain(seeds).chain(peers).collect();
            names.sort();
            names.dedup();
            let found =
                join_all(names.into_iter().map(find_name_problem).collect::<Vec<_>>()).await;
            self.report("names", found.into_iter().flatten());
            tokio::time::sleep(NAME_CHECK_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filling_disk_warns_before_it_stops_the_node() {
        let judge = |free_mib: u64, is_read_only| {
            let disk =
                DiskSpace { free_bytes: free_mib << 20, size_bytes: 100 << 30, is_read_only };
            disk.find_problem().map(|problem| problem.severity)
        };
        assert_eq!(judge(2000, false), None);
        assert_eq!(judge(900, false), Some(Severity::Warning));
        assert_eq!([judge(10, false), judge(2000, true)], [Some(Severity::Blocking); 2]);
    }
}
