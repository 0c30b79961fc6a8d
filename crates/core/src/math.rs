//! Sums and powers in plain operations of a fixed order. The compiler can do them for several values at once, and
//! they give the same bits on every processor.

/// The number of partial sums. They are independent, so the compiler can add to all of them at once.
const LANES: usize = 16;

/// Returns the inner product.
#[inline(always)]
pub fn dot(a: &[f32], b: &[f32]) -> f32 {
    let mut sums = [0.0_f32; LANES];
    let whole_a = a.as_chunks::<LANES>().0;
    let whole_b = b.as_chunks::<LANES>().0;
    for (a, b) in whole_a.iter().zip(whole_b) {
        for (sum, (a, b)) in sums.iter_mut().zip(a.iter().zip(b)) {
            *sum += a * b;
        }
    }
    let rest = a.iter().zip(b).skip(whole_a.len().min(whole_b.len()) * LANES);
    for (sum, (a, b)) in sums.iter_mut().zip(rest) {
        *sum += a * b;
    }
    sums.iter().sum()
}

/// Returns the Euclidean length.
#[inline(always)]
pub fn l2_norm(a: &[f32]) -> f32 {
    dot(a, a).sqrt()
}

/// Adds `factor` times `row` to `out`.
#[inline(always)]
pub fn add_scaled(out: &mut [f32], row: &[f32], factor: f32) {
    for (o, &v) in out.iter_mut().zip(row) {
        *o += factor * v;
    }
}

/// Scales a vector to length 1. Returns its old length, but at least 1e-12.
#[inline(always)]
pub fn normalize_vector(a: &mut [f32]) -> f32 {
    let length = l2_norm(a).max(NORM_MIN);
    let factor = 1.0 / length;
    for v in a.iter_mut() {
        *v *= factor;
    }
    length
}

/// The shortest length at which a vector has a meaningful direction.
pub const NORM_MIN: f32 = 1e-12;

/// Returns e^x with a relative error of at most 2e-7. Below -87 it returns e^-87, and above 88 it returns e^88.
///
/// x is split into n ln 2 + r. The factor e^r is a series about 0, with coefficients fitted to |r| <= ln 2 / 2
/// (Cephes, Moshier 1989).
#[inline(always)]
pub fn fast_exp(x: f32) -> f32 {
    // The sum of this and a number below 2^22 has the nearest integer in its last bits.
    const ROUNDER: f32 = 12_582_912.0;
    // ln 2 in two parts. The first part has so few bits that its product with n is exact.
    const LN_2: [f32; 2] = [0.693_359_4, -2.121_944_4e-4];
    let x = x.clamp(-87.0, 88.0);
    let shifted = x * std::f32::consts::LOG2_E + ROUNDER;
    let n = shifted - ROUNDER;
    let [high, low] = LN_2;
    let r = x - n * high - n * low;
    let coefficients = [1.398_2e-3_f32, 8.333_452e-3, 4.166_579_6e-2, 0.166_666_65, 0.5];
    let series = coefficients.iter().fold(1.987_569_1e-4, |sum, c| sum * r + c) * r * r + r + 1.0;
    series * f32::from_bits((shifted.to_bits() << 23).wrapping_add(127 << 23))
}
