//! Calls to a router that may be far away: HTTP or HTTPS, with the system's CAs and further ones.

use std::time::Duration;

use reqwest::{Certificate, Client, ClientBuilder, RequestBuilder, Url, redirect};

use crate::client::{ClientError, RawResponse};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const CALL_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) fn parse_address(address: &str) -> Option<Url> {
    Url::parse(address).ok().filter(|url| matches!(url.scheme(), "http" | "https"))
}

/// Configures a client that also trusts the CAs in `ca_pem`.
pub(crate) fn configure_client(
    address: &Url,
    ca_pem: Option<&[u8]>,
) -> reqwest::Result<ClientBuilder> {
    // A redirect would carry the request to a router that nobody chose.
    let mut builder = Client::builder()
        .redirect(redirect::Policy::none())
        .connect_timeout(CONNECT_TIMEOUT)
        .timeout(CALL_TIMEOUT);
    if address.scheme() == "http" {
        // A proxy could read the request and the token.
        builder = builder.no_proxy();
    }
    let authorities = ca_pem.map(Certificate::from_pem_bundle).transpose()?;
    Ok(authorities.into_iter().flatten().fold(builder, ClientBuilder::add_root_certificate))
}

pub(crate) fn describe_silence(address: &Url, error: reqwest::Error) -> ClientError {
    let error: &dyn std::error::Error = &error.without_url();
    let cause = std::iter::successors(Some(error), |error| error.source()).last().unwrap_or(error);
    ClientError::Unreachable { address: address.to_string(), problem: cause.to_string() }
}

pub(crate) async fn fetch_response(
    address: &Url,
    request: RequestBuilder,
) -> Result<RawResponse, ClientError> {
    read_response(address, request.send().await.map_err(|error| describe_silence(address, error))?)
        .await
}

pub(crate) async fn read_response(
    address: &Url,
    response: reqwest::Response,
) -> Result<RawResponse, ClientError> {
    let (status, headers) = (response.status(), response.headers().clone());
    let body = response.bytes().await.map_err(|error| describe_silence(address, error))?;
    Ok(RawResponse { status, headers, body })
}
