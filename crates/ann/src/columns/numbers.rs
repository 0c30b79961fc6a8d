//! A column of numbers, laid out as in a file: the number of each slot, and the slots sorted by number. The sorted
//! slots give the exact number of matches of any range. They also list the few slots of a narrow range at once.
//!
//! The layout is little-endian. First come eight bytes for each slot, [`ABSENT`] if it has no number. Then come four
//! bytes for each slot that has a number.

use crate::columns::attributes::NUMBER_MIN;
use crate::error::AnnError;
use crate::memory::bytes::file_error;
use crate::memory::slice::SharedBytes;

/// The value that marks a missing number.
const ABSENT: i64 = NUMBER_MIN - 1;
const NUMBER_BYTES: usize = 8;
const SLOT_BYTES: usize = 4;

/// A column of numbers.
#[derive(Debug)]
pub(crate) struct NumberColumn {
    numbers: SharedBytes,
    order: SharedBytes,
}

impl NumberColumn {
    /// Parses a column over `slots` slots, of which `count` have a number. Returns `None` if `body` has another size.
    pub(crate) fn from_bytes(body: &SharedBytes, count: usize, slots: usize) -> Option<Self> {
        let (numbers, order) = body.split_prefix(slots.checked_mul(NUMBER_BYTES)?)?;
        (count.checked_mul(SLOT_BYTES) == Some(order.len())).then_some(Self { numbers, order })
    }

    /// Returns the number of slots that have a number.
    pub(crate) fn len(&self) -> usize {
        self.order.len() / SLOT_BYTES
    }

    /// The number of a slot, if it has one.
    #[inline]
    pub(crate) fn get(&self, slot: u32) -> Option<i64> {
        let bytes = self.numbers.get(slot as usize * NUMBER_BYTES..)?.first_chunk()?;
        Some(i64::from_le_bytes(*bytes)).filter(|&number| number != ABSENT)
    }

    /// The slot at position `at` in the order of the numbers.
    fn slot_at_rank(&self, at: usize) -> Option<u32> {
        let bytes = self.order.get(at * SLOT_BYTES..)?.first_chunk()?;
        Some(u32::from_le_bytes(*bytes))
    }

    fn entry_at_rank(&self, at: usize) -> Option<(i64, u32)> {
        let slot = self.slot_at_rank(at)?;
        Some((self.get(slot)?, slot))
    }

    /// Counts the slots with a smaller number, by binary search.
    fn count_below(&self, number: i64) -> usize {
        let mut from = 0;
        let mut to = self.len();
        while from < to {
            let middle = from.midpoint(to);
            match self.entry_at_rank(middle) {
                Some((found, _)) if found < number => from = middle + 1,
                _ => to = middle,
            }
        }
        from
    }

    /// Counts the slots with a number in the range.
    pub(crate) fn count_in_range(&self, least: i64, most: i64) -> usize {
        self.ranks_in_range(least, most).len()
    }

    /// The slots with a number in the range, sorted by number.
    pub(crate) fn slots_in_range(&self, least: i64, most: i64) -> impl Iterator<Item = u32> {
        self.ranks_in_range(least, most).filter_map(|at| self.slot_at_rank(at))
    }

    fn ranks_in_range(&self, least: i64, most: i64) -> std::ops::Range<usize> {
        let to = most.checked_add(1).map_or(self.len(), |beyond| self.count_below(beyond));
        self.count_below(least).min(to)..to
    }

    /// Checks that each slot with a number, and no other, comes once, sorted by number and slot.
    pub(crate) fn check(&self) -> Result<(), AnnError> {
        let unfit = || file_error("a column's numbers are out of order");
        let there = self.numbers.as_chunks().0.iter().filter(|n| i64::from_le_bytes(**n) != ABSENT);
        if there.count() != self.len() {
            return Err(unfit());
        }
        let mut before = None;
        for at in 0..self.len() {
            let now = self.entry_at_rank(at).ok_or_else(unfit)?;
            if before.is_some_and(|before| before >= now) {
                return Err(unfit());
            }
            before = Some(now);
        }
        Ok(())
    }
}

/// Encodes a column over `slots` slots. `ordered` must be sorted by number and slot.
pub(crate) fn encode(slots: usize, ordered: &[(i64, u32)]) -> Vec<u8> {
    let mut bytes = ABSENT.to_le_bytes().repeat(slots);
    let numbers = bytes.as_chunks_mut().0;
    for &(number, slot) in ordered {
        if let Some(n) = numbers.get_mut(slot as usize) {
            *n = number.to_le_bytes();
        }
    }
    bytes.extend(ordered.iter().flat_map(|(_, slot)| slot.to_le_bytes()));
    bytes
}
