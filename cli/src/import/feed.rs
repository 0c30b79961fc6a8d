//! Fetches a feed that is named by its address. No message shows more of the address than its host.

use std::error::Error;
use std::fs::File;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bailiwick_auth::https_client_builder;
use bailiwick_import::{FeedError, FeedLimits};
use reqwest::Url;
use reqwest::blocking::ClientBuilder;
use reqwest::header::ACCEPT_ENCODING;
use reqwest::redirect::Policy;

use super::error::ImportError;

const REDIRECTS_MAX: usize = 5;
const USER_AGENT: &str = concat!("bailiwick/", env!("CARGO_PKG_VERSION"));

/// Returns the name of a file or a feed for messages. The user, the path and the query of an address can be secret.
pub(super) fn name_source(file: &Path) -> PathBuf {
    let Some(address) = file_to_address(file) else { return file.to_owned() };
    match Url::parse(&address).map(|url| url.origin()) {
        Ok(origin) if origin.is_tuple() => format!("{}/…", origin.ascii_serialization()).into(),
        _ => PathBuf::from("the feed"),
    }
}

/// Downloads a feed. Returns `None` if `file` is no address.
pub(super) fn fetch_feed(file: &Path) -> Result<Option<Arc<File>>, ImportError> {
    let Some(address) = file_to_address(file) else { return Ok(None) };
    match download_feed(&address) {
        Ok(copy) => Ok(Some(Arc::new(copy))),
        Err(source) => Err(ImportError::Feed { name: name_source(file), source }),
    }
}

/// A mistyped address such as `https:/host` counts too, so that no message shows it as a path.
fn file_to_address(file: &Path) -> Option<String> {
    let text = file.to_string_lossy();
    let is_address =
        text.contains("://") || text.starts_with("https:") || text.starts_with("http:");
    is_address.then(|| text.into_owned())
}

fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

fn is_secure(url: &Url) -> bool {
    url.scheme() == "https" || (url.scheme() == "http" && is_loopback(url))
}

fn download_feed(address: &str) -> Result<File, FeedError> {
    let url = Url::parse(address).ok().filter(is_secure).ok_or(FeedError::InsecureAddress)?;
    let is_local = is_loopback(&url);
    let redirects = Policy::custom(move |attempt| {
        // A server elsewhere must not send the command to a service on this machine.
        let is_allowed = is_secure(attempt.url()) && (is_local || !is_loopback(attempt.url()));
        if is_allowed && attempt.previous().len() <= REDIRECTS_MAX {
            attempt.follow()
        } else {
            attempt.stop()
        }
    });
    let limits = FeedLimits::DEFAULT;
    // The timeout holds for each read. A `Referer` would tell the address to the next server.
    let mut builder = ClientBuilder::from(https_client_builder())
        .user_agent(USER_AGENT)
        .redirect(redirects)
        .referer(false)
        .timeout(limits.silence_max);
    if is_local {
        builder = builder.no_proxy();
    }
    // The copy stays packed, and its reader unpacks only once.
    let is_packed = [".gz", ".zst"].iter().any(|ending| url.as_str().contains(ending));
    let encoding = if is_packed { "identity" } else { "gzip" };
    let answer = builder
        .build()
        .and_then(|client| client.get(url).header(ACCEPT_ENCODING, encoding).send())
        .map_err(describe_failure)?;
    match answer.status().as_u16() {
        200 => limits.copy_feed(answer),
        300..=399 => Err(FeedError::Redirect),
        status => Err(FeedError::Status(status)),
    }
}

/// Names the first cause, such as a refused connection or an unknown certificate.
fn describe_failure(error: reqwest::Error) -> FeedError {
    let error = error.without_url();
    let mut cause: &dyn Error = &error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    FeedError::Unreachable(cause.to_string())
}
