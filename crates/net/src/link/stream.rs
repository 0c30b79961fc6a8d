//! Typed senders and receivers for the frames of a stream.
//!
//! A sender's type says whether its peer is in this process's domain. Only a domestic sender takes pinned data.

use std::marker::PhantomData;
use std::sync::Arc;

use bailiwick_core::pinned::{Cleared, Pinned, PinnedError, clear_for_peer};
use bailiwick_proto::export::Exportable;
use bailiwick_proto::failure::Failure;
use bytes::Bytes;

use super::peer::{Domestic, Foreign, VerifiedPeer};
use super::wire;
use crate::error::StreamError;
use crate::transport::{Disconnect, Frame, FrameKind, FrameSink, FrameSource};

/// The context that both halves of a stream share: the peer, its activity and the frame limit.
#[derive(Clone)]
pub(crate) struct PeerContext {
    pub(crate) peer: Arc<VerifiedPeer>,
    pub(crate) activity: Arc<super::activity::PeerActivity>,
    pub(crate) frame_bytes_max: usize,
}

impl PeerContext {
    fn disconnect_to_error(&self, disconnect: Disconnect) -> StreamError {
        StreamError::Disconnected { peer: self.peer.node_id(), lost: disconnect }
    }

    /// Checks that a cleared value may go to the peer.
    ///
    /// This is a second check. The caller named the destination when it cleared the value, but only the peer's
    /// certificate proves the peer's domain.
    pub(crate) fn check_pinned_home<T>(&self, value: &Cleared<'_, T>) -> Result<(), PinnedError> {
        if value.home() == self.peer.domain() {
            return Ok(());
        }
        self.activity.metrics.pinned_sends_refused.inc();
        let destination = self.peer.domain().clone();
        Err(PinnedError { home: value.home().clone(), destination })
    }

    pub(crate) fn clear_pinned<'a, T>(
        &self,
        value: &'a Pinned<T>,
    ) -> Result<Cleared<'a, T>, PinnedError> {
        clear_for_peer(value, &self.peer.to_peer_domain()).inspect_err(|_| {
            self.activity.metrics.pinned_sends_refused.inc();
        })
    }
}

struct FrameWriter {
    sink: Box<dyn FrameSink>,
    context: PeerContext,
}

impl FrameWriter {
    async fn write_frame(&mut self, kind: FrameKind, body: Bytes) -> Result<(), StreamError> {
        let len = body.len();
        let max = self.context.frame_bytes_max;
        if len > max {
            return Err(StreamError::TooLarge { len, max });
        }
        self.sink
            .send(Frame { kind, body })
            .await
            .map_err(|disconnect| self.context.disconnect_to_error(disconnect))?;
        self.context.activity.metrics.count_sent_frame(len);
        Ok(())
    }
}

/// The sending half of a stream to a peer of side `S`, which is [`Domestic`] or [`Foreign`].
///
/// If it is dropped before [`FrameSender::finish`], it cuts the stream. The peer then gets an error, and never takes
/// the part for the whole.
///
/// A sender to a foreign peer has no way to send pinned data:
/// ```compile_fail,E0599
/// use bailiwick_core::pinned::Cleared;
/// use bailiwick_net::{Foreign, FrameSender};
/// async fn ship(tx: &mut FrameSender<Foreign>, value: Cleared<'_, Vec<u8>>) {
///     let _ = tx.send_pinned(value).await;
/// }
/// ```
/// This counterpart compiles:
/// ```
/// use bailiwick_core::pinned::Cleared;
/// use bailiwick_net::{Domestic, FrameSender};
/// async fn ship(tx: &mut FrameSender<Domestic>, value: Cleared<'_, Vec<u8>>) {
///     let _ = tx.send_pinned(value).await;
/// }
/// ```
pub struct FrameSender<S> {
    writer: FrameWriter,
    side: PhantomData<fn() -> S>,
}

impl<S> FrameSender<S> {
    pub(crate) fn new(sink: Box<dyn FrameSink>, context: PeerContext) -> Self {
        Self { writer: FrameWriter { sink, context }, side: PhantomData }
    }

    /// Returns the peer that reads the stream.
    pub fn peer(&self) -> &VerifiedPeer {
        &self.writer.context.peer
    }

    /// Sends an exportable message. It waits while the peer is slow.
    ///
    /// # Errors
    /// [`StreamError`] when the stream is lost or the frame is too long.
    pub async fn send<M: Exportable>(&mut self, message: &M) -> Result<(), StreamError> {
        self.writer.write_frame(FrameKind::Data, message.to_frame()).await
    }

    /// Ends the stream normally.
    pub fn finish(mut self) {
        self.writer.sink.finish();
    }

