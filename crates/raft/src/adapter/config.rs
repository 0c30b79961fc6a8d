//! The openraft configuration of a group.

use bailiwick_core::ids::GroupId;
use openraft::{Config, ConfigError, SnapshotPolicy};

/// The divisor for the entries kept behind a snapshot: one in 5 of those between two snapshots. So a follower that is
/// a little behind needs no snapshot.
pub const KEPT_ENTRIES_DIVISOR: u64 = 5;

/// Builds the configuration of `group`, with a snapshot every `snapshot_every` entries. Groups inside a domain have
/// short timers. Groups that span domains have longer ones.
///
/// # Errors
/// [`ConfigError`] when openraft finds that the values contradict each other.
pub fn build_raft_config(group: &GroupId, snapshot_every: u64) -> Result<Config, ConfigError> {
    // openraft takes its time limits from `heartbeat_interval`. So a domain has nearly the longest one allowed.
    let (heartbeat_interval, election_timeout_min, election_timeout_max) = match group.pinned_to() {
        Some(_) => (400, 500, 1000),
        None => (500, 1500, 3000),
    };
    let config = Config {
        cluster_name: group.to_string(),
        heartbeat_interval,
        election_timeout_min,
        election_timeout_max,
        enable_pre_vote: Some(true),
        // The node sends the heartbeats, those of all its groups at one moment.
        enable_tick: false,
        // Otherwise a restarted leader would raise the term without a pre-vote, and could depose its successor.
        enable_leader_restore: Some(false),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(snapshot_every),
        // The node asks for each purge. Raft's own rule would take back a further one that waits for a follower.
        max_in_snapshot_log_to_keep: u64::MAX,
        ..Config::default()
    };
    config.validate()
}
