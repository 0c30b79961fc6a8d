//! Quantised vectors: one byte a value. That is a quarter of the memory traffic of `f32`, and allows integer dot
//! products.
//!
//! A value becomes `round(value * scale)`. A code stores it plus 128, so that it is unsigned. A query becomes signed
//! bytes. Scores of codes only choose candidates, which are then scored exactly.
//!
//! For the squared distance, a code has a few more values, the *norm correction*. Ranking by `-|x - q|²` is the same
//! as ranking by `x·q - |x|²/2`. That is the inner product of `(x, -|x|²/2)` and `(q, 1)`.

pub(crate) mod dispatch;
pub(crate) mod score;
pub(crate) mod sorted_keys;

use crate::error::AnnError;
use crate::memory::huge_pages::HugePageBuf;
use crate::memory::matrix::MatrixView;
use crate::memory::table::AlignedTable;

/// Bytes of a cache line. A code fills whole lines.
pub(crate) const LINE: usize = 64;
/// The offset that makes a value unsigned.
const BIAS: f32 = 128.0;
const BIAS_I32: i32 = 128;
/// The greatest magnitude of a value in a code.
const CODE_MAX: f32 = 127.0;
/// The share of the values that the scale usually fits. The rarer values beyond it are clipped.
pub(crate) const FITTED_SHARE: f64 = 0.9998;
/// The greatest number of values that the scale is fitted on.
const FIT_SAMPLES_MAX: usize = 400_000;
const NORM_PARTS_MAX: usize = 32;

/// The order that the inner product of codes stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScoreOrder {
    /// By inner product. If all vectors have one length, the order by distance is the same.
    Product,
    /// By squared distance, the nearest first.
    Distance,
}

/// The quantizer, which turns vectors into codes.
#[derive(Debug, Clone)]
pub(crate) struct Quantizer {
    scale: f32,
    width: usize,
    /// Length of the longest vector.
    norm_max: f32,
    norm_correction: Option<NormCorrection>,
}

/// The extra values of a code that rank vectors by distance.
#[derive(Debug, Clone)]
struct NormCorrection {
    /// The number of values that share the correction.
    parts: usize,
    /// The query's value for each part.
    weight: f32,
    /// The middle between the least and the greatest squared length of a vector.
    middle: f32,
}

/// The parameters of a quantizer, as a file stores them.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct QuantizerParams {
    pub(crate) scale: f32,
    pub(crate) norm_max: f32,
    /// Values of the norm correction; 0 if there is none.
    pub(crate) parts: u32,
    pub(crate) weight: f32,
    pub(crate) middle: f32,
}

/// A quantised query.
#[derive(Debug, Clone, Default)]
pub(crate) struct QuantizedQuery {
    pub(crate) bytes: Vec<i8>,
    /// The score of the best possible vector.
    ideal_score: i32,
}

impl QuantizedQuery {
    /// Returns how far a score is from the best possible one.
    #[inline(always)]
    pub(crate) fn gap(&self, score: i32) -> i32 {
        self.ideal_score.saturating_sub(score).max(0)
    }

    /// The score whose gap is `ratio` times that of `score`.
    #[inline(always)]
    pub(crate) fn score_at_gap_ratio(&self, score: i32, ratio: f32) -> i32 {
        #[expect(clippy::cast_possible_truncation, reason = "a score beyond all is clamped")]
        let gap = (self.gap(score) as f32 * ratio) as i32;
        self.ideal_score.saturating_sub(gap)
    }
}

