//! The insertion into a sorted list of keys. A binary search and a copy would each cost wrong predictions. The vector
//! version compares and moves a block of keys at once, without a branch.
#![allow(
    unsafe_code,
    reason = "functions for a wider instruction set may be called only where it is present"
)]

use crate::quantized::dispatch::{Isa, isa};

pub(crate) const BLOCK_KEYS: usize = 16;

pub(crate) type KeyBlock = [i64; BLOCK_KEYS];

/// Puts `key` into the ascending keys and returns its position. The last key is dropped, and must not be less.
#[inline(always)]
pub(crate) fn insert_key(blocks: &mut [KeyBlock], key: i64) -> usize {
    insert_key_on(isa(), blocks, key)
}

#[inline(always)]
fn insert_key_on(isa: Isa, blocks: &mut [KeyBlock], key: i64) -> usize {
    match isa {
        Isa::Plain => {
            let keys = blocks.as_flattened_mut();
            let at = keys.partition_point(|other| *other < key);
            if let Some(rest @ [_, ..]) = keys.get_mut(at..) {
                rest.copy_within(..rest.len() - 1, 1);
                for slot in rest.iter_mut().take(1) {
                    *slot = key;
                }
            }
            at
        }
        #[cfg(target_arch = "x86_64")]
        // SAFETY: `isa` is always one of `available_isas()`, and both sets include AVX2.
        Isa::Avx2 | Isa::Avx512 => unsafe { insert_key_avx2(blocks, key) },
    }
}

/// Goes from the last block to the one that takes the key.
#[cfg(target_arch = "x86_64")]
#[inline]
#[target_feature(enable = "avx2,popcnt")]
fn insert_key_avx2(mut blocks: &mut [KeyBlock], key: i64) -> usize {
    use std::arch::x86_64::*;

    let new = _mm256_set1_epi64x(key);
    while let Some((block, earlier)) = blocks.split_last_mut() {
        let before = earlier.last().map_or(i64::MIN, |[.., before]| *before);
        let mut carried = _mm256_set1_epi64x(before);
        let mut kept = 0;
        for four in block.as_chunks_mut::<4>().0 {
            // SAFETY: the array has the size of a register, and the load needs no alignment.
            let own = unsafe { _mm256_loadu_si256(four.as_ptr().cast()) };
            let rotated = _mm256_permute4x64_epi64::<0b10_01_00_11>(own);
            let moved = _mm256_blend_epi32::<0b11>(rotated, carried);
            let moved = _mm256_blendv_epi8(moved, new, _mm256_cmpgt_epi64(new, moved));
            let stays = _mm256_cmpgt_epi64(new, own);
            // SAFETY: as for the load.
            unsafe {
                _mm256_storeu_si256(four.as_mut_ptr().cast(), _mm256_blendv_epi8(moved, own, stays))
            };
            kept += _mm256_movemask_pd(_mm256_castsi256_pd(stays)).count_ones() as usize;
            carried = rotated;
        }
        if before < key {
            return earlier.len() * BLOCK_KEYS + kept;
        }
        blocks = earlier;
    }
    0
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;
    use crate::quantized::dispatch::available_isas;

    proptest! {
        #[test]
        fn every_form_keeps_the_keys_sorted(keys in prop::collection::vec(-50..50_i64, 0..64)) {
            for isa in available_isas() {
                let mut blocks = [[i64::MAX; BLOCK_KEYS]; 4];
                let mut sorted = Vec::new();
                for &key in &keys {
                    let at = sorted.partition_point(|other| *other < key);
                    sorted.insert(at, key);
                    assert_eq!(insert_key_on(isa, &mut blocks, key), at, "{isa:?}");
                    assert_eq!(blocks.as_flattened()[..sorted.len()], sorted, "{isa:?}");
                }
            }
        }
    }
}
