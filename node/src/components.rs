//! The parts of a running node.

use std::sync::Arc;

use bailiwick_net::Mesh;
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_cluster::proofs::RefusalCounters;
use bailiwick_node_cluster::replication::{ControlClient, PeerStatuses, RaftGroups};
use bailiwick_node_ranking::catalog::ItemCatalog;
use bailiwick_node_users::event_buffer::EventBuffer;

use crate::domain_order::DomainOrder;
use crate::index_sync::IndexSync;
use crate::learning::FederatedLearning;
use crate::machine::LocalMachine;
use crate::service::{RevisionTracker, ServiceContext, UserAccess};

/// The parts of a running node that services and background tasks share.
pub struct NodeComponents {
    /// The context of all services.
    pub context: Arc<ServiceContext>,
    /// The links to other nodes.
    pub mesh: Arc<Mesh>,
    /// The last greeting of each peer.
    pub peer_statuses: Arc<PeerStatuses>,
    /// The Raft groups that run here.
    pub groups: RaftGroups,
    /// Packs, nodes, domains and models.
    pub control: Arc<ControlState>,
    /// Signs and proposes changes of `control`.
    pub control_client: Arc<ControlClient>,
    /// Orders this domain's law, and follows that of all domains.
    pub order: Arc<DomainOrder>,
    /// The counts of what this node has refused its peers.
    pub refusals: Arc<RefusalCounters>,
    /// The items in memory.
    pub catalog: Arc<ItemCatalog>,
    /// The users of this domain.
    pub users: Arc<UserAccess>,
    /// Revisions of this node's groups.
    pub revisions: Arc<RevisionTracker>,
    /// Events whose group lacks a quorum.
    pub event_buffer: Arc<EventBuffer>,
    /// Training, and the models that it makes.
    pub learning: Arc<FederatedLearning>,
    /// Index files, built here or fetched.
    pub index_sync: Arc<IndexSync>,
    /// Keys, certificates and disk.
    pub machine: Arc<LocalMachine>,
}
