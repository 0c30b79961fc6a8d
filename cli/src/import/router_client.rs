//! Calls one router with one token, over HTTP or HTTPS. Every call of an import may be repeated, so this repeats them.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bailiwick_core::error_kind::ErrorKind;
use bytes::Bytes;
use http::{Method, StatusCode, header};
use reqwest::Url;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::ImportError;
use crate::client::{ClientError, RawResponse, parse_response};
use crate::dev::{DevTokenMinter, TokenArgs};
use crate::https;

/// A call is repeated for this long. An election or a restart takes less.
const RETRY_TIME_MAX: Duration = Duration::from_secs(60);
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(100);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);
const JSON: &str = "application/json";

/// The origin of a token. It is asked before each call, because an import can outlive a token.
pub(super) enum TokenSource {
    Text(String),
    File(PathBuf),
    Dev(Box<(DevTokenMinter, TokenArgs)>),
}

impl TokenSource {
    fn read_token(&self) -> Result<String, ImportError> {
        let text = match self {
            Self::Text(token) => token.clone(),
            Self::File(file) => {
                std::fs::read_to_string(file).map_err(ImportError::file_error(file))?
            }
            Self::Dev(dev) => dev.0.mint_from_args(&dev.1).map_err(Box::new)?,
        };
        // The last word also fits `Bearer TOKEN`, and all that `dev token` prints.
        Ok(text.split_whitespace().next_back().unwrap_or_default().to_owned())
    }
}

#[derive(Clone)]
pub(super) struct RouterClient {
    http: reqwest::Client,
    address: Url,
    token: Arc<TokenSource>,
    /// Without any answer so far, silence means a wrong address. Then waiting does not help.
    has_answered: Arc<AtomicBool>,
}

impl RouterClient {
    pub(super) fn new(
        address: &str,
        token: TokenSource,
        ca_file: Option<&Path>,
    ) -> Result<Self, ImportError> {
        let address = parse_address(address)?;
        let read = |file| std::fs::read(file).map_err(ImportError::file_error(file));
        let authorities = ca_file.map(read).transpose()?;
        Ok(Self {
            http: https::configure_client(&address, authorities.as_deref())?.build()?,
            address,
            token: Arc::new(token),
            has_answered: Arc::default(),
        })
    }

    /// Returns a client with the same token for another router of the cluster.
    pub(super) fn with_address(&self, address: &str) -> Result<Self, ImportError> {
        let address = parse_address(address)?;
        if self.address.scheme() == "https" && address.scheme() != "https" {
            return Err(ImportError::InsecureEdge(address.into()));
        }
        Ok(Self { address, has_answered: Arc::default(), ..self.clone() })
    }

    pub(super) async fn post_message<A: DeserializeOwned>(
        &self,
        path: &[&str],
        message: &impl Serialize,
    ) -> Result<A, ImportError> {
        self.call_router(Method::POST, path, JSON, encode_lines([message])?).await
    }

    pub(super) async fn send_lines<A: DeserializeOwned>(
        &self,
        method: Method,
        path: &[&str],
        lines: impl IntoIterator<Item: Serialize>,
    ) -> Result<A, ImportError> {
        self.call_router(method, path, "application/x-ndjson", encode_lines(lines)?).await
    }

    pub(super) async fn has_item(&self, item: &str) -> Result<bool, ImportError> {
        match self.call_router(Method::GET, &["items", item], JSON, Bytes::new()).await {
            Ok(serde::de::IgnoredAny) => Ok(true),
            Err(ImportError::Client(error)) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Calls the path below `/v1`.
    async fn call_router<A: DeserializeOwned>(
        &self,
        method: Method,
        path: &[&str],
        media_type: &str,
        body: Bytes,
    ) -> Result<A, ImportError> {
        let mut url = self.address.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().push("v1").extend(path);
        }
        let (began, mut pause) = (Instant::now(), RETRY_PAUSE_MIN);
        loop {
            let request = self
                .http
                .request(method.clone(), url.clone())
                .bearer_auth(self.token.read_token()?)
                .header(header::CONTENT_TYPE, media_type)
                .body(body.clone());
            let error =
                match self.fetch_response(request).await.and_then(|raw| parse_response(&raw)) {
                    Ok(answer) => return Ok(answer),
                    Err(error) => error,
                };
            let asked_pause = self
                .find_retry_pause(&error)
                .filter(|_| began.elapsed() < RETRY_TIME_MAX)
                .ok_or(error)?;
            tokio::time::sleep(pause.max(asked_pause).min(RETRY_PAUSE_MAX)).await;
            pause *= 2;
        }
    }

    /// Returns the pause that the router asks for, or `None` if a second try can't help.
    fn find_retry_pause(&self, error: &ClientError) -> Option<Duration> {
        match error {
            ClientError::Unreachable { .. } => {
                self.has_answered.load(Ordering::Relaxed).then_some(Duration::ZERO)
            }
            ClientError::Failed {
                status:
                    StatusCode::TOO_MANY_REQUESTS
                    | StatusCode::BAD_GATEWAY
                    | StatusCode::SERVICE_UNAVAILABLE
                    | StatusCode::GATEWAY_TIMEOUT,
                failure,
            } => Some(failure.retry_after.unwrap_or_default()),
            _ => None,
        }
    }

    async fn fetch_response(
        &self,
        request: reqwest::RequestBuilder,
    ) -> Result<RawResponse, ClientError> {
        let response =
            request.send().await.map_err(|e| https::describe_silence(&self.address, e))?;
        self.has_answered.store(true, Ordering::Relaxed);
        https::read_response(&self.address, response).await
    }
}

fn parse_address(address: &str) -> Result<Url, ImportError> {
    https::parse_address(address).ok_or_else(|| ImportError::InvalidAddress(address.to_owned()))
}

fn encode_lines(lines: impl IntoIterator<Item: Serialize>) -> std::io::Result<Bytes> {
    let mut body = Vec::new();
    for line in lines {
        serde_json::to_writer(&mut body, &line)?;
        body.push(b'\n');
    }
    Ok(body.into())
}
