//! An inverted index of the parts of title words. It joins `Radtrikot` and `Lauftrikots` without knowing German.

use super::lists::{CowList, PostingLists};
use super::words::ScriptKind;

/// The bytes of a title whose parts count. They bound the work for one item.
pub(super) const TITLE_BYTES_MAX: usize = 200;
const LETTER_BITS: u32 = 21;

/// Three letters of a word, or one or two syllables, in one number. The blanks around a word count as letters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct WordPart(u64);

impl WordPart {
    #[inline]
    fn new(letters: [char; 3]) -> Self {
        Self(letters.iter().fold(0, |bits, letter| bits << LETTER_BITS | u64::from(*letter)))
    }

    pub(super) fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    pub(super) fn to_bits(self) -> u64 {
        self.0
    }

    /// Returns the letters, without the blank at the start or the end of a word.
    pub(super) fn to_text(self) -> String {
        let codes =
            [2, 1, 0].map(|place| (self.0 >> (place * LETTER_BITS)) & ((1 << LETTER_BITS) - 1));
        let letters = codes.into_iter().filter_map(|code| char::from_u32(code as u32));
        letters.filter(|letter| !matches!(letter, '\0' | ' ')).collect()
    }

    /// Returns a hash of one byte.
    #[inline]
    pub(super) fn to_bucket(self) -> u8 {
        (self.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8
    }

    /// Returns the two syllables of a pair. At the end of a word, it returns the last one twice.
    fn split_pair(self) -> Option<[Self; 2]> {
        let first = self.0 >> LETTER_BITS;
        let second = self.0 & ((1 << LETTER_BITS) - 1);
        let is_pair = (1..1 << LETTER_BITS).contains(&first);
        let second = if second == u64::from(' ') { first } else { second };
        is_pair.then_some([Self(first), Self(second)])
    }
}

/// Visits the parts of a folded text, also repeated ones.
#[inline]
pub(super) fn visit_parts(folded: &str, mut visit: impl FnMut(WordPart)) {
    let is_syllable = |letter| ScriptKind::from_letter(letter) == ScriptKind::Syllabic;
    let mut first = ' ';
    let mut second = ' ';
    for third in folded.chars() {
        if is_syllable(third) {
            visit(WordPart::new(['\0', '\0', third]));
        }
        if second != ' ' {
            visit(WordPart::new([if is_syllable(second) { '\0' } else { first }, second, third]));
        }
        first = second;
        second = third;
    }
}

/// Returns the parts of a folded text, ascending.
pub(super) fn list_parts(folded: &str) -> Vec<WordPart> {
    let mut parts = Vec::with_capacity(folded.len());
    visit_parts(folded, |part| parts.push(part));
    parts.sort_unstable();
    parts.dedup();
    parts
}

/// The titles of numbered items.
#[derive(Debug, Clone, Default)]
pub(super) struct TitleIndex {
    /// The folded titles. A list of their parts would take three times the room.
    pub(super) titles: Vec<CowList<u8>>,
    /// The factor of each title's similarities.
    pub(super) scales: Vec<f32>,
    /// The items of each part, ascending. Pairs of syllables are too many to have lists.
    pub(super) items_by_part: PostingLists<WordPart>,
    /// The number of titles with a word.
    pub(super) title_count: usize,
}

impl TitleIndex {
    /// Sets the folded title of an item. `chance` is near 1, and orders equal titles.
    #[expect(clippy::indexing_slicing, reason = "the lists grow to hold the item")]
    pub(super) fn set_title(&mut self, item: u32, folded: &str, chance: f32) {
        let new = &folded[..folded.floor_char_boundary(TITLE_BYTES_MAX)];
        self.titles.resize_with(self.titles.len().max(item as usize + 1), Default::default);
        self.scales.resize(self.titles.len(), 0.0);
        let old_parts = list_parts(self.title_of(item));
        let old = &mut self.titles[item as usize];
        let new_parts = list_parts(new);
        for part in old_parts.iter().filter(|part| new_parts.binary_search(part).is_err()) {
            self.items_by_part.remove_item(*part, item);
        }
        for part in new_parts.iter().filter(|part| old_parts.binary_search(part).is_err()) {
            if part.split_pair().is_none() {
                self.items_by_part.insert_item(*part, item);
            }
        }
        self.scales[item as usize] = chance / (new_parts.len().max(1) as f32).sqrt();
        self.title_count += usize::from(!new.is_empty());
        self.title_count -= usize::from(!old.is_empty());
        *old = CowList::Own(new.into());
    }

    pub(super) fn title_of(&self, item: u32) -> &str {
        let title = self.titles.get(item as usize);
        title.and_then(|title| str::from_utf8(title).ok()).unwrap_or_default()
    }

    #[inline]
    pub(super) fn scale_of(&self, item: u32) -> f32 {
        self.scales.get(item as usize).copied().unwrap_or_default()
    }

    /// Returns the items whose titles have a syllable.
    pub(super) fn items_of_syllable(&self, syllable: char) -> &[u32] {
        self.items_of(WordPart::new(['\0', '\0', syllable]))
    }

    /// Returns the items with a part. The rarer syllable stands in for a pair.
    pub(super) fn items_of(&self, part: WordPart) -> &[u32] {
        if let Some([first, second]) = part.split_pair() {
            return std::cmp::min_by_key(self.items_of(first), self.items_of(second), |items| {
                items.len()
            });
        }
        self.items_by_part.get(part)
    }

    /// Returns the inverse document frequency of a part that `item_count` titles have.
    pub(super) fn rarity(&self, item_count: usize) -> f32 {
        ((self.title_count + 1) as f32 / item_count as f32).ln().max(f32::EPSILON)
    }
}
