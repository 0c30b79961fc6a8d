//! Raft between nodes: the groups, their membership, and the bootstrap of a cluster.

pub(crate) mod clock_monitor;
mod control_client;
mod freshness;
mod group;
mod groups;
mod heartbeat;
mod hello;
mod lag;
mod leader_transfer;
mod membership;
mod quorum_loss;
mod reads;
mod recovery;
mod slow_link;
mod slowness;
pub mod wire;

pub use clock_monitor::ClockMonitor;
pub use control_client::ControlClient;
pub(crate) use freshness::Moment;
pub use group::{CommittedCommand, GroupError, ProposalCheck, RaftGroup};
pub use group::{
    LEADER_TRANSFER_POLL_INTERVAL, LEADER_TRANSFER_WAIT_MAX, forward_command, require_log_version,
};
pub use groups::RaftGroups;
pub(crate) use heartbeat::HEALTHY_AGE_MAX;
pub use heartbeat::run_heartbeat;
pub use hello::exchange_hello;
pub use hello::{HelloBuilder, PeerStatuses, run_hello_loop};
pub use membership::MembershipKeeper;
pub use membership::bootstrap::found_groups;
pub use membership::holders::HolderPlanner;
pub use membership::incarnations::IncarnationStore;
pub use membership::seeds::{SeedList, SeedPeer};
pub use membership::upgrade_hold::UpgradeHold;
pub use quorum_loss::LeaderSilence;
pub(crate) use quorum_loss::SilentLeaderError;
pub use recovery::TERM_JUMP;
pub use recovery::{GroupRecovery, RecoveryRefusal, plan_recovery};
pub use slowness::{OwnSpeed, watch_own_speed};
