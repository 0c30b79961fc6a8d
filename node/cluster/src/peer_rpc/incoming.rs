//! The handler for calls and streams from peers. The mesh checks a peer's identity and placement before it calls this
//! handler.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bailiwick_base::injected_bug;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::NodeId;
use bailiwick_net::{
    AnySender, FrameReceiver, RpcHandler, RpcMethod, RpcPayload, RpcTarget, VerifiedPeer,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{Hello, Propose, ProposeAnswer, ReadIndex, SnapshotHeader};
use bailiwick_raft::adapter::{VoteCall, message_target};
use bailiwick_raft::snapshot::Snapshot;
use bailiwick_raft::store::StoreError;
use bailiwick_raft::types::codec::{CodecError, Encode};
use bailiwick_raft::types::{SnapshotMeta, TypeConfig, Vote};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt as _, stream};
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use prost::Message as _;

use crate::authority::MessageGate;
use crate::replication::wire::GroupFrame;
use crate::replication::{HelloBuilder, PeerStatuses, RaftGroup, RaftGroups};

/// The time limit of a command or read that a peer forwards.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// A forwarded command that crosses borders is waited for this long while the quorum answers. No caller waits longer.
const FAR_PROPOSAL_TIME_MAX: Duration = Duration::from_secs(60);

/// Receives the hello of a peer.
pub type OnHello = Box<dyn Fn(&VerifiedPeer, Hello) + Send + Sync>;

/// Says by a peer's latest hello whether this node's disk may be older than the peer remembers.
pub(super) type DiskDoubt = Box<dyn Fn(&NodeId, Option<&Hello>) -> bool + Send + Sync>;

/// The services that nodes offer each other besides Raft.
pub trait PeerServices: Send + Sync + 'static {
    /// Answers a call of a service's method.
    fn handle_call<'a>(
        &'a self,
        from: &'a VerifiedPeer,
        method: RpcMethod,
        body: Bytes,
    ) -> BoxFuture<'a, Result<RpcPayload, Failure>>;

    /// Serves a bulk transfer of a service's method.
    fn handle_transfer<'a>(
        &'a self,
        from: &'a VerifiedPeer,
        method: RpcMethod,
        tx: AnySender,
        rx: FrameReceiver,
    ) -> BoxFuture<'a, ()>;
}

/// Answers the calls and streams of peers.
pub struct PeerRpcHandler {
    /// The replicas on this node.
    pub groups: RaftGroups,
    /// The services, set once they run.
    pub services: OnceLock<Arc<dyn PeerServices>>,
    /// Checks each message before Raft sees it.
    pub gate: Arc<MessageGate>,
    /// Builds the hello that this node sends.
    pub hello_builder: HelloBuilder,
    /// The latest hello of each peer.
    pub statuses: Arc<PeerStatuses>,
    /// Receives the hellos of peers.
    pub on_hello: OnHello,
    /// An older disk has forgotten votes and entries, so it takes no part in Raft.
    pub doubts_disk: DiskDoubt,
}

fn codec_failure(error: CodecError) -> Failure {
    Failure::new(error.kind(), error.to_string())
}

/// One peer's way into one group.
struct GroupEntrance {
    gate: Arc<MessageGate>,
    groups: RaftGroups,
    group: Arc<RaftGroup>,
    from: NodeId,
}

impl GroupEntrance {
    fn check_vote(&self, vote: &Vote) -> Result<(), Failure> {
        self.gate.check_vote(&self.groups, &self.group, &self.from, vote)
    }

    async fn read_vote_request(&self, body: Bytes) -> Result<VoteRequest<TypeConfig>, Failure> {
        let call = VoteCall::decode(body).map_err(codec_failure)?;
        self.check_vote(&call.vote)?;
        if !call.is_transfer {
            return Ok(call.into_request(None));
        }
        // The vote in Raft's metrics waits for the disk, so it may be the one before.
        let own_vote = self.group.raft().with_raft_state(|state| *state.vote_ref()).await;
        Ok(call.into_request(Some(own_vote.map_err(Failure::broken)?)))
    }

