//! An app in a simulation. It sends requests to a router, as over HTTP.

use std::sync::Arc;

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::router::EmbeddedRouter;

/// A response: its status and its body.
#[derive(Debug, Clone)]
pub struct SimResponse {
    pub status: StatusCode,
    pub body: Bytes,
}

impl SimResponse {
    /// Returns the response of a router that can't be reached.
    pub fn unreachable() -> Self {
        Self { status: StatusCode::BAD_GATEWAY, body: Bytes::new() }
    }

    /// Returns the message in the body, if the request succeeded.
    pub fn parse_body<T: DeserializeOwned>(&self) -> Option<T> {
        let succeeded = self.status.is_success();
        succeeded.then(|| serde_json::from_slice(&self.body).ok()).flatten()
    }

    /// Returns the error kind in the body, or an empty text if the body names none.
    pub fn error_kind(&self) -> String {
        let value: Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let kind = value.pointer("/error/kind").and_then(Value::as_str);
        kind.unwrap_or_default().to_owned()
    }

    /// Returns whether the response proves that the request changed nothing.
    pub fn has_no_effect(&self) -> bool {
        !self.status.is_success()
            && !matches!(self.error_kind().as_str(), "uncertain" | "broken" | "")
    }

    /// Returns the status and the error message.
    pub fn summarize(&self) -> String {
        let value: Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let message = value.pointer("/error/message").and_then(Value::as_str);
        format!("{} {}", self.status.as_u16(), message.unwrap_or_default())
    }
}

/// A client with a token, for one router.
#[derive(Clone)]
pub struct SimClient {
    router: Arc<EmbeddedRouter>,
    bearer: String,
    visit_location: Option<String>,
}

impl SimClient {
    /// Creates a client with this token.
    pub fn new(router: &Arc<EmbeddedRouter>, token: &str) -> Self {
        Self { router: Arc::clone(router), bearer: format!("Bearer {token}"), visit_location: None }
    }

    /// Returns the same client, which states the location that another router has signed.
    #[must_use]
    pub fn with_visit_location(&self, visit_location: Option<String>) -> Self {
        Self { visit_location, ..self.clone() }
    }

    /// Sends JSON, or an empty body if `body` is null.
    pub async fn send(&self, method: Method, path: &str, body: &Value) -> SimResponse {
        let text = if body.is_null() { String::new() } else { body.to_string() };
        self.send_text(method, path, "application/json", text).await
    }

    /// Sends text of any content type.
    pub async fn send_text(
        &self,
        method: Method,
        path: &str,
        kind: &str,
        text: String,
    ) -> SimResponse {
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(http::header::AUTHORIZATION, &self.bearer)
            .header(http::header::CONTENT_TYPE, kind)
            .header(http::header::CONTENT_LENGTH, text.len());
        if let Some(location) = &self.visit_location {
            request = request.header("x-visit-location", location);
        }
        self.router.send(request.body(text).unwrap_or_default()).await
    }

    /// Sends a `GET` request.
    pub async fn get(&self, path: &str) -> SimResponse {
        self.send(Method::GET, path, &Value::Null).await
    }
}
