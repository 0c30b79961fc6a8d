//! Updates as domains send them: 32 bits per value, added modulo 2^32, with checksums that reveal an overflow.
//!
//! A domain adds up its own update in steps of 2^-36 ([`DomainUpdate`]). It then rounds each value once, to the
//! [`QuantizationStep`] of the round. The steps follow from earlier sums or from the noise, so they reveal nothing
//! about a single update.
//!
//! A value of the sum has room for 2^32 steps. Two checksums reveal when it needs more, one for target and one for
//! history vectors. A checksum sums the values before they were cut to 32 bits, modulo 2^64. Each value is multiplied
//! by a random weight of its position.
//!
//! If a value overflows, in one update or in the sum, the received words have another checksum. The difference is a
//! multiple of 2^32. An overflow stays hidden only if this is a multiple of 2^64 too, which happens in one case of
//! 2^32.
//!
//! Checksums are linear, so they are masked and added like the values. No party learns which domain's update was
//! large.

use bailiwick_core::rng::CounterRng;
use bailiwick_core::simd::{SimdKernel, dispatch};

use crate::{DomainUpdate, FixedPointMatrix, LearningError};

/// Number of 64-bit values in an update: examples, users, loss, and the checksums of both matrices.
const COUNTS_AND_CHECKSUMS: usize = 5;
const COUNTS: usize = 3;
/// Fraction bits of an update before quantization. Its steps are 2^-36.
const LOCAL_FRACTION_BITS: u8 = crate::math::fixed_point::FRACTION_BITS as u8;

/// The quantization step of an update's values, from 2^-4 to 2^-36.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuantizationStep(u8);

impl Default for QuantizationStep {
    /// The step of a first round, for sums of up to 128.
    fn default() -> Self {
        Self(24)
    }
}

impl QuantizationStep {
    pub(crate) const COARSEST: Self = Self(4);
    /// The finest step that follows from a sum. It leaves room for a few examples of one item, whatever the sum was.
    const FINEST: Self = Self(28);
    /// Bits of room for growth. Values may be 8 times as large as the largest of the last sum.
    const HEADROOM_BITS: u8 = 3;
    /// Number of bits by which the step grows after an overflow.
    const COARSER_BITS: u8 = 4;
    /// Number of bits by which the step is smaller than the noise's deviation.
    const UNDER_NOISE_BITS: i32 = 10;

    /// The step 2^-`bits`. `None` outside 4 to 36.
    pub fn new(bits: u8) -> Option<Self> {
        (Self::COARSEST.0..=LOCAL_FRACTION_BITS).contains(&bits).then_some(Self(bits))
    }

    /// The `k` of a step 2^-`k`.
    pub fn fraction_bits(self) -> u8 {
        self.0
    }

    fn from_clamped_bits(bits: i32) -> Self {
        Self(
            u8::try_from(bits.clamp(Self::COARSEST.0.into(), LOCAL_FRACTION_BITS.into()))
                .unwrap_or(LOCAL_FRACTION_BITS),
        )
    }

    /// The step for the next sum, if the largest value of the last one was `greatest` steps of 2^-36.
    pub(crate) fn from_previous_max(greatest: u64) -> Self {
        let whole = i32::try_from(greatest.bit_width()).unwrap_or_default();
        Self::from_clamped_bits(
            31 + i32::from(LOCAL_FRACTION_BITS) - i32::from(Self::HEADROOM_BITS) - whole,
        )
        .min(Self::FINEST)
    }

    /// The step for values with noise of this deviation. The noise is rounded together with the update, which reveals
    /// nothing more. To 1 part in e^(10^5), the part rounded off is evenly distributed over a step, whatever the
    /// update was.
    pub(crate) fn from_noise_deviation(deviation: f64) -> Self {
        Self::from_clamped_bits(
            Self::UNDER_NOISE_BITS.saturating_sub(deviation.log2().floor() as i32),
        )
    }

    /// The step to try after an overflow. `None` if there is no larger one.
    pub(crate) fn with_larger_step(self) -> Option<Self> {
        let bits = self.0.saturating_sub(Self::COARSER_BITS).max(Self::COARSEST.0);
        (bits < self.0).then_some(Self(bits))
    }

    /// Number of fraction bits that quantization drops.
    fn dropped_bits(self) -> u32 {
        u32::from(LOCAL_FRACTION_BITS.saturating_sub(self.0))
    }
}

