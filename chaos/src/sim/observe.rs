//! Observes every group of every node during a simulation: the leader of each term, the progress of each replica, and
//! the digest of its rows.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_core::ids::GroupId;
use bailiwick_core::placement::check_placement;
use bailiwick_node_cluster::replication::{RaftGroup, RaftGroups};
use bailiwick_raft::types::{Membership, RaftId};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;

use super::checks::NEW_ID_EACH_INCARNATION;
use super::node::SimNode;
use super::trace::{SimTrace, short_hex};

const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// A broken promise: its name, and a description.
pub type PromiseViolation = (&'static str, String);

/// The digest of a group's rows at an index, after the node that had it first.
type NodeDigest = (String, String);

#[derive(Default)]
struct ObservedState {
    leaders: BTreeMap<(String, u64), String>,
    digests: BTreeMap<(String, u64), NodeDigest>,
    found: Vec<PromiseViolation>,
}

/// Collects what was observed. Clones share it.
#[derive(Clone)]
pub struct GroupObserver {
    trace: SimTrace,
    seen: Arc<Mutex<ObservedState>>,
}

impl GroupObserver {
    /// Creates an observer that has seen nothing.
    pub fn new(trace: SimTrace) -> Self {
        Self { trace, seen: Arc::default() }
    }

    /// Observes a node that has just started, until its tasks end.
    pub fn watch_node(&self, node: &SimNode, tasks: &TaskSupervisor) {
        let Some(core) = node.core() else { return };
        let watching = self.clone().watch_groups(
            node.name().to_string(),
            core.groups().clone(),
            tasks.clone(),
        );
        tasks.spawn_cancellable("observe groups", watching);
    }

    /// Observes each replica that the node has or gets.
    async fn watch_groups(self, node: String, groups: RaftGroups, tasks: TaskSupervisor) {
        let mut watched = BTreeMap::<GroupId, (Weak<RaftGroup>, RaftId)>::new();
        loop {
            for group in groups.iter() {
                let id = group.id();
                let raft_id = *group.raft().node_id();
                match watched.insert(id.clone(), (Arc::downgrade(&group), raft_id)) {
                    Some((before, _)) if before.as_ptr() == Arc::as_ptr(&group) => continue,
                    Some((_, before)) if before == raft_id => {
                        self.record_violation(
                            NEW_ID_EACH_INCARNATION,
                            format!("{node} is {raft_id} in {id} again"),
                        );
                    }
                    Some(_) => self.trace.add_line(format_args!("{id} returns to {node}")),
                    None => {}
                }
                let leading = self.clone().watch_leadership(node.clone(), Arc::clone(&group));
                tasks.spawn_cancellable("observe leaders", leading);
                tasks.spawn_cancellable(
                    "observe rows",
                    self.clone().watch_applied(node.clone(), group),
                );
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    }

    async fn watch_leadership(self, node: String, group: Arc<RaftGroup>) {
        let id = group.id().to_string();
        let mut metrics = group.raft().metrics();
        // This is the membership on the node's disk. A membership that its log will refuse is not in it yet.
        let found = metrics.borrow_watched().membership_config.membership().clone();
        self.check_member_placement(&node, group.id(), &found);
        drop(group);
        loop {
            let (state, term) = {
                let now = metrics.borrow_watched();
                (now.state, now.current_term)
            };
            if state == ServerState::Leader {
                self.record_leader(&id, term, &node);
            }
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    fn record_leader(&self, group: &str, term: u64, node: &str) {
        let mut state = self.seen.lock();
        let key = (group.to_owned(), term);
        match state.leaders.get(&key) {
            Some(other) if other != node => {
                let message = format!("{group}: {other} and {node} both lead in term {term}");
                state.found.push(("one leader a term", message));
            }
            Some(_) => {}
            None => {
                self.trace.add_line(format_args!("{node} leads {group} in term {term}"));
                state.leaders.insert(key, node.to_owned());
            }
        }
    }

    /// Records members that stand where the group's data may not be.
    fn check_member_placement(&self, node: &str, group: &GroupId, members: &Membership) {
        let refusals = members.nodes().filter_map(|(_, member)| {
            check_placement(group, member.name.as_str(), &member.domain).err()
        });
        for refusal in refusals {
            self.record_violation("members stand at home", format!("{node}: {refusal}"));
        }
    }

    async fn watch_applied(self, node: String, group: Arc<RaftGroup>) {
        let group_id = group.id().clone();
        let reader = group.reader().clone();
        let id = group_id.to_string();
        drop(group);
        let mut announced = reader.watch_applied_index();
        let mut last = 0;
        loop {
            let applied = *announced.borrow_and_update();
            let state = reader.applied_state();
            let digest = short_hex(&state.hash.to_bytes());
            if applied < last {
                let message = format!("{id} on {node}: from {last} to {applied}");
                self.seen.lock().found.push(("applied only rises", message));
            }
            last = applied;
            self.check_member_placement(&node, &group_id, state.membership.membership());
            self.record_digest(&node, &id, state.applied_index(), digest);
            if announced.changed().await.is_err() {
                return;
            }
        }
    }

    fn record_digest(&self, node: &str, group: &str, index: u64, digest: String) {
        if index == 0 {
            return;
        }
        let mut state = self.seen.lock();
        match state.digests.get(&(group.to_owned(), index)) {
            Some((other, with)) if *with != digest => {
                let message =
                    format!("{group} at {index}: {other} has {with}, {node} has {digest}");
                state.found.push(("replicas agree", message));
            }
            Some(_) => {}
            None => {
                let key = (group.to_owned(), index);
                state.digests.insert(key, (node.to_owned(), digest));
            }
        }
    }

    /// Adds a violation that another check found.
    pub fn record_violation(&self, promise: &'static str, message: String) {
        self.seen.lock().found.push((promise, message));
    }

    pub fn violations(&self) -> Vec<PromiseViolation> {
        self.seen.lock().found.clone()
    }
}
