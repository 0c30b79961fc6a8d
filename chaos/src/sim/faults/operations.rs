//! The orders of operators: drain a node, replace one that burned, recover a quorum, add a key epoch, revoke.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::secret;
use bailiwick_core::ids::{NodeName, UnixMillis};
use bailiwick_node::start::NodeCore;
use bailiwick_node_cluster::replication::plan_recovery;
use bailiwick_node_users::crypto::{KeyRing as _, SecretKey};
use bailiwick_proto::edge::TakeOver;
use bailiwick_proto::edge::operation::Action;
use openraft::async_runtime::WatchReceiver as _;
use rand::RngExt as _;
use rand::seq::SliceRandom as _;
use tokio::time::{Instant, sleep};

use super::{DataLoss, FaultInjector, SimCluster, SimError};
use crate::sim::checks::OPERATORS_OBEYED;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The cluster must have followed an order within this time.
const ORDER_TIME_MAX: Duration = Duration::from_secs(30);

/// Returns whether `holds` became true in time.
pub(super) async fn comes_true(holds: impl Fn() -> bool) -> bool {
    let began = Instant::now();
    while !holds() && began.elapsed() < ORDER_TIME_MAX {
        sleep(POLL_INTERVAL).await;
    }
    holds()
}

/// Gives an order until the node takes it, as `bailiwick cluster` does during an election.
pub(super) async fn give_order(node: &NodeCore, action: Action) -> Result<(), SimError> {
    let began = Instant::now();
    loop {
        match node.services().operator.apply_action(action.clone()).await {
            Err(_) if began.elapsed() < ORDER_TIME_MAX => sleep(POLL_INTERVAL).await,
            done => return done.map(drop).map_err(SimError::from_error),
        }
    }
}

/// Returns the number of the node's groups in which `name` is a member, and the number in which it votes.
fn count_places(node: &NodeCore, name: &NodeName) -> (usize, usize) {
    let votes = node.groups().iter().filter_map(|group| {
        let members =
            Arc::clone(&group.raft().metrics().borrow_watched().committed_membership_config);
        let (id, _) = members.membership().nodes().find(|(_, member)| member.name == *name)?;
        Some(members.membership().get_joint_config().iter().all(|voters| voters.contains(id)))
    });
    let votes: Vec<_> = votes.collect();
    (votes.len(), votes.iter().filter(|has_vote| **has_vote).count())
}

impl FaultInjector {
    /// Returns the three nodes of `eu`, the first of which leads all its users groups.
    async fn line_up(
        &mut self,
        cluster: &SimCluster,
    ) -> Result<[(NodeName, Arc<NodeCore>); 3], SimError> {
        let running = cluster
            .nodes_in("eu")
            .filter_map(|node| Some((node.name().clone(), Arc::clone(node.core()?))));
        let mut nodes: [_; 3] = running
            .collect::<Vec<_>>()
            .try_into()
            .map_err(|_| SimError::Component("a node of eu is down".into()))?;
        nodes.rotate_left(self.dice.random_range(0..3));
        let [(_, first), ..] = &nodes;
        for group in first.groups().users_groups() {
            cluster.hand_over(&group).await?;
        }
        Ok(nodes)
    }

    pub(super) fn demand(&self, holds: bool, broken: String) {
        if !holds {
            self.observer.record_violation(OPERATORS_OBEYED, broken);
        }
    }

    pub(super) async fn drain_node(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let [(name, node), (_, other), _] = self.line_up(cluster).await?;
        give_order(&other, Action::Drain(name.to_string())).await?;
        let rests = comes_true(|| node.groups().iter().all(|group| !group.is_leader())).await;
        self.demand(rests, format!("{name} is drained, and leads"));
        self.wait_duration().await;
        give_order(&other, Action::Resume(name.to_string())).await
    }

    /// Drains nodes until their groups have gone or are on their way, and lets them work again.
    pub(super) async fn move_groups(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let mut names: Vec<_> =
            cluster.nodes_in("eu").map(|node| node.name().to_string()).collect();
        names.shuffle(&mut self.dice);
        names.truncate(self.dice.random_range(1..3));
        for action in [Action::Drain, Action::Resume] {
            let running = cluster.nodes_in("eu").find_map(|node| node.core().cloned());
            let running = running.ok_or_else(|| SimError::Component("eu is down".into()))?;
            for name in &names {
                give_order(&running, action(name.clone())).await?;
            }
            drop(running);
            self.wait_duration().await;
            if self.dice.random() {
                self.power_cut(cluster).await?
            } else {
                self.wait_duration().await
            }
        }
        Ok(())
    }

    /// Returns false if acknowledged events wait on one of the nodes. No other disk has those.
    async fn burn(
        &mut self,
        cluster: &mut SimCluster,
        names: &[&NodeName],
    ) -> Result<bool, SimError> {
        let nodes = || cluster.nodes.values().filter(|node| names.contains(&node.name()));
        if nodes().any(|node| node.has_events_waiting()) {
            return Ok(false);
        }
        for node in nodes() {
            node.cut_all_io();
        }
        for name in names {
            self.cut_power(cluster, name, DataLoss::Everything).await?;
        }
        Ok(true)
    }

