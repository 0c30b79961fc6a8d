//! The link to a peer: a connection whose type says whether the peer is in this process's domain.
//!
//! The handshake decides that once. Only a domestic link can send pinned data.

pub(crate) mod activity;
pub(crate) mod dispatch;
pub mod handler;
pub mod peer;
pub mod stream;
pub(crate) mod wire;

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::distance::allow_travel_time;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::pinned::Cleared;
use bailiwick_proto::address::HostAddress;
use bailiwick_proto::export::Exportable;
use bytes::Bytes;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

use crate::certificates::identity::ExpectedPeer;
use crate::error::CallError;
use crate::metrics::CallDirection;
use crate::resolve::dial_any;
use crate::rpc::RpcTarget;
use crate::transport::{BidiStream, Disconnect, Frame, FrameKind, PeerConnection, Transport};
use handler::RpcPayload;
use peer::{Domestic, Foreign, VerifiedPeer};
use stream::{FrameReceiver, FrameSender, PeerContext};
use wire::{StreamHeader, StreamPurpose};

/// A link to a peer, domestic or foreign. Only the handshake can create one.
///
/// No other code can build a link from its parts:
/// ```compile_fail,E0451
/// use bailiwick_net::{Domestic, PeerLink};
/// fn forge() -> PeerLink<Domestic> {
///     PeerLink { core: todo!(), side: std::marker::PhantomData }
/// }
/// ```
/// A foreign link can't pass for a domestic one:
/// ```compile_fail,E0308
/// use bailiwick_net::{AnyLink, Foreign, PeerLink};
/// fn forge(link: PeerLink<Foreign>) -> AnyLink {
///     AnyLink::Domestic(link)
/// }
/// ```
/// This counterpart compiles:
/// ```
/// use bailiwick_net::{AnyLink, Foreign, PeerLink};
/// fn keep(link: PeerLink<Foreign>) -> AnyLink {
///     AnyLink::Foreign(link)
/// }
/// ```
pub enum AnyLink {
    /// A link to a peer in this domain.
    Domestic(PeerLink<Domestic>),
    /// A link to a peer in another domain.
    Foreign(PeerLink<Foreign>),
}

/// A link to a peer of side `S`, which is [`Domestic`] or [`Foreign`].
///
/// A foreign link has no way to send a cleared value:
/// ```compile_fail,E0599
/// use std::time::Duration;
/// use bailiwick_core::pinned::Cleared;
/// use bailiwick_net::{Foreign, RpcTarget, PeerLink};
/// async fn ship(link: &PeerLink<Foreign>, target: RpcTarget, value: Cleared<'_, Vec<u8>>) {
///     let _ = link.call_pinned(target, value, Duration::from_secs(1)).await;
/// }
/// ```
/// This counterpart compiles:
/// ```
/// use std::time::Duration;
/// use bailiwick_core::pinned::Cleared;
/// use bailiwick_net::{Domestic, RpcTarget, PeerLink};
/// async fn ship(link: &PeerLink<Domestic>, target: RpcTarget, value: Cleared<'_, Vec<u8>>) {
///     let _ = link.call_pinned(target, value, Duration::from_secs(1)).await;
/// }
/// ```
/// No link accepts a pinned value as a message:
/// ```compile_fail,E0277
/// use std::time::Duration;
/// use bailiwick_core::pinned::Pinned;
/// use bailiwick_net::{Foreign, RpcTarget, PeerLink};
/// async fn ship(link: &PeerLink<Foreign>, target: RpcTarget, value: &Pinned<Vec<u8>>) {
///     let _ = link.call(target, value, Duration::from_secs(1)).await;
/// }
/// ```
/// This counterpart compiles:
/// ```
/// use std::time::Duration;
/// use bailiwick_net::{Foreign, RpcTarget, PeerLink};
/// use bailiwick_proto::peer::Hello;
/// async fn ship(link: &PeerLink<Foreign>, target: RpcTarget, value: &Hello) {
///     let _ = link.call(target, value, Duration::from_secs(1)).await;
/// }
/// ```
pub struct PeerLink<S> {
    core: LinkCore,
    side: PhantomData<fn() -> S>,
}

