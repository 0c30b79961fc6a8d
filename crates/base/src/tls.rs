//! The cryptography of all TLS connections and certificate checks.

use rustls::crypto::CryptoProvider;

/// Returns the provider of *ring*, the library that also encrypts stored data.
#[expect(
    deprecated,
    reason = "it has no post-quantum key exchange, which docs/reference/limits.md says"
)]
pub fn crypto_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
