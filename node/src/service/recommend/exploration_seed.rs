//! The random numbers for exploration. A known user's seed comes from the request, so the same request gets the same
//! slate again. Each anonymous request has its own.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::rng::CounterRng;
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::v1;
use prost::Message as _;
use sha2::{Digest as _, Sha256};

use super::{RecommendContext, RecommendService};

/// The prefix that separates these hashes from all others.
const HASH_PREFIX: &[u8] = b"bailiwick exploration 1";

impl RecommendService {
    /// Returns the random numbers for one request. `None` away from home, because the probability of an explored item
    /// may not be stored there.
    pub(super) fn exploration_rng(
        &self,
        ctx: RecommendContext<'_>,
        request: v1::RecommendRequest,
        nonce: [u8; 8],
    ) -> Option<CounterRng> {
        if ctx.decision.home_domain.as_ref() != Some(self.context.domain()) {
            return None;
        }
        let Some((issuer, subject)) = ctx.caller.user_identity() else {
            return Some(CounterRng::new(u64::from_le_bytes(nonce)));
        };
        let key = self.users.derive_person_key(issuer, subject, self.context.domain());
        Some(seeded_rng(key.as_bytes(), self.context.now(), request))
    }
}

/// Returns the same numbers for the same user, UTC day and request. Receipt and revision do not count, because they
/// may differ when an app repeats its request.
fn seeded_rng(user: &[u8], now: UnixMillis, request: v1::RecommendRequest) -> CounterRng {
    let request = v1::RecommendRequest { revision: None, receipt: None, ..request };
    let mut hash = Sha256::new();
    hash.update(HASH_PREFIX);
    // Fields of fixed length come first, so that two different inputs never hash the same bytes.
    hash.update(now.0.div_euclid(DAY_MS).to_le_bytes());
    hash.update(u64::try_from(user.len()).unwrap_or(u64::MAX).to_le_bytes());
    hash.update(user);
    hash.update(request.encode_to_vec());
    let hash: [u8; 32] = hash.finalize().into();
    CounterRng::new(hash.iter().take(8).fold(0, |seed, byte| seed << 8 | u64::from(*byte)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_asks_again_meets_the_same_chance() {
        let request = v1::RecommendRequest { limit: Some(20), ..Default::default() };
        let now = UnixMillis(40 * DAY_MS);
        let first = seeded_rng(b"person", now, request.clone());
        let again = v1::RecommendRequest {
            receipt: Some("newer".into()),
            revision: Some("newer".into()),
            ..request.clone()
        };
        assert_eq!(seeded_rng(b"person", now.plus_ms(1000), again), first);
        for other in [
            seeded_rng(b"somebody", now, request.clone()),
            seeded_rng(b"", now, request.clone()),
            seeded_rng(b"person", now.plus_ms(DAY_MS), request.clone()),
            seeded_rng(b"person", now, v1::RecommendRequest { limit: Some(21), ..request }),
        ] {
            assert_ne!(other, first);
        }
    }
}
