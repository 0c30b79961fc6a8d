//! The background work of a node: each with a name under the supervisor.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::NodeId;
use bailiwick_node_cluster::control::NodeRecord;
use bailiwick_node_cluster::replication::{
    MembershipKeeper, RaftGroup, SeedList, SeedPeer, found_groups, run_hello_loop, watch_own_speed,
};
use bailiwick_proto::address::HostAddress;
use bailiwick_raft::types::GroupMember;
use futures::FutureExt as _;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{MissedTickBehavior, interval};

use super::NodeCore;
use super::groups::AdvertisedAddresses;
use super::moves::GroupMover;
use super::registration::NodeRegistration;
use crate::components::NodeComponents;
use crate::config::NodeConfig;
use crate::index_sync::maintain_index;
use crate::learning::checkpoint::maintain_checkpoints;
use crate::learning::{
    coordinate_training, maintain_lists, maintain_served_model, share_learning, supervise_models,
};
use crate::operations::{agree_on_epoch, follow_key_files};
use crate::service::EventService;

/// How often the buffer is looked after.
const FLUSH_INTERVAL: Duration = Duration::from_millis(500);
/// How often the registry is looked at for new addresses.
const PEER_DIRECTORY_INTERVAL: Duration = Duration::from_secs(1);

impl NodeCore {
    /// Starts the background work.
    pub(super) fn start_tasks(
        &self,
        config: &NodeConfig,
        addresses: &AdvertisedAddresses,
        registration: NodeRegistration,
    ) {
        let Self { components: parts, services, running, tasks } = self;
        let own = SeedPeer {
            name: parts.context.identity.name.clone(),
            peer_address: addresses.peers.clone(),
        };
        let seeds = Arc::new(SeedList::new(&config.seeds, &own, Arc::clone(&parts.peer_statuses)));
        let hello = Arc::clone(&running.hello_builder);
        let clock = Arc::clone(&parts.context.clock);
        tasks.spawn_cancellable(
            "seeds",
            Arc::clone(&seeds).greet_all(Arc::clone(&parts.mesh), hello, clock),
        );
        parts.context.token_verifier.follow_providers(tasks);
        let greeting = run_hello_loop(
            Arc::clone(&parts.mesh),
            Arc::clone(&running.hello_builder),
            Arc::clone(&parts.peer_statuses),
            Arc::clone(&parts.context.clock),
        );
        tasks.spawn_cancellable("hello", greeting);
        let measuring = watch_own_speed(
            Arc::clone(&parts.mesh),
            Arc::clone(&running.hello_builder),
            Arc::clone(&parts.peer_statuses),
            Arc::clone(&parts.context.clock),
        );
        tasks.spawn_cancellable("speed", measuring);
        let statuses = Arc::clone(&parts.peer_statuses);
        let environment = running.host.environment.clone();
        let disk = Arc::clone(&parts.machine.disk_history);
        tasks.spawn_cancellable(
            "marks",
            disk.maintain_watermarks(statuses, environment, tasks.clone()),
        );
        self.start_group_tasks(config, seeds);
        self.start_upkeep_tasks();
        tasks.spawn_cancellable("register", registration.run(self, addresses));
        tasks.spawn_cancellable("law", Arc::clone(&services.law.rollout).run());
        tasks.spawn_cancellable("leases", Arc::clone(&parts.order).maintain_leases());
        tasks.spawn_cancellable("statements", Arc::clone(&parts.order).maintain_control());
        tasks.spawn_cancellable(
            "ledger",
            Arc::clone(&parts.context.policy).compare_ledgers(
                Arc::clone(&parts.peer_statuses),
                Arc::clone(&parts.context.clock),
            ),
        );
        tasks.spawn_cancellable("address book", refresh_peer_directory(Arc::clone(parts)));
        tasks.spawn_cancellable("buffer", maintain_event_buffer(Arc::clone(&services.events)));
        tasks.spawn_cancellable("tallies", Arc::clone(&services.events).maintain_counts());
        let traffic_allocation = Arc::clone(&services.events).maintain_steering(config.ranking);
        tasks.spawn_cancellable("steering", traffic_allocation);
        tasks
            .spawn_cancellable("popular", Arc::clone(&services.recommendations).refresh_rankings());
        let learning = || Arc::clone(&parts.learning);
        tasks.spawn_cancellable("model", maintain_served_model(learning()));
        tasks.spawn_cancellable("lists", maintain_lists(learning()));
        tasks.spawn_cancellable("sharing", share_learning(learning()));
        tasks.spawn_cancellable("checkpoints", maintain_checkpoints(learning()));
        tasks.spawn_cancellable("learning", coordinate_training(learning()));
        tasks.spawn_cancellable("reviews", supervise_models(learning()));
        let index_sync = Arc::clone(&parts.index_sync);
        tasks.spawn_cancellable("index", maintain_index(index_sync, tasks.clone()));
    }

