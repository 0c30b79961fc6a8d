//! The router: takes gRPC, gRPC-Web and HTTP+JSON on one port, and forwards each request to a node that may answer.
//!
//! The headers of a request name the user ([`bailiwick_auth`]), the location and the timeout. The router also
//! holds the packs, on a lease. From both it decides the *upper bound*: the most that the packs could grant, whatever
//! the user consented to. The upper bound determines which domains may answer ([`bailiwick_core::routing`]). The node
//! makes the final decision. A request that belongs to another domain's router is redirected before its body is read.
//! The router stores no user data.
//!
//! | module | job |
//! |---|---|
//! | `serve`, `request_body` | ports, connections, and the reading of bodies |
//! | `http`, `grpc` | the two forms of the API; `http` also has the OpenAPI document and the shoppers' pages |
//! | `admission` | a request's headers, its token or key, its location, and the limits that shed load |
//! | `state` | admits a request, and decides its upper bound. It has the delays of `Retry-After` |
//! | `handlers`, `upload` | the routes that do more than forward |
//! | `upstream` | the choice of a node, retries, and the lease on the packs |
//! | `topology` | the known nodes and edges, and their health |
//! | `console` | the login and the pages of staff, on the admin port |
//! | `config`, `bootstrap` | the settings, and the files and ports that they name |
//! | `metrics`, `span` | the metrics, and a request's log line |

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bailiwick_base::TaskSupervisor;
use bailiwick_base::clock::system_clock;
use bailiwick_core::ids::DomainId;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tower_http::cors::{AllowHeaders, Any, CorsLayer};

mod admission;
mod bootstrap;
mod certificates;
pub mod config;
mod console;
mod grpc;
mod handlers;
mod http;
mod metrics;
mod request_body;
mod serve;
mod span;
mod state;
mod topology;
mod upload;
mod upstream;

pub use bailiwick_proto::routes::Operation;
pub use bootstrap::{RouterResources, StartError};
pub use certificates::RouterCertificates;
pub use config::console::{ConsoleConfig, RawConsole};
pub use config::network;
pub use config::{ConfigErrors, NodeAddress, RawConfig, RouterConfig, RouterLimits, RoutingConfig};
pub use console::invitations::{INVITATION_LIFETIME, InvitationRequest, InvitationState};
pub use console::upload::{FileImporter, UploadHost, UploadOption, UploadProgress, UploadRequest};
pub use http::{openapi, pages};
pub use state::RouterParts;
pub use topology::{NodeConnector, NodesFile};

use admission::client_address::ClientAddresses;
use admission::peer_limit::PeerLimit;
use http::early_refusal::EarlyRefusal;
use serve::{ListenerConfig, ListeningPort, PortRoutes};
use state::RouterState;

/// The most open connections of the admin port.
const ADMIN_CONNECTIONS_MAX: usize = 64;
/// The time for which a browser remembers that it may send requests. Chromium remembers no longer than this.
const CORS_MAX_AGE: Duration = Duration::from_secs(7200);

/// Returns the things that keep a router from giving full answers.
pub type HealthCheck = Box<dyn Fn() -> Vec<String> + Send + Sync>;

/// A running router.
pub struct Router {
    state: Arc<RouterState>,
    public: ListeningPort,
    admin: ListeningPort,
    tasks: TaskSupervisor,
}

impl Router {
    /// Starts a router on bound sockets. It answers at once. Until a node grants it a lease, every jurisdiction
    /// counts as STRICT.
    ///
    /// # Errors
    /// [`StartError`] if a socket can't be used.
    pub fn start(parts: RouterResources, tasks: &TaskSupervisor) -> Result<Self, StartError> {
        Self::start_with_shop(parts, None, tasks)
    }

