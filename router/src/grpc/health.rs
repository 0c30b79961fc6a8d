//! The gRPC health service. Its status follows the readiness of the router, as `/readyz` does.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_proto::routes::Operation;
use futures::StreamExt as _;
use futures::stream::{BoxStream, unfold};
use tokio::time::sleep;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{self, Health};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};
use tonic_reflection::pb::v1::server_reflection_server;

use crate::state::RouterState;

/// The time after which a client that watches learns of a change.
const WATCH_INTERVAL: Duration = Duration::from_millis(250);

/// Reports one status for all services, since all need the same nodes and packs.
pub(crate) struct ReadinessService(pub(crate) Arc<RouterState>);

#[tonic::async_trait]
impl Health for ReadinessService {
    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        require_service(&request.get_ref().service)?;
        Ok(Response::new(build_response(get_serving_status(&self.0))))
    }

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        require_service(&request.get_ref().service)?;
        let state = Arc::clone(&self.0);
        let changes = unfold((state, None), |(state, last)| async move {
            let status = wait_for_change(&state, last).await?;
            Some((Ok(build_response(status)), (state, Some(status))))
        });
        Ok(Response::new(changes.boxed()))
    }
}

/// Waits for a status other than `last`. `None` once the router stops, so that the stream does not delay the stop.
async fn wait_for_change(
    state: &RouterState,
    last: Option<ServingStatus>,
) -> Option<ServingStatus> {
    loop {
        let status = get_serving_status(state);
        if last != Some(status) {
            return Some(status);
        }
        if state.is_draining() {
            return None;
        }
        sleep(WATCH_INTERVAL).await;
    }
}

fn get_serving_status(state: &RouterState) -> ServingStatus {
    if state.unready_reasons().is_empty() {
        ServingStatus::Serving
    } else {
        ServingStatus::NotServing
    }
}

fn build_response(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}

/// Checks that the router offers a service. The empty name stands for the router as a whole.
fn require_service(name: &str) -> Result<(), Status> {
    let offered = ["", health_server::SERVICE_NAME, server_reflection_server::SERVICE_NAME];
    let is_offered = offered.contains(&name)
        || Operation::ALL.iter().any(|operation| operation.grpc_service() == name);
    if is_offered { Ok(()) } else { Err(Status::not_found("there is no such service")) }
}
