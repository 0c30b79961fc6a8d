//! The transport over QUIC. Only this file names quinn. It uses no datagram frames, no one-way streams, no 0-RTT.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_proto::edge::Revocation;
use bytes::{BufMut as _, Bytes, BytesMut};
use futures::future::BoxFuture;
use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use ring::rand::{SecureRandom as _, SystemRandom};
use rustls::pki_types::CertificateDer;
use tokio::sync::OwnedSemaphorePermit;

use crate::TlsCredentials;
use crate::certificates::ConnectionGuard;
use crate::certificates::identity::{ExpectedPeer, ProcessIdentity};
use crate::tls::{ALPN_PEER, PeerVerifier, SERVER_NAME};
use crate::transport::{
    BidiStream, Disconnect, Frame, FrameKind, FrameSink, FrameSource, Incoming, PeerConnection,
    Transport,
};

mod config;
mod error;
pub(crate) mod handshake_places;
mod udp_socket;

pub use config::QuicConfig;
pub use error::QuicError;
use handshake_places::{HandshakeAnswer, HandshakePlaces};

/// The size of a frame's header: the length in 4 bytes, big-endian, and the frame kind.
const HEADER_BYTES: usize = 5;
/// The most memory that is reserved for a frame before its bytes arrive.
const FRAME_PREALLOC_BYTES_MAX: usize = 1 << 20;
/// The largest datagram that quinn tries, in bytes. It starts at 1,200. Most networks carry 1,452. Inside a data
/// centre or a machine, a packet of several times that size costs as much as a small one.
const DATAGRAM_BYTES_MAX: u16 = 6500;
/// quinn passes ten datagrams to the system at one time. Together they must fit into one UDP packet of the largest
/// size. The system refuses more, and quinn would take that for packet loss.
const _: () = assert!(10 * DATAGRAM_BYTES_MAX as usize <= 65_507);
/// The most bytes that are read from a stream at one time.
const CHUNK_BYTES: usize = 256 << 10;
const CONNECTION_CLOSED_CODE: quinn::VarInt = quinn::VarInt::from_u32(0);
const STREAM_RESET_CODE: quinn::VarInt = quinn::VarInt::from_u32(1);

/// QUIC on one UDP port, for outgoing and incoming connections.
pub struct QuicTransport {
    endpoint: quinn::Endpoint,
    peer_verifier: Arc<PeerVerifier>,
    credentials: Arc<TlsCredentials>,
    transport: Arc<quinn::TransportConfig>,
    unvalidated_connections_max: usize,
    handshake_places: Arc<HandshakePlaces>,
}

impl QuicTransport {
    /// Listens on `addr`. It must be called inside a tokio runtime.
    ///
    /// # Errors
    /// [`QuicError`] when the port is taken or the credentials can't be used.
    pub fn bind(
        addr: SocketAddr,
        peer_verifier: Arc<PeerVerifier>,
        credentials: Arc<TlsCredentials>,
        config: &QuicConfig,
    ) -> Result<Self, QuicError> {
        let refused = |error: String| QuicError::Config(error);
        let transport = Arc::new(transport_config(config)?);
        let tls =
            peer_verifier.server_config(&credentials, config.accepted_peers.clone(), ALPN_PEER)?;
        let crypto = QuicServerConfig::try_from(tls).map_err(|error| refused(error.to_string()))?;
        let mut server = quinn::ServerConfig::with_crypto(Arc::new(crypto));
        server.transport_config(transport.clone());
        let socket = udp_socket::bind(addr, config.udp_buffer_bytes)
            .map_err(|source| QuicError::Bind { addr, source })?;
        let runtime = Arc::new(quinn::TokioRuntime);
        let endpoint =
            quinn::Endpoint::new(endpoint_config(&credentials)?, Some(server), socket, runtime)
                .map_err(|source| QuicError::Bind { addr, source })?;
        Ok(Self {
            endpoint,
            peer_verifier,
            credentials,
            transport,
            unvalidated_connections_max: config.unvalidated_connections_max,
            handshake_places: Arc::new(HandshakePlaces::new(config.handshakes_max)),
        })
    }

