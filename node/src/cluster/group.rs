//! One Raft group, as the rest of the node uses it: propose commands, and read state that is new enough.
//!
//! The leader adds its time to a command by appending the field `at_ms` again. In protobuf, the last of two values of
//! a scalar field counts. So the leader never decodes the sealed command.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{GroupId, NodeId, UnixMillis};
use bailiwick_net::{CallError, Mesh, RpcMethod};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{Propose, ProposeAnswer, ReadIndex, ReadIndexAnswer};
use bailiwick_raft::adapter::state_machine::GroupStateMachine;
use bailiwick_raft::mutant::{Mutant, is_planted};
use bailiwick_raft::store::machine::StateReader;
use bailiwick_raft::types::{EncodedCommand, GroupMember, LogVersion, Raft, RaftId, TypeConfig};
use bytes::Bytes;
use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ClientWriteError, RaftError};
use prost::Message as _;
use tokio::time::{Instant, timeout};

use super::wire;
use crate::environment::Clock;

/// The version of the messages between members.
const FORMAT: u32 = 1;

/// The reason why a group did not take a command or answer a read.
#[derive(Debug, Clone, thiserror::Error)]
pub enum GroupError {
    /// No leader is known, so nothing was proposed.
    #[error("group {group} has no leader at the moment")]
    NoLeader {
        /// The group.
        group: GroupId,
    },
    /// The command was proposed, but is not known to be committed. The group lacks a quorum, or is slow.
    #[error("group {group} did not confirm in time")]
    Uncertain {
        /// The group.
        group: GroupId,
    },
    /// The replica did not catch up with the state that the read must see.
    #[error("this replica of group {group} is behind")]
    Behind {
        /// The group.
        group: GroupId,
    },
    /// The group's log or state failed on this node.
    #[error("group {group} is broken on this node: {why}")]
    Broken {
        /// The group.
        group: GroupId,
        /// The storage's error text.
        why: String,
    },
    /// The leader refused.
    #[error("{0}")]
    Refused(Failure),
}

impl GroupError {
    /// Returns the error class.
    #[must_use]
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
    mesh: Arc<Mesh>,
    proposal_check: ProposalCheck,
    clock: Clock,
    /// The last time at which this replica was confirmed to be up to date, in milliseconds after `started_at`. -1
    /// means never.
    confirmed_ms: AtomicI64,
    /// The same moment by the wall clock.
    confirmed_at_ms: AtomicI64,
    started_at: Instant,
}

impl RaftGroup {
    /// Takes a running Raft. The leader does not propose a command that `proposal_check` refuses. A command that a
    /// replica can't read would stop that replica.
    #[must_use]
    pub fn new(
        id: GroupId,
        raft: Raft,
        state_machine: GroupStateMachine,
        mesh: Arc<Mesh>,
        proposal_check: ProposalCheck,
        clock: Clock,
    ) -> Self {
        let (reader, confirmed_ms) = (state_machine.reader(), AtomicI64::new(-1));
        Self {
            id,
            raft,
            state_machine,
            reader,
            mesh,
            proposal_check,
            clock,
            confirmed_ms,
            confirmed_at_ms: AtomicI64::new(0),
            started_at: Instant::now(),
        }
    }

    /// The group's id.
    #[must_use]
    pub fn id(&self) -> &GroupId {
        &self.id
    }

    /// The group's Raft.
    #[must_use]
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The group's state machine.
    #[must_use]
    pub fn state_machine(&self) -> &GroupStateMachine {
        &self.state_machine
    }

    /// The applied state.
    #[must_use]
    pub fn reader(&self) -> &StateReader {
        &self.reader
    }

