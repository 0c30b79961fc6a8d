//! The choice of a holder, and both sides of the call that fetches records from it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bailiwick_core::ids::{GroupId, NodeId};
use bailiwick_net::{Mesh, rpc};
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_cluster::replication::{GroupError, PeerStatuses, RaftGroup, RaftGroups};
use bailiwick_node_users::read::copy_records;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::holder_hint::HolderHint;
use bailiwick_proto::peer::{RowsAnswer, RowsRequest};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

/// The bytes of records after which an answer ends.
const PAGE_BYTES: usize = 512 << 10;
/// The time for the way to a holder and back.
const TRAVEL_TIME_MAX: Duration = Duration::from_millis(200);
/// The next holder is asked too if one is silent for this long.
const SILENCE_MAX: Duration = Duration::from_millis(100);
/// The longest wait of a holder for what the caller has already seen. Then it has the leader confirm its records.
pub(super) const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(100);
/// A holder that has failed is asked last for this long.
const DOUBT_TIME: Duration = Duration::from_secs(10);

/// A peer that has a users group.
#[derive(Clone)]
pub(super) struct GroupHolder {
    pub(super) node: NodeId,
    /// It serves the group without lag, has a link, and has not failed lately.
    pub(super) is_healthy: bool,
}

/// Calls the nodes that hold one users group.
pub(crate) struct HolderClient {
    pub(crate) group: GroupId,
    pub(crate) groups: RaftGroups,
    pub(crate) mesh: Arc<Mesh>,
    pub(crate) statuses: Arc<PeerStatuses>,
    pub(crate) control: Arc<ControlState>,
    /// The time of each holder's last failed call.
    pub(crate) failed_at: Mutex<BTreeMap<NodeId, Instant>>,
    /// The newest log index that this node has seen. So it reads its own writes, as a replica does.
    pub(crate) seen_index: AtomicU64,
}

impl HolderClient {
    pub(super) fn note_index(&self, index: u64) {
        self.seen_index.fetch_max(index, Ordering::Relaxed);
    }

    pub(super) fn note_failure(&self, holder: NodeId) {
        self.failed_at.lock().insert(holder, Instant::now());
    }

    /// Returns the peers that have the group. Healthy ones come first, and among them those of this region. Each node
    /// begins at another one.
    pub(super) fn list_holders(&self, name: &String) -> Vec<GroupHolder> {
        let peers = self.statuses.select_peers(|hello| {
            hello
                .stays
                .contains_key(name)
                .then(|| hello.served_groups.contains(name) && !hello.is_lagging)
        });
        let own = self.mesh.local_identity();
        let view = self.control.view();
        let mut failed_at = self.failed_at.lock();
        failed_at.retain(|_, at| at.elapsed() < DOUBT_TIME);
        let judge = |(serves, peer): (bool, NodeId)| {
            let is_healthy = serves && !failed_at.contains_key(&peer) && self.mesh.has_link(&peer);
            GroupHolder { node: peer, is_healthy }
        };
        let domestic = peers.into_iter().filter(|(_, peer)| peer.domain == own.domain);
        let mut holders: Vec<_> = domestic.map(judge).collect();
        holders.sort_by_key(|GroupHolder { node: peer, is_healthy }| {
            let is_far = view.nodes.get(peer).is_none_or(|it| it.site.region != own.region);
            (!is_healthy, !self.mesh.has_link(peer), is_far, peer.name < own.name)
        });
        holders
    }

    /// Returns the holders that a router should call. Only a replica knows the leader, and names it first.
    pub(crate) fn build_hint(&self) -> HolderHint {
        let Some(group) = self.groups.get_served(&self.group) else {
            let holders = self.list_holders(&self.group.to_string()).into_iter();
            let names = holders.filter(|it| it.is_healthy).map(|it| it.node.name);
            return HolderHint::from_names(&names.collect::<Vec<_>>());
        };
        let metrics = group.raft().metrics();
        let now = metrics.borrow_watched();
        let members = now.membership_config.membership();
        let followers = members.voter_ids().filter(|id| Some(*id) != now.current_leader);
        let voters = now.current_leader.into_iter().chain(followers);
        let names: Vec<_> =
            voters.filter_map(|id| Some(members.get_node(&id)?.name.clone())).collect();
        HolderHint::from_names(&names)
    }

