//! The HTTP+JSON API, with one route per operation. It admits a request by its headers, before the body is read.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody as _};
use axum::extract::{FromRequestParts as _, RawPathParams, Request};
use axum::routing::MethodFilter;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::limits;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::routes::{BodyKind, HttpInput, Operation};
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_ENCODING, CONTENT_LENGTH, EXPECT, HeaderValue};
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
use crate::request_body::{BodyError, decompress_body};
use crate::span::RequestGuard;
use crate::state::{Rejection, RouterState};
use crate::upload::{BatchedUpload, LineSplitter};

const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// Builds the routes of the public port.
pub(crate) fn build_routes(state: &Arc<RouterState>) -> Router {
    let mut router = Router::new();
    for operation in Operation::ALL {
        let state = Arc::clone(state);
        let handler =
            move |request: Request| async move { handle_request(state, operation, request).await };
        let Ok(filter) = MethodFilter::try_from(operation.method()) else { continue };
        router = router.route(operation.path(), axum::routing::on(filter, handler));
    }
    let document = Bytes::from(openapi::build_document().to_string());
    let document = move || async move { build_openapi_response(document) };
    router
        .route("/openapi.json", axum::routing::get(document))
        .method_not_allowed_fallback(|| async { HttpFailure::method_not_allowed().into_response() })
        .fallback(|| async {
            let missing =
                Failure::new(ErrorKind::NotFound, "there is no such path; see /openapi.json");
            HttpFailure::from(missing).into_response()
        })
}

fn build_openapi_response(document: Bytes) -> Response<Body> {
    let mut response = Response::new(Body::from(document));
    let kind = HeaderValue::from_static("application/json");
    response.headers_mut().insert(http::header::CONTENT_TYPE, kind);
    response
}

async fn handle_request(
    state: Arc<RouterState>,
    operation: Operation,
    request: Request,
) -> Response<Body> {
    let (mut parts, body) = request.into_parts();
    let span = RequestGuard::begin(&state, operation);
    let has_token = parts.headers.contains_key(AUTHORIZATION);
    let ask_for_token = |failure: HttpFailure| match failure.kind() {
        // Browsers and most libraries drop the token when they follow a redirect to another origin.
        ErrorKind::Unauthenticated if !has_token => {
            let home_edge = if operation.may_redirect() { state.find_own_edge() } else { None };
            failure.without_token(home_edge)
        }
        _ => failure,
    };
    let admitted = match state.admit_request(operation, &parts).await {
        Ok(admitted) => admitted,
        Err(Rejection::Redirect { edge: home }) => {
            drain_body(&state, &parts, body);
            span.finish_redirected();
            let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
            return build_redirect_response(&home, path);
        }
        Err(Rejection::Failed(refusal)) => {
            drain_body(&state, &parts, body);
            span.finish_failed(refusal.failure.kind);
            return ask_for_token(HttpFailure::from_coded(refusal, operation)).into_response();
        }
    };
    let answer = dispatch_operation(&state, &admitted, &mut parts, body)
        .instrument(span.trace.clone())
        .await;
    let failure_kind = answer.as_ref().err().map(HttpFailure::kind);
    let mut response = match answer {
        Ok(response) => {
            span.finish_answered(&admitted);
            response
        }
        Err(failure) => {
            span.finish_failed(failure.kind());
            ask_for_token(failure).into_response()
        }
    };
    mark_node_answer(&mut response, failure_kind);
    if let Ok(id) = HeaderValue::from_str(&admitted.request_id) {
        response.headers_mut().insert(REQUEST_ID, id);
    }
    response
}

type HttpResult = Result<Response<Body>, HttpFailure>;

async fn dispatch_operation(
    state: &Arc<RouterState>,
    admitted: &AdmittedRequest,
    parts: &mut Parts,
    body: Body,
) -> HttpResult {
    let operation = admitted.operation;
    let mut parameters = read_query(parts, operation)?;
    let body = decompress_body(&parts.headers, body)?;
    let body = match operation.body_kind() {
        BodyKind::Message => read_body(state, parts, body).await?,
        BodyKind::Lines => return upload_lines(state, admitted, parts, body).await,
        BodyKind::Nothing => Bytes::new(),
    };
    let in_path = RawPathParams::from_request_parts(parts, &()).await;
    let in_path = in_path.map_err(|_| Failure::invalid("the path is not UTF-8"))?;
    parameters.extend(in_path.iter().map(|(name, value)| (name.to_owned(), value.to_owned())));
    state.answer_http(admitted, &HttpInput { body, parameters }).await
}

/// Returns the parameters of the query. Each must be known, and occur once.
fn read_query(parts: &Parts, operation: Operation) -> Result<Vec<(String, String)>, Failure> {
    let found = axum::extract::Query::<Vec<(String, String)>>::try_from_uri(&parts.uri);
    let found = found.map_err(|_| Failure::new(ErrorKind::Invalid, "the query can't be read"))?.0;
    let mut known = operation.query_parameters().to_vec();
    // jQuery adds `_` against caches.
    for (name, _) in found.iter().filter(|(name, _)| name != "_") {
        let Some(at) = known.iter().position(|one| one == name) else {
            let short: String = name.chars().take(40).collect();
            let message =
                format!("the query parameter `{}` is unknown or repeated", short.escape_debug());
            return Err(Failure {
                field: Some(short),
                ..Failure::new(ErrorKind::Invalid, message)
            });
        };
        known.swap_remove(at);
    }
    Ok(found)
}

