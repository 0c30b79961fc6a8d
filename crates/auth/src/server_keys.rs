//! Server keys, and the tokens that they mint.
//!
//! A key is a small issuer. The user that it names in headers is checked as the claims of a token are. A minted token is
//! signed by the key's domain and names the key in `iss`, so it ends when the key is revoked.
//!
//! A domain also mints tokens without a key: its desk shows them to other domains, and its audit to routers. They have
//! the same limits.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, Issuer, Jurisdiction, Subject, UnixMillis};
use bailiwick_core::limits::TOKEN_LIFE_S_MAX;
use bailiwick_core::policy::Service;
use bailiwick_proto::edge::NamedUser;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1::ServerKey;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest::{SHA256, digest};
use ring::rand::SystemRandom;
use serde_json::{Value, json};

use super::claims::TokenClaims;
use super::header::SignedToken;
use super::key_set::VerifyingKey;
use super::settings::{AUDIENCE_DEFAULT, IssuerRules};
use super::{TokenRefusal, TokenScope, TokenVerifier, VerifiedToken};

/// The start of every key. Scanners for leaked secrets can look for it.
const KEY_PREFIX: &str = "bwk_";
const ISSUER_PREFIX: &str = "bailiwick-key:";
const DOMAIN_PREFIX: &str = "bailiwick-domain:";
/// The app that a domain's own tokens name.
const DOMAIN_CLIENT: &str = "bailiwick";
const DOMAIN_TOKEN_LIFE_S: i64 = 900;
/// The texts that programs write for a missing value. As an id, each would give strangers one history.
const MISSING_VALUES: [&str; 7] =
    ["undefined", "null", "NULL", "None", "nil", "NaN", "[object Object]"];

/// The part that an API key has in a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyUse {
    /// The key's domain. It speaks only for the users who live there.
    pub domain: DomainId,
    /// The key's name.
    pub name: String,
    /// The requests a second that a router takes from the key.
    pub quota: u32,
    /// The way in which the key takes part.
    pub mode: KeyMode,
    /// Whether the key may raise a stored age or change a stored home. That needs the scope `events` or `person`.
    pub can_correct_facts: bool,
}

impl KeyUse {
    /// Returns whether the key stands for its domain itself, as at the desk.
    pub fn is_domain(&self) -> bool {
        self.name.is_empty()
    }

    /// Returns the failure for a user who lives in another domain.
    pub fn refuse_foreign_user(&self, home: &DomainId) -> Failure {
        let message = format!(
            "the API key belongs to domain {}, and this user lives in {home}: use a key of {home}",
            self.domain
        );
        Failure::new(ErrorKind::Refused, message)
    }
}

/// The way in which an API key takes part in a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyMode {
    /// The request has the key, and names a user.
    ForUser,
    /// The request has the key, and names no user. The token's subject means nothing then.
    Alone,
    /// The request has a token that the key has minted.
    Minted,
}

/// Returns whether a bearer's text has the form of an API key.
pub fn is_server_key(bearer: &str) -> bool {
    bearer.starts_with(KEY_PREFIX)
}

/// Returns the failure of a request that only an API key may send.
pub fn refuse_without_key() -> Failure {
    Failure::new(ErrorKind::Refused, "this needs an API key; `bailiwick key create` makes one")
}

/// Returns a new key and its hash. The key has 256 random bits, so a fast hash protects it. `None` without randomness.
pub fn generate_server_key(domain: &DomainId) -> Option<(String, Vec<u8>)> {
    let secret: [u8; 32] = ring::rand::generate(&SystemRandom::new()).ok()?.expose();
    let key = format!("{KEY_PREFIX}{domain}_{}", URL_SAFE_NO_PAD.encode(secret));
    let hash = hash_key(&key);
    Some((key, hash))
}

fn hash_key(key: &str) -> Vec<u8> {
    digest(&SHA256, key.as_bytes()).as_ref().to_vec()
}

