//! Group commit for events: concurrent requests to one user shard share a command, and with it one round of Raft.
//!
//! A command is proposed at once if no proposal is in flight. Commands that arrive in the meantime wait for it, and are
//! then proposed together. So an idle shard adds no latency, and on a busy one the cost per event falls as load grows.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_node_cluster::replication::{CommittedCommand, GroupError};
use bailiwick_node_users::{CommandOutcome, share_commands};
use bailiwick_raft::types::LogVersion;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};

use super::GroupAccess;
use crate::join::join_all;

/// The longest wait for the proposal in flight, which may be stuck on a dead leader.
const IN_FLIGHT_WAIT_MAX: Duration = Duration::from_millis(5);
/// No more commands are added to a shared command once it has reached this size.
const SHARED_BYTES_MAX: usize = 256 << 10;

type ProposalResult = Result<CommittedCommand, GroupError>;

struct WaitingCommand {
    command: Bytes,
    deadline: Instant,
    reply: oneshot::Sender<ProposalResult>,
}

/// The commands that are waiting to be proposed to one Raft group.
pub(crate) struct CommandQueue {
    tasks: TaskSupervisor,
    waiting: Mutex<Vec<WaitingCommand>>,
    /// Locked while a proposal is in flight.
    in_flight: tokio::sync::Mutex<()>,
}

impl CommandQueue {
    pub(crate) fn new(tasks: TaskSupervisor) -> Self {
        Self { tasks, waiting: Mutex::default(), in_flight: tokio::sync::Mutex::default() }
    }

    /// Proposes a command like [`GroupAccess::propose`], but possibly together with others. The command must be a
    /// change of one user, or aggregate events.
    pub(crate) async fn propose(
        self: &Arc<Self>,
        group: &Arc<GroupAccess>,
        command: Bytes,
        within: Duration,
    ) -> ProposalResult {
        if group.reader().log_version() < LogVersion::SHARED_COMMANDS {
            return group.propose(command, within).await;
        }

        let deadline = Instant::now() + within;
        let (reply, receiver) = oneshot::channel();
        let is_first = {
            let mut waiting = self.waiting.lock();
            waiting.push(WaitingCommand { command, deadline, reply });
            waiting.len() == 1
        };
        // Flush in a separate task, so that cancelling this request doesn't cancel the commands of others.
        if is_first {
            self.tasks.spawn("shared command", Arc::clone(self).flush(Arc::clone(group)));
        }

        match timeout_at(deadline, receiver).await {
            Ok(Ok(result)) => result,
            _ => Err(GroupError::Uncertain { group: group.id().clone() }),
        }
    }

    /// Waits for the proposal in flight, and then proposes all commands that have queued up.
    async fn flush(self: Arc<Self>, group: Arc<GroupAccess>) {
        let _guard = timeout(IN_FLIGHT_WAIT_MAX, self.in_flight.lock()).await;
        let waiting = std::mem::take(&mut *self.waiting.lock());

        let mut proposals = Vec::new();
        let mut parts = Vec::new();
        let mut bytes = 0;
        for part in waiting {
            if part.reply.is_closed() {
                continue;
            }
            bytes += part.command.len();
            parts.push(part);
            if bytes >= SHARED_BYTES_MAX {
                proposals.push(propose_together(&group, std::mem::take(&mut parts)));
                bytes = 0;
            }
        }
        proposals.push(propose_together(&group, parts));

        join_all(proposals).await;
    }
}

/// Proposes several commands as one, and sends each caller its result.
async fn propose_together(group: &GroupAccess, parts: Vec<WaitingCommand>) {
    if parts.len() <= 1 {
        propose_separately(group, parts).await;
        return;
    }

    let deadline = parts.iter().map(|part| part.deadline).max().unwrap_or_else(Instant::now);
    let shared = share_commands(parts.iter().map(|part| &part.command[..]));
    match group.propose(shared, deadline.saturating_duration_since(Instant::now())).await {
        Ok(committed) => send_outcomes(parts, &committed),
        // Nothing was proposed. A single part may be the cause, and it must not fail the others.
        Err(GroupError::Refused(_)) => propose_separately(group, parts).await,
        Err(error) => {
            for part in parts {
                let _ = part.reply.send(Err(error.clone()));
            }
        }
    }
}

async fn propose_separately(group: &GroupAccess, parts: Vec<WaitingCommand>) {
    join_all(parts.into_iter().map(|part| async move {
        let time_left = part.deadline.saturating_duration_since(Instant::now());
        let result = group.propose(part.command, time_left).await;
        let _ = part.reply.send(result);
    }))
    .await;
}

/// Sends each caller its part of the outcome. If an outcome is missing, the channel is dropped, and that caller gets
/// [`GroupError::Uncertain`].
fn send_outcomes(parts: Vec<WaitingCommand>, committed: &CommittedCommand) {
    let outcomes = CommandOutcome::split_shared(&committed.outcome);
    for (part, outcome) in parts.into_iter().zip(outcomes) {
        let _ = part.reply.send(Ok(CommittedCommand { log_index: committed.log_index, outcome }));
    }
}