    /// Starts a router that also serves the shop of `bailiwick dev`.
    pub fn start_with_shop(
        parts: RouterResources,
        shop: Option<axum::Router>,
        tasks: &TaskSupervisor,
    ) -> Result<Self, StartError> {
        let RouterResources {
            local_domain,
            routing,
            tokens,
            connector,
            tls,
            certificates,
            public,
            admin,
            console,
            importer,
        } = parts;
        let limits = routing.limits;
        let clock = Arc::new(system_clock);
        let tasks = tasks.child("router");
        let state = RouterState::new(
            RouterParts { local_domain, routing, tokens, connector, clock },
            tasks.clone(),
        );
        let grpc = grpc::api::build_routes(&state)
            .map_err(|error| StartError::Reflection(error.to_string()))?;
        let api = http::api::build_routes(&state).layer(build_cors_layer());
        // Without `with_state`, axum would build each handler and its layers anew for every request.
        let public_routes = PortRoutes {
            http: pages::build_routes(shop, api.clone()).merge(api).with_state(()),
            grpc: Some(grpc.layer(build_cors_layer()).with_state(())),
            early_refusal: Some(EarlyRefusal::new(Arc::clone(&state))),
        };
        let own_url =
            public.local_addr().ok().map(|bound| console::address_to_url(bound, tls.is_some()));
        let public_config = ListenerConfig {
            name: "public",
            tls,
            connections: PeerLimit::new(
                limits.connections_max,
                limits.connections_per_peer_max,
                state.clients.clone(),
            ),
            unread_bytes: Arc::clone(&state.unread_bytes),
            clients: state.clients.clone(),
            fairness: Arc::default(),
            header_timeout: limits.header_timeout,
            idle_timeout: limits.idle_timeout,
            write_timeout: limits.write_timeout,
            open_connections: state.metrics.connections.clone(),
            refused_connections: state.metrics.refused_connections.clone(),
        };
        let admin_config = ListenerConfig {
            name: "admin",
            tls: None,
            connections: PeerLimit::new(
                ADMIN_CONNECTIONS_MAX,
                ADMIN_CONNECTIONS_MAX,
                ClientAddresses::default(),
            ),
            fairness: Arc::default(),
            open_connections: Gauge::default(),
            refused_connections: Counter::default(),
            ..public_config.clone()
        };
        let console = console.map(|config| {
            console::build_routes(config, &state, own_url.unwrap_or_default(), importer)
        });
        let http = http::api::build_admin_routes(&state).merge(console.unwrap_or_default());
        let admin_routes = PortRoutes { http, grpc: None, early_refusal: None };
        let admin = serve::serve_port(admin, admin_routes, admin_config, &tasks)?;
        upstream::lease::start_background_tasks(&state, &tasks);
        if let Some(certificates) = certificates {
            certificates.start_tasks(Arc::clone(&state), &tasks);
        }
        let public = serve::serve_port(public, public_routes, public_config, &tasks)?;
        Ok(Self { state, public, admin, tasks })
    }

    /// Starts a router's background work, and returns its HTTP API for a caller that brings the requests itself.
    pub fn start_without_ports(
        parts: RouterParts,
        tasks: &TaskSupervisor,
    ) -> (axum::Router, HealthCheck) {
        let state = RouterState::new(parts, tasks.clone());
        upstream::lease::start_background_tasks(&state, tasks);
        (http::api::build_routes(&state), Box::new(move || state.list_warnings()))
    }

    /// The address of the public port.
    pub fn public_address(&self) -> std::net::SocketAddr {
        self.public.address
    }

    /// The address of the admin port.
    pub fn admin_address(&self) -> std::net::SocketAddr {
        self.admin.address
    }

    /// The domain that this router belongs to.
    pub fn domain(&self) -> &DomainId {
        &self.state.local_domain
    }

    /// The reasons why the router is not ready. Empty if it is ready.
    pub fn unready_reasons(&self) -> Vec<&'static str> {
        self.state.unready_reasons()
    }

    /// Stops in this order: reports not ready, waits for the stop delay, refuses new connections, answers open requests, ends background
    /// work. Returns the names of tasks that still ran after `grace`.
    pub async fn stop(self, grace: Duration) -> Vec<String> {
        tracing::info!("draining");
        self.state.draining.store(true, Ordering::Relaxed);
        tokio::time::sleep(self.state.config.limits.stop_delay).await;
        let until = Instant::now() + grace;
        // Connections that are still open after this time are cut.
        self.public.close(grace * 3 / 4).await;
        tracing::info!("public port closed");
        self.admin.close(until.saturating_duration_since(Instant::now()) / 2).await;
        let left = until.saturating_duration_since(Instant::now());
        self.tasks.shutdown(left).await
    }
}

/// Allows requests from any web page. This is safe, since requests carry a bearer token and never a cookie.
fn build_cors_layer() -> CorsLayer {
    CorsLayer::new()
        .allow_origin(Any)
        .allow_methods(Any)
        // `*` would not cover `Authorization`.
        .allow_headers(AllowHeaders::mirror_request())
        .expose_headers(Any)
        .max_age(CORS_MAX_AGE)
}

#[cfg(test)]
mod tests;
