//! The login of a browser that an invitation has enrolled, for consoles without a provider.
//!
//! The browser keeps a cookie that only this router can open, with the person's API key and the browser's public key.
//! To log in, it signs a challenge with that key. So a stolen cookie is useless, and revoking either key ends the logins.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use bailiwick_base::secret;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::DAY_MS;
use bailiwick_ledger::PublicKey;
use data_encoding::{BASE64, BASE64URL_NOPAD};
use http::{HeaderMap, StatusCode};
use parking_lot::Mutex;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::signature::{ED25519, UnparsedPublicKey};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::api::StaffCaller;
use super::sessions::generate_secret;
use super::{Console, ConsoleError, SharedConsole};
use crate::config::console::ConsoleConfig;

const ENROLLMENT_DAYS: u32 = 90;
pub(super) const ENROLLMENT_COOKIE: &str = "enrollment";
const CHALLENGE_LIFETIME: Duration = Duration::from_secs(60);
/// A statement has another prefix, so a login's signature can't change the law.
const LOGIN_PREFIX: &str = "bailiwick-login-1\n";
const SECRET_FILE: &str = "console.key";
const ADDRESS_FILE: &str = "console.url";

#[derive(Serialize, Deserialize)]
struct Enrollment {
    server_key: String,
    browser_key: PublicKey,
    ends_ms: i64,
}

pub(super) struct EnrolledBrowsers {
    secret: [u8; 32],
    /// The open challenge of each browser.
    challenges: Mutex<BTreeMap<PublicKey, (String, Instant)>>,
}

fn load_secret(dir: &Path) -> Option<[u8; 32]> {
    let file = dir.join(SECRET_FILE);
    let created =
        if file.exists() { Ok(()) } else { secret::create(&file, &rand::random::<[u8; 32]>()) };
    match created.and_then(|()| secret::read_provided(&file)) {
        Ok(bytes) => bytes.expose().try_into().ok(),
        Err(error) => {
            tracing::warn!(%error, "staff will need a new link after each restart of this router");
            None
        }
    }
}

/// Warns once if the console had another address at the last start.
pub(super) fn check_address(config: &ConsoleConfig) {
    let Some(file) = config.state_dir.as_ref().map(|dir| dir.join(ADDRESS_FILE)) else { return };
    let former = std::fs::read_to_string(&file).ok();
    if former.as_ref() == Some(&config.origin) {
        return;
    }
    if let Some(former) = former {
        tracing::warn!(
            "the console has moved from {former} to {}, and browsers keep their keys for the former address. \
             Staff must bring their recovery keys: see `Move the console` in docs/guides/changing-the-law.md",
            config.origin
        );
    }
    if let Err(error) = secret::replace_public_file(&file, config.origin.as_bytes()) {
        tracing::debug!(%error, "the console's address is not noted");
    }
}

impl EnrolledBrowsers {
    pub(super) fn open(config: &ConsoleConfig) -> Self {
        let dir = config.state_dir.as_deref().filter(|_| config.enrolls_browsers());
        let secret = dir.and_then(load_secret).unwrap_or_else(rand::random);
        Self { secret, challenges: Mutex::default() }
    }

    fn build_cipher(&self) -> Option<LessSafeKey> {
        UnboundKey::new(&CHACHA20_POLY1305, &self.secret).ok().map(LessSafeKey::new)
    }

    fn seal_cookie(&self, enrollment: &Enrollment) -> Option<String> {
        let nonce: [u8; NONCE_LEN] = rand::random();
        let mut bytes = serde_json::to_vec(enrollment).ok()?;
        let unique = Nonce::assume_unique_for_key(nonce);
        self.build_cipher()?.seal_in_place_append_tag(unique, Aad::empty(), &mut bytes).ok()?;
        Some(BASE64URL_NOPAD.encode(&[&nonce[..], &bytes].concat()))
    }

    fn open_cookie(&self, cookie: &str, now: UnixMillis) -> Option<Enrollment> {
        let mut bytes = BASE64URL_NOPAD.decode(cookie.as_bytes()).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk_mut()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let plain = self.build_cipher()?.open_in_place(nonce, Aad::empty(), sealed).ok()?;
        serde_json::from_slice(plain).ok().filter(|it: &Enrollment| now.0 < it.ends_ms)
    }

    fn issue_challenge(&self, key: PublicKey) -> String {
        let challenge = generate_secret();
        let mut open = self.challenges.lock();
        open.retain(|_, (_, began)| began.elapsed() < CHALLENGE_LIFETIME);
        open.insert(key, (challenge.clone(), Instant::now()));
        challenge
    }

    /// Uses up a browser's challenge. Returns whether `signature` answers it, for the console at `origin`.
    fn take_answer(&self, key: &PublicKey, origin: &str, signature: &str) -> bool {
        let Some((challenge, began)) = self.challenges.lock().remove(key) else { return false };
        let message = format!("{LOGIN_PREFIX}{origin}\n{challenge}");
        let signature = BASE64.decode(signature.as_bytes()).unwrap_or_default();
        began.elapsed() < CHALLENGE_LIFETIME
            && UnparsedPublicKey::new(&ED25519, key.0)
                .verify(message.as_bytes(), &signature)
                .is_ok()
    }
}

