//! The gRPC services that a node offers to routers.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::DomainId;
use bailiwick_net::grpc::PeerInfo;
use bailiwick_net::metrics::NetMetrics;
use bailiwick_net::trace::continue_trace;
use bailiwick_proto::call_version::CallVersion;
use bailiwick_proto::caller::write_caller;
use bailiwick_proto::edge::node_server::NodeServer;
use bailiwick_proto::edge::routers_server::RoutersServer;
use bailiwick_proto::envelope::PublicCall;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1::audit_server::AuditServer;
use bailiwick_proto::v1::cluster_server::ClusterServer;
use bailiwick_proto::v1::desk_server::DeskServer;
use bailiwick_proto::v1::events_server::EventsServer;
use bailiwick_proto::v1::exports_server::ExportsServer;
use bailiwick_proto::v1::imports_server::ImportsServer;
use bailiwick_proto::v1::items_server::ItemsServer;
use bailiwick_proto::v1::law_server::LawServer;
use bailiwick_proto::v1::learning_server::LearningServer;
use bailiwick_proto::v1::person_server::PersonServer;
use bailiwick_proto::v1::probe_server::ProbeServer;
use bailiwick_proto::v1::recommendations_server::RecommendationsServer;
use bailiwick_proto::v1::reports_server::ReportsServer;
use bailiwick_proto::v1::rows_server::RowsServer;
use bailiwick_proto::v1::server_keys_server::ServerKeysServer;
use bailiwick_proto::v1::shops_server::ShopsServer;
use bailiwick_proto::v1::tokens_server::TokensServer;
use bytes::{BufMut as _, Bytes, BytesMut};
use http::header::CONTENT_LENGTH;
use http_body_util::BodyExt as _;
use tonic::Status;
use tonic::metadata::MetadataMap;
use tonic::service::Routes;
use tracing::Instrument as _;

use crate::operations::OperatorService;
use crate::service::{
    AuditService, CatalogService, ClusterService, ErasureService, EventService, ImportService,
    LawService, MESSAGE_BYTES_MAX, RecommendService, TrainingService, UserService,
};

/// Bytes before each message of a gRPC body: a flag for compression, and the length.
const FRAME_HEADER_BYTES: usize = 5;

const OWN_ROUTER_SERVICES: [&str; 4] = [
    "/bailiwick.v1.Person/",
    "/bailiwick.v1.Desk/",
    "/bailiwick.v1.Shops/",
    "/bailiwick.v1.ServerKeys/",
];
const WARM_UP_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The services of a node.
pub struct NodeServices {
    pub recommendations: Arc<RecommendService>,
    pub events: Arc<EventService>,
    /// Past events.
    pub imports: Arc<ImportService>,
    /// The user's own controls.
    pub users: Arc<UserService>,
    /// Erasures, and their progress in other domains.
    pub erasures: Arc<ErasureService>,
    /// The items of the catalog.
    pub items: Arc<CatalogService>,
    /// The state of the cluster.
    pub cluster: Arc<ClusterService>,
    /// The calls of operators and of joining machines.
    pub operator: Arc<OperatorService>,
    /// The checks of auditors.
    pub audit: Arc<AuditService>,
    /// Changes of the law.
    pub law: Arc<LawService>,
    /// Training runs and models.
    pub training: Arc<TrainingService>,
}

/// Builds a server from a shared service, with room for the longest message.
macro_rules! server {
    ($server:ident, $service:expr) => {
        $server::from_arc(Arc::clone(&$service))
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    };
}

