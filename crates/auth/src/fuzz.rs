//! The fuzzer's entry point to the private check of claims. It exists only with the feature `fuzzing`.

use bailiwick_core::ids::UnixMillis;

use crate::TokenVerifier;

/// Verifies the bytes as a token, and as the claims of a token whose signature is right.
pub fn verify_token(verifier: &TokenVerifier, bytes: &[u8], now: UnixMillis) {
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = verifier.verify(text, now);
    }
    if let Ok(claims) = serde_json::from_slice(bytes) {
        let _ = verifier.check_claims(claims, now);
    }
}
