//! Bearer tokens, API keys and OpenID logins.
//!
//! Router and node verify a token in the same way, and neither trusts the other's result.
//!
//! | module | job |
//! |---|---|
//! | `access`, `verifier` | the check of a token. `header` has the algorithms, `claims` the claims, `cache` the results |
//! | `settings` | the issuers, and what each may grant |
//! | `key_set`, `key_file`, `jwks_refresh` | an issuer's keys, from a file or from its provider |
//! | `server_keys`, `named_user` | a backend's keys, the tokens that they mint, and the headers that name their user |
//! | `role` | the tokens of guests, and of links to *My data* |
//! | `login` | the code flow at an OpenID provider |
//! | `http_client` | the trust and the proxy of every outgoing HTTP client |
//! | `mint`, `explain` | tokens for development, and the reading of a token for `doctor` |

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{Issuer, Jurisdiction, Subject, UnixMillis};
use bailiwick_core::policy::{AgeAssurance, AgeBand, Service};
use bailiwick_proto::failure::Failure;

mod access;
mod cache;
mod claims;
mod crypto;
mod explain;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod header;
mod http_client;
mod jwks_refresh;
mod key_file;
mod key_set;
mod login;
mod mint;
mod named_user;
mod role;
mod server_keys;
mod settings;
mod verifier;

pub use access::check_access;
pub use bailiwick_proto::token_scope::{STAFF_KEY_PREFIX, TokenScope};
pub use explain::TokenReading;
pub use http_client::{client_builder_for, direct_client_builder, https_client_builder};
pub use jwks_refresh::parse_safe_url;
pub use key_file::TokenSetupError;
pub use login::{GrantedTokens, LoginClient, LoginError, LoginSettings};
pub use mint::{NewToken, TokenMinter};
pub use named_user::{claim_to_header, read_named_user};
pub use role::TokenRole;
pub use server_keys::{
    KeyMode, KeyUse, TokenUser, generate_server_key, is_server_key, mint_domain_token,
    mint_user_token, refuse_without_key,
};
pub use settings::{OWN_ISSUER, RawTokens, SettingProblem, TokenSettings};
pub use verifier::TokenVerifier;

/// The size of the largest token, in bytes.
pub const TOKEN_BYTES_MAX: usize = 16 << 10;

/// The content of a verified token. `Debug` shows only the scopes.
#[derive(Clone, PartialEq, Eq)]
pub struct VerifiedToken {
    /// The issuer under whose name the user is known: the token's own, or the one in its setting `users_of`.
    pub issuer: Issuer,
    /// The issuer that signed the token.
    pub signer: Issuer,
    /// The places whose users the signer may speak for; `None` for all.
    pub homes: Option<Arc<[Jurisdiction]>>,
    /// The holder of the token.
    pub subject: Subject,
    /// The user's home jurisdiction. It is well-formed, but this cluster may not know it.
    pub home: Jurisdiction,
    /// The client app.
    pub app: ClientApp,
    /// The age band of [`Self::user_subject`]. For a guardian's token that is the child's.
    pub age_band: AgeBand,
    /// The certainty of that age.
    pub age_assurance: AgeAssurance,
    /// The scopes of the token.
    pub scopes: BTreeSet<TokenScope>,
    /// The use for which the token was issued.
    pub role: TokenRole,
    /// The child that the holder speaks for. Only tokens with [`TokenScope::Guardian`] have one.
    pub child: Option<Subject>,
    /// The latest time at which the token can have been issued, if it says so.
    pub issued_at_max: Option<UnixMillis>,
    /// The time when the token expires.
    pub expires: UnixMillis,
    /// The API key that authenticated the request, if any.
    pub api_key: Option<KeyUse>,
}

/// A registered client app.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientApp {
    /// The app's id, from the claim `azp`.
    pub azp: String,
    /// The kind of service that the app is registered as.
    pub service: Service,
}

impl VerifiedToken {
    /// Returns the user that the request is about. If a guardian speaks for a child, that is the child.
    pub fn user_subject(&self) -> &Subject {
        self.child.as_ref().unwrap_or(&self.subject)
    }

    /// Returns whether the signer may speak for the users of a home.
    pub fn may_speak_for(&self, home: &Jurisdiction) -> bool {
        self.homes.as_ref().is_none_or(|homes| homes.iter().any(|place| home.is_within(place)))
    }

    /// Returns whether the signer names the users of another issuer, but only those of some homes. A stored user's home
    /// must then be checked too, since the signer writes the claim `home` itself.
    pub fn names_only_some_users(&self) -> bool {
        self.homes.is_some() && self.signer != self.issuer
    }

