//! The keys of an OpenID provider. Its discovery document says where they are.
//!
//! They are fetched every minute, and when a token names an unknown key. So a new key works with its first token, and
//! a removed one stops within a minute.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::Issuer;
use reqwest::{Client, Response, Url};
use serde::Deserialize;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};

use super::key_set::{KEY_SET_BYTES_MAX, KeySet};
use crate::http_client::client_builder_for;

const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
/// The shortest pause between two fetches. Anybody can send tokens with unknown keys.
const FETCH_PAUSE: Duration = Duration::from_secs(2);
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// The last keys bridge an outage of this length. Meanwhile the provider could not revoke them.
const OUTAGE_MAX: Duration = Duration::from_secs(24 * 3600);
/// The longest time that a request waits for a fetch, and the most requests that wait.
const WAIT_MAX: Duration = Duration::from_secs(3);
const WAITING_REQUESTS_MAX: usize = 1024;

/// The keys of one provider, or the reason why there are none.
type FetchedKeys = Result<Arc<KeySet>, String>;

/// The newest keys of one provider.
#[derive(Debug)]
pub(super) struct ProviderKeys {
    issuer: Issuer,
    keys: watch::Sender<FetchedKeys>,
    fetch_wanted: Notify,
    waiting_places: Semaphore,
}

#[derive(Deserialize)]
pub(super) struct DiscoveryDocument {
    issuer: String,
    #[serde(flatten)]
    fields: serde_json::Map<String, serde_json::Value>,
}

impl ProviderKeys {
    pub(super) fn new(issuer: Issuer) -> Self {
        Self {
            issuer,
            keys: watch::Sender::new(Err("it has not answered yet".to_owned())),
            fetch_wanted: Notify::new(),
            waiting_places: Semaphore::new(WAITING_REQUESTS_MAX),
        }
    }

    pub(super) fn current(&self) -> FetchedKeys {
        self.keys.borrow().clone()
    }

    /// Asks for a fetch, without waiting for it.
    pub(super) fn request_fetch(&self) {
        self.fetch_wanted.notify_one();
    }

    /// Asks for a fetch, and waits a moment for its end.
    pub(super) async fn wait_for_fetch(&self) {
        let Ok(_place) = self.waiting_places.try_acquire() else { return };
        let mut keys = self.keys.subscribe();
        self.request_fetch();
        let _ = timeout(WAIT_MAX, keys.changed()).await;
    }

    /// Fetches the keys again and again.
    pub(super) async fn keep_fresh(self: Arc<Self>) {
        let client = build_client(self.issuer.as_str());
        let mut fetched_at = Instant::now();
        loop {
            let fetched = async { self.fetch_keys(&client.clone()?).await }.await;
            match &fetched {
                Ok(_) => fetched_at = Instant::now(),
                Err(problem) => {
                    tracing::error!(
                        issuer = self.issuer.as_str(),
                        problem,
                        "the keys can't be fetched"
                    );
                }
            }
            self.keys.send_modify(|keys| match (&*keys, fetched) {
                // Tokens that were verified with the same set stay in the cache.
                (Ok(old), Ok(new)) if old.text() == new.text() => {}
                (Ok(_), Err(_)) if fetched_at.elapsed() < OUTAGE_MAX => {}
                (_, fetched) => *keys = fetched,
            });
            sleep(FETCH_PAUSE).await;
            let _ = timeout(REFRESH_INTERVAL - FETCH_PAUSE, self.fetch_wanted.notified()).await;
        }
    }

    async fn fetch_keys(&self, client: &Client) -> FetchedKeys {
        DiscoveryDocument::fetch(client, self.issuer.as_str()).await?.fetch_keys(client).await
    }
}

impl DiscoveryDocument {
    pub(super) async fn fetch(client: &Client, issuer: &str) -> Result<Self, String> {
        let url = parse_safe_url(&format!(
            "{}/.well-known/openid-configuration",
            issuer.trim_end_matches('/')
        ))?;
        let document: Self = serde_json::from_slice(&fetch_body(client, &url).await?)
            .map_err(|_| format!("{url} is no discovery document; check the setting `issuer`"))?;
        if document.issuer != issuer {
            let named: String = document.issuer.escape_debug().take(256).collect();
            return Err(format!(
                "it calls itself `{named}`, but the setting `issuer` is `{issuer}`; make both the same"
            ));
        }
        Ok(document)
    }

    /// Returns an address that the document names. It must be as safe as the issuer's own.
    pub(super) fn find_url(&self, field: &str) -> Result<Url, String> {
        let text = self.fields.get(field).and_then(serde_json::Value::as_str).unwrap_or_default();
        let url = parse_safe_url(text).map_err(|problem| format!("its {field} {problem}"))?;
        if parse_safe_url(&self.issuer)?.scheme() == "https" && url.scheme() != "https" {
            return Err(format!("its {field} must begin with https://"));
        }
        Ok(url)
    }

    pub(super) async fn fetch_keys(&self, client: &Client) -> FetchedKeys {
        KeySet::parse(fetch_body(client, &self.find_url("jwks_uri")?).await?).map(Arc::new)
    }
}

pub(super) fn build_client(issuer: &str) -> Result<Client, String> {
    let client = client_builder_for(issuer).timeout(FETCH_TIMEOUT);
    client.user_agent("bailiwick").build().map_err(|error| describe_error(&error))
}

/// Parses an address whose answers nobody on the way can change.
///
/// # Errors
/// The rule for the address.
pub fn parse_safe_url(text: &str) -> Result<Url, String> {
    let is_safe = |url: &Url| {
        let is_local = matches!(url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]"));
        url.scheme() == "https" || url.scheme() == "http" && is_local
    };
    let problem = || "must begin with https://, or with http:// for localhost".to_owned();
    Url::parse(text).ok().filter(is_safe).ok_or_else(problem)
}

async fn fetch_body(client: &Client, url: &Url) -> Result<Vec<u8>, String> {
    let response = client.get(url.clone()).send().await.map_err(|e| describe_silence(url, &e))?;
    if !response.status().is_success() {
        return Err(format!("{url} answers {}; check the setting `issuer`", response.status()));
    }
    read_body(response, url).await
}

pub(super) async fn read_body(mut response: Response, url: &Url) -> Result<Vec<u8>, String> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|e| describe_silence(url, &e))? {
        body.extend_from_slice(&chunk);
        if body.len() > KEY_SET_BYTES_MAX {
            return Err(format!("{url} answers with more than {KEY_SET_BYTES_MAX} bytes"));
        }
    }
    Ok(body)
}

pub(super) fn describe_silence(url: &Url, error: &reqwest::Error) -> String {
    format!("{url} does not answer: {}; check that it runs", describe_error(error))
}

/// Returns the first cause of an error, for example a refused connection or an unknown CA.
fn describe_error(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.last().map(ToString::to_string).unwrap_or_default()
}
