//! The kernel that searches spend their time in. It scores the codes of a list of ids and keeps those above a
//! threshold. It uses integers, so that every instruction set gives the same result.
#![allow(unsafe_code, reason = "prefetching, and loads at addresses computed from ids")]

#[cfg(target_arch = "x86_64")]
mod avx2;
#[cfg(target_arch = "x86_64")]
mod avx512;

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

    pub(crate) fn scores(&self) -> &[i32] {
        self.scores.get(..self.len).unwrap_or_default()
    }

    /// Makes room for `ids` results. The vector versions store a whole group, which may reach beyond the last result.
    #[inline(always)]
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
            *s = score;
            *i = id;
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
        for line in 0..codes.cache_lines() {
            prefetch_line(codes.as_bytes(), id as usize * size + line * LINE);
        }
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
        Isa::Avx2 => unsafe {
            match table.lines {
                1 => table.score_avx2::<true>(batch, above, found),
                _ => table.score_avx2::<false>(batch, above, found),
            }
        },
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

    /// The address of the code of `id`. An id beyond the last code gets the last one.
    #[cfg(target_arch = "x86_64")]
    #[inline(always)]
    fn code_ptr(&self, id: u32) -> *const u8 {
        let at = (id as usize).min(self.last) * self.code_bytes();
        // SAFETY: `at` is the start of a whole code, by the clamp and the table's invariant.
        unsafe { self.bytes.as_ptr().add(at) }
    }

    /// Prefetches the codes of these ids.
    #[inline(always)]
    fn prefetch_codes(&self, ids: &[u32], lines: usize) {
        for &id in ids {
            let at = id as usize * lines * LINE;
            for line in 0..lines {
                prefetch_line(self.bytes, at + line * LINE);
            }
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

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;
    use crate::memory::matrix::MatrixView;
    use crate::quantized::dispatch::available_isas;
    use crate::quantized::{FITTED_SHARE, Quantizer, ScoreOrder};

    fn check_forms(width: usize, values: &[f32], ids: &[u32], above: i32) {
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
            check_forms(width, &values, &ids, above);
        }
    }
}
