//! The gRPC and gRPC-Web API. It has the same operations as HTTP, and admits a call before its message is read.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request as HttpRequest;
use axum::middleware::{Next, from_fn};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::limits;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::request_check::CheckedRequest;
use bailiwick_proto::routes::{BodyKind, Operation};
use bailiwick_proto::v1;
use bailiwick_proto::v1::cluster_server::{Cluster, ClusterServer};
use bailiwick_proto::v1::events_server::{Events, EventsServer};
use bailiwick_proto::v1::imports_server::{Imports, ImportsServer};
use bailiwick_proto::v1::items_server::{Items, ItemsServer};
use bailiwick_proto::v1::law_server::LawServer;
use bailiwick_proto::v1::learning_server::{Learning, LearningServer};
use bailiwick_proto::v1::person_server::{Person, PersonServer};
use bailiwick_proto::v1::policies_server::{Policies, PoliciesServer};
use bailiwick_proto::v1::probe_server::{Probe, ProbeServer};
use bailiwick_proto::v1::recommendations_server::{Recommendations, RecommendationsServer};
use bailiwick_proto::v1::rows_server::{Rows, RowsServer};
use http::Response as HttpResponse;
use tokio::time::timeout;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};
use tonic_health::pb::health_server::HealthServer;
use tracing::Instrument as _;

