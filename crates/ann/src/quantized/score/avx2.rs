//! The scoring kernel for AVX2. It scores eight codes at a time, and takes no branch that depends on a score.
//!
//! AVX2 multiplies bytes only with sums of 16 bits, which the unsigned codes would overflow. So the sizes of the query's
//! values take the unsigned side. One `xor` makes a code signed, and mirrors it where the query is negative. That shifts
//! all scores by the same offset.

use std::arch::x86_64::*;

use super::{CodeTable, LINE, ScoreBatch, ScoredIds};

/// Lanes of 32 bits in a register, and its bytes.
const LANES: usize = 8;
const BYTES: usize = 32;

/// For each set of lanes, their numbers in ascending order, one in a byte.
static KEPT_LANES: [u64; 1 << LANES] = list_kept_lanes();

#[expect(clippy::indexing_slicing, reason = "the compiler runs it")]
const fn list_kept_lanes() -> [u64; 1 << LANES] {
    let mut table = [0; 1 << LANES];
    let mut set = 1_usize;
    while set < table.len() {
        table[set] = table[set & (set - 1)] << 8 | set.trailing_zeros() as u64;
        set += 1;
    }
    table
}

impl CodeTable<'_> {
    #[inline]
    #[target_feature(enable = "avx2,popcnt")]
    pub(super) fn score_avx2<const IS_ONE_LINE: bool>(
        &self,
        batch: ScoreBatch<'_>,
        above: i32,
        found: &mut ScoredIds,
    ) {
        let table = if IS_ONE_LINE { &CodeTable { lines: 1, ..*self } } else { self };
        // All prefetches at once would fill the processor's queue, and it would wait before it scores anything.
        let mut next = batch.next.chunks(LANES);
        let offset = table.sum_offsets();
        let above = _mm256_set1_epi32(above);
        let lanes = _mm256_setr_epi32(0, 1, 2, 3, 4, 5, 6, 7);
        let last = _mm256_set1_epi32(i32::try_from(table.last).unwrap_or(i32::MAX));
        let mut len = 0;
        for group in batch.ids.chunks(LANES) {
            table.prefetch_codes(next.next().unwrap_or_default(), table.lines);
            let count = i32::try_from(group.len()).unwrap_or_default();
            let used = _mm256_cmpgt_epi32(_mm256_set1_epi32(count), lanes);
            // SAFETY: the load touches only the lanes that the group has. The others become 0.
            let ids = unsafe { _mm256_maskload_epi32(group.as_ptr().cast(), used) };
            let scores = _mm256_add_epi32(table.dot_codes(_mm256_min_epu32(ids, last)), offset);
            let keep = _mm256_and_si256(_mm256_cmpgt_epi32(scores, above), used);
            let keep = _mm256_movemask_ps(_mm256_castsi256_ps(keep)).cast_unsigned();
            let order = KEPT_LANES.get(keep as usize).copied().unwrap_or_default();
            let order = _mm256_cvtepu8_epi32(_mm_cvtsi64_si128(order.cast_signed()));
            let (Some(kept_scores), Some(kept_ids)) =
                (found.scores.get_mut(len..len + LANES), found.ids.get_mut(len..len + LANES))
            else {
                break;
            };
            // SAFETY: each slice has the size of a register, and the stores need no alignment.
            unsafe {
                let scores = _mm256_permutevar8x32_epi32(scores, order);
                _mm256_storeu_si256(kept_scores.as_mut_ptr().cast(), scores);
                let ids = _mm256_permutevar8x32_epi32(ids, order);
                _mm256_storeu_si256(kept_ids.as_mut_ptr().cast(), ids);
            }
            len += keep.count_ones() as usize;
        }
        for some in next {
            table.prefetch_codes(some, table.lines);
        }
        found.len = len;
    }

    /// Returns the sums of the products of a part of the query with that part of a code, without their offset.
    #[inline]
    #[target_feature(enable = "avx2")]
    fn multiply_part(&self, part: usize, code: __m256i) -> __m256i {
        debug_assert!((part + 1) * BYTES <= self.code_bytes());
        // SAFETY: the query is as long as a code, and the load needs no alignment.
        let query = unsafe { _mm256_loadu_si256(self.query.as_ptr().add(part * BYTES).cast()) };
        let negative = _mm256_cmpgt_epi8(_mm256_setzero_si256(), query);
        let mirror = _mm256_xor_si256(negative, _mm256_set1_epi8(i8::MIN));
        let pairs = _mm256_maddubs_epi16(_mm256_abs_epi8(query), _mm256_xor_si256(code, mirror));
        _mm256_madd_epi16(pairs, _mm256_set1_epi16(1))
    }

    /// Returns the offset in each lane. A code of zero bytes has the score 0.
    #[inline]
    #[target_feature(enable = "avx2")]
    fn sum_offsets(&self) -> __m256i {
        let mut sum = _mm256_setzero_si256();
        for part in 0..self.lines * (LINE / BYTES) {
            sum = _mm256_sub_epi32(sum, self.multiply_part(part, _mm256_setzero_si256()));
        }
        let sum = _mm256_add_epi32(sum, _mm256_permute2x128_si256::<1>(sum, sum));
        let sum = _mm256_add_epi32(sum, _mm256_shuffle_epi32::<0b01_00_11_10>(sum));
        _mm256_add_epi32(sum, _mm256_shuffle_epi32::<0b10_11_00_01>(sum))
    }

    /// Returns the products of eight codes without their offset. No id may be beyond the last code.
    #[inline]
    #[target_feature(enable = "avx2")]
    fn dot_codes(&self, ids: __m256i) -> __m256i {
        // SAFETY: both types are 32 bytes, of which any are valid.
        let ids = unsafe { std::mem::transmute::<__m256i, [u32; LANES]>(ids) };
        let mut sums = [_mm256_setzero_si256(); LANES];
        for part in 0..self.lines * (LINE / BYTES) {
            for (sum, id) in sums.iter_mut().zip(ids) {
                let at = id as usize * self.code_bytes() + part * BYTES;
                // SAFETY: the id is that of a whole code, `part` is within it, and the load needs no alignment.
                let code = unsafe { _mm256_loadu_si256(self.bytes.as_ptr().add(at).cast()) };
                *sum = _mm256_add_epi32(*sum, self.multiply_part(part, code));
            }
        }
        sum_lanes(sums)
    }
}

/// Sums the lanes of each of the eight registers.
#[inline]
#[target_feature(enable = "avx2")]
fn sum_lanes([a, b, c, d, e, f, g, h]: [__m256i; LANES]) -> __m256i {
    let two = |x, y| _mm256_add_epi32(_mm256_unpacklo_epi32(x, y), _mm256_unpackhi_epi32(x, y));
    let four = |x, y| _mm256_add_epi32(_mm256_unpacklo_epi64(x, y), _mm256_unpackhi_epi64(x, y));
    let low = four(two(a, b), two(c, d));
    let high = four(two(e, f), two(g, h));
    let crossed = _mm256_permute2x128_si256::<0x21>(low, high);
    _mm256_add_epi32(_mm256_blend_epi32::<0xF0>(low, high), crossed)
}
