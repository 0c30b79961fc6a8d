//! Raft's network over the mesh, with one long-lived append stream for each peer and group.
//!
//! The append stream opens only after openraft has handed over its first request. openraft backs off while it waits
//! for that request. A stream that opened earlier would fail at once while the peer is down. The leader would then
//! retry without a pause.

use std::future::Future;
use std::io::Read as _;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::{GroupId, NodeId};
use bailiwick_ledger::DomainSigner;
use bailiwick_net::{AnySender, CallError, FrameReceiver, Mesh, RpcMethod, StreamError};
use bailiwick_proto::peer::SnapshotHeader;
use bailiwick_raft::adapter::message_target;
use bailiwick_raft::snapshot::{SharedFileReader, Snapshot, SnapshotFile};
use bailiwick_raft::store::blocking::BlockingExecutor;
use bailiwick_raft::types::codec::Encode;
use bailiwick_raft::types::{GroupMember, RaftId, TypeConfig};
use bytes::Bytes;
use futures::Stream;
use futures::stream::{self, StreamExt as _};
use openraft::OptionalSend;
use openraft::alias::VoteOf;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendError,
    StreamAppendResult, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use prost::Message as _;
use tokio::time::Instant;

use super::retry_pause::RetryPause;
use crate::authority::MessageGate;
use crate::replication::wire;
use crate::replication::wire::GroupFrame;

/// The number of snapshot bytes in one frame.
const SNAPSHOT_CHUNK_BYTES: u64 = 256 << 10;

/// Creates the network clients of one group.
#[derive(Clone)]
pub struct PeerNetworkFactory {
    mesh: Arc<Mesh>,
    group: GroupId,
    offload: BlockingExecutor,
    gate: Arc<MessageGate>,
    signer: Arc<DomainSigner>,
}

impl PeerNetworkFactory {
    /// Creates the factory of `group` over `mesh`. Snapshot files are read on `offload`.
    pub fn new(
        mesh: Arc<Mesh>,
        group: GroupId,
        offload: BlockingExecutor,
        gate: Arc<MessageGate>,
        signer: Arc<DomainSigner>,
    ) -> Self {
        Self { mesh, group, offload, gate, signer }
    }
}

impl RaftNetworkFactory<TypeConfig> for PeerNetworkFactory {
    type Network = PeerNetworkClient;

    async fn new_client(&mut self, to: RaftId, node: &GroupMember) -> PeerNetworkClient {
        let Self { mesh, group, offload, gate, signer } = self.clone();
        PeerNetworkClient {
            mesh,
            group,
            offload,
            gate,
            signer,
            target_id: to,
            peer: node.node_id(),
            stream_opened_at: None,
            retry_pause: RetryPause::default(),
        }
    }
}

/// The connection of one group to one peer.
pub struct PeerNetworkClient {
    mesh: Arc<Mesh>,
    group: GroupId,
    offload: BlockingExecutor,
    gate: Arc<MessageGate>,
    signer: Arc<DomainSigner>,
    /// The member that this client was made for. Another member may have taken its place under the same name.
    target_id: RaftId,
    peer: NodeId,
    stream_opened_at: Option<Instant>,
    retry_pause: RetryPause,
}

/// Wraps any failure of the network as `Unreachable`, so that openraft backs off and tries again.
fn unreachable_error(error: &impl std::fmt::Display) -> Unreachable<TypeConfig> {
    Unreachable::from_string(error.to_string())
}

fn rpc_error(error: &impl std::fmt::Display) -> RPCError<TypeConfig> {
    RPCError::Unreachable(unreachable_error(error))
}

impl PeerNetworkClient {
    /// Checks the term of an answer. Raft takes over a higher term from answers too.
    fn check_term(&self, vote: &VoteOf<TypeConfig>) -> Result<(), Unreachable<TypeConfig>> {
        self.gate.check_term(&self.group, &self.peer, vote).map_err(|why| unreachable_error(&why))
    }

    fn check_append_result(&self, result: AppendResult) -> AppendResult {
        if let Ok(Err(StreamAppendError::HigherVote(vote))) = &result {
            self.check_term(vote)?;
        }
        result
    }

    async fn request_vote(
        &self,
        method: RpcMethod,
        request: &VoteRequest<TypeConfig>,
        timeout: Duration,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let answer: VoteResponse<TypeConfig> = self.send_request(method, request, timeout).await?;
        self.check_term(&answer.vote)?;
        Ok(answer)
    }

    async fn send_request<Q: Encode, A: Encode>(
        &self,
        method: RpcMethod,
        request: &Q,
        timeout: Duration,
    ) -> Result<A, RPCError<TypeConfig>> {
        let body = message_target::add_target(self.target_id, &request.encode());
        let answer =
            wire::call_peer(&self.mesh, &self.peer, method, &self.group, body, timeout).await;
        A::decode(answer.map_err(|error| rpc_error(&error))?).map_err(|error| rpc_error(&error))
    }

