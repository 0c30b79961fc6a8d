//! Links that log in once, for staff without a provider. The token or key behind a link never reaches the browser.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use axum::response::Response;
use http::HeaderMap;

use super::{ConsoleError, SharedConsole};

/// An unused link stays in a terminal's history, so it ends soon.
pub(super) const LINK_LIFETIME: Duration = Duration::from_secs(15 * 60);

/// Exchanges a valid token or server key for a link.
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
    match console.links.remove(&code) {
        Some(session) => console.enter_console(session, &headers, ""),
        None => console.offer_login("This link works only once, and only for 15 minutes.", ""),
    }
}