    /// Removes burned nodes. Empty machines then take their names, and must get their votes.
    async fn replace(
        &mut self,
        cluster: &mut SimCluster,
        survivor: &NodeCore,
        names: &[&NodeName],
    ) -> Result<(), SimError> {
        for name in names {
            give_order(survivor, Action::Remove(name.to_string())).await?;
        }
        let are_gone =
            comes_true(|| names.iter().all(|name| count_places(survivor, name) == (0, 0))).await;
        self.demand(are_gone, format!("{names:?} were removed, and are members"));
        for name in names {
            self.start_node(cluster, name).await?;
        }
        let users_groups = survivor.groups().users_groups().count();
        let all_vote =
            comes_true(|| names.iter().all(|name| count_places(survivor, name).1 >= users_groups))
                .await;
        self.demand(all_vote, format!("{names:?} were replaced, and don't vote"));
        Ok(())
    }

    pub(super) async fn burn_node(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let [(name, _), (_, survivor), _] = self.line_up(cluster).await?;
        if self.burn(cluster, &[&name]).await? {
            self.replace(cluster, &survivor, &[&name]).await
        } else {
            Ok(())
        }
    }

    /// Burns the two followers. The leader has every acknowledged write, so the checks may demand all of them.
    pub(super) async fn burn_quorum(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let [(_, survivor), (one, _), (other, _)] = self.line_up(cluster).await?;
        let leads_all = survivor.groups().users_groups().all(|group| group.is_leader());
        if !leads_all || !self.burn(cluster, &[&one, &other]).await? {
            return Ok(());
        }
        let lost: BTreeSet<_> =
            [&one, &other].iter().filter_map(|name| format!("eu/{name}").parse().ok()).collect();
        let status = survivor.services().operator.report().await.status.unwrap_or_default();
        for group in status.groups.iter().filter(|group| group.group.starts_with("users-eu")) {
            let plan = plan_recovery(group, &lost).map_err(SimError::from_error)?;
            self.demand(
                plan.is_some(),
                format!("{} has lost its quorum, and needs no recovery", group.group),
            );
            let lost = lost.iter().map(ToString::to_string).collect();
            give_order(&survivor, Action::TakeOver(TakeOver { group: group.group.clone(), lost }))
                .await?;
        }
        self.replace(cluster, &survivor, &[&one, &other]).await
    }

    /// Revokes a leader's certificate. All nodes must drop it, and take it back with a newer one.
    pub(super) async fn revoke_node(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let [(name, node), (_, other), _] = self.line_up(cluster).await?;
        let id = node.components().context.identity.node_id();
        drop(node);
        let count_links = |cluster: &SimCluster| {
            let running = cluster.nodes.values().filter_map(|peer| peer.core());
            running.filter(|peer| peer.components().mesh.is_connected(&id)).count()
        };
        give_order(&other, Action::RevokeName(name.to_string())).await?;
        let is_cut = comes_true(|| count_links(cluster) == 0).await;
        self.wait_duration().await;
        self.demand(
            is_cut && count_links(cluster) == 0,
            format!("{name} is revoked, and has peers"),
        );

        let view = other.components().control.view();
        let revoked_at_ms = view.ledger.revocations().iter().map(|revoked| revoked.at_ms).max();
        if let Some(node) = cluster.nodes.get_mut(&name) {
            node.set_certified_at(UnixMillis(revoked_at_ms.unwrap_or_default() + 1));
        }
        self.restart(cluster, name.clone()).await?;
        let is_back = comes_true(|| count_links(cluster) == cluster.nodes.len() - 1).await;
        self.demand(is_back, format!("{name} has a new certificate, and is refused"));
        Ok(())
    }

    /// Gives the leader a new epoch key, and the others only later.
    pub(super) async fn add_epoch(&mut self, cluster: &mut SimCluster) -> Result<(), SimError> {
        let nodes = self.line_up(cluster).await?;
        let rings = nodes.each_ref().map(|(_, node)| &node.components().machine.key_ring);
        let [first, ..] = rings;
        let [(name, _), ..] = &nodes;
        let epoch = first.newest_epoch() + 1;
        let key = SecretKey::new(self.dice.random());
        first.add_epoch(epoch, &key).map_err(SimError::from_error)?;
        sleep(Duration::from_secs(8)).await;
        self.demand(
            first.current_epoch() < epoch,
            format!("{name} uses epoch {epoch}, which it alone has"),
        );
        // The nodes of a simulated domain share their keys directory.
        let file = cluster
            .find_node(name.as_str())?
            .setup()
            .config
            .keys_dir
            .join(format!("epoch-{epoch}.key"));
        secret::create(&file, key.expose_secret()).map_err(SimError::from_error)?;
        rings
            .iter()
            .try_for_each(|ring| ring.add_epoch(epoch, &key))
            .map_err(SimError::from_error)?;
        let is_used = comes_true(|| rings.iter().all(|ring| ring.current_epoch() == epoch)).await;
        self.demand(is_used, format!("all nodes have epoch {epoch}, and some don't use it"));
        Ok(())
    }
}
