//! The settings of the QUIC transport.

use std::time::Duration;

use crate::certificates::identity::{ExpectedPeer, ProcessRole};
use crate::mesh::MeshConfig;

/// The settings of the QUIC transport.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuicConfig {
    /// A peer that is silent for this long counts as gone. Keep-alive packets are sent after half of this time.
    pub idle_timeout: Duration,
    /// The size of the socket's buffer in each direction. With the system's default, busy links lose packets.
    pub udp_buffer_bytes: usize,
    /// The number of streams that a peer may have open.
    pub streams_max: u32,
    /// The most bytes in flight on one stream.
    pub stream_window_bytes: u32,
    /// The most bytes in flight on one connection.
    pub connection_window_bytes: u32,
    /// The number of incoming handshakes at one time. Once a quarter of them is under way, a new peer must first prove
    /// its address. The last quarter is kept for known peers.
    pub handshakes_max: usize,
    /// Once this many connections are open, a new peer must first prove its address.
    pub unvalidated_connections_max: usize,
    /// The peers that may dial this process.
    pub accepted_peers: ExpectedPeer,
}

impl Default for QuicConfig {
    fn default() -> Self {
        Self {
            idle_timeout: Duration::from_secs(3),
            udp_buffer_bytes: 4 << 20,
            streams_max: 1024,
            stream_window_bytes: 2 << 20,
            connection_window_bytes: 16 << 20,
            handshakes_max: MeshConfig::default().handshakes_max,
            unvalidated_connections_max: 256,
            accepted_peers: ExpectedPeer::Role(ProcessRole::Node),
        }
    }
}
