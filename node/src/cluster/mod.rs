//! Raft between nodes: the groups, their membership, and the bootstrap of a cluster.

mod bootstrap;
pub(crate) mod clock_monitor;
mod control_client;
mod freshness;
mod group;
mod groups;
mod handover;
mod hello;
mod holders;
mod lag;
mod membership;
mod pulse;
mod reads;
mod recovery;
mod seeds;
mod stays;
pub(crate) mod wire;

pub use bootstrap::found_groups;
pub use clock_monitor::ClockMonitor;
pub use control_client::ControlClient;
pub(crate) use freshness::Moment;
pub use group::{CommittedCommand, GroupError, ProposalCheck, RaftGroup};
pub(crate) use group::{
    HANDOVER_POLL_INTERVAL, HANDOVER_WAIT_MAX, forward_command, require_log_version,
};
pub use groups::RaftGroups;
pub(crate) use hello::exchange_hello;
pub use hello::{HelloBuilder, PeerStatuses, run_hello_loop};
pub(crate) use holders::HolderPlanner;
pub use membership::MembershipKeeper;
pub use membership::upgrade_hold::UpgradeHold;
pub(crate) use pulse::HEALTHY_AGE_MAX;
pub use pulse::run_pulse;
pub(crate) use recovery::TERM_JUMP;
pub use recovery::{GroupRecovery, RecoveryRefusal, plan_recovery};
pub use seeds::{SeedList, SeedPeer};
pub(crate) use stays::StayBook;
