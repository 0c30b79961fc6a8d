//! Both sides of the call that fetches rows from a holder of their group.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{GroupId, NodeId};
use bailiwick_core::pinned::Pinned;
use bailiwick_net::{Mesh, RpcMethod, RpcReply, VerifiedPeer};
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_cluster::replication::wire::call_domestic;
use bailiwick_node_cluster::replication::{GroupError, PeerStatuses, RaftGroup, RaftGroups};
use bailiwick_node_users::read::copy_rows;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{RowsAnswer, RowsRequest};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::time::timeout;

/// The bytes of rows after which an answer ends.
const PAGE_BYTES: usize = 512 << 10;
/// The time for the way to a holder and back.
const TRAVEL_TIME_MAX: Duration = Duration::from_millis(200);
/// The next holder is asked too if one is silent for this long.
const SILENCE_MAX: Duration = Duration::from_millis(100);
/// The longest wait of a holder for what the caller has already seen. Then it has the leader confirm its rows.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(100);

/// Calls the nodes that hold one users group.
pub(crate) struct HolderClient {
    pub(crate) group: GroupId,
    pub(crate) groups: RaftGroups,
    pub(crate) mesh: Arc<Mesh>,
    pub(crate) statuses: Arc<PeerStatuses>,
    pub(crate) control: Arc<ControlState>,
    /// The holder that answered last.
    pub(crate) last_holder: Mutex<Option<NodeId>>,
    /// The newest log index that this node has seen. So it reads its own writes, as a replica does.
    pub(crate) seen_index: AtomicU64,
}

impl HolderClient {
    pub(super) fn note_index(&self, index: u64) {
        self.seen_index.fetch_max(index, Ordering::Relaxed);
    }

    /// Returns the peers that have the group, the likeliest first. Each node begins at another one.
    fn list_holders(&self, name: &String) -> Vec<NodeId> {
        let mut holders = self.statuses.select_peers(|hello| {
            hello.stays.contains_key(name).then(|| !hello.served_groups.contains(name))
        });
        let (own, last) = (self.mesh.local_identity(), self.last_holder.lock().clone());
        holders.retain(|(_, peer)| peer.domain == own.domain);
        holders.sort_by_key(|(is_moving, peer)| {
            (
                Some(peer) != last.as_ref(),
                *is_moving,
                !self.mesh.has_link(peer),
                peer.name < own.name,
            )
        });
        holders.into_iter().map(|(_, peer)| peer).collect()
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
        let (holder, answer) =
            found.ok_or_else(|| GroupError::NoLeader { group: self.group.clone() })?;
        *self.last_holder.lock() = Some(holder);
        // After `cluster recover`, the log may be shorter than it was.
        if answer.applied < request.seen_index {
            let (seen, order) = (request.seen_index, Ordering::Relaxed);
            let _ = self.seen_index.compare_exchange(seen, answer.applied, order, order);
        }
        self.note_index(answer.applied);
        Ok(answer)
    }

    async fn ask_holders(
        &self,
        request: &RowsRequest,
        limit: Duration,
    ) -> Option<(NodeId, RowsAnswer)> {
        let (mut holders, mut calls) =
            (self.list_holders(&request.group).into_iter(), FuturesUnordered::new());
        let ask = |holder: NodeId| async move {
            let call = (RpcMethod::GroupRows, request.encode_to_vec());
            let answer: RowsAnswer = call_domestic(&self.mesh, &holder, call, limit).await?;
            let is_enough = answer.applied >= request.index_min
                && (!request.wants_barrier || answer.age_ms == Some(0))
                && answer.cluster_id == self.control.view().cluster_id;
            is_enough.then_some((holder, answer))
        };
        let patience = if request.is_scan { limit / 4 } else { SILENCE_MAX };
        loop {
            calls.extend(holders.next().map(&ask));
            match timeout(patience, calls.next()).await {
                Ok(Some(Some(found))) => return Some(found),
                Ok(None) => return None,
                Ok(Some(None)) | Err(_) => {}
            }
        }
    }
}

/// Answers a peer's call for rows.
pub(crate) async fn answer_rows(
    (groups, cluster_id): (&RaftGroups, u64),
    from: &VerifiedPeer,
    request: RowsRequest,
) -> Result<RpcReply, Failure> {
    if !from.is_domestic() {
        return Err(Failure::new(ErrorKind::Refused, "rows stay in their domain"));
    }
    let group = request.group.parse().ok().filter(|id: &GroupId| id.pinned_to().is_some());
    let group = group.and_then(|id| groups.get_served(&id));
    let group = group.ok_or_else(|| Failure::unavailable("this node does not serve the group"))?;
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
    let copy = move || copy_rows(&reader, request.ranges, PAGE_BYTES, &mut answer).map(|()| answer);
    let copied = if request.is_scan {
        group.state_machine().blocking_executor().call(copy).await.map_err(Failure::broken)?
    } else {
        copy()
    };
    let answer = copied.map_err(|error| Failure::new(error.kind(), error.to_string()))?;
    Ok(RpcReply::Pinned(Pinned::new(from.domain().clone(), answer.encode_to_vec().into())))
}

fn describe_replica(group: &RaftGroup) -> RowsAnswer {
    let (metrics, reader) = (group.raft().metrics(), group.reader());
    let (applied, log_version) =
        (*reader.watch_applied_index().borrow(), reader.log_version().number());
    let now = metrics.borrow_watched();
    let (newest, committed) =
        (now.membership_config.membership(), now.committed_membership_config.membership());
    let leader = now.current_leader.and_then(|id| newest.get_node(&id));
    RowsAnswer {
        applied,
        log_version,
        leader: leader.map(|member| member.node_id().to_string()).unwrap_or_default(),
        members: newest.nodes().chain(committed.nodes()).map(|(id, _)| *id).collect(),
        ..RowsAnswer::default()
    }
}
