//! Raft's network over the mesh, with one long-lived append stream for each peer and group.
//!
//! The append stream opens only after openraft has handed over its first request. So an idle group does not dial a
//! peer that is down.

use std::future::{Future, ready};
use std::io::Read as _;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bailiwick_core::ids::{GroupId, NodeId};
use bailiwick_ledger::DomainSigner;
use bailiwick_net::{AnySender, CallError, FrameReceiver, Mesh, RpcMethod, StreamError};
use bailiwick_proto::peer::SnapshotHeader;
use bailiwick_raft::adapter::{VoteCall, message_target};
use bailiwick_raft::snapshot::{SharedFileReader, Snapshot, SnapshotFile};
use bailiwick_raft::store::blocking::BlockingExecutor;
use bailiwick_raft::types::codec::Encode;
use bailiwick_raft::types::{GroupMember, RaftId, TypeConfig};
use bytes::Bytes;
use futures::Stream;
use futures::channel::mpsc;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use openraft::OptionalSend;
use openraft::alias::VoteOf;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use prost::Message as _;
use tokio::time::{Instant, timeout};

use super::retry_pause::RetryPause;
use super::stall::{StalledStream, allow_time_for, watch_answers};
use crate::authority::MessageGate;
use crate::replication::wire::GroupFrame;
use crate::replication::{LeaderSilence, SilentLeaderError, wire};

/// The number of snapshot bytes in one frame.
const SNAPSHOT_CHUNK_BYTES: u64 = 256 << 10;
/// The most bytes of a snapshot that may still be under way when the last frame is sent.
const UNANSWERED_BYTES_MAX: u64 = 8 << 20;
/// The time limit of a heartbeat, in intervals. openraft sends the peer no further heartbeat until this one has ended.
const HEARTBEAT_INTERVALS_MAX: u32 = 2;

/// Creates the network clients of one group.
#[derive(Clone)]
pub struct PeerNetworkFactory {
    mesh: Arc<Mesh>,
    group: GroupId,
    offload: BlockingExecutor,
    gate: Arc<MessageGate>,
    signer: Arc<DomainSigner>,
    silence: LeaderSilence,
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
        Self { mesh, group, offload, gate, signer, silence: LeaderSilence::default() }
    }

    /// Returns the switch that holds back all entries, heartbeats and snapshots of these clients.
    pub fn leader_silence(&self) -> LeaderSilence {
        self.silence.clone()
    }
}

impl RaftNetworkFactory<TypeConfig> for PeerNetworkFactory {
    type Network = PeerNetworkClient;