    fn read_append(&self, body: Bytes) -> Result<AppendEntriesRequest<TypeConfig>, Failure> {
        let request = AppendEntriesRequest::<TypeConfig>::decode(body).map_err(codec_failure)?;
        self.check_vote(&request.vote)
            .and_then(|()| self.gate.check_entries(&self.group, &self.from, &request))
            .inspect_err(|failure| self.group.note_refused_entries(&self.from, failure))?;
        // A former leader that still sends must not keep this replica from electing.
        if self.group.raft().metrics().borrow_watched().vote <= request.vote {
            self.group.hear_leader();
        }
        Ok(request)
    }
}

impl PeerRpcHandler {
    fn find_entrance(
        &self,
        from: &VerifiedPeer,
        target: &RpcTarget,
    ) -> Result<GroupEntrance, Failure> {
        let id =
            target.group.as_ref().ok_or_else(|| Failure::invalid("the request names no group"))?;
        let missing = || Failure::new(ErrorKind::Unavailable, format!("{id} does not run here"));
        let groups = self.groups.clone();
        let group = self.groups.get(id).ok_or_else(missing)?;
        let peer = from.node_id();
        let doubt =
            self.statuses.read_hello(&peer, |hello, _| (self.doubts_disk)(&peer, Some(hello)));
        if doubt.unwrap_or_else(|| (self.doubts_disk)(&peer, None)) {
            return Err(Failure::new(ErrorKind::Unavailable, "this node is starting"));
        }
        let cluster_id = self.statuses.read_hello(&from.node_id(), |hello, _| hello.cluster_id);
        self.gate.check_cluster(id, &from.node_id(), cluster_id.unwrap_or_default())?;
        Ok(GroupEntrance { gate: Arc::clone(&self.gate), groups, group, from: from.node_id() })
    }

    async fn handle_raft_call(
        &self,
        from: &VerifiedPeer,
        target: RpcTarget,
        body: Bytes,
    ) -> Result<RpcPayload, Failure> {
        let entrance = self.find_entrance(from, &target)?;
        let group = &entrance.group;
        let raft = group.raft();
        let broken = |error: &dyn std::fmt::Display| Failure::broken(error);
        if !matches!(target.method, RpcMethod::Propose | RpcMethod::ReadIndex) {
            check_target(group, &body)?;
        }
        let bytes = match target.method {
            RpcMethod::Append => {
                let request = entrance.read_append(body)?;
                raft.append_entries(request).await.map_err(|e| broken(&e))?.encode()
            }
            RpcMethod::Vote => {
                let request = entrance.read_vote_request(body).await?;
                let asked = request.vote;
                let mut answer = raft.vote(request).await.map_err(|e| broken(&e))?;
                if injected_bug!(GrantTwice) {
                    answer.vote = asked;
                    answer.vote_granted = true;
                }
                answer.encode()
            }
            RpcMethod::PreVote => {
                let request = entrance.read_vote_request(body).await?;
                raft.pre_vote(request).await.map_err(|e| broken(&e))?.encode()
            }
            RpcMethod::Transfer => {
                let request =
                    TransferLeaderRequest::<TypeConfig>::decode(body).map_err(codec_failure)?;
                entrance.check_vote(request.from_leader())?;
                raft.handle_transfer_leader(request).await.map_err(|e| broken(&e))?.encode()
            }
            RpcMethod::Propose => self.handle_proposal(from, group, body).await?,
            RpcMethod::ReadIndex => handle_read_index(group, body).await?,
            _ => return Err(Failure::invalid("this method takes no calls")),
        };
        Ok(GroupFrame::new_reply(group.id(), bytes))
    }