/// An update as domains send it, or a sum of such updates.
#[derive(Clone, PartialEq, Eq)]
pub struct QuantizedUpdate {
    shape: (usize, usize),
    quantization_steps: [QuantizationStep; 2],
    words: [Vec<u32>; 2],
    counts_and_checksums: [u64; COUNTS_AND_CHECKSUMS],
}

impl std::fmt::Debug for QuantizedUpdate {
    /// Shows the shape alone. A domain's update must not appear in logs.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("QuantizedUpdate")
            .field("shape", &self.shape)
            .field("quantization_steps", &self.quantization_steps)
            .finish_non_exhaustive()
    }
}

impl QuantizedUpdate {
    /// Creates an update of zeros, of `items` x `dimensions`.
    pub fn zeros(
        (items, dimensions): (usize, usize),
        quantization_steps: [QuantizationStep; 2],
    ) -> Self {
        let block = || vec![0; items.saturating_mul(dimensions)];
        Self {
            shape: (items, dimensions),
            quantization_steps,
            words: [block(), block()],
            counts_and_checksums: [0; COUNTS_AND_CHECKSUMS],
        }
    }

    /// Creates an update from received data: words by target and by history vectors, and the counts and checksums.
    ///
    /// # Errors
    /// [`LearningError::ShapeMismatch`] if the parts do not fit together.
    pub fn new(
        shape: (usize, usize),
        quantization_steps: [QuantizationStep; 2],
        words: [Vec<u32>; 2],
        numbers: &[u64],
    ) -> Result<Self, LearningError> {
        let (items, dimensions) = shape;
        let wrong = |found| LearningError::ShapeMismatch { found, expected: shape };
        for block in &words {
            if items.checked_mul(dimensions) != Some(block.len()) {
                return Err(wrong((block.len().checked_div(dimensions).unwrap_or(0), dimensions)));
            }
        }
        let numbers = numbers.try_into().map_err(|_| wrong((1, numbers.len())))?;
        Ok(Self { shape, quantization_steps, words, counts_and_checksums: numbers })
    }

    /// Number of 64-bit values in an update.
    pub const fn counts_and_checksums_len() -> usize {
        COUNTS_AND_CHECKSUMS
    }

    /// Items and dimensions.
    pub fn shape(&self) -> (usize, usize) {
        self.shape
    }

    /// The quantization steps by target and by history vectors.
    pub fn quantization_steps(&self) -> [QuantizationStep; 2] {
        self.quantization_steps
    }

    /// The words by target and by history vectors, item after item.
    pub fn words(&self) -> [&[u32]; 2] {
        let [targets, history] = &self.words;
        [targets, history]
    }

    /// The same words, to be masked.
    pub fn words_mut(&mut self) -> [&mut [u32]; 2] {
        let [targets, history] = &mut self.words;
        [targets, history]
    }

    pub fn counts_and_checksums(&self) -> &[u64] {
        &self.counts_and_checksums
    }

    /// The same values, to be masked.
    pub fn counts_and_checksums_mut(&mut self) -> &mut [u64] {
        &mut self.counts_and_checksums
    }

    /// Adds another update. Every order of additions gives the same result.
    ///
    /// # Errors
    /// [`LearningError::ShapeMismatch`] if the other update has another shape or other steps. Then nothing is added.
    pub fn add(&mut self, other: &Self) -> Result<(), LearningError> {
        if (other.shape, other.quantization_steps) != (self.shape, self.quantization_steps) {
            return Err(LearningError::ShapeMismatch { found: other.shape, expected: self.shape });
        }
        for (sums, words) in self.words.iter_mut().zip(&other.words) {
            for (sum, word) in sums.iter_mut().zip(words) {
                *sum = sum.wrapping_add(*word);
            }
        }
        let numbers = self.counts_and_checksums.iter_mut().zip(other.counts_and_checksums);
        for (sum, number) in numbers {
            *sum = sum.wrapping_add(number);
        }
        Ok(())
    }

    /// Converts the sum back to an update.
    ///
    /// # Errors
    /// [`LearningError::Overflow`] if a word may have overflowed.
    #[expect(clippy::indexing_slicing, reason = "there are two blocks, each with its step")]
    pub fn dequantize(&self) -> Result<DomainUpdate, LearningError> {
        let (items, dimensions) = self.shape;
        let [examples, people, loss, by_target, by_history] = self.counts_and_checksums;
        let block = |at: usize, checksum: u64| {
            let words = self.words[at].as_slice();
            let dropped_bits = self.quantization_steps[at].dropped_bits();
            let mut steps = vec![0; words.len()];
            if dispatch(DequantizeKernel { words, dropped_bits, steps: &mut steps }) == checksum {
                FixedPointMatrix::new(items, dimensions, steps)
            } else {
                Err(LearningError::Overflow)
            }
        };
        let targets = block(0, by_target)?;
        let history = block(1, by_history)?;
        let counts = [examples, people, loss].map(u64::cast_signed).to_vec();
        DomainUpdate::new(targets, history, FixedPointMatrix::new(1, COUNTS, counts)?)
    }
}