/// Dials a peer. A link keeps its dialer, to open a second connection for bulk transfers.
pub(crate) struct PeerDialer {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) addr: HostAddress,
    pub(crate) timeout: Duration,
}

struct LinkCore {
    context: PeerContext,
    main: Arc<dyn PeerConnection>,
    bulk: Mutex<Option<Arc<dyn PeerConnection>>>,
    dialer: PeerDialer,
}

impl AnyLink {
    /// Creates the link and decides whether it is domestic or foreign. No other code decides that.
    pub(crate) fn from_connection(
        main: Arc<dyn PeerConnection>,
        context: PeerContext,
        dialer: PeerDialer,
    ) -> Self {
        let domestic = context.peer.is_domestic();
        context.activity.metrics.connections(CallDirection::Out).inc();
        let core = LinkCore { context, main, bulk: Mutex::new(None), dialer };
        if domestic {
            Self::Domestic(PeerLink { core, side: PhantomData })
        } else {
            Self::Foreign(PeerLink { core, side: PhantomData })
        }
    }

    fn core(&self) -> &LinkCore {
        match self {
            Self::Domestic(link) => &link.core,
            Self::Foreign(link) => &link.core,
        }
    }

    pub fn peer(&self) -> &VerifiedPeer {
        &self.core().context.peer
    }

    /// Returns the domestic link, or `None` if the peer is foreign.
    pub fn as_domestic(&self) -> Option<&PeerLink<Domestic>> {
        match self {
            Self::Domestic(link) => Some(link),
            Self::Foreign(_) => None,
        }
    }

    /// Sends a message as [`PeerLink::call`] does, whether the peer is domestic or foreign.
    pub async fn call<M: Exportable>(
        &self,
        target: RpcTarget,
        message: &M,
        timeout: Duration,
    ) -> Result<Bytes, CallError> {
        self.core().call(target, message.to_frame(), timeout).await
    }

    /// Sends an encoded message, if it may go to this peer.
    pub(crate) async fn call_encoded(
        &self,
        target: RpcTarget,
        payload: RpcPayload,
        timeout: Duration,
    ) -> Result<Bytes, CallError> {
        let core = self.core();
        let body = match payload {
            RpcPayload::Exported(exported) => exported.into_bytes(),
            RpcPayload::Pinned(pinned) => core.context.clear_pinned(&pinned)?.value().clone(),
        };
        core.call(target, body, timeout).await
    }

    /// Returns why the connection ended, or `None` while it is open.
    pub fn disconnect_reason(&self) -> Option<Disconnect> {
        self.core().main.disconnect_reason()
    }

    pub(crate) fn round_trip(&self) -> Duration {
        self.core().main.round_trip()
    }

    pub(crate) fn travel_time(&self) -> Duration {
        self.core().travel_time()
    }

    /// Waits until the connection is lost.
    pub async fn wait_closed(&self) -> Disconnect {
        self.core().main.wait_closed().await
    }

    pub(crate) async fn close(&self) {
        self.core().main.close();
        if let Some(bulk) = self.core().bulk.lock().await.take() {
            bulk.close();
        }
    }
}

impl<S> PeerLink<S> {
    pub fn peer(&self) -> &VerifiedPeer {
        &self.core.context.peer
    }

    /// Sends an exportable message on a new stream and waits for the reply. `timeout` is the time for the peer's work.
    /// A link to another domain adds the time for the way.
    ///
    /// # Errors
    /// [`CallError`]. Only `Uncertain` and `PeerFailure` mean that the peer may have acted on the call.
    pub async fn call<M: Exportable>(
        &self,
        target: RpcTarget,
        message: &M,
        timeout: Duration,
    ) -> Result<Bytes, CallError> {
        self.core.call(target, message.to_frame(), timeout).await
    }

    /// Opens a long-lived stream. If the peer refuses it, the receiver returns that failure.
    ///
    /// # Errors
    /// [`CallError::Placement`] when the peer may not join the target's group, or
    /// [`CallError::Connect`] when the connection is lost.
    pub async fn open_stream(
        &self,
        target: RpcTarget,
    ) -> Result<(FrameSender<S>, FrameReceiver), CallError> {
        self.core.check_group_placement(&target)?;
        let stream = self.core.open_stream(&*self.core.main, StreamPurpose::Stream, target).await?;
        Ok(self.core.split_stream(stream))
    }

