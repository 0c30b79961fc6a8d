//! The HTTP and gRPC clients of the bench. Both send the same requests.

use bailiwick_cli_client::{ApiClient, ClientError};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1;
use bytes::Bytes;
use http::Method;
use prost::Message as _;
use serde::Serialize;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint};

use super::{BenchError, Protocol};

/// The kind of a failed request, as the report's table shows it.
pub(super) type FailureLabel = &'static str;

/// A connection to the target. Clones share it.
#[derive(Clone)]
pub(super) enum BenchClient {
    Http(Box<ApiClient>),
    Grpc(Channel),
}

impl BenchClient {
    pub(super) async fn open(over: Protocol, client: &ApiClient) -> Result<Self, BenchError> {
        if over == Protocol::Http {
            return Ok(Self::Http(Box::new(client.clone())));
        }
        let target = client.address().to_owned();
        let bad = |error: tonic::transport::Error| BenchError::Grpc {
            target: target.clone(),
            problem: error.to_string(),
        };
        let mut endpoint = Endpoint::from_shared(target.clone()).map_err(bad)?;
        if client.has_tls() {
            let tls =
                ClientTlsConfig::new().ca_certificates(client.ca_pem().map(Certificate::from_pem));
            // tonic refuses the system's CAs if the system has none.
            let with_system = endpoint.clone().tls_config(tls.clone().with_native_roots());
            endpoint = with_system.or_else(|_| endpoint.tls_config(tls)).map_err(bad)?;
        }
        Ok(Self::Grpc(endpoint.tcp_nodelay(true).connect().await.map_err(bad)?))
    }

    /// Requests a slate. Returns the size of the response in bytes.
    pub(super) async fn recommend(
        &self,
        token: &str,
        request: &v1::RecommendRequest,
    ) -> Result<usize, FailureLabel> {
        match self {
            Self::Http(client) => post_json(client, token, "/v1/recommendations", request).await,
            Self::Grpc(channel) => {
                let mut service =
                    v1::recommendations_client::RecommendationsClient::new(channel.clone());
                let answer = service.recommend(build_request(token, request.clone())?).await;
                answer.map(|answer| answer.get_ref().encoded_len()).map_err(status_to_label)
            }
        }
    }

    /// Records events. Returns the size of the response in bytes.
    pub(super) async fn record_events(
        &self,
        token: &str,
        request: &v1::RecordEventsRequest,
    ) -> Result<usize, FailureLabel> {
        match self {
            Self::Http(client) => post_json(client, token, "/v1/events", request).await,
            Self::Grpc(channel) => {
                let mut service = v1::events_client::EventsClient::new(channel.clone());
                let answer = service.record(build_request(token, request.clone())?).await;
                answer.map(|answer| answer.get_ref().encoded_len()).map_err(status_to_label)
            }
        }
    }

    /// Sends an echo request. Returns the size of the response in bytes.
    pub(super) async fn echo(
        &self,
        token: &str,
        echo: &v1::EchoRequest,
    ) -> Result<usize, FailureLabel> {
        match self {
            Self::Http(client) => post_json(client, token, "/v1/probe", echo).await,
            Self::Grpc(channel) => {
                let mut service = v1::probe_client::ProbeClient::new(channel.clone());
                let answer = service.echo(build_request(token, echo.clone())?).await;
                answer.map(|answer| answer.get_ref().encoded_len()).map_err(status_to_label)
            }
        }
    }

    /// Returns the number of bytes that a message takes on this interface.
    pub(super) fn encoded_len<M: Serialize + prost::Message>(&self, message: &M) -> usize {
        match self {
            Self::Http(_) => serde_json::to_vec(message).map_or(0, |json| json.len()),
            Self::Grpc(_) => message.encoded_len(),
        }
    }

    /// Builds an echo request. Its request and response have about the given sizes.
    pub(super) fn build_echo_request(
        &self,
        request_bytes: usize,
        answer_bytes: usize,
    ) -> v1::EchoRequest {
        let payload = |bytes: usize| match self {
            // In JSON a zero byte of a payload takes two characters.
            Self::Http(_) => bytes.saturating_sub(r#"{"payload":[]}"#.len()) / 2,
            Self::Grpc(_) => bytes.saturating_sub(4),
        };
        let there = payload(request_bytes.saturating_sub(r#","answer_bytes":9999"#.len()));
        let back = u32::try_from(payload(answer_bytes)).unwrap_or(u32::MAX);
        v1::EchoRequest { payload: vec![0; there], answer_bytes: back }
    }
}

async fn post_json<M: Serialize>(
    client: &ApiClient,
    token: &str,
    path: &str,
    message: &M,
) -> Result<usize, FailureLabel> {
    let body: Bytes = serde_json::to_vec(message).map_err(|_| ErrorKind::Broken.as_str())?.into();
    let client = client.with_token(token).map_err(|error| client_error_to_label(&error))?;
    let raw = client
        .send(Method::POST, path, body)
        .await
        .map_err(|error| client_error_to_label(&error))?;
    if raw.status.is_success() {
        return Ok(raw.body.len());
    }
    Err(bailiwick_cli_client::parse_response::<serde_json::Value>(&raw)
        .err()
        .map_or("broken", |error| client_error_to_label(&error)))
}

fn client_error_to_label(error: &ClientError) -> FailureLabel {
    match error {
        ClientError::Unreachable { .. } => "unreachable",
        ClientError::Timeout { .. } => "late",
        ClientError::Redirect { .. } => "redirected",
        other => other.kind().as_str(),
    }
}

fn status_to_label(status: tonic::Status) -> FailureLabel {
    Failure::from(status).kind.as_str()
}

fn build_request<M>(token: &str, message: M) -> Result<tonic::Request<M>, FailureLabel> {
    let mut request = tonic::Request::new(message);
    request.set_timeout(crate::bench::load_generator::DEADLINE);
    let value = format!("Bearer {token}").parse().map_err(|_| ErrorKind::Invalid.as_str())?;
    request.metadata_mut().insert("authorization", value);
    Ok(request)
}
