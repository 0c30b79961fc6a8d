//! The header and the signature of a token.
//!
//! `jsonwebtoken` does not know the algorithm name `Ed25519` and ignores `crit`. So the header is read here, and the
//! crate checks only the signature.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::Algorithm;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::claims::TokenClaims;
use super::key_set::VerifyingKey;
use super::{TOKEN_BYTES_MAX, TokenRefusal};

/// Returns the algorithm of a name in a token or in a key set. `Ed25519` is the new name of `EdDSA` (RFC 9864).
pub(super) fn parse_algorithm(name: &str) -> Option<Algorithm> {
    match name {
        "EdDSA" | "Ed25519" => Some(Algorithm::EdDSA),
        "ES256" => Some(Algorithm::ES256),
        "ES384" => Some(Algorithm::ES384),
        "RS256" => Some(Algorithm::RS256),
        "PS256" => Some(Algorithm::PS256),
        _ => None,
    }
}

#[derive(Deserialize)]
struct RawHeader {
    alg: String,
    kid: Option<String>,
    /// The extensions that a verifier must know (RFC 7515, section 4.1.11). None is known here.
    crit: Option<IgnoredAny>,
}

/// A token that was read. Its signature is not verified yet.
pub(super) struct SignedToken<'a> {
    /// The id of the key that signed the token.
    pub(super) kid: Option<String>,
    pub(super) algorithm: Algorithm,
    /// Header and claims, as they were signed.
    message: &'a str,
    /// Until the signature is verified, they only tell whose keys to use.
    pub(super) claims: TokenClaims,
    signature: &'a str,
}

impl<'a> SignedToken<'a> {
    pub(super) fn parse(token: &'a str) -> Result<Self, TokenRefusal> {
        if token.len() > TOKEN_BYTES_MAX {
            return Err(TokenRefusal::TooLarge { bytes: token.len() });
        }
        let malformed = TokenRefusal::InvalidFormat;
        let (message, signature) = token.rsplit_once('.').ok_or(malformed.clone())?;
        let (header, claims) = message.split_once('.').ok_or(malformed.clone())?;
        let header: RawHeader = decode_json(header)?;
        let algorithm = parse_algorithm(&header.alg).ok_or(malformed)?;
        if header.crit.is_some() {
            return Err(TokenRefusal::CriticalHeader);
        }
        let claims = TokenClaims::new(decode_json(claims)?);
        Ok(Self { kid: header.kid, algorithm, message, claims, signature })
    }

    /// Verifies the signature and returns the claims.
    pub(super) fn verify(self, key: &VerifyingKey) -> Result<TokenClaims, TokenRefusal> {
        let message = self.message.as_bytes();
        match jsonwebtoken::crypto::verify(self.signature, message, &key.key, key.algorithm) {
            Ok(true) => Ok(self.claims),
            Ok(false) => Err(TokenRefusal::Signature),
            Err(_) => Err(TokenRefusal::InvalidFormat),
        }
    }
}

fn decode_json<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, TokenRefusal> {
    let json = URL_SAFE_NO_PAD.decode(text).map_err(|_| TokenRefusal::InvalidFormat)?;
    serde_json::from_slice(&json).map_err(|_| TokenRefusal::InvalidFormat)
}
