//! The masks of one domain. For every other domain there is a random stream, which one side adds and the other
//! subtracts.

use std::collections::BTreeMap;
use std::fmt;

use bailiwick_core::ids::DomainId;
use bailiwick_learning::QuantizedUpdate;
use bailiwick_node_users::crypto::SecretKey;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use crate::learning::{AggregationError, MaskedUpdate};

/// A round, and the number of the attempt at it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoundAttempt {
    pub round: u32,
    /// Number of the attempt, 0 for the first.
    pub attempt: u32,
}

impl fmt::Display for RoundAttempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "attempt {} at round {}", self.attempt, self.round)
    }
}

/// The secrets that a domain shares with every other one, and the last attempt that they masked.
#[derive(Debug)]
pub struct PairMasks {
    own_domain: DomainId,
    secrets: BTreeMap<DomainId, SecretKey>,
    last_attempt: Option<RoundAttempt>,
}

impl PairMasks {
    pub(crate) fn new(own_domain: DomainId, secrets: BTreeMap<DomainId, SecretKey>) -> Self {
        Self { own_domain, secrets, last_attempt: None }
    }

    /// The domains whose masks cancel out with these.
    pub fn peers(&self) -> impl Iterator<Item = &DomainId> {
        self.secrets.keys()
    }

    /// Removes a domain that dropped out. Later updates have no masks for it.
    ///
    /// # Errors
    /// [`AggregationError::TooFewDomains`] if no other domain would be left. Then the domain stays.
    pub fn remove_peer(&mut self, gone: &DomainId) -> Result<(), AggregationError> {
        if self.secrets.keys().all(|peer| peer == gone) {
            return Err(AggregationError::TooFewDomains { domains: 1 });
        }
        self.secrets.remove(gone);
        Ok(())
    }

    /// Masks an update. Every attempt must come after the last one. Under the same masks two updates would reveal
    /// their difference.
    ///
    /// # Errors
    /// [`AggregationError::AttemptReused`] if this attempt, or a later one, was already masked.
    pub fn mask_update(
        &mut self,
        attempt: RoundAttempt,
        mut update: QuantizedUpdate,
    ) -> Result<MaskedUpdate, AggregationError> {
        if let Some(last) = self.last_attempt.filter(|last| attempt <= *last) {
            return Err(AggregationError::AttemptReused { attempt, last });
        }
        self.last_attempt = Some(attempt);
        for (peer, secret) in &self.secrets {
            let mut stream = mask_stream(secret, attempt);
            let adds = self.own_domain < *peer;
            for words in update.words_mut() {
                mask_words(words, &mut stream, adds);
            }
            mask_numbers(update.counts_and_checksums_mut(), &mut stream, adds);
        }
        Ok(MaskedUpdate::new(self.own_domain.clone(), attempt, update))
    }
}

/// A ChaCha20 stream (RFC 8439) whose key serves for this attempt alone.
fn mask_stream(secret: &SecretKey, at: RoundAttempt) -> ChaCha20Rng {
    let parts = [&b"attempt"[..], &at.round.to_be_bytes(), &at.attempt.to_be_bytes()];
    ChaCha20Rng::from_seed(secret.compute_mac(&parts))
}

/// Number of words masked at once.
const WORDS_PER_CHUNK: usize = 1024;

fn mask_words(words: &mut [u32], stream: &mut ChaCha20Rng, adds: bool) {
    let mut bytes = [0; WORDS_PER_CHUNK * size_of::<u32>()];
    for words in words.chunks_mut(WORDS_PER_CHUNK) {
        stream.fill_bytes(&mut bytes);
        let (masks, _) = bytes.as_chunks();
        for (word, mask) in words.iter_mut().zip(masks) {
            let mask = u32::from_le_bytes(*mask);
            // Subtracting a mask is adding its negative.
            *word = word.wrapping_add(if adds { mask } else { mask.wrapping_neg() });
        }
    }
}

fn mask_numbers(numbers: &mut [u64], stream: &mut ChaCha20Rng, adds: bool) {
    for number in numbers {
        let mask = stream.next_u64();
        *number = number.wrapping_add(if adds { mask } else { mask.wrapping_neg() });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Masks only cancel out if domains on different releases draw the same stream.
    #[test]
    fn masks_are_the_key_stream_of_rfc_8439() {
        let (mut words, mut numbers) = ([0; 2], [0]);
        mask_words(&mut words, &mut ChaCha20Rng::from_seed([0; 32]), true);
        mask_numbers(&mut numbers, &mut ChaCha20Rng::from_seed([0; 32]), true);
        assert_eq!(words, [0xade0_b876, 0x903d_f1a0]);
        assert_eq!(numbers, [0x903d_f1a0_ade0_b876]);
    }
}
