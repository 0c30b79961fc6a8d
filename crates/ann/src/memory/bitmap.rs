//! A growing set of rows, one bit each.

use crate::space::RowId;

/// A set of rows, with one bit for each row up to the greatest one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Bitmap {
    words: Vec<u64>,
}

impl Bitmap {
    /// The empty set.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the set of these bits. The lowest bit of the first word stands for row 0.
    #[must_use]
    pub fn from_words(words: Vec<u64>) -> Self {
        Self { words }
    }

    /// Adds or removes a row.
    pub fn set(&mut self, row: RowId, is_member: bool) {
        if is_member { self.insert(row) } else { self.remove(row) }
    }

    /// Adds a row.
    #[inline]
    #[expect(clippy::indexing_slicing, reason = "the bitmap has just grown to the row")]
    pub fn insert(&mut self, row: RowId) {
        let (word, bit) = bit_position(row);
        if word >= self.words.len() {
            self.words.resize(word + 1, 0);
        }
        self.words[word] |= bit;
    }

    /// Removes a row.
    pub fn remove(&mut self, row: RowId) {
        let (word, bit) = bit_position(row);
        if let Some(w) = self.words.get_mut(word) {
            *w &= !bit;
        }
    }

    /// Returns whether the row is in the set.
    #[must_use]
    #[inline]
    pub fn contains(&self, row: RowId) -> bool {
        is_bit_set(&self.words, row)
    }

    /// Returns the number of rows in the set.
    #[must_use]
    pub fn len(&self) -> usize {
        self.words.iter().map(|w| w.count_ones() as usize).sum()
    }

    /// Returns whether the set is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.words.iter().all(|&w| w == 0)
    }

    /// The rows, in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = RowId> + '_ {
        iter_ones(&self.words)
    }

    /// Keeps only the rows that are in `other` too.
    pub fn intersect(&mut self, other: &Self) {
        self.words.truncate(other.words.len());
        for (mine, theirs) in self.words.iter_mut().zip(&other.words) {
            *mine &= theirs;
        }
    }

    /// Adds the rows of `other`.
    pub fn unite(&mut self, other: &Self) {
        self.words.resize(self.words.len().max(other.words.len()), 0);
        for (mine, theirs) in self.words.iter_mut().zip(&other.words) {
            *mine |= theirs;
        }
    }

    /// Removes the rows of `other`.
    pub fn subtract(&mut self, other: &Self) {
        for (mine, theirs) in self.words.iter_mut().zip(&other.words) {
            *mine &= !theirs;
        }
    }
}

impl Extend<RowId> for Bitmap {
    fn extend<I: IntoIterator<Item = RowId>>(&mut self, rows: I) {
        rows.into_iter().for_each(|row| self.insert(row));
    }
}

impl FromIterator<RowId> for Bitmap {
    fn from_iter<I: IntoIterator<Item = RowId>>(rows: I) -> Self {
        let mut set = Self::new();
        set.extend(rows);
        set
    }
}

#[inline]
fn bit_position(row: RowId) -> (usize, u64) {
    ((row >> 6) as usize, 1 << (row & 63))
}

/// Returns whether the bit is set.
#[inline]
pub(crate) fn is_bit_set(words: &[u64], at: u32) -> bool {
    let (word, bit) = bit_position(at);
    words.get(word).is_some_and(|w| w & bit != 0)
}

/// The positions of the set bits, in ascending order.
pub(crate) fn iter_ones(words: &[u64]) -> impl Iterator<Item = u32> + '_ {
    (0u32..).zip(words).flat_map(|(at, &word)| {
        let drop_lowest = |w: &u64| Some(w & (w - 1)).filter(|&w| w != 0);
        std::iter::successors(Some(word).filter(|&w| w != 0), drop_lowest)
            .map(move |w| at * 64 + w.trailing_zeros())
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bailiwick_testseed::properties::*;

    use super::*;

    proptest! {
        #[test]
        fn it_is_a_set(a in prop::collection::btree_set(0u32..500, 0..60),
                       b in prop::collection::btree_set(0u32..500, 0..60)) {
            let x: Bitmap = a.iter().copied().collect();
            let y: Bitmap = b.iter().copied().collect();
            let check = |set: &Bitmap, wanted: BTreeSet<u32>| {
                assert_eq!(set.iter().collect::<BTreeSet<_>>(), wanted);
                assert_eq!(set.len(), wanted.len());
                assert_eq!(set.is_empty(), wanted.is_empty());
                assert!((0..500).all(|r| set.contains(r) == wanted.contains(&r)));
            };
            check(&x, a.clone());
            let with = |f: fn(&mut Bitmap, &Bitmap)| { let mut z = x.clone(); f(&mut z, &y); z };
            check(&with(Bitmap::intersect), &a & &b);
            check(&with(Bitmap::unite), &a | &b);
            check(&with(Bitmap::subtract), &a - &b);
        }
    }
}
