//! Calls to one router, over HTTP or HTTPS. Connections are reused.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_auth::{client_builder_for, direct_client_builder};
use bailiwick_proto::v1;
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use http_body_util::{BodyExt as _, Limited};
use reqwest::{Certificate, Url, redirect};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::ClientError;
use crate::pinned_certificate::pin_certificate;
use crate::response::{RawResponse, parse_response};
use crate::token_source::TokenSource;

/// The largest body of a response, in bytes.
const RESPONSE_BYTES_MAX: usize = 64 << 20;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const DEADLINE: Duration = Duration::from_secs(30);

/// A client for one router, with the headers of its requests. Clones share the connections.
#[derive(Clone)]
pub struct ApiClient {
    http: reqwest::Client,
    address: String,
    ca_pem: Option<Bytes>,
    token: Option<Arc<TokenSource>>,
    headers: HeaderMap,
    deadline: Duration,
    response_bytes_max: usize,
}

impl std::fmt::Debug for ApiClient {
    /// Omits the token and the headers.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ApiClient").field("address", &self.address).finish_non_exhaustive()
    }
}

impl ApiClient {
    /// Creates a client without a token. `address` is `https://host:port` or `http://host:port`.
    ///
    /// # Errors
    /// [`ClientError::InvalidAddress`], or [`ClientError::HttpSetup`].
    pub fn new(address: &str) -> Result<Self, ClientError> {
        Self::with_authorities(address, None)
    }

    /// As [`ApiClient::new`]. The client trusts the CAs in `ca_pem` beside those of the system.
    pub(crate) fn with_authorities(
        address: &str,
        ca_pem: Option<Bytes>,
    ) -> Result<Self, ClientError> {
        let url = parse_address(address)?;
        let http = build_http_client(&url, ca_pem.as_deref()).map_err(ClientError::HttpSetup)?;
        Ok(Self { ca_pem, ..Self::from_http(http, &url) })
    }

    /// As [`ApiClient::new`], for a router on this machine that shows the certificate in `file`.
    pub(crate) fn with_pinned_certificate(address: &str, file: &Path) -> Result<Self, ClientError> {
        let tls = pin_certificate(file).map_err(ClientError::file_error(file))?;
        let http = configure(direct_client_builder()).tls_backend_preconfigured(tls).build();
        Ok(Self::from_http(http.map_err(ClientError::HttpSetup)?, &parse_address(address)?))
    }

    fn from_http(http: reqwest::Client, url: &Url) -> Self {
        Self {
            http,
            address: url.as_str().trim_end_matches('/').to_owned(),
            ca_pem: None,
            token: None,
            headers: HeaderMap::new(),
            deadline: DEADLINE,
            response_bytes_max: RESPONSE_BYTES_MAX,
        }
    }

    /// Returns a client with the same token for another router of the cluster.
    ///
    /// # Errors
    /// As [`ApiClient::new`], and [`ClientError::InsecureEdge`] for a step from HTTPS to HTTP.
    pub fn with_address(&self, address: &str) -> Result<Self, ClientError> {
        let other = Self::with_authorities(address, self.ca_pem.clone())?;
        if self.has_tls() && !other.has_tls() {
            return Err(ClientError::InsecureEdge(other.address));
        }
        Ok(Self { http: other.http, address: other.address, ..self.clone() })
    }

    /// Returns the same client with `token` as its bearer token.
    pub fn with_token(&self, token: &str) -> Result<Self, ClientError> {
        Ok(Self { token: None, ..self.with_header(header::AUTHORIZATION, token_to_header(token)?) })
    }

    pub(crate) fn with_token_source(&self, token: TokenSource) -> Self {
        Self { token: Some(Arc::new(token)), ..self.clone() }
    }

    /// Returns the same client with one more header, for example `sec-gpc`.
    #[must_use]
    pub fn with_header(&self, name: HeaderName, value: HeaderValue) -> Self {
        let mut same = self.clone();
        same.headers.insert(name, value);
        same
    }

