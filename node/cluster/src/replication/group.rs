//! One Raft group, as the rest of the node uses it: its leader, and the commands that it takes.
//!
//! The leader adds its time to a command by appending the field `at_ms` again. In protobuf, the last of two values of
//! a scalar field counts. So the leader never decodes the sealed command.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_base::clock::Clock;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{GroupId, NodeId, UnixMillis};
use bailiwick_core::placement::DOMAIN_VOTERS_MAX;
use bailiwick_net::{CallError, Mesh, RpcMethod};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{Propose, ProposeAnswer};
use bailiwick_raft::adapter::Raft;
use bailiwick_raft::adapter::state_machine::GroupStateMachine;
use bailiwick_raft::store::machine::StateReader;
use bailiwick_raft::types::{EncodedCommand, GroupMember, LogVersion, RaftId, TypeConfig};
use bytes::Bytes;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ClientWriteError, Fatal, RaftError};
use prost::Message as _;
use tokio::time::{Instant, sleep, timeout_at};

use super::freshness::Freshness;
use super::heartbeat::{HEALTHY_AGE_MAX, heartbeat_interval};
use super::lag::LagNotes;
use super::{LeaderSilence, wire};

/// The version of the messages between members.
pub(super) const FORMAT: u32 = 1;
/// The longest wait for the next leader, when the last one has just handed over.
pub const LEADER_TRANSFER_WAIT_MAX: Duration = Duration::from_millis(400);
/// The pause between two looks for that leader.
pub const LEADER_TRANSFER_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The reason why a group did not take a command or answer a read.
#[derive(Debug, Clone, thiserror::Error)]
pub enum GroupError {
    /// No leader is known, so nothing was proposed.
    #[error("group {group} has no leader at the moment")]
    NoLeader { group: GroupId },
    /// The command was proposed, but is not known to be committed. The group lacks a quorum, or is slow.
    #[error("group {group} did not confirm in time")]
    Uncertain { group: GroupId },
    /// The replica did not catch up with the state that the read must see.
    #[error("this replica of group {group} is behind")]
    Behind { group: GroupId },
    /// The group's log or state failed on this node.
    #[error("group {group} is broken on this node: {why}")]
    Broken {
        group: GroupId,
        /// The storage's error text.
        why: String,
    },
    /// The leader refused.
    #[error("{0}")]
    Refused(Failure),
}

impl GroupError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NoLeader { .. } | Self::Behind { .. } => ErrorKind::Unavailable,
            Self::Uncertain { .. } => ErrorKind::Uncertain,
            Self::Broken { .. } => ErrorKind::Broken,
            Self::Refused(failure) => failure.kind,
        }
    }
}

impl From<GroupError> for Failure {
    fn from(error: GroupError) -> Self {
        match error {
            GroupError::Refused(failure) => failure,
            other => Self::new(other.kind(), other.to_string())
                .with_retry_after(Duration::from_millis(500)),
        }
    }
}

/// A command that was committed and applied.
#[derive(Debug, Clone, PartialEq)]
pub struct CommittedCommand {
    /// The command's index in the group's log.
    pub log_index: u64,
    /// The encoded outcome of applying the command.
    pub outcome: Bytes,
}

/// Checks a command before the leader proposes it.
pub type ProposalCheck = Arc<dyn Fn(&[u8]) -> Result<(), Failure> + Send + Sync>;

/// One group on this node.
pub struct RaftGroup {
    id: GroupId,
    raft: Raft,
    state_machine: GroupStateMachine,
    reader: StateReader,
    pub(super) mesh: Arc<Mesh>,
    proposal_check: ProposalCheck,
    clock: Clock,
    pub(super) freshness: Freshness,
    pub(super) lag: LagNotes,
    /// On while this leader makes way for an election.
    pub silence: LeaderSilence,
}

impl RaftGroup {
    /// Takes a running Raft. The leader does not propose a command that `proposal_check` refuses. A command that a
    /// replica can't read would stop that replica.
    pub fn new(
        id: GroupId,
        raft: Raft,
        state_machine: GroupStateMachine,
        mesh: Arc<Mesh>,
        proposal_check: ProposalCheck,
        clock: Clock,
        silence: LeaderSilence,
    ) -> Self {
        let reader = state_machine.reader();
        let freshness = Freshness::new(Arc::clone(&clock));
        Self {
            id,
            raft,
            state_machine,
            reader,
            mesh,
            proposal_check,
            clock,
            freshness,
            lag: LagNotes::default(),
            silence,
        }
    }

