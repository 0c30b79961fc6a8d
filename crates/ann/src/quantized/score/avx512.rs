//! The scoring kernel for AVX-512 with its 8-bit dot product.

use std::arch::x86_64::*;

use super::{CodeTable, IDS_PER_GROUP, LINE, ScoreBatch, ScoredIds};

impl CodeTable<'_> {
    /// Scores codes of `LINES` lines. It keeps the query in registers.
    #[target_feature(enable = "avx512f,avx512bw,avx512vl,avx512vnni")]
    pub(super) fn score_avx512<const LINES: usize>(
        &self,
        batch: ScoreBatch<'_>,
        above: i32,
        found: &mut ScoredIds,
    ) {
        let query: [__m512i; LINES] = std::array::from_fn(|line| self.query_line(line));
        self.score_groups(batch, LINES, above, found, |codes| {
            let mut sums = [_mm512_setzero_si512(); 4];
            for (line, q) in query.iter().enumerate() {
                add_line(&mut sums, codes, line, *q);
            }
            sums
        });
    }

    /// Scores codes of any size.
    #[target_feature(enable = "avx512f,avx512bw,avx512vl,avx512vnni")]
    pub(super) fn score_avx512_any(
        &self,
        batch: ScoreBatch<'_>,
        above: i32,
        found: &mut ScoredIds,
    ) {
        self.score_groups(batch, self.lines, above, found, |codes| {
            let mut sums = [_mm512_setzero_si512(); 4];
            for line in 0..self.lines {
                add_line(&mut sums, codes, line, self.query_line(line));
            }
            sums
        });
    }

    #[inline]
    #[target_feature(enable = "avx512f")]
    fn query_line(&self, line: usize) -> __m512i {
        debug_assert!(line < self.lines);
        // SAFETY: the query has `lines` lines, and the load needs no alignment.
        unsafe { _mm512_loadu_si512(self.query.as_ptr().add(line * LINE).cast()) }
    }

    /// Scores `ids` in groups of sixteen, with four dot products at a time.
    #[inline]
    #[target_feature(enable = "avx512f,avx512bw,avx512vl,avx512vnni")]
    fn score_groups(
        &self,
        batch: ScoreBatch<'_>,
        lines: usize,
        above: i32,
        found: &mut ScoredIds,
        dots: impl Fn([*const u8; 4]) -> [__m512i; 4],
    ) {
        let above = _mm512_set1_epi32(above);
        let mut next = batch.next.chunks(4);
        for group in batch.ids.chunks(IDS_PER_GROUP) {
            let mut padded = [0_u32; IDS_PER_GROUP];
            for (slot, id) in padded.iter_mut().zip(group) {
                *slot = *id;
            }
            let mut quarters = [_mm_setzero_si128(); 4];
            let used = group.len().div_ceil(4);
            for (four, sums) in padded.as_chunks::<4>().0.iter().zip(&mut quarters).take(used) {
                if let Some(some) = next.next() {
                    self.prefetch_codes(some, lines);
                }
                *sums = sum_lanes(dots(four.map(|id| self.code_ptr(id))));
            }
            let [a, b, c, d] = quarters;
            let low = _mm256_set_m128i(b, a);
            let scores =
                _mm512_inserti64x4::<1>(_mm512_castsi256_si512(low), _mm256_set_m128i(d, c));
            let whole = u16::MAX >> (IDS_PER_GROUP - group.len());
            let keep = _mm512_mask_cmpgt_epi32_mask(whole, scores, above);
            if keep != 0 {
                append_scored(found, keep, scores, &padded);
            }
        }
        for some in next {
            self.prefetch_codes(some, lines);
        }
    }
}

/// Adds one line's products for four codes.
#[inline]
#[target_feature(enable = "avx512f,avx512vnni")]
fn add_line(sums: &mut [__m512i; 4], codes: [*const u8; 4], line: usize, query: __m512i) {
    for (sum, code) in sums.iter_mut().zip(codes) {
        // SAFETY: the callers pass the start of a whole code, and `line` is one of its lines.
        let bytes = unsafe { _mm512_loadu_si512(code.add(line * LINE).cast()) };
        *sum = _mm512_dpbusd_epi32(*sum, bytes, query);
    }
}

/// Sums the sixteen lanes of each of the four registers.
#[inline]
#[target_feature(enable = "avx512f,avx512vl")]
fn sum_lanes(sums: [__m512i; 4]) -> __m128i {
    let [a, b, c, d] = sums.map(|x| {
        let high = _mm512_extracti64x4_epi64::<1>(x);
        _mm256_add_epi32(_mm512_castsi512_si256(x), high)
    });
    let x = _mm256_hadd_epi32(_mm256_hadd_epi32(a, b), _mm256_hadd_epi32(c, d));
    _mm_add_epi32(_mm256_castsi256_si128(x), _mm256_extracti128_si256::<1>(x))
}

/// Appends the scores and ids that `keep` selects from a group.
#[inline]
#[target_feature(enable = "avx512f")]
fn append_scored(
    found: &mut ScoredIds,
    keep: __mmask16,
    scores: __m512i,
    ids: &[u32; IDS_PER_GROUP],
) {
    let len = found.len;
    let room = found.scores.len().min(found.ids.len());
    if len + IDS_PER_GROUP > room {
        return;
    }
    // SAFETY: both lists have room for a group behind `len`, as checked just above. `ids` is a whole group.
    unsafe {
        let ids = _mm512_loadu_si512(ids.as_ptr().cast());
        let s = found.scores.as_mut_ptr().add(len);
        let i = found.ids.as_mut_ptr().add(len);
        _mm512_storeu_si512(s.cast(), _mm512_maskz_compress_epi32(keep, scores));
        _mm512_storeu_si512(i.cast(), _mm512_maskz_compress_epi32(keep, ids));
    }
    found.len += keep.count_ones() as usize;
}
