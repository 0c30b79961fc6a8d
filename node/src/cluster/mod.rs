//! Raft between nodes: the groups, their network and membership, and the bootstrap of a cluster.

mod bootstrap;
mod group;
mod groups;
mod incoming;
mod membership;
mod network;
mod seeds;
mod wire;

pub use bootstrap::{PeerStatuses, bootstrap_group, run_hello_loop};
pub use group::{CommittedCommand, GroupError, ProposalCheck, RaftGroup};
pub use groups::RaftGroups;
pub use incoming::{OnHello, PeerRpcHandler, PeerServices};
pub use membership::reconcile_membership;
pub use network::PeerNetworkFactory;
pub use seeds::{SeedList, SeedPeer};