impl Quantizer {
    /// Fits a quantizer to `rows`. Its scale fits a share of `fitted` of their values.
    pub(crate) fn fit(rows: MatrixView<'_>, order: ScoreOrder, fitted: f64) -> Self {
        let most = if fitted < 1.0 { FIT_SAMPLES_MAX } else { usize::MAX };
        let step = rows.values().len().div_ceil(most).max(1);
        let sizes = rows.values().iter().step_by(step).map(|v| v.abs()).collect();
        let reach = quantile(sizes, fitted);
        let scale = if reach > 0.0 { CODE_MAX / reach } else { 1.0 };
        let norm_correction =
            (order == ScoreOrder::Distance).then(|| NormCorrection::fit(rows, reach));
        let norm_max = rows.iter().map(|r| dispatch::dot(r, r)).fold(0.0, f32::max).sqrt();
        Self { scale, width: rows.width(), norm_max, norm_correction }
    }

    /// The parameters to store in a file.
    pub(crate) fn params(&self) -> QuantizerParams {
        let Self { scale, norm_max, .. } = *self;
        match &self.norm_correction {
            None => QuantizerParams { scale, norm_max, ..QuantizerParams::default() },
            Some(NormCorrection { parts, weight, middle }) => {
                let parts = u32::try_from(*parts).unwrap_or_default();
                QuantizerParams { scale, norm_max, parts, weight: *weight, middle: *middle }
            }
        }
    }

    /// Returns a quantizer with these parameters, for vectors of `width` values. Returns `None` if no fit can give
    /// them.
    pub(crate) fn from_params(
        params: QuantizerParams,
        width: usize,
        order: ScoreOrder,
    ) -> Option<Self> {
        // Infinity is valid: a number becomes infinite if nearly all values are zero.
        let positive = |number: f32| number > 0.0;
        let parts = params.parts as usize;
        let by_distance = order == ScoreOrder::Distance;
        let correction = NormCorrection { parts, weight: params.weight, middle: params.middle };
        let fits_order = if by_distance {
            (1..=NORM_PARTS_MAX).contains(&parts)
                && positive(correction.weight)
                && correction.middle.is_finite()
        } else {
            parts == 0
        };
        let good = fits_order
            && positive(params.scale)
            && params.norm_max >= 0.0
            && params.norm_max.is_finite();
        let QuantizerParams { scale, norm_max, .. } = params;
        good.then(|| Self {
            scale,
            width,
            norm_max,
            norm_correction: by_distance.then_some(correction),
        })
    }

    /// Cache lines of a code.
    pub(crate) fn cache_lines(&self) -> usize {
        let parts = self.norm_correction.as_ref().map_or(0, |correction| correction.parts);
        (self.width + parts).div_ceil(LINE).max(1)
    }

    /// Writes the code of `vector`.
    fn encode(&self, vector: &[f32], code: &mut [u8]) {
        code.fill(quantize_unsigned(0.0));
        let (head, tail) = code.split_at_mut(self.width.min(code.len()));
        for (slot, value) in head.iter_mut().zip(vector) {
            *slot = quantize_unsigned(value * self.scale);
        }
        if let Some(correction) = &self.norm_correction {
            let height = (correction.middle - dispatch::dot(vector, vector)) / 2.0;
            let mut left = (height / correction.weight * self.scale).round();
            for (slot, parts) in tail.iter_mut().zip((1..=correction.parts).rev()) {
                // Each part is a whole number, so that the parts add up to the rounded total.
                let part = (left / parts as f32).round().clamp(-CODE_MAX, CODE_MAX);
                *slot = quantize_unsigned(part);
                left -= part;
            }
        }
    }

    /// Values of a vector.
    pub(crate) fn width(&self) -> usize {
        self.width
    }

    /// The residual that the code of a value rounds away, in units of the code. It is -0.5 to 0.5 unless the value is
    /// clipped.
    pub(crate) fn residual(&self, value: f32) -> f32 {
        let whole = value * self.scale;
        whole - whole.round_ties_even().clamp(-CODE_MAX, CODE_MAX)
    }

    /// Returns the value that a code and its residual stand for.
    #[inline(always)]
    pub(crate) fn decode(&self, code: u8, left_over: f32) -> f32 {
        (f32::from(code) - BIAS + left_over) / self.scale
    }