impl NodeServices {
    /// The public services of `bailiwick.v1`, and those for routers alone.
    pub fn build_routes(&self) -> Routes {
        let mut routes = Routes::builder();
        routes
            .add_service(server!(RecommendationsServer, self.recommendations))
            .add_service(server!(EventsServer, self.events))
            .add_service(server!(ReportsServer, self.events))
            .add_service(server!(TokensServer, self.users))
            .add_service(server!(ImportsServer, self.imports))
            .add_service(server!(ExportsServer, self.users))
            .add_service(server!(PersonServer, self.users))
            .add_service(server!(DeskServer, self.users))
            .add_service(server!(AuditServer, self.audit))
            .add_service(server!(ItemsServer, self.items))
            .add_service(server!(RowsServer, self.items))
            .add_service(server!(ShopsServer, self.users))
            .add_service(server!(ClusterServer, self.cluster))
            .add_service(server!(ServerKeysServer, self.operator))
            .add_service(server!(LawServer, self.law))
            .add_service(server!(LearningServer, self.training))
            .add_service(server!(ProbeServer, self.cluster))
            .add_service(server!(RoutersServer, self.operator))
            .add_service(server!(NodeServer, self.cluster));
        let cluster = Arc::clone(&self.cluster);
        let prepare_call = from_fn(move |request: Request, next| {
            let cluster = Arc::clone(&cluster);
            async move {
                if cluster.is_warming_up()
                    && !matches!(
                        method_name(request.uri().path()),
                        "Echo" | "GetTopology" | "Status"
                    )
                {
                    let failure =
                        Failure::new(ErrorKind::Unavailable, "this node has just started");
                    return Status::from(failure.with_retry_after(WARM_UP_RETRY_DELAY)).into_http();
                }
                cluster.context.token_verifier.fetch_missing_key(request.headers()).await;
                let span = continue_trace(request.headers(), method_name(request.uri().path()));
                let request = watch_markers(cluster.mesh.metrics(), request);
                translate_call(request, next).instrument(span).await
            }
        });
        // Around the routes, since it changes the path by which they are found.
        let own = self.cluster.context.domain().clone();
        let check = from_fn(move |request, next| check_router(own.clone(), request, next));
        let routes = routes.routes().into_axum_router().layer(check);
        let translated = tower::Layer::layer(&prepare_call, routes);
        Routes::from(axum::Router::new().fallback_service(translated))
    }
}

/// Shows a call to the watch of a residency audit, if one is under way.
fn watch_markers(net: Arc<NetMetrics>, request: Request) -> Request {
    if !net.received_markers.is_watching() {
        return request;
    }
    for value in request.headers().values() {
        net.received_markers.observe(value.as_bytes());
    }
    request.map(|body| {
        Body::new(body.map_frame(move |frame| {
            if let Some(data) = frame.data_ref() {
                net.received_markers.observe(data);
            }
            frame
        }))
    })
}

/// Refuses the desk, the shop, server keys and a user's own controls to a router of another domain. It sees the tokens of travelers.
async fn check_router(own: DomainId, request: Request, next: Next) -> Response {
    let caller = request.extensions().get::<PeerInfo>();
    if caller.is_some_and(|caller| caller.identity.domain != own)
        && OWN_ROUTER_SERVICES.iter().any(|service| request.uri().path().starts_with(service))
    {
        let message = "only a router of this domain may pass this call on";
        return Status::from(Failure::new(ErrorKind::Refused, message)).into_http();
    }
    next.run(request).await
}

/// Returns the last part of a gRPC path.
fn method_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

/// Leads a call of any known version to its public method. A call of a later version finds no method.
async fn translate_call(mut request: Request, next: Next) -> Response {
    if PublicCall::is_envelope(request.uri().path()) {
        return open_envelope(request, next).await;
    }
    if let Some(Ok(uri)) = CallVersion::strip_known_prefix(request.uri().path()).map(str::parse) {
        *request.uri_mut() = uri;
    }
    next.run(request).await
}

/// Turns a call of a router of release 0.1 into a public call.
async fn open_envelope(mut request: Request, next: Next) -> Response {
    let (mut parts, body) = request.into_parts();
    let body = axum::body::to_bytes(body, MESSAGE_BYTES_MAX + FRAME_HEADER_BYTES).await;
    let envelope = body.ok().filter(|body| body.len() >= FRAME_HEADER_BYTES);
    let envelope = envelope.map(|body| body.slice(FRAME_HEADER_BYTES..)).unwrap_or_default();
    let call = match PublicCall::from_envelope(parts.uri.path(), envelope) {
        Some(Ok(call)) => call,
        _ => return invalid_envelope(),
    };
    let Ok(uri) = call.path.parse() else { return invalid_envelope() };
    parts.uri = uri;
    parts.headers.remove(CONTENT_LENGTH);
    let mut metadata = MetadataMap::from_headers(parts.headers);
    write_caller(&mut metadata, call.caller);
    parts.headers = metadata.into_headers();
    request = Request::from_parts(parts, frame_messages(&call.messages).into());
    next.run(request).await
}

fn invalid_envelope() -> Response {
    let failure = Failure::new(ErrorKind::Invalid, "the envelope of the request can't be read");
    Status::from(failure).into_http()
}

/// Lays out messages as the body of a gRPC request.
fn frame_messages(messages: &[Bytes]) -> Bytes {
    let mut body = BytesMut::new();
    for message in messages {
        body.put_u8(0);
        body.put_u32(u32::try_from(message.len()).unwrap_or(u32::MAX));
        body.put_slice(message);
    }
    body.freeze()
}
