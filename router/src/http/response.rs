//! HTTP responses: JSON without absent fields, failures in one format, and redirects.

use axum::body::Body;
use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::{CodedFailure, ErrorBody, Failure, FailureCode};
use bailiwick_proto::routes::{AnyAnswer, Operation};
use http::header::{
    CACHE_CONTROL, CONTENT_TYPE, HeaderValue, LOCATION, RETRY_AFTER, WWW_AUTHENTICATE,
};
use http::{Response, StatusCode};
use percent_encoding::{CONTROLS, utf8_percent_encode};
use serde::Serialize;

use crate::request_body::BodyError;

/// The failure of an HTTP request, with its status code.
#[derive(Debug)]
pub(crate) struct HttpFailure {
    status: StatusCode,
    failure: Failure,
    challenge: Option<TokenChallenge>,
    home_edge: Option<String>,
}

/// The body of a failure.
#[derive(Serialize)]
struct FailureBody {
    #[serde(flatten)]
    error: ErrorBody,
    #[serde(skip_serializing_if = "Option::is_none")]
    home_edge: Option<String>,
}

/// The token that a request needs, in the terms of RFC 6750. OAuth libraries renew their token by it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TokenChallenge {
    /// Any token. The request had none.
    Missing,
    /// Another token. This one was refused.
    Invalid,
    /// A token with this scope.
    Scope(TokenScope),
}

impl TokenChallenge {
    /// Returns the value of the header `WWW-Authenticate`.
    fn to_header(self) -> Option<HeaderValue> {
        const REALM: &str = r#"Bearer realm="bailiwick""#;
        let text = match self {
            Self::Missing => REALM.to_owned(),
            Self::Invalid => format!(r#"{REALM}, error="invalid_token""#),
            Self::Scope(scope) => {
                format!(r#"{REALM}, error="insufficient_scope", scope="{scope}""#)
            }
        };
        text.parse().ok()
    }
}

impl From<Failure> for HttpFailure {
    fn from(failure: Failure) -> Self {
        let code = failure.kind.http_status();
        let status = StatusCode::from_u16(code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let challenge =
            (failure.kind == ErrorKind::Unauthenticated).then_some(TokenChallenge::Invalid);
        Self { status, failure, challenge, home_edge: None }
    }
}

impl From<BodyError> for HttpFailure {
    fn from(error: BodyError) -> Self {
        let failure = Self::from(Failure::from(error));
        match error {
            BodyError::TooLarge { .. } => failure.with_status(StatusCode::PAYLOAD_TOO_LARGE),
            BodyError::TooSlow => failure.with_status(StatusCode::REQUEST_TIMEOUT),
            BodyError::UnknownEncoding => failure.with_status(StatusCode::UNSUPPORTED_MEDIA_TYPE),
            BodyError::Truncated | BodyError::NoRoom => failure,
        }
    }
}

impl HttpFailure {
    /// The path exists, but does not support the method.
    pub(crate) fn method_not_allowed() -> Self {
        let message = "this path does not take this method";
        Self::from(Failure::new(ErrorKind::Invalid, message))
            .with_status(StatusCode::METHOD_NOT_ALLOWED)
    }

    fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// Tells the client that it needs a token, and not just another one. `home_edge` is where a redirect may have led.
    pub(crate) fn without_token(mut self, home_edge: Option<String>) -> Self {
        if let Some(edge) = &home_edge {
            self.failure.message +=
                &format!("; if a redirect dropped it, send the request to home_edge, {edge}");
        }
        Self { challenge: Some(TokenChallenge::Missing), home_edge, ..self }
    }

    /// Names the scope that was needed, if `operation` was refused for a missing scope.
    pub(crate) fn from_coded(coded: CodedFailure, operation: Operation) -> Self {
        let scope = match coded.code {
            FailureCode::MissingScope => operation.access_rule().usual_scope(),
            FailureCode::NotGuardian => Some(TokenScope::Guardian),
            _ => return coded.failure.into(),
        };
        Self { challenge: scope.map(TokenChallenge::Scope), ..coded.failure.into() }
    }

    pub(crate) fn kind(&self) -> ErrorKind {
        self.failure.kind
    }

    /// Builds the response.
    pub(crate) fn into_response(self) -> Response<Body> {
        let body = FailureBody { error: self.failure.to_body(), home_edge: self.home_edge };
        let mut response = build_json_response(self.status, &body);
        let headers = response.headers_mut();
        if let Some(challenge) = self.challenge.and_then(TokenChallenge::to_header) {
            headers.insert(WWW_AUTHENTICATE, challenge);
        }
        if let Some(delay) = self.failure.retry_after {
            // Whole seconds, rounded up; the body has the milliseconds.
            let seconds = delay.as_secs() + u64::from(delay.subsec_nanos() > 0);
            headers.insert(RETRY_AFTER, seconds.into());
        }
        response
    }
}

/// Builds a response with a JSON body. It writes every field of `body`, so errors show their absent fields as null.
pub(crate) fn build_json_response(status: StatusCode, body: &impl Serialize) -> Response<Body> {
    match serde_json::to_vec(body) {
        Ok(text) => wrap_json(status, text),
        Err(_) => wrap_json(StatusCode::INTERNAL_SERVER_ERROR, Vec::new()),
    }
}

fn wrap_json(status: StatusCode, text: Vec<u8>) -> Response<Body> {
    let mut response = Response::new(Body::from(text));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    // Answers are personal. Without this, a browser may keep an export on the disk of a shared computer.
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Builds the response for a message, without its absent fields.
pub(crate) fn to_json_response(answer: &dyn AnyAnswer) -> Result<Response<Body>, HttpFailure> {
    Ok(wrap_json(StatusCode::OK, answer.to_json()?))
}

/// Percent-encodes what a `Location` header can't hold. Clients such as curl send a query's non-ASCII letters unescaped.
pub(crate) fn escape_location(url: &str) -> String {
    utf8_percent_encode(url, CONTROLS).to_string()
}

/// Redirects the client to another domain's router, with the same path, method and body.
pub(crate) fn build_redirect_response(edge: &str, path: &str) -> Response<Body> {
    let to = format!("{}{path}", edge.trim_end_matches('/'));
    let mut response = build_json_response(
        StatusCode::TEMPORARY_REDIRECT,
        &serde_json::json!({ "home_edge": edge }),
    );
    match HeaderValue::try_from(escape_location(&to)) {
        Ok(location) => drop(response.headers_mut().insert(LOCATION, location)),
        Err(_) => *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE,
    }
    response
}
