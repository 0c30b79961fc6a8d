//! A column of keywords, laid out as in a file: a dictionary, and the set of slots that have each keyword.
//!
//! The layout is little-endian:
//! - for each keyword, the end of its text and the end of its set;
//! - the texts, in byte order;
//! - the sets, in Roaring's portable format.
//!
//! A set is decoded when a search first needs it, and then cached.

use std::sync::OnceLock;

use roaring::RoaringBitmap;

use crate::columns::attributes::KEYWORD_BYTES_MAX;
use crate::error::AnnError;
use crate::memory::bytes::file_error;
use crate::memory::slice::SharedBytes;

/// Bytes of the two ends of a keyword.
const ENDS_BYTES: usize = 16;

/// A column of keywords.
#[derive(Debug)]
pub(crate) struct KeywordColumn {
    ends: SharedBytes,
    texts: SharedBytes,
    stored: SharedBytes,
    slots: usize,
    sets: Box<[OnceLock<RoaringBitmap>]>,
}

impl KeywordColumn {
    /// Parses a column with `count` keywords over `slots` slots. Returns `None` if the layout contradicts itself. It
    /// does not look at texts and sets.
    pub(crate) fn from_bytes(body: &SharedBytes, count: usize, slots: usize) -> Option<Self> {
        let (ends, rest) = body.split_prefix(count.checked_mul(ENDS_BYTES)?)?;
        let (text_end, _) = total_ends(&ends)?;
        let (texts, stored) = rest.split_prefix(text_end)?;
        let column = Self { ends, texts, stored, slots, sets: new_sets(count) };
        column.has_rising_ends().then_some(column)
    }

    /// Returns the number of keywords.
    pub(crate) fn len(&self) -> usize {
        self.sets.len()
    }

    fn has_rising_ends(&self) -> bool {
        let mut before = (0, 0);
        let each = (0..self.len()).all(|at| {
            let ends = ends_at(&self.ends, at);
            let rises = before.0 <= ends.0 && before.1 <= ends.1;
            before = ends;
            rises
        });
        each && before == (self.texts.len(), self.stored.len())
    }

    /// The start and end of a keyword's text, and those of its set.
    fn entry_bounds(&self, at: usize) -> ((usize, usize), (usize, usize)) {
        let from = at.checked_sub(1).map_or((0, 0), |before| ends_at(&self.ends, before));
        let to = ends_at(&self.ends, at);
        ((from.0, to.0), (from.1, to.1))
    }

    /// The text of keyword number `at`.
    pub(crate) fn keyword_at(&self, at: usize) -> &[u8] {
        let ((from, to), _) = self.entry_bounds(at);
        self.texts.get(from..to).unwrap_or_default()
    }

    /// Returns the slots that have a keyword, or `None` if the column does not have it.
    pub(crate) fn find_slots(&self, keyword: &str) -> Result<Option<&RoaringBitmap>, AnnError> {
        let mut from = 0;
        let mut to = self.len();
        while from < to {
            let middle = from.midpoint(to);
            match self.keyword_at(middle).cmp(keyword.as_bytes()) {
                std::cmp::Ordering::Equal => return self.cached_slots_at(middle).map(Some),
                std::cmp::Ordering::Less => from = middle + 1,
                std::cmp::Ordering::Greater => to = middle,
            }
        }
        Ok(None)
    }

    /// Returns the slots that have keyword number `at`, and caches them.
    pub(crate) fn cached_slots_at(&self, at: usize) -> Result<&RoaringBitmap, AnnError> {
        let place = self.sets.get(at).ok_or_else(damaged_slots_error)?;
        match place.get() {
            Some(set) => Ok(set),
            None => {
                let set = self.decode_slots_at(at)?;
                Ok(place.get_or_init(|| set))
            }
        }
    }

    /// Decodes the slots that have keyword number `at`, without the cache.
    pub(crate) fn decode_slots_at(&self, at: usize) -> Result<RoaringBitmap, AnnError> {
        let (_, (from, to)) = self.entry_bounds(at);
        let mut stored = self.stored.get(from..to).unwrap_or_default();
        let set =
            RoaringBitmap::deserialize_from(&mut stored).map_err(|_| damaged_slots_error())?;
        let within = set.max().is_some_and(|last| (last as usize) < self.slots);
        (within && stored.is_empty()).then_some(set).ok_or_else(damaged_slots_error)
    }

    /// Checks that each text is valid and greater than the one before, and that each set can be decoded.
    pub(crate) fn check(&self) -> Result<(), AnnError> {
        let mut before: Option<&[u8]> = None;
        for at in 0..self.len() {
            let text = self.keyword_at(at);
            let fits = text.len() <= KEYWORD_BYTES_MAX && std::str::from_utf8(text).is_ok();
            if !fits || before.is_some_and(|before| before >= text) {
                return Err(file_error("its keywords are invalid"));
            }
            before = Some(text);
            self.decode_slots_at(at)?;
        }
        Ok(())
    }
}

/// Encodes a column. Keywords must come in byte order, each with its slots in ascending order.
pub(crate) fn encode<'a>(
    keywords: impl Iterator<Item = (&'a str, &'a [u32])>,
) -> std::io::Result<Vec<u8>> {
    let mut ends = Vec::new();
    let mut texts = Vec::new();
    let mut stored = Vec::new();
    for (keyword, slots) in keywords {
        texts.extend_from_slice(keyword.as_bytes());
        let set = RoaringBitmap::from_sorted_iter(slots.iter().copied());
        set.map_err(std::io::Error::other)?.serialize_into(&mut stored)?;
        ends.extend((texts.len() as u64).to_le_bytes());
        ends.extend((stored.len() as u64).to_le_bytes());
    }
    Ok([ends, texts, stored].concat())
}

fn new_sets(count: usize) -> Box<[OnceLock<RoaringBitmap>]> {
    std::iter::repeat_with(OnceLock::new).take(count).collect()
}

/// The end of text number `at`, and the end of set number `at`.
fn ends_at(ends: &[u8], at: usize) -> (usize, usize) {
    let number = |from: usize| {
        let bytes = ends.get(from..).and_then(|rest| rest.first_chunk());
        bytes.map_or(0, |bytes| usize::try_from(u64::from_le_bytes(*bytes)).unwrap_or(usize::MAX))
    };
    (number(at * ENDS_BYTES), number(at * ENDS_BYTES + ENDS_BYTES / 2))
}

fn total_ends(ends: &[u8]) -> Option<(usize, usize)> {
    match (ends.len() / ENDS_BYTES).checked_sub(1) {
        Some(last) => Some(ends_at(ends, last)),
        None => Some((0, 0)),
    }
}

fn damaged_slots_error() -> AnnError {
    file_error("a keyword's rows are damaged")
}