    async fn send_snapshot(
        &self,
        vote: &VoteOf<TypeConfig>,
        snapshot: &Snapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, SnapshotSendError> {
        let (mut tx, mut rx) =
            wire::open_stream(&self.mesh, &self.peer, RpcMethod::Snapshot, &self.group).await?;
        self.new_frame(message_target::add_target(self.target_id, &vote.encode()))
            .send(&mut tx)
            .await?;
        self.new_frame(snapshot.meta.encode()).send(&mut tx).await?;
        let file = &snapshot.snapshot;
        let header =
            SnapshotHeader { format: 1, length: file.length, sha256: file.sha256.to_vec() };
        let header = self.signer.add_proof(&self.group, header.encode_to_vec(), "a snapshot");
        self.new_frame(header.into()).send(&mut tx).await?;
        let mut reader = file.reader();
        loop {
            let (chunk, rest) = self.offload.call(move || read_chunk(reader)).await??;
            if chunk.is_empty() {
                break;
            }
            self.new_frame(chunk).send(&mut tx).await?;
            reader = rest;
        }
        tx.finish();
        let answer = rx.recv().await?.ok_or(SnapshotSendError::NoReply)?;
        Ok(SnapshotResponse::decode(answer)?)
    }

    fn new_frame(&self, bytes: Bytes) -> GroupFrame {
        GroupFrame::new(&self.group, bytes)
    }
}

/// Reads the next bytes of a file. The result is empty at the end of the file.
fn read_chunk(mut reader: SharedFileReader) -> std::io::Result<(Bytes, SharedFileReader)> {
    let mut chunk = Vec::new();
    reader.by_ref().take(SNAPSHOT_CHUNK_BYTES).read_to_end(&mut chunk)?;
    Ok((chunk.into(), reader))
}

/// The reason why a snapshot was not sent.
#[derive(Debug, thiserror::Error)]
enum SnapshotSendError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Stream(#[from] StreamError),
    #[error(transparent)]
    File(#[from] std::io::Error),
    #[error(transparent)]
    Codec(#[from] bailiwick_raft::types::codec::CodecError),
    #[error("reading the snapshot was aborted")]
    ReadAborted(#[from] tokio::task::JoinError),
    #[error("the peer ended the stream without an answer")]
    NoReply,
}

type AppendResult = Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// Sends the requests of `input` to the peer, and yields an item only if that fails.
fn run_append_stream<S>(
    group: GroupId,
    to: RaftId,
    input: S,
    sender: AnySender,
) -> impl Stream<Item = AppendResult>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
{
    let sending = async move {
        let mut input = input;
        let mut sender = sender;
        while let Some(request) = input.next().await {
            let body = message_target::add_target(to, &request.encode());
            GroupFrame::new(&group, body).send(&mut sender).await?;
        }
        sender.finish();
        Ok::<(), StreamError>(())
    };
    stream::once(sending)
        .filter_map(|sent| async { sent.err().map(|error| Err(rpc_error(&error))) })
}

/// Yields the peer's answers in their order.
fn receive_append_results(receiver: FrameReceiver) -> impl Stream<Item = AppendResult> {
    stream::unfold(Some(receiver), |receiver| async {
        let mut receiver = receiver?;
        let answer = match receiver.recv().await {
            Ok(None) => return None,
            Ok(Some(frame)) => StreamAppendResult::decode(frame).map_err(|error| rpc_error(&error)),
            Err(error) => Err(rpc_error(&error)),
        };
        let next = answer.is_ok().then_some(receiver);
        Some((answer, next))
    })
}

impl RaftNetworkV2<TypeConfig> for PeerNetworkClient {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, RPCError<TypeConfig>> {
        let answer = self.send_request(RpcMethod::Append, &request, option.hard_ttl()).await?;
        if let AppendEntriesResponse::HigherVote(vote) = &answer {
            self.check_term(vote)?;
        }
        Ok(answer)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, AppendResult>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            self.retry_pause.count_from(self.stream_opened_at);
            // The stream opens only after the first request: see the module's header.
            let Some(first) = input.next().await else { return Ok(stream::empty().boxed()) };
            self.stream_opened_at = Some(Instant::now());
            let opened =
                wire::open_stream(&self.mesh, &self.peer, RpcMethod::Append, &self.group).await;
            let (sender, receiver) = opened.map_err(|error| rpc_error(&error))?;
            let requests = stream::iter([first]).chain(input);
            let sending = run_append_stream(self.group.clone(), self.target_id, requests, sender);
            let results =
                receive_append_results(receiver).map(move |r| self.check_append_result(r));
            let both = stream::select(Box::pin(sending), Box::pin(results));
            Ok(Box::pin(both) as BoxStream<'s, AppendResult>)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.request_vote(RpcMethod::Vote, &request, option.hard_ttl()).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.request_vote(RpcMethod::PreVote, &request, option.hard_ttl()).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<TypeConfig>,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            sent = self.send_snapshot(&vote, &snapshot) => {
                self.retry_pause.count_from(Some(Instant::now()));
                let answer = sent.map_err(|error| unreachable_error(&error))?;
                self.check_term(&answer.vote)?;
                Ok(answer)
            }
            closed = cancel => Err(StreamingError::Closed(closed)),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(self.retry_pause.to_backoff())
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.send_request(RpcMethod::Transfer, &request, option.hard_ttl()).await
    }
}
