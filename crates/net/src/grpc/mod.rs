//! gRPC with tonic, over the same certified identities as the links.
//!
//! An accepted connection carries the identity of its peer. A channel names the peer that it expects.

mod gathered_writes;

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsFd as _;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use bailiwick_base::TaskSupervisor;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::address::HostAddress;
use bailiwick_proto::failure::Failure;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::server::Connected;
use tonic::transport::{Channel, Endpoint};

use crate::TlsCredentials;
use crate::certificates::ConnectionGuard;
use crate::certificates::identity::{ExpectedPeer, ProcessIdentity};
use crate::resolve::dial_any;
use crate::tls::{ALPN_GRPC, PeerVerifier, SERVER_NAME, TlsError};
use gathered_writes::GatheredWrites;

/// Limits for accepted connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AcceptLimits {
    /// The number of handshakes at one time. Further peers are turned away.
    pub handshakes_max: usize,
    /// The number of handshakes of one address at one time. So a silent peer leaves room for others.
    pub handshakes_per_peer_max: usize,
    /// The longest time for a handshake.
    pub handshake_timeout: Duration,
}

impl Default for AcceptLimits {
    fn default() -> Self {
        Self {
            handshakes_max: 64,
            handshakes_per_peer_max: 32,
            handshake_timeout: Duration::from_secs(5),
        }
    }
}

/// The peer of a gRPC request. A handler finds it in the extensions of the tonic request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerInfo {
    /// The identity in the peer's verified certificate.
    pub identity: ProcessIdentity,
    /// The peer's certificate, as DER.
    pub certificate: Arc<[u8]>,
    /// The peer's address. It must not be logged.
    pub remote_addr: SocketAddr,
}

/// A connection whose peer has proved its identity. It is cut when the peer's certificate is revoked.
pub struct VerifiedConnection {
    stream: GatheredWrites<TlsStream<TcpStream>>,
    peer: PeerInfo,
    _guard: Arc<ConnectionGuard>,
}

impl VerifiedConnection {
    fn new(stream: TlsStream<TcpStream>, verifier: &PeerVerifier) -> io::Result<Self> {
        let (tcp, session) = stream.get_ref();
        let chain = session.peer_certificates().unwrap_or_default().to_vec();
        let own = chain.first().ok_or_else(|| io::Error::other("the peer sent no certificate"))?;
        let identity = ProcessIdentity::from_certificate(own).map_err(io::Error::other)?;
        let peer =
            PeerInfo { identity, certificate: own.as_ref().into(), remote_addr: tcp.peer_addr()? };
        let socket = std::net::TcpStream::from(tcp.as_fd().try_clone_to_owned()?);
        let guard = verifier
            .guard_connection(chain, move || drop(socket.shutdown(std::net::Shutdown::Both)));
        Ok(Self { stream: GatheredWrites::new(stream), peer, _guard: guard })
    }

    pub fn peer(&self) -> &PeerInfo {
        &self.peer
    }
}

impl Connected for VerifiedConnection {
    type ConnectInfo = PeerInfo;

    fn connect_info(&self) -> PeerInfo {
        self.peer.clone()
    }
}