    /// The group's id.
    pub fn id(&self) -> &GroupId {
        &self.id
    }

    /// The group's Raft.
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// Stops the group's Raft. The stop goes on if the caller gives up.
    pub async fn stop(&self) {
        let raft = self.raft.clone();
        // Once openraft's `shutdown` is dropped, later calls panic. So it gets a supervisor that aborts nothing.
        let stopping = TaskSupervisor::new()
            .spawn(format!("stop of {}", self.id), async move { raft.shutdown().await });
        let _ = stopping.join().await;
    }

    /// The group's state machine.
    pub fn state_machine(&self) -> &GroupStateMachine {
        &self.state_machine
    }

    /// The applied state.
    pub fn reader(&self) -> &StateReader {
        &self.reader
    }

    /// Returns the leader's id and name, as far as this node knows them.
    pub fn leader(&self) -> Option<(RaftId, NodeId)> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let id = metrics.current_leader?;
        let node: &GroupMember = metrics.membership_config.membership().get_node(&id)?;
        Some((id, node.node_id()))
    }

    /// Returns the members with their roles, as this replica knows them.
    pub fn list_members(&self) -> Vec<(NodeId, &'static str)> {
        let members = Arc::clone(&self.raft.metrics().borrow_watched().membership_config);
        let role =
            |id| if members.voter_ids().any(|voter| voter == id) { "voter" } else { "learner" };
        members.nodes().map(|(id, member)| (member.node_id(), role(*id))).collect()
    }

    /// Returns the time that a round of the group gets for its way: that to the farthest voter with a link. All reads
    /// and writes add it to their time limits.
    pub fn travel_time(&self) -> Duration {
        if self.id.pinned_to().is_some() {
            return Duration::ZERO;
        }
        let members = Arc::clone(&self.raft.metrics().borrow_watched().membership_config);
        let voters = members.voter_ids().filter_map(|id| members.membership().get_node(&id));
        voters.map(|voter| self.mesh.travel_time(&voter.node_id())).max().unwrap_or_default()
    }

    /// Checks that every member can apply the commands of `version`.
    ///
    /// # Errors
    /// A failure of kind `unavailable` while a member runs an older release.
    pub fn require_log_version(&self, version: LogVersion) -> Result<(), Failure> {
        require_log_version(&self.id, self.reader.log_version(), version)
    }

    /// Whether this node leads.
    pub fn is_leader(&self) -> bool {
        self.raft.is_leader()
    }

    /// Whether requests read this replica. A learner of a spread group is still arriving, or about to be deleted.
    pub fn is_served(&self) -> bool {
        let metrics = self.raft.metrics();
        let now = metrics.borrow_watched();
        let members = now.membership_config.membership();
        let is_settled = || {
            members.get_joint_config().iter().any(|voters| voters.contains(&now.id))
                || members.nodes().count() < DOMAIN_VOTERS_MAX
                || LogVersion::of_membership(members) < LogVersion::GROUP_MOVES
        };
        now.running_state.is_ok() && members.get_node(&now.id).is_some() && is_settled()
    }

    /// Proposes a command here or at the leader, and waits until it is applied there.
    ///
    /// # Errors
    /// [`GroupError`]; only `Uncertain` leaves open whether the command will take effect.
    pub async fn propose(
        &self,
        command: Bytes,
        within: Duration,
    ) -> Result<CommittedCommand, GroupError> {
        let attempt = |within| {
            let command = command.clone();
            async move {
                match self.leader() {
                    Some((id, _)) if id == *self.raft.node_id() => {
                        self.propose_locally(command, within).await
                    }
                    Some((_, name)) => {
                        forward_command(&self.mesh, &self.id, &name, command, within).await
                    }
                    None => Err(GroupError::NoLeader { group: self.id.clone() }),
                }
            }
        };
        self.outlast_leader_transfer(within, attempt).await
    }

    /// Notes that the leader has just sent something.
    pub(crate) fn hear_leader(&self) {
        self.freshness.hear_leader();
    }

    /// Returns whether the leader was heard at its last heartbeat. A leader counts once its quorum has confirmed it.
    pub fn has_live_leader(&self) -> bool {
        self.freshness.was_leader_heard(heartbeat_interval(&self.id) * 3 / 2)
    }

    /// Returns whether a leader was heard since the start. Its heartbeat reaches only voters.
    pub fn has_heard_leader(&self) -> bool {
        self.freshness.was_leader_heard(Duration::MAX)
    }

    /// Repeats an attempt that found no leader, if there was one a moment ago. No leader means that nothing was done.
    pub(super) async fn outlast_leader_transfer<T, F: Future<Output = Result<T, GroupError>>>(
        &self,
        within: Duration,
        attempt: impl Fn(Duration) -> F,
    ) -> Result<T, GroupError> {
        let began = Instant::now();
        let travel_time = self.travel_time();
        let transfer_timeout = LEADER_TRANSFER_WAIT_MAX.min(within * 3 / 4) + travel_time / 2;
        let within = within + travel_time;
        loop {
            // On the heap, since every request's future would otherwise carry a whole call to a peer.
            match Box::pin(attempt(within.saturating_sub(began.elapsed()))).await {
                Err(GroupError::NoLeader { .. })
                    if began.elapsed() < transfer_timeout && self.has_live_leader() =>
                {
                    sleep(LEADER_TRANSFER_POLL_INTERVAL).await;
                }
                done => return done,
            }
        }
    }

    /// Proposes a command as the leader, which stamps its time.
    ///
    /// # Errors
    /// As [`RaftGroup::propose`]; `NoLeader` when this node does not lead.
    pub async fn propose_locally(
        &self,
        command: Bytes,
        within: Duration,
    ) -> Result<CommittedCommand, GroupError> {
        self.refuse_if_silent()?;
        let deadline = Instant::now() + within;
        // After a stall, openraft refuses writes until the next answer to a heartbeat.
        if !self.has_live_leader() && self.freshness.was_leader_heard(HEALTHY_AGE_MAX) {
            let wait = (LEADER_TRANSFER_WAIT_MAX + self.travel_time()).min(within / 2);
            let _ = Box::pin(self.read_index_locally(wait)).await;
        }
        (self.proposal_check)(&command).map_err(GroupError::Refused)?;
        if matches!(self.raft.metrics().borrow_watched().running_state, Err(Fatal::Stopped)) {
            return Err(GroupError::NoLeader { group: self.id.clone() });
        }
        let command = EncodedCommand::new(stamp_command(&command, (self.clock)()));
        let written = timeout_at(deadline, self.raft.client_write(command)).await;
        match written {
            Err(_) => Err(GroupError::Uncertain { group: self.id.clone() }),
            Ok(Ok(done)) => Ok(CommittedCommand {
                log_index: done.log_id.index,
                outcome: done.data.into_bytes(),
            }),
            Ok(Err(error)) => Err(map_write_error(self.id.clone(), &error)),
        }
    }

    /// Proposes a command at the leader, if this node knows one. A node that is not yet a member may know none. It
    /// then tries its peers in turn.
    pub async fn propose_anywhere(
        &self,
        command: Bytes,
        within: Duration,
    ) -> Result<CommittedCommand, GroupError> {
        if self.leader().is_some() {
            return self.propose(command, within).await;
        }
        for peer in self.mesh.peer_directory().node_ids() {
            match forward_command(&self.mesh, &self.id, &peer, command.clone(), within).await {
                Err(GroupError::NoLeader { .. }) => {}
                taken => return taken,
            }
        }
        Err(GroupError::NoLeader { group: self.id.clone() })
    }
}