    /// Returns true if the token allows `scope` for [`Self::user_subject`].
    ///
    /// A guardian's token allows for the child what `person` allows users for themselves. Without a child, the scope
    /// `guardian` allows nothing.
    pub fn has_scope(&self, scope: TokenScope) -> bool {
        match (scope, &self.child) {
            (TokenScope::Person | TokenScope::Guardian, Some(_)) => {
                self.scopes.contains(&TokenScope::Guardian)
            }
            (TokenScope::Guardian, None) => false,
            (TokenScope::CatalogWrite, _) if self.scopes.contains(&TokenScope::ItemsWrite) => true,
            _ => self.scopes.contains(&scope),
        }
    }

    /// Checks that [`Self::has_scope`] is true for `scope`.
    ///
    /// # Errors
    /// A [`Failure`] of kind [`ErrorKind::Refused`] that names the scope.
    pub fn require_scope(&self, scope: TokenScope) -> Result<(), Failure> {
        if self.has_scope(scope) {
            return Ok(());
        }
        Err(Failure::new(ErrorKind::Refused, format!("the token lacks the scope `{scope}`")))
    }
}

impl fmt::Debug for VerifiedToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("VerifiedToken").field("scopes", &self.scopes).finish_non_exhaustive()
    }
}

/// A token was refused. The message contains no part of the token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenRefusal {
    /// The token is larger than [`TOKEN_BYTES_MAX`].
    #[error("the token has {bytes} bytes, at most {TOKEN_BYTES_MAX} are allowed")]
    TooLarge {
        /// The size of the token.
        bytes: usize,
    },
    /// The text is not a signed token, or its signature algorithm is not accepted.
    #[error("the token is not a JWT signed with RS256, PS256, ES256, ES384 or EdDSA")]
    InvalidFormat,
    /// The header asks for extensions of the format.
    #[error("the token's header asks for extensions (crit), and none is supported")]
    CriticalHeader,
    /// The header names no key.
    #[error("the token's header names no key (kid), and the key set has several or none")]
    MissingKeyId,
    /// The named key is not in the key set.
    #[error("the token's key (kid) is not in the key set")]
    UnknownKey,
    /// The signature does not match the named key.
    #[error("the token's signature is wrong")]
    Signature,
    /// A required claim is missing.
    #[error("the token lacks the claim `{claim}`")]
    Missing { claim: &'static str },
    /// A claim can't be read.
    #[error("the token's claim `{claim}` is malformed: {problem}")]
    Malformed {
        claim: &'static str,
        /// The expected form of the value. The value itself is not shown.
        problem: &'static str,
    },
    /// The issuer is not trusted.
    #[error("the token's issuer (iss) is not trusted here")]
    Issuer,
    /// The issuer is trusted under a name that differs only in a last slash.
    #[error(
        "the token's issuer (iss) differs from the setting `issuer` in the last slash; make them equal"
    )]
    IssuerSlash,
    /// The token is for another audience.
    #[error("the token is for another audience (aud); it must name `{expected}`")]
    Audience {
        /// The audience of this cluster.
        expected: String,
    },
    /// The issuer may not speak for users of this home.
    #[error("the token's issuer may not speak for this home; see the setting `homes`")]
    Home,
    /// The issuer's keys are not known, so the token may well be right.
    #[error("the keys of the token's issuer can't be fetched: {problem}")]
    NoKeys {
        /// The fault and its remedy.
        problem: String,
    },
    /// The client app is not registered.
    #[error("the token's client (azp) is not registered")]
    Client,
    /// No domain has this API key.
    #[error("the API key is not known; `bailiwick key create` makes one")]
    UnknownServerKey,
    /// The API key was revoked, and with it the tokens that it has minted.
    #[error("the API key was revoked")]
    RevokedServerKey,
    /// The token has expired.
    #[error("the token has expired")]
    Expired,
    /// The token is not valid yet.
    #[error("the token is not valid yet")]
    NotYetValid,
    /// The token lives longer than allowed.
    #[error("the token lives longer than {seconds_max} s; see the setting `lifetime_s_max`")]
    LifetimeTooLong {
        /// The longest lifetime.
        seconds_max: u64,
    },
}

impl TokenRefusal {
    /// Returns the failure of a request with an API key. `to_field` names the header or field that stands for a claim.
    pub fn to_key_failure(self, to_field: impl Fn(&str) -> String) -> Failure {
        let (field, problem) = match self {
            Self::Missing { claim } => (to_field(claim), "is missing".to_owned()),
            Self::Malformed { claim, problem } => {
                (to_field(claim), format!("is malformed: {problem}"))
            }
            other => return other.into(),
        };
        Failure::invalid_field(&field, format!("{field} {problem}"))
    }

    /// Returns the error kind. Without keys, a new token would not help.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NoKeys { .. } => ErrorKind::Unavailable,
            _ => ErrorKind::Unauthenticated,
        }
    }
}

impl From<TokenRefusal> for Failure {
    fn from(refusal: TokenRefusal) -> Self {
        Self::new(refusal.kind(), refusal.to_string())
    }
}

#[cfg(test)]
mod tests;
