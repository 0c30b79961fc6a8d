//! Counts different texts in bounded memory, by adaptive sampling.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

/// A counter that is exact up to `CAPACITY` texts. Beyond that, it keeps every second hash, then every fourth.
#[derive(Default)]
pub(super) struct DistinctCounter<const CAPACITY: usize = 1_500_000> {
    hashes: HashSet<u64>,
    halvings: u32,
}

impl<const CAPACITY: usize> DistinctCounter<CAPACITY> {
    pub(super) fn add_text(&mut self, text: &str) {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(text);
        if hash.trailing_zeros() >= self.halvings
            && self.hashes.insert(hash)
            && self.hashes.len() > CAPACITY
        {
            self.halvings += 1;
            self.hashes.retain(|hash| hash.trailing_zeros() >= self.halvings);
        }
    }

    pub(super) fn estimate_count(&self) -> u64 {
        (self.hashes.len() as u64) << self.halvings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_counter_estimates() {
        let mut counter = DistinctCounter::<4000>::default();
        for number in 0..100_000 {
            counter.add_text(&(number / 2).to_string());
        }
        assert!(counter.hashes.len() <= 4000);
        assert!((46_000..54_000).contains(&counter.estimate_count()));
    }
}
