//! The routes for `bailiwick dev`. They exist only with the setting `dev_site`, and that only on localhost.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::response::Response;
use axum::{Extension, Json};
use bailiwick_proto::v1;
use http::HeaderMap;

use super::api::StaffCaller;
use super::{ConsoleError, SharedConsole};

/// Exchanges a valid token for a link that logs its holder in once.
pub(super) async fn create_link(
    State(console): SharedConsole,
    Json(token): Json<String>,
) -> Result<Json<String>, ConsoleError> {
    let mut session = console.create_session(token, None).await?;
    session.login.dev_site.clone_from(&console.config.dev_site);
    Ok(Json(format!(
        "{}/console/dev/links/{}",
        console.config.origin,
        console.links.insert(Arc::new(session))
    )))
}

pub(super) async fn follow_link(
    State(console): SharedConsole,
    headers: HeaderMap,
    Path(code): Path<String>,
) -> Response {
    match console.links.remove(&code) {
        Some(session) => console.enter_console(session, &headers, ""),
        None => console.offer_login(
            "This link works only once. `bailiwick dev console` prints a new one.",
            "",
        ),
    }
}

/// Passes a browser's public key on to `dev`, which signs it with the person's key file.
pub(super) async fn enrol_key(
    Extension(caller): Extension<StaffCaller>,
    Json(key): Json<String>,
) -> Result<Json<v1::PolicyKey>, ConsoleError> {
    let site = caller.login.dev_site.as_ref().ok_or(ConsoleError::Enrolment)?;
    let enrolment = async {
        let client =
            reqwest::Client::builder().no_proxy().tls_built_in_root_certs(false).build()?;
        let request = client.post(format!("{site}/staff/keys")).json(&(&caller.login.name, key));
        request.send().await?.error_for_status()?.json().await
    };
    enrolment.await.map(Json).map_err(|_| ConsoleError::Enrolment)
}