/// Returns a token for the user that a key has named, with the scopes and the expiry of `user`.
pub fn mint_user_token(
    user: &VerifiedToken,
    now: UnixMillis,
    sign: impl Fn(&str) -> Vec<u8>,
) -> String {
    let mut claims = json!({
        "iss": user.signer, "aud": AUDIENCE_DEFAULT, "azp": user.app.azp,
        "iat": now.0 / 1000, "iat_ms": now.0, "exp": user.expires.0 / 1000,
        "sub": user.subject, "home": user.home,
        "age_band": user.age_band, "age_assurance": user.age_assurance.to_string(),
        "scope": user.scopes.iter().map(|scope| scope.as_str()).collect::<Vec<_>>().join(" "),
    });
    user.role.mark_claims(&mut claims);
    sign_claims(claims, sign)
}

/// The user whom a domain's token names.
#[derive(Clone, Copy)]
pub struct TokenUser<'a> {
    /// The issuer that knows the user.
    pub issuer: &'a Issuer,
    /// The user's id at that issuer.
    pub subject: &'a Subject,
    /// The user's home.
    pub home: &'a Jurisdiction,
}

/// Returns a token that a domain mints for one of its users, who counts as an adult.
pub fn mint_domain_token(
    domain: &DomainId,
    TokenUser { issuer, subject, home }: TokenUser<'_>,
    scope: &str,
    now: UnixMillis,
    sign: impl Fn(&str) -> Vec<u8>,
) -> String {
    let claims = json!({
        "iss": format!("{DOMAIN_PREFIX}{domain}"), "aud": AUDIENCE_DEFAULT, "azp": DOMAIN_CLIENT,
        "iat": now.0 / 1000, "exp": now.0 / 1000 + DOMAIN_TOKEN_LIFE_S,
        "users_of": issuer, "sub": subject, "home": home, "age_band": "18+", "scope": scope,
    });
    sign_claims(claims, sign)
}

fn sign_claims(claims: Value, sign: impl Fn(&str) -> Vec<u8>) -> String {
    let parts = [json!({"alg": "EdDSA", "typ": "at+jwt"}), claims];
    let input = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    format!("{input}.{}", URL_SAFE_NO_PAD.encode(sign(&input)))
}

/// One key with the rules for what it says.
pub(super) struct KnownServerKey {
    record: ServerKey,
    domain: DomainId,
    issuer: String,
    rules: IssuerRules,
    pub(super) signer: Arc<VerifyingKey>,
}

impl KnownServerKey {
    /// A record that this release can't read gives no key.
    fn from_record(record: &ServerKey) -> Option<Self> {
        let scopes: BTreeSet<_> =
            record.scopes.iter().filter_map(|word| word.parse().ok()).collect();
        let rules = IssuerRules {
            clients: Some([(record.client.clone(), record.service.parse().ok()?)].into()),
            users_of: Some(record.users_of.parse().ok()?),
            default_scopes: scopes.clone(),
            scopes: Some(scopes),
            lifetime_s_max: TOKEN_LIFE_S_MAX,
            ..IssuerRules::default()
        };
        // A name can be used again after its key was revoked.
        let id = URL_SAFE_NO_PAD.encode(record.hash.get(..6)?);
        Some(Self {
            issuer: format!("{ISSUER_PREFIX}{}:{}:{id}", record.domain, record.name),
            domain: record.domain.parse().ok()?,
            signer: Arc::new(VerifyingKey::from_ed25519(&record.signer)),
            record: record.clone(),
            rules,
        })
    }

    /// Returns the key that stands for a domain itself, when it speaks for the users of an issuer.
    fn from_domain(record: &ServerKey, users_of: &str) -> Option<Self> {
        Self::from_record(&ServerKey {
            hash: hash_key(&record.domain),
            scopes: TokenScope::OF_USERS.map(|scope| scope.to_string()).into(),
            client: DOMAIN_CLIENT.into(),
            service: "general".into(),
            users_of: users_of.into(),
            ..record.clone()
        })
    }