/// Accepts connections on `listener` and yields those of peers that `tls` expects.
///
/// Each handshake runs in a task of its own, so a slow peer does not delay the next one. Give the stream to tonic's
/// `serve_with_incoming`. It ends when the supervisor stops.
pub fn accept_connections(
    listener: TcpListener,
    tls: rustls::ServerConfig,
    verifier: Arc<PeerVerifier>,
    limits: AcceptLimits,
    tasks: &TaskSupervisor,
) -> ReceiverStream<io::Result<VerifiedConnection>> {
    let (out, accepted) = mpsc::channel(limits.handshakes_max.max(1));
    let acceptor = TlsAcceptor::from(Arc::new(tls));
    let children = tasks.clone();
    tasks.spawn_cancellable("grpc accept", async move {
        let permits = Arc::new(Semaphore::new(limits.handshakes_max));
        let mut peers: HashMap<IpAddr, Weak<Semaphore>> = HashMap::new();
        while !out.is_closed() {
            let Some((tcp, remote)) = accept_tcp(&listener).await else { continue };
            // Dropping the socket turns the peer away before any work is done for it.
            let Ok(permit) = permits.clone().try_acquire_owned() else { continue };
            peers.retain(|_, handshakes| handshakes.strong_count() > 0);
            let handshakes = peers.get(&remote.ip()).and_then(Weak::upgrade);
            let handshakes = handshakes
                .unwrap_or_else(|| Arc::new(Semaphore::new(limits.handshakes_per_peer_max)));
            peers.insert(remote.ip(), Arc::downgrade(&handshakes));
            let Ok(peer_permit) = handshakes.try_acquire_owned() else { continue };
            let acceptor = acceptor.clone();
            let out = out.clone();
            let verifier = verifier.clone();
            children.spawn_cancellable("grpc handshake", async move {
                let handshake = accept_tls(&acceptor, tcp, &verifier);
                let admitted = tokio::time::timeout(limits.handshake_timeout, handshake).await;
                match admitted.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
                    // The permit is kept until the server takes the connection.
                    Ok(connection) => drop(out.send(Ok(connection)).await),
                    Err(error) => tracing::debug!(%error, "a TLS handshake failed"),
                }
                drop((permit, peer_permit));
            });
        }
    });
    ReceiverStream::new(accepted)
}

async fn accept_tcp(listener: &TcpListener) -> Option<(TcpStream, SocketAddr)> {
    match listener.accept().await {
        Ok(accepted) => Some(accepted),
        Err(error) => {
            tracing::warn!(%error, "a connection could not be accepted");
            // The process is probably out of file descriptors. An immediate retry would only use up the CPU.
            tokio::time::sleep(Duration::from_millis(50)).await;
            None
        }
    }
}

async fn accept_tls(
    acceptor: &TlsAcceptor,
    tcp: TcpStream,
    verifier: &PeerVerifier,
) -> io::Result<VerifiedConnection> {
    tcp.set_nodelay(true)?;
    VerifiedConnection::new(acceptor.accept(tcp).await?.into(), verifier)
}

impl AsyncRead for VerifiedConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for VerifiedConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

/// Creates gRPC channels for one process.
#[derive(Clone)]
pub struct ChannelFactory {
    peer_verifier: Arc<PeerVerifier>,
    credentials: Arc<TlsCredentials>,
    connect_timeout: Duration,
}

impl ChannelFactory {
    /// Creates a factory for the process that `credentials` name.
    pub fn new(
        peer_verifier: Arc<PeerVerifier>,
        credentials: Arc<TlsCredentials>,
        connect_timeout: Duration,
    ) -> Self {
        Self { peer_verifier, credentials, connect_timeout }
    }

    /// Creates a channel to `addr`, where `expected_peer` should listen.
    ///
    /// The channel connects when it is first used, and again after it has lost its connection. If another peer
    /// listens there, the channel sends it no request.
    ///
    /// # Errors
    /// [`TlsError`] when the credentials can't be used.
    pub fn create_channel(
        &self,
        addr: impl Into<HostAddress>,
        expected_peer: ExpectedPeer,
    ) -> Result<Channel, TlsError> {
        let config =
            self.peer_verifier.client_config(&self.credentials, expected_peer, ALPN_GRPC)?;
        let connector = TlsConnector::from(Arc::new(config));
        let addr = addr.into();
        let verifier = self.peer_verifier.clone();
        let timeout = self.connect_timeout;
        // The timeout is in here, and not in the endpoint. So a late connection fails with a `ConnectError`, which
        // proves that no request was sent.
        let connect = tower::service_fn(move |_: http::Uri| {
            let connector = connector.clone();
            let addr = addr.clone();
            let verifier = verifier.clone();
            async move {
                let dialed = dial_any(&addr, |ip| connect_tls(connector.clone(), ip));
                let stream = tokio::time::timeout(timeout, dialed).await??;
                VerifiedConnection::new(stream, &verifier).map(TokioIo::new)
            }
        });
        // The scheme is `http` because the connector below does TLS, not tonic.
        let origin = http::Uri::from_static("http://bailiwick.internal");
        let endpoint = Endpoint::from(origin)
            .http2_keep_alive_interval(Duration::from_secs(2))
            .keep_alive_timeout(Duration::from_secs(3))
            .keep_alive_while_idle(true);
        Ok(endpoint.connect_with_connector_lazy(connect))
    }
}

