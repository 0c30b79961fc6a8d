//! The checks before each request: the own site, the login, its key, and the page's secret. Also the cookies that they read.

use std::time::Duration;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use bailiwick_ledger::sha256_hex;
use http::HeaderMap;
use http::header::{COOKIE, HOST};

use super::api::StaffCaller;
use super::login::LOGOUT_PATH;
use super::{ConsoleError, SharedConsole};
use crate::config::console::ConsoleConfig;

pub(super) const SESSION_COOKIE: &str = "session";
/// The time for a whole request, with its body.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(45);

pub(super) async fn require_own_site(
    State(console): SharedConsole,
    request: Request,
    next: Next,
) -> Result<Response, ConsoleError> {
    if !console.config.is_own_request(&request) {
        return Err(ConsoleError::ForeignSite(console.config.origin.clone()));
    }
    tokio::time::timeout(REQUEST_TIMEOUT, next.run(request))
        .await
        .map_err(|_| ConsoleError::Timeout)
}

pub(super) async fn require_login(
    State(console): SharedConsole,
    mut request: Request,
    next: Next,
) -> Response {
    let target = request.uri().path_and_query().map(ToString::to_string).unwrap_or_default();
    let id = console.config.read_cookie(request.headers(), SESSION_COOKIE);
    let Some(session) = id.and_then(|id| console.sessions.get(id)) else {
        return console
            .offer_login("Log in to read and change the policies of your domain.", &target);
    };
    let sent = request.headers().get("x-csrf-token").map(|secret| sha256_hex(secret.as_bytes()));
    if !request.method().is_safe() && sent != Some(sha256_hex(session.login.csrf_token.as_bytes()))
    {
        return ConsoleError::StalePage.into_response();
    }
    let Some(token) = console.find_valid_token(&session).await else {
        return console.offer_login("Your login has ended. Log in again.", &target);
    };
    let caller = StaffCaller { console, login: session.login.clone(), token };

    // A person must be able to log out while no node answers.
    let is_logout = request.uri().path() == LOGOUT_PATH;
    if !is_logout && let Some(key) = session.browser_key {
        match caller.is_key_revoked(key).await {
            Ok(false) => {}
            Ok(true) => {
                caller.console.end_session(request.headers());
                return caller.console.offer_login("The key of this browser was revoked.", &target);
            }
            Err(error) => return error.into_response(),
        }
    }

    request.extensions_mut().insert(caller);
    next.run(request).await
}

impl ConsoleConfig {
    /// Refuses a site whose name resolves to this port, and a site that posts here. Any site may link to a page.
    pub(super) fn is_own_request(&self, request: &Request) -> bool {
        let headers = request.headers();
        let host = request
            .uri()
            .authority()
            .map(|host| host.as_str())
            .or_else(|| headers.get(HOST)?.to_str().ok());
        let is_absent_or =
            |name: &str, own: &str| headers.get(name).is_none_or(|value| value == own);
        host == self.origin.rsplit('/').next()
            && (request.method().is_safe()
                || is_absent_or("origin", &self.origin)
                    && is_absent_or("sec-fetch-site", "same-origin"))
    }

    /// Browsers share cookies between the ports of a host, so each console's names differ.
    fn name_cookie(&self, purpose: &str) -> String {
        let prefix = if self.origin.starts_with("https:") { "__Host-" } else { "" };
        format!("{prefix}bailiwick-{purpose}-{:.8}", sha256_hex(self.origin.as_bytes()))
    }

    /// `SameSite=Strict` would hold the cookies back on the way from the provider.
    pub(super) fn format_cookie(&self, purpose: &str, value: &str, lifetime: Duration) -> String {
        let secure = if self.origin.starts_with("https:") { "; Secure" } else { "" };
        let name = self.name_cookie(purpose);
        let seconds = lifetime.as_secs();
        format!("{name}={value}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Lax{secure}")
    }

    pub(super) fn read_cookie<'a>(&self, headers: &'a HeaderMap, purpose: &str) -> Option<&'a str> {
        let start = format!("{}=", self.name_cookie(purpose));
        let mut cookies = headers
            .get_all(COOKIE)
            .iter()
            .flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
        cookies.find_map(|cookie| str::from_utf8(cookie).ok()?.trim().strip_prefix(&start))
    }
}