    /// Returns the same client with another deadline per request. The default is 30 s.
    #[must_use]
    pub fn with_deadline(&self, deadline: Duration) -> Self {
        Self { deadline, ..self.clone() }
    }

    /// Returns the same client for responses of any size, such as an export.
    #[must_use]
    pub fn without_size_limit(&self) -> Self {
        Self { response_bytes_max: usize::MAX, ..self.clone() }
    }

    /// The router's address.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns true if the router is called over HTTPS.
    pub fn has_tls(&self) -> bool {
        self.address.starts_with("https:")
    }

    /// The CAs that the client trusts beside those of the system.
    pub fn ca_pem(&self) -> Option<&[u8]> {
        self.ca_pem.as_deref()
    }

    /// Trades this client's token for a link that opens `console` once.
    pub async fn fetch_console_link(&self, console: &Self) -> Result<String, ClientError> {
        let token = self.token.as_ref().map(|source| source.read_token()).transpose()?;
        console.post("/console/links", &token).await
    }

    /// Sends `GET path`.
    pub async fn get<A: DeserializeOwned>(&self, path: &str) -> Result<A, ClientError> {
        parse_response(&self.send(Method::GET, path, Bytes::new()).await?)
    }

    /// Sends `POST path` with a message.
    pub async fn post<Q, A>(&self, path: &str, message: &Q) -> Result<A, ClientError>
    where
        Q: Serialize + Sync,
        A: DeserializeOwned,
    {
        parse_response(&self.send(Method::POST, path, to_json(message)?).await?)
    }

    /// Sends `PUT path` with a message.
    pub async fn put<Q, A>(&self, path: &str, message: &Q) -> Result<A, ClientError>
    where
        Q: Serialize + Sync,
        A: DeserializeOwned,
    {
        parse_response(&self.send(Method::PUT, path, to_json(message)?).await?)
    }

    /// Uploads items, one per line. The body must be smaller than
    /// [`ITEMS_BODY_BYTES_MAX`](bailiwick_core::limits::ITEMS_BODY_BYTES_MAX), which allows a few thousand items per
    /// call.
    ///
    /// # Errors
    /// [`ClientError`]. Refused lines are not errors: the response lists them.
    pub async fn put_items(&self, items: &[v1::Item]) -> Result<v1::PutItemsResponse, ClientError> {
        parse_response(&self.send(Method::PUT, "/v1/items", encode_lines(items)?).await?)
    }

    /// Sends `body` unchanged. The response may have any status.
    ///
    /// # Errors
    /// [`ClientError::Unreachable`], [`ClientError::Timeout`], or an error of the token's source.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<RawResponse, ClientError> {
        let mut headers = self.headers.clone();
        headers.entry(header::CONTENT_TYPE).or_insert(HeaderValue::from_static("application/json"));
        if let Some(source) = &self.token {
            headers.insert(header::AUTHORIZATION, token_to_header(&source.read_token()?)?);
        }
        let request = self.http.request(method, format!("{}{path}", self.address));
        tokio::time::timeout(
            self.deadline,
            self.fetch_response(request.headers(headers).body(body)),
        )
        .await
        .unwrap_or(Err(ClientError::Timeout { after: self.deadline }))
    }

    async fn fetch_response(
        &self,
        request: reqwest::RequestBuilder,
    ) -> Result<RawResponse, ClientError> {
        // The URL may name an item or a user.
        let response =
            request.send().await.map_err(|error| self.unreachable_error(&error.without_url()))?;
        let (head, body) = http::Response::from(response).into_parts();
        let body = Limited::new(body, self.response_bytes_max).collect().await;
        let body = body.map_err(|error| self.unreachable_error(error.as_ref()))?.to_bytes();
        Ok(RawResponse { status: head.status, headers: head.headers, body })
    }

    fn unreachable_error(&self, error: &(dyn Error + 'static)) -> ClientError {
        let cause =
            std::iter::successors(Some(error), |&error| error.source()).last().unwrap_or(error);
        ClientError::Unreachable {
            address: self.address.clone(),
            problem: cause.to_string(),
            has_bad_certificate: is_bad_certificate(error),
        }
    }
}

