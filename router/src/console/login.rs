//! The beginning, the renewal and the end of a login.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Query, State};
use axum::response::{AppendHeaders, Html, IntoResponse, Redirect, Response};
use bailiwick_auth::{
    LoginClient, LoginError, STAFF_KEY_PREFIX, TokenScope, VerifiedToken, is_server_key,
};
use bailiwick_ledger::sha256_hex;
use bailiwick_pages::console::{PageQuery, StaffLogin, render_login};
use bailiwick_proto::edge::NamedUser;
use bailiwick_proto::failure::Failure;
use http::header::{AUTHORIZATION, SET_COOKIE};
use http::{HeaderMap, StatusCode};

use super::enrollment::ENROLLMENT_COOKIE;
use super::guard::SESSION_COOKIE;
use super::sessions::{SESSION_LIFETIME, SessionTokens, StaffSession, generate_secret};
use super::{Console, ConsoleError, SharedConsole};

pub(super) const LOGOUT_PATH: &str = "/console/logout";
/// The cookie with the secret of an unfinished login, and the page that the person wants.
const LOGIN_COOKIE: &str = "login";
/// The cookie of a browser whose last login has ended with a logout.
const LOGOUT_COOKIE: &str = "logout";
const LOGOUT_MEMORY: Duration = Duration::from_hours(90 * 24);
const LOGIN_TIME_MAX: Duration = Duration::from_secs(600);
/// A token is renewed this long before its end.
const RENEWAL_MARGIN_MS: i64 = 30_000;
const TARGET_BYTES_MAX: usize = 1024;

/// Returns `target` if it is a page of the console that fits into a cookie, or else the first page.
pub(super) fn limit_target(target: &str) -> &str {
    let is_plain =
        target.chars().all(|letter| letter.is_ascii_alphanumeric() || "/?=&%+-_".contains(letter));
    if is_plain && target.starts_with("/console/") && target.len() <= TARGET_BYTES_MAX {
        target
    } else {
        "/console"
    }
}

pub(super) async fn begin_login(
    State(console): SharedConsole,
    headers: HeaderMap,
    Query(query): Query<PageQuery>,
) -> Result<impl IntoResponse, ConsoleError> {
    let follows_logout = console.config.read_cookie(&headers, LOGOUT_COOKIE).is_some();
    let secret = generate_secret();
    let target = limit_target(query.get("next").map_or("", String::as_str));
    let provider_page = console.require_provider()?.begin_login(&secret, follows_logout).await?;
    let cookie =
        console.config.format_cookie(LOGIN_COOKIE, &format!("{secret}:{target}"), LOGIN_TIME_MAX);
    Ok(([(SET_COOKIE, cookie)], Redirect::to(&provider_page)))
}

pub(super) async fn finish_login(
    State(console): SharedConsole,
    headers: HeaderMap,
    Query(query): Query<PageQuery>,
) -> impl IntoResponse {
    let begun =
        console.config.read_cookie(&headers, LOGIN_COOKIE).and_then(|value| value.split_once(':'));
    let (secret, target) = begun.unzip();
    let response = match console.redeem_code(secret, &query).await {
        Ok(session) => {
            let entered =
                console.enter_console(Arc::new(session), &headers, target.unwrap_or_default());
            let ended = console.config.format_cookie(LOGOUT_COOKIE, "", Duration::ZERO);
            (AppendHeaders([(SET_COOKIE, ended)]), entered).into_response()
        }
        Err(error) => console.offer_login(&error.to_string(), target.unwrap_or_default()),
    };
    (
        AppendHeaders([(
            SET_COOKIE,
            console.config.format_cookie(LOGIN_COOKIE, "", Duration::ZERO),
        )]),
        response,
    )
}

pub(super) async fn log_out(
    State(console): SharedConsole,
    headers: HeaderMap,
) -> impl IntoResponse {
    console.end_session(&headers);
    // The next person at this browser must get in neither by its enrollment nor by the provider's session.
    let cookies = [
        console.config.format_cookie(SESSION_COOKIE, "", Duration::ZERO),
        console.config.format_cookie(ENROLLMENT_COOKIE, "", Duration::ZERO),
        console.config.format_cookie(LOGOUT_COOKIE, "1", LOGOUT_MEMORY),
    ];
    AppendHeaders(cookies.map(|cookie| (SET_COOKIE, cookie)))
}

impl Console {
    fn require_provider(&self) -> Result<&LoginClient, ConsoleError> {
        self.config.login.as_deref().ok_or(ConsoleError::NotFound("login provider"))
    }