    fn client_config(
        &self,
        expected_peer: ExpectedPeer,
    ) -> Result<quinn::ClientConfig, Disconnect> {
        let io = |error: String| Disconnect::Io(error);
        let tls = self.peer_verifier.client_config(&self.credentials, expected_peer, ALPN_PEER);
        let tls = tls.map_err(|error| io(error.to_string()))?;
        let crypto = QuicClientConfig::try_from(tls).map_err(|error| io(error.to_string()))?;
        let mut config = quinn::ClientConfig::new(Arc::new(crypto));
        config.transport_config(self.transport.clone());
        Ok(config)
    }

    /// Waits for the next incoming connection that has a place for its handshake.
    async fn accept_with_place(&self) -> Option<QuicIncoming> {
        loop {
            let incoming = self.endpoint.accept().await?;
            let is_proven = incoming.remote_address_validated();
            let is_crowded = self.endpoint.open_connections() >= self.unvalidated_connections_max;
            let address = incoming.remote_address().ip();
            let answer = if is_crowded && !is_proven {
                HandshakeAnswer::ProveAddress
            } else {
                self.handshake_places.request(address, is_proven)
            };
            match answer {
                HandshakeAnswer::Begin(place) => {
                    let places = Arc::clone(&self.handshake_places);
                    let verifier = Arc::clone(&self.peer_verifier);
                    return Some(QuicIncoming { incoming, place, places, verifier });
                }
                // The address may be forged. A peer that really has it dials again with proof.
                HandshakeAnswer::ProveAddress => drop(incoming.retry()),
                HandshakeAnswer::Refuse => incoming.refuse(),
            }
        }
    }
}

fn transport_config(config: &QuicConfig) -> Result<quinn::TransportConfig, QuicError> {
    let idle = quinn::IdleTimeout::try_from(config.idle_timeout)
        .map_err(|error| QuicError::Config(error.to_string()))?;
    let mut mtu = quinn::MtuDiscoveryConfig::default();
    mtu.upper_bound(DATAGRAM_BYTES_MAX);
    // A delayed acknowledgment would wake both idle peers once more.
    let mut acks = quinn::AckFrequencyConfig::default();
    acks.ack_eliciting_threshold(0_u32.into());
    let mut transport = quinn::TransportConfig::default();
    transport
        .ack_frequency_config(Some(acks))
        .max_idle_timeout(Some(idle))
        .mtu_discovery_config(Some(mtu))
        .keep_alive_interval(Some(config.idle_timeout / 2))
        .max_concurrent_bidi_streams(config.streams_max.into())
        .max_concurrent_uni_streams(0_u32.into())
        .stream_receive_window(config.stream_window_bytes.into())
        .receive_window(config.connection_window_bytes.into())
        .send_window(config.connection_window_bytes.into())
        .datagram_receive_buffer_size(None);
    Ok(transport)
}

/// Returns the settings of the UDP endpoint.
///
/// The key for stateless resets outlives the process. One that restarts at its old address therefore tells its peers
/// at once that their connections are gone.
fn endpoint_config(credentials: &TlsCredentials) -> Result<quinn::EndpointConfig, QuicError> {
    let mut config = quinn::EndpointConfig::new(Arc::new(credentials.reset_key.clone()));
    let bytes = config.max_udp_payload_size(DATAGRAM_BYTES_MAX).map(drop);
    bytes.map_err(|error| QuicError::Config(error.to_string()))?;
    config.cid_generator(|| Box::new(RandomConnectionIds(SystemRandom::new())));
    Ok(config)
}

/// Generates random connection ids.
///
/// quinn's default generator recognises only ids of the same run, and quinn then stays silent on all others. Random
/// ids let a restarted process answer them with a stateless reset.
struct RandomConnectionIds(SystemRandom);