/// The length in bytes that the `Content-Length` header states. Zero if there is none.
fn content_length(parts: &Parts) -> usize {
    let length = parts.headers.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok());
    length.and_then(|text| text.parse().ok()).unwrap_or_default()
}

/// Returns true if the body has at most 4 KiB. It then arrives together with its headers.
pub(crate) fn has_small_body(parts: &Parts) -> bool {
    parts.headers.contains_key(CONTENT_LENGTH) && content_length(parts) <= 4 << 10
}

async fn read_body(state: &RouterState, parts: &Parts, mut body: Body) -> Result<Bytes, BodyError> {
    const MAX: usize = limits::BODY_BYTES_MAX;
    if body.is_end_stream() {
        return Ok(Bytes::new());
    }
    let read = if content_length(parts) > MAX {
        Err(BodyError::TooLarge { max: MAX })
    } else {
        state.read_body(&mut body, MAX, peer_ip(&parts.extensions)).await
    };
    // The rest of a small compressed body can be huge.
    let is_compressed = parts.headers.contains_key(CONTENT_ENCODING);
    if !is_compressed && matches!(read, Err(BodyError::TooLarge { .. } | BodyError::NoRoom)) {
        drain_body(state, parts, body);
    }
    read
}

/// Reads and drops the body of a refused request, up to 16 MiB. A connection that closes while the client still sends
/// is reset, and the client would never see the refusal.
///
/// This is not needed for a client that sent `Expect` and waits for permission to send. Nor is it needed for a small
/// body.
fn drain_body(state: &RouterState, parts: &Parts, body: Body) {
    const MAX: usize = 16 << 20;
    if has_small_body(parts) || body.is_end_stream() || parts.headers.contains_key(EXPECT) {
        return;
    }
    let wait = state.config.limits.body_timeout;
    state.tasks.spawn_cancellable("discard", async move {
        let mut body = Limited::new(body, MAX);
        let read = async { while let Some(Ok(_)) = body.frame().await {} };
        let _ = timeout(wait, read).await;
    });
}

async fn upload_lines(
    state: &RouterState,
    admitted: &AdmittedRequest,
    parts: &Parts,
    body: Body,
) -> HttpResult {
    const MAX: usize = limits::ITEMS_BODY_BYTES_MAX;
    let place = if content_length(parts) > MAX {
        Err(BodyError::TooLarge { max: MAX })
    } else {
        state.reserve_body(peer_ip(&parts.extensions))
    };
    let _permit = match place {
        Ok(permit) => permit,
        Err(error) => {
            drain_body(state, parts, body);
            return Err(error.into());
        }
    };
    let mut body = Limited::new(body, MAX);
    let mut lines = LineSplitter::default();
    let mut number = 0;
    let mut upload = BatchedUpload::new(state, admitted)?;
    while let Some(frame) = next_frame(&mut body, state.config.limits.body_timeout).await? {
        lines.push(&frame);
        while let Some(line) = lines.next() {
            number += 1;
            upload.add_line(number, line).await?;
        }
    }
    if let Some(line) = lines.into_last_line() {
        upload.add_line(number + 1, line).await?;
    }
    to_json_response(&*upload.finish().await?)
}

/// Returns the next bytes of the body. `None` at its end.
async fn next_frame(body: &mut Limited<Body>, wait: Duration) -> Result<Option<Bytes>, BodyError> {
    loop {
        match timeout(wait, body.frame()).await {
            Ok(None) => return Ok(None),
            Ok(Some(Ok(frame))) => {
                if let Ok(bytes) = frame.into_data() {
                    return Ok(Some(bytes));
                }
            }
            Ok(Some(Err(error))) if error.is::<LengthLimitError>() => {
                return Err(BodyError::TooLarge { max: limits::ITEMS_BODY_BYTES_MAX });
            }
            Ok(Some(Err(_))) => return Err(BodyError::Truncated),
            Err(_) => return Err(BodyError::TooSlow),
        }
    }
}

/// Builds the routes of the admin port.
pub(crate) fn build_admin_routes(state: &Arc<RouterState>) -> Router {
    let ready = Arc::clone(state);
    let metered = Arc::clone(state);
    Router::new()
        .route("/livez", axum::routing::get(|| async { "alive\n" }))
        .route(
            "/readyz",
            axum::routing::get(move || async move { build_readiness_response(&ready) }),
        )
        .route(
            "/metrics",
            axum::routing::get(move || async move { build_metrics_response(&metered) }),
        )
        .fallback(|| async {
            let missing = Failure::new(ErrorKind::NotFound, "there is no such path");
            HttpFailure::from(missing).into_response()
        })
}

fn build_readiness_response(state: &RouterState) -> Response<Body> {
    let pending = state.unready_reasons();
    let status = if pending.is_empty() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let warnings = state.list_warnings();
    build_json_response(
        status,
        &serde_json::json!({ "ready": pending.is_empty(), "pending": pending, "warnings": warnings }),
    )
}

fn build_metrics_response(state: &RouterState) -> Response<Body> {
    let text = state.metrics_text();
    let mut response = Response::new(Body::from(text));
    let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    response.headers_mut().insert(http::header::CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}