    /// Ends the stream with a failure. The failure must not contain personal data.
    ///
    /// # Errors
    /// [`StreamError`] when the stream is lost.
    pub async fn fail(mut self, failure: &Failure) -> Result<(), StreamError> {
        self.writer.write_frame(FrameKind::Failure, wire::encode_failure(failure)).await?;
        self.writer.sink.finish();
        Ok(())
    }
}

impl FrameSender<Domestic> {
    /// Sends pinned data that was cleared for this peer's domain.
    ///
    /// # Errors
    /// [`StreamError`] when the data was cleared for another domain, the stream is lost, or the frame is too long.
    pub async fn send_pinned<T: AsRef<[u8]>>(
        &mut self,
        value: Cleared<'_, T>,
    ) -> Result<(), StreamError> {
        self.writer.context.check_pinned_home(&value)?;
        let body = Bytes::copy_from_slice(value.value().as_ref());
        self.writer.write_frame(FrameKind::Data, body).await
    }
}

/// A sender to a domestic or a foreign peer. The handshake has decided which.
pub enum AnySender {
    /// A sender to a peer in this domain.
    Domestic(FrameSender<Domestic>),
    /// A sender to a peer in another domain.
    Foreign(FrameSender<Foreign>),
}

impl AnySender {
    pub(crate) fn new(sink: Box<dyn FrameSink>, context: PeerContext) -> Self {
        if context.peer.is_domestic() {
            Self::Domestic(FrameSender::new(sink, context))
        } else {
            Self::Foreign(FrameSender::new(sink, context))
        }
    }

    /// Sends an exportable message.
    pub async fn send<M: Exportable>(&mut self, message: &M) -> Result<(), StreamError> {
        match self {
            Self::Domestic(sender) => sender.send(message).await,
            Self::Foreign(sender) => sender.send(message).await,
        }
    }

    /// Sends pinned data, if the peer is in the data's home domain.
    ///
    /// # Errors
    /// [`StreamError::Pin`] when the peer is in another domain. Otherwise as [`FrameSender::send_pinned`].
    pub async fn send_pinned<T: AsRef<[u8]>>(
        &mut self,
        value: &Pinned<T>,
    ) -> Result<(), StreamError> {
        match self {
            Self::Domestic(sender) => {
                let cleared = sender.writer.context.clear_pinned(value)?;
                sender.send_pinned(cleared).await
            }
            Self::Foreign(sender) => {
                // Every pinned value is refused. Even a value of the peer's own domain should not be in this domain.
                sender.writer.context.activity.metrics.pinned_sends_refused.inc();
                let destination = sender.peer().domain().clone();
                Err(PinnedError { home: value.home().clone(), destination }.into())
            }
        }
    }

    /// Ends the stream normally.
    pub fn finish(self) {
        match self {
            Self::Domestic(sender) => sender.finish(),
            Self::Foreign(sender) => sender.finish(),
        }
    }

    /// Ends the stream with a failure. The failure must not contain personal data.
    pub async fn fail(self, failure: &Failure) -> Result<(), StreamError> {
        match self {
            Self::Domestic(sender) => sender.fail(failure).await,
            Self::Foreign(sender) => sender.fail(failure).await,
        }
    }
}

/// The receiving half of a stream. If it is dropped, the peer is asked to stop sending.
pub struct FrameReceiver {
    source: Box<dyn FrameSource>,
    context: PeerContext,
}

impl FrameReceiver {
    pub(crate) fn new(source: Box<dyn FrameSource>, context: PeerContext) -> Self {
        Self { source, context }
    }

    /// Returns the peer that sends the frames.
    pub fn peer(&self) -> &VerifiedPeer {
        &self.context.peer
    }

    /// Returns the next frame, or `None` at the stream's end.
    ///
    /// Unread frames slow the sender down. The future may be dropped and called again without loss.
    ///
    /// # Errors
    /// [`StreamError`] when the stream is lost or cut, or the peer ends it with a failure.
    pub async fn recv(&mut self) -> Result<Option<Bytes>, StreamError> {
        let max = self.context.frame_bytes_max;
        let frame = self
            .source
            .recv(max)
            .await
            .map_err(|disconnect| self.context.disconnect_to_error(disconnect))?;
        let Some(frame) = frame else { return Ok(None) };
        self.context.activity.record_received(&frame.body);
        let peer = || self.context.peer.node_id();
        match frame.kind {
            FrameKind::Data => Ok(Some(frame.body)),
            FrameKind::Failure => {
                let failure = wire::decode_failure(frame.body);
                Err(StreamError::PeerFailure { peer: peer(), failure })
            }
            FrameKind::Header => {
                Err(StreamError::Protocol { peer: peer(), what: "a second header" })
            }
        }
    }
}