    /// Returns the first answer that is as new as the request says.
    pub(crate) async fn fetch(
        &self,
        mut request: RowsRequest,
        within: Duration,
    ) -> Result<RowsAnswer, GroupError> {
        request.group = self.group.to_string();
        request.wait_ms = u32::try_from(within.as_millis()).unwrap_or(u32::MAX);
        request.seen_index = self.seen_index.load(Ordering::Relaxed);
        let limit = within + TRAVEL_TIME_MAX;
        let found = timeout(limit, self.ask_holders(&request, limit)).await.ok().flatten();
        let answer = found.ok_or_else(|| GroupError::NoLeader { group: self.group.clone() })?;
        // After `cluster recover`, the log may be shorter than it was.
        if answer.applied < request.seen_index {
            let seen = request.seen_index;
            let order = Ordering::Relaxed;
            let _ = self.seen_index.compare_exchange(seen, answer.applied, order, order);
        }
        self.note_index(answer.applied);
        Ok(answer)
    }

    async fn ask_holders(&self, request: &RowsRequest, limit: Duration) -> Option<RowsAnswer> {
        let listed = self.list_holders(&request.group);
        let mut holders = listed.clone().into_iter().enumerate();
        let mut calls = FuturesUnordered::new();
        let ask = |(turn, holder): (usize, GroupHolder)| async move {
            let answer =
                self.mesh.call::<rpc::GroupRows>(&holder.node, request, limit).await.ok()?;
            let is_enough = answer.applied >= request.index_min
                && (!request.wants_barrier || answer.age_ms == Some(0))
                && answer.cluster_id == self.control.view().cluster_id;
            is_enough.then_some((turn, answer))
        };
        let silence_timeout = if request.is_scan { limit / 4 } else { SILENCE_MAX };
        loop {
            calls.extend(holders.next().map(&ask));
            match timeout(silence_timeout, calls.next()).await {
                Ok(Some(Some((turn, answer)))) => {
                    for slow in listed.iter().take(turn) {
                        self.note_failure(slow.node.clone());
                    }
                    return Some(answer);
                }
                Ok(None) => return None,
                Ok(Some(None)) | Err(_) => {}
            }
        }
    }
}

/// Returns the users group that a peer of this domain names.
pub(super) fn find_served_group(
    groups: &RaftGroups,

    name: &str,
) -> Result<Arc<RaftGroup>, Failure> {
    let group = name.parse().ok().filter(|id: &GroupId| id.pinned_to().is_some());
    let group = group.and_then(|id| groups.get_served(&id));
    group.ok_or_else(|| Failure::unavailable("this node does not serve the group"))
}

/// Answers a peer's call for records.
pub(crate) async fn answer_rows(
    groups: &RaftGroups,
    cluster_id: u64,

    request: RowsRequest,
) -> Result<RowsAnswer, Failure> {
    let group = find_served_group(groups, &request.group)?;
    let within = Duration::from_millis(request.wait_ms.into());
    let is_behind = group.wait_applied(request.seen_index, CATCH_UP_TIMEOUT).await.is_err();
    group.wait_applied(request.index_min, within).await?;
    let age_ms = if request.wants_barrier || is_behind {
        group.read_barrier(within).await.map(|()| Some(0))?
    } else {
        group.note_read().and_then(|age| u32::try_from(age.as_millis() + 1).ok())
    };
    let mut answer = RowsAnswer { age_ms, cluster_id, ..describe_replica(&group) };
    if request.ranges.is_empty() {
        let members = group.list_members().into_iter();
        answer.voting = members.map(|(node, role)| (node.to_string(), role == "voter")).collect();
    }
    let reader = group.reader().clone();
    let copy =
        move || copy_records(&reader, request.ranges, PAGE_BYTES, &mut answer).map(|()| answer);
    let copied = if request.is_scan {
        group.state_machine().blocking_executor().call(copy).await.map_err(Failure::broken)?
    } else {
        copy()
    };
    copied.map_err(|error| Failure::new(error.kind(), error.to_string()))
}

fn describe_replica(group: &RaftGroup) -> RowsAnswer {
    let metrics = group.raft().metrics();
    let reader = group.reader();
    let applied = *reader.watch_applied_index().borrow();
    let log_version = reader.log_version().number();
    let now = metrics.borrow_watched();
    let newest = now.membership_config.membership();
    let committed = now.committed_membership_config.membership();
    let leader = now.current_leader.and_then(|id| newest.get_node(&id));
    RowsAnswer {
        applied,
        log_version,
        leader: leader.map(|member| member.node_id().to_string()).unwrap_or_default(),
        members: newest.nodes().chain(committed.nodes()).map(|(id, _)| *id).collect(),
        ..RowsAnswer::default()
    }
}
