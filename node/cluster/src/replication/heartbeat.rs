//! The heartbeat of a group: the little that its replicas do while all is well.
//!
//! The leader asks its quorum for a confirmation at a fixed interval, which is the heartbeat. Followers learn their age
//! from that confirmation, without another round. openraft's own timer for heartbeats is off.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::injected_bug;
use bailiwick_core::ids::GroupId;
use bailiwick_raft::types::raft_id_to_node;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

use super::quorum_loss::FAILED_CONFIRMATIONS_MAX;
use super::{GroupError, OwnSpeed, PeerStatuses, RaftGroup};

/// Twice this is within consent's second, and three times within the 1.5 s after which followers elect.
const USERS_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(400);
/// Groups that span domains elect after 4.5 s. It is a multiple of the other interval, so that a node wakes once for
/// both.
const GLOBAL_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(1200);
/// A follower that nobody reads asks at the last heartbeat before this age. The first read then asks by itself.
const IDLE_AGE_MAX: Duration = Duration::from_secs(2);
/// No replica of a healthy group is older.
pub(crate) const HEALTHY_AGE_MAX: Duration = Duration::from_secs(4);
/// Learners get one of this many heartbeats.
const LEARNER_BEATS: usize = 4;
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn heartbeat_interval(group: &GroupId) -> Duration {
    if group.pinned_to().is_some() { USERS_HEARTBEAT_INTERVAL } else { GLOBAL_HEARTBEAT_INTERVAL }
}

/// Keeps a replica confirmed. Runs until it is cancelled.
pub async fn run_heartbeat(
    group: Arc<RaftGroup>,
    statuses: Arc<PeerStatuses>,
    started_at: Instant,
) {
    // Nodes that start together would ask together for ever, and hold up requests each time. Raft ids are random.
    let phase = u32::try_from(raft_id_to_node(*group.raft().node_id()) % 100).unwrap_or_default();
    let beats = || {
        let mut beats = interval_at(
            started_at + USERS_HEARTBEAT_INTERVAL * phase / 100,
            heartbeat_interval(group.id()),
        );
        beats.set_missed_tick_behavior(MissedTickBehavior::Skip);
        beats
    };
    tokio::join!(
        confirm_state(&group, &statuses.own_speed, beats()),
        watch_syncs(&group, &statuses.own_speed, beats()),
        send_further_heartbeats(&group, beats())
    );
}

/// Sends the heartbeats that no confirmation brings.
///
/// A confirmation also waits for the leader's state machine, and a slow one must cause no election. And confirmations
/// reach only voters. A learner can forget its last commit in a power cut, and would stay behind until the next write.
async fn send_further_heartbeats(group: &RaftGroup, mut beats: Interval) {
    for beat in (0..LEARNER_BEATS).rev().cycle() {
        beats.tick().await;
        if group.is_leader() && (!group.has_live_leader() || beat == 0 && has_learners(group)) {
            let _ = group.raft().trigger().heartbeat().await;
        }
    }
}

fn has_learners(group: &RaftGroup) -> bool {
    let members = Arc::clone(&group.raft().metrics().borrow_watched().membership_config);
    members.membership().non_write_voter_ids().next().is_some()
}

/// Notes each beat at which the disk still lacks an entry of the beat before.
///
/// Followers commit for a leader with a slow disk. But that leader stands still whenever openraft waits for its log.
async fn watch_syncs(group: &RaftGroup, speed: &OwnSpeed, mut beats: Interval) {
    let progress = group.raft().watch_log_progress();
    loop {
        let appended = group.raft().metrics().borrow_watched().last_log_index;
        let appended_by = Instant::now();
        beats.tick().await;
        // The first beat, and the one after a stall, may come at once.
        let had_time = appended_by.elapsed() > USERS_HEARTBEAT_INTERVAL / 2;
        let synced = progress.get().and_then(|point| point.last_log_id);
        if had_time && synced.is_some_and(|id| Some(id.index) < appended) {
            speed.note_late_sync(Instant::now());
        }
    }
}

async fn confirm_state(group: &RaftGroup, speed: &OwnSpeed, mut beats: Interval) {
    let mut failures = 0;
    loop {
        let due_at = beats.tick().await;
        let is_due = group.recent_read_age().is_some()
            || group
                .staleness()
                .is_none_or(|age| age + heartbeat_interval(group.id()) > IDLE_AGE_MAX);
        let age_max = match group.is_leader() {
            true => Duration::ZERO,
            false if is_due => heartbeat_interval(group.id()) * 5 / 4,
            false => continue,
        };
        let confirmed = group.confirm_state(age_max, CONFIRMATION_TIMEOUT).await;
        if group.id().pinned_to().is_some() {
            speed.note_round_trip(if confirmed.is_ok() {
                due_at.elapsed()
            } else {
                CONFIRMATION_TIMEOUT
            });
        }
        let lacks_quorum =
            group.is_leader() && matches!(confirmed, Err(GroupError::NoLeader { .. }));
        failures = if lacks_quorum { failures + 1 } else { 0 };
        if failures == FAILED_CONFIRMATIONS_MAX {
            group.make_way_for_election().await;
            failures = 0;
        }
        if let Err(error) = confirmed {
            tracing::debug!(group = %group.id(), %error, "not confirmed");
            if injected_bug!(GiveUp) && group.staleness().is_some() {
                return;
            }
        }
    }
}