    /// Opens a stream on the link's second connection. So a bulk transfer never delays other messages.
    pub async fn open_bulk_stream(
        &self,
        target: RpcTarget,
    ) -> Result<(FrameSender<S>, FrameReceiver), CallError> {
        self.core.check_group_placement(&target)?;
        let connection = self.core.bulk_connection().await?;
        let stream = self.core.open_stream(&*connection, StreamPurpose::Bulk, target).await?;
        Ok(self.core.split_stream(stream))
    }

    /// Returns why the connection ended, or `None` while it is open.
    pub fn disconnect_reason(&self) -> Option<Disconnect> {
        self.core.main.disconnect_reason()
    }
}

impl PeerLink<Domestic> {
    /// Sends pinned data that was cleared for this peer's domain, and waits for the reply.
    ///
    /// # Errors
    /// As [`PeerLink::call`], and [`CallError::Pin`] when the data was cleared for another domain.
    pub async fn call_pinned<T: AsRef<[u8]>>(
        &self,
        target: RpcTarget,
        value: Cleared<'_, T>,
        timeout: Duration,
    ) -> Result<Bytes, CallError> {
        self.core.context.check_pinned_home(&value)?;
        let body = Bytes::copy_from_slice(value.value().as_ref());
        self.core.call(target, body, timeout).await
    }
}

impl Drop for LinkCore {
    fn drop(&mut self) {
        self.context.activity.metrics.connections(CallDirection::Out).dec();
    }
}

impl LinkCore {
    fn check_group_placement(&self, target: &RpcTarget) -> Result<(), CallError> {
        self.context.peer.check_group_placement(target).map_err(|refusal| {
            self.context.activity.metrics.placements_refused.inc();
            refusal.into()
        })
    }

    /// Inside a domain a slow link is a fault, and another node takes over. So it gets no time for its way.
    fn travel_time(&self) -> Duration {
        if self.context.peer.is_domestic() {
            Duration::ZERO
        } else {
            allow_travel_time(self.main.round_trip())
        }
    }

    fn unreachable_error(&self, disconnect: &Disconnect) -> CallError {
        CallError::peer_unreachable(&self.context.peer.node_id(), disconnect)
    }

    fn uncertain_error(&self, disconnect: &Disconnect) -> CallError {
        CallError::outcome_uncertain(&self.context.peer.node_id(), disconnect)
    }

