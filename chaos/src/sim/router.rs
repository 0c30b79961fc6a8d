//! A router without ports. The simulation passes its requests directly.

use axum::body::Body;
use bailiwick_base::TaskSupervisor;
use bailiwick_router::{HealthCheck, Router, RouterParts};
use http::Request;
use http_body_util::BodyExt as _;
use tower::ServiceExt as _;

use super::client::SimResponse;

/// A router that answers requests as its public port would.
pub struct EmbeddedRouter {
    routes: axum::Router,
    health: HealthCheck,
}

impl EmbeddedRouter {
    /// Creates a router, and starts its background work under `tasks`: lease renewal and probes.
    pub fn open(parts: RouterParts, tasks: &TaskSupervisor) -> Self {
        let (routes, health) = Router::start_without_ports(parts, tasks);
        Self { routes, health }
    }

    /// Answers one request.
    pub async fn send(&self, request: Request<String>) -> SimResponse {
        let Ok(response) = self.routes.clone().oneshot(request.map(Body::from)).await;
        let (head, body) = response.into_parts();
        let body = body.collect().await.map(|whole| whole.to_bytes()).unwrap_or_default();
        SimResponse { status: head.status, body }
    }

    /// Returns the things that keep the router from giving full answers.
    pub fn list_warnings(&self) -> Vec<String> {
        (self.health)()
    }
}
