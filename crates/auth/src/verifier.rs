//! Verifies a token with the keys of the issuer that it names, and with no others.

use std::collections::BTreeMap;
use std::sync::{Arc, Once};

use bailiwick_base::TaskSupervisor;
use bailiwick_core::ids::{Issuer, UnixMillis};
use bailiwick_core::policy::Service;
use http::HeaderMap;
use http::header::AUTHORIZATION;
use parking_lot::RwLock;

use super::cache::{CachedToken, VerifiedTokenCache};
use super::claims::TokenClaims;
use super::explain::CHANGING_SUBJECT;
use super::header::SignedToken;
use super::jwks_refresh::ProviderKeys;
use super::key_file::KeyFile;
use super::key_set::{KeySet, VerifyingKey};
use super::server_keys::ServerKeyTable;
use super::settings::IssuerRules;
use super::{TokenRefusal, TokenSettings, TokenSetupError, VerifiedToken, crypto};

/// Verifies the tokens of all trusted issuers.
#[derive(Debug)]
pub struct TokenVerifier {
    pub(super) issuers: BTreeMap<Issuer, TrustedIssuer>,
    pub(super) verified_tokens: VerifiedTokenCache,
    pub(super) server_keys: RwLock<Arc<ServerKeyTable>>,
    pub(super) merges_unmarked_guests: bool,
    service: Service,
    pub(super) default_key_service: Option<Service>,
    pub(super) undecided_issuer: Option<Issuer>,
    subject_warning: Once,
}

#[derive(Debug)]
pub(super) struct TrustedIssuer {
    pub(super) rules: IssuerRules,
    keys: KeySource,
}

#[derive(Debug)]
enum KeySource {
    File(KeyFile),
    Provider(Arc<ProviderKeys>),
}

impl TokenVerifier {
    /// Creates a verifier and reads the files with keys. [`Self::follow_providers`] fetches the other keys.
    ///
    /// # Errors
    /// [`TokenSetupError`] when a file can't be read, or none of its keys can be used.
    pub fn open(settings: TokenSettings) -> Result<Self, TokenSetupError> {
        crypto::install_provider();
        let service = settings.service();
        let default_key_service = settings.find_default_key_service();
        let undecided_issuer = settings.find_undecided_issuer().cloned();
        let mut issuers = BTreeMap::new();
        for (name, rules) in settings.issuers {
            let keys = match &rules.jwks {
                Some(path) => KeySource::File(KeyFile::open(path.clone())?),
                None => KeySource::Provider(Arc::new(ProviderKeys::new(name.clone()))),
            };
            issuers.insert(name, TrustedIssuer { rules, keys });
        }
        Ok(Self {
            issuers,
            verified_tokens: VerifiedTokenCache::default(),
            server_keys: RwLock::default(),
            merges_unmarked_guests: settings.merges_unmarked_guests,
            service,
            default_key_service,
            undecided_issuer,
            subject_warning: Once::new(),
        })
    }

    /// Returns the kind of service of the installation.
    pub fn service(&self) -> Service {
        self.service
    }

    /// Keeps the keys of OpenID providers up to date. A provider that is down holds up neither the start nor the others.
    pub fn follow_providers(&self, tasks: &TaskSupervisor) {
        for provider in self.issuers.values().filter_map(|issuer| issuer.keys.as_provider()) {
            tasks.spawn_cancellable("provider keys", Arc::clone(provider).keep_fresh());
        }
    }

    /// Waits for a provider's keys, if the request's token names one that is not known yet.
    pub async fn fetch_missing_key(&self, headers: &HeaderMap) {
        if let Some(provider) = self.find_outdated_provider(headers) {
            provider.wait_for_fetch().await;
        }
    }

