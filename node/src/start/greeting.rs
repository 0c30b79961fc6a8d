//! The hello that this node sends, and what it does with those of its peers.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bailiwick_core::ids::NodeId;
use bailiwick_net::VerifiedPeer;
use bailiwick_node_cluster::control::{ControlState, ControlView};
use bailiwick_node_cluster::peer_rpc::PeerRpcHandler;
use bailiwick_node_cluster::replication::{HelloBuilder, PeerStatuses, RaftGroups, exchange_hello};
use bailiwick_node_users::crypto::KeyRing as _;
use bailiwick_proto::address::HostAddress;
use bailiwick_proto::peer::Hello;
use bailiwick_raft::types::RaftId;

use super::groups::{DerivedViews, StartContext};
use crate::components::NodeComponents;
use crate::join::join_all;

/// A silent peer must not hold up a move or a stop.
const GREETING_TIMEOUT: Duration = Duration::from_millis(500);

/// Tells the connected peers of a change now, if it concerns them. The next round of hellos may be seconds away.
pub(super) async fn greet_peers(
    parts: &NodeComponents,
    hello_builder: &HelloBuilder,
    is_concerned: impl Fn(&NodeId) -> bool,
) {
    let NodeComponents { mesh, peer_statuses, context, .. } = parts;
    let mut peers = mesh.peer_directory().node_ids();
    peers.retain(|peer| is_concerned(peer) && mesh.is_connected(peer));
    let greet = |peer| exchange_hello(mesh, peer, hello_builder, peer_statuses, &context.clock);
    let _ = tokio::time::timeout(
        GREETING_TIMEOUT,
        join_all(peers.iter().map(greet).collect::<Vec<_>>()),
    )
    .await;
}

impl StartContext<'_> {
    pub(super) fn build_hello(
        &self,
        raft_id: RaftId,
        groups: RaftGroups,
        control: Arc<ControlState>,
        statuses: Arc<PeerStatuses>,
    ) -> HelloBuilder {
        let addresses = self.addresses.clone();
        let clock = Arc::clone(&self.environment.clock);
        let machine = Arc::clone(&self.machine);
        let domain = self.identity.domain.clone();
        let log_version = self.environment.log_version;
        Arc::new(move |peer| {
            let view = control.view();
            let begun =
                groups.iter().filter(|group| group.reader().applied_state().last_applied.is_some());
            let begun = begun.map(|group| group.id().to_string());
            let ledger = Some(view.shared_ledger.head());
            // All addresses in each hello would grow with the cube of the nodes. Those of the peer's own domain always
            // go: it may have been wiped since its last hello, and must not found a group that they hold.
            let is_informed = view.shared_ledger.position() > 0
                && statuses.read_hello(peer, |hello, _| hello.ledger == ledger) == Some(true);
            let for_all = Hello {
                format: 1,
                raft_id,
                peer_address: addresses.peers.to_string(),
                edge_address: addresses.edge.to_string(),
                groups: begun.chain(machine.incarnations.list_left_groups()).collect(),
                clock_ms: clock().0,
                cluster_version: log_version.number(),
                ledger,
                cluster_id: view.cluster_id,
                holds_upgrade: machine.upgrade.is_held(),
                is_stopping: machine.is_stopping.load(Ordering::Relaxed),
                is_lagging: statuses.own_speed.is_lagging(&groups),
                retired_ids: view.ledger.retired_ids(peer).collect(),
                peer_addresses: view
                    .nodes
                    .iter()
                    .filter(|(node, _)| !is_informed || node.domain == peer.domain)
                    .map(|(node, record)| (node.to_string(), record.peer_address.to_string()))
                    .collect(),
                ..Hello::default()
            };
            let for_all = machine.disk_history.add_watermarks(peer, for_all);
            if peer.domain != domain {
                return for_all;
            }
            let (incarnations, served_groups) = machine.incarnations.describe_incarnations(&groups);
            Hello {
                stays: incarnations,
                served_groups,
                round_trip_ms: Some(statuses.own_speed.round_trip_ms()),
                epoch_checks: machine.key_ring.check_values(),
                epoch_in_use: machine.key_ring.current_epoch(),
                setting_hashes: machine.setting_hashes.clone(),
                is_warm: machine.is_warm.load(Ordering::Relaxed),
                ..for_all
            }
        })
    }

    pub(super) fn build_rpc_handler(
        &self,
        derived: &DerivedViews,
        groups: &RaftGroups,
        statuses: &Arc<PeerStatuses>,
        hello_builder: HelloBuilder,
    ) -> Arc<PeerRpcHandler> {
        let recorded = Arc::clone(statuses);
        let mesh = Arc::clone(&self.mesh);
        let clock = Arc::clone(&self.environment.clock);
        let control = Arc::clone(&derived.control);
        let disk = Arc::clone(&self.machine.disk_history);
        let registry = Arc::clone(&control);
        Arc::new(PeerRpcHandler {
            doubts_disk: Box::new(move |peer, hello| {
                // No hello comes from a node that was removed, and it may still have a vote to hand over.
                let is_removed =
                    |view: &ControlView| !view.nodes.contains_key(peer) && view.should_rest(peer);
                disk.is_doubted_by(hello) && (hello.is_some() || !is_removed(&registry.view()))
            }),
            groups: groups.clone(),
            services: OnceLock::new(),
            gate: Arc::clone(&derived.gate),
            hello_builder,
            statuses: Arc::clone(statuses),
            on_hello: Box::new(move |peer: &VerifiedPeer, received: Hello| {
                // Of two nodes with one name, the one that has lost it must not draw the other's messages.
                if control
                    .view()
                    .ledger
                    .retired_ids(&peer.node_id())
                    .any(|id| id == received.raft_id)
                {
                    return;
                }
                // The certificate proves the peer's identity. The peer itself may name its address.
                if let Ok(address) = received.peer_address.parse::<HostAddress>() {
                    mesh.peer_directory().set_node(&peer.node_id(), address);
                }
                recorded.record_hello(peer.identity().to_node_location(), received, clock());
            }),
        })
    }
}