    fn check_claims(
        &self,
        claims: &TokenClaims,
        mode: KeyMode,
        now: UnixMillis,
    ) -> Result<VerifiedToken, TokenRefusal> {
        if self.record.is_revoked {
            return Err(TokenRefusal::RevokedServerKey);
        }
        let domain = self.domain.clone();
        let name = self.record.name.clone();
        let quota = self.record.quota;
        let has_scope = |scope| self.rules.default_scopes.contains(&scope);
        let can_correct_facts =
            !name.is_empty() && (has_scope(TokenScope::Events) || has_scope(TokenScope::Person));
        let api_key = Some(KeyUse { domain, name, quota, mode, can_correct_facts });
        Ok(VerifiedToken { api_key, ..claims.check(&self.rules, now)? })
    }

    /// Other domains take such a token too, so it has no scope beyond a user's, whatever its domain has signed.
    pub(super) fn check_minted(
        &self,
        claims: &TokenClaims,
        now: UnixMillis,
    ) -> Result<VerifiedToken, TokenRefusal> {
        let mut token = self.check_claims(claims, KeyMode::Minted, now)?;
        token.scopes.retain(|scope| TokenScope::OF_USERS.contains(scope));
        token.child = None;
        Ok(token)
    }
}

/// The keys of all domains, at one version of the ledger.
#[derive(Default)]
pub(super) struct ServerKeyTable {
    version: Option<u64>,
    /// By domain and hash. All domains can read a hash, and one that states it too must not take the key over.
    by_hash: BTreeMap<(String, Vec<u8>), Arc<KnownServerKey>>,
    by_issuer: BTreeMap<String, Arc<KnownServerKey>>,
    domains: BTreeMap<String, ServerKey>,
}

impl ServerKeyTable {
    fn find_key(&self, key: &str) -> Option<Arc<KnownServerKey>> {
        let (domain, _) = key.strip_prefix(KEY_PREFIX)?.split_once('_')?;
        self.by_hash.get(&(domain.to_owned(), hash_key(key))).cloned()
    }
}

impl fmt::Debug for ServerKeyTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ServerKeyTable({} keys)", self.by_hash.len())
    }
}

impl TokenVerifier {
    /// Returns a key with the kind of service that applies to it now. Without this, a key from before the installation
    /// became a social network would miss the rules for minors.
    pub fn resolve_key_service(&self, key: &ServerKey) -> ServerKey {
        let is_default = !key.is_service_named && key.service == Service::General.to_string();
        match self.default_key_service {
            Some(service) if is_default => {
                ServerKey { service: service.to_string(), ..key.clone() }
            }
            _ => key.clone(),
        }
    }

    /// Replaces the API keys, unless they have this version already.
    pub fn adopt_server_keys(
        &self,
        version: u64,
        records: impl IntoIterator<Item: Borrow<ServerKey>>,
    ) {
        if self.server_keys.read().version == Some(version) {
            return;
        }
        let mut table = ServerKeyTable { version: Some(version), ..ServerKeyTable::default() };
        for record in records {
            let record = &self.resolve_key_service(record.borrow());
            if record.name.is_empty() {
                table.domains.insert(record.domain.clone(), record.clone());
            }
            let Some(key) = KnownServerKey::from_record(record).map(Arc::new) else { continue };
            table.by_hash.insert((record.domain.clone(), record.hash.clone()), Arc::clone(&key));
            table.by_issuer.insert(key.issuer.clone(), key);
        }
        *self.server_keys.write() = Arc::new(table);
    }

    /// Returns the issuers under whose names a domain may know users.
    pub fn list_user_issuers(&self, domain: &DomainId) -> BTreeSet<Issuer> {
        let table = Arc::clone(&self.server_keys.read());
        let keys = table.by_issuer.values().filter(|key| key.domain == *domain);
        let providers = self.issuers.iter();
        let providers = providers.map(|(name, own)| own.rules.users_of.as_ref().unwrap_or(name));
        keys.filter_map(|key| key.rules.users_of.as_ref()).chain(providers).cloned().collect()
    }