/// Fails unless the log of a group has the version that a command needs.
pub fn require_log_version(
    group: &GroupId,
    used: LogVersion,
    needed: LogVersion,
) -> Result<(), Failure> {
    if used >= needed {
        return Ok(());
    }
    let message = format!("this works once all nodes of group {group} are upgraded");
    Err(Failure::new(ErrorKind::Unavailable, message))
}

/// Proposes a command at a group's leader. This node need not be a member.
pub async fn forward_command(
    mesh: &Mesh,
    group: &GroupId,
    leader: &NodeId,
    command: Bytes,
    within: Duration,
) -> Result<CommittedCommand, GroupError> {
    let body = Propose { format: FORMAT, command: command.into() }.encode_to_vec().into();
    let answer: ProposeAnswer =
        call_leader(mesh, group, leader, RpcMethod::Propose, body, within).await?;
    Ok(CommittedCommand { log_index: answer.log_index, outcome: answer.outcome.into() })
}

pub(super) async fn call_leader<A: prost::Message + Default>(
    mesh: &Mesh,
    group: &GroupId,
    leader: &NodeId,
    method: RpcMethod,
    body: Bytes,
    within: Duration,
) -> Result<A, GroupError> {
    let began = Instant::now();
    // The dial of a dead leader takes seconds. It goes on by itself.
    let dialed = tokio::time::timeout(within, mesh.get_or_dial(leader)).await;
    let dialed = dialed.map_err(|_| GroupError::NoLeader { group: group.clone() })?;
    dialed.map_err(|error| map_call_error(group.clone(), error.into()))?;
    let left = within.saturating_sub(began.elapsed());
    let called = wire::call_peer(mesh, leader, method, group, body, left).await;
    A::decode(called.map_err(|error| map_call_error(group.clone(), error))?)
        .map_err(|error| GroupError::Broken { group: group.clone(), why: error.to_string() })
}

