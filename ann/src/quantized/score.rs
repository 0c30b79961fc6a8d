//! The kernel that searches spend their time in. It scores the codes of a list of ids and keeps those above a
//! threshold. It uses integers, so that every instruction set gives the same result.
#![allow(unsafe_code, reason = "prefetching, and loads at addresses computed from ids")]

use crate::quantized::dispatch::{Isa, isa};
use crate::quantized::{LINE, QuantizedQuery, QuantizedVectors};

/// The ids that scored above a threshold, with their scores.
#[derive(Debug, Default)]
pub(crate) struct ScoredIds {
    scores: Vec<i32>,
    ids: Vec<u32>,
    len: usize,
}

/// Ids scored together.
const IDS_PER_GROUP: usize = 16;

impl ScoredIds {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (i32, u32)> {
        self.scores.iter().copied().zip(self.ids.iter().copied()).take(self.len)
    }

    /// Makes room for `ids` results. The AVX-512 version stores a whole group, which may reach beyond the last
    /// result.
    fn clear(&mut self, ids: usize) {
        self.len = 0;
        if self.scores.len() < ids + IDS_PER_GROUP {
            self.scores.resize((ids + IDS_PER_GROUP).next_power_of_two(), 0);
            self.ids.resize(self.scores.len(), 0);
        }
    }

    #[inline]
    fn push(&mut self, score: i32, id: u32) {
        if let (Some(s), Some(i)) = (self.scores.get_mut(self.len), self.ids.get_mut(self.len)) {
            (*s, *i) = (score, id);
            self.len += 1;
        }
    }
}

/// Scores each of `ids` and keeps those above `above`, in order. A score is the sum of the products of the unsigned
/// code and the signed query. It has the order of the inner product. An id beyond the last code counts as the last.
///
/// This also prefetches the codes of `next`, so that they arrive during the work.
#[inline(always)]
pub(crate) fn score_above(
    codes: &QuantizedVectors,
    query: &QuantizedQuery,
    ids: &[u32],
    above: i32,
    found: &mut ScoredIds,
    next: &[u32],
) {
    score_above_on(isa(), codes.as_bytes(), &query.bytes, ScoreBatch { ids, next }, above, found);
}

/// Prefetches the codes of these ids.
#[inline(always)]
pub(crate) fn prefetch_codes(codes: &QuantizedVectors, ids: &[u32]) {
    let size = codes.cache_lines() * LINE;
    for &id in ids {
        (0..size)
            .step_by(LINE)
            .for_each(|line| prefetch_line(codes.as_bytes(), id as usize * size + line));
    }
}

/// Does the same as [`score_above`], for codes in plain memory. Each code is as long as the query, in whole lines.
#[inline]
pub(crate) fn score_bytes_above(
    codes: &[u8],
    query: &[i8],
    ids: &[u32],
    above: i32,
    found: &mut ScoredIds,
) {
    score_above_on(isa(), codes, query, ScoreBatch { ids, next: &[] }, above, found);
}

/// The ids to score, and the ids to prefetch meanwhile.
#[derive(Debug, Clone, Copy)]
struct ScoreBatch<'a> {
    ids: &'a [u32],
    next: &'a [u32],
}

#[inline(always)]
fn score_above_on(
    isa: Isa,
    bytes: &[u8],
    query: &[i8],
    batch: ScoreBatch<'_>,
    above: i32,
    found: &mut ScoredIds,
) {
    found.clear(batch.ids.len());
    let lines = query.len() / LINE;
    if lines == 0 || bytes.len() < lines * LINE {
        return;
    }
    let table = CodeTable { bytes, lines, query, last: bytes.len() / (lines * LINE) - 1 };
    match isa {
        Isa::Plain => table.score_scalar(batch, above, found),
        #[cfg(target_arch = "x86_64")]
        // SAFETY: `isa` is always one of `dispatch::available_isas()`.
        Isa::Avx2 => unsafe { table.score_avx2(batch, above, found) },
        #[cfg(target_arch = "x86_64")]
        // SAFETY: as above. Each version gets codes with the number of lines that it is compiled for.
        Isa::Avx512 => unsafe {
            match table.lines {
                1 => table.score_avx512::<1>(batch, above, found),
                2 => table.score_avx512::<2>(batch, above, found),
                3 => table.score_avx512::<3>(batch, above, found),
                4 => table.score_avx512::<4>(batch, above, found),
                6 => table.score_avx512::<6>(batch, above, found),
                _ => table.score_avx512_any(batch, above, found),
            }
        },
    }
}

