//! A router without ports. The simulation passes its requests directly.

use std::sync::OnceLock;

use axum::body::Body;
use bailiwick_base::TaskSupervisor;
use bailiwick_router::{HealthCheck, Router, RouterParts};
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use tower::ServiceExt as _;

use super::checks::NO_INTERNAL_ERROR;
use super::client::SimResponse;
use super::observe::PromiseViolation;

/// A router that answers requests as its public port would.
pub struct EmbeddedRouter {
    routes: axum::Router,
    health: HealthCheck,
    /// Callers repeat a failed request, so they would never tell of a 500.
    first_internal_error: OnceLock<String>,
}

impl EmbeddedRouter {
    /// Creates a router, and starts its background work under `tasks`: lease renewal and probes.
    pub fn open(parts: RouterParts, tasks: &TaskSupervisor) -> Self {
        let (routes, health) = Router::start_without_ports(parts, tasks);
        Self { routes, health, first_internal_error: OnceLock::new() }
    }

    /// Answers one request.
    pub async fn send(&self, request: Request<String>) -> SimResponse {
        let method = request.method().clone();
        let uri = request.uri().clone();
        let Ok(response) = self.routes.clone().oneshot(request.map(Body::from)).await;
        let (head, body) = response.into_parts();
        let body = body.collect().await.map(|whole| whole.to_bytes()).unwrap_or_default();
        let answer = SimResponse { status: head.status, body };
        if answer.status == StatusCode::INTERNAL_SERVER_ERROR {
            self.first_internal_error
                .get_or_init(|| format!("{method} {uri}: {}", answer.summarize()));
        }
        answer
    }

    /// Returns the first answer with the status 500, as a broken promise.
    pub fn find_internal_error(&self) -> Option<PromiseViolation> {
        Some((NO_INTERNAL_ERROR, self.first_internal_error.get()?.clone()))
    }

    /// Returns the things that keep the router from giving full answers.
    pub fn list_warnings(&self) -> Vec<String> {
        (self.health)()
    }
}
