//! The operators' port: health without a token, numbers without a personal value.

use std::sync::Arc;

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::get;
use axum::{Json, Router, extract};
use bailiwick_base::TaskSupervisor;
use prometheus_client::registry::Registry;
use serde::Serialize;
use tokio::net::TcpListener;

use super::NodeCore;
use super::error::StartError;
use crate::config::NodeConfig;
use crate::machine::Severity;
use crate::metrics::{NodeMetrics, StartFailureMetrics};
use crate::service::ClusterService;

/// The answer of `/readyz`.
#[derive(Debug, Clone, Serialize)]
struct ReadinessReport {
    ready: bool,
    /// The reasons why the node is not ready.
    pending: Vec<String>,
    /// The things to put right that don't stop the node yet.
    warnings: Vec<String>,
}

/// The operators' services.
pub(super) struct AdminServer {
    cluster: Arc<ClusterService>,
    registry: Arc<Registry>,
}

impl AdminServer {
    pub(super) fn new(core: &NodeCore) -> Self {
        let cluster = Arc::clone(&core.services.cluster);
        let metrics = NodeMetrics::new(Arc::clone(&core.components), Arc::clone(&cluster));
        let mut registry = metrics.into_registry();
        registry.register(
            "log_sync_seconds",
            "The time of a sync of the log",
            core.running.host.log.sync_seconds(),
        );
        Self { cluster, registry: Arc::new(registry) }
    }

    pub(super) fn serve(
        self,
        listener: TcpListener,
        services: &TaskSupervisor,
    ) -> Result<(), StartError> {
        let stop = services.cancellation_token();
        let app = Router::new()
            .route("/livez", get(|| async { "ok" }))
            .route("/readyz", get(get_readiness))
            .with_state(self.cluster)
            .merge(Router::new().route("/metrics", get(get_metrics)).with_state(self.registry));
        services.spawn("admin", async move {
            let served = axum::serve(listener, app).with_graceful_shutdown(stop.cancelled_owned());
            if let Err(error) = served.await {
                tracing::error!(%error, "the admin port ended");
            }
        });
        Ok(())
    }
}

/// Answers `/readyz` with the reason why the node did not start, and `/metrics`. Runs until it is cancelled.
pub(super) async fn serve_failure(config: &NodeConfig, reason: String) -> Result<(), StartError> {
    let mut registry = Registry::with_prefix("bailiwick");
    registry
        .register_collector(Box::new(StartFailureMetrics { data_dir: config.data_dir.clone() }));
    let report = ReadinessReport { ready: false, pending: vec![reason], warnings: vec![] };
    let app = Router::new()
        .route("/livez", get(|| async { "ok" }))
        .route("/readyz", get(|| async { (StatusCode::SERVICE_UNAVAILABLE, Json(report)) }))
        .route("/metrics", get(get_metrics))
        .with_state(Arc::new(registry));
    Ok(axum::serve(super::bind_listener(config.listen_admin).await?, app).await?)
}

async fn get_readiness(
    extract::State(cluster): extract::State<Arc<ClusterService>>,
) -> impl IntoResponse {
    let pending = cluster.unready_reasons();
    let status = if pending.is_empty() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let warnings = cluster.describe_problems(Severity::Warning);
    (status, Json(ReadinessReport { ready: pending.is_empty(), pending, warnings }))
}

async fn get_metrics(extract::State(registry): extract::State<Arc<Registry>>) -> impl IntoResponse {
    let mut text = String::new();
    match prometheus_client::encoding::text::encode(&mut text, &registry) {
        Ok(()) => {
            let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
            (StatusCode::OK, [(CONTENT_TYPE, kind)], text).into_response()
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}
