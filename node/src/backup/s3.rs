//! Opens a bucket. `object_store` speaks S3 through the HTTP client that the program has already.

use std::time::Duration;

use http_body_util::BodyExt as _;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService,
};
use object_store::{ClientOptions, RetryConfig};

use super::BackupError;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The limit of one call. An object has a few MiB.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The next round tries again anyway.
const RETRIES_MAX: usize = 2;
/// One of these must be set. Otherwise the client would ask the machine's metadata service, and wait for it.
const CREDENTIAL_VARIABLES: [&str; 5] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_METADATA_ENDPOINT",
];

#[derive(Debug, Clone)]
struct BucketClient(reqwest::Client);

fn to_http_error(error: reqwest::Error) -> HttpError {
    let kind = if error.is_connect() { HttpErrorKind::Connect } else { HttpErrorKind::Interrupted };
    HttpError::new(kind, error.without_url())
}

#[tonic::async_trait]
impl HttpService for BucketClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let request = self.0.request(head.method, head.uri.to_string()).headers(head.headers);
        let answer =
            request.body(body.collect().await?.to_bytes()).send().await.map_err(to_http_error)?;
        Ok(http::Response::from(answer)
            .map(|body| HttpResponseBody::new(body.map_err(to_http_error))))
    }
}

impl HttpConnector for BucketClient {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

pub(super) fn open_bucket(name: &str) -> Result<AmazonS3, BackupError> {
    if !CREDENTIAL_VARIABLES.iter().any(|variable| std::env::var_os(variable).is_some()) {
        return Err(BackupError::other(
            "storage.backup names a bucket: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
        ));
    }
    let client = reqwest::Client::builder().connect_timeout(CONNECT_TIMEOUT).timeout(CALL_TIMEOUT);
    let client =
        client.redirect(reqwest::redirect::Policy::none()).build().map_err(BackupError::other)?;
    let builder = AmazonS3Builder::from_env()
        .with_bucket_name(name)
        .with_allow_http(true)
        .with_http_connector(BucketClient(client))
        .with_retry(RetryConfig { max_retries: RETRIES_MAX, ..RetryConfig::default() });
    builder.build().map_err(|error| BackupError::Refused(error.to_string()))
}
