//! The tombstones of a generation. They say which write replaced or removed a row.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::index::segment::{SequenceNumber, Tombstone};

/// A tombstone for each slot, and a bit for each slot that may be deleted. Searches look at the bits first. Even
/// those of a large index fit into a near cache.
#[derive(Debug)]
pub(crate) struct Tombstones {
    deleted_bits: Vec<AtomicU64>,
    tombstones: Vec<Tombstone>,
}

impl Tombstones {
    /// Returns the tombstones of `slots` live slots.
    pub(crate) fn new(slots: usize) -> Self {
        let deleted_bits: Vec<AtomicU64> =
            (0..slots.div_ceil(64)).map(|_| AtomicU64::new(0)).collect();
        // The bits beyond the last slot are set. A search then looks for a tombstone there and finds none.
        if let Some(last) = deleted_bits.last()
            && !slots.is_multiple_of(64)
        {
            last.store(u64::MAX << (slots % 64), Ordering::Relaxed);
        }
        Self { deleted_bits, tombstones: (0..slots).map(|_| Tombstone::new_live()).collect() }
    }

    /// Returns whether the slot exists and is live for a reader at `sequence`.
    #[inline(always)]
    pub(crate) fn is_live_at(&self, slot: u32, sequence: SequenceNumber) -> bool {
        let Some(word) = self.deleted_bits.get((slot >> 6) as usize) else { return false };
        word.load(Ordering::Relaxed) >> (slot & 63) & 1 == 0
            || self
                .tombstones
                .get(slot as usize)
                .is_some_and(|tombstone| tombstone.is_live_at(sequence))
    }

    /// Records that write number `sequence` deletes the slot. That write is not published yet. Returns whether the
    /// slot exists.
    pub(crate) fn mark_deleted(&self, slot: u32, sequence: SequenceNumber) -> bool {
        let Some(tombstone) = self.tombstones.get(slot as usize) else { return false };
        tombstone.mark_deleted(sequence);
        if let Some(word) = self.deleted_bits.get((slot >> 6) as usize) {
            word.fetch_or(1 << (slot & 63), Ordering::Relaxed);
        }
        true
    }
}

impl Clone for Tombstones {
    fn clone(&self) -> Self {
        let words = self.deleted_bits.iter().map(|word| word.load(Ordering::Relaxed));
        Self {
            deleted_bits: words.map(AtomicU64::new).collect(),
            tombstones: self.tombstones.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_death_is_seen_by_readers_from_its_write_on() {
        let tombstones = Tombstones::new(70);
        assert!((0..70).all(|slot| tombstones.is_live_at(slot, 0)));
        assert!(!tombstones.is_live_at(70, 0) && !tombstones.is_live_at(5000, 0));
        assert!(tombstones.mark_deleted(69, 4) && !tombstones.mark_deleted(70, 4));
        assert!(
            tombstones.is_live_at(69, 3)
                && !tombstones.is_live_at(69, 4)
                && tombstones.is_live_at(68, 4)
        );
    }
}
