//! A router without ports. The simulation passes its requests directly.

use axum::body::Body;
use bailiwick_base::TaskSupervisor;
use bailiwick_router::{ReadinessCheck, Router, RouterParts};
use http::{Request, Response};
use tower::ServiceExt as _;

/// A router that answers requests as its public port would.
pub struct EmbeddedRouter {
    routes: axum::Router,
    readiness: ReadinessCheck,
}

impl EmbeddedRouter {
    /// Creates a router, and starts its background work under `tasks`: lease renewal and probes.
    #[must_use]
    pub fn open(parts: RouterParts, tasks: &TaskSupervisor) -> Self {
        let (routes, readiness) = Router::start_without_ports(parts, tasks);
        Self { routes, readiness }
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
        (self.readiness)()
    }
}