    fn find_outdated_provider(&self, headers: &HeaderMap) -> Option<&ProviderKeys> {
        self.issuers.values().find_map(|issuer| issuer.keys.as_provider())?;
        let (_, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.rsplit_once(' ')?;
        if self.verified_tokens.get(token).is_some() {
            return None;
        }
        let signed = SignedToken::parse(token).ok()?;
        let provider = self.find_issuer(&signed.claims).ok()?.keys.as_provider()?;
        let keys = provider.current().ok();
        let key = keys.and_then(|keys| keys.find_key(signed.kid.as_deref(), signed.algorithm));
        key.is_none().then_some(provider)
    }

    /// Verifies a token at the time `now`.
    ///
    /// # Errors
    /// [`TokenRefusal`] with the reason why the token was refused.
    pub fn verify(&self, token: &str, now: UnixMillis) -> Result<VerifiedToken, TokenRefusal> {
        if let Some(cached) = self.verified_tokens.get(token) {
            if let Some(minter) = self.find_minter(&cached.claims)? {
                // The domain may have replaced its key since.
                if minter.signer.key.try_get_as_bytes().ok()
                    != cached.key.key.try_get_as_bytes().ok()
                {
                    return Err(TokenRefusal::Signature);
                }
                return minter.check_minted(&cached.claims, now);
            }
            let issuer = self.find_issuer(&cached.claims)?;
            if issuer.keys.current(now)?.has_key(&cached.key) {
                return cached.claims.check(&issuer.rules, now);
            }
        }
        let signed = SignedToken::parse(token)?;
        if let Some(minter) = self.find_minter(&signed.claims)? {
            let claims = signed.verify(&minter.signer)?;
            let key = Arc::clone(&minter.signer);
            let checked = minter.check_minted(&claims, now);
            self.verified_tokens.insert(token, CachedToken { key, claims });
            return checked;
        }
        let issuer = self.find_issuer(&signed.claims)?;
        let verified =
            issuer.keys.find_key(&signed, now).and_then(|key| Ok((signed.verify(&key)?, key)));
        // A wrong signature can mean a new key as well, since keys need no id.
        if let (Err(_), Some(provider)) = (&verified, issuer.keys.as_provider()) {
            provider.request_fetch();
        }
        let (claims, key) = verified?;
        let checked = claims.check(&issuer.rules, now);
        if claims.has_changing_subject(&issuer.rules) {
            self.subject_warning.call_once(|| tracing::warn!("{CHANGING_SUBJECT}"));
        }
        self.verified_tokens.insert(token, CachedToken { key, claims });
        checked
    }

    pub(super) fn find_issuer(&self, claims: &TokenClaims) -> Result<&TrustedIssuer, TokenRefusal> {
        let named = claims.issuer()?;
        self.issuers.get(&named).ok_or_else(|| {
            let bare = named.as_str().trim_end_matches('/');
            let is_near = self.issuers.keys().any(|own| own.as_str().trim_end_matches('/') == bare);
            if is_near { TokenRefusal::IssuerSlash } else { TokenRefusal::Issuer }
        })
    }

    /// Checks the claims of a token, as [`Self::verify`] does after it has checked the signature.
    #[cfg(feature = "fuzzing")]
    pub(crate) fn check_claims(
        &self,
        claims: serde_json::Map<String, serde_json::Value>,
        now: UnixMillis,
    ) -> Result<VerifiedToken, TokenRefusal> {
        let claims = TokenClaims::new(claims);
        claims.check(&self.find_issuer(&claims)?.rules, now)
    }
}

impl KeySource {
    fn as_provider(&self) -> Option<&Arc<ProviderKeys>> {
        match self {
            Self::File(_) => None,
            Self::Provider(provider) => Some(provider),
        }
    }

    fn current(&self, now: UnixMillis) -> Result<Arc<KeySet>, TokenRefusal> {
        match self {
            Self::File(file) => Ok(file.current(now)),
            Self::Provider(provider) => {
                provider.current().map_err(|problem| TokenRefusal::NoKeys { problem })
            }
        }
    }

    fn find_key(
        &self,
        token: &SignedToken<'_>,
        now: UnixMillis,
    ) -> Result<Arc<VerifyingKey>, TokenRefusal> {
        let refusal =
            if token.kid.is_some() { TokenRefusal::UnknownKey } else { TokenRefusal::MissingKeyId };
        self.current(now)?.find_key(token.kid.as_deref(), token.algorithm).ok_or(refusal)
    }
}