use super::health::ReadinessService;
use crate::admission::admitted_request::AdmittedRequest;
use crate::admission::client_address::peer_ip;
use crate::admission::fairness::mark_node_answer;
use crate::request_body::BodyError;
use crate::span::RequestGuard;
use crate::state::{Rejection, RouterState};
use crate::upload::{BatchedUpload, ItemReport, UploadReport};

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
        .add_service(ImportsServer::new(api.clone()).max_decoding_message_size(most))
        .add_service(PersonServer::new(api.clone()).max_decoding_message_size(most))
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
    state.tokens.fetch_missing_key(&parts.headers).await;
    let admitted = match state.admit_request(operation, &parts) {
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

/// The services of `bailiwick.v1`.
#[derive(Clone)]
pub(crate) struct GrpcApi(Arc<RouterState>);

fn get_admitted_request<T>(request: &Request<T>) -> Result<Arc<AdmittedRequest>, Status> {
    let found = request.extensions().get::<Arc<AdmittedRequest>>();
    found.cloned().ok_or_else(|| Status::internal("the request was not let in"))
}

pub(crate) type GrpcResult<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Recommendations for GrpcApi {
    async fn recommend(
        &self,
        request: Request<v1::RecommendRequest>,
    ) -> GrpcResult<v1::RecommendResponse> {
        let admitted = get_admitted_request(&request)?;
        Ok(Response::new(self.0.recommend(&admitted, request.get_ref()).await?))
    }
}

#[tonic::async_trait]
impl Events for GrpcApi {
    async fn record(
        &self,
        request: Request<v1::RecordEventsRequest>,
    ) -> GrpcResult<v1::RecordEventsResponse> {
        self.forward(request).await
    }
}

#[tonic::async_trait]
impl Person for GrpcApi {
    async fn get_consent(
        &self,
        request: Request<v1::GetConsentRequest>,
    ) -> GrpcResult<v1::Consent> {
        self.forward(request).await
    }

    async fn put_consent(
        &self,
        request: Request<v1::PutConsentRequest>,
    ) -> GrpcResult<v1::Consent> {
        let admitted = get_admitted_request(&request)?;
        Ok(Response::new(self.0.put_consent(&admitted, request.get_ref()).await?))
    }

    async fn get_interests(
        &self,
        request: Request<v1::GetInterestsRequest>,
    ) -> GrpcResult<v1::Interests> {
        self.forward(request).await
    }

    async fn put_interests(
        &self,
        request: Request<v1::PutInterestsRequest>,
    ) -> GrpcResult<v1::Interests> {
        self.forward(request).await
    }

    async fn export(&self, request: Request<v1::ExportRequest>) -> GrpcResult<v1::ExportResponse> {
        Ok(Response::new(
            self.0.export(&*get_admitted_request(&request)?, request.get_ref()).await?,
        ))
    }

    async fn export_local(
        &self,
        request: Request<v1::ExportRequest>,
    ) -> GrpcResult<v1::ExportResponse> {
        self.forward(request).await
    }

    async fn move_home(&self, request: Request<v1::MoveRequest>) -> GrpcResult<v1::MoveResponse> {
        self.forward(request).await
    }

    async fn erase(&self, request: Request<v1::EraseRequest>) -> GrpcResult<v1::ErasureReceipt> {
        Ok(Response::new(self.0.erase(&*get_admitted_request(&request)?).await?))
    }

    async fn get_erasure(
        &self,
        request: Request<v1::GetErasureRequest>,
    ) -> GrpcResult<v1::Erasure> {
        self.forward(request).await
    }
}

impl GrpcApi {
    pub(crate) async fn forward<R: CheckedRequest, T: prost::Message + Default>(
        &self,
        request: Request<R>,
    ) -> GrpcResult<T> {
        let admitted = get_admitted_request(&request)?;
        Ok(Response::new(self.0.forward(&admitted, request.get_ref()).await?))
    }

    async fn upload_stream<R: UploadReport>(
        &self,
        request: Request<Streaming<R::Row>>,
    ) -> GrpcResult<R::Answer> {
        let admitted = get_admitted_request(&request)?;
        let mut rows = request.into_inner();
        let mut upload = BatchedUpload::<R>::new(&self.0, &admitted);
        let wait = self.0.config.limits.body_timeout;
        let late = |_| Failure::new(ErrorKind::Invalid, "the next message did not come in time");
        let mut number = 0;
        while let Some(row) = timeout(wait, rows.message()).await.map_err(late)?? {
            number += 1;
            upload.add_row(number, row).await?;
        }
        Ok(Response::new(upload.finish().await?))
    }
}

#[tonic::async_trait]
impl Imports for GrpcApi {
    async fn events(
        &self,
        request: Request<Streaming<v1::ImportedEvent>>,
    ) -> GrpcResult<v1::ImportEventsResponse> {
        self.upload_stream::<v1::ImportEventsResponse>(request).await
    }

    async fn resolve_homes(
        &self,
        request: Request<v1::ResolveHomesRequest>,
    ) -> GrpcResult<v1::ResolveHomesResponse> {
        self.forward(request).await
    }
}

#[tonic::async_trait]
impl Rows for GrpcApi {
    async fn put(&self, request: Request<v1::Row>) -> GrpcResult<v1::ChangeRowResponse> {
        self.forward(request).await
    }

    async fn get(&self, request: Request<v1::GetRowRequest>) -> GrpcResult<v1::Row> {
        self.forward(request).await
    }

    async fn list(
        &self,
        request: Request<v1::ListRowsRequest>,
    ) -> GrpcResult<v1::ListRowsResponse> {
        self.forward(request).await
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteRowRequest>,
    ) -> GrpcResult<v1::ChangeRowResponse> {
        self.forward(request).await
    }
}

#[tonic::async_trait]
impl Items for GrpcApi {
    async fn put(&self, request: Request<Streaming<v1::Item>>) -> GrpcResult<v1::PutItemsResponse> {
        self.upload_stream::<ItemReport<_>>(request).await
    }

    async fn patch_many(
        &self,
        request: Request<Streaming<v1::PatchItemRequest>>,
    ) -> GrpcResult<v1::PutItemsResponse> {
        self.upload_stream::<ItemReport<_>>(request).await
    }

    async fn list(
        &self,
        request: Request<v1::ListItemsRequest>,
    ) -> GrpcResult<v1::ListItemsResponse> {
        self.forward(request).await
    }

    async fn resize_vectors(
        &self,
        request: Request<v1::ResizeVectorsRequest>,
    ) -> GrpcResult<v1::ResizeVectorsResponse> {
        self.forward(request).await
    }

    async fn patch(
        &self,
        request: Request<v1::PatchItemRequest>,
    ) -> GrpcResult<v1::PatchItemResponse> {
        self.forward(request).await
    }

    async fn get(&self, request: Request<v1::GetItemRequest>) -> GrpcResult<v1::Item> {
        self.forward(request).await
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteItemRequest>,
    ) -> GrpcResult<v1::DeleteItemResponse> {
        self.forward(request).await
    }
}

#[tonic::async_trait]
impl Policies for GrpcApi {
    async fn list(
        &self,
        _: Request<v1::ListPoliciesRequest>,
    ) -> GrpcResult<v1::ListPoliciesResponse> {
        Ok(Response::new(self.0.list_policies().await?))
    }

    async fn get(&self, request: Request<v1::GetPolicyRequest>) -> GrpcResult<v1::Policy> {
        Ok(Response::new(self.0.get_policy(request.get_ref()).await?))
    }
}

#[tonic::async_trait]
impl Cluster for GrpcApi {
    async fn status(
        &self,
        request: Request<v1::ClusterStatusRequest>,
    ) -> GrpcResult<v1::ClusterStatus> {
        self.forward(request).await
    }
}

#[tonic::async_trait]
impl Learning for GrpcApi {
    async fn start(
        &self,
        request: Request<v1::StartLearningRequest>,
    ) -> GrpcResult<v1::LearningStatus> {
        self.forward(request).await
    }

    async fn status(
        &self,
        request: Request<v1::LearningStatusRequest>,
    ) -> GrpcResult<v1::LearningStatus> {
        self.forward(request).await
    }

    async fn release(
        &self,
        request: Request<v1::ReleaseModelRequest>,
    ) -> GrpcResult<v1::LearningStatus> {
        self.forward(request).await
    }

    async fn roll_back(
        &self,
        request: Request<v1::RollBackModelRequest>,
    ) -> GrpcResult<v1::LearningStatus> {
        self.forward(request).await
    }
}

#[tonic::async_trait]
impl Probe for GrpcApi {
    async fn echo(&self, request: Request<v1::EchoRequest>) -> GrpcResult<v1::EchoResponse> {
        self.forward(request).await
    }
}