impl quinn::ConnectionIdGenerator for RandomConnectionIds {
    fn generate_cid(&mut self) -> quinn::ConnectionId {
        let mut id = [0; 8];
        if self.0.fill(&mut id).is_err() {
            tracing::error!("the system has no randomness");
        }
        quinn::ConnectionId::new(&id)
    }

    fn cid_len(&self) -> usize {
        8
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}

impl Transport for QuicTransport {
    fn dial(
        &self,
        addr: SocketAddr,
        expected_peer: ExpectedPeer,
    ) -> BoxFuture<'static, Result<Arc<dyn PeerConnection>, Disconnect>> {
        self.handshake_places.add_known_address(addr.ip());
        let connecting = self.client_config(expected_peer).and_then(|config| {
            let connecting = self.endpoint.connect_with(config, addr, SERVER_NAME);
            connecting.map_err(|error| Disconnect::Io(error.to_string()))
        });
        let verifier = Arc::clone(&self.peer_verifier);
        Box::pin(async move { identify_connection(connecting?.await, &verifier) })
    }

    fn accept(&self) -> BoxFuture<'_, Option<Box<dyn Incoming>>> {
        Box::pin(async move {
            let incoming = self.accept_with_place().await?;
            Some(Box::new(incoming) as Box<dyn Incoming>)
        })
    }

    fn add_revocations(&self, revocations: &[Revocation]) {
        self.peer_verifier.add_revocations(revocations);
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.endpoint.local_addr()
    }

    fn close(&self, grace: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.endpoint.close(CONNECTION_CLOSED_CODE, b"stopping");
            // Peers that don't answer in time notice the end by their idle timeout.
            let _notified = tokio::time::timeout(grace, self.endpoint.wait_idle()).await;
        })
    }
}

struct QuicIncoming {
    incoming: quinn::Incoming,
    /// Held until the handshake ends.
    place: OwnedSemaphorePermit,
    places: Arc<HandshakePlaces>,
    verifier: Arc<PeerVerifier>,
}

impl Incoming for QuicIncoming {
    fn complete_handshake(
        self: Box<Self>,
    ) -> BoxFuture<'static, Result<Arc<dyn PeerConnection>, Disconnect>> {
        Box::pin(async move {
            let Self { incoming, place: _place, places, verifier } = *self;
            let address = incoming.remote_address().ip();
            let connecting =
                incoming.accept().map_err(|error| connection_error_to_disconnect(&error))?;
            let connection = identify_connection(connecting.await, &verifier)?;
            places.add_known_address(address);
            Ok(connection)
        })
    }

    fn refuse(self: Box<Self>) {
        self.incoming.refuse();
    }
}

struct QuicConnection {
    connection: quinn::Connection,
    peer: ProcessIdentity,
    guard: Arc<ConnectionGuard>,
}

