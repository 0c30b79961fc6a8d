//! A secret of 32 bytes, and the keys and hashes that are derived from it.

use std::sync::Arc;

use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use zeroize::Zeroizing;

use super::error::SealError;

/// Separates this system's derivations from any other use of the same key.
const HKDF_SALT: &[u8] = b"bailiwick v1";

/// 32 secret bytes, wiped when dropped. ring's own key schedules live for one call and are not wiped.
#[derive(Clone)]
pub struct SecretKey(Zeroizing<[u8; 32]>);

impl std::fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SecretKey([redacted])")
    }
}

impl SecretKey {
    /// Takes the bytes.
    pub fn new(bytes: [u8; 32]) -> Self {
        Self(Zeroizing::new(bytes))
    }

    /// Draws a key from the system's randomness.
    ///
    /// # Errors
    /// [`SealError::PrimitiveFailed`] when the system has none.
    pub fn generate() -> Result<Self, SealError> {
        random_bytes(&SystemRandom::new()).map(Self::new)
    }

    /// The bytes, for a primitive.
    pub fn expose_secret(&self) -> &[u8; 32] {
        &self.0
    }

    /// Derives a key for one purpose: HKDF-SHA256 (RFC 5869) with the label as `info`. One block of output takes two
    /// HMACs. They can't fail, unlike ring's call for any length.
    pub fn derive_key(&self, label: &str) -> Self {
        let prk = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, HKDF_SALT), self.0.as_slice());
        let mut expand = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, prk.as_ref()));
        expand.update(label.as_bytes());
        expand.update(&[1]);
        Self(Zeroizing::new(tag_to_bytes(&expand.sign())))
    }

    /// Returns the keyed hash (HMAC-SHA256) of `parts`. Each part is preceded by its length, so that no two lists of
    /// parts read alike.
    pub fn compute_mac(&self, parts: &[&[u8]]) -> [u8; 32] {
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.0.as_slice());
        let mut context = hmac::Context::with_key(&key);
        for part in parts {
            context.update(&length_prefix(part));
            context.update(part);
        }
        tag_to_bytes(&context.sign())
    }

    /// Like [`Self::compute_mac`], but cut to 128 bits.
    pub fn compute_mac_128(&self, parts: &[&[u8]]) -> [u8; 16] {
        let mut out = [0; 16];
        for (to, from) in out.iter_mut().zip(self.compute_mac(parts)) {
            *to = from;
        }
        out
    }
}

fn tag_to_bytes(tag: &hmac::Tag) -> [u8; 32] {
    let mut out = [0; 32];
    for (to, from) in out.iter_mut().zip(tag.as_ref()) {
        *to = *from;
    }
    out
}

/// Returns a part's length in the form that precedes the part.
pub(crate) fn length_prefix(part: &[u8]) -> [u8; 8] {
    u64::try_from(part.len()).unwrap_or(u64::MAX).to_be_bytes()
}

/// A source of randomness for keys and nonces: the system's, or a test's.
pub trait EntropySource: Send + Sync {
    /// Fills `out`.
    ///
    /// # Errors
    /// [`SealError::PrimitiveFailed`] when the source fails.
    fn fill(&self, out: &mut [u8]) -> Result<(), SealError>;
}

impl EntropySource for SystemRandom {
    fn fill(&self, out: &mut [u8]) -> Result<(), SealError> {
        SecureRandom::fill(self, out)
            .map_err(|_| SealError::PrimitiveFailed { what: "draw random bytes" })
    }
}

#[cfg(test)]
impl EntropySource for bailiwick_testseed::SeededBytes {
    fn fill(&self, out: &mut [u8]) -> Result<(), SealError> {
        self.fill_bytes(out);
        Ok(())
    }
}

impl EntropySource for Arc<dyn EntropySource> {
    fn fill(&self, out: &mut [u8]) -> Result<(), SealError> {
        (**self).fill(out)
    }
}

/// Draws `N` random bytes.
pub(crate) fn random_bytes<const N: usize>(
    entropy: &dyn EntropySource,
) -> Result<[u8; N], SealError> {
    let mut out = [0; N];
    entropy.fill(&mut out)?;
    Ok(out)
}

#[cfg(test)]
mod tests {
    use ring::hkdf;

    use super::*;

    #[test]
    fn a_secret_does_not_show_and_labels_part_ways() {
        let secret = SecretKey::new([7; 32]);
        assert!(!format!("{secret:?}").contains('7'));
        assert_ne!(
            secret.derive_key("row").expose_secret(),
            secret.derive_key("slot").expose_secret()
        );
        assert_eq!(
            secret.derive_key("row").expose_secret(),
            secret.derive_key("row").expose_secret()
        );
    }

    #[test]
    fn derivation_is_hkdf() {
        let secret = SecretKey::new([7; 32]);
        let prk = hkdf::Salt::new(hkdf::HKDF_SHA256, HKDF_SALT).extract(secret.expose_secret());
        let mut expected = [0; 32];
        prk.expand(&[b"row"], hkdf::HKDF_SHA256).unwrap().fill(&mut expected).unwrap();
        assert_eq!(secret.derive_key("row").expose_secret(), &expected);
    }

    #[test]
    fn parts_cannot_be_moved_across_their_borders() {
        let secret = SecretKey::new([7; 32]);
        assert_ne!(secret.compute_mac(&[b"ab", b"c"]), secret.compute_mac(&[b"a", b"bc"]));
        assert_ne!(secret.compute_mac(&[b"abc"]), secret.compute_mac(&[b"abc", b""]));
    }
}
