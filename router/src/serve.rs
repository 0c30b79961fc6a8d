//! Listening ports and their connections. One port serves gRPC, gRPC-Web and HTTP+JSON over HTTP/1.1 and HTTP/2.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::response::{IntoResponse as _, Redirect};
use bailiwick_base::TaskSupervisor;
use bailiwick_base::supervisor::TaskHandle;
use http::header::CONTENT_TYPE;
use http::{Request, Response, Uri};
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{Sleep, sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use crate::admission::client_address::{ClientAddresses, PeerAddress};
use crate::admission::fairness::{ClientFairness, ClientStanding};
use crate::admission::peer_limit::PeerLimit;
use crate::admission::unread_answers::UnreadAnswers;
use crate::http::early_refusal::EarlyRefusal;
use crate::http::response::escape_location;

const HEADERS_BYTES_MAX: u32 = 32 << 10;
const STREAMS_MAX: u32 = 256;
const KEEP_ALIVE: Duration = Duration::from_secs(20);
/// The pause after a failed accept. Most likely there are no file descriptors left, and retrying at once would spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// The HTTP and gRPC routes of one port.
pub(crate) struct PortRoutes {
    pub(crate) http: Router,
    /// `None` on the admin port.
    pub(crate) grpc: Option<Router>,
    /// `None` on the admin port.
    pub(crate) early_refusal: Option<EarlyRefusal>,
}

impl PortRoutes {
    async fn route_request(
        &self,
        request: Request<Incoming>,
        peer: SocketAddr,
        standing: ClientStanding,
    ) -> Response<Body> {
        let (parts, body) = request.into_parts();
        if let Some(early) = &self.early_refusal
            && let Some(refusal) = early.refuse_excess(&parts, standing).await
        {
            // Answers of nodes that are ready go out first.
            yield_now().await;
            return refusal;
        }
        let mut request = Request::from_parts(parts, body);
        request.extensions_mut().insert(standing);
        request.extensions_mut().insert(PeerAddress(peer));
        if let Some(uri) = trim_slashes(request.uri()) {
            // These pages name their files relative to their own address, since a proxy may add a path.
            if request.uri().path().ends_with('/') && matches!(uri.path(), "/me" | "/docs") {
                return Redirect::temporary(&escape_location(&format!("..{uri}"))).into_response();
            }
            *request.uri_mut() = uri;
        }
        let wants_grpc = request
            .headers()
            .get(CONTENT_TYPE)
            .is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"));
        let router = match &self.grpc {
            Some(grpc) if wants_grpc => grpc.clone(),
            _ => self.http.clone(),
        };
        router.oneshot(request.map(Body::new)).await.unwrap_or_else(|never| never)
    }
}

/// Returns the address without spare slashes around its path, if it has any. A base address with a slash makes them.
fn trim_slashes(uri: &Uri) -> Option<Uri> {
    let path =
        Some(uri.path().trim_matches('/')).filter(|path| path.len() + 1 < uri.path().len())?;
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    format!("/{path}{query}").parse().ok()
}

/// The settings of a listening port.
#[derive(Clone)]
pub(crate) struct ListenerConfig {
    pub(crate) name: &'static str,
    pub(crate) tls: Option<Arc<rustls::ServerConfig>>,
    pub(crate) connections: Arc<PeerLimit>,
    /// The limit for the bytes of answers that clients have not taken yet.
    pub(crate) unread_bytes: Arc<PeerLimit>,
    pub(crate) clients: ClientAddresses,
    pub(crate) fairness: Arc<ClientFairness>,
    /// The time for the headers of a connection's first request.
    pub(crate) header_timeout: Duration,
    /// The time between two requests of an HTTP/1.1 connection, including the headers of the second.
    pub(crate) idle_timeout: Duration,
    pub(crate) write_timeout: Duration,
    pub(crate) open_connections: Gauge,
    pub(crate) refused_connections: Counter,
}

/// A port that is being served.
pub(crate) struct ListeningPort {
    pub(crate) address: SocketAddr,
    accept_token: CancellationToken,
    serve_task: TaskHandle<()>,
}

impl ListeningPort {
    /// Refuses new connections, and lets open ones finish their requests.
    pub(crate) async fn close(self, grace: Duration) {
        self.accept_token.cancel();
        if timeout(grace, self.serve_task.join()).await.is_err() {
            tracing::warn!("connections were still open at the end of their grace");
        }
    }
}

/// Serves a port until it is closed.
pub(crate) fn serve_port(
    listener: TcpListener,
    routes: PortRoutes,
    settings: ListenerConfig,
    tasks: &TaskSupervisor,
) -> io::Result<ListeningPort> {
    let address = listener.local_addr()?;
    let accept_token = tasks.cancellation_token().child_token();
    let children = tasks.child(settings.name);
    let stop = accept_token.clone();
    let serve_task = tasks.spawn(format!("{} port", settings.name), async move {
        let open = GracefulShutdown::new();
        let accepted = accept_connections(&listener, Arc::new(routes), settings, &open, children);
        stop.run_until_cancelled(accepted).await;
        drop(listener);
        open.shutdown().await;
    });
    Ok(ListeningPort { address, accept_token, serve_task })
}

async fn accept_connections(
    listener: &TcpListener,
    routes: Arc<PortRoutes>,
    settings: ListenerConfig,
    open: &GracefulShutdown,
    tasks: TaskSupervisor,
) {
    loop {
        let (tcp, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "a connection could not be accepted");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        // At the limit, the socket is dropped before the connection costs any work.
        let Some(permit) = settings.connections.try_acquire(Some(peer.ip())) else {
            settings.refused_connections.inc();
            continue;
        };
        let routes = Arc::clone(&routes);
        let settings = settings.clone();
        let watcher = open.watcher();
        tasks.spawn("connection", async move {
            settings.open_connections.inc();
            handle_connection(tcp, peer, routes, &settings, watcher).await;
            settings.open_connections.dec();
            drop(permit);
        });
    }
}

async fn handle_connection(
    tcp: TcpStream,
    peer: SocketAddr,
    routes: Arc<PortRoutes>,
    settings: &ListenerConfig,
    watcher: Watcher,
) {
    // Nagle's algorithm would delay small answers.
    if tcp.set_nodelay(true).is_err() {
        return;
    }
    match &settings.tls {
        None => serve_connection(tcp, peer, routes, settings, watcher).await,
        Some(config) => {
            let handshake = TlsAcceptor::from(Arc::clone(config)).accept(tcp);
            if let Ok(Ok(tls)) = timeout(settings.header_timeout, handshake).await {
                serve_connection(tls, peer, routes, settings, watcher).await;
            }
        }
    }
}

async fn serve_connection(
    io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    peer: SocketAddr,
    routes: Arc<PortRoutes>,
    settings: &ListenerConfig,
    watcher: Watcher,
) {
    let asked = Arc::new(AtomicBool::new(false));
    let io =
        TokioIo::new(FirstRequestTimeout::new(io, Arc::clone(&asked), settings.header_timeout));
    let limit = Arc::clone(&settings.unread_bytes);
    let unread = UnreadAnswers::new(limit, peer.ip(), settings.write_timeout);
    let answers = Arc::clone(&unread);
    let fairness = Arc::clone(&settings.fairness);
    let client = settings.clients.identify(Some(peer.ip()));
    let flooded = Arc::new(Notify::new());
    let disconnect = flooded.clone();
    let service = hyper::service::service_fn(move |request: Request<Incoming>| {
        let standing = fairness.count_request(client);
        asked.store(true, Ordering::Relaxed);
        let routes = Arc::clone(&routes);
        let answers = Arc::clone(&answers);
        let fairness = Arc::clone(&fairness);
        let disconnect = disconnect.clone();
        async move {
            let response = routes.route_request(request, peer, standing).await;
            match fairness.schedule_answer(standing, &response) {
                Some(Duration::ZERO) => {}
                Some(delay) => sleep(delay).await,
                None => disconnect.notify_one(),
            }
            Ok::<_, !>(response.map(|body| answers.track_body(body)))
        }
    });
    let builder = configure_http(settings);
    let connection = builder.serve_connection(io, service).into_owned();
    tokio::select! {
        ended = watcher.watch(connection) => {
            if let Err(error) = ended {
                tracing::debug!(error = %error, "a connection ended");
            }
        }
        () = flooded.notified() => {
            settings.refused_connections.inc();
        }
        () = unread.wait_until_overdue() => {
            tracing::debug!("a client did not take its answers in time");
        }
    }
}

fn configure_http(settings: &ListenerConfig) -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    // Hyper's timer for headers also runs while a connection rests. `FirstRequestTimeout` bounds the first headers.
    let rest = settings.idle_timeout.max(settings.header_timeout);
    builder.http1().timer(TokioTimer::new()).header_read_timeout(rest);
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEP_ALIVE)
        .max_header_list_size(HEADERS_BYTES_MAX)
        .max_concurrent_streams(STREAMS_MAX);
    builder
}

/// A connection that times out unless the headers of its first request arrive in time. Hyper has a timeout for HTTP/1.1
/// headers, but none for detecting the HTTP version. Its timeout is also as long as a connection may rest.
struct FirstRequestTimeout<T> {
    io: T,
    asked: Arc<AtomicBool>,
    timer: Pin<Box<Sleep>>,
}

impl<T> FirstRequestTimeout<T> {
    fn new(io: T, asked: Arc<AtomicBool>, within: Duration) -> Self {
        Self { io, asked, timer: Box::pin(sleep(within)) }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for FirstRequestTimeout<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.io).poll_read(cx, buf);
        let waits = read.is_pending() && !self.asked.load(Ordering::Relaxed);
        if waits && self.timer.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        read
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for FirstRequestTimeout<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
}
