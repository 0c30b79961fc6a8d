//! Reads of a group's state that are new enough.

use std::time::Duration;

use bailiwick_base::injected_bug;
use bailiwick_net::RpcMethod;
use bailiwick_proto::peer::{ReadIndex, ReadIndexAnswer};
use openraft::{LinearizerOption, ReadPolicy};
use prost::Message as _;
use tokio::time::{sleep, timeout};

use super::group::{FORMAT, call_leader};
use super::heartbeat::heartbeat_interval;
use super::{GroupError, RaftGroup};

/// A group counts as read for this long after a read. Its followers then stay fresh in advance.
const RECENT_READ_TIME: Duration = Duration::from_secs(10);

impl RaftGroup {
    /// Confirms leadership, and returns the index that a linearizable read must wait for.
    ///
    /// # Errors
    /// [`GroupError::NoLeader`] when this node does not lead or can't reach a quorum.
    pub async fn read_index_locally(&self, within: Duration) -> Result<u64, GroupError> {
        self.refuse_if_silent()?;
        // Without a time of its own, the read would fail after one lease.
        let option = LinearizerOption::from(ReadPolicy::ReadIndex).with_wait_timeout(within);
        // openraft sends one heartbeat for a read, which may be lost.
        let repeat_heartbeat = async {
            loop {
                sleep(heartbeat_interval(self.id()) / 3).await;
                let _ = self.raft().trigger().heartbeat().await;
            }
        };
        let asked = tokio::select! {
            biased;
            asked = timeout(within, self.raft().get_read_linearizer(option)) => asked,
            never = repeat_heartbeat => never,
        };
        let Ok(Ok(linearizer)) = asked else {
            return Err(GroupError::NoLeader { group: self.id().clone() });
        };
        self.freshness.hear_leader();
        Ok(linearizer.read_log_id().index())
    }

    /// Answers a follower, from this leader's last confirmation if that is young enough.
    pub(crate) async fn answer_read_index(
        &self,
        asked: &ReadIndex,
        within: Duration,
    ) -> Result<ReadIndexAnswer, GroupError> {
        // The age is read first and rounded up. The index then covers at least what the age promises.
        let age_ms = self.staleness().and_then(|age| u32::try_from(age.as_millis() + 1).ok());
        match age_ms.filter(|age_ms| *age_ms <= asked.age_ms_max && self.is_leader()) {
            Some(age_ms) => Ok(ReadIndexAnswer {
                log_index: *self.reader().watch_applied_index().borrow(),
                age_ms,
            }),
            None => {
                Ok(ReadIndexAnswer { log_index: self.read_index_locally(within).await?, age_ms: 0 })
            }
        }
    }

    async fn fetch_read_index(
        &self,
        asked: ReadIndex,
        within: Duration,
    ) -> Result<ReadIndexAnswer, GroupError> {
        match self.leader() {
            None => Err(GroupError::NoLeader { group: self.id().clone() }),
            Some((id, _)) if id == *self.raft().node_id() => {
                self.answer_read_index(&asked, within).await
            }
            Some((_, leader)) => {
                let body = asked.encode_to_vec().into();
                call_leader(&self.mesh, self.id(), &leader, RpcMethod::ReadIndex, body, within)
                    .await
            }
        }
    }

    /// Waits until this replica has applied `index`.
    ///
    /// # Errors
    /// [`GroupError::Behind`] when it has not within the bound.
    pub async fn wait_applied(&self, index: u64, within: Duration) -> Result<(), GroupError> {
        let mut applied = self.reader().watch_applied_index();
        if *applied.borrow() >= index {
            return Ok(());
        }
        let reached =
            timeout(within + self.travel_time(), applied.wait_for(|now| *now >= index)).await;
        match reached {
            Ok(Ok(_)) => Ok(()),
            _ => Err(GroupError::Behind { group: self.id().clone() }),
        }
    }

    /// Confirms that this replica holds everything that was committed `age_max` before the call began.
    pub(super) async fn confirm_state(
        &self,
        age_max: Duration,
        within: Duration,
    ) -> Result<(), GroupError> {
        let began = self.freshness.now();
        let asked = ReadIndex {
            format: FORMAT,
            age_ms_max: u32::try_from(age_max.as_millis()).unwrap_or_default(),
        };
        let answer = self
            .outlast_leader_transfer(within, |within| self.fetch_read_index(asked, within))
            .await?;
        self.wait_applied(answer.log_index, within).await?;
        if let Some(confirmed) = began.earlier_by(answer.age_ms) {
            self.freshness.confirm(confirmed);
        }
        Ok(())
    }

    /// Confirms that this replica holds everything that was committed when the call began.
    ///
    /// # Errors
    /// [`GroupError`] when no leader confirms it or the replica does not catch up in time.
    pub async fn read_barrier(&self, within: Duration) -> Result<(), GroupError> {
        self.confirm_state(Duration::ZERO, within).await
    }

    /// Returns the time since this replica was last known to hold everything that was committed. `None` means never.
    pub fn staleness(&self) -> Option<Duration> {
        self.freshness.staleness()
    }

    /// Returns the moment from which [`RaftGroup::staleness`] counts.
    pub(crate) fn confirmed_at(&self) -> Option<super::Moment> {
        self.freshness.confirmed_at()
    }

    /// Returns whether a quorum has confirmed this replica as lately as a healthy group does.
    pub fn is_healthy(&self) -> bool {
        self.staleness().is_some_and(|age| age <= super::HEALTHY_AGE_MAX)
    }

    /// Returns the age of the state at the last [`RaftGroup::ensure_fresh`], if that was in the last seconds.
    pub fn recent_read_age(&self) -> Option<Duration> {
        self.freshness.recent_read_age(RECENT_READ_TIME)
    }

    /// Returns the age of the state for a peer that reads it, and keeps the state fresh in advance for the next one.
    pub fn note_read(&self) -> Option<Duration> {
        self.freshness.record_read(None);
        self.staleness()
    }

    /// Makes sure that this replica's state is at most `age_max` old. It asks the leader only if it must.
    ///
    /// # Errors
    /// [`GroupError`] when the age can't be confirmed.
    pub async fn ensure_fresh(
        &self,
        age_max: Duration,
        within: Duration,
    ) -> Result<(), GroupError> {
        let mut age = self.staleness();
        if age.is_none_or(|age| age > age_max) && !injected_bug!(StaleRead) {
            // The heartbeat has asked in vain for seconds, and goes on asking. A batch would wait once for each list.
            let silence = self.confirmed_at().map(super::Moment::elapsed);
            if silence > Some(super::HEALTHY_AGE_MAX) && !self.has_live_leader() {
                return Err(GroupError::NoLeader { group: self.id().clone() });
            }
            self.read_barrier(within).await?;
            age = self.staleness();
        }
        self.freshness.record_read(age);
        Ok(())
    }
}
