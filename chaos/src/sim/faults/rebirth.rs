//! The end of every run. One node of each domain loses its disk, gets all groups by snapshot, and must equal its peers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bailiwick_core::ids::{GroupId, NodeName};
use bailiwick_core::placement::{NodeLocation, VoterRule, choose_members};
use bailiwick_node::start::NodeCore;
use bailiwick_raft::types::{LogVersion, raft_id_to_node};
use openraft::async_runtime::WatchReceiver as _;
use rand::seq::IteratorRandom as _;
use tokio::time::{Instant, sleep};

use super::{DataLoss, FaultInjector, SimCluster, SimError};
use crate::sim::checks::{REBORN_EQUAL, recovers};
use crate::sim::cluster::ROUTERS;
use crate::sim::shop::NAMES;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The cluster must have settled within this time after each step.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(60);

impl FaultInjector {
    /// Lets one node of each domain return with an empty disk.
    ///
    /// # Errors
    /// [`SimError`] if a node does not start.
    pub async fn rebirth_nodes(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        for name in cluster.list_old_nodes() {
            self.restart(cluster, name).await?;
        }
        let applied = list_applied(cluster);
        for node in std::mem::take(&mut cluster.spare_nodes) {
            let name = node.name().clone();
            cluster.nodes.insert(name.clone(), node);
            self.start_node(cluster, &name).await?;
        }
        // From here on no log has the workload, so only a snapshot can fill a node.
        if !self.demand_settled("before the rebirth", wait_until_settled(cluster, &applied).await) {
            return Ok(());
        }
        let names = self.pick_reborn(cluster);
        for name in &names {
            self.cut_power(cluster, name, DataLoss::Everything).await?;
            self.start_node(cluster, name).await?;
        }
        self.demand_settled(
            "after the rebirth",
            wait_until_settled(cluster, &BTreeMap::new()).await,
        );
        Ok(())
    }

    /// Draws one node of each domain. Together they are no majority of the groups that span domains.
    fn pick_reborn(&mut self, cluster: &SimCluster) -> Vec<NodeName> {
        let rule = VoterRule::NoDomainMajority;
        let voters = choose_members(&GroupId::Control, &list_sites(cluster), rule).voters;
        loop {
            let drawn = ROUTERS
                .iter()
                .filter_map(|(_, domain, _)| cluster.nodes_in(domain).choose(&mut self.dice));
            let drawn: Vec<_> = drawn.map(|node| node.setup().identity.node_id()).collect();
            if drawn.iter().filter(|node| voters.contains(node)).count() * 2 < voters.len() {
                return drawn.into_iter().map(|node| node.name).collect();
            }
        }
    }

    fn demand_settled(&self, moment: &str, settled: Result<(), String>) -> bool {
        settled
            .map_err(|message| {
                self.observer.record_violation(REBORN_EQUAL, format!("{moment}: {message}"))
            })
            .is_ok()
    }
}

fn list_cores(cluster: &SimCluster) -> impl Iterator<Item = (&NodeName, &NodeCore)> {
    cluster.nodes.iter().filter_map(|(name, node)| Some((name, &**node.core()?)))
}

pub(super) fn list_sites(cluster: &SimCluster) -> Vec<NodeLocation> {
    cluster.nodes.values().map(|node| node.setup().identity.to_node_location()).collect()
}

/// Returns the index that each group has applied.
fn list_applied(cluster: &SimCluster) -> BTreeMap<String, u64> {
    let groups = list_cores(cluster).flat_map(|(_, core)| core.groups().iter());
    groups
        .map(|group| (group.id().to_string(), group.reader().applied_state().applied_index()))
        .collect()
}

/// Waits until all nodes are ready and equal, and have purged each group's log up to its index in `purged_min`.
async fn wait_until_settled(
    cluster: &SimCluster,
    purged_min: &BTreeMap<String, u64>,
) -> Result<(), String> {
    let began = Instant::now();
    loop {
        let mut found = find_unsettled(cluster, purged_min);
        if found.is_empty() {
            found = recovers::find_unhealthy(cluster);
        }
        if found.is_empty() {
            found.extend(find_other_memory(cluster));
        }
        if found.is_empty() {
            return Ok(());
        }
        if began.elapsed() > SETTLE_TIME_MAX {
            return Err(found.join("; "));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns all that would make the loss of one more disk unsafe, or would let a node do without a snapshot.
fn find_unsettled(cluster: &SimCluster, purged_min: &BTreeMap<String, u64>) -> Vec<String> {
    let running = list_cores(cluster).flat_map(|(_, core)| core.groups().iter());
    let living: BTreeSet<_> =
        running.map(|group| raft_id_to_node(*group.raft().node_id())).collect();
    let sites = list_sites(cluster);
    let mut found = Vec::new();
    for (name, core) in list_cores(cluster) {
        let mut faults = core.services().cluster.unready_reasons();
        for group in core.groups().iter() {
            let id = group.id();
            let metrics = group.raft().metrics().borrow_watched().clone();
            let members = metrics.committed_membership_config.membership();
            let has_dead = members.nodes().any(|(id, _)| !living.contains(&raft_id_to_node(*id)));
            let voters: BTreeSet<_> = members
                .voter_ids()
                .filter_map(|id| Some(members.get_node(&id)?.node_id()))
                .collect();
            let wanted = choose_members(id, &sites, VoterRule::NoDomainMajority).voters;
            // In a large domain, a users group has other holders than the first ones.
            let has_voters =
                voters == wanted || id.pinned_to().is_some() && voters.len() == wanted.len();
            let is_changing = members.get_joint_config().len() > 1 || !has_voters;
            let has_log =
                metrics.purged.map(|id| id.index) < purged_min.get(&id.to_string()).copied();
            let is_old = group.reader().log_version() < LogVersion::NEWEST;
            faults
                .extend((has_dead || is_changing).then(|| format!("{id} has not got its members")));
            faults.extend(has_log.then(|| format!("{id} keeps its log")));
            faults.extend(is_old.then(|| format!("{id} keeps its log version")));
        }
        found.extend(faults.into_iter().map(|fault| format!("{name}: {fault}")));
    }
    let waiting = cluster.nodes.values().filter(|node| node.has_events_waiting());
    found.extend(waiting.map(|node| format!("events wait on {}", node.name())));
    found
}

/// Returns a node whose catalog in memory differs from the first node's. Equal rows don't prove it: a snapshot and a
/// log fill the memory by different code.
fn find_other_memory(cluster: &SimCluster) -> Option<String> {
    let mut catalogs = list_cores(cluster).map(|(name, core)| (name, describe_catalog(core)));
    let (first, expected) = catalogs.next()?;
    catalogs.find_map(|(name, found)| {
        let line = found.symmetric_difference(&expected).next()?;
        Some(format!("only one of {first} and {name} has {line}"))
    })
}

fn describe_catalog(core: &NodeCore) -> BTreeSet<String> {
    let view = core.components().catalog.view();
    let items = view.iter_items().map(|(_, item)| format!("{item:?}"));
    let rows = view.named_rows().iter().map(|row| format!("{row:?}"));
    let skus = NAMES.iter().flat_map(|name| name.parse());
    let skus = skus.map(|sku| format!("the SKU {sku} of {:?}", view.find_sku_owner(&sku)));
    items.chain(rows).chain(skus).collect()
}