    /// Returns the length of the difference between `vector` and its code.
    pub(crate) fn quantization_error(&self, vector: &[f32]) -> f32 {
        let back =
            |v: &f32| (v * self.scale).round_ties_even().clamp(-CODE_MAX, CODE_MAX) / self.scale;
        vector.iter().map(|v| (v - back(v)).powi(2)).sum::<f32>().sqrt()
    }

    /// Returns the squared length of a code, without its norm correction.
    #[inline(always)]
    pub(crate) fn square_code(&self, code: &[u8]) -> i32 {
        code.iter().take(self.width).map(|&byte| i32::from(remove_bias(byte)).pow(2)).sum()
    }

    /// Makes a query of a code. Its squared distance to another code is the returned number, plus that code's square,
    /// less twice the score.
    #[inline(always)]
    pub(crate) fn code_to_query(&self, code: &[u8], query: &mut QuantizedQuery) -> i32 {
        query.bytes.clear();
        query.bytes.extend(code.iter().take(self.width).map(|&byte| remove_bias(byte)));
        query.bytes.resize(code.len(), 0);
        let sum: i32 = query.bytes.iter().map(|&value| i32::from(value)).sum();
        self.square_code(code) + 2 * BIAS_I32 * sum
    }

    /// Quantises a query.
    #[inline(always)]
    pub(crate) fn encode_query(&self, query: &[f32]) -> QuantizedQuery {
        let weight = self.norm_correction.as_ref().map_or(0.0, |correction| correction.weight);
        // Sizes have the order of their bits, and whole numbers are compared many at once.
        let reach = f32::from_bits(
            query.iter().map(|v| v.abs().to_bits()).fold(weight.to_bits(), u32::max),
        );
        let scale = if reach > 0.0 { CODE_MAX / reach } else { 0.0 };
        let parts = self.norm_correction.as_ref().map_or(0, |correction| correction.parts);
        let mut bytes = vec![0; self.cache_lines() * LINE];
        let (values, correction) = bytes.split_at_mut(query.len().min(self.width));
        for (slot, v) in values.iter_mut().zip(query) {
            *slot = quantize_signed(v * scale);
        }
        for slot in correction.iter_mut().take(parts) {
            *slot = quantize_signed(weight * scale);
        }
        let ideal_score = self.ideal_score(query, scale, &bytes);
        QuantizedQuery { bytes, ideal_score }
    }
}

impl Quantizer {
    /// The score of the best possible vector. By distance, that is the query itself. By inner product, it is the
    /// longest vector in the query's direction.
    #[inline(always)]
    fn ideal_score(&self, query: &[f32], scale: f32, bytes: &[i8]) -> i32 {
        let square = dispatch::dot(query, query);
        let best = match &self.norm_correction {
            Some(correction) => (square + correction.middle) / 2.0,
            None => square.sqrt() * self.norm_max,
        };
        let zero: i32 = bytes.iter().map(|&b| i32::from(b)).sum();
        #[expect(clippy::cast_possible_truncation, reason = "a score beyond all is clamped")]
        let best = (best * scale * self.scale) as i32;
        best.saturating_add(zero * BIAS_I32)
    }
}

impl NormCorrection {
    fn fit(rows: MatrixView<'_>, reach: f32) -> Self {
        let step = rows.len().div_ceil(FIT_SAMPLES_MAX / 64).max(1);
        let squares: Vec<f32> = rows.iter().step_by(step).map(|r| dispatch::dot(r, r)).collect();
        let low = squares.iter().copied().fold(f32::INFINITY, f32::min);
        let high = squares.iter().copied().fold(0.0, f32::max);
        let middle = if squares.is_empty() { 0.0 } else { (low + high) / 2.0 };
        let height = (high - middle) / 2.0;
        // Enough parts that the weight does not exceed the query's own values by much.
        let wanted = (2.0 * height / (reach * reach).max(f32::MIN_POSITIVE)).ceil();
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "clamped")]
        let parts = wanted.clamp(1.0, NORM_PARTS_MAX as f32) as usize;
        let weight = height / (parts as f32 * reach.max(f32::MIN_POSITIVE));
        Self { parts, weight: if weight > 0.0 { weight } else { 1.0 }, middle }
    }
}

