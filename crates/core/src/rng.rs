//! Random numbers that follow from a seed. They serve simulations, jitter and training, never keys.

use std::time::Duration;

/// The step from one state to the next: 2^64 divided by the golden ratio, made odd.
const GOLDEN_GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;

/// A stream of random numbers that can be read at any place. So no draw depends on earlier draws. Streams with
/// different names are unrelated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CounterRng(u64);

impl CounterRng {
    /// Returns the root of all streams of a seed.
    pub fn new(seed: u64) -> Self {
        Self(mix_bits(seed.wrapping_add(GOLDEN_GAMMA)))
    }

    /// Returns the stream called `name` below this one.
    #[must_use]
    pub fn derive_stream(self, name: u64) -> Self {
        Self(mix_bits(self.0 ^ mix_bits(name.wrapping_add(GOLDEN_GAMMA))))
    }

    /// Returns the number at a place of the stream (SplitMix64: Steele, Lea and Flood 2014).
    pub fn draw_u64(self, place: u64) -> u64 {
        mix_bits(self.0.wrapping_add(place.wrapping_add(1).wrapping_mul(GOLDEN_GAMMA)))
    }

    /// Returns the number at a place, scaled to be below `bound`, or 0 if `bound` is 0. The distribution is uneven by
    /// less than `bound` / 2^64.
    pub fn draw_below(self, place: u64, bound: u64) -> u64 {
        ((u128::from(self.draw_u64(place)) * u128::from(bound)) >> 64) as u64
    }

    /// Draws whether an event of probability `chance` happens at a place.
    pub fn bernoulli(self, place: u64, chance: f64) -> bool {
        // 53 bits, which an f64 holds exactly.
        ((self.draw_u64(place) >> 11) as f64) < chance * (1_u64 << 53) as f64
    }

    /// Returns the number at a place, scaled to [-1, 1).
    pub fn draw_centered_f32(self, place: u64) -> f32 {
        // 24 bits, which an f32 holds exactly.
        (self.draw_u64(place) >> 40) as f32 / (1_u32 << 23) as f32 - 1.0
    }
}

/// The generator SplitMix64 (Steele, Lea and Flood, 2014). The same seed gives the same sequence of numbers.
#[derive(Debug, Clone)]
pub struct SplitMix64(u64);

impl SplitMix64 {
    /// Returns a generator that starts at `seed`.
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// Returns a separate generator for each list of `words`. Draws from other generators don't change its numbers.
    pub fn from_words(seed: u64, words: &[u64]) -> Self {
        let mut rng = Self(seed);
        for word in words {
            rng = Self(rng.next_u64() ^ word);
        }
        rng
    }

    /// Returns the next number.
    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(GOLDEN_GAMMA);
        mix_bits(self.0)
    }

    /// Returns the next number, from 0 up to but not including 1.
    pub fn next_f64(&mut self) -> f64 {
        // 53 bits, which an f64 holds exactly.
        (self.next_u64() >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// Returns the next number, from -1 up to but not including 1.
    pub fn next_centered_f32(&mut self) -> f32 {
        // 24 bits, which an f32 holds exactly.
        (self.next_u64() >> 40) as f32 / (1_u32 << 23) as f32 - 1.0
    }

    /// Returns the next number below `bound`, or 0 if `bound` is 0.
    pub fn next_below(&mut self, bound: u64) -> u64 {
        self.next_u64() % bound.max(1)
    }

    /// Returns the next index into a list of `length` items, or 0 for an empty list.
    pub fn next_index(&mut self, length: usize) -> usize {
        // The number is below `length`, so it fits into a usize.
        self.next_below(length as u64) as usize
    }

    /// Returns the next duration between `min` and `max`.
    pub fn next_duration(&mut self, min: Duration, max: Duration) -> Duration {
        min + max.saturating_sub(min).mul_f64(self.next_f64())
    }
}

fn mix_bits(mut z: u64) -> u64 {
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Returns a hash that never changes between releases: it chooses the probes of stored models.
pub fn hash_text(text: &str) -> u64 {
    text.bytes().map(u64::from).fold(CounterRng::new(0), CounterRng::derive_stream).draw_u64(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_seed_gives_one_stream() {
        let draw = |seed| -> Vec<u64> {
            let mut rng = SplitMix64::from_words(seed, &[1, 2]);
            (0..8).map(|_| rng.next_u64()).collect()
        };
        assert_eq!(draw(1), draw(1));
        assert_ne!(draw(1), draw(2));
    }

    /// The expected number is the first one of seed 0 in the authors' own implementation.
    #[test]
    fn numbers_are_those_of_the_published_generator() {
        assert_eq!(SplitMix64::new(0).next_u64(), 0xe220_a839_7b1d_cdaf);
    }

    #[test]
    fn fractions_stay_inside_their_bounds() {
        let mut rng = SplitMix64::new(7);
        let drawn: Vec<f64> = (0..1000).map(|_| rng.next_f64()).collect();
        assert!(drawn.iter().all(|u| (0.0..1.0).contains(u)));
        let mean = drawn.iter().sum::<f64>() / 1000.0;
        assert!((0.45..0.55).contains(&mean), "{mean}");
    }
}
