//! Raft between nodes: the groups, their network and membership, and the bootstrap of a cluster.

mod bootstrap;
pub(crate) mod clock_monitor;
mod freshness;
mod group;
mod groups;
mod handover;
mod hello;
mod incoming;
mod membership;
mod network;
mod pulse;
mod reads;
mod recovery;
mod retry_pause;
mod seeds;
mod wire;

pub use bootstrap::found_groups;
pub use clock_monitor::ClockMonitor;
pub use group::{CommittedCommand, GroupError, ProposalCheck, RaftGroup};
pub use groups::RaftGroups;
pub use hello::{HelloBuilder, PeerStatuses, run_hello_loop};
pub use incoming::{OnHello, PeerRpcHandler, PeerServices};
pub use membership::MembershipKeeper;
pub use network::PeerNetworkFactory;
pub(crate) use pulse::HEALTHY_AGE_MAX;
pub use pulse::run_pulse;
pub use recovery::{GroupRecovery, RecoveryRefusal, plan_recovery};
pub use seeds::{SeedList, SeedPeer};