/// The value that this share of the values does not exceed.
fn quantile(mut values: Vec<f32>, share: f64) -> f32 {
    if values.is_empty() {
        return 0.0;
    }
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "below the length")]
    let at = ((values.len() - 1) as f64 * share).ceil() as usize;
    *values.select_nth_unstable_by(at, f32::total_cmp).1
}

/// Rounds to the nearest byte, ties to even. A sum with this number has the rounded value in its lowest bits. Unlike a
/// cast, that works on many values at once.
const ROUNDER: f32 = (3 << 22) as f32;

#[inline(always)]
fn quantize_unsigned(value: f32) -> u8 {
    let [lowest, ..] = (value.clamp(-CODE_MAX, CODE_MAX) + (ROUNDER + BIAS)).to_le_bytes();
    lowest
}

#[inline(always)]
fn quantize_signed(value: f32) -> i8 {
    let [lowest, ..] = (value.clamp(-CODE_MAX, CODE_MAX) + ROUNDER).to_le_bytes();
    lowest.cast_signed()
}

#[inline(always)]
fn remove_bias(byte: u8) -> i8 {
    byte.cast_signed() ^ i8::MIN
}

/// A table of codes of equal size.
#[derive(Debug)]
pub(crate) struct QuantizedVectors {
    bytes: AlignedTable<u8>,
    lines: usize,
}

impl QuantizedVectors {
    pub(crate) fn from_vectors<'a>(
        quantizer: &Quantizer,
        count: usize,
        vectors: impl Iterator<Item = &'a [f32]>,
    ) -> Result<Self, AnnError> {
        let lines = quantizer.cache_lines();
        let mut bytes = HugePageBuf::zeros(count * lines * LINE)?;
        for (code, vector) in bytes.chunks_exact_mut(lines * LINE).zip(vectors) {
            quantizer.encode(vector, code);
        }
        Ok(Self { bytes: bytes.into(), lines })
    }

    /// Returns the codes of `count` vectors from the bytes that [`QuantizedVectors::as_bytes`] returned. Returns
    /// `None` if the number of bytes is wrong.
    pub(crate) fn from_bytes(
        bytes: AlignedTable<u8>,
        quantizer: &Quantizer,
        count: usize,
    ) -> Option<Self> {
        let lines = quantizer.cache_lines();
        (count.checked_mul(lines * LINE) == Some(bytes.len())).then_some(Self { bytes, lines })
    }

    /// Returns whether these are the codes of `rows`.
    pub(crate) fn has_codes_of(&self, quantizer: &Quantizer, rows: MatrixView<'_>) -> bool {
        let size = self.lines * LINE;
        let mut own = vec![0; size];
        self.bytes.chunks_exact(size).zip(rows.iter()).all(|(code, vector)| {
            quantizer.encode(vector, &mut own);
            own == code
        })
    }

    /// Returns a table with copies of some codes.
    pub(crate) fn gather(&self, ids: &[u32]) -> Result<Self, AnnError> {
        let size = self.lines * LINE;
        let mut bytes = HugePageBuf::zeros(ids.len() * size)?;
        for (slot, &id) in bytes.chunks_exact_mut(size).zip(ids) {
            if let Some(code) = self.bytes.chunks_exact(size).nth(id as usize) {
                slot.copy_from_slice(code);
            }
        }
        Ok(Self { bytes: bytes.into(), lines: self.lines })
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The code at this position.
    #[inline]
    pub(crate) fn get(&self, at: usize) -> &[u8] {
        let size = self.lines * LINE;
        self.bytes.get(at * size..(at + 1) * size).unwrap_or_default()
    }

    pub(crate) fn cache_lines(&self) -> usize {
        self.lines
    }
}
