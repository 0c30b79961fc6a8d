//! Raft between nodes: the groups, their membership, and the bootstrap of a cluster.

mod bootstrap;
pub(crate) mod clock_monitor;
mod control_client;
mod freshness;
mod group;
mod groups;
mod handover;
mod hello;
mod membership;
mod pulse;
mod reads;
mod recovery;
mod seeds;
pub(crate) mod wire;

pub use bootstrap::found_groups;
pub use clock_monitor::ClockMonitor;
pub use control_client::ControlClient;
pub use group::{CommittedCommand, GroupError, ProposalCheck, RaftGroup};
pub use groups::RaftGroups;
pub use hello::{HelloBuilder, PeerStatuses, run_hello_loop};
pub use membership::MembershipKeeper;
pub use membership::upgrade_hold::UpgradeHold;
pub(crate) use pulse::HEALTHY_AGE_MAX;
pub use pulse::run_pulse;
pub(crate) use recovery::TERM_JUMP;
pub use recovery::{GroupRecovery, RecoveryRefusal, plan_recovery};
pub use seeds::{SeedList, SeedPeer};