    /// Returns the leader's id and name, as far as this node knows them.
    #[must_use]
    pub fn leader(&self) -> Option<(RaftId, NodeId)> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let id = metrics.current_leader?;
        let node: &GroupMember = metrics.membership_config.membership().get_node(&id)?;
        Some((id, node.node_id()))
    }

    /// Checks that every member can apply the commands of `version`.
    ///
    /// # Errors
    /// A failure of kind `unavailable` while a member runs an older release.
    pub fn require_log_version(&self, version: LogVersion) -> Result<(), Failure> {
        if self.reader.log_version() >= version {
            return Ok(());
        }
        let words = format!("this works once all nodes of group {} are upgraded", self.id);
        Err(Failure::new(ErrorKind::Unavailable, words))
    }

    /// Whether this node leads.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.raft.is_leader()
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
        match self.leader() {
            Some((id, _)) if id == *self.raft.node_id() => {
                self.propose_locally(command, within).await
            }
            Some((_, name)) => self.forward_command(&name, command, within).await,
            None => Err(GroupError::NoLeader { group: self.id.clone() }),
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
        (self.proposal_check)(&command).map_err(GroupError::Refused)?;
        let command = EncodedCommand::new(stamp_command(&command, (self.clock)()));
        let written = timeout(within, self.raft.client_write(command)).await;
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
    ///
    /// # Errors
    /// As [`RaftGroup::propose`].
    pub async fn propose_anywhere(
        &self,
        command: Bytes,
        within: Duration,
    ) -> Result<CommittedCommand, GroupError> {
        if self.leader().is_some() {
            return self.propose(command, within).await;
        }
        for peer in self.mesh.peer_directory().node_ids() {
            match self.forward_command(&peer, command.clone(), within).await {
                Err(GroupError::NoLeader { .. }) => {}
                taken => return taken,
            }
        }
        Err(GroupError::NoLeader { group: self.id.clone() })
    }

    async fn forward_command(
        &self,
        leader: &NodeId,
        command: Bytes,
        within: Duration,
    ) -> Result<CommittedCommand, GroupError> {
        let body = Propose { format: FORMAT, command: command.into() }.encode_to_vec().into();
        let called =
            wire::call_peer(&self.mesh, leader, RpcMethod::Propose, &self.id, body, within).await;
        let answer = called.map_err(|error| self.map_call_error(error))?;
        let answer =
            ProposeAnswer::decode(answer).map_err(|error| self.map_decode_error(&error))?;
        Ok(CommittedCommand { log_index: answer.log_index, outcome: answer.outcome.into() })
    }

    fn map_call_error(&self, error: CallError) -> GroupError {
        let group = self.id.clone();
        match error {
            CallError::PeerFailure { failure, .. } if failure.kind == ErrorKind::Unavailable => {
                GroupError::NoLeader { group }
            }
            CallError::PeerFailure { failure, .. } if failure.kind == ErrorKind::Uncertain => {
                GroupError::Uncertain { group }
            }
            CallError::PeerFailure { failure, .. } => GroupError::Refused(failure),
            CallError::Uncertain { .. } => GroupError::Uncertain { group },
            other if other.is_unsent() => GroupError::NoLeader { group },
            _ => GroupError::Uncertain { group },
        }
    }

    fn map_decode_error(&self, error: &prost::DecodeError) -> GroupError {
        GroupError::Broken { group: self.id.clone(), why: error.to_string() }
    }

    /// Confirms leadership, and returns the index that a linearizable read must wait for.
    ///
    /// # Errors
    /// [`GroupError::NoLeader`] when this node does not lead or can't reach a quorum.
    pub async fn read_index_locally(&self, within: Duration) -> Result<u64, GroupError> {
        let asked = timeout(within, self.raft.get_read_linearizer(ReadPolicy::ReadIndex)).await;
        match asked {
            Ok(Ok(linearizer)) => Ok(linearizer.read_log_id().index()),
            _ => Err(GroupError::NoLeader { group: self.id.clone() }),
        }
    }

    async fn fetch_read_index(&self, within: Duration) -> Result<u64, GroupError> {
        match self.leader() {
            None => Err(GroupError::NoLeader { group: self.id.clone() }),
            Some((id, _)) if id == *self.raft.node_id() => self.read_index_locally(within).await,
            Some((_, leader)) => {
                let body = ReadIndex { format: FORMAT }.encode_to_vec().into();
                let called = wire::call_peer(
                    &self.mesh,
                    &leader,
                    RpcMethod::ReadIndex,
                    &self.id,
                    body,
                    within,
                );
                let answer = called.await.map_err(|error| self.map_call_error(error))?;
                let answer = ReadIndexAnswer::decode(answer)
                    .map_err(|error| self.map_decode_error(&error))?;
                Ok(answer.log_index)
            }
        }
    }

    /// Waits until this replica has applied `index`.
    ///
    /// # Errors
    /// [`GroupError::Behind`] when it has not within the bound.
    pub async fn wait_applied(&self, index: u64, within: Duration) -> Result<(), GroupError> {
        let mut applied = self.reader.watch_applied_index();
        let reached = timeout(within, applied.wait_for(|now| *now >= index)).await;
        match reached {
            Ok(Ok(_)) => Ok(()),
            _ => Err(GroupError::Behind { group: self.id.clone() }),
        }
    }

    /// Confirms that this replica holds everything that was committed when the call began.
    ///
    /// # Errors
    /// [`GroupError`] when no leader confirms it or the replica does not catch up in time.
    pub async fn read_barrier(&self, within: Duration) -> Result<(), GroupError> {
        let (began, began_at) = (self.started_at.elapsed(), (self.clock)());
        let index = self.fetch_read_index(within).await?;
        self.wait_applied(index, within).await?;
        let began = i64::try_from(began.as_millis()).unwrap_or(i64::MAX);
        self.confirmed_at_ms.store(began_at.0, Ordering::Release);
        self.confirmed_ms.fetch_max(began, Ordering::Release);
        Ok(())
    }

    /// Returns the time since this replica was last known to hold everything that was committed. `None` means never.
    ///
    /// The process's own clock stands still while the machine sleeps. So the wall clock counts too, if it says more.
    #[must_use]
    pub fn staleness(&self) -> Option<Duration> {
        let fresh = u64::try_from(self.confirmed_ms.load(Ordering::Acquire)).ok()?;
        let age = self.started_at.elapsed().saturating_sub(Duration::from_millis(fresh));
        let confirmed_at = self.confirmed_at_ms.load(Ordering::Acquire);
        let by_wall_clock = (self.clock)().0.saturating_sub(confirmed_at);
        Some(age.max(Duration::from_millis(u64::try_from(by_wall_clock).unwrap_or_default())))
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
        match self.staleness() {
            Some(age) if age <= age_max => Ok(()),
            _ if is_planted(Mutant::StaleRead) => Ok(()),
            _ => self.read_barrier(within).await,
        }
    }
}

fn map_write_error(
    group: GroupId,
    error: &RaftError<TypeConfig, ClientWriteError<TypeConfig>>,
) -> GroupError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => GroupError::NoLeader { group },
        // Another leader took over while the entry was under way. That leader may still commit it.
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => {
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
        assert_eq!(map_write_error(GroupId::Control, &error).kind(), ErrorKind::Uncertain);
    }
}
