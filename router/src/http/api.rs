//! The HTTP+JSON API, with one route per operation. It admits a request by its headers, before the body is read.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody as _};
use axum::extract::{FromRequestParts as _, Query, RawPathParams, Request, State};
use axum::routing::{MethodFilter, get, on};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::limits;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::routes::{BodyKind, HttpInput, Operation};
use bytes::Bytes;
use http::header::{
    AUTHORIZATION, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, EXPECT, HeaderValue,
};
use http::request::Parts;
use http::{HeaderName, Response, StatusCode};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use tokio::time::timeout;
use tracing::Instrument as _;

use super::openapi;
use super::response::{
    HttpFailure, build_json_response, build_redirect_response, to_json_response,
};
use crate::admission::admitted_request::AdmittedRequest;
use crate::admission::client_address::peer_ip;
use crate::admission::fairness::mark_node_answer;
use crate::admission::location::mark_redirect;
use crate::request_body::{BodyError, decompress_body};
use crate::span::RequestGuard;
use crate::state::{Rejection, RouterState};
use crate::upload::{BatchedUpload, LineSplitter};

const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
const OPENMETRICS_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// A body up to this size arrives together with its headers.
const SMALL_BODY_BYTES_MAX: usize = 4 << 10;
/// The most bytes that the router discards from the body of a rejected request.
const DRAINED_BYTES_MAX: usize = 16 << 20;

type HttpResult = Result<Response<Body>, HttpFailure>;

/// Builds the routes of the public port.
pub(crate) fn build_routes(state: &Arc<RouterState>) -> Router {
    let mut router = Router::new();
    for operation in Operation::ALL {
        let Ok(method) = MethodFilter::try_from(operation.method()) else {
            continue;
        };
        let state = Arc::clone(state);
        router = router.route(
            operation.path(),
            on(method, move |request: Request| handle_request(state, operation, request)),
        );
    }

    let document = Bytes::from(openapi::build_document().to_string());
    router
        .route(
            "/openapi.json",
            get(move || async move { build_typed_response("application/json", document) }),
        )
        .method_not_allowed_fallback(|| async { HttpFailure::method_not_allowed().into_response() })
        .fallback(|| async { build_not_found_response("there is no such path; see /openapi.json") })
}

