//! Lets the events of concurrent requests share one command of their group, and with it one round of Raft.
//!
//! A command goes at once if none is under way. Those that come meanwhile wait for it, and then go together. So a quiet
//! group adds no delay, and a busy one gets cheaper with its load.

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

/// The longest wait for the command before. That one may hang on a dead leader.
const TURN_WAIT_MAX: Duration = Duration::from_millis(5);
/// A shared command ends with the part that brings it to this size.
const SHARED_BYTES_MAX: usize = 256 << 10;

type ProposalResult = Result<CommittedCommand, GroupError>;

struct WaitingCommand {
    command: Bytes,
    deadline: Instant,
    reply: oneshot::Sender<ProposalResult>,
}

/// The commands with events that wait for one group.
pub(crate) struct CommandQueue {
    tasks: TaskSupervisor,
    waiting: Mutex<Vec<WaitingCommand>>,
    /// Held while a command is under way.
    turn: tokio::sync::Mutex<()>,
}

impl CommandQueue {
    pub(crate) fn new(tasks: TaskSupervisor) -> Self {
        Self { tasks, waiting: Mutex::default(), turn: tokio::sync::Mutex::default() }
    }

    /// As [`GroupAccess::propose`], for a change of one user or for aggregate events.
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
        let (reply, answer) = oneshot::channel();
        let is_first = {
            let mut waiting = self.waiting.lock();
            waiting.push(WaitingCommand { command, deadline, reply });
            waiting.len() == 1
        };
        // A task of its own, so that a caller who leaves takes no other's command along.
        if is_first {
            self.tasks.spawn("shared command", Arc::clone(self).flush(Arc::clone(group)));
        }

        match timeout_at(deadline, answer).await {
            Ok(Ok(result)) => result,
            _ => Err(GroupError::Uncertain { group: group.id().clone() }),
        }
    }

    async fn flush(self: Arc<Self>, group: Arc<GroupAccess>) {
        let _turn = timeout(TURN_WAIT_MAX, self.turn.lock()).await;
        let waiting = std::mem::take(&mut *self.waiting.lock());

        let mut proposals = Vec::new();
        let mut parts = Vec::new();
        let mut bytes = 0;
        for part in waiting.into_iter().filter(|part| !part.reply.is_closed()) {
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

async fn propose_together(group: &GroupAccess, parts: Vec<WaitingCommand>) {
    if parts.len() > 1 {
        let deadline = parts.iter().map(|part| part.deadline).fold(Instant::now(), Instant::max);
        let shared = share_commands(parts.iter().map(|part| &part.command[..]));
        match group.propose(shared, deadline - Instant::now()).await {
            Ok(committed) => return send_outcomes(parts, &committed),
            // Nothing was proposed. One part may be the cause, so each gets its own answer.
            Err(GroupError::Refused(_)) => {}
            Err(error) => {
                for part in parts {
                    let _ = part.reply.send(Err(error.clone()));
                }
                return;
            }
        }
    }

    let proposals =
        parts.into_iter().map(|WaitingCommand { command, deadline, reply }| async move {
            let _ = reply.send(group.propose(command, deadline - Instant::now()).await);
        });
    join_all(proposals).await;
}

/// A part without an outcome gets no reply, so its fate is uncertain.
fn send_outcomes(parts: Vec<WaitingCommand>, committed: &CommittedCommand) {
    for (part, outcome) in parts.into_iter().zip(CommandOutcome::split_shared(&committed.outcome)) {
        let _ = part.reply.send(Ok(CommittedCommand { log_index: committed.log_index, outcome }));
    }
}
