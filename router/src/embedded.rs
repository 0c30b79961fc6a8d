//! A router without ports, for simulations, which pass their requests directly.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use axum::body::Body;
use bailiwick_auth::TokenVerifier;
use bailiwick_base::TaskSupervisor;
use bailiwick_core::ids::DomainId;
use http::{Request, Response};
use tokio::sync::Semaphore;
use tower::ServiceExt as _;

use crate::admission::AdaptiveLimiter;
use crate::client_address::ClientAddresses;
use crate::config::RoutingConfig;
use crate::peer_limit::PeerLimit;
use crate::state::{Clock, RouterState};
use crate::topology::{ClusterViewCell, NodeConnector};
use crate::{http_api, lease, metrics};

/// The most bytes of answers that wait for their clients.
const UNREAD_BYTES_MAX: usize = 256 << 20;
/// One peer may have this many bodies on their way at once, or an eighth of all if that is more.
const PEER_BODIES_MIN: usize = 64;

/// The parts of a router, except its ports.
pub struct RouterParts {
    /// The domain that this router's certificate names.
    pub local_domain: DomainId,
    /// Location, seed nodes and limits.
    pub routing: RoutingConfig,
    /// Verifies bearer tokens.
    pub tokens: Arc<TokenVerifier>,
    /// Opens channels to nodes.
    pub connector: Box<dyn NodeConnector>,
    /// The time of day.
    pub clock: Clock,
}

impl RouterState {
    pub(crate) fn new(parts: RouterParts, tasks: TaskSupervisor) -> Arc<Self> {
        let RouterParts { local_domain, routing, tokens, connector, clock } = parts;
        let requests_max = routing.limits.concurrency_max;
        let clients = ClientAddresses::new(&routing.trusted_proxies);
        let peer_bodies_max = (requests_max / 8).max(PEER_BODIES_MIN);
        Arc::new(Self {
            cluster_view: ClusterViewCell::new(
                connector,
                local_domain.clone(),
                routing.seeds.clone(),
                routing.edge_urls.clone(),
            ),
            request_permits: Semaphore::new(requests_max),
            dominant_permits: Semaphore::new(requests_max.div_ceil(16)),
            list_limiter: AdaptiveLimiter::new(requests_max),
            event_limiter: AdaptiveLimiter::new(requests_max),
            arriving_bodies: PeerLimit::new(requests_max, peer_bodies_max, clients.clone()),
            unread_bytes: PeerLimit::new(UNREAD_BYTES_MAX, UNREAD_BYTES_MAX / 4, clients.clone()),
            clients,
            metrics: metrics::RouterMetrics::new(),
            draining: AtomicBool::new(false),
            config: routing,
            local_domain,
            tokens,
            clock,
            tasks,
        })
    }
}

/// A router that answers requests as its public port would.
pub struct EmbeddedRouter {
    state: Arc<RouterState>,
    routes: axum::Router,
}

impl EmbeddedRouter {
    /// Creates a router, and starts its background work under `tasks`: lease renewal and probes.
    #[must_use]
    pub fn open(parts: RouterParts, tasks: &TaskSupervisor) -> Self {
        let state = RouterState::new(parts, tasks.clone());
        lease::start_background_tasks(&state, tasks);
        Self { routes: http_api::build_routes(&state), state }
    }

    /// Answers one request.
    pub async fn handle_request(&self, request: Request<Body>) -> Response<Body> {
        match self.routes.clone().oneshot(request).await {
            Ok(response) => response,
            Err(never) => match never {},
        }
    }

    /// The reasons why the router is not ready. Empty if it is ready.
    #[must_use]
    pub fn unready_reasons(&self) -> Vec<&'static str> {
        self.state.unready_reasons()
    }
}
