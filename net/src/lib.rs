//! The network between processes: QUIC, certified identities and links. No other code sends bytes to peers.
//!
//! A peer's certificate proves its identity ([`identity`], [`tls`]). The handshake decides once whether a connection
//! becomes a domestic or a foreign [`link`]. A foreign link has no way to send pinned data. Two [`transport`]s, QUIC
//! and the simulated one of `bailiwick-testkit`, pass the same test suite. The [`mesh`] keeps the connections.

mod activity;
pub mod certificates;
mod dispatch;
pub mod error;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod gathered_writes;
pub mod grpc;
pub mod handler;
pub mod identity;
pub mod link;
mod log_throttle;
pub mod mesh;
pub mod metrics;
pub mod peer;
pub mod peer_directory;
pub mod pki;
pub mod quic;
pub mod resolve;
pub mod rpc;
pub mod stream;
pub mod tls;
pub mod trace;
pub mod transport;
pub mod trust;
mod wire;

pub use certificates::TlsCredentials;
pub use error::{CallError, ConnectError, StreamError};
pub use handler::{ExportedBytes, RpcHandler, RpcReply};
pub use identity::{ExpectedPeer, ProcessIdentity, ProcessRole};
pub use link::{AnyLink, PeerLink};
pub use mesh::{Mesh, MeshConfig};
pub use metrics::NetMetrics;
pub use peer::{Domestic, Foreign, VerifiedPeer};
pub use rpc::{RpcMethod, RpcTarget};
pub use stream::{AnySender, FrameReceiver, FrameSender};
pub use trust::{SharedTrust, TrustBundle};