    /// Returns the other issuer whose ids may name the same people. There is one if a domain has keys from before its first
    /// provider, and `users_of` is not set.
    pub fn find_related_issuer(&self, issuer: &Issuer, domain: &DomainId) -> Option<Issuer> {
        let provider = self.undecided_issuer.as_ref()?;
        let mut issuers = self.list_user_issuers(domain).into_iter();
        let own = issuers.find(|it| it.as_str() == crate::OWN_ISSUER)?;
        if issuer == provider { Some(own) } else { (*issuer == own).then(|| provider.clone()) }
    }

    /// Returns whether a bearer is a key that is not known yet, or a token of such a key.
    pub fn lacks_server_key(&self, bearer: &str) -> bool {
        if is_server_key(bearer) {
            return self.server_keys.read().find_key(bearer).is_none();
        }
        self.verified_tokens.get(bearer).is_none()
            && SignedToken::parse(bearer)
                .is_ok_and(|token| self.find_minter(&token.claims).is_err())
    }

    /// Verifies an API key and the user that it names. Without a user, the home is `location`, unless one is named.
    ///
    /// # Errors
    /// [`TokenRefusal`], for [`TokenRefusal::to_key_failure`].
    pub fn verify_server_key(
        &self,
        key: &str,
        user: &NamedUser,
        location: &Jurisdiction,
        now: UnixMillis,
    ) -> Result<VerifiedToken, TokenRefusal> {
        let known = self.server_keys.read().find_key(key);
        let known = known.ok_or(TokenRefusal::UnknownServerKey)?;
        let (mode, sub, home) = match user.sub.as_deref() {
            Some(sub) if MISSING_VALUES.contains(&sub) => {
                let problem = "it is a word for a missing value; leave it out for a guest";
                return Err(TokenRefusal::Malformed { claim: "sub", problem });
            }
            Some(sub) => (KeyMode::ForUser, sub, user.home.as_deref()),
            None => (KeyMode::Alone, "-", user.home.as_deref().or(Some(location.as_str()))),
        };
        let texts = [
            ("iss", Some(known.issuer.as_str())),
            ("aud", Some(AUDIENCE_DEFAULT)),
            ("azp", Some(&known.record.client)),
            ("sub", Some(sub)),
            ("home", home),
            ("age_band", user.age_band.as_deref()),
            ("age_assurance", user.age_assurance.as_deref()),
        ];
        let claims = texts.into_iter().map(|(name, text)| (name.to_owned(), Value::from(text)));
        let expiry = ("exp".to_owned(), Value::from(now.0 / 1000 + TOKEN_LIFE_S_MAX.cast_signed()));
        known.check_claims(&TokenClaims::new(claims.chain([expiry]).collect()), mode, now)
    }

    /// Returns the key that a token names as its issuer. `None` for the token of a provider.
    pub(super) fn find_minter(
        &self,
        claims: &TokenClaims,
    ) -> Result<Option<Arc<KnownServerKey>>, TokenRefusal> {
        let issuer = claims.0.get("iss").and_then(Value::as_str);
        if let Some(domain) = issuer.and_then(|issuer| issuer.strip_prefix(DOMAIN_PREFIX)) {
            let users_of = claims.0.get("users_of").and_then(Value::as_str).unwrap_or_default();
            let table = self.server_keys.read();
            let key = table.domains.get(domain);
            let key = key.and_then(|record| KnownServerKey::from_domain(record, users_of));
            return key.map(|key| Some(Arc::new(key))).ok_or(TokenRefusal::Issuer);
        }
        let find = |issuer| self.server_keys.read().by_issuer.get(issuer).cloned();
        let minter = issuer.filter(|issuer| issuer.starts_with(ISSUER_PREFIX)).map(find);
        minter.map(|found| found.ok_or(TokenRefusal::UnknownServerKey)).transpose()
    }
}

