//! The hash that names a content.

use sha2::{Digest as _, Sha256};

/// Returns the SHA-256 hash of some bytes.
pub fn sha256_of(bytes: &[u8]) -> [u8; 32] {
    Sha256::digest(bytes).into()
}
