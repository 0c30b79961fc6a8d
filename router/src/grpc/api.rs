//! The gRPC and gRPC-Web API. It has the same operations as HTTP, and admits a call before its message is read.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request as HttpRequest;
use axum::middleware::{Next, from_fn};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::limits;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::routes::{BodyKind, Operation};
use bailiwick_proto::v1;
use bailiwick_proto::v1::audit_server::AuditServer;
use bailiwick_proto::v1::cluster_server::ClusterServer;
use bailiwick_proto::v1::desk_server::DeskServer;
use bailiwick_proto::v1::edges_server::EdgesServer;
use bailiwick_proto::v1::events_server::EventsServer;
use bailiwick_proto::v1::imports_server::ImportsServer;
use bailiwick_proto::v1::items_server::ItemsServer;
use bailiwick_proto::v1::law_server::LawServer;
use bailiwick_proto::v1::learning_server::LearningServer;
use bailiwick_proto::v1::person_server::PersonServer;
use bailiwick_proto::v1::policies_server::PoliciesServer;
use bailiwick_proto::v1::probe_server::ProbeServer;
use bailiwick_proto::v1::recommendations_server::RecommendationsServer;
use bailiwick_proto::v1::reports_server::ReportsServer;
use bailiwick_proto::v1::rows_server::RowsServer;
use bailiwick_proto::v1::tokens_server::TokensServer;
use http::Response as HttpResponse;
use tonic::Status;
use tonic::service::Routes;
use tonic_health::pb::health_server::HealthServer;
use tracing::Instrument as _;

use super::health::ReadinessService;
use super::services::GrpcApi;
use crate::admission::client_address::peer_ip;
use crate::admission::fairness::mark_node_answer;
use crate::request_body::BodyError;
use crate::span::RequestGuard;
use crate::state::{Rejection, RouterState};

/// The metadata key of a status that names the router of the user's home domain.
pub(crate) const HOME_EDGE: &str = "bailiwick-home-edge";
/// The most bytes of a message. An echo is a little larger than its payload.
const MESSAGE_BYTES_MAX: usize = limits::BODY_BYTES_MAX + 1024;
/// The bytes before each message: a flag for compression, and the length.
const FRAME_HEADER_BYTES: usize = 5;

/// Builds the routes of the gRPC services, which also accept gRPC-Web.
pub(crate) fn build_routes(
    state: &Arc<RouterState>,
) -> Result<axum::Router, tonic_reflection::server::Error> {
    let api = GrpcApi(Arc::clone(state));
    let most = limits::BODY_BYTES_MAX;
    let reflection = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(v1::DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .build_v1()?;
    let mut services = Routes::builder();
    services
        .add_service(RecommendationsServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(EventsServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(TokensServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(EdgesServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(ReportsServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(ImportsServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(PersonServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(DeskServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(AuditServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(ItemsServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(RowsServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(PoliciesServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(LawServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(ClusterServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(LearningServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(ProbeServer::new(api).max_decoding_message_size(MESSAGE_BYTES_MAX))
        .add_service(HealthServer::new(ReadinessService(Arc::clone(state))))
        .add_service(reflection);
    let state = Arc::clone(state);
    let gate = from_fn(move |request, next| admit_call(Arc::clone(&state), request, next));
    let inner = services.routes().into_axum_router().layer(gate);
    let web = tower::Layer::layer(&tonic_web::GrpcWebLayer::new(), inner);
    Ok(axum::Router::new().fallback_service(web))
}

/// Admits a call by its head, or rejects it before its message is read.
async fn admit_call(
    state: Arc<RouterState>,
    request: HttpRequest,
    next: Next,
) -> HttpResponse<Body> {
    let Some(operation) = Operation::from_grpc_path(request.uri().path()) else {
        return next.run(request).await;
    };
    let span = RequestGuard::begin(&state, operation);
    let (mut parts, mut body) = request.into_parts();
    let peer = peer_ip(&parts.extensions);
    let admitted = match state.admit_request(operation, &parts).await {
        Ok(admitted) => Arc::new(admitted),
        Err(Rejection::Redirect { edge: home }) => {
            span.finish_redirected();
            return redirect_status(&home).into_http();
        }
        Err(Rejection::Failed(failure)) => {
            span.finish_failed(failure.kind);
            return Status::from(failure).into_http();
        }
    };
    parts.extensions.insert(Arc::clone(&admitted));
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
    let mut response =
        next.run(HttpRequest::from_parts(parts, body)).instrument(span.trace.clone()).await;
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
    let words = "this person's data lives elsewhere: ask the edge named in bailiwick-home-edge";
    let mut status = Status::from(Failure::new(ErrorKind::Stale, words));
    if let Ok(value) = home.parse() {
        status.metadata_mut().insert(HOME_EDGE, value);
    }
    status
}
