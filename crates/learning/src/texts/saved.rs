//! The saved form of the index, which is searched in place.
//!
//! It is a series of arrays in this machine's byte order. Each begins with its number of bytes, and is padded to a multiple
//! of eight. Only the release that wrote it reads it, because another one may find other features in the same texts.

use std::hash::Hash;
use std::io::{self, Write};
use std::num::NonZeroU64;

use bytemuck::Pod;
use bytes::{Buf as _, Bytes};

use super::TextIndex;
use super::features::{ItemFeatures, TextFeature};
use super::heads::HeadCounts;
use super::lists::{CowList, PostingLists};
use super::masks::FeatureMasks;
use super::titles::{TitleIndex, WordPart};

const SIGNATURE: &str = concat!("bailiwick texts 1, release ", env!("CARGO_PKG_VERSION"));
const ALIGNMENT: usize = 8;

struct ArrayWriter<'a>(&'a mut dyn Write);

impl ArrayWriter<'_> {
    fn write_joined<'a, T: Pod>(
        &mut self,
        parts: impl Iterator<Item = &'a [T]> + Clone,
    ) -> io::Result<()> {
        let byte_count: usize = parts.clone().map(size_of_val).sum();
        self.0.write_all(&(byte_count as u64).to_ne_bytes())?;
        for part in parts {
            self.0.write_all(bytemuck::cast_slice(part))?;
        }
        self.0.write_all(&vec![0; byte_count.next_multiple_of(ALIGNMENT) - byte_count])
    }

    fn write_array<T: Pod>(&mut self, values: impl IntoIterator<Item = T>) -> io::Result<()> {
        let values: Vec<T> = values.into_iter().collect();
        self.write_joined([values.as_slice()].into_iter())
    }

    fn write_lists<'a, T: Pod>(
        &mut self,
        lists: impl Iterator<Item = &'a CowList<T>> + Clone,
    ) -> io::Result<()> {
        self.write_array(lists.clone().map(|list| list.len() as u32))?;
        self.write_joined(lists.map(|list| &**list))
    }

    fn write_postings<K: Copy>(
        &mut self,
        postings: &PostingLists<K>,
        key_to_bits: fn(K) -> u64,
    ) -> io::Result<()> {
        self.write_array(postings.0.keys().copied().map(key_to_bits))?;
        self.write_lists(postings.0.values())
    }
}

struct ArrayReader(Bytes);

impl ArrayReader {
    fn read_bytes<T: Pod>(&mut self) -> Option<Bytes> {
        let byte_count = usize::try_from(self.0.try_get_u64_ne().ok()?).ok()?;
        let padded_count = byte_count.checked_next_multiple_of(ALIGNMENT)?;
        bytemuck::try_cast_slice::<u8, T>(self.0.get(..padded_count)?.get(..byte_count)?).ok()?;
        Some(self.0.split_to(padded_count).slice(..byte_count))
    }

    fn read_array<T: Pod>(&mut self) -> Option<CowList<T>> {
        self.read_bytes::<T>().map(bytes_to_list)
    }

    fn read_lists<T: Pod>(&mut self) -> Option<impl Iterator<Item = CowList<T>> + use<T>> {
        let lengths = self.read_array::<u32>()?.to_vec();
        let mut values = self.read_bytes::<T>()?;
        let count: usize = lengths.iter().map(|length| *length as usize).sum();
        let is_whole = count * size_of::<T>() == values.len();
        let lists = lengths.into_iter();
        is_whole.then(|| {
            lists
                .map(move |length| bytes_to_list(values.split_to(length as usize * size_of::<T>())))
        })
    }

    fn read_postings<K: Eq + Hash>(
        &mut self,
        bits_to_key: fn(u64) -> K,
    ) -> Option<PostingLists<K>> {
        let keys = self.read_array::<u64>()?;
        Some(PostingLists(keys.iter().copied().map(bits_to_key).zip(self.read_lists()?).collect()))
    }
}

/// Empty bytes may have any address, so they are not kept.
fn bytes_to_list<T>(bytes: Bytes) -> CowList<T> {
    if bytes.is_empty() { CowList::default() } else { CowList::Saved(bytes) }
}

impl TextIndex {
    /// Writes the index, with a note of the caller.
    ///
    /// # Errors
    /// Those of `out`.
    pub fn save(&self, note: &[u8], out: &mut dyn Write) -> io::Result<()> {
        let mut out = ArrayWriter(out);
        out.write_array(SIGNATURE.bytes())?;
        out.write_array(note.iter().copied())?;
        let HeadCounts { shared, steady } = self.head_counts;
        let counts = [self.described_count, self.titles.title_count, shared, steady];
        out.write_array(counts.map(|count| count as u64))?;

        out.write_array(self.source_hashes.iter().copied())?;
        out.write_array(self.scales.iter().copied())?;
        out.write_array(self.items.iter().map(|item| item.spelled_head.map_or(0, u64::from)))?;
        out.write_lists(self.items.iter().map(|item| &item.feature_bits))?;
        out.write_postings(&self.items_by_feature, TextFeature::to_bits)?;

        out.write_array(self.masks.features.iter().map(|feature| feature.to_bits()))?;
        out.write_array(self.masks.masks.iter().copied())?;

        out.write_lists(self.titles.titles.iter())?;
        out.write_array(self.titles.scales.iter().copied())?;
        out.write_postings(&self.titles.items_by_part, WordPart::to_bits)
    }

