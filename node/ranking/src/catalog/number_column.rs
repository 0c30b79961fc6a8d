//! The numbers of one attribute, laid out to find the items of a range.
//!
//! Each number has a coarse key of 16 bits, in the order of the numbers. A block keeps each bit of its 64 keys in one
//! word, so 16 steps compare them all. Only the items whose key equals that of a bound need their exact number.

use std::collections::BTreeMap;

use bailiwick_ann::Bitmap;
use bailiwick_core::ranking::ItemIndex;

const BLOCK_ITEMS: usize = 64;
const KEY_BITS: usize = 16;

/// The numbers of items. An attribute of few items needs few blocks.
#[derive(Default)]
pub(super) struct NumberColumn(BTreeMap<usize, NumberBlock>);

struct NumberBlock {
    /// The items that have a number.
    present: u64,
    /// The bits of the keys, the lowest first.
    key_bits: [u64; KEY_BITS],
    numbers: Box<[f64; BLOCK_ITEMS]>,
}

fn number_to_key(number: f64) -> u32 {
    // Adding zero makes -0 equal to 0.
    let bits = (number as f32 + 0.0).to_bits();
    (if bits >> 31 == 0 { bits | 1 << 31 } else { !bits }) >> (32 - KEY_BITS)
}

impl NumberBlock {
    /// Returns the items whose key is greater than `key`, and those whose key is equal.
    fn compare_keys(&self, key: u32) -> (u64, u64) {
        let mut greater = 0;
        let mut equal = self.present;
        for (place, own) in self.key_bits.iter().enumerate().rev() {
            let bound = 0_u64.wrapping_sub(u64::from(key >> place & 1));
            greater |= equal & own & !bound;
            equal &= !(own ^ bound);
        }
        (greater, equal)
    }

    fn find_range(&self, [min, max]: [f64; 2], [min_key, max_key]: [u32; 2]) -> u64 {
        let (above_min, at_min) = self.compare_keys(min_key);
        let (above_max, at_max) = self.compare_keys(max_key);
        let mut doubtful = at_min | at_max;
        let mut indices = above_min & !above_max & !doubtful;
        while doubtful != 0 {
            let bit = doubtful.trailing_zeros();
            let is_inside =
                self.numbers.get(bit as usize).is_some_and(|own| (min..=max).contains(own));
            indices |= u64::from(is_inside) << bit;
            doubtful &= doubtful - 1;
        }
        indices
    }
}

impl NumberColumn {
    pub(super) fn set_number(&mut self, index: ItemIndex, number: Option<f64>) {
        let block = index as usize / BLOCK_ITEMS;
        let bit = index as usize % BLOCK_ITEMS;
        let block = self.0.entry(block).or_insert_with(|| NumberBlock {
            present: 0,
            key_bits: [0; KEY_BITS],
            numbers: Box::new([0.0; BLOCK_ITEMS]),
        });
        let set_bit =
            |word: &mut u64, is_set: bool| *word = *word & !(1 << bit) | u64::from(is_set) << bit;
        set_bit(&mut block.present, number.is_some());
        let Some(number) = number else { return };
        if let Some(own) = block.numbers.get_mut(bit) {
            *own = number;
        }
        let key = number_to_key(number);
        for (place, word) in (0..).zip(&mut block.key_bits) {
            set_bit(word, key >> place & 1 == 1);
        }
    }

    /// Returns the items whose number is within the bounds, both included.
    pub(super) fn find_range(&self, range: [f64; 2]) -> Bitmap {
        let keys = range.map(number_to_key);
        let mut words = Vec::new();
        for (number, block) in &self.0 {
            words.resize(*number, 0);
            words.push(block.find_range(range, keys));
        }
        Bitmap::from_words(words)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_has_exactly_its_items_also_where_keys_are_equal() {
        let numbers =
            [f64::NEG_INFINITY, -1e300, -2.5, -1e-300, -0.0, 0.0, 19.99, 20.0, 20.001, 1e300];
        let mut column = NumberColumn::default();
        let indices = || (0..).step_by(50).zip(numbers);
        for (index, number) in indices() {
            column.set_number(index, Some(7.0));
            column.set_number(index, Some(number));
            column.set_number(index + 1, Some(number));
            column.set_number(index + 1, None);
        }
        for (min, max) in numbers.iter().flat_map(|min| numbers.map(|max| (*min, max))) {
            let inside = indices().filter(|(_, number)| (min..=max).contains(number));
            assert_eq!(
                column.find_range([min, max]).iter().collect::<Vec<_>>(),
                inside.map(|(index, _)| index).collect::<Vec<_>>(),
                "{min} {max}"
            );
        }
    }
}
