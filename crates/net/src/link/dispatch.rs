//! The dispatcher of the streams that peers open.
//!
//! It reads a stream's header first. It refuses a stream that placement or load forbid, before it reads any payload.
//! It hands all other streams to the handler.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;
use bytes::Bytes;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::handler::{RpcHandler, RpcPayload};
use super::stream::{AnySender, FrameReceiver, PeerContext};
use super::wire::{self, StreamHeader, StreamPurpose};
use crate::metrics::CallDirection;
use crate::rpc::{RpcReach, RpcTarget};
use crate::transport::{
    BidiStream, Disconnect, Frame, FrameKind, FrameSink, FrameSource, PeerConnection,
};

/// The longest wait for the header of a stream. After it, the stream is cut.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest time for a call, even if the caller asks for more.
const CALL_TIMEOUT_MAX: Duration = Duration::from_secs(60);
/// The longest wait until a reply has arrived. After it, the reply counts as lost.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay after which a caller may repeat a call that this node shed.
const SHED_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Serves the connections of one mesh.
pub(crate) struct StreamDispatcher {
    pub(crate) handler: Arc<dyn RpcHandler>,
    pub(crate) tasks: TaskSupervisor,
    pub(crate) call_permits: Arc<Semaphore>,
    /// Cancelled when the mesh takes no new work. Work that has begun may still end.
    pub(crate) draining: CancellationToken,
}

impl StreamDispatcher {
    /// Serves a connection until it is lost.
    pub(crate) async fn serve_connection(
        self: Arc<Self>,
        connection: Arc<dyn PeerConnection>,
        context: PeerContext,
    ) {
        while let Ok(stream) = connection.accept_stream().await {
            let this = self.clone();
            let context = context.clone();
            self.tasks.spawn_cancellable("stream", async move {
                this.serve_stream(stream, context).await
            });
        }
    }

    async fn serve_stream(&self, mut stream: BidiStream, context: PeerContext) {
        match self.read_header(&mut *stream.source, &context).await {
            Ok(header) => self.dispatch(header, stream, context).await,
            Err(Some(failure)) => refuse_stream(stream.sink, &failure).await,
            Err(None) => {}
        }
    }

    /// Reads and checks the header. The error is the failure to send to the peer, if there is one.
    async fn read_header(
        &self,
        source: &mut dyn FrameSource,
        context: &PeerContext,
    ) -> Result<StreamHeader, Option<Failure>> {
        let first = tokio::time::timeout(HEADER_TIMEOUT, source.recv(wire::HEADER_BYTES_MAX)).await;
        let Ok(Ok(Some(Frame { kind: FrameKind::Header, body }))) = first else { return Err(None) };
        context.activity.record_received(&body);
        let header = StreamHeader::decode(body).map_err(|error| Some(Failure::invalid(error)))?;
        let refused = self.authorize(&header, context).err();
        match refused {
            None => Ok(header),
            Some(failure) => {
                context.activity.metrics.record_call(
                    CallDirection::In,
                    header.target.method,
                    Some(failure.kind),
                );
                Err(Some(failure))
            }
        }
    }

    fn authorize(&self, header: &StreamHeader, context: &PeerContext) -> Result<(), Failure> {
        if self.draining.is_cancelled() {
            return Err(Failure::new(ErrorKind::Unavailable, "this node is stopping"));
        }
        if header.target.method.reach() == RpcReach::OwnDomain && !context.peer.is_domestic() {
            let message = format!("only a node of this domain may call {}", header.target);
            return Err(Failure::new(ErrorKind::Refused, message));
        }
        context.peer.check_group_placement(&header.target).map_err(|refusal| {
            context.activity.metrics.placements_refused.inc();
            tracing::warn!(%refusal, "a peer asked for a group that it may not join");
            Failure::new(ErrorKind::Refused, refusal.to_string())
        })
    }

    async fn dispatch(&self, header: StreamHeader, stream: BidiStream, context: PeerContext) {
        let BidiStream { sink, source } = stream;
        match header.purpose {
            StreamPurpose::AcceptanceCheck => acknowledge(sink).await,
            StreamPurpose::Call => self.serve_call(header, sink, source, &context).await,
            StreamPurpose::Stream | StreamPurpose::Bulk => {
                let peer = context.peer.clone();
                let tx = AnySender::new(sink, context.clone());
                let rx = FrameReceiver::new(source, context);
                if header.purpose == StreamPurpose::Stream {
                    self.handler.handle_stream(&peer, header.target, tx, rx).await;
                } else {
                    self.handler.handle_bulk_stream(&peer, header.target, tx, rx).await;
                }
            }
        }
    }

