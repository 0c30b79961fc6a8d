//! The handler interface: a process implements [`RpcHandler`] to serve the calls and streams of its peers.

use bailiwick_core::ids::DomainId;
use bailiwick_core::pinned::Pinned;
use bailiwick_proto::export::Exportable;
use bailiwick_proto::failure::Failure;
use bytes::Bytes;
use futures::future::BoxFuture;

use super::peer::VerifiedPeer;
use super::stream::{AnySender, FrameReceiver};
use crate::rpc::RpcTarget;

/// The bytes of a message that may go to other domains. Only an [`Exportable`] message can be turned into them.
///
/// ```
/// let reply = bailiwick_net::ExportedBytes::from_message(&bailiwick_proto::peer::Hello::default());
/// ```
/// A pinned value is not exportable:
/// ```compile_fail,E0277
/// use bailiwick_core::{ids::DomainId, pinned::Pinned};
/// let pinned = Pinned::new(DomainId::new("eu").unwrap(), bytes::Bytes::new());
/// let reply = bailiwick_net::ExportedBytes::from_message(&pinned);
/// ```
/// Raw bytes are not exportable either:
/// ```compile_fail,E0423
/// let reply = bailiwick_net::ExportedBytes(bytes::Bytes::new());
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExportedBytes(Bytes);

impl ExportedBytes {
    /// Encodes an exportable message.
    pub fn from_message<M: Exportable>(message: &M) -> Self {
        Self(message.to_frame())
    }

    pub(crate) fn into_bytes(self) -> Bytes {
        self.0
    }
}

/// An encoded request or reply. Its variant says which peers may get it.
#[derive(Debug)]
pub enum RpcPayload {
    /// A message that may go to any peer.
    Exported(ExportedBytes),
    /// A message that may go only to a peer in its home domain. For any other peer the call fails.
    Pinned(Pinned<Bytes>),
}

impl RpcPayload {
    /// Encodes a message that may go to any peer.
    pub fn exported<M: Exportable>(message: &M) -> Self {
        Self::Exported(ExportedBytes::from_message(message))
    }

    /// Encodes a message that stays in the domain `home`.
    pub(crate) fn pinned(home: &DomainId, message: &impl prost::Message) -> Self {
        Self::Pinned(Pinned::new(home.clone(), message.encode_to_vec().into()))
    }
}

/// Serves the calls and streams of peers.
///
/// The peer's identity and the placement of the group have been checked before any payload was read.
pub trait RpcHandler: Send + Sync + 'static {
    /// Answers one call. The future is dropped when the caller's timeout is over or the process stops.
    ///
    /// A failure must not contain personal data.
    fn handle_call<'a>(
        &'a self,
        from: &'a VerifiedPeer,
        target: RpcTarget,
        body: Bytes,
    ) -> BoxFuture<'a, Result<RpcPayload, Failure>>;

    /// Serves one long-lived stream until either side ends it.
    fn handle_stream<'a>(
        &'a self,
        from: &'a VerifiedPeer,
        target: RpcTarget,
        tx: AnySender,
        rx: FrameReceiver,
    ) -> BoxFuture<'a, ()>;

    /// Serves one bulk transfer. Bulk transfers have a connection of their own.
    fn handle_bulk_stream<'a>(
        &'a self,
        from: &'a VerifiedPeer,
        target: RpcTarget,
        tx: AnySender,
        rx: FrameReceiver,
    ) -> BoxFuture<'a, ()>;
}