    fn start_group_tasks(&self, config: &NodeConfig, seeds: Arc<SeedList>) {
        let Self { components: parts, services, running, tasks } = self;
        let own = GroupMember::new(parts.context.identity.to_node_location(), running.log_version);
        let permit = config.cluster.founding_permit.clone();
        let statuses = || Arc::clone(&parts.peer_statuses);
        let is_first_incarnation = |group: &Arc<RaftGroup>| {
            parts.machine.incarnations.last_incarnation(group.id()).number == 0
        };
        let groups = running.groups.iter().filter(is_first_incarnation).collect();
        tasks.spawn_cancellable(
            "founding",
            found_groups(groups, own.clone(), permit, seeds, statuses()),
        );
        let keeper = Arc::new(MembershipKeeper {
            control: Arc::clone(&parts.control),
            statuses: statuses(),
            groups: running.groups.clone(),
            own,
            upgrade: Arc::clone(&parts.machine.upgrade),
            planner: Arc::clone(&services.cluster.planner),
            clock: Arc::clone(&running.host.clock_monitor),
        });
        let mover = GroupMover {
            host: Arc::clone(&running.host),
            parts: Arc::clone(parts),
            cluster: Arc::clone(&services.cluster),
            keeper,
            backup: services.operator.upkeep.backup.clone(),
            hello_builder: Arc::clone(&running.hello_builder),
            tasks: tasks.clone(),
        };
        for group in running.groups.iter() {
            mover.start_tasks(&group);
        }
        tasks.spawn_cancellable("moves", mover.run());
    }

    fn start_upkeep_tasks(&self) {
        let Self { components: parts, services, tasks, .. } = self;
        let machine = || Arc::clone(&parts.machine);
        tasks.spawn_cancellable("warm-up", Arc::clone(&services.cluster).warm_up());
        tasks.spawn_cancellable("problems", Arc::clone(&services.cluster).log_problems());
        tasks.spawn_cancellable("epochs", agree_on_epoch(Arc::clone(&services.cluster)));
        tasks.spawn_cancellable("revocations", Arc::clone(&services.operator).follow_ledger());
        let upkeep = || Arc::clone(&services.operator.upkeep);
        tasks.spawn_cancellable("expiry", upkeep().maintain_expiry());
        tasks.spawn_cancellable("outbox", upkeep().maintain_outbox());
        tasks.spawn_cancellable("earlier erasures", upkeep().resume_earlier_erasures());
        tasks.spawn_cancellable("rewrite", upkeep().maintain_files());
        tasks.spawn_cancellable("deadlines", upkeep().watch_deadlines());
        let users = Arc::clone(&services.users);
        let recovering = Arc::clone(&users);
        tasks.spawn_cancellable("lost logs", async move {
            recovering.decisions.maintain_lost_logs().await;
        });
        tasks.spawn_cancellable("heads", async move { users.decisions.maintain_heads().await });
        let users = Arc::clone(&services.users);
        tasks.spawn_cancellable("decision indexes", async move {
            users.decisions.maintain_indexes().await
        });
        let access = Arc::clone(&parts.users);
        tasks.spawn_cancellable("shop", async move { access.shards().follow_shop().await });
        tasks.spawn_cancellable("bounds", Arc::clone(&services.audit).watch_bounds());
        if let Some(backup) = &upkeep().backup {
            tasks.spawn_cancellable("backup of files", Arc::clone(backup).maintain_files());
        }
        let Some(certificates) = parts.machine.certificates.clone() else { return };
        tasks.spawn_cancellable("certificates", certificates.maintain());
        tasks.spawn_cancellable("issuer", Arc::clone(&services.operator).maintain_issuer());
        tasks.spawn_cancellable("key files", follow_key_files(machine()));
        tasks.spawn_cancellable("vault", machine().check_vault());
        tasks.spawn_cancellable("names", machine().check_names(Arc::clone(&parts.control)));
    }
}