#[cfg(test)]
mod tests {
    use ring::signature::{Ed25519KeyPair, KeyPair as _};

    use super::*;
    use crate::{TokenRole, TokenSettings};

    const NOW: UnixMillis = UnixMillis(1_800_000_000_000);

    #[test]
    fn a_minted_token_has_only_a_user_s_scopes_and_ends_with_its_key() {
        let [pair, thief] =
            [1, 2].map(|seed| Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap());
        let (key, hash) = generate_server_key(&"eu".parse().unwrap()).unwrap();
        let mut record = ServerKey {
            name: "shop".into(),
            hash,
            scopes: vec!["events".into(), "cluster:admin".into()],
            domain: "eu".into(),
            signer: pair.public_key().as_ref().into(),
            ..ServerKey::default()
        };
        TokenSettings::default().complete_server_key(&mut record, []).unwrap();
        let verifier = TokenVerifier::open(TokenSettings::default()).unwrap();
        assert!(verifier.lacks_server_key(&key));
        let copy = ServerKey { domain: "us".into(), ..record.clone() };
        verifier.adopt_server_keys(1, &[copy.clone(), record.clone(), copy]);

        let ann = NamedUser {
            sub: Some("ann".into()),
            home: Some("Germany".into()),
            ..Default::default()
        };
        let named = verifier.verify_server_key(&key, &ann, &"US".parse().unwrap(), NOW).unwrap();
        assert_eq!(named.api_key.as_ref().unwrap().domain.as_str(), "eu");
        let nobody = NamedUser { sub: Some("undefined".into()), ..ann.clone() };
        let refusal = verifier.verify_server_key(&key, &nobody, &named.home, NOW).unwrap_err();
        assert!(refusal.to_string().contains("leave it out"), "{refusal}");
        let mint = |by: &Ed25519KeyPair| {
            mint_user_token(&named, NOW, |input| by.sign(input.as_bytes()).as_ref().into())
        };
        let minted = verifier.verify(&mint(&pair), NOW).unwrap();
        assert_eq!(
            (&minted.issuer, &minted.subject, minted.home.as_str()),
            (&named.issuer, &named.subject, "DE")
        );
        assert_eq!(minted.scopes, [TokenScope::Events].into());
        assert_eq!(minted.issued_at_max, Some(NOW));
        assert_eq!(verifier.verify(&mint(&thief), NOW), Err(TokenRefusal::Signature));
        assert_eq!(
            verifier.verify(&mint(&pair), NOW.plus_ms(3_700_000)),
            Err(TokenRefusal::Expired)
        );

        let raw: crate::RawTokens =
            serde_json::from_value(json!({"only_marked_guests": false})).unwrap();
        let lax = TokenVerifier::open((&raw).try_into().unwrap()).unwrap();
        let by_default = TokenVerifier::open(crate::TokenSettings::default()).unwrap();
        for (role, expected) in [
            (TokenRole::Guest, [true, true]),
            (TokenRole::Unmarked, [true, false]),
            (TokenRole::DataPage, [false, false]),
        ] {
            let user = VerifiedToken { role, ..named.clone() };
            let token =
                mint_user_token(&user, NOW, |input| pair.sign(input.as_bytes()).as_ref().into());
            let token = verifier.verify(&token, NOW).unwrap();
            assert_eq!([&lax, &by_default].map(|it| it.check_guest(&token).is_ok()), expected);
        }

        let replaced = ServerKey { signer: thief.public_key().as_ref().into(), ..record.clone() };
        verifier.adopt_server_keys(3, &[replaced]);
        assert_eq!(
            verifier.verify(&mint(&pair), NOW),
            Err(TokenRefusal::Signature),
            "it is cached"
        );

        verifier.adopt_server_keys(2, &[ServerKey { is_revoked: true, ..record }]);
        assert_eq!(verifier.verify(&mint(&pair), NOW), Err(TokenRefusal::RevokedServerKey));
    }
}