impl DomainUpdate {
    /// Quantizes the update with these steps.
    pub fn quantize(&self, quantization_steps: [QuantizationStep; 2]) -> QuantizedUpdate {
        let [targets, history, counts] = self.matrices();
        let mut words = [targets, history].map(|block| vec![0; block.raw_values().len()]);
        let mut checksums = [0; 2];
        let blocks = [targets, history].into_iter().zip(quantization_steps);
        for (((block, step), words), checksum) in blocks.zip(&mut words).zip(&mut checksums) {
            *checksum = dispatch(QuantizeKernel {
                steps: block.raw_values(),
                dropped_bits: step.dropped_bits(),
                words,
            });
        }
        let numbers =
            counts.raw_values().iter().map(|count| count.cast_unsigned()).chain(checksums);
        let mut all = [0; COUNTS_AND_CHECKSUMS];
        for (place, number) in all.iter_mut().zip(numbers) {
            *place = number;
        }
        QuantizedUpdate {
            shape: self.shape(),
            quantization_steps,
            words,
            counts_and_checksums: all,
        }
    }
}

/// The weight of a position in a checksum.
#[inline(always)]
fn checksum_weight(place: u64) -> u64 {
    CounterRng::new(0).draw_u64(place)
}

/// Rounds values to larger steps, keeps 32 bits of each, and returns the checksum of the rounded values.
struct QuantizeKernel<'a> {
    steps: &'a [i64],
    dropped_bits: u32,
    words: &'a mut [u32],
}

impl SimdKernel for QuantizeKernel<'_> {
    type Output = u64;

    #[inline(always)]
    fn run(self) -> u64 {
        let half = (1_i64 << self.dropped_bits) >> 1;
        let mut checksum = 0_u64;
        for ((place, step), word) in (0..).zip(self.steps).zip(self.words) {
            let rounded = step.wrapping_add(half) >> self.dropped_bits;
            *word = rounded as u32;
            checksum =
                checksum.wrapping_add(checksum_weight(place).wrapping_mul(rounded.cast_unsigned()));
        }
        checksum
    }
}

/// Reads words as signed values, and returns the checksum of these values.
struct DequantizeKernel<'a> {
    words: &'a [u32],
    dropped_bits: u32,
    steps: &'a mut [i64],
}

