//! The response of a router, and the message or failure in it.

use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;
use bytes::Bytes;
use http::{HeaderMap, StatusCode, header};
use serde::de::DeserializeOwned;

use crate::error::ClientError;

/// A response whose body is not parsed yet.
#[derive(Debug, Clone)]
pub struct RawResponse {
    /// The HTTP status.
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

/// Parses the message in a response, or the error in it.
pub fn parse_response<A: DeserializeOwned>(raw: &RawResponse) -> Result<A, ClientError> {
    if raw.status.is_success() {
        return serde_json::from_slice(&raw.body).map_err(|error| ClientError::InvalidJson {
            what: "the answer",
            problem: error.to_string(),
        });
    }
    let to = raw.headers.get(header::LOCATION).and_then(|to| to.to_str().ok());
    match to {
        Some(to) if raw.status.is_redirection() => Err(ClientError::Redirect { to: to.to_owned() }),
        _ => Err(ClientError::Failed { status: raw.status, failure: parse_failure(raw) }),
    }
}

#[derive(serde::Deserialize)]
struct ErrorBody {
    error: ErrorDetail,
}

#[derive(serde::Deserialize)]
struct ErrorDetail {
    kind: String,
    message: String,
    field: Option<String>,
    retry_after_ms: Option<u64>,
}

/// Returns the failure in a response. If the body can't be read, the status alone decides its kind.
fn parse_failure(raw: &RawResponse) -> Failure {
    let Ok(ErrorBody { error }) = serde_json::from_slice(&raw.body) else {
        let text = String::from_utf8_lossy(&raw.body).chars().take(200).collect::<String>();
        return Failure::new(status_to_error_kind(raw.status), text);
    };
    let named = ErrorKind::ALL.into_iter().find(|kind| kind.as_str() == error.kind);
    Failure {
        kind: named.unwrap_or_else(|| status_to_error_kind(raw.status)),
        message: error.message,
        field: error.field,
        retry_after: error.retry_after_ms.map(Duration::from_millis),
    }
}

fn status_to_error_kind(status: StatusCode) -> ErrorKind {
    match status.as_u16() {
        401 => ErrorKind::Unauthenticated,
        403 => ErrorKind::Refused,
        404 => ErrorKind::NotFound,
        409 => ErrorKind::Stale,
        429 => ErrorKind::Overloaded,
        503 => ErrorKind::Unavailable,
        504 => ErrorKind::Uncertain,
        400..=499 => ErrorKind::Invalid,
        _ => ErrorKind::Broken,
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use bailiwick_proto::v1;
    use http::HeaderValue;

    use super::*;

    #[test]
    fn answers_become_messages_or_failures() {
        let answer = |status: u16, body: &'static str| RawResponse {
            status: StatusCode::from_u16(status).unwrap(),
            headers: HeaderMap::new(),
            body: Bytes::from_static(body.as_bytes()),
        };
        let consent: v1::Consent =
            parse_response(&answer(200, r#"{"consent": "granted"}"#)).unwrap();
        assert_eq!(consent.consent, "granted");
        let kind = |raw: RawResponse| parse_response::<v1::Consent>(&raw).unwrap_err().kind();
        let body = r#"{"error": {"kind": "stale", "message": "m", "retry_after_ms": 5}}"#;
        assert_eq!(kind(answer(409, body)), ErrorKind::Stale);
        assert_eq!(kind(answer(503, "<html>")), ErrorKind::Unavailable);
        assert_eq!(kind(answer(200, "{}}")), ErrorKind::Broken);
        let mut moved = answer(307, "");
        moved.headers.insert(header::LOCATION, HeaderValue::from_static("http://home/"));
        assert_matches!(parse_response::<v1::Consent>(&moved), Err(ClientError::Redirect { to }) if to == "http://home/");
    }
}
