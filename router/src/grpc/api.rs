//! The gRPC and gRPC-Web API. It has the same operations as HTTP, and admits a call before its message is read.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request as HttpRequest;
use axum::middleware::{Next, from_fn};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::limits;
use bailiwick_proto::failure::{CodedFailure, Failure};
use bailiwick_proto::routes::{BodyKind, Operation};
use bailiwick_proto::v1;
use http::Response as HttpResponse;
use tonic::Status;
use tonic::service::Routes;
use tonic_health::pb::health_server::HealthServer;
use tracing::Instrument as _;

use super::handlers::GrpcCall;
use super::health::ReadinessService;
use crate::admission::client_address::peer_ip;
use crate::admission::fairness::mark_node_answer;
use crate::request_body::BodyError;
use crate::span::RequestGuard;
use crate::state::{Rejection, RouterState};

/// The metadata key of a status that names the router of the user's home domain.
pub(crate) const HOME_EDGE: &str = "bailiwick-home-edge";
/// The most bytes of a message. An echo is a little larger than its payload.
pub(super) const MESSAGE_BYTES_MAX: usize = limits::BODY_BYTES_MAX + 1024;
/// The bytes before each message: a flag for compression, and the length.
const FRAME_HEADER_BYTES: usize = 5;

/// Builds the routes of the gRPC services, which also accept gRPC-Web.
pub(crate) fn build_routes(
    state: &Arc<RouterState>,
) -> Result<axum::Router, tonic_reflection::server::Error> {
    let reflection = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(v1::DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .build_v1()?;
    let health = HealthServer::new(ReadinessService(Arc::clone(state)));
    let standard_services = Routes::new(health).add_service(reflection);
    let state = Arc::clone(state);
    let operations =
        from_fn(move |request, next| serve_operation(Arc::clone(&state), request, next));
    let inner = standard_services.into_axum_router().layer(operations);
    let web = tower::Layer::layer(&tonic_web::GrpcWebLayer::new(), inner);
    Ok(axum::Router::new().fallback_service(web))
}

/// Serves a call of the table of routes, or rejects it before its message is read. Any other call goes to `next`.
async fn serve_operation(
    state: Arc<RouterState>,
    request: HttpRequest,
    next: Next,
) -> HttpResponse<Body> {
    let Some(operation) = Operation::from_grpc_path(request.uri().path()) else {
        return next.run(request).await;
    };
    let span = RequestGuard::begin(&state, operation);
    let (parts, mut body) = request.into_parts();
    let peer = peer_ip(&parts.extensions);
    let admitted = match state.admit_request(operation, &parts).await {
        Ok(admitted) => Arc::new(admitted),
        Err(Rejection::Redirect { edge: home, .. }) => {
            span.finish_redirected();
            return redirect_status(&home).into_http();
        }
        Err(Rejection::Failed(CodedFailure { failure, .. })) => {
            span.finish_failed(failure.kind);
            return Status::from(failure).into_http();
        }
    };
    let read = match operation.body_kind() {
        // A stream has a timeout for each pause instead, and keeps its place until it ends.
        BodyKind::Lines => state.reserve_body(peer).map(|permit| (body, Some(permit))),
        BodyKind::Message | BodyKind::Nothing => {
            let max = MESSAGE_BYTES_MAX + FRAME_HEADER_BYTES;
            state.read_body(&mut body, max, peer).await.map(|message| (message.into(), None))
        }
    };
    let (body, permit) = match read {
        Ok(read) => read,
        Err(error) => {
            let failure = Failure::from(error);
            span.finish_failed(failure.kind);
            return match error {
                BodyError::TooLarge { .. } => Status::out_of_range(failure.message),
                _ => failure.into(),
            }
            .into_http();
        }
    };
    let call = GrpcCall { state: Arc::clone(&state), admitted: Arc::clone(&admitted) };
    let mut response =
        call.answer(HttpRequest::from_parts(parts, body)).instrument(span.trace.clone()).await;
    drop(permit);
    let status = Status::from_header_map(response.headers());
    let failed = status.filter(|status| status.code() != tonic::Code::Ok);
    let failure_kind = failed.map(|status| Failure::from(status).kind);
    match failure_kind {
        Some(kind) => span.finish_failed(kind),
        None => span.finish_answered(&admitted),
    }
    mark_node_answer(&mut response, failure_kind);
    response
}

fn redirect_status(home: &str) -> Status {
    let message = "this person's data lives elsewhere: ask the edge named in bailiwick-home-edge";
    let mut status = Status::from(Failure::new(ErrorKind::Stale, message));
    if let Ok(value) = home.parse() {
        status.metadata_mut().insert(HOME_EDGE, value);
    }
    status
}
