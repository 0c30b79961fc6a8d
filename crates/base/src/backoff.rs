//! The delay between failed dials of a peer.

use std::time::Duration;

use bailiwick_core::rng::SplitMix64;

/// Bounds of the delay between dials.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DialBackoff {
    /// The delay before the second dial.
    pub min: Duration,
    /// The longest delay before any later dial.
    pub max: Duration,
}

impl Default for DialBackoff {
    fn default() -> Self {
        Self { min: Duration::from_millis(50), max: Duration::from_secs(2) }
    }
}

impl DialBackoff {
    /// Returns the delay after `failures` failed dials in a row.
    ///
    /// The delay doubles with each failure, up to `max`. A random part, at most half of it, is taken off. So the
    /// peers of a node that returns don't all dial it at once.
    pub fn delay_after(&self, failures: u32, rng: &mut SplitMix64) -> Duration {
        let doubled = 2_u32.saturating_pow(failures.saturating_sub(1).min(16));
        let full = self.min.saturating_mul(doubled).min(self.max);
        rng.next_duration(full / 2, full)
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;

    proptest! {
        #[test]
        fn the_wait_stays_inside_its_bounds(failures in 0_u32..100, seed in any::<u64>()) {
            let backoff = DialBackoff::default();
            let delay = backoff.delay_after(failures, &mut SplitMix64::new(seed));
            prop_assert!(delay >= backoff.min / 2 && delay <= backoff.max);
        }
    }

    #[test]
    fn the_wait_grows() {
        let delays: Vec<_> = (1..8)
            .map(|n| DialBackoff::default().delay_after(n, &mut SplitMix64::new(3)))
            .collect();
        assert!(delays.windows(2).all(|pair| pair[0] <= pair[1]), "{delays:?}");
    }
}
