//! Vector arithmetic, compiled for several instruction sets. The widest set of the processor is used.
//!
//! Every version adds in the same order, without fused multiply-add. Scores are therefore bit-identical on every
//! node.
#![allow(
    unsafe_code,
    reason = "functions compiled for a wider instruction set may be called only where it is present"
)]

use std::sync::OnceLock;

/// Instruction sets that a kernel is compiled for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Isa {
    /// The instructions that every processor of the target has.
    Plain,
    /// 256-bit integers and floats.
    #[cfg(target_arch = "x86_64")]
    Avx2,
    /// 512-bit, with the 8-bit dot product.
    #[cfg(target_arch = "x86_64")]
    Avx512,
}

/// The widest instruction set of this processor.
#[inline]
pub(crate) fn isa() -> Isa {
    static FOUND: OnceLock<Isa> = OnceLock::new();
    *FOUND.get_or_init(|| available_isas().last().copied().unwrap_or(Isa::Plain))
}

/// The instruction sets of this processor, widest last.
pub(crate) fn available_isas() -> Vec<Isa> {
    #[allow(unused_mut)]
    let mut found = vec![Isa::Plain];
    #[cfg(target_arch = "x86_64")]
    {
        let bits = is_x86_feature_detected!("bmi1") && is_x86_feature_detected!("bmi2");
        if bits && is_x86_feature_detected!("avx2") && is_x86_feature_detected!("popcnt") {
            found.push(Isa::Avx2);
            let wide = is_x86_feature_detected!("avx512f") && is_x86_feature_detected!("avx512bw");
            if wide
                && is_x86_feature_detected!("avx512vl")
                && is_x86_feature_detected!("avx512vnni")
            {
                found.push(Isa::Avx512);
            }
        }
    }
    found
}

/// A job that is compiled for each instruction set. `run` must be inlined, and so must the functions that it calls.
pub(crate) trait SimdKernel {
    type Output;

    fn run(self) -> Self::Output;
}

/// Runs the job in the version for the widest instruction set.
#[inline]
pub(crate) fn dispatch_kernel<W: SimdKernel>(kernel: W) -> W::Output {
    match isa() {
        Isa::Plain => kernel.run(),
        #[cfg(target_arch = "x86_64")]
        // SAFETY: `isa` is always one of `available_isas()`.
        Isa::Avx2 => unsafe { in_avx2(kernel) },
        #[cfg(target_arch = "x86_64")]
        // SAFETY: `isa` is always one of `available_isas()`.
        Isa::Avx512 => unsafe { in_avx512(kernel) },
    }
}

#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "avx2,bmi1,bmi2,popcnt")]
fn in_avx2<W: SimdKernel>(kernel: W) -> W::Output {
    kernel.run()
}

#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "avx512f,avx512bw,avx512vl,avx512vnni,bmi1,bmi2,popcnt")]
fn in_avx512<W: SimdKernel>(kernel: W) -> W::Output {
    kernel.run()
}

/// Partial sums that are computed side by side.
const LANES: usize = 32;

#[inline(never)]
fn lanes(a: &[f32], b: &[f32], term: impl Fn(f32, f32) -> f32) -> f32 {
    let mut sums = [0.0_f32; LANES];
    let (xs, x_rest) = a.as_chunks::<LANES>();
    let (ys, y_rest) = b.as_chunks::<LANES>();
    for (x, y) in xs.iter().zip(ys) {
        for ((sum, &x), &y) in sums.iter_mut().zip(x).zip(y) {
            *sum += term(x, y);
        }
    }
    for ((sum, &x), &y) in sums.iter_mut().zip(x_rest).zip(y_rest) {
        *sum += term(x, y);
    }
    let mut width = LANES / 2;
    while width > 0 {
        let (low, high) = sums.split_at_mut(width);
        for (l, h) in low.iter_mut().zip(high) {
            *l += *h;
        }
        width /= 2;
    }
    sums[0]
}