impl ConsoleConfig {
    /// Where there is a provider, it alone decides who may still log in.
    pub(super) fn enrolls_browsers(&self) -> bool {
        self.has_links && self.login.is_none()
    }
}

impl Console {
    /// Returns the cookie that enrolls a browser.
    pub(super) fn enroll_browser(
        &self,
        server_key: String,
        browser_key: PublicKey,
    ) -> Option<String> {
        let ends_ms = (self.router.clock)().0 + i64::from(ENROLLMENT_DAYS) * DAY_MS;
        let sealed = self.browsers.seal_cookie(&Enrollment { server_key, browser_key, ends_ms })?;
        let lifetime = Duration::from_secs(24 * 3600) * ENROLLMENT_DAYS;
        let cookie = self.config.format_cookie(ENROLLMENT_COOKIE, &sealed, lifetime);
        self.config.enrolls_browsers().then_some(cookie)
    }

    fn read_enrollment(&self, headers: &HeaderMap) -> Result<Enrollment, ConsoleError> {
        let cookie = self.config.read_cookie(headers, ENROLLMENT_COOKIE);
        let opened = cookie.and_then(|it| self.browsers.open_cookie(it, (self.router.clock)()));
        opened.ok_or(ConsoleError::EndedEnrollment)
    }
}

pub(super) async fn issue_challenge(
    State(console): SharedConsole,
    headers: HeaderMap,
) -> Result<String, ConsoleError> {
    Ok(console.browsers.issue_challenge(console.read_enrollment(&headers)?.browser_key))
}

pub(super) async fn log_in(
    State(console): SharedConsole,
    headers: HeaderMap,
    Json(signature): Json<String>,
) -> Result<Response, ConsoleError> {
    let Enrollment { server_key: token, browser_key, .. } = console.read_enrollment(&headers)?;
    if !console.browsers.take_answer(&browser_key, &console.config.origin, &signature) {
        return Err(ConsoleError::WrongAnswer);
    }
    // A node may know of a revocation a moment before this router does.
    let explain = |error| match error {
        ConsoleError::Api(StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, _) => {
            ConsoleError::EndedEnrollment
        }
        outage => outage,
    };
    let session = console.create_session(token.clone(), None).await;
    let mut session = session.map_err(ConsoleError::from).map_err(explain)?;
    session.browser_key = Some(browser_key);
    let caller = StaffCaller { console: Arc::clone(&console), login: session.login.clone(), token };
    if caller.is_key_revoked(browser_key).await.map_err(explain)? {
        return Err(ConsoleError::RevokedKey);
    }
    Ok(console.enter_console(Arc::new(session), &headers, ""))
}

#[cfg(test)]
mod tests {
    use bailiwick_ledger::STATEMENT_PREFIX;
    use ring::signature::{Ed25519KeyPair, KeyPair as _};

    use super::*;

    const ORIGIN: &str = "https://law.example";

    fn open_browsers(dir: &Path) -> EnrolledBrowsers {
        EnrolledBrowsers { secret: load_secret(dir).unwrap(), challenges: Mutex::default() }
    }

    #[test]
    fn a_cookie_outlasts_a_restart_but_not_its_end_and_opens_at_no_other_router() {
        let [own, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let browser_key = PublicKey([7; 32]);
        let enrollment = Enrollment { server_key: "bwk_eu_1".into(), browser_key, ends_ms: 100 };
        let cookie = open_browsers(own.path()).seal_cookie(&enrollment).unwrap();
        let open = |dir: &Path, cookie: &str, now| {
            open_browsers(dir).open_cookie(cookie, UnixMillis(now)).map(|it| it.server_key)
        };
        assert_eq!(open(own.path(), &cookie, 99).unwrap(), "bwk_eu_1");
        assert_eq!(open(own.path(), &cookie, 100), None);
        assert_eq!(open(other.path(), &cookie, 99), None);
        assert_eq!(open(own.path(), "AAAA", 99), None);
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_counts_once_for_a_minute_and_only_as_a_login_at_this_console() {
        let browsers = open_browsers(tempfile::tempdir().unwrap().path());
        let pair = Ed25519KeyPair::from_seed_unchecked(&[1; 32]).unwrap();
        let key = PublicKey(pair.public_key().as_ref().try_into().unwrap());
        let answer = |prefix: &str, origin: &str| {
            let message = format!("{prefix}{origin}\n{}", browsers.issue_challenge(key));
            BASE64.encode(pair.sign(message.as_bytes()).as_ref())
        };
        let is_taken = |signature: &str| browsers.take_answer(&key, ORIGIN, signature);
        let first = answer(LOGIN_PREFIX, ORIGIN);
        assert!(is_taken(&first) && !is_taken(&first));
        browsers.issue_challenge(key);
        assert!(!is_taken(&first), "it was recorded, and is sent again");
        assert!(!is_taken(&answer(LOGIN_PREFIX, "https://other.example")));
        assert!(!is_taken(&answer(STATEMENT_PREFIX, ORIGIN)));
        let late = answer(LOGIN_PREFIX, ORIGIN);
        tokio::time::advance(CHALLENGE_LIFETIME).await;
        assert!(!is_taken(&late));
    }
}
