//! A node's part in the moves of users groups.
//!
//! ```text
//! receiver:  opens an empty replica, and offers it in its hello; one group at a time
//! leader:    adds it as a learner, makes it a voter, and removes the former holder
//! source:    asks the group whether it is still a member, and deletes its replica
//! ```

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_core::ids::GroupId;
use bailiwick_node_cluster::replication::{
    HelloBuilder, MembershipKeeper, RaftGroup, run_heartbeat,
};
use bailiwick_proto::peer::RowsRequest;
use bailiwick_raft::adapter::config::KEPT_ENTRIES_DIVISOR;
use bailiwick_raft::types::LogVersion;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::Fatal;
use tokio::time::{Instant, sleep};

use super::error::StartError;
use super::greeting::greet_peers;
use super::replicas::ReplicaHost;
use crate::backup::BackupWriter;
use crate::components::NodeComponents;
use crate::join::join_all;
use crate::service::ClusterService;
use crate::shards::ShardParts;

const IDLE_INTERVAL: Duration = Duration::from_secs(1);
const MOVING_INTERVAL: Duration = Duration::from_millis(100);
/// If no leader sends the offered group for this long, the next one gets its turn.
const OFFER_TIME_MAX: Duration = Duration::from_secs(5);
const CALL_TIMEOUT: Duration = Duration::from_millis(500);

/// Begins and ends this node's incarnations, and runs the tasks of each replica.
pub(super) struct GroupMover {
    pub(super) host: Arc<ReplicaHost>,
    pub(super) parts: Arc<NodeComponents>,
    pub(super) cluster: Arc<ClusterService>,
    pub(super) keeper: Arc<MembershipKeeper>,
    pub(super) backup: Option<Arc<BackupWriter>>,
    pub(super) hello_builder: HelloBuilder,
    pub(super) tasks: TaskSupervisor,
}

/// The groups that this node waits for. The first is offered.
struct ArrivalQueue {
    groups: VecDeque<GroupId>,
    /// The last time at which the first one became that, or its leader was heard.
    progress_at: Instant,
}

impl GroupMover {
    /// Starts the tasks of a replica. They end with its Raft.
    pub(super) fn start_tasks(&self, group: &Arc<RaftGroup>) {
        let tasks = &self.tasks;
        let id = group.id();
        let group = || Arc::clone(group);
        let started_at = self.parts.machine.started_at;
        let mut running = vec![
            tasks.spawn_cancellable(
                format!("members of {id}"),
                Arc::clone(&self.keeper).run(group()),
            ),
            tasks.spawn_cancellable(
                format!("pulse of {id}"),
                run_heartbeat(group(), Arc::clone(&self.parts.peer_statuses), started_at),
            ),
            tasks.spawn_cancellable(format!("state of {id}"), store_applied_changes(group())),
        ];
        running.push(match self.backup.clone() {
            // The backup purges the log once it has the entries.
            Some(backup) => {
                tasks.spawn_cancellable(format!("backup of {id}"), backup.maintain_group(group()))
            }
            None => {
                let kept = self.parts.machine.config.snapshot_every / KEPT_ENTRIES_DIVISOR;
                tasks
                    .spawn_cancellable(format!("log of {id}"), purge_after_snapshots(group(), kept))
            }
        });
        let watching = escalate_raft_failure(group(), tasks.clone());
        tasks.spawn_cancellable(format!("watch {id}"), async move {
            watching.await;
            for task in &running {
                task.abort();
            }
        });
    }

    /// Runs until it is cancelled. A failing disk ends the node, as it does in Raft.
    pub(super) async fn run(self) {
        let mut queue = ArrivalQueue { groups: VecDeque::new(), progress_at: Instant::now() };
        let mut told = Default::default();
        loop {
            if let Err(error) = self.take_step(&mut queue).await {
                return self.tasks.report_fatal_error("moves", error.to_string());
            }
            let machine = &self.parts.machine;
            let now = (
                machine.incarnations.describe_incarnations(&self.parts.groups),
                machine.is_warm.load(Ordering::Relaxed),
            );
            if now != told {
                told = now;
                let domain = self.parts.context.domain();
                greet_peers(&self.parts, &self.hello_builder, |peer| peer.domain == *domain).await;
            }
            sleep(if queue.groups.is_empty() { IDLE_INTERVAL } else { MOVING_INTERVAL }).await;
        }
    }

