//! Disk faults: disks that are slow, full, failing, damaged or lost.

use std::io::ErrorKind;
use std::time::Duration;

use bailiwick_core::ids::NodeName;
use bailiwick_testkit::disk::DiskCall;
use rand::RngExt as _;

use super::{DataLoss, FaultInjector, FaultKind, SimCluster, SimError};
use crate::sim::node::SimNode;

impl FaultInjector {
    /// Returns whether a node may lose all its data. That may happen once in a run, and only in a domain with at
    /// least three nodes. No events may wait on the node for their group, because no other disk has them.
    fn is_expendable(&self, cluster: &SimCluster, name: &NodeName) -> bool {
        let others = |node: &SimNode| cluster.nodes_in(node.domain()).count() >= 3;
        let node = cluster.nodes.get(name);
        !self.wiped && node.is_some_and(|node| others(node) && !node.has_events_waiting())
    }

    /// Lets a node lose everything.
    pub(super) async fn wipe_node(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let name = self.pick_node(cluster);
        if !self.is_expendable(cluster, &name) {
            return self.restart_node(cluster).await;
        }
        self.wiped = true;
        self.cut_power(cluster, &name, DataLoss::Everything).await?;
        self.wait_duration().await;
        self.start_node(cluster, &name).await
    }

    pub(super) async fn slow_disk(&mut self, cluster: &mut SimCluster) {
        let name = self.pick_node(cluster);
        let slow = self.dice.random_range(20..800);
        let set = |cluster: &SimCluster, slow| {
            if let Some(node) = cluster.nodes.get(&name) {
                node.set_disk_delay(slow);
            }
        };
        set(cluster, Duration::from_millis(slow));
        self.wait_duration().await;
        set(cluster, Duration::ZERO);
    }

    /// Fills a disk up to the room that snapshots leave to the log. The node must go on without newer snapshots.
    pub(super) async fn fill_disk(&mut self, cluster: &mut SimCluster) {
        let name = self.pick_node(cluster);
        let set = |cluster: &SimCluster, has_room| {
            if let Some(node) = cluster.nodes.get(&name) {
                node.set_room_for_snapshots(has_room);
            }
        };
        set(cluster, false);
        self.wait_duration().await;
        set(cluster, true);
    }

    /// Lets a disk fail or fill up. The node must end itself instead of continuing. It starts again on a healthy
    /// disk.
    pub(super) async fn broken_disk(
        &mut self,
        kind: FaultKind,
        cluster: &mut SimCluster,
    ) -> Result<(), SimError> {
        let name = self.pick_node(cluster);
        let nth = self.dice.random_range(1..20);
        let (call, error) = match kind {
            FaultKind::FullDisk => (DiskCall::Write, ErrorKind::StorageFull),
            _ => (DiskCall::Sync, ErrorKind::Other),
        };
        if let Some(node) = cluster.nodes.get(&name) {
            match kind {
                FaultKind::FailingSync => node.disk().fail_call_once(nth, call, error),
                _ => node.disk().fail_calls_from(nth, call, error),
            }
            let fatal = tokio::time::timeout(Duration::from_secs(4), node.wait_fatal()).await;
            cluster.trace.add_line(format_args!("  {name}: {fatal:?}"));
        }
        let rows = self.pick_data_loss();
        self.cut_power(cluster, &name, rows).await?;
        self.wait_duration().await;
        self.start_node(cluster, &name).await
    }

    /// Flips a bit of a node's log while the node is down. Either the bit does not matter, or the log reports the
    /// damage and does not open. Then the node gets an empty disk, as its operator would do.
    pub(super) async fn bit_rot(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let name = self.pick_node(cluster);
        let seed = self.dice.random();
        if !self.is_expendable(cluster, &name) {
            return self.restart_node(cluster).await;
        }
        self.cut_power(cluster, &name, DataLoss::Nothing).await?;
        if let Some(node) = cluster.nodes.get(&name) {
            node.disk().flip_random_bit(seed);
        }
        match self.start_node(cluster, &name).await {
            Err(SimError::DamagedDisk(message)) => {
                cluster.trace.add_line(format_args!("  {message}"));
                self.wiped = true;
                self.cut_power(cluster, &name, DataLoss::Everything).await?;
                self.start_node(cluster, &name).await
            }
            other => other,
        }
    }
}
