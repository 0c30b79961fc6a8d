//! Errors between peers. `Unreachable` proves that nothing was sent. `Uncertain` does not.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::NodeId;
use bailiwick_core::pinned::PinnedError;
use bailiwick_core::placement::PlacementRefusal;
use bailiwick_proto::failure::Failure;

use crate::transport::Disconnect;

/// A peer could not be reached. Nothing was sent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    /// There is no connection. The dial failed, the connection was lost, or it is too early to dial again.
    #[error("{peer} is unreachable: {why}")]
    Unreachable {
        peer: NodeId,
        /// The reason.
        why: String,
    },
    /// The peer directory has no address for the peer.
    #[error("no address is known for {peer}")]
    UnknownPeer { peer: NodeId },
    /// The peer is this node. A node never dials itself.
    #[error("{peer} is this node itself")]
    LocalNode { peer: NodeId },
    /// The mesh is being shut down.
    #[error("this node is stopping")]
    ShuttingDown,
}

impl ConnectError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Unreachable { .. } | Self::UnknownPeer { .. } | Self::ShuttingDown => {
                ErrorKind::Unavailable
            }
            Self::LocalNode { .. } => ErrorKind::Invalid,
        }
    }
}

/// A call failed.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum CallError {
    /// There is no connection. The call was provably not sent, so it had no side effect.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The call was sent, at least in part, but no reply came. Its outcome is unknown.
    #[error("{peer} did not reply: {why}")]
    Uncertain {
        peer: NodeId,
        /// The reason.
        why: String,
    },
    /// The peer may not join the group, because the group is pinned to another domain. Nothing was sent.
    #[error(transparent)]
    Placement(#[from] PlacementRefusal),
    /// The value may not go to the peer. Nothing was sent.
    #[error(transparent)]
    Pin(#[from] PinnedError),
    /// The message is longer than a frame may be. Nothing was sent.
    #[error("the message has {len} bytes, at most {max} are allowed")]
    TooLarge {
        /// Bytes found.
        len: usize,
        /// Bytes allowed.
        max: usize,
    },
    /// The peer has acted on the call, but its reply is not the message that the method has.
    #[error("the reply of {peer} can't be read: {source}")]
    MalformedReply {
        peer: NodeId,
        /// The fault.
        source: prost::DecodeError,
    },
    /// The peer replied with a failure.
    #[error("{peer} answered {failure}")]
    PeerFailure {
        peer: NodeId,
        /// The failure that it sent.
        failure: Failure,
    },
}

impl CallError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Connect(error) => error.kind(),
            Self::Uncertain { .. } => ErrorKind::Uncertain,
            Self::MalformedReply { .. } => ErrorKind::Broken,
            Self::Placement(_) | Self::Pin(_) => ErrorKind::Refused,
            Self::TooLarge { .. } => ErrorKind::Invalid,
            Self::PeerFailure { failure, .. } => failure.kind,
        }
    }

    /// Returns whether it is proved that the peer did not act on the call.
    pub fn is_unsent(&self) -> bool {
        !matches!(
            self,
            Self::Uncertain { .. } | Self::MalformedReply { .. } | Self::PeerFailure { .. }
        )
    }

    pub(crate) fn peer_unreachable(peer: &NodeId, disconnect: &Disconnect) -> Self {
        ConnectError::Unreachable { peer: peer.clone(), why: disconnect.to_string() }.into()
    }

    pub(crate) fn outcome_uncertain(peer: &NodeId, disconnect: &Disconnect) -> Self {
        Self::Uncertain { peer: peer.clone(), why: disconnect.to_string() }
    }
}

/// A stream of frames ended before its regular end.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum StreamError {
    /// The connection or stream was lost. The last frames that were sent may not have arrived.
    #[error("{peer}: {lost}")]
    Disconnected {
        peer: NodeId,
        /// The reason.
        lost: Disconnect,
    },
    /// The peer ended the stream with a failure.
    #[error("{peer} answered {failure}")]
    PeerFailure {
        peer: NodeId,
        /// The failure that it sent.
        failure: Failure,
    },
    /// The peer broke the protocol.
    #[error("{peer} sent {what}")]
    Protocol {
        peer: NodeId,
        /// The thing that it sent.
        what: &'static str,
    },
    /// The value may not go to the peer. Nothing was sent.
    #[error(transparent)]
    Pin(#[from] PinnedError),
    /// The message is longer than a frame may be. Nothing was sent.
    #[error("the frame has {len} bytes, at most {max} are allowed")]
    TooLarge {
        /// Bytes found.
        len: usize,
        /// Bytes allowed.
        max: usize,
    },
}

impl StreamError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Disconnected { .. } => ErrorKind::Uncertain,
            Self::PeerFailure { failure, .. } => failure.kind,
            Self::Protocol { .. } => ErrorKind::Broken,
            Self::Pin(_) => ErrorKind::Refused,
            Self::TooLarge { .. } => ErrorKind::Invalid,
        }
    }
}