    pub(super) fn offer_login(&self, message: &str, target: &str) -> Response {
        let next: String =
            form_urlencoded::byte_serialize(limit_target(target).as_bytes()).collect();
        let provider =
            self.config.login.iter().map(|_| (format!("/console/login?next={next}"), "Log in"));
        let dev =
            self.config.dev_site.iter().map(|site| (format!("{site}/staff"), "Choose a person"));
        let hint = if self.config.has_links {
            " Staff get a link from their operator, for whom `bailiwick console` prints a new link."
        } else {
            ""
        };
        (
            StatusCode::UNAUTHORIZED,
            Html(render_login(
                &format!("{message}{hint}"),
                &provider.chain(dev).collect::<Vec<_>>(),
                self.config.enrolls_browsers(),
            )),
        )
            .into_response()
    }

    async fn redeem_code(
        &self,
        secret: Option<&str>,
        query: &PageQuery,
    ) -> Result<StaffSession, ConsoleError> {
        let (secret, state) = secret.zip(query.get("state")).ok_or(LoginError::ForeignLogin)?;
        let error = query.get("error").map_or("no code", String::as_str);
        let code = query
            .get("code")
            .ok_or_else(|| LoginError::Provider(format!("it refuses ({error:.40})")))?;
        let (tokens, name) = self
            .require_provider()?
            .finish_login(secret, state, code, (self.router.clock)())
            .await?;
        let mut session = self.create_session(tokens.access_token, tokens.refresh_token).await?;
        session.login.name = name.unwrap_or(session.login.name);
        Ok(session)
    }

    /// Checks a token or an API key as the API does. Only a person who may read the law gets a session.
    pub(super) async fn verify_token(&self, token: &str) -> Result<VerifiedToken, Failure> {
        let header = format!("Bearer {token}").parse().ok().map(|value| (AUTHORIZATION, value));
        self.router.tokens.fetch_missing_key(&HeaderMap::from_iter(header)).await;
        let tokens = &self.router.tokens;
        let now = (self.router.clock)();
        let verified = if is_server_key(token) {
            if tokens.lacks_server_key(token) {
                self.router.ask_for_key(token).await?;
            }
            tokens.verify_server_key(
                token,
                &NamedUser::default(),
                &self.router.config.location,
                now,
            )?
        } else {
            tokens.verify(token, now)?
        };
        verified.require_scope(TokenScope::PolicyRead).map(|()| verified)
    }

    pub(super) async fn create_session(
        &self,
        access: String,
        refresh: Option<String>,
    ) -> Result<StaffSession, Failure> {
        let token = self.verify_token(&access).await?;
        let (issuer, name) = match &token.api_key {
            Some(key) => (&token.signer, key.name.as_str()),
            None => (&token.issuer, token.subject.as_str()),
        };
        let person = name.strip_prefix(STAFF_KEY_PREFIX).filter(|_| token.api_key.is_some());
        let expires = token.expires;
        let login = StaffLogin {
            name: name.to_owned(),
            account: sha256_hex(format!("{}\n{name}", issuer.as_str()).as_bytes()),
            person: person.map(str::to_owned),
            csrf_token: generate_secret(),
            dev_site: None,
            scopes: token.scopes.clone(),
        };
        let tokens = SessionTokens { access, expires, refresh };
        Ok(StaffSession { login, browser_key: None, tokens: tokens.into() })
    }

    /// Replaces the browser's session, and sends the browser to `target`.
    pub(super) fn enter_console(
        &self,
        session: Arc<StaffSession>,
        headers: &HeaderMap,
        target: &str,
    ) -> Response {
        self.end_session(headers);
        let cookie = self.config.format_cookie(
            SESSION_COOKIE,
            &self.sessions.insert(session),
            SESSION_LIFETIME,
        );
        ([(SET_COOKIE, cookie)], Redirect::to(limit_target(target))).into_response()
    }

    pub(super) fn end_session(&self, headers: &HeaderMap) {
        if let Some(id) = self.config.read_cookie(headers, SESSION_COOKIE) {
            self.sessions.remove(id);
        }
    }

    /// Returns the session's access token, and renews it shortly before its end. A failed renewal is not repeated.
    pub(super) async fn find_valid_token(&self, session: &StaffSession) -> Option<String> {
        let mut tokens = session.tokens.lock().await;
        if tokens.expires <= (self.router.clock)().plus_ms(RENEWAL_MARGIN_MS)
            && let Some(refresh) = &tokens.refresh
        {
            match self.require_provider().ok()?.renew_tokens(refresh).await {
                Ok(renewed) => {
                    tokens.access = renewed.access_token;
                    tokens.refresh = renewed.refresh_token.or(tokens.refresh.take());
                }
                Err(_) => tokens.refresh = None,
            }
        }
        tokens.expires = self.verify_token(&tokens.access).await.ok()?.expires;
        Some(tokens.access.clone())
    }
}