    /// Returns the index and the note that [`Self::save`] wrote, or `None` if they are of another release. The caller must
    /// have checked `bytes` for damage, and they must begin at an address that is a multiple of eight.
    pub fn from_saved(bytes: Bytes) -> Option<(Self, Bytes)> {
        let mut saved = ArrayReader(bytes);
        if saved.read_bytes::<u8>()? != SIGNATURE {
            return None;
        }
        let note = saved.read_bytes::<u8>()?;
        let counts = <[u64; 4]>::try_from(&*saved.read_array::<u64>()?).ok()?;
        let [described_count, title_count, shared, steady] = counts.map(|count| count as usize);

        let source_hashes = saved.read_array()?.to_vec();
        let scales: Vec<f32> = saved.read_array()?.to_vec();
        let heads = saved.read_array::<u64>()?;
        let items = (saved.read_lists()?.zip(&scales).zip(heads.iter()))
            .map(|((feature_bits, &scale), &head)| ItemFeatures {
                feature_bits,
                scale,
                spelled_head: NonZeroU64::new(head),
            })
            .collect();
        let items_by_feature = saved.read_postings(TextFeature::from_bits)?;

        let masks = FeatureMasks {
            features: saved.read_array()?.iter().copied().map(TextFeature::from_bits).collect(),
            masks: saved.read_array()?.to_vec(),
        };
        let titles = TitleIndex {
            titles: saved.read_lists()?.collect(),
            scales: saved.read_array()?.to_vec(),
            items_by_part: saved.read_postings(WordPart::from_bits)?,
            title_count,
        };
        let index = Self {
            items,
            source_hashes,
            unsaved_count: 0,
            scales,
            masks,
            items_by_feature,
            described_count,
            head_counts: HeadCounts { shared, steady },
            titles,
        };
        Some((index, note))
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_core::ranking::ItemMetadata;

    use super::*;

    struct AlignedBytes(Vec<u64>);

    impl AsRef<[u8]> for AlignedBytes {
        fn as_ref(&self) -> &[u8] {
            bytemuck::cast_slice(&self.0)
        }
    }

    fn save(index: &TextIndex) -> Bytes {
        let mut bytes = Vec::new();
        index.save(b"note", &mut bytes).unwrap();
        let words = bytes.as_chunks().0.iter().copied().map(u64::from_ne_bytes);
        Bytes::from_owner(AlignedBytes(words.collect()))
    }

    fn build_item(number: u32, round: u32) -> ItemMetadata {
        let words = ["Ridge", "Cove", "Größe", "雨伞", "Light", "Tent", "Stove"];
        let pick = |step: u32| words[((number / step + round) % 7) as usize];
        ItemMetadata {
            title: format!("{} {} {}", pick(1), pick(7), pick(49)).into(),
            category: [format!("shelf {}", number % 2)].into(),
            ..ItemMetadata::new(number.to_string().parse().unwrap())
        }
    }

    fn describe(index: &TextIndex) -> String {
        let answers = [0, 3, 700, 1205].map(|item| {
            let similar = index.score_alternatives([(item, 1.0)], 9, |_| true);
            format!("{:?} {:?}", similar.top_items(), index.name_kind(item))
        });
        let found = index.score_query("grosse tents 伞").find_best(9, |_| true, |_| true);
        format!("{answers:?} {found:?}")
    }

    #[test]
    fn a_saved_index_answers_and_changes_like_its_original() {
        let mut original = TextIndex::default();
        for number in (0..1200).filter(|number| number % 100 != 5) {
            original.set_item(number, Some(&build_item(number, 0)));
        }
        let (mut saved, note) = TextIndex::from_saved(save(&original)).unwrap();
        assert_eq!((describe(&saved), note), (describe(&original), Bytes::from("note")));
        saved.set_item(3, Some(&build_item(3, 0)));
        assert_eq!(saved.count_unsaved(), 0, "the texts are the same");

        for index in [&mut original, &mut saved] {
            for number in (0..1300).step_by(5) {
                index.set_item(number, (number % 3 != 1).then_some(&build_item(number, 1)));
            }
        }
        assert_eq!(describe(&saved), describe(&original));
        assert_eq!(saved.list_differences(&original).count(), 0);
    }

    #[test]
    fn a_part_of_a_saved_index_is_no_index() {
        let bytes = save(&TextIndex::default().with_items([Some(&build_item(1, 0))]));
        assert!((0..bytes.len()).all(|end| TextIndex::from_saved(bytes.slice(..end)).is_none()));
        assert!(TextIndex::from_saved(save(&TextIndex::default())).is_some());
    }
}