fn map_call_error(group: GroupId, error: CallError) -> GroupError {
    match error {
        CallError::PeerFailure { failure, .. } => match failure.kind {
            ErrorKind::Unavailable => GroupError::NoLeader { group },
            ErrorKind::Uncertain => GroupError::Uncertain { group },
            _ => GroupError::Refused(failure),
        },
        CallError::Uncertain { .. } => GroupError::Uncertain { group },
        other if other.is_unsent() => GroupError::NoLeader { group },
        _ => GroupError::Uncertain { group },
    }
}

fn map_write_error(
    group: GroupId,
    error: &RaftError<TypeConfig, ClientWriteError<TypeConfig>>,
) -> GroupError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => GroupError::NoLeader { group },
        // Another leader took over, this replica stopped, or its disk failed, while the entry was under way. The other
        // members may still commit it.
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(_))
        | RaftError::Fatal(Fatal::Stopped | Fatal::StorageError(_)) => {
            GroupError::Uncertain { group }
        }
        RaftError::APIError(other) => {
            GroupError::Refused(Failure::new(ErrorKind::Stale, other.to_string()))
        }
        RaftError::Fatal(fatal) => GroupError::Broken { group, why: fatal.to_string() },
    }
}

/// Sets the leader's time in an encoded command. All commands have the fields `format = 1` and `at_ms = 2`. The
/// module's header says why the time is appended.
fn stamp_command(command: &[u8], now: UnixMillis) -> Bytes {
    let mut stamped = command.to_vec();
    prost::encoding::int64::encode(2, &now.0, &mut stamped);
    stamped.into()
}

#[cfg(test)]
mod tests {
    use bailiwick_proto::store::{CatalogCommand, DeleteItem, catalog_command::Change};

    use super::*;

    #[test]
    fn the_leaders_stamp_replaces_the_proposers() {
        let command = CatalogCommand {
            format: 1,
            at_ms: 5,
            change: Some(Change::DeleteItem(DeleteItem { item: "318".into() })),
        };
        let stamped = stamp_command(&command.encode_to_vec(), UnixMillis(77));
        let read = CatalogCommand::decode(stamped).unwrap();
        assert_eq!(read, CatalogCommand { at_ms: 77, ..command });
    }

    #[test]
    fn a_write_whose_leader_was_replaced_is_uncertain_and_not_refused() {
        let leader = openraft::errors::ForwardToLeader::empty();
        let error = RaftError::APIError(ClientWriteError::LogEntryDiscarded(leader));
        for error in [error, RaftError::Fatal(Fatal::Stopped)] {
            assert_eq!(map_write_error(GroupId::Control, &error).kind(), ErrorKind::Uncertain);
        }
    }
}