    async fn take_step(&self, queue: &mut ArrivalQueue) -> Result<(), StartError> {
        let view = self.parts.control.view();
        let own = self.parts.context.identity.node_id();
        // A removed node keeps its files for its operator.
        if !view.nodes.contains_key(&own) || self.cluster.has_lost_its_name() {
            return Ok(());
        }
        let plan = self.keeper.planner.plan_holders(&view);
        let offered = queue.groups.front().cloned();
        let mut leaving = Vec::new();
        for shard in &self.parts.users.shards().parts {
            let id = shard.cipher.group();
            let replica = self.parts.groups.get(id);
            let is_wanted = plan.is_holder(id, &own);
            let has_arrived =
                |group: &Arc<RaftGroup>| group.is_served() || group.staleness().is_some();
            if !is_wanted || replica.as_ref().is_some_and(has_arrived) {
                queue.groups.retain(|queued| queued != id);
            } else if !queue.groups.contains(id) {
                queue.groups.push_back(id.clone());
            }
            let may_have_left = replica.filter(|group| !is_wanted && !group.has_live_leader());
            leaving.extend(may_have_left.map(|group| self.leave_if_removed(shard, group)));
        }
        self.offer_group(queue, offered).await?;
        join_all(leaving).await.into_iter().collect()
    }

    async fn offer_group(
        &self,
        queue: &mut ArrivalQueue,
        before: Option<GroupId>,
    ) -> Result<(), StartError> {
        let is_coming = |id| self.parts.groups.get(id).is_some_and(|group| group.has_live_leader());
        if queue.groups.front() != before.as_ref() || before.as_ref().is_some_and(is_coming) {
            queue.progress_at = Instant::now();
        } else if queue.progress_at.elapsed() > OFFER_TIME_MAX && before.is_some() {
            queue.groups.rotate_left(1);
            queue.progress_at = Instant::now();
        }
        if let Some(id) = queue.groups.front().filter(|id| self.parts.groups.get(id).is_none()) {
            tracing::info!(group = %id, "the group returns to this node");
            self.start_tasks(&self.host.begin_incarnation(id).await?);
        }
        *self.parts.machine.incarnations.offered.lock() = queue.groups.front().cloned();
        Ok(())
    }

    /// A removed member may never get the entry that removes it, so it asks the others.
    async fn leave_if_removed(
        &self,
        shard: &ShardParts,
        group: Arc<RaftGroup>,
    ) -> Result<(), StartError> {
        let request = RowsRequest { wants_barrier: true, ..RowsRequest::default() };
        let Ok(answer) = shard.holders.fetch(request, CALL_TIMEOUT).await else { return Ok(()) };
        let has_left = answer.log_version >= LogVersion::GROUP_MOVES.number()
            && !answer.members.contains(group.raft().node_id())
            && answer.applied >= group.reader().applied_state().applied_index()
            && !group.has_live_leader();
        if !has_left {
            return Ok(());
        }
        tracing::info!(group = %group.id(), "other nodes hold the group; its files here are deleted");
        self.host.end_incarnation(&group).await
    }
}

/// A storage error or a panic in Raft ends the process: restarting in place would go on from a state
/// that is not known.
async fn escalate_raft_failure(group: Arc<RaftGroup>, tasks: TaskSupervisor) {
    let mut metrics = group.raft().metrics();
    loop {
        match metrics.borrow_watched().running_state.clone() {
            Ok(()) => {}
            // Stopped in order, by this node.
            Err(Fatal::Stopped) => return,
            Err(fatal) => {
                tasks.report_fatal_error(&format!("group {}", group.id()), fatal.to_string());
                return;
            }
        }
        if metrics.changed().await.is_err() {
            return;
        }
    }
}

/// Purges the log after each snapshot, but for its last `kept` entries. Runs until Raft stops.
async fn purge_after_snapshots(group: Arc<RaftGroup>, kept: u64) {
    let mut snapshots = group.raft().watch_snapshot_progress();
    while let Ok(covered) = snapshots.next().await {
        if let Some(upto) = covered.and_then(|id| id.index.checked_sub(kept)) {
            let _ = group.raft().trigger().purge_log(upto).await;
        }
    }
}

/// Writes what a group has applied, and asks for a snapshot once few entries have changed many bytes. An idle group is
/// never woken.
async fn store_applied_changes(group: Arc<RaftGroup>) {
    const CHECK_INTERVAL: Duration = Duration::from_secs(5);

    let mut applied = group.reader().watch_applied_index();
    while applied.changed().await.is_ok() {
        tokio::time::sleep(CHECK_INTERVAL).await;
        if let Err(error) = group.state_machine().write_buffered_changes().await {
            tracing::warn!(group = %group.id(), %error, "applied changes stay in memory");
        }
        if group.state_machine().has_large_log() {
            let _ = group.raft().trigger().snapshot().await;
        }
    }
}
