//! The cache of verified tokens. It saves the check of a token's signature on later requests.
//!
//! An entry is found by the digest of the whole token. It holds the token's claims and the key that verified it.
//! After the key set has been read again, old entries no longer count. Claims about time are checked on every
//! request. A token with a wrong signature is never stored, so a flood of forged tokens can't displace valid ones.

use std::fmt;
use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;
use ring::digest::{SHA256, SHA256_OUTPUT_LEN, digest};

use super::claims::TokenClaims;
use super::key_set::VerifyingKey;

/// The number of cached tokens. The least recently used ones are dropped first.
const TOKENS_MAX: NonZeroUsize = NonZeroUsize::new(2048).unwrap();

/// The SHA-256 of a token, by which the cache finds it.
type TokenDigest = [u8; SHA256_OUTPUT_LEN];

/// The claims of a token, and the key that verified its signature.
pub(super) struct CachedToken {
    pub(super) key: Arc<VerifyingKey>,
    pub(super) claims: TokenClaims,
}

pub(super) struct VerifiedTokenCache(Mutex<LruCache<TokenDigest, Arc<CachedToken>>>);

impl Default for VerifiedTokenCache {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(TOKENS_MAX)))
    }
}

impl VerifiedTokenCache {
    pub(super) fn get(&self, token: &str) -> Option<Arc<CachedToken>> {
        let digest = digest_of(token)?;
        self.0.lock().get(&digest).cloned()
    }

    pub(super) fn insert(&self, token: &str, entry: CachedToken) {
        if let Some(digest) = digest_of(token) {
            self.0.lock().put(digest, Arc::new(entry));
        }
    }

    #[cfg(test)]
    pub(super) fn count(&self) -> usize {
        self.0.lock().len()
    }
}

fn digest_of(token: &str) -> Option<TokenDigest> {
    digest(&SHA256, token.as_bytes()).as_ref().try_into().ok()
}

impl fmt::Debug for VerifiedTokenCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("VerifiedTokenCache").finish_non_exhaustive()
    }
}