/// Reads the peer's identity from its certificate, which the handshake has verified.
fn identify_connection(
    connected: Result<quinn::Connection, quinn::ConnectionError>,
    verifier: &PeerVerifier,
) -> Result<Arc<dyn PeerConnection>, Disconnect> {
    let connection = connected.map_err(|error| connection_error_to_disconnect(&error))?;
    let chain = connection.peer_identity();
    let chain = chain.and_then(|any| any.downcast::<Vec<CertificateDer<'static>>>().ok());
    let chain = chain.map(|chain| *chain).unwrap_or_default();
    let certificate =
        chain.first().ok_or_else(|| Disconnect::Refused("no certificate".to_owned()))?;
    let peer = ProcessIdentity::from_certificate(certificate)
        .map_err(|error| Disconnect::Refused(error.to_string()))?;
    let handle = connection.clone();
    let guard =
        verifier.guard_connection(chain, move || handle.close(CONNECTION_CLOSED_CODE, b"refused"));
    Ok(Arc::new(QuicConnection { connection, peer, guard }))
}

impl QuicConnection {
    fn wrap_stream(
        &self,
        opened: Result<(quinn::SendStream, quinn::RecvStream), quinn::ConnectionError>,
    ) -> Result<BidiStream, Disconnect> {
        let (sink, source) = opened.map_err(|error| connection_error_to_disconnect(&error))?;
        // A stream keeps its connection open, so it must keep it revocable too.
        let guard = || Arc::clone(&self.guard);
        Ok(BidiStream {
            sink: Box::new(QuicSink {
                stream: sink,
                state: SinkState::BetweenFrames,
                _guard: guard(),
            }),
            source: Box::new(QuicSource {
                stream: source,
                buffer: BytesMut::new(),
                _guard: guard(),
            }),
        })
    }
}

impl PeerConnection for QuicConnection {
    fn peer_identity(&self) -> &ProcessIdentity {
        &self.peer
    }

    fn open_stream(&self) -> BoxFuture<'_, Result<BidiStream, Disconnect>> {
        Box::pin(async move { self.wrap_stream(self.connection.open_bi().await) })
    }

    fn accept_stream(&self) -> BoxFuture<'_, Result<BidiStream, Disconnect>> {
        Box::pin(async move { self.wrap_stream(self.connection.accept_bi().await) })
    }

    fn round_trip(&self) -> Duration {
        self.connection.rtt()
    }

    fn disconnect_reason(&self) -> Option<Disconnect> {
        self.connection.close_reason().map(|error| connection_error_to_disconnect(&error))
    }

    fn wait_closed(&self) -> BoxFuture<'_, Disconnect> {
        Box::pin(async move { connection_error_to_disconnect(&self.connection.closed().await) })
    }

    fn close(&self) {
        self.connection.close(CONNECTION_CLOSED_CODE, b"");
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SinkState {
    BetweenFrames,
    /// Inside a frame. If a new send finds this state, the last one was dropped half way.
    InsideFrame,
    Finished,
}

struct QuicSink {
    stream: quinn::SendStream,
    state: SinkState,
    _guard: Arc<ConnectionGuard>,
}

impl FrameSink for QuicSink {
    fn send(&mut self, frame: Frame) -> BoxFuture<'_, Result<(), Disconnect>> {
        Box::pin(async move {
            if self.state != SinkState::BetweenFrames {
                return Err(Disconnect::StreamCut);
            }
            let header = encode_frame_header(&frame)?;
            self.state = SinkState::InsideFrame;
            let written = self.stream.write_all_chunks(&mut [header, frame.body]).await;
            written.map_err(|error| write_error_to_disconnect(&error))?;
            self.state = SinkState::BetweenFrames;
            Ok(())
        })
    }

    fn finish(&mut self) {
        if self.state == SinkState::BetweenFrames {
            // It fails only if the peer has stopped reading, and that does not matter at the end.
            let _ = self.stream.finish();
            self.state = SinkState::Finished;
        }
    }

    fn wait_delivered(&mut self) -> BoxFuture<'_, ()> {
        let stopped = self.stream.stopped();
        Box::pin(async move {
            // The peer has acknowledged everything, has stopped reading, or is gone. No more waiting is needed.
            let _ = stopped.await;
        })
    }
}

impl Drop for QuicSink {
    fn drop(&mut self) {
        if self.state != SinkState::Finished {
            // Without the reset, quinn would end the stream as if it were complete.
            let _ = self.stream.reset(STREAM_RESET_CODE);
        }
    }
}

fn encode_frame_header(frame: &Frame) -> Result<Bytes, Disconnect> {
    let len = frame.body.len();
    let max = u32::MAX as usize;
    let announced = u32::try_from(len).map_err(|_| Disconnect::TooLarge { len, max })?;
    let mut header = BytesMut::with_capacity(HEADER_BYTES);
    header.put_u32(announced);
    header.put_u8(match frame.kind {
        FrameKind::Header => 1,
        FrameKind::Data => 2,
        FrameKind::Failure => 3,
    });
    Ok(header.freeze())
}