impl SimdKernel for DequantizeKernel<'_> {
    type Output = u64;

    #[inline(always)]
    fn run(self) -> u64 {
        let mut checksum = 0_u64;
        for ((place, word), step) in (0..).zip(self.words).zip(self.steps) {
            let number = i64::from(word.cast_signed());
            *step = number << self.dropped_bits;
            checksum =
                checksum.wrapping_add(checksum_weight(place).wrapping_mul(number.cast_unsigned()));
        }
        checksum
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;

    const SHAPE: (usize, usize) = (7, 5);

    /// An update whose values are draws from -1 to 1, times these factors.
    fn share(seed: u64, [targets, history]: [f32; 2]) -> DomainUpdate {
        let mut update = DomainUpdate::zeros(SHAPE.0, SHAPE.1);
        for item in 0..SHAPE.0 as u32 {
            let values = |stream: u64| {
                let draws = CounterRng::new(seed).derive_stream(stream).derive_stream(item.into());
                (0..SHAPE.1 as u64)
                    .map(|place| draws.draw_centered_f32(place))
                    .collect::<Vec<f32>>()
            };
            update.add_target(item, &values(1), targets);
            update.add_history(item, &values(2), history);
        }
        update.add_counts(3, 2, 1.5);
        update
    }

    /// Returns whether two sums over this number of updates differ by at most half a step per update.
    fn near(
        a: &DomainUpdate,
        b: &DomainUpdate,
        steps: [QuantizationStep; 2],
        updates: u64,
    ) -> bool {
        let blocks = a.matrices().into_iter().zip(b.matrices()).zip(steps);
        let mut near = a.counts() == b.counts();
        for ((a, b), step) in blocks {
            let most = updates << step.dropped_bits() >> 1;
            near &= a.raw_values().iter().zip(b.raw_values()).all(|(a, b)| a.abs_diff(*b) <= most);
        }
        near
    }

    fn fineness() -> impl Strategy<Value = [QuantizationStep; 2]> {
        let one = || (4..=36_u8).prop_map(|bits| QuantizationStep::new(bits).unwrap());
        [one(), one()]
    }

    proptest! {
        /// A sum that fits is right, to half a step per update. An overflow is detected, whether one update or only
        /// their sum is too large.
        #[test]
        fn a_sum_is_right_or_refused(
            seed: u64,
            steps in fineness(),
            sizes in [1e-4..6e3_f32, 1e-4..6e3_f32],
        ) {
            let shares: Vec<DomainUpdate> = (0..3).map(|at| share(seed ^ at, sizes)).collect();
            let mut whole = DomainUpdate::zeros(SHAPE.0, SHAPE.1);
            let mut sum = QuantizedUpdate::zeros(SHAPE, steps);
            for share in &shares {
                whole.add(share).unwrap();
                sum.add(&share.quantize(steps)).unwrap();
            }
            let fits = whole.matrices().into_iter().zip(steps).all(|(block, step)| {
                let most = 2.0_f64.powi(31 - i32::from(step.fraction_bits()));
                block.to_scaled_matrix(1.0).values().iter().all(|v| f64::from(v.abs()) < most * 0.999)
            });
            match sum.dequantize() {
                Ok(found) => prop_assert!(near(&found, &whole, steps, 3), "a wrong sum was believed"),
                Err(error) => {
                    prop_assert_eq!(error, LearningError::Overflow);
                    prop_assert!(!fits, "a sum that fits was refused");
                }
            }
        }

        /// The steps that follow from a sum have room for values eight times as large.
        #[test]
        fn steps_leave_room_for_more(greatest in 1_u64..1 << 60) {
            let step = QuantizationStep::from_previous_max(greatest);
            let steps = (i128::from(greatest) * 8) >> step.dropped_bits();
            prop_assert!(steps <= 1 << 31 || step == QuantizationStep::COARSEST, "{:?}", step);
            let finer = step == QuantizationStep::FINEST || steps * 2 >= 1 << 30;
            prop_assert!(finer, "{:?} is coarser than it need be", step);
        }
    }

    /// Two words that overflow by the same amount, one up and one down, are detected too.
    #[test]
    fn rounds_do_not_cancel() {
        let steps = [QuantizationStep::default(); 2];
        let mut whole = DomainUpdate::zeros(SHAPE.0, SHAPE.1);
        whole.add_target(0, &[130.0, 0.0, 0.0, 0.0, 0.0], 1.0);
        whole.add_target(1, &[0.0, -130.0, 0.0, 0.0, 0.0], 1.0);
        assert_eq!(whole.quantize(steps).dequantize(), Err(LearningError::Overflow));
        let coarser = steps.map(|step| step.with_larger_step().unwrap());
        assert!(near(&whole.quantize(coarser).dequantize().unwrap(), &whole, coarser, 1));
    }

    #[test]
    fn steps_under_noise_are_a_small_part_of_it() {
        for deviation in [0.7, 2.9, 17.25, 900.0] {
            let step = QuantizationStep::from_noise_deviation(deviation);
            let part = 2.0_f64.powi(-i32::from(step.fraction_bits())) / deviation;
            let coarse = part > 1.0 / 4096.0 || step == QuantizationStep::COARSEST;
            assert!(part <= 1.0 / 512.0 && coarse, "{deviation}: {part}");
        }
    }

    #[test]
    fn what_does_not_belong_together_is_refused() {
        let fine = [QuantizationStep::default(); 2];
        let words = || [vec![0; 35], vec![0; 35]];
        assert!(QuantizedUpdate::new(SHAPE, fine, words(), &[0; COUNTS_AND_CHECKSUMS]).is_ok());
        assert!(QuantizedUpdate::new((7, 4), fine, words(), &[0; COUNTS_AND_CHECKSUMS]).is_err());
        assert!(
            QuantizedUpdate::new(
                SHAPE,
                fine,
                [vec![0; 35], vec![0; 34]],
                &[0; COUNTS_AND_CHECKSUMS]
            )
            .is_err()
        );
        assert!(QuantizedUpdate::new(SHAPE, fine, words(), &[0; 4]).is_err());
        let other = [QuantizationStep::default(), QuantizationStep::COARSEST];
        let mut sum = QuantizedUpdate::zeros(SHAPE, fine);
        assert!(sum.add(&QuantizedUpdate::zeros(SHAPE, other)).is_err());
        assert!(QuantizationStep::new(3).is_none() && QuantizationStep::new(37).is_none());
    }
}
