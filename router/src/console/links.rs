//! Links that log in once, for staff without a provider. The token or key behind a link never reaches the browser.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::response::Response;
use http::{HeaderMap, Request};

use super::api::{StaffCaller, TIMEOUT_HEADER};
use super::upload::UPLOAD_PATH;
use super::{ConsoleError, SharedConsole};

/// An unused link stays in a terminal's history, so it ends soon.
pub(super) const LINK_LIFETIME: Duration = Duration::from_secs(15 * 60);

/// Exchanges a valid token or API key for a link.
pub(super) async fn create_link(
    State(console): SharedConsole,
    Json(bearer): Json<String>,
) -> Result<Json<String>, ConsoleError> {
    let mut session = console.create_session(bearer, None).await?;
    session.login.dev_site.clone_from(&console.config.dev_site);
    let code = console.links.insert(Arc::new(session));
    Ok(Json(format!("{}/console/links/{code}", console.config.origin)))
}

pub(super) async fn follow_link(
    State(console): SharedConsole,
    headers: HeaderMap,
    Path(code): Path<String>,
) -> Response {
    let Some(session) = console.links.remove(&code) else {
        return console.offer_login("This link works only once, and only for 15 minutes.", "");
    };
    let token = session.tokens.lock().await.access.clone();
    let caller = StaffCaller { console: Arc::clone(&console), login: session.login.clone(), token };
    // The made-up staff of `bailiwick dev` come for the law.
    let is_new_shop = console.config.dev_site.is_none() && has_empty_catalog(&caller).await;
    console.enter_console(session, &headers, if is_new_shop { UPLOAD_PATH } else { "" })
}

/// A cluster in trouble must not delay the login, so no answer within two seconds counts as false.
async fn has_empty_catalog(caller: &StaffCaller) -> bool {
    let request = Request::get("/v1/items").header(TIMEOUT_HEADER, "2000");
    let page = caller.call::<serde_json::Value>(request, Body::empty()).await;
    page.is_ok_and(|page| page.pointer("/items/0").is_none())
}
