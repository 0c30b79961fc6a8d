//! An issuer of tokens for development clusters and tests. It signs with one Ed25519 key.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

use bailiwick_base::durable::{self, FileAccess};
use bailiwick_base::secret;
use bailiwick_core::ids::{Issuer, Jurisdiction, Subject, UnixMillis};
use bailiwick_core::policy::{AgeAssurance, AgeBand};
use jsonwebtoken::jwk::{Jwk, JwkSet, PublicKeyUse, ThumbprintHash};
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header};
use serde_json::json;

use super::{TokenRole, TokenScope, TokenSetupError, crypto};

/// The content of a new token.
#[derive(Clone)]
pub struct NewToken {
    /// The holder of the token.
    pub subject: Subject,
    /// The holder's home jurisdiction.
    pub home: Jurisdiction,
    /// The client app.
    pub azp: String,
    pub age_band: AgeBand,
    /// The scopes of the token.
    pub scopes: BTreeSet<TokenScope>,
    /// The child that a guardian speaks for.
    pub child: Option<Subject>,
    /// The token's lifetime, in seconds.
    pub lifetime_s: u64,
}

impl fmt::Debug for NewToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NewToken").field("scopes", &self.scopes).finish_non_exhaustive()
    }
}

/// An issuer of tokens, with one key.
pub struct TokenMinter {
    issuer: Issuer,
    audience: String,
    kid: String,
    public: Jwk,
    key: EncodingKey,
}

impl fmt::Debug for TokenMinter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenMinter").field("kid", &self.kid).finish_non_exhaustive()
    }
}

impl TokenMinter {
    /// Opens an issuer with the Ed25519 key (PKCS #8 in PEM) in `file`.
    ///
    /// If the file does not exist, it creates a key that only the file's owner may read.
    ///
    /// # Errors
    /// [`TokenSetupError`] when the file can't be read or written, or holds no such key.
    pub fn open(file: &Path, issuer: Issuer, audience: &str) -> Result<Self, TokenSetupError> {
        crypto::install_provider();
        let text = match std::fs::read_to_string(file) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => create_key_file(file)?,
            Err(error) => return Err(TokenSetupError::file(file, error)),
        };
        let bad = |problem: &dyn fmt::Display| TokenSetupError::content(file, problem);
        let pair = rcgen::KeyPair::from_pem(&text).map_err(|error| bad(&error))?;
        if pair.algorithm() != &rcgen::PKCS_ED25519 {
            return Err(bad(&"not an Ed25519 key"));
        }
        let mut public = Jwk::from_decoding_key(
            &DecodingKey::from_ed_der(pair.public_key_raw()),
            Some(Algorithm::EdDSA),
        )
        .map_err(|error| bad(&error))?;
        let kid = public.thumbprint(ThumbprintHash::SHA256).map_err(|error| bad(&error))?;
        public.common.key_id = Some(kid.clone());
        public.common.public_key_use = Some(PublicKeyUse::Signature);
        let key = EncodingKey::from_ed_der(pair.serialized_der());
        Ok(Self { issuer, audience: audience.to_owned(), kid, public, key })
    }

    /// Writes the public key to a JWKS file. A reader finds the old file or the whole new one.
    ///
    /// # Errors
    /// [`TokenSetupError`] when the file can't be written.
    pub fn write_jwks(&self, file: &Path) -> Result<(), TokenSetupError> {
        let set = JwkSet { keys: vec![self.public.clone()] };
        let text = serde_json::to_string_pretty(&set)
            .map_err(|error| TokenSetupError::content(file, error))?;
        secret::replace_public_file(file, text.as_bytes())
            .map_err(|error| TokenSetupError::content(file, error))
    }

    /// Returns a signed token that is valid from `now`.
    ///
    /// # Errors
    /// [`jsonwebtoken::errors::Error`] when the token can't be signed.
    pub fn mint(
        &self,
        token: &NewToken,
        now: UnixMillis,
    ) -> Result<String, jsonwebtoken::errors::Error> {
        self.mint_with_claims(token, None, TokenRole::Unmarked, now)
    }

    /// Returns a signed token that may say how sure the age is, and what the token is for.
    ///
    /// # Errors
    /// As for [`TokenMinter::mint`].
    pub fn mint_with_claims(
        &self,
        token: &NewToken,
        assurance: Option<AgeAssurance>,
        role: TokenRole,
        now: UnixMillis,
    ) -> Result<String, jsonwebtoken::errors::Error> {
        let seconds = u64::try_from(now.0 / 1000).unwrap_or_default();
        let scope = token.scopes.iter().map(|s| s.as_str()).collect::<Vec<_>>().join(" ");
        let mut claims = json!({
            "iss": self.issuer, "aud": self.audience, "iat": seconds, "iat_ms": now.0,
            "exp": seconds.saturating_add(token.lifetime_s), "sub": token.subject,
            "home": token.home, "azp": token.azp, "age_band": token.age_band, "scope": scope,
        });
        if let (Some(child), Some(map)) = (&token.child, claims.as_object_mut()) {
            map.insert("child".to_owned(), json!(child));
        }
        if let (Some(assurance), Some(map)) = (assurance, claims.as_object_mut()) {
            map.insert("age_assurance".to_owned(), json!(assurance));
        }
        role.mark_claims(&mut claims);
        self.sign(&claims)
    }

    fn sign(&self, claims: &serde_json::Value) -> Result<String, jsonwebtoken::errors::Error> {
        let header = Header { kid: Some(self.kid.clone()), ..Header::new(Algorithm::EdDSA) };
        jsonwebtoken::encode(&header, claims, &self.key)
    }

    #[cfg(test)]
    pub(super) fn sign_raw(&self, claims: &serde_json::Value) -> String {
        self.sign(claims).unwrap()
    }

    /// Signs claims under a header of any content.
    #[cfg(test)]
    pub(super) fn sign_with_header(
        &self,
        header: &serde_json::Value,
        claims: &serde_json::Value,
    ) -> String {
        use base64::Engine as _;
        let [header, claims] = [header, claims]
            .map(|part| base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(part.to_string()));
        let message = format!("{header}.{claims}");
        let signature =
            jsonwebtoken::crypto::sign(message.as_bytes(), &self.key, Algorithm::EdDSA).unwrap();
        format!("{message}.{signature}")
    }

    #[cfg(test)]
    pub(super) fn kid(&self) -> &str {
        &self.kid
    }
}

fn create_key_file(file: &Path) -> Result<String, TokenSetupError> {
    let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519)
        .map_err(|error| TokenSetupError::content(file, error))?;
    let text = pair.serialize_pem();
    durable::create_file(file, FileAccess::Private, text.as_bytes())
        .map_err(|error| TokenSetupError::file(file, error))?;
    Ok(text)
}
