//! Ed25519 keys of people and domains.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use data_encoding::HEXLOWER;
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::LedgerRefusal;

/// A public key. Its text is base64.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct PublicKey(pub [u8; 32]);

impl PublicKey {
    pub(crate) fn from_slice(bytes: &[u8]) -> Result<Self, LedgerRefusal> {
        let message = "a key is the base64 of 32 bytes; `bailiwick policy key` prints it";
        bytes.try_into().map(Self).map_err(|_| LedgerRefusal::invalid("key", message))
    }

    pub(crate) fn verify(&self, message: &[u8], signature: &[u8]) -> Result<(), LedgerRefusal> {
        let verified = UnparsedPublicKey::new(&ED25519, self.0).verify(message, signature);
        verified.map_err(|_| LedgerRefusal::WrongSignature)
    }
}

impl FromStr for PublicKey {
    type Err = LedgerRefusal;

    fn from_str(text: &str) -> Result<Self, LedgerRefusal> {
        Self::from_slice(&BASE64.decode(text.trim()).unwrap_or_default())
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&BASE64.encode(self.0))
    }
}

impl TryFrom<String> for PublicKey {
    type Error = LedgerRefusal;

    fn try_from(text: String) -> Result<Self, LedgerRefusal> {
        text.parse()
    }
}

impl From<PublicKey> for String {
    fn from(key: PublicKey) -> Self {
        key.to_string()
    }
}

/// A private key.
pub struct SigningKey(Ed25519KeyPair);

impl SigningKey {
    /// Derives the key from 32 random bytes.
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        // INVARIANT: ring refuses only seeds of another length.
        let pair = Ed25519KeyPair::from_seed_unchecked(seed);
        Self(pair.unwrap_or_else(|_| unreachable!("a seed has 32 bytes")))
    }

    /// Reads a key in the form PKCS #8. Returns `None` for any other content.
    pub fn from_pkcs8(der: &[u8]) -> Option<Self> {
        Ed25519KeyPair::from_pkcs8_maybe_unchecked(der).ok().map(Self)
    }

    /// Returns the public half.
    pub fn public_key(&self) -> PublicKey {
        let mut key = [0; 32];
        key.copy_from_slice(self.0.public_key().as_ref());
        PublicKey(key)
    }

    pub(crate) fn sign(&self, message: &[u8]) -> Vec<u8> {
        self.0.sign(message).as_ref().to_vec()
    }
}

/// Returns the SHA-256 of `content`, as `sha256sum` prints it.
pub fn sha256_hex(content: &[u8]) -> String {
    HEXLOWER.encode(&Sha256::digest(content))
}

/// Hashes several parts. Their lengths count too, so that no byte can move from one part to the next.
pub(crate) fn hash_parts(parts: &[&[u8]]) -> [u8; 32] {
    let add = |hash: Sha256, part: &&[u8]| {
        hash.chain_update((part.len() as u64).to_be_bytes()).chain_update(part)
    };
    parts.iter().fold(Sha256::new(), add).finalize().into()
}