/// Returns the failure that a service has sent. For a failure of the transport, it returns the first cause.
pub fn status_to_failure(status: tonic::Status) -> Failure {
    if status.metadata().contains_key("bailiwick-kind") {
        return status.into();
    }
    let causes =
        std::iter::successors(Some(&status as &dyn std::error::Error), |error| error.source());
    let cause =
        causes.skip(1).last().map_or_else(|| status.message().to_owned(), ToString::to_string);
    Failure::new(ErrorKind::Unavailable, cause)
}

async fn connect_tls(
    connector: TlsConnector,
    addr: SocketAddr,
) -> io::Result<TlsStream<TcpStream>> {
    let tcp = TcpStream::connect(addr).await?;
    tcp.set_nodelay(true)?;
    let name = ServerName::try_from(SERVER_NAME).map_err(io::Error::other)?;
    Ok(connector.connect(name, tcp).await?.into())
}

#[cfg(test)]
mod tests {
    use std::error::Error;
    use std::iter::successors;

    use tokio::net::TcpSocket;
    use tokio_stream::StreamExt as _;
    use tonic::body::Body;
    use tower::ServiceExt as _;

    use super::*;
    use crate::certificates::pki::{self, CertificateLifetimes};
    use crate::certificates::trust::TrustBundle;

    fn open_factory(dir: &std::path::Path, connect_timeout: Duration) -> ChannelFactory {
        let lifetimes = CertificateLifetimes::default();
        let own = dir.join("own");
        pki::init_domain(dir, &"demo".parse().unwrap(), &"eu".parse().unwrap(), lifetimes).unwrap();
        let identity = "spiffe://demo/domain/eu/region/eu-west/router/edge".parse().unwrap();
        pki::issue_certificate(dir, &identity, &[], &own, lifetimes).unwrap();
        let trust = TrustBundle::load(&dir.join(pki::TRUST_DIR)).unwrap();
        let credentials = Arc::new(TlsCredentials::load(&own).unwrap());
        ChannelFactory::new(PeerVerifier::new(&trust).unwrap(), credentials, connect_timeout)
    }

    #[tokio::test]
    async fn a_connection_that_comes_too_late_proves_that_nothing_was_sent() {
        let dir = tempfile::tempdir().unwrap();
        let factory = open_factory(dir.path(), Duration::from_millis(50));
        // The system accepts the connection, but no process answers the handshake.
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = silent.local_addr().unwrap();
        let channel = factory.create_channel(addr, ExpectedPeer::AnyMember).unwrap();
        let request = http::Request::post("http://x/a.B/C").body(Body::empty()).unwrap();
        let error = channel.oneshot(request).await.unwrap_err();
        let mut causes = successors(Some(&error as &dyn Error), |&error| error.source());
        assert!(causes.any(|error| error.is::<tonic::ConnectError>()), "{error:?}");
    }

    #[tokio::test]
    async fn a_silent_address_does_not_take_all_places_for_handshakes() {
        let dir = tempfile::tempdir().unwrap();
        let tasks = TaskSupervisor::new();
        let ChannelFactory { peer_verifier, credentials, .. } =
            open_factory(dir.path(), Duration::from_secs(5));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let any = ExpectedPeer::AnyMember;
        let tls = peer_verifier.server_config(&credentials, any.clone(), ALPN_GRPC).unwrap();
        let limits = AcceptLimits::default();
        let mut accepted = accept_connections(listener, tls, peer_verifier.clone(), limits, &tasks);
        let mut silent = Vec::new();
        for _ in 0..limits.handshakes_max {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
            silent.push(socket.connect(addr).await.unwrap());
        }
        let config = peer_verifier.client_config(&credentials, any, ALPN_GRPC).unwrap();
        let connected = connect_tls(TlsConnector::from(Arc::new(config)), addr).await;
        assert!(connected.is_ok(), "{:?}", connected.err());
        assert_eq!(accepted.next().await.unwrap().unwrap().peer().remote_addr.ip(), addr.ip());
    }
}