/// Returns the sum of the products of the values, or of their squared differences.
#[inline(always)]
fn sum_terms<const IS_DISTANCE: bool>(isa: Isa, a: &[f32], b: &[f32]) -> f32 {
    match isa {
        Isa::Plain => lanes(a, b, |x, y| if IS_DISTANCE { (x - y) * (x - y) } else { x * y }),
        #[cfg(target_arch = "x86_64")]
        // SAFETY: `isa` is always one of `available_isas()`, and both sets include AVX2.
        Isa::Avx2 | Isa::Avx512 => unsafe {
            if a.len().is_multiple_of(LANES) {
                sum_terms_avx2::<IS_DISTANCE, false>(a, b)
            } else {
                sum_terms_avx2::<IS_DISTANCE, true>(a, b)
            }
        },
    }
}

/// Adds in the order of [`lanes`]. The compiler keeps the sums of that function in memory, not in registers.
#[cfg(target_arch = "x86_64")]
#[inline]
#[target_feature(enable = "avx2")]
fn sum_terms_avx2<const IS_DISTANCE: bool, const HAS_REST: bool>(a: &[f32], b: &[f32]) -> f32 {
    use std::arch::x86_64::*;

    let mut sums = [_mm256_setzero_ps(); LANES / 8];
    let mut add_terms = |xs: &[f32; LANES], ys: &[f32; LANES]| {
        for ((sum, x), y) in sums.iter_mut().zip(xs.as_chunks::<8>().0).zip(ys.as_chunks::<8>().0) {
            // SAFETY: both arrays have the size of a register, and the loads need no alignment.
            let (x, y) = unsafe { (_mm256_loadu_ps(x.as_ptr()), _mm256_loadu_ps(y.as_ptr())) };
            let (x, y) =
                if IS_DISTANCE { (_mm256_sub_ps(x, y), _mm256_sub_ps(x, y)) } else { (x, y) };
            *sum = _mm256_add_ps(*sum, _mm256_mul_ps(x, y));
        }
    };
    let (xs, x_rest) = a.as_chunks();
    let (ys, y_rest) = b.as_chunks();
    for (x, y) in xs.iter().zip(ys) {
        add_terms(x, y);
    }
    if HAS_REST {
        let pad =
            |rest: &[f32]| std::array::from_fn(|at| rest.get(at).copied().unwrap_or_default());
        add_terms(&pad(x_rest), &pad(y_rest));
    }
    let [first, second, third, fourth] = sums;
    let sum = _mm256_add_ps(_mm256_add_ps(first, third), _mm256_add_ps(second, fourth));
    let sum = _mm_add_ps(_mm256_castps256_ps128(sum), _mm256_extractf128_ps::<1>(sum));
    let sum = _mm_add_ps(sum, _mm_movehl_ps(sum, sum));
    _mm_cvtss_f32(_mm_add_ss(sum, _mm_movehdup_ps(sum)))
}

/// The inner product.
#[inline(always)]
pub(crate) fn dot(a: &[f32], b: &[f32]) -> f32 {
    sum_terms::<false>(isa(), a, b)
}

/// The squared Euclidean distance.
#[inline(always)]
pub(crate) fn squared_distance(a: &[f32], b: &[f32]) -> f32 {
    sum_terms::<true>(isa(), a, b)
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;

    proptest! {
        #[test]
        fn every_form_gives_the_same_bits(pairs in prop::collection::vec((-9.0f32..9.0, -9.0f32..9.0), 0..300)) {
            let (a, b): (Vec<f32>, Vec<f32>) = pairs.into_iter().unzip();
            for isa in available_isas() {
                for sum in [sum_terms::<false>, sum_terms::<true>] {
                    assert_eq!(sum(isa, &a, &b).to_bits(), sum(Isa::Plain, &a, &b).to_bits());
                }
            }
            let exact: f64 = a.iter().zip(&b).map(|(&x, &y)| f64::from(x) * f64::from(y)).sum();
            assert!((f64::from(dot(&a, &b)) - exact).abs() < 1e-2);
        }
    }
}
