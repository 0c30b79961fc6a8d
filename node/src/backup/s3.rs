//! Opens a bucket. `object_store` speaks S3 through the HTTP client that the program has already.

use std::time::Duration;

use bailiwick_auth::{direct_client_builder, https_client_builder};
use http_body_util::BodyExt as _;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService,
};
use object_store::{BackoffConfig, ClientOptions, RetryConfig};

use super::BackupError;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The limit of one call. An object has a few MiB.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The next round tries again anyway.
const RETRIES_MAX: usize = 2;
/// R2 and Google take one write a second to a name, and a new chain writes its manifests twice.
const FIRST_RETRY_PAUSE: Duration = Duration::from_millis(1100);
/// The variables of each source of credentials, in the order in which the client tries them. With none of them, or half
/// of a pair, it would take the machine's own role.
const CREDENTIAL_SOURCES: [&[&str]; 5] = [
    &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
    &["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"],
    &["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"],
    &["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"],
    &["AWS_METADATA_ENDPOINT"],
];

#[derive(Debug, Clone)]
struct BucketClient {
    encrypted: reqwest::Client,
    /// It uses no proxy, which could read and repeat a signed call. `None` if the operator forbids clear text.
    clear: Option<reqwest::Client>,
}

fn to_http_error(error: reqwest::Error) -> HttpError {
    let kind = if error.is_connect() { HttpErrorKind::Connect } else { HttpErrorKind::Interrupted };
    HttpError::new(kind, error.without_url())
}

#[tonic::async_trait]
impl HttpService for BucketClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let client = match head.uri.scheme_str() {
            Some("http") => self.clear.as_ref().ok_or_else(|| {
                let message = "the address is http, and AWS_ALLOW_HTTP is false";
                HttpError::new(HttpErrorKind::Unknown, std::io::Error::other(message))
            })?,
            _ => &self.encrypted,
        };
        let request = client.request(head.method, head.uri.to_string()).headers(head.headers);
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

fn check_credentials(is_set: impl Fn(&str) -> bool) -> Result<(), BackupError> {
    let source = CREDENTIAL_SOURCES.iter().find(|names| names.iter().any(|name| is_set(name)));
    let Some(names) = source else {
        return Err(BackupError::other(
            "storage.backup names a bucket: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or those of a role; the machine's own needs AWS_METADATA_ENDPOINT",
        ));
    };
    match names.iter().find(|name| !is_set(name)) {
        Some(missing) => Err(BackupError::other(format!(
            "storage.backup names a bucket: set {missing} too, since {} work only together",
            names.join(" and ")
        ))),
        None => Ok(()),
    }
}

fn configure(builder: reqwest::ClientBuilder) -> reqwest::ClientBuilder {
    let builder = builder.connect_timeout(CONNECT_TIMEOUT).timeout(CALL_TIMEOUT);
    builder.redirect(reqwest::redirect::Policy::none())
}

fn build_client() -> Result<BucketClient, BackupError> {
    let mut encrypted = configure(https_client_builder());
    if let Some(path) = std::env::var_os("AWS_CA_BUNDLE") {
        let unreadable =
            |error: &dyn std::fmt::Display| BackupError::other(format!("AWS_CA_BUNDLE: {error}"));
        let text = std::fs::read(path).map_err(|error| unreadable(&error))?;
        let roots =
            reqwest::Certificate::from_pem_bundle(&text).map_err(|error| unreadable(&error))?;
        encrypted = encrypted.tls_certs_merge(roots);
    }
    let forbids_clear = std::env::var("AWS_ALLOW_HTTP")
        .is_ok_and(|word| ["false", "0", "off", "no", "n"].contains(&word.to_lowercase().as_str()));
    let clear = (!forbids_clear).then(|| configure(direct_client_builder()).build());
    Ok(BucketClient {
        encrypted: encrypted.build().map_err(BackupError::refused)?,
        clear: clear.transpose().map_err(BackupError::refused)?,
    })
}

pub(super) fn open_bucket(name: &str) -> Result<AmazonS3, BackupError> {
    check_credentials(|variable| std::env::var_os(variable).is_some())?;
    let backoff = BackoffConfig { init_backoff: FIRST_RETRY_PAUSE, ..BackoffConfig::default() };
    let builder = AmazonS3Builder::from_env()
        .with_bucket_name(name)
        .with_allow_http(true)
        .with_http_connector(build_client()?)
        .with_retry(RetryConfig { max_retries: RETRIES_MAX, backoff, ..RetryConfig::default() });
    builder.build().map_err(BackupError::refused)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_a_pair_of_variables_does_not_take_the_role_of_the_machine() {
        let check = |names: &[&str]| check_credentials(|name| names.contains(&name));
        assert!(check(&["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"]).is_ok());
        for (names, remedy) in [
            (&["AWS_WEB_IDENTITY_TOKEN_FILE"][..], "set AWS_ROLE_ARN"),
            (&["AWS_CONTAINER_CREDENTIALS_FULL_URI"], "set AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
            (&[], "AWS_METADATA_ENDPOINT"),
        ] {
            assert!(check(names).unwrap_err().to_string().contains(remedy), "{names:?}");
        }
    }

    #[tokio::test]
    async fn a_failed_call_names_its_cause() {
        let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let request = http::Request::get(format!("http://{closed}/"));
        let request = request.body(object_store::client::HttpRequestBody::empty()).unwrap();
        let error = build_client().unwrap().call(request).await.unwrap_err();
        let message = BackupError::refused(error).to_string();
        assert!(
            message.contains("Connection refused") && message.contains("AWS_ENDPOINT"),
            "{message}"
        );
    }
}
