//! The faults of a simulation, drawn by seed. Each fault begins, lasts a while and is repaired.

mod damage;
mod days;
mod false_snapshot;
mod forgeries;
mod lasting;
mod long_cut;
mod lost_quorum;
mod missed_members;
mod network;
mod new_keys;
mod operations;
mod rebirth;
mod rogue;

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::NodeName;
use bailiwick_core::placement::check_placement;
use bailiwick_node_cluster::replication::RaftGroup;
use bailiwick_raft::types::{GroupMember, LogVersion};
use futures::FutureExt as _;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::time::{sleep, timeout};

use super::SimError;
use super::node::{DataLoss, SimNode};
use super::observe::GroupObserver;
use super::scenario::{FaultKind, Scenario};
use crate::sim::cluster::{ROUTERS, SimCluster};

/// The duration of a fault, in milliseconds.
const FAULT_DURATION_MS: std::ops::Range<u64> = 300..4_000;
/// The pause between two faults, in milliseconds.
const PAUSE_MS: std::ops::Range<u64> = 50..1_500;
/// A power cut at a disk call waits for that call, and looks for it this many times.
const LOOKS_MAX: u32 = 40;
const LOOK_EVERY: Duration = Duration::from_millis(5);
/// The time limit for a change of members.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(5);
/// The id of a member that no group has.
const FOREIGN_MEMBER_ID: u64 = 4_242;

pub(super) use days::DAYS_MAX;
pub(super) use network::cut_off_domain;
pub use network::normal_link_faults;

/// Draws faults and injects them.
pub struct FaultInjector {
    dice: ChaCha8Rng,
    scenario: Scenario,
    observer: GroupObserver,
    wiped: bool,
    /// The number of faults so far.
    pub count: u64,
}

impl FaultInjector {
    /// Creates the fault injector of a scenario, with its own seeded randomness.
    pub fn new(scenario: Scenario, seed: u64, observer: GroupObserver) -> Self {
        let dice = ChaCha8Rng::seed_from_u64(seed ^ 0x6661_756c);
        Self { dice, scenario, observer, wiped: false, count: 0 }
    }

    /// Returns the scenario that it draws faults for.
    pub fn scenario(&self) -> Scenario {
        self.scenario
    }

    /// Injects one fault after the other. Each is repaired before the next begins.
    ///
    /// # Errors
    /// [`SimError`] if a node does not start again.
    pub async fn run(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        for _ in 0..self.scenario.draw_fault_count(&mut self.dice) {
            self.restart_crashed(cluster).await?;
            let pause = self.dice.random_range(PAUSE_MS);
            sleep(Duration::from_millis(pause)).await;
            let Some(kind) = self.scenario.draw_fault(&mut self.dice) else { continue };
            self.count += 1;
            cluster.trace.add_line(format_args!("FAULT {kind:?}"));
            self.inject(kind, cluster).await?;
            cluster.trace.add_line("MENDED");
        }
        Ok(())
    }

    /// Restarts the nodes that have ended themselves, as an operator would. Each counts as a violation, because no
    /// node should do so on a healthy disk.
    ///
    /// # Errors
    /// [`SimError`] if a node does not start again.
    pub async fn restart_crashed(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let names: Vec<NodeName> = cluster.nodes.keys().cloned().collect();
        for name in names {
            let fatal = cluster.nodes.get(&name).and_then(|node| node.wait_fatal().now_or_never());
            if let Some(message) = fatal {
                self.observer.record_violation("no node ends itself", format!("{name}: {message}"));
                self.cut_power(cluster, &name, DataLoss::Nothing).await?;
                self.start_node(cluster, &name).await?;
            }
        }
        Ok(())
    }

    async fn wait_duration(&mut self) {
        let lasts = self.dice.random_range(FAULT_DURATION_MS);
        sleep(Duration::from_millis(lasts)).await;
    }

    fn pick_node(&mut self, cluster: &SimCluster) -> NodeName {
        let at = self.dice.random_range(0..cluster.nodes.len());
        // INVARIANT: a cluster has nodes.
        cluster.nodes.keys().nth(at).cloned().unwrap_or_else(|| unreachable!("no nodes"))
    }

    fn pick_data_loss(&mut self) -> DataLoss {
        if self.dice.random_ratio(1, 3) { DataLoss::AppliedState } else { DataLoss::Nothing }
    }