    async fn handle_proposal(
        &self,
        from: &VerifiedPeer,
        group: &RaftGroup,
        body: Bytes,
    ) -> Result<Bytes, Failure> {
        let propose = Propose::decode(body).map_err(Failure::invalid)?;
        self.gate.check_proposal(
            group.id(),
            &from.identity().to_node_location(),
            &propose.command,
        )?;
        let is_domestic = group.id().pinned_to().is_some();
        let within_max = if is_domestic { REQUEST_TIMEOUT } else { FAR_PROPOSAL_TIME_MAX };
        let proposal = group.propose_locally(propose.command.into(), within_max);
        let done = group.wait_while_heard(REQUEST_TIMEOUT, proposal).await?;
        let answer = ProposeAnswer { log_index: done.log_index, outcome: done.outcome.into() };
        Ok(answer.encode_to_vec().into())
    }

    async fn handle_append_stream(
        &self,
        from: &VerifiedPeer,
        target: RpcTarget,
        mut tx: AnySender,
        mut rx: FrameReceiver,
    ) -> Result<(), Failure> {
        let entrance = self.find_entrance(from, &target)?;
        let group = Arc::clone(&entrance.group);
        let Some(first) = receive_frame(&mut rx).await? else { return Ok(()) };
        check_target(&group, &first)?;
        let first = entrance.read_append(first)?;
        // A stream that is lost, malformed or refused just ends. The leader then opens another.
        let rest = stream::unfold((entrance, rx), |(entrance, mut rx)| async move {
            let request = entrance.read_append(rx.recv().await.ok()??).ok()?;
            Some((request, (entrance, rx)))
        });
        let requests = stream::iter([first]).chain(rest);
        let mut results = Box::pin(group.raft().stream_append(Box::pin(requests)));
        while let Some(result) = results.next().await {
            let result = result.map_err(Failure::broken)?;
            let frame = GroupFrame::new(group.id(), result.encode());
            if frame.send(&mut tx).await.is_err() {
                return Ok(());
            }
        }
        tx.finish();
        Ok(())
    }

    async fn handle_snapshot(
        &self,
        from: &VerifiedPeer,
        target: &RpcTarget,
        tx: &mut AnySender,
        rx: FrameReceiver,
    ) -> Result<(), Failure> {
        let entrance = self.find_entrance(from, target)?;
        let group = Arc::clone(&entrance.group);
        let installed = self.install_snapshot(entrance, rx).await;
        group.note_snapshot_end(&from.node_id(), installed.as_ref().err());
        let frame = GroupFrame::new(group.id(), installed?);
        frame.send(tx).await.map_err(Failure::from)
    }

    /// Receives a snapshot, checks it and installs it. Returns Raft's answer.
    async fn install_snapshot(
        &self,
        entrance: GroupEntrance,
        mut rx: FrameReceiver,
    ) -> Result<Bytes, Failure> {
        let group = &Arc::clone(&entrance.group);
        let short = || Failure::invalid("the transfer ended early");
        let vote = receive_frame(&mut rx).await?.ok_or_else(short)?;
        check_target(group, &vote)?;
        let vote = Vote::decode(vote).map_err(codec_failure)?;
        entrance.check_vote(&vote)?;
        let meta = SnapshotMeta::decode(receive_frame(&mut rx).await?.ok_or_else(short)?)
            .map_err(codec_failure)?;
        let header = receive_frame(&mut rx).await?.ok_or_else(short)?;
        let header = self.gate.open_snapshot_header(group, &entrance.from, &meta, &header)?;
        let header = SnapshotHeader::decode(header).map_err(Failure::invalid)?;
        let sha256 =
            header.sha256.try_into().map_err(|_| Failure::invalid("the hash is not 32 bytes"))?;
        let mut receiver =
            group.state_machine().receive_snapshot(header.length).map_err(storage_failure)?;
        let mut received = 0;
        while let Some(chunk) = receive_frame(&mut rx).await? {
            received += chunk.len() as u64;
            group.note_snapshot_bytes(&entrance.from, received, header.length);
            receiver =
                run_blocking(group, move || receiver.write(&chunk).map(|()| receiver)).await?;
        }
        let finish = move || {
            let snapshot = Snapshot { meta, snapshot: receiver.finish(sha256)? };
            let GroupEntrance { gate, group, from, .. } = &entrance;
            Ok(gate.check_snapshot(group, from, &vote, &snapshot).map(|()| snapshot))
        };
        let snapshot = run_blocking(group, finish).await??;
        let installed = group.raft().install_full_snapshot(vote, snapshot).await;
        Ok(installed.map_err(Failure::broken)?.encode())
    }
}