    async fn serve_call(
        &self,
        header: StreamHeader,
        mut sink: Box<dyn FrameSink>,
        source: Box<dyn FrameSource>,
        context: &PeerContext,
    ) {
        let method = header.target.method;
        // The permit is kept until the reply has arrived, so that a shutdown waits for it.
        let permit = self.call_permits.try_acquire().ok();
        let outcome = match &permit {
            Some(_) => self.run_handler(header, source, context).await,
            None => {
                context.activity.metrics.calls_shed.inc();
                let shed = Failure::new(ErrorKind::Overloaded, "too many calls at once");
                Err(shed.with_retry_after(SHED_RETRY_DELAY))
            }
        };
        let failed = outcome.as_ref().err().map(|failure| failure.kind);
        context.activity.metrics.record_call(CallDirection::In, method, failed);
        let (frame_kind, body) = match outcome {
            Ok(body) => (FrameKind::Data, body),
            Err(failure) => (FrameKind::Failure, wire::encode_failure(&failure)),
        };
        let len = body.len();
        if sink.send(Frame { kind: frame_kind, body }).await.is_ok() {
            context.activity.metrics.count_sent_frame(len);
            sink.finish();
            let _ = tokio::time::timeout(DELIVERY_TIMEOUT, sink.wait_delivered()).await;
        }
    }

    async fn run_handler(
        &self,
        header: StreamHeader,
        mut source: Box<dyn FrameSource>,
        context: &PeerContext,
    ) -> Result<Bytes, Failure> {
        let timeout = header.timeout.unwrap_or(CALL_TIMEOUT_MAX).min(CALL_TIMEOUT_MAX);
        let work = async {
            let body = read_call_body(&mut *source, context).await?;
            let reply =
                self.handler.handle_call(&context.peer, header.target.clone(), body).await?;
            clear_reply(reply, &header.target, context)
        };
        let late = || Failure::new(ErrorKind::Uncertain, "not done within the caller's time");
        tokio::time::timeout(timeout, work).await.unwrap_or_else(|_| Err(late()))
    }
}

async fn read_call_body(
    source: &mut dyn FrameSource,
    context: &PeerContext,
) -> Result<Bytes, Failure> {
    match source.recv(context.frame_bytes_max).await {
        Ok(Some(Frame { kind: FrameKind::Data, body })) => {
            context.activity.record_received(&body);
            Ok(body)
        }
        Ok(_) => Err(Failure::new(ErrorKind::Invalid, "a call without a message")),
        Err(disconnect @ Disconnect::TooLarge { .. }) => Err(Failure::invalid(disconnect)),
        Err(disconnect) => Err(Failure::new(ErrorKind::Unavailable, disconnect.to_string())),
    }
}

/// Returns the bytes of a reply, if they may go to the peer. So a handler need not know the peer's domain.
fn clear_reply(
    reply: RpcPayload,
    target: &RpcTarget,
    context: &PeerContext,
) -> Result<Bytes, Failure> {
    let bytes = match reply {
        RpcPayload::Exported(exported) => exported.into_bytes(),
        RpcPayload::Pinned(pinned) => match context.clear_pinned(&pinned) {
            Ok(cleared) => cleared.value().clone(),
            Err(refusal) => {
                tracing::warn!(%refusal, method = %target, "a pinned reply may not go to the peer");
                return Err(Failure::new(ErrorKind::Refused, refusal.to_string()));
            }
        },
    };
    if bytes.len() > context.frame_bytes_max {
        return Err(Failure::new(ErrorKind::Broken, "the answer is longer than a frame may be"));
    }
    Ok(bytes)
}

async fn acknowledge(mut sink: Box<dyn FrameSink>) {
    let body = Bytes::copy_from_slice(&wire::FORMAT_VERSION.to_be_bytes());
    if sink.send(Frame { kind: FrameKind::Data, body }).await.is_ok() {
        sink.finish();
    }
}

async fn refuse_stream(mut sink: Box<dyn FrameSink>, failure: &Failure) {
    let body = wire::encode_failure(failure);
    if sink.send(Frame { kind: FrameKind::Failure, body }).await.is_ok() {
        sink.finish();
    }
}
