//! The vectors of a generation, stored unchanged or, to save memory, in twelve bits a value.
//!
//! Eight of the twelve bits are the code, which is stored anyway. The other four hold the residual that the code
//! rounds away. A value is off by at most a thirtieth of a code's unit.

use crate::error::AnnError;
use crate::memory::huge_pages::HugePageBuf;
use crate::memory::matrix::MatrixView;
use crate::memory::table::AlignedTable;
use crate::quantized::score::prefetch_line;
use crate::quantized::{QuantizedVectors, Quantizer};

/// Steps that a residual divides the unit of a code into.
const RESIDUAL_STEPS: f32 = 15.0;

/// The vectors of a generation.
#[derive(Debug)]
pub(crate) enum VectorStorage {
    /// The unchanged vectors.
    Exact(AlignedTable<f32>),
    /// The residuals of the codes, two values in a byte.
    Residuals(AlignedTable<u8>),
}

impl VectorStorage {
    /// Stores the residuals of `rows`, without the part that their codes hold.
    pub(crate) fn from_residuals(
        quantizer: &Quantizer,
        rows: MatrixView<'_>,
    ) -> Result<Self, AnnError> {
        let size = rows.width().div_ceil(2);
        let mut bytes = HugePageBuf::zeros(rows.len() * size)?;
        for (packed, row) in bytes.chunks_exact_mut(size.max(1)).zip(rows.iter()) {
            for (byte, pair) in packed.iter_mut().zip(row.chunks(2)) {
                let nibble = |at: usize| {
                    pair.get(at).map_or(0, |&v| residual_to_nibble(quantizer.residual(v)))
                };
                *byte = nibble(0) | nibble(1) << 4;
            }
        }
        Ok(Self::Residuals(bytes.into()))
    }

    /// Returns whether there are `count` vectors of `width` values.
    pub(crate) fn has_shape(&self, count: usize, width: usize) -> bool {
        let (found, size) = match self {
            Self::Exact(values) => (values.len(), width),
            Self::Residuals(bytes) => (bytes.len(), width.div_ceil(2)),
        };
        count.checked_mul(size) == Some(found)
    }

    /// Bytes of the table.
    pub(crate) fn size_bytes(&self) -> usize {
        match self {
            Self::Exact(values) => values.len() * 4,
            Self::Residuals(bytes) => bytes.len(),
        }
    }

    /// The node's vector of `width` values. If it has to be decoded, this puts it into `buffer`.
    #[inline]
    pub(crate) fn get<'a>(
        &'a self,
        node: u32,
        quantizer: &Quantizer,
        codes: &QuantizedVectors,
        buffer: &'a mut Vec<f32>,
    ) -> &'a [f32] {
        let node = node as usize;
        let width = quantizer.width();
        match self {
            Self::Exact(values) => values.get(node * width..(node + 1) * width).unwrap_or_default(),
            Self::Residuals(bytes) => {
                let size = width.div_ceil(2);
                let packed = bytes.get(node * size..(node + 1) * size).unwrap_or_default();
                let nibbles = packed.iter().flat_map(|&byte| [byte & 15, byte >> 4]);
                let whole = codes.get(node).iter().zip(nibbles).take(width);
                buffer.clear();
                buffer.extend(
                    whole.map(|(&code, n)| {
                        quantizer.decode(code, f32::from(n) / RESIDUAL_STEPS - 0.5)
                    }),
                );
                buffer
            }
        }
    }

    /// Prefetches a node's vector.
    #[inline(always)]
    pub(crate) fn prefetch(&self, node: u32, width: usize) {
        let node = node as usize;
        match self {
            Self::Exact(values) => MatrixView::new(width, values).prefetch_row(node),
            Self::Residuals(bytes) => prefetch_line(bytes, node * width.div_ceil(2)),
        }
    }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "clamped to 0..=15")]
fn residual_to_nibble(residual: f32) -> u8 {
    ((residual + 0.5) * RESIDUAL_STEPS).round().clamp(0.0, RESIDUAL_STEPS) as u8
}

#[cfg(test)]
mod tests {
    use bailiwick_testseed::properties::*;

    use super::*;
    use crate::quantized::ScoreOrder;

    proptest! {
        #[test]
        fn twelve_bits_are_off_by_a_thirtieth_of_a_unit_at_most(
            width in 1usize..70,
            values in prop::collection::vec(-3.0f32..3.0, 70..400),
            by_distance in any::<bool>(),
        ) {
            let rows = MatrixView::new(width, &values[..values.len() / width * width]);
            let order = if by_distance { ScoreOrder::Distance } else { ScoreOrder::Product };
            let quantizer = Quantizer::fit(rows, order, 1.0);
            let codes =
                QuantizedVectors::from_vectors(&quantizer, rows.len(), rows.iter()).unwrap();
            let vectors = VectorStorage::from_residuals(&quantizer, rows).unwrap();
            let greatest = values.iter().fold(0.0_f32, |most, v| most.max(v.abs()));
            let mut buffer = Vec::new();
            for (node, row) in (0u32..).zip(rows.iter()) {
                let back = vectors.get(node, &quantizer, &codes, &mut buffer);
                assert_eq!(back.len(), width);
                for (a, b) in back.iter().zip(row) {
                    assert!((a - b).abs() <= greatest / 127.0 / 29.9, "{a} for {b}");
                }
            }
            assert!(vectors.size_bytes() <= values.len() / 2 + rows.len());
        }
    }
}