    async fn call(
        &self,
        target: RpcTarget,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, CallError> {
        let method = target.method;
        let outcome = self.send_call(target, body, timeout).await;
        let failure: Option<ErrorKind> = outcome.as_ref().err().map(CallError::kind);
        self.context.activity.metrics.record_call(CallDirection::Out, method, failure);
        outcome
    }

    async fn send_call(
        &self,
        target: RpcTarget,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, CallError> {
        self.check_group_placement(&target)?;
        let len = body.len();
        let max = self.context.frame_bytes_max;
        if len > max {
            return Err(CallError::TooLarge { len, max });
        }
        // The peer gets that time too, since its work may need a third domain.
        let timeout = timeout + self.travel_time();
        let deadline = Instant::now() + timeout;
        let header = StreamHeader { purpose: StreamPurpose::Call, target, timeout: Some(timeout) };
        let begun = timeout_at(deadline, self.send_head(&*self.main, &header)).await;
        let stream = begun
            .unwrap_or(Err(Disconnect::TimedOut))
            .map_err(|disconnect| self.unreachable_error(&disconnect))?;
        let reply = timeout_at(deadline, self.exchange_message(stream, body)).await;
        reply.unwrap_or_else(|_| Err(self.uncertain_error(&Disconnect::TimedOut)))
    }

    /// Opens a stream and sends its header. A header alone makes the peer do nothing, so a failure up to here proves
    /// that the call had no side effect.
    async fn send_head(
        &self,
        on: &dyn PeerConnection,
        header: &StreamHeader,
    ) -> Result<BidiStream, Disconnect> {
        let mut stream = on.open_stream().await?;
        stream.sink.send(Frame { kind: FrameKind::Header, body: header.encode() }).await?;
        Ok(stream)
    }

    async fn exchange_message(
        &self,
        mut stream: BidiStream,
        body: Bytes,
    ) -> Result<Bytes, CallError> {
        let len = body.len();
        match stream.sink.send(Frame { kind: FrameKind::Data, body }).await {
            Ok(()) => self.context.activity.metrics.count_sent_frame(len),
            // A peer that refuses the call stops reading and then sends the reason.
            Err(Disconnect::StreamStopped) => {}
            Err(disconnect) => return Err(self.uncertain_error(&disconnect)),
        }
        stream.sink.finish();
        let received = stream.source.recv(self.context.frame_bytes_max).await;
        let frame = received.map_err(|disconnect| self.uncertain_error(&disconnect))?;
        let frame = frame.ok_or_else(|| self.uncertain_error(&Disconnect::StreamCut))?;
        self.context.activity.record_received(&frame.body);
        match frame.kind {
            FrameKind::Data => Ok(frame.body),
            FrameKind::Failure => Err(CallError::PeerFailure {
                peer: self.context.peer.node_id(),
                failure: wire::decode_failure(frame.body),
            }),
            FrameKind::Header => {
                Err(self.uncertain_error(&Disconnect::Protocol("a header instead of a reply")))
            }
        }
    }

    async fn open_stream(
        &self,
        on: &dyn PeerConnection,
        purpose: StreamPurpose,
        target: RpcTarget,
    ) -> Result<BidiStream, CallError> {
        let header = StreamHeader { purpose, target, timeout: None };
        self.send_head(on, &header).await.map_err(|disconnect| self.unreachable_error(&disconnect))
    }

    fn split_stream<S>(&self, stream: BidiStream) -> (FrameSender<S>, FrameReceiver) {
        let sender = FrameSender::new(stream.sink, self.context.clone());
        (sender, FrameReceiver::new(stream.source, self.context.clone()))
    }

    async fn bulk_connection(&self) -> Result<Arc<dyn PeerConnection>, CallError> {
        let mut bulk = self.bulk.lock().await;
        if let Some(connection) = bulk.as_ref().filter(|c| c.disconnect_reason().is_none()) {
            return Ok(connection.clone());
        }
        let expected_peer = ExpectedPeer::Exactly(self.context.peer.identity().clone());
        let connection = self
            .dialer
            .dial(expected_peer)
            .await
            .map_err(|disconnect| self.unreachable_error(&disconnect))?;
        *bulk = Some(connection.clone());
        Ok(connection)
    }
}

impl PeerDialer {
    /// Connects, and waits until the peer has confirmed that it accepts this process.
    ///
    /// The wait is needed because of TLS 1.3. There the dialer's handshake succeeds before the peer has checked the
    /// dialer's certificate.
    pub(crate) async fn dial(
        &self,
        expected_peer: ExpectedPeer,
    ) -> Result<Arc<dyn PeerConnection>, Disconnect> {
        let deadline = Instant::now() + self.timeout;
        let attempt = timeout_at(deadline, async {
            let connection =
                dial_any(&self.addr, |ip| self.transport.dial(ip, expected_peer.clone())).await?;
            confirm_accepted(&*connection).await?;
            Ok(connection)
        });
        attempt.await.unwrap_or(Err(Disconnect::TimedOut))
    }
}

async fn confirm_accepted(connection: &dyn PeerConnection) -> Result<(), Disconnect> {
    let target = RpcTarget::without_group(crate::rpc::RpcMethod::Hello);
    let header = StreamHeader { purpose: StreamPurpose::AcceptanceCheck, target, timeout: None };
    let mut stream = connection.open_stream().await?;
    stream.sink.send(Frame { kind: FrameKind::Header, body: header.encode() }).await?;
    stream.sink.finish();
    match stream.source.recv(wire::HEADER_BYTES_MAX).await? {
        Some(Frame { kind: FrameKind::Data, .. }) => Ok(()),
        Some(Frame { kind: FrameKind::Failure, body }) => {
            Err(Disconnect::Refused(wire::decode_failure(body).message))
        }
        Some(_) => Err(Disconnect::Protocol("a header instead of a reply")),
        None => Err(Disconnect::StreamCut),
    }
}