async fn maintain_event_buffer(events: Arc<EventService>) {
    let mut ticks = interval(FLUSH_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        ticks.tick().await;
        events.flush_buffer().await;
    }
}

/// Keeps the address book as the registry says, as far as it has changed since this process began: what
/// peers said themselves is newer than what the registry had at the start.
async fn refresh_peer_directory(parts: Arc<NodeComponents>) {
    let mut known: BTreeMap<NodeId, NodeRecord> = BTreeMap::new();
    let mut ticks = interval(PEER_DIRECTORY_INTERVAL);
    let mut is_start = true;
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        ticks.tick().await;
        let view = parts.control.view();
        for (name, record) in &view.nodes {
            let fresh = match known.get(name) {
                Some(before) => before != record,
                None if parts.mesh.peer_directory().get(name).is_none() => true,
                // The entry may be borrowed, or that of a former node of this name, as after a restore on other hosts.
                None => !is_start && parts.peer_statuses.read_hello(name, |_, _| ()).is_none(),
            };
            if fresh && *name != parts.context.identity.node_id() {
                parts.mesh.peer_directory().set_node(name, record.peer_address.clone());
                // Until the next hello, a new peer would count as unreachable. The dial goes on by itself.
                let _ = parts.mesh.get_or_dial(name).now_or_never();
            }
        }
        known = view.nodes.clone();
        is_start = false;
        if known.is_empty() {
            borrow_peer_addresses(&parts);
        }
        // A removed node may still have to vote for its own leave.
        let is_member = |node: &NodeId| {
            parts.groups.iter().any(|group| {
                let members = Arc::clone(
                    &group.raft().metrics().borrow_watched().committed_membership_config,
                );
                members.membership().nodes().any(|(_, member)| member.node_id() == *node)
            })
        };
        for node in parts.mesh.peer_directory().node_ids() {
            let is_removed = !view.nodes.contains_key(&node) && view.should_rest(&node);
            let has_returned = parts.peer_statuses.read_hello(&node, |hello, _| {
                view.ledger.retired_ids(&node).all(|id| id != hello.raft_id)
            });
            if is_removed && has_returned != Some(true) && !is_member(&node) {
                parts.mesh.peer_directory().remove(&node);
                parts.peer_statuses.forget(&node);
            }
        }
    }
}

/// Fills the address book of a node without a registry from its peers' hellos. Only a leader can let it in.
fn borrow_peer_addresses(parts: &NodeComponents) {
    let directory = parts.mesh.peer_directory();
    let own = parts.context.identity.node_id();
    for (_, hello, _) in parts.peer_statuses.latest_hellos().into_values() {
        for (node, address) in &hello.peer_addresses {
            if let (Ok(node), Ok(address)) =
                (node.parse::<NodeId>(), address.parse::<HostAddress>())
                && node != own
                && directory.get(&node).is_none()
            {
                directory.set_node(&node, address);
            }
        }
    }
}
