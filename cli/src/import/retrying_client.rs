//! The calls of an import. Each may be repeated without harm, so this repeats those that fail for a while.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bailiwick_cli_client::{ApiClient, ClientError, RetryBackoff, encode_lines, parse_response};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::v1;
use bytes::Bytes;
use http::{HeaderValue, Method, StatusCode, header};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::args::FileArgs;
use super::call_size::CallSize;
use super::error::ImportError;
use super::upload::UploadBrowser;

const CALL_TIMEOUT: Duration = Duration::from_secs(120);
/// A call is repeated for this long. An election or a restart takes less.
const RETRY_TIME_MAX: Duration = Duration::from_secs(60);
const JSON: &str = "application/json";
const JSON_LINES: &str = "application/x-ndjson";

/// One client for each token.
pub(super) struct ClusterClients {
    pub(super) first: RetryingClient,
    pub(super) others: Vec<RetryingClient>,
    /// The router is that of `serve` on this machine, or of an upload. Its public address may not work yet.
    pub(super) is_local: bool,
}

impl ClusterClients {
    pub(super) fn connect(args: &FileArgs) -> Result<Self, ImportError> {
        if let Some(browser) = &args.browser {
            let first = RetryingClient {
                transport: RouterTransport::Console(browser.clone()),
                has_answered: Arc::default(),
            };
            return Ok(Self { first, others: Vec::new(), is_local: true });
        }
        let cluster = &args.cluster;
        let (first, others) = cluster.connect_each("import", "import items:write")?;
        Ok(Self {
            first: RetryingClient::new(&first),
            others: others.iter().map(RetryingClient::new).collect(),
            is_local: cluster.find_serve_folder().is_some(),
        })
    }
}

#[derive(Clone)]
enum RouterTransport {
    Http(Box<ApiClient>),
    /// The router in which an upload runs.
    Console(UploadBrowser),
}

/// A client of one router, with one token.
#[derive(Clone)]
pub(super) struct RetryingClient {
    transport: RouterTransport,
    /// Without any answer so far, silence means a wrong address. Then waiting does not help.
    has_answered: Arc<AtomicBool>,
}

impl RetryingClient {
    fn new(client: &ApiClient) -> Self {
        let transport = RouterTransport::Http(Box::new(client.with_deadline(CALL_TIMEOUT)));
        Self { transport, has_answered: Arc::default() }
    }

    pub(super) fn is_upload(&self) -> bool {
        matches!(self.transport, RouterTransport::Console(_))
    }

    /// Returns a client with the same token for another router of the cluster.
    pub(super) fn with_address(&self, address: &str) -> Result<Self, ImportError> {
        match &self.transport {
            RouterTransport::Http(client) => Ok(Self::new(&client.with_address(address)?)),
            RouterTransport::Console(_) => {
                Err(ClientError::Redirect { to: address.to_owned() }.into())
            }
        }
    }

    pub(super) async fn post_message<A: DeserializeOwned>(
        &self,
        path: &str,
        message: &impl Serialize,
    ) -> Result<A, ImportError> {
        self.call_router(Method::POST, path, JSON, encode_lines([message])?).await
    }

    pub(super) async fn send_lines<A: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        lines: impl IntoIterator<Item: Serialize>,
    ) -> Result<A, ImportError> {
        self.call_router(method, path, JSON_LINES, encode_lines(lines)?).await
    }

    /// Sends lines that the caller can divide. After a timeout it shrinks `size`, and returns `None`.
    pub(super) async fn offer_lines<A: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        lines: impl ExactSizeIterator<Item: Serialize>,
        size: &CallSize,
    ) -> Result<Option<A>, ImportError> {
        let rows = lines.len();
        let is_final = if size.can_divide(rows) { is_timeout } else { |_: &ClientError| false };
        match self.repeat_call(method, path, JSON_LINES, encode_lines(lines)?, is_final).await {
            Ok(answer) => {
                size.note_answer();
                Ok(Some(answer))
            }
            Err(ImportError::Client(error)) if is_final(&error) => {
                size.note_timeout(rows);
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    pub(super) async fn has_item(&self, item: &str) -> Result<bool, ImportError> {
        let path = format!("/v1/items/{}", utf8_percent_encode(item, NON_ALPHANUMERIC));
        match self.call_router(Method::GET, &path, JSON, Bytes::new()).await {
            Ok(serde::de::IgnoredAny) => Ok(true),
            Err(ImportError::Client(error)) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    pub(super) async fn list_items(
        &self,
        after: &str,
    ) -> Result<v1::ListItemsResponse, ImportError> {
        let path = format!("/v1/items?after_item={}", utf8_percent_encode(after, NON_ALPHANUMERIC));
        self.call_router(Method::GET, &path, JSON, Bytes::new()).await
    }

    pub(super) async fn change_attributes(
        &self,
        request: &v1::ChangeAttributesRequest,
    ) -> Result<v1::AttributeNames, ImportError> {
        self.call_router(Method::PATCH, "/v1/attributes", JSON, encode_lines([request])?).await
    }

    async fn call_router<A: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        media_type: &'static str,
        body: Bytes,
    ) -> Result<A, ImportError> {
        self.repeat_call(method, path, media_type, body, |_| false).await
    }

    async fn repeat_call<A: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        media_type: &'static str,
        body: Bytes,
        is_final: fn(&ClientError) -> bool,
    ) -> Result<A, ImportError> {
        let mut backoff = RetryBackoff::new(RETRY_TIME_MAX);
        loop {
            let response = match &self.transport {
                RouterTransport::Http(client) => {
                    let client = client
                        .with_header(header::CONTENT_TYPE, HeaderValue::from_static(media_type));
                    client.send(method.clone(), path, body.clone()).await
                }
                RouterTransport::Console(browser) => {
                    let request = http::Request::builder().method(&method).uri(path);
                    let request =
                        request.header(header::CONTENT_TYPE, media_type).body(body.clone());
                    Ok(browser.call_api(request.map_err(std::io::Error::other)?).await?)
                }
            };
            self.has_answered.fetch_or(response.is_ok(), Ordering::Relaxed);
            let error = match response.and_then(|raw| parse_response(&raw)) {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            if is_final(&error) || !self.has_answered.load(Ordering::Relaxed) {
                return Err(error.into());
            }
            backoff.wait_for_retry(error).await?;
        }
    }
}

fn is_timeout(error: &ClientError) -> bool {
    matches!(
        error,
        ClientError::Timeout { .. }
            | ClientError::Failed { status: StatusCode::GATEWAY_TIMEOUT, .. }
    )
}