    async fn inject(&mut self, kind: FaultKind, cluster: &mut SimCluster) -> Result<(), SimError> {
        match kind {
            FaultKind::PowerCut => self.power_cut(cluster).await,
            FaultKind::PowerCutAtCall => self.power_cut_at_call(cluster).await,
            FaultKind::PowerCutOfAll => self.power_cut_of_all(cluster).await,
            FaultKind::Restart => self.restart_node(cluster).await,
            FaultKind::Wipe => self.wipe_node(cluster).await,
            FaultKind::StormyElection => {
                self.stormy_election(cluster).await;
                Ok(())
            }
            FaultKind::LeaderAlone => {
                self.isolate_leader(cluster).await;
                Ok(())
            }
            FaultKind::Isolate
            | FaultKind::OneWay
            | FaultKind::Deaf
            | FaultKind::SomeWays
            | FaultKind::DomainCut => {
                self.cut_links(kind, cluster).await;
                Ok(())
            }
            FaultKind::Storm => {
                self.disturb_links(cluster).await;
                Ok(())
            }
            FaultKind::SlowDisk => {
                self.slow_disk(cluster).await;
                Ok(())
            }
            FaultKind::NoRoomForSnapshots => {
                self.fill_disk(cluster).await;
                Ok(())
            }
            FaultKind::FailingDisk | FaultKind::FailingSync | FaultKind::FullDisk => {
                self.broken_disk(kind, cluster).await
            }
            FaultKind::Clock => {
                self.skew_clock(cluster).await;
                Ok(())
            }
            FaultKind::LongCut => self.cut_for_long(cluster).await,
            FaultKind::Lasting => self.inject_lasting_fault(cluster).await,
            FaultKind::BitRot => self.bit_rot(cluster).await,
            FaultKind::MemberAbroad => self.member_abroad(cluster).await,
            FaultKind::Upgrade => self.upgrade_node(cluster).await,
            FaultKind::RogueNode => self.go_rogue(cluster).await,
            FaultKind::MissedMembers => self.miss_members(cluster).await,
            FaultKind::MoveGroups => self.move_groups(cluster).await,
            FaultKind::Drain => self.drain_node(cluster).await,
            FaultKind::BurnNode => self.burn_node(cluster).await,
            FaultKind::LostQuorum => self.lose_quorum(cluster).await,
            FaultKind::BurnQuorum => self.burn_quorum(cluster).await,
            FaultKind::Revoke => self.revoke_node(cluster).await,
            FaultKind::NewEpoch => self.add_epoch(cluster).await,
            FaultKind::NewKeys => self.replace_keys(cluster).await,
        }
    }

    async fn cut_power(
        &mut self,
        cluster: &mut SimCluster,
        name: &NodeName,
        rows: DataLoss,
    ) -> Result<(), SimError> {
        let seed = self.dice.random();
        cluster.trace.add_line(format_args!("  {name} loses its power, rows {rows:?}"));
        let Some(node) = cluster.nodes.get_mut(name) else { return Ok(()) };
        node.cut_power(rows, seed).await?;
        node.set_disk_delay(Duration::ZERO);
        Ok(())
    }

    async fn start_node(&self, cluster: &mut SimCluster, name: &NodeName) -> Result<(), SimError> {
        cluster.start_node(name, &self.observer).await
    }

    async fn power_cut(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let name = self.pick_node(cluster);
        let rows = self.pick_data_loss();
        self.cut_power(cluster, &name, rows).await?;
        self.wait_duration().await;
        self.start_node(cluster, &name).await
    }

    /// Cuts the power in the middle of a disk call.
    async fn power_cut_at_call(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let name = self.pick_node(cluster);
        let rows = self.pick_data_loss();
        let nth = self.dice.random_range(1..12);
        if let Some(node) = cluster.nodes.get(&name) {
            let due = node.disk().call_count() + nth;
            node.disk().cut_power_at(nth);
            for _ in 0..LOOKS_MAX {
                if node.disk().call_count() >= due {
                    break;
                }
                sleep(LOOK_EVERY).await;
            }
        }
        self.cut_power(cluster, &name, rows).await?;
        self.wait_duration().await;
        self.start_node(cluster, &name).await
    }

    async fn power_cut_of_all(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let names: Vec<NodeName> = cluster.nodes.keys().cloned().collect();
        self.slow_leader(cluster).await;
        // All nodes stop at one moment: nothing more leaves any of them.
        for node in cluster.nodes.values() {
            node.cut_all_io();
        }
        for name in &names {
            let rows = self.pick_data_loss();
            self.cut_power(cluster, name, rows).await?;
        }
        for name in &names {
            self.start_node(cluster, name).await?;
        }
        self.wait_duration().await;
        Ok(())
    }

    /// Often makes a leader's disk slow before all power fails. Then other nodes have entries on disk that the leader
    /// lacks.
    async fn slow_leader(&mut self, cluster: &SimCluster) {
        let leads = |node: &&SimNode| {
            let groups = node.core().map(|core| core.groups());
            groups.is_some_and(|groups| groups.iter().any(|group| group.is_leader()))
        };
        let leaders: Vec<&SimNode> = cluster.nodes.values().filter(leads).collect();
        let at = self.dice.random_range(0..leaders.len().max(1) * 2);
        let Some(node) = leaders.get(at) else { return };
        let slow = self.dice.random_range(200..1_500);
        let lasts = self.dice.random_range(100..900);
        cluster.trace.add_line(format_args!("  {} has a slow disk", node.name()));
        node.set_disk_delay(Duration::from_millis(slow));
        sleep(Duration::from_millis(lasts)).await;
    }