/// Refuses a message for another member of the group, which this node was before it was wiped.
fn check_target(group: &RaftGroup, message: &Bytes) -> Result<(), Failure> {
    if message_target::has_target(*group.raft().node_id(), message) {
        Ok(())
    } else {
        Err(Failure::new(ErrorKind::Stale, "this node returned as a new member of the group"))
    }
}

fn storage_failure(error: StoreError) -> Failure {
    Failure::new(error.kind(), error.to_string())
}

async fn run_blocking<T: Send + 'static>(
    group: &RaftGroup,
    work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, Failure> {
    let done = group.state_machine().blocking_executor().call(work).await;
    done.map_err(Failure::broken)?.map_err(storage_failure)
}

async fn receive_frame(rx: &mut FrameReceiver) -> Result<Option<Bytes>, Failure> {
    rx.recv().await.map_err(Failure::from)
}

async fn handle_read_index(group: &RaftGroup, body: Bytes) -> Result<Bytes, Failure> {
    let asked = ReadIndex::decode(body).map_err(Failure::invalid)?;
    Ok(group.answer_read_index(&asked, REQUEST_TIMEOUT).await?.encode_to_vec().into())
}

impl RpcHandler for PeerRpcHandler {
    fn handle_call<'a>(
        &'a self,
        from: &'a VerifiedPeer,
        target: RpcTarget,
        body: Bytes,
    ) -> BoxFuture<'a, Result<RpcPayload, Failure>> {
        Box::pin(async move {
            match target.method {
                RpcMethod::Hello => {
                    let hello = Hello::decode(body).map_err(Failure::invalid)?;
                    (self.on_hello)(from, hello);
                    Ok(RpcPayload::exported(&(self.hello_builder)(&from.node_id())))
                }
                method if method.service_number().is_some() => {
                    let starting = || Failure::new(ErrorKind::Unavailable, "this node is starting");
                    let services = self.services.get().ok_or_else(starting)?;
                    services.handle_call(from, method, body).await
                }
                _ => self.handle_raft_call(from, target, body).await,
            }
        })
    }

    fn handle_stream<'a>(
        &'a self,
        from: &'a VerifiedPeer,
        target: RpcTarget,
        tx: AnySender,
        rx: FrameReceiver,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Err(failure) = self.handle_append_stream(from, target, tx, rx).await {
                tracing::warn!(peer = %from.name(), %failure, "an append stream ended");
            }
        })
    }

    fn handle_bulk_stream<'a>(
        &'a self,
        from: &'a VerifiedPeer,
        target: RpcTarget,
        mut tx: AnySender,
        rx: FrameReceiver,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if target.method.service_number().is_some() {
                match self.services.get() {
                    Some(services) => services.handle_transfer(from, target.method, tx, rx).await,
                    None => {
                        let starting =
                            Failure::new(ErrorKind::Unavailable, "this node is starting");
                        let _ = tx.fail(&starting).await;
                    }
                }
                return;
            }
            match self.handle_snapshot(from, &target, &mut tx, rx).await {
                Ok(()) => tx.finish(),
                Err(failure) => {
                    tracing::warn!(peer = %from.name(), %failure, "a snapshot was not installed");
                    let _ = tx.fail(&failure).await;
                }
            }
        })
    }
}
