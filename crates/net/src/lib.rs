//! The network between processes: QUIC, certified identities and links. No other code sends bytes to peers.
//!
//! A peer's certificate proves its identity ([`identity`], [`tls`]). The handshake decides once whether a connection
//! becomes a domestic or a foreign [`link`]. A foreign link has no way to send pinned data. Two [`transport`]s, QUIC
//! and the simulated one of `bailiwick-testkit`, pass the same test suite. The [`mesh`] keeps the connections.
//!
//! | module | job |
//! |---|---|
//! | `rpc` | the table of all calls between nodes, each with its reach |
//! | `mesh`, `link` | the connections of a process, and the two kinds of them |
//! | `transport`, `quic` | the interface under a link, and its implementation. `quic::config` has timeouts and buffers |
//! | `grpc` | calls from routers and operators, over the same identities |
//! | `tls`, `certificates` | mutual TLS; identities, trust, revocations, and the signature of a report |
//! | `renewal` | certificates that follow their files |
//! | `metrics`, `trace` | the counts of links, and the spans that leave a process |

pub mod certificates;
pub mod error;
mod failures;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
pub mod grpc;
pub mod link;
pub mod mesh;
pub mod metrics;
pub mod quic;
pub mod renewal;
pub mod resolve;
pub mod rpc;
pub mod tls;
pub mod trace;
pub mod transport;

pub use certificates::identity::{ExpectedPeer, ProcessIdentity, ProcessRole};
pub use certificates::trust::{SharedTrust, TrustBundle};
pub use certificates::{TlsCredentials, identity, pki, trust};
pub use error::{CallError, ConnectError, StreamError};
pub use link::handler::{ExportedBytes, RpcHandler, RpcPayload};
pub use link::peer::{Domestic, Foreign, VerifiedPeer};
pub use link::stream::{AnySender, FrameReceiver, FrameSender};
pub use link::{AnyLink, PeerLink};
pub use link::{handler, peer, stream};
pub use mesh::peer_directory;
pub use mesh::{Mesh, MeshConfig};
pub use metrics::NetMetrics;
pub use rpc::{PeerCall, RpcMethod, RpcTarget};