fn build_typed_response(content_type: &'static str, body: impl Into<Body>) -> Response<Body> {
    let mut response = Response::new(body.into());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

fn build_not_found_response(message: &'static str) -> Response<Body> {
    HttpFailure::from(Failure::new(ErrorKind::NotFound, message)).into_response()
}

async fn handle_request(
    state: Arc<RouterState>,
    operation: Operation,
    request: Request,
) -> Response<Body> {
    let (mut parts, body) = request.into_parts();
    let span = RequestGuard::begin(&state, operation);

    let admitted = match state.admit_request(operation, &parts).await {
        Ok(admitted) => admitted,
        Err(Rejection::Redirect { edge, statement }) => {
            drain_body(&state, &parts, body);
            span.finish_redirected();
            let path = match statement {
                Some(statement) => mark_redirect(&parts.uri, &statement),
                None => parts.uri.path_and_query().map_or("/", |path| path.as_str()).to_owned(),
            };
            return build_redirect_response(&edge, &path);
        }
        Err(Rejection::Failed(refusal)) => {
            drain_body(&state, &parts, body);
            span.finish_failed(refusal.failure.kind);
            let failure = HttpFailure::from_coded(refusal, operation);
            return build_failure_response(&state, operation, &parts, failure);
        }
    };

    let result = dispatch_operation(&state, &admitted, &mut parts, body)
        .instrument(span.trace.clone())
        .await;
    let failure_kind = result.as_ref().err().map(HttpFailure::kind);
    let mut response = match result {
        Ok(response) => {
            span.finish_answered(&admitted);
            response
        }
        Err(failure) => {
            span.finish_failed(failure.kind());
            build_failure_response(&state, operation, &parts, failure)
        }
    };

    mark_node_answer(&mut response, failure_kind);
    if let Ok(id) = HeaderValue::from_str(&admitted.request_id) {
        response.headers_mut().insert(REQUEST_ID, id);
    }
    response
}

fn build_failure_response(
    state: &RouterState,
    operation: Operation,
    parts: &Parts,
    failure: HttpFailure,
) -> Response<Body> {
    // Browsers and most HTTP libraries drop the token when they follow a redirect to another origin. The response then
    // names this edge, so that the client can send its request here directly.
    if failure.kind() == ErrorKind::Unauthenticated && !parts.headers.contains_key(AUTHORIZATION) {
        let home_edge = if operation.may_redirect() { state.own_edge() } else { None };
        return failure.without_token(home_edge).into_response();
    }
    failure.into_response()
}

async fn dispatch_operation(
    state: &Arc<RouterState>,
    admitted: &AdmittedRequest,
    parts: &mut Parts,
    body: Body,
) -> HttpResult {
    let operation = admitted.operation;
    let mut parameters = read_query(parts, operation)?;

    let body = decompress_body(&parts.headers, body)?;
    let bytes = match operation.body_kind() {
        BodyKind::Message => read_body(state, parts, body).await?,
        BodyKind::Lines => return upload_lines(state, admitted, parts, body).await,
        BodyKind::Nothing => Bytes::new(),
    };

    let path_parameters = RawPathParams::from_request_parts(parts, &())
        .await
        .map_err(|_| Failure::invalid("the path is not UTF-8"))?;
    for (name, value) in &path_parameters {
        parameters.push((name.to_owned(), value.to_owned()));
    }

    state.answer_http(admitted, &HttpInput { body: bytes, parameters }).await
}

/// Parses the query string. Fails if a parameter is unknown to the operation, or is repeated.
fn read_query(parts: &Parts, operation: Operation) -> Result<Vec<(String, String)>, Failure> {
    let Query(parameters) = Query::<Vec<(String, String)>>::try_from_uri(&parts.uri)
        .map_err(|_| Failure::new(ErrorKind::Invalid, "the query can't be read"))?;

    let mut allowed = operation.query_parameters().to_vec();
    for (name, _) in &parameters {
        // jQuery adds `_` as a cache buster, and a redirect has its mark there.
        if name == "_" {
            continue;
        }
        let Some(index) = allowed.iter().position(|allowed_name| allowed_name == name) else {
            return Err(unexpected_parameter(name));
        };
        allowed.swap_remove(index);
    }
    Ok(parameters)
}

fn unexpected_parameter(name: &str) -> Failure {
    let truncated: String = name.chars().take(40).collect();
    let message =
        format!("the query parameter `{}` is unknown or repeated", truncated.escape_debug());
    Failure { field: Some(truncated), ..Failure::new(ErrorKind::Invalid, message) }
}

/// Returns the value of the `Content-Length` header, or zero if it is missing or invalid.
fn content_length(parts: &Parts) -> usize {
    parts
        .headers
        .get(CONTENT_LENGTH)
        .and_then(|value| value.to_str().ok()?.parse().ok())
        .unwrap_or(0)
}

/// Returns whether the body is small enough to arrive together with its headers.
pub(crate) fn has_small_body(parts: &Parts) -> bool {
    parts.headers.contains_key(CONTENT_LENGTH) && content_length(parts) <= SMALL_BODY_BYTES_MAX
}

async fn read_body(state: &RouterState, parts: &Parts, mut body: Body) -> Result<Bytes, BodyError> {
    if body.is_end_stream() {
        return Ok(Bytes::new());
    }

    let max = limits::BODY_BYTES_MAX;
    let result = if content_length(parts) > max {
        Err(BodyError::TooLarge { max })
    } else {
        state.read_body(&mut body, max, peer_ip(&parts.extensions)).await
    };

    // A compressed body is not drained, because a few bytes of it can expand to a huge size.
    let is_compressed = parts.headers.contains_key(CONTENT_ENCODING);
    if !is_compressed && matches!(result, Err(BodyError::TooLarge { .. } | BodyError::NoRoom)) {
        drain_body(state, parts, body);
    }
    result
}

/// Reads and discards the body of a rejected request in the background. Closing the connection while the client is
/// still sending would reset it, and the client would never see the response.
///
/// A small body has arrived already, and a client that sent `Expect` waits for permission, so neither needs this.
fn drain_body(state: &RouterState, parts: &Parts, body: Body) {
    if has_small_body(parts) || body.is_end_stream() || parts.headers.contains_key(EXPECT) {
        return;
    }

    let body_timeout = state.config.limits.body_timeout;
    state.tasks.spawn_cancellable("discard", async move {
        let mut body = Limited::new(body, DRAINED_BYTES_MAX);
        let drain = async { while let Some(Ok(_)) = body.frame().await {} };
        let _ = timeout(body_timeout, drain).await;
    });
}

/// Streams an upload with one JSON value on each line to the nodes, in batches.
async fn upload_lines(
    state: &RouterState,
    admitted: &AdmittedRequest,
    parts: &Parts,
    body: Body,
) -> HttpResult {
    let max = limits::ITEMS_BODY_BYTES_MAX;
    let reservation = if content_length(parts) > max {
        Err(BodyError::TooLarge { max })
    } else {
        state.reserve_body(peer_ip(&parts.extensions))
    };
    let _permit = match reservation {
        Ok(permit) => permit,
        Err(error) => {
            drain_body(state, parts, body);
            return Err(error.into());
        }
    };

    let mut body = Limited::new(body, max);
    let mut lines = LineSplitter::default();
    let mut line_number = 0;
    let mut upload = BatchedUpload::new(state, admitted)?;
    while let Some(frame) = next_frame(&mut body, state.config.limits.body_timeout).await? {
        lines.push(&frame);
        while let Some(line) = lines.next() {
            line_number += 1;
            upload.add_line(line_number, line).await?;
        }
    }
    if let Some(line) = lines.into_last_line() {
        upload.add_line(line_number + 1, line).await?;
    }

    to_json_response(&*upload.finish().await?)
}

/// Returns the next data frame of the body, or `None` at its end. Trailers are skipped.
async fn next_frame(body: &mut Limited<Body>, wait: Duration) -> Result<Option<Bytes>, BodyError> {
    while let Some(result) = timeout(wait, body.frame()).await.map_err(|_| BodyError::TooSlow)? {
        let frame = match result {
            Ok(frame) => frame,
            Err(error) if error.is::<LengthLimitError>() => {
                return Err(BodyError::TooLarge { max: limits::ITEMS_BODY_BYTES_MAX });
            }
            Err(_) => return Err(BodyError::Truncated),
        };
        if let Ok(bytes) = frame.into_data() {
            return Ok(Some(bytes));
        }
    }
    Ok(None)
}

/// Builds the routes of the admin port.
pub(crate) fn build_admin_routes(state: &Arc<RouterState>) -> Router {
    Router::new()
        .route("/livez", get(|| async { "alive\n" }))
        .route("/readyz", get(serve_readiness))
        .route("/metrics", get(serve_metrics))
        .fallback(|| async { build_not_found_response("there is no such path") })
        .with_state(Arc::clone(state))
}

async fn serve_readiness(State(state): State<Arc<RouterState>>) -> Response<Body> {
    let pending = state.unready_reasons();
    let is_ready = pending.is_empty();
    let warnings = state.list_warnings();

    let status = if is_ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let body = serde_json::json!({ "ready": is_ready, "pending": pending, "warnings": warnings });
    build_json_response(status, &body)
}

async fn serve_metrics(State(state): State<Arc<RouterState>>) -> Response<Body> {
    build_typed_response(OPENMETRICS_TYPE, state.metrics_text())
}
