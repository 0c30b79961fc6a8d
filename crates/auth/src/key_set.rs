//! A set of public keys in the format of RFC 7517.

use std::fmt;
use std::sync::Arc;

use bailiwick_base::config_file::strip_byte_order_mark;
use jsonwebtoken::{Algorithm, DecodingKey};
use serde::Deserialize;
use serde_json::Value;

use super::header::parse_algorithm;

pub(super) const KEY_SET_BYTES_MAX: usize = 1 << 20;
const ED25519_BYTES: usize = 32;
/// An uncompressed point: one byte for the form, then both coordinates.
const P256_BYTES: usize = 65;
const P384_BYTES: usize = 97;
/// The length of a modulus of 2048 bits in base64.
const RSA_MODULUS_CHARS_MIN: usize = 342;

/// A public key and the only algorithm that it is used with.
pub(super) struct VerifyingKey {
    /// Keys of different algorithms may share an id (RFC 7517, section 4.5).
    kid: Option<String>,
    pub(super) algorithm: Algorithm,
    pub(super) key: DecodingKey,
}

impl VerifyingKey {
    pub(super) fn from_ed25519(public: &[u8]) -> Self {
        Self { kid: None, algorithm: Algorithm::EdDSA, key: DecodingKey::from_ed_der(public) }
    }
}

/// The keys that sign tokens. An empty set verifies none.
pub(super) struct KeySet {
    text: Vec<u8>,
    keys: Vec<Arc<VerifyingKey>>,
    /// The reason why none of the listed keys is of use.
    problem: Option<String>,
}

#[derive(Deserialize)]
struct RawKeySet {
    keys: Vec<Value>,
}

#[derive(Deserialize)]
struct RawKey {
    kty: String,
    crv: Option<String>,
    kid: Option<String>,
    #[serde(rename = "use")]
    purpose: Option<String>,
    key_ops: Option<Vec<String>>,
    alg: Option<String>,
    x: Option<String>,
    y: Option<String>,
    n: Option<String>,
    e: Option<String>,
}

impl KeySet {
    /// Reads a set. A key at fault is skipped, so the others still count.
    pub(super) fn parse(text: Vec<u8>) -> Result<Self, String> {
        let raw: RawKeySet = serde_json::from_slice(strip_byte_order_mark(&text))
            .map_err(|error| format!("not a JWKS: {error}"))?;
        let mut keys = Vec::new();
        let mut problem = None;
        let lists_keys = !raw.keys.is_empty();
        for key in raw.keys {
            match parse_key(key) {
                Ok(found) => keys.extend(found),
                Err(fault) => {
                    tracing::warn!(problem = fault, "a key of the key set is skipped");
                    problem.get_or_insert(fault);
                }
            }
        }
        let problem =
            problem.unwrap_or_else(|| "no Ed25519, P-256, P-384 or RSA key in it".to_owned());
        Ok(Self { text, problem: (lists_keys && keys.is_empty()).then_some(problem), keys })
    }

    pub(super) fn text(&self) -> &[u8] {
        &self.text
    }

    pub(super) fn problem(&self) -> Option<&str> {
        self.problem.as_deref()
    }

    /// Returns the key with this id. The only key of an algorithm needs no id, neither in the set nor in the token.
    pub(super) fn find_key(
        &self,
        kid: Option<&str>,
        algorithm: Algorithm,
    ) -> Option<Arc<VerifyingKey>> {
        let candidates = || self.keys.iter().filter(|key| key.algorithm == algorithm);
        let needs_no_id = |key: &&Arc<VerifyingKey>| {
            (kid.is_none() || key.kid.is_none()) && candidates().count() == 1
        };
        let named = candidates().find(|key| key.kid.as_deref() == kid);
        named.or_else(|| candidates().next().filter(needs_no_id)).cloned()
    }

    /// Returns true if this very set holds `key`. A set that was read anew holds none of the old ones.
    pub(super) fn has_key(&self, key: &Arc<VerifyingKey>) -> bool {
        self.keys.iter().any(|own| Arc::ptr_eq(own, key))
    }
}

impl fmt::Debug for KeySet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeySet({} keys)", self.keys.len())
    }
}

/// Returns a key once for each of its algorithms. Keys for other purposes have none.
fn parse_key(raw: Value) -> Result<Vec<Arc<VerifyingKey>>, String> {
    let raw: RawKey = serde_json::from_value(raw).map_err(|error| format!("not a JWK: {error}"))?;
    let is_allowed = |algorithm: &&Algorithm| {
        raw.alg.as_deref().is_none_or(|name| parse_algorithm(name) == Some(**algorithm))
    };
    let decode = |&algorithm| {
        let kid = raw.kid.as_deref().unwrap_or_default();
        let key = raw
            .decode(algorithm)
            .ok_or_else(|| format!("key `{kid}` is malformed or too short"))?;
        Ok(Arc::new(VerifyingKey { kid: raw.kid.clone(), algorithm, key }))
    };
    raw.signature_algorithms().iter().filter(is_allowed).map(decode).collect()
}

impl RawKey {
    fn signature_algorithms(&self) -> &'static [Algorithm] {
        let is_signing_use = self.purpose.as_deref().is_none_or(|purpose| purpose == "sig");
        let may_verify = self.key_ops.as_ref().is_none_or(|operations| {
            operations.is_empty() || operations.iter().any(|op| op == "verify" || op == "sign")
        });
        match (self.kty.as_str(), self.crv.as_deref()) {
            _ if !is_signing_use || !may_verify => &[],
            ("OKP", Some("Ed25519")) => &[Algorithm::EdDSA],
            ("EC", Some("P-256")) => &[Algorithm::ES256],
            ("EC", Some("P-384")) => &[Algorithm::ES384],
            ("RSA", _) => &[Algorithm::RS256, Algorithm::PS256],
            _ => &[],
        }
    }

    fn decode(&self, algorithm: Algorithm) -> Option<DecodingKey> {
        // Some providers pad their numbers, although the format forbids it.
        let [x, y, n, e] = [&self.x, &self.y, &self.n, &self.e]
            .map(|number| number.as_deref().map(|text| text.trim_end_matches('=')));
        let (key, bytes) = match algorithm {
            Algorithm::EdDSA => (DecodingKey::from_ed_components(x?), ED25519_BYTES),
            Algorithm::ES256 => (DecodingKey::from_ec_components(x?, y?), P256_BYTES),
            Algorithm::ES384 => (DecodingKey::from_ec_components(x?, y?), P384_BYTES),
            _ => {
                let n = n.filter(|n| n.len() >= RSA_MODULUS_CHARS_MIN)?;
                return DecodingKey::from_rsa_components(n, e?).ok();
            }
        };
        // A verifier would take a key of another length, and then refuse every token.
        key.ok().filter(|key| key.try_get_as_bytes().is_ok_and(|key| key.len() == bytes))
    }
}