fn is_bad_certificate(error: &(dyn Error + 'static)) -> bool {
    // The `source` of an `io::Error` skips the error that it wraps.
    if let Some(wrapped) = error.downcast_ref().and_then(std::io::Error::get_ref) {
        return is_bad_certificate(wrapped);
    }
    matches!(error.downcast_ref(), Some(rustls::Error::InvalidCertificate(_)))
        || error.source().is_some_and(is_bad_certificate)
}

/// Parses the address of a router. It may have a path, for a router behind a proxy.
fn parse_address(address: &str) -> Result<Url, ClientError> {
    let is_router = |url: &Url| {
        matches!(url.scheme(), "http" | "https")
            && !url.path().trim_end_matches('/').ends_with("/v1")
    };
    let url = Url::parse(address).ok().filter(is_router);
    url.ok_or_else(|| ClientError::InvalidAddress { address: address.chars().take(200).collect() })
}

fn configure(builder: reqwest::ClientBuilder) -> reqwest::ClientBuilder {
    // A redirect would carry the request to a router that the caller did not choose.
    builder.redirect(redirect::Policy::none()).connect_timeout(CONNECT_TIMEOUT).http1_only()
}

fn build_http_client(address: &Url, ca_pem: Option<&[u8]>) -> reqwest::Result<reqwest::Client> {
    let authorities = ca_pem.map(Certificate::from_pem_bundle).transpose()?.unwrap_or_default();
    configure(client_builder_for(address.as_str())).tls_certs_merge(authorities).build()
}

fn token_to_header(token: &str) -> Result<HeaderValue, ClientError> {
    let mut value = HeaderValue::try_from(format!("Bearer {token}"))
        .map_err(|_| ClientError::InvalidHeader { what: "token" })?;
    value.set_sensitive(true);
    Ok(value)
}

/// Encodes messages as JSON, one a line.
pub fn encode_lines(messages: impl IntoIterator<Item: Serialize>) -> Result<Bytes, ClientError> {
    let mut lines = Vec::new();
    for message in messages {
        lines.extend_from_slice(&to_json(&message)?);
        lines.push(b'\n');
    }
    Ok(lines.into())
}

fn to_json<Q: Serialize>(message: &Q) -> Result<Bytes, ClientError> {
    let json = serde_json::to_vec(message).map_err(|error| ClientError::InvalidJson {
        what: "the request",
        problem: error.to_string(),
    })?;
    Ok(json.into())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn only_addresses_of_routers_are_taken() {
        for address in [
            "http://127.0.0.1:8080",
            "http://localhost/",
            "http://[::1]:80",
            "https://a",
            "https://a/shop",
        ] {
            assert!(ApiClient::new(address).is_ok(), "{address}");
        }
        for address in ["", "127.0.0.1", "http://a/v1", "ftp://a"] {
            assert!(ApiClient::new(address).is_err(), "{address}");
        }
    }

    #[test]
    fn a_token_that_came_over_tls_never_goes_without() {
        let secure = ApiClient::new("https://a").unwrap();
        assert!(secure.with_address("https://b").is_ok());
        assert_matches!(secure.with_address("http://b"), Err(ClientError::InsecureEdge(_)));
        assert!(ApiClient::new("http://a").unwrap().with_address("https://b").unwrap().has_tls());
    }

    #[test]
    fn the_token_does_not_show() {
        let client = ApiClient::new("http://localhost").unwrap().with_token("secret").unwrap();
        assert!(!format!("{client:?} {:?}", client.headers).contains("secret"));
        assert!(client.with_token("a\nb").is_err());
    }
}