/// Prefetches the cache line at `at` of `table`. Beyond the end of the table, this has no effect.
#[inline(always)]
pub(crate) fn prefetch_line<T>(table: &[T], at: usize) {
    #[cfg(target_arch = "x86_64")]
    {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        // SAFETY: a prefetch has no effect that the program can see, and never faults. Every processor of the target
        // has it.
        unsafe { _mm_prefetch::<_MM_HINT_T0>(table.as_ptr().wrapping_add(at).cast()) };
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = (table, at);
}

/// The codes and the query of a scoring call.
///
/// INVARIANT: `bytes` holds `last + 1` codes of `lines` lines. `query` has at least `lines` lines.
struct CodeTable<'a> {
    bytes: &'a [u8],
    lines: usize,
    query: &'a [i8],
    /// The number of the last whole code.
    last: usize,
}

impl CodeTable<'_> {
    fn code_bytes(&self) -> usize {
        self.lines * LINE
    }

    /// Prefetches the codes of these ids.
    #[inline(always)]
    fn prefetch_codes(&self, ids: &[u32], lines: usize) {
        for &id in ids {
            let at = id as usize * lines * LINE;
            (0..lines).for_each(|line| prefetch_line(self.bytes, at + line * LINE));
        }
    }

    fn score_scalar(&self, batch: ScoreBatch<'_>, above: i32, found: &mut ScoredIds) {
        self.prefetch_codes(batch.next, self.lines);
        for &id in batch.ids {
            let at = (id as usize).min(self.last) * self.code_bytes();
            let code = self.bytes.get(at..at + self.code_bytes()).unwrap_or_default();
            let products = code.iter().zip(self.query).map(|(&c, &q)| i32::from(c) * i32::from(q));
            let score = products.sum();
            if score > above {
                found.push(score, id);
            }
        }
    }
}

#[cfg(target_arch = "x86_64")]
mod x86 {
    use std::arch::x86_64::*;

    use super::{CodeTable, IDS_PER_GROUP, LINE, ScoreBatch, ScoredIds};

    impl CodeTable<'_> {
        /// The address of the code of `id`. An id beyond the last code gets the last one.
        #[inline(always)]
        fn code_ptr(&self, id: u32) -> *const u8 {
            let at = (id as usize).min(self.last) * self.code_bytes();
            // SAFETY: `at` is the start of a whole code, by the clamp and the table's invariant.
            unsafe { self.bytes.as_ptr().add(at) }
        }

        #[target_feature(enable = "avx2")]
        pub(super) fn score_avx2(&self, batch: ScoreBatch<'_>, above: i32, found: &mut ScoredIds) {
            self.prefetch_codes(batch.next, self.lines);
            for &id in batch.ids {
                let score = self.dot_avx2(self.code_ptr(id));
                if score > above {
                    found.push(score, id);
                }
            }
        }

