//! A leader without its quorum falls silent, so that the followers who still hear it can elect another.
//!
//! openraft's `quorum_loss_probe_interval` does so as soon as the lease ends. Each stall of 600 ms would then cost an
//! election, and a quorum that returns would wait for the end of the silence.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bailiwick_base::injected_bug;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{Instant, sleep};

use super::{GroupError, RaftGroup};

/// A leader has lost its quorum after this many failed confirmations in a row.
pub(super) const FAILED_CONFIRMATIONS_MAX: u32 = 3;
/// The silence, in election timeouts: one for the followers' lease, and two for their election.
const SILENT_TIMEOUTS: u64 = 3;
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// The switch that silences a leader. Its group and the group's network share it, because each heartbeat, entry and
/// snapshot that reaches a follower keeps that follower from voting.
#[derive(Debug, Clone, Default)]
pub struct LeaderSilence(Arc<AtomicBool>);

/// A message was held back.
#[derive(Debug, thiserror::Error)]
#[error("this leader is silent, since no quorum answers")]
pub(crate) struct SilentLeaderError;

impl LeaderSilence {
    /// Turns the silence on or off.
    pub fn set(&self, is_silent: bool) {
        self.0.store(is_silent, Ordering::Relaxed);
    }

    /// Fails while the leader is silent.
    pub(crate) fn check_sending(&self) -> Result<(), SilentLeaderError> {
        if self.0.load(Ordering::Relaxed) { Err(SilentLeaderError) } else { Ok(()) }
    }
}

impl RaftGroup {
    /// Sends nothing until another node leads, a voter returns, or the others had their time to elect.
    pub(super) async fn make_way_for_election(&self) {
        let linked_voters = self.count_linked_voters();
        if linked_voters == 0 || injected_bug!(KeepSlowLeader) {
            return;
        }
        tracing::debug!(group = %self.id(), "falls silent, since no quorum answers");
        let silence_ms = self.raft().config().election_timeout_max * SILENT_TIMEOUTS;
        let until = Instant::now() + Duration::from_millis(silence_ms);
        self.silence.set(true);
        while Instant::now() < until
            && self.is_leader()
            && (1..=linked_voters).contains(&self.count_linked_voters())
        {
            sleep(LOOK_INTERVAL).await;
        }
        self.silence.set(false);
    }

    /// Fails while this leader is silent. A read or a write would wait in vain.
    pub(super) fn refuse_if_silent(&self) -> Result<(), GroupError> {
        self.silence.check_sending().map_err(|_| GroupError::NoLeader { group: self.id().clone() })
    }

    fn count_linked_voters(&self) -> usize {
        let members = self.raft().metrics().borrow_watched().membership_config.clone();
        let others = members.voter_ids().filter(|id| id != self.raft().node_id());
        let others = others.filter_map(|id| members.membership().get_node(&id));
        others.filter(|member| self.mesh.has_link(&member.node_id())).count()
    }
}