    async fn restart_node(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let name = self.pick_node(cluster);
        self.restart(cluster, name).await
    }

    async fn upgrade_node(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        match cluster.list_old_nodes().choose(&mut self.dice).cloned() {
            Some(name) => self.restart(cluster, name).await,
            None => self.restart_node(cluster).await,
        }
    }

    async fn restart(&mut self, cluster: &mut SimCluster, name: NodeName) -> Result<(), SimError> {
        if let Some(node) = cluster.nodes.get_mut(&name) {
            node.stop().await;
        }
        self.wait_duration().await;
        self.start_node(cluster, &name).await
    }

    /// Returns a node that leads a users group, and the group.
    fn pick_leader(&mut self, cluster: &SimCluster) -> Option<(NodeName, Arc<RaftGroup>)> {
        let leading = cluster.nodes.values().filter_map(|node| {
            let groups = node.core()?.groups();
            let group = groups.iter().find(|g| g.is_leader() && g.id().pinned_to().is_some())?;
            Some((node.name().clone(), group))
        });
        leading.collect::<Vec<_>>().choose(&mut self.dice).cloned()
    }

    /// Lets the leader of a users group add a node of another domain by mistake. The leader's own log must refuse
    /// this, which ends the node. No other trace of the new member may remain.
    async fn member_abroad(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let Some((name, group)) = self.pick_leader(cluster) else { return Ok(()) };
        let foreign_node = cluster.nodes.values().find(|node| {
            check_placement(group.id(), node.name().as_str(), &node.setup().identity.domain)
                .is_err()
        });
        let Some(foreign_node) = foreign_node else { return Ok(()) };
        let location = foreign_node.setup().identity.to_node_location();
        let member = GroupMember::new(location, LogVersion::FIRST);
        cluster.trace.add_line(format_args!("  {name} lets {} into {}", member.name, group.id()));
        let added =
            timeout(MEMBERSHIP_TIMEOUT, group.raft().add_learner(FOREIGN_MEMBER_ID, member, false))
                .await;
        if let Ok(Ok(_)) = added {
            self.observer
                .record_violation("members stand at home", format!("{name} added a foreign node"));
        }
        drop(group);
        let rows = self.pick_data_loss();
        self.cut_power(cluster, &name, rows).await?;
        self.wait_duration().await;
        self.start_node(cluster, &name).await
    }

    /// Sets a clock wrong for a while, by at most 8 s or 15 min. A node is not ready while its clock is minutes off.
    async fn skew_clock(&mut self, cluster: &mut SimCluster) {
        let name = self.pick_node(cluster);
        let most = if self.dice.random_ratio(1, 4) { 900_000 } else { 8_000 };
        let skew = self.dice.random_range(-most..most);
        cluster.trace.add_line(format_args!("  {name} by {skew} ms"));
        let set = |cluster: &SimCluster, skew| {
            if let Some(node) = cluster.nodes.get(&name) {
                node.set_clock_skew(skew);
            }
        };
        set(cluster, skew);
        self.wait_duration().await;
        set(cluster, 0);
    }
}

impl SimCluster {
    /// Returns all processes, with their domains.
    pub fn list_processes(&self) -> Vec<(NodeName, String)> {
        let nodes = self.nodes.values().map(|node| (node.name().clone(), node.domain().to_owned()));
        let routers = ROUTERS
            .iter()
            .filter_map(|(name, domain, _)| Some((name.parse().ok()?, (*domain).to_owned())));
        nodes.chain(routers).collect()
    }

    /// Returns the nodes that run an earlier release.
    fn list_old_nodes(&self) -> Vec<NodeName> {
        let old = self.nodes.values().filter(|node| node.log_version() < LogVersion::NEWEST);
        old.map(|node| node.name().clone()).collect()
    }

    /// Returns whether both are nodes, and neither is a router.
    fn are_nodes(&self, one: &NodeName, other: &NodeName) -> bool {
        self.nodes.contains_key(one) && self.nodes.contains_key(other)
    }

    /// Starts a node and observes its groups.
    ///
    /// # Errors
    /// [`SimError`] if the node does not start.
    pub async fn start_node(
        &mut self,
        name: &NodeName,
        observer: &GroupObserver,
    ) -> Result<(), SimError> {
        let Some(node) = self.nodes.get_mut(name) else { return Ok(()) };
        let started = node.start().await;
        started.map_err(|error| {
            let message = format!("{name} does not start: {error}");
            match error {
                SimError::DamagedDisk(_) => SimError::DamagedDisk(message),
                _ => SimError::Component(message),
            }
        })?;
        self.trace.add_line(format_args!("  {name} starts, life {}", node.start_count()));
        observer.watch_node(node, node.tasks());
        Ok(())
    }
}
