//! The transport interface, below the links.
//!
//! [`crate::quic`] implements it for real networks, and `bailiwick-testkit` for simulations. Both send frames and
//! keep their order within a stream. Both make a sender wait while its peer reads slowly.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_proto::edge::Revocation;
use bytes::Bytes;
use futures::future::BoxFuture;

use crate::certificates::identity::{ExpectedPeer, ProcessIdentity};

/// The reason why a connection or stream ended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Disconnect {
    /// The peer closed the connection normally.
    #[error("the peer closed the connection")]
    ClosedByPeer,
    /// This side closed the connection.
    #[error("the connection was closed here")]
    ClosedLocally,
    /// The peer was silent for too long.
    #[error("nothing heard within the time allowed")]
    TimedOut,
    /// The peer cut the stream before its end.
    #[error("the stream was cut before its end")]
    StreamCut,
    /// The peer no longer reads the stream.
    #[error("the peer stopped reading")]
    StreamStopped,
    /// One side did not accept the other side's identity.
    #[error("the handshake was refused: {0}")]
    Refused(String),
    /// The peer announced a frame that is longer than allowed.
    #[error("a frame of {len} bytes, at most {max} are allowed")]
    TooLarge {
        /// Bytes announced.
        len: usize,
        /// Bytes allowed.
        max: usize,
    },
    /// The peer broke the protocol.
    #[error("not a frame: {0}")]
    Protocol(&'static str),
    /// The operating system or the library returned an error.
    #[error("{0}")]
    Io(String),
}

impl From<std::io::Error> for Disconnect {
    fn from(error: std::io::Error) -> Self {
        Self::Io(error.to_string())
    }
}

/// The kind of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameKind {
    /// The stream's purpose and target. It is always the first frame of the side that opened the stream.
    Header,
    /// A message.
    Data,
    /// The sender ends the stream with a failure.
    Failure,
}

/// One message on a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    /// The frame's kind.
    pub kind: FrameKind,
    /// The frame's bytes.
    pub body: Bytes,
}

/// The sending half of a stream.
///
/// If it is dropped before `finish`, it cuts the stream. So the peer never takes a partial transfer for a complete
/// one.
pub trait FrameSink: Send {
    /// Sends a frame. It waits while the peer is slow. A send that is dropped half way cuts the stream.
    fn send(&mut self, frame: Frame) -> BoxFuture<'_, Result<(), Disconnect>>;

    /// Ends the stream normally.
    fn finish(&mut self);

    /// Waits until the peer has received everything, or the stream is lost.
    ///
    /// If the connection were closed earlier, frames that the peer has not read would be lost.
    fn wait_delivered(&mut self) -> BoxFuture<'_, ()>;
}

/// The receiving half of a stream. If it is dropped, the peer is asked to stop sending.
pub trait FrameSource: Send {
    /// Returns the next frame, of at most `max` bytes, or `None` at the stream's end.
    ///
    /// The future may be dropped and called again without loss.
    fn recv(&mut self, max: usize) -> BoxFuture<'_, Result<Option<Frame>, Disconnect>>;
}

/// Both halves of a stream.
pub struct BidiStream {
    /// Frames to the peer.
    pub sink: Box<dyn FrameSink>,
    /// Frames from the peer.
    pub source: Box<dyn FrameSource>,
}

/// A connection to a peer whose certificate has been verified.
pub trait PeerConnection: Send + Sync + 'static {
    /// Returns the peer's identity.
    fn peer_identity(&self) -> &ProcessIdentity;

    /// Opens a stream. It waits while too many are open. Nothing is sent before the first frame.
    fn open_stream(&self) -> BoxFuture<'_, Result<BidiStream, Disconnect>>;

    /// Waits for the next stream that the peer opens.
    fn accept_stream(&self) -> BoxFuture<'_, Result<BidiStream, Disconnect>>;

    /// Returns the smoothed time that a packet and its acknowledgment take.
    fn round_trip(&self) -> Duration;

    /// Returns why the connection ended, or `None` while it is open.
    fn disconnect_reason(&self) -> Option<Disconnect>;

    /// Waits until the connection ends.
    fn wait_closed(&self) -> BoxFuture<'_, Disconnect>;

    /// Closes the connection.
    fn close(&self);
}

/// An incoming connection before its handshake. The handshake may take time, so it runs outside the accept loop.
pub trait Incoming: Send {
    /// Does the handshake.
    fn complete_handshake(
        self: Box<Self>,
    ) -> BoxFuture<'static, Result<Arc<dyn PeerConnection>, Disconnect>>;

    /// Turns the peer away before any work is done for it.
    fn refuse(self: Box<Self>);
}

/// Dials and accepts connections. Both sides show certificates.
pub trait Transport: Send + Sync + 'static {
    /// Connects to `addr`, where `expected_peer` should listen.
    fn dial(
        &self,
        addr: SocketAddr,
        expected_peer: ExpectedPeer,
    ) -> BoxFuture<'static, Result<Arc<dyn PeerConnection>, Disconnect>>;

    /// Waits for the next incoming connection. Returns `None` once the transport is closed.
    fn accept(&self) -> BoxFuture<'_, Option<Box<dyn Incoming>>>;

    /// Refuses the certificates that are revoked, and cuts their connections.
    fn add_revocations(&self, revocations: &[Revocation]);

    /// Returns the address on which this process listens.
    ///
    /// # Errors
    /// The error of the operating system.
    fn local_addr(&self) -> std::io::Result<SocketAddr>;

    /// Closes every connection. It waits up to `grace` until the peers have been notified.
    fn close(&self, grace: Duration) -> BoxFuture<'_, ()>;
}