    async fn new_client(&mut self, to: RaftId, node: &GroupMember) -> PeerNetworkClient {
        let Self { mesh, group, offload, gate, signer, silence } = self.clone();
        PeerNetworkClient {
            mesh,
            group,
            offload,
            gate,
            signer,
            silence,
            target_id: to,
            peer: node.node_id(),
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
    silence: LeaderSilence,
    /// The member that this client was made for. Another member may have taken its place under the same name.
    target_id: RaftId,
    peer: NodeId,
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

    fn check_append_answer(&self, answer: AppendAnswer) -> AppendAnswer {
        if let Ok(Err(AppendError::HigherVote(vote))) = &answer {
            self.check_term(vote)?;
        }
        answer
    }

    /// Sends `first` and then `rest` over a new stream, and returns the peer's answers.
    async fn open_append_stream<S>(
        &self,
        first: AppendEntriesRequest<TypeConfig>,
        rest: S,
    ) -> Result<BoxStream<'_, AppendAnswer>, RPCError<TypeConfig>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        self.silence.check_sending().map_err(|error| rpc_error(&error))?;
        let opened =
            wire::open_stream(&self.mesh, &self.peer, RpcMethod::Append, &self.group).await;
        let (sender, receiver) = opened.map_err(|error| rpc_error(&error))?;
        // It holds a number for each request under way, and QUIC's window bounds those.
        let (sizes, sent) = mpsc::unbounded();
        let sending = self.send_appends(stream::iter([first]).chain(rest), sender, sizes);
        let failure = stream::once(sending).filter_map(|sent| ready(sent.err().map(Err)));
        let answers = watch_answers(Box::pin(receive_append_answers(receiver)), sent)
            .map(|answer| self.check_append_answer(answer.map_err(|error| rpc_error(&error))?));
        Ok(stream::select(Box::pin(failure), Box::pin(answers)).boxed())
    }

    async fn send_appends(
        &self,
        mut requests: impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin,
        mut sender: AnySender,
        sizes: mpsc::UnboundedSender<u64>,
    ) -> Result<(), RPCError<TypeConfig>> {
        while let Some(request) = requests.next().await {
            self.silence.check_sending().map_err(|error| rpc_error(&error))?;
            let body = message_target::add_target(self.target_id, &request.encode());
            sizes.unbounded_send(body.len() as u64).map_err(|error| rpc_error(&error))?;
            self.new_frame(body).send(&mut sender).await.map_err(|error| rpc_error(&error))?;
        }
        sender.finish();
        Ok(())
    }

    async fn send_heartbeat(&self, request: AppendEntriesRequest<TypeConfig>) -> AppendAnswer {
        let answer = self.open_append_stream(request, stream::empty()).await?.next().await;
        answer.unwrap_or_else(|| Err(rpc_error(&"the peer ended the stream without an answer")))
    }

    async fn request_vote(
        &self,
        method: RpcMethod,
        request: VoteRequest<TypeConfig>,
        timeout: Duration,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let call = VoteCall::from(request);
        let answer: VoteResponse<TypeConfig> = self.send_request(method, &call, timeout).await?;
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
        self.silence.check_sending()?;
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
            self.silence.check_sending()?;
            if chunk.is_empty() {
                break;
            }
            let frame = self.new_frame(chunk);
            let sent = timeout(allow_time_for(SNAPSHOT_CHUNK_BYTES), frame.send(&mut tx)).await;
            sent.map_err(|_| StalledStream)??;
            reader = rest;
        }
        tx.finish();
        let answer =
            timeout(allow_time_for(file.length.min(UNANSWERED_BYTES_MAX)), rx.recv()).await;
        let answer = answer.map_err(|_| StalledStream)??.ok_or(SnapshotSendError::NoReply)?;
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
    #[error(transparent)]
    Silent(#[from] SilentLeaderError),
    #[error(transparent)]
    Stalled(#[from] StalledStream),
    #[error("reading the snapshot was aborted")]
    ReadAborted(#[from] tokio::task::JoinError),
    #[error("the peer ended the stream without an answer")]
    NoReply,
}

type AppendAnswer = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// Yields the peer's answers in their order.
fn receive_append_answers(receiver: FrameReceiver) -> impl Stream<Item = AppendAnswer> {
    stream::unfold(Some(receiver), |receiver| async {
        let mut receiver = receiver?;
        let answer = match receiver.recv().await {
            Ok(None) => return None,
            Ok(Some(frame)) => AppendResult::decode(frame).map_err(|error| rpc_error(&error)),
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
    ) -> AppendAnswer {
        let answer = self.send_request(RpcMethod::Append, &request, option.hard_ttl()).await;
        self.check_append_answer(answer)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, AppendAnswer>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let client: &'s Self = self;
        // Only a heartbeat comes as a stream of known length.
        let is_heartbeat = input.size_hint().1 == Some(1);
        Box::pin(async move {
            // The stream opens only after the first request: see the module's header.
            let Some(first) = input.next().await else { return Ok(stream::empty().boxed()) };
            if is_heartbeat {
                let limit = option.hard_ttl() * HEARTBEAT_INTERVALS_MAX
                    + client.mesh.travel_time(&client.peer);
                let answer = timeout(limit, client.send_heartbeat(first)).await;
                return Ok(stream::iter([answer.map_err(|error| rpc_error(&error))?]).boxed());
            }
            let tried_at = Instant::now();
            let opened = client.open_append_stream(first, input).await;
            let answers = opened.inspect_err(|_| client.retry_pause.count_from(tried_at))?;
            // The stream that fails is dropped. One that ends may have made no progress either.
            let end = stream::poll_fn(move |_| {
                client.retry_pause.count_from(tried_at);
                Poll::Ready(None)
            });
            Ok(answers
                .inspect_err(move |_| client.retry_pause.count_from(tried_at))
                .chain(end)
                .boxed())
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.request_vote(RpcMethod::Vote, request, option.hard_ttl()).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.request_vote(RpcMethod::PreVote, request, option.hard_ttl()).await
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
                self.retry_pause.count_from(Instant::now());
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