        #[inline]
        #[target_feature(enable = "avx2")]
        fn dot_avx2(&self, code: *const u8) -> i32 {
            let mut sums = [_mm256_setzero_si256(); 2];
            for at in (0..self.code_bytes()).step_by(32) {
                for (half, sum) in sums.iter_mut().enumerate() {
                    let at = at + half * 16;
                    // SAFETY: `at + 16` is within the code. It is also within the query, which is as long. Neither
                    // load needs alignment.
                    let (c, q) = unsafe {
                        let q = self.query.as_ptr().add(at);
                        (_mm_loadu_si128(code.add(at).cast()), _mm_loadu_si128(q.cast()))
                    };
                    let product =
                        _mm256_madd_epi16(_mm256_cvtepu8_epi16(c), _mm256_cvtepi8_epi16(q));
                    *sum = _mm256_add_epi32(*sum, product);
                }
            }
            let [a, b] = sums;
            let sum = _mm256_add_epi32(a, b);
            let sum =
                _mm_add_epi32(_mm256_castsi256_si128(sum), _mm256_extracti128_si256::<1>(sum));
            let sum = _mm_add_epi32(sum, _mm_shuffle_epi32::<0b00_00_11_10>(sum));
            _mm_cvtsi128_si32(_mm_add_epi32(sum, _mm_shuffle_epi32::<0b00_00_00_01>(sum)))
        }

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
                padded.iter_mut().zip(group).for_each(|(slot, id)| *slot = *id);
                let mut quarters = [_mm_setzero_si128(); 4];
                let used = group.len().div_ceil(4);
                for (four, sums) in padded.as_chunks::<4>().0.iter().zip(&mut quarters).take(used) {
                    next.next().into_iter().for_each(|some| self.prefetch_codes(some, lines));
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
            next.for_each(|some| self.prefetch_codes(some, lines));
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
        let (len, room) = (found.len, found.scores.len().min(found.ids.len()));
        if len + IDS_PER_GROUP > room {
            return;
        }
        // SAFETY: both lists have room for a group behind `len`, as checked just above. `ids` is a whole group.
        unsafe {
            let ids = _mm512_loadu_si512(ids.as_ptr().cast());
            let (s, i) = (found.scores.as_mut_ptr().add(len), found.ids.as_mut_ptr().add(len));
            _mm512_storeu_si512(s.cast(), _mm512_maskz_compress_epi32(keep, scores));
            _mm512_storeu_si512(i.cast(), _mm512_maskz_compress_epi32(keep, ids));
        }
        found.len += keep.count_ones() as usize;
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;
    use crate::memory::matrix::MatrixView;
    use crate::quantized::dispatch::available_isas;
    use crate::quantized::{FITTED_SHARE, Quantizer, ScoreOrder};

    fn check(width: usize, values: &[f32], ids: &[u32], above: i32) {
        let rows = MatrixView::new(width, &values[..values.len() / width * width]);
        let quantizer = Quantizer::fit(rows, ScoreOrder::Product, FITTED_SHARE);
        let codes = QuantizedVectors::from_vectors(&quantizer, rows.len(), rows.iter()).unwrap();
        let query = quantizer.encode_query(&values[..width]);
        let found = |isa: Isa| {
            let mut found = ScoredIds::default();
            let batch = ScoreBatch { ids, next: ids };
            score_above_on(isa, codes.as_bytes(), &query.bytes, batch, above, &mut found);
            found.iter().collect::<Vec<_>>()
        };
        let plain = found(Isa::Plain);
        assert!(plain.iter().all(|&(score, id)| score > above && ids.contains(&id)));
        assert!(above > i32::MIN || plain.len() == ids.len());
        for isa in available_isas() {
            assert_eq!(found(isa), plain, "{isa:?}");
        }
    }

    proptest! {
        #[test]
        fn every_form_keeps_the_same(
            width in prop_oneof![1usize..70, 60usize..520],
            values in prop::collection::vec(-2.0f32..2.0, 520..1500),
            ids in prop::collection::vec(0u32..40, 0..70),
            above in prop_oneof![Just(i32::MIN), -3_000_000..3_000_000i32, -200_000..200_000i32],
        ) {
            check(width, &values, &ids, above);
        }
    }
}