fn decode_frame_kind(byte: u8) -> Result<FrameKind, Disconnect> {
    match byte {
        1 => Ok(FrameKind::Header),
        2 => Ok(FrameKind::Data),
        3 => Ok(FrameKind::Failure),
        _ => Err(Disconnect::Protocol("unknown frame kind")),
    }
}

struct QuicSource {
    stream: quinn::RecvStream,
    /// Bytes that were read but not yet returned. They survive a `recv` that is dropped.
    buffer: BytesMut,
    _guard: Arc<ConnectionGuard>,
}

impl QuicSource {
    /// Returns the frame at the start of the buffer, if all of its bytes are there.
    fn take_frame(&mut self, max: usize) -> Result<Option<Frame>, Disconnect> {
        let Some(([a, b, c, d, e], rest)) = self.buffer.split_first_chunk::<HEADER_BYTES>() else {
            return Ok(None);
        };
        let len = u32::from_be_bytes([*a, *b, *c, *d]) as usize;
        if len > max {
            return Err(Disconnect::TooLarge { len, max });
        }
        let kind = decode_frame_kind(*e)?;
        if rest.len() < len {
            // One reservation avoids growth by doubling. It is limited, because a peer may announce any length.
            self.buffer.reserve(len.saturating_sub(rest.len()).min(FRAME_PREALLOC_BYTES_MAX));
            return Ok(None);
        }
        let mut whole = self.buffer.split_to(HEADER_BYTES + len);
        Ok(Some(Frame { kind, body: whole.split_off(HEADER_BYTES).freeze() }))
    }
}

impl FrameSource for QuicSource {
    fn recv(&mut self, max: usize) -> BoxFuture<'_, Result<Option<Frame>, Disconnect>> {
        Box::pin(async move {
            loop {
                if let Some(frame) = self.take_frame(max)? {
                    return Ok(Some(frame));
                }
                match self.stream.read_chunk(CHUNK_BYTES, true).await {
                    Ok(Some(chunk)) => self.buffer.extend_from_slice(&chunk.bytes),
                    Ok(None) if self.buffer.is_empty() => return Ok(None),
                    Ok(None) => return Err(Disconnect::StreamCut),
                    Err(error) => return Err(read_error_to_disconnect(&error)),
                }
            }
        })
    }
}

fn connection_error_to_disconnect(error: &quinn::ConnectionError) -> Disconnect {
    use quinn::ConnectionError as E;
    match error {
        E::TimedOut => Disconnect::TimedOut,
        E::LocallyClosed => Disconnect::ClosedLocally,
        E::ApplicationClosed(_) | E::Reset => Disconnect::ClosedByPeer,
        E::TransportError(error) if is_tls_alert(error.code) => {
            Disconnect::Refused(error.to_string())
        }
        E::ConnectionClosed(close) if is_tls_alert(close.error_code) => {
            Disconnect::Refused(close.to_string())
        }
        // For example, the error of a peer that is full or closing.
        other => Disconnect::Io(other.to_string()),
    }
}

/// Returns whether the code is a TLS alert of the handshake: 0x100 to 0x1ff (RFC 9001, section 4.8).
fn is_tls_alert(code: quinn::TransportErrorCode) -> bool {
    (0x100..0x200).contains(&u64::from(code))
}

fn write_error_to_disconnect(error: &quinn::WriteError) -> Disconnect {
    match error {
        quinn::WriteError::Stopped(_) => Disconnect::StreamStopped,
        quinn::WriteError::ConnectionLost(error) => connection_error_to_disconnect(error),
        quinn::WriteError::ClosedStream | quinn::WriteError::ZeroRttRejected => {
            Disconnect::StreamCut
        }
    }
}

fn read_error_to_disconnect(error: &quinn::ReadError) -> Disconnect {
    match error {
        quinn::ReadError::Reset(_) => Disconnect::StreamCut,
        quinn::ReadError::ConnectionLost(error) => connection_error_to_disconnect(error),
        other => Disconnect::Io(other.to_string()),
    }
}

#[cfg(test)]
mod tests;
