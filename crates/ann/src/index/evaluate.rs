//! The evaluation of a predicate on the columns of one generation. Keywords become sets of slots, which set
//! operations combine. A range of numbers also becomes a set if few slots match. If many match, each slot is checked
//! by itself.

use std::borrow::Cow;

use roaring::{MultiOps as _, RoaringBitmap};

use crate::columns::attributes::Attributes;
use crate::columns::numbers::NumberColumn;
use crate::columns::predicate::Predicate;
use crate::columns::{Column, ColumnStore};
use crate::error::AnnError;
use crate::generation::search::{MatchHint, SearchOutput, SearchParams};
use crate::index::filter::Filter;
use crate::index::live::{IndexSnapshot, LiveIndex};
use crate::memory::bitmap::Bitmap;

/// A range becomes a set if at most one slot in this many matches.
const LISTED_SHARE: usize = 64;
/// A range with up to this many matches becomes a set if at most one slot in [`LISTED_SHARE_MAX`] matches.
const LISTED_MAX: usize = 1 << 14;
const LISTED_SHARE_MAX: usize = 4;
/// If at most one slot in this many matches, the matches are sorted. Otherwise they are marked in a bitmap of all
/// slots.
const SORTED_SHARE: usize = 512;

/// A predicate in terms of slots.
pub(crate) enum CompiledFilter<'a> {
    /// These slots.
    Set(Cow<'a, RoaringBitmap>),
    /// The slots with a number in this range.
    Range(&'a NumberColumn, i64, i64),
    And(Vec<Self>),
    Or(Vec<Self>),
    Not(Box<Self>),
}

impl CompiledFilter<'_> {
    fn accepts(&self, slot: u32) -> bool {
        match self {
            Self::Set(set) => set.contains(slot),
            Self::Range(numbers, least, most) => {
                numbers.get(slot).is_some_and(|number| (*least..=*most).contains(&number))
            }
            Self::And(parts) => parts.iter().all(|part| part.accepts(slot)),
            Self::Or(parts) => parts.iter().any(|part| part.accepts(slot)),
            Self::Not(part) => !part.accepts(slot),
        }
    }

    /// A set that has all accepted slots, if one is at hand.
    fn slot_superset(&self) -> Option<&RoaringBitmap> {
        match self {
            Self::Set(set) => Some(set),
            Self::And(parts) => parts.iter().find_map(Self::slot_superset),
            Self::Range(..) | Self::Or(_) | Self::Not(_) => None,
        }
    }
}

impl ColumnStore {
    /// Compiles a predicate. A column that does not exist has no values.
    pub(crate) fn compile(&self, predicate: &Predicate) -> Result<CompiledFilter<'_>, AnnError> {
        Ok(match predicate {
            Predicate::And(parts) => self.compile_and(self.compile_parts(parts)?),
            Predicate::Or(parts) => compile_or(self.compile_parts(parts)?),
            Predicate::Not(part) => match self.compile(part)? {
                CompiledFilter::Set(set) => {
                    CompiledFilter::Set(Cow::Owned(self.all_slots() - set.as_ref()))
                }
                other => CompiledFilter::Not(Box::new(other)),
            },
            Predicate::HasKeyword { column, keyword } => {
                CompiledFilter::Set(self.slots_with_keyword(column, keyword)?)
            }
            Predicate::HasAnyKeyword { column, keywords } => {
                let sets = keywords.iter().map(|keyword| self.slots_with_keyword(column, keyword));
                let sets: Vec<_> = sets.collect::<Result<_, _>>()?;
                CompiledFilter::Set(Cow::Owned(sets.iter().map(AsRef::as_ref).union()))
            }
            Predicate::AtLeast { column, number } => self.compile_range(column, *number, i64::MAX),
            Predicate::AtMost { column, number } => self.compile_range(column, i64::MIN, *number),
            Predicate::Between { column, least, most } => self.compile_range(column, *least, *most),
        })
    }

    fn compile_parts(&self, parts: &[Predicate]) -> Result<Vec<CompiledFilter<'_>>, AnnError> {
        parts.iter().map(|part| self.compile(part)).collect()
    }

    fn all_slots(&self) -> RoaringBitmap {
        let mut slots = RoaringBitmap::new();
        slots.insert_range(0..u32::try_from(self.slot_count()).unwrap_or(u32::MAX));
        slots
    }

    fn slots_with_keyword(
        &self,
        column: &str,
        keyword: &str,
    ) -> Result<Cow<'_, RoaringBitmap>, AnnError> {
        let found = match self.get(column) {
            Some(Column::Keywords(keywords)) => keywords.find_slots(keyword)?,
            Some(Column::Numbers(_)) | None => None,
        };
        Ok(found.map_or_else(|| Cow::Owned(RoaringBitmap::new()), Cow::Borrowed))
    }

    fn compile_range(&self, column: &str, least: i64, most: i64) -> CompiledFilter<'_> {
        let Some(Column::Numbers(numbers)) = self.get(column) else {
            return CompiledFilter::Set(Cow::Owned(RoaringBitmap::new()));
        };
        let count = numbers.count_in_range(least, most);
        let listed = LISTED_MAX.min(self.slot_count() / LISTED_SHARE_MAX);
        if count > listed.max(self.slot_count() / LISTED_SHARE) {
            return CompiledFilter::Range(numbers, least, most);
        }
        let slots = numbers.slots_in_range(least, most);
        let few = count <= self.slot_count() / SORTED_SHARE;
        CompiledFilter::Set(Cow::Owned(if few {
            sort_into_bitmap(slots)
        } else {
            mark_into_bitmap(slots, self.slot_count())
        }))
    }

    /// The intersection of these parts. Their sets become one set.
    fn compile_and<'a>(&self, parts: Vec<CompiledFilter<'a>>) -> CompiledFilter<'a> {
        let (sets, mut others) = partition_sets(parts);
        if sets.is_empty() && !others.is_empty() {
            return CompiledFilter::And(others);
        }
        let set = match sets.as_slice() {
            [] => self.all_slots(),
            [a, b] => a.as_ref() & b.as_ref(),
            sets => sets.iter().map(AsRef::as_ref).intersection(),
        };
        if others.is_empty() || set.is_empty() {
            return CompiledFilter::Set(Cow::Owned(set));
        }
        others.insert(0, CompiledFilter::Set(Cow::Owned(set)));
        CompiledFilter::And(others)
    }
}

fn sort_into_bitmap(slots: impl Iterator<Item = u32>) -> RoaringBitmap {
    let mut slots: Vec<u32> = slots.collect();
    slots.sort_unstable();
    slots.into_iter().collect()
}

fn mark_into_bitmap(slots: impl Iterator<Item = u32>, count: usize) -> RoaringBitmap {
    let mut bits = vec![0_u8; count.div_ceil(8)];
    for slot in slots {
        if let Some(bits) = bits.get_mut((slot >> 3) as usize) {
            *bits |= 1 << (slot & 7);
        }
    }
    RoaringBitmap::from_lsb0_bytes(0, &bits)
}

/// The union of these parts. Their sets become one set.
fn compile_or(parts: Vec<CompiledFilter<'_>>) -> CompiledFilter<'_> {
    let (sets, mut others) = partition_sets(parts);
    let set = CompiledFilter::Set(Cow::Owned(sets.iter().map(AsRef::as_ref).union()));
    if others.is_empty() {
        return set;
    }
    others.insert(0, set);
    CompiledFilter::Or(others)
}

fn partition_sets(
    parts: Vec<CompiledFilter<'_>>,
) -> (Vec<Cow<'_, RoaringBitmap>>, Vec<CompiledFilter<'_>>) {
    let mut sets = Vec::new();
    let mut others = Vec::new();
    for part in parts {
        match part {
            CompiledFilter::Set(set) => sets.push(set),
            other => others.push(other),
        }
    }
    (sets, others)
}

impl IndexSnapshot {
    /// Compiles the filter's predicate for this generation, if it has one.
    pub(crate) fn compile_filter(
        &self,
        filter: &Filter<'_>,
    ) -> Result<Option<CompiledFilter<'_>>, AnnError> {
        let Filter::Matching(predicate) = filter else { return Ok(None) };
        predicate.check(&self.schema)?;
        self.generation.frozen.columns.compile(predicate).map(Some)
    }

    /// Searches the generation for each of the queries, among the slots that a compiled filter accepts.
    pub(crate) fn search_compiled(
        &self,
        params: SearchParams<'_>,
        queries: &[&[f32]],
        compiled: &CompiledFilter<'_>,
    ) -> Vec<SearchOutput> {
        let generation = &*self.generation;
        let frozen = &self.generation.frozen;
        let accepts =
            |slot: u32| generation.is_live_at(slot, self.sequence) && compiled.accepts(slot);
        let matches = match compiled {
            CompiledFilter::Set(set) => MatchHint::SlotSet(set),
            other => other.slot_superset().map_or(MatchHint::Unknown, MatchHint::SlotSuperset),
        };
        frozen.search_batch(params, queries, matches, &accepts)
    }

    fn matching_rows(&self, predicate: &Predicate) -> Result<Bitmap, AnnError> {
        predicate.check(&self.schema)?;
        let frozen = &self.generation.frozen;
        let compiled = frozen.columns.compile(predicate)?;
        let alive = |slot: &u32| self.generation.is_live_at(*slot, self.sequence);
        let row = |slot: u32| frozen.row_map.row_of_slot(slot);
        let mut rows: Bitmap = match compiled.slot_superset() {
            Some(set) => {
                set.iter().filter(|s| compiled.accepts(*s)).filter(alive).filter_map(row).collect()
            }
            None => {
                let slots = (0u32..).take(frozen.row_map.len());
                slots.filter(|s| compiled.accepts(*s)).filter(alive).filter_map(row).collect()
            }
        };
        let fresh = self.segment.live_entries(0, self.sequence);
        let matching = fresh
            .filter(|entry| accepts_attributes(predicate, entry.attributes.map(AsRef::as_ref)));
        for entry in matching {
            rows.insert(entry.row);
        }
        Ok(rows)
    }
}

/// Returns whether a predicate holds for a row with these attributes, or without any.
pub(crate) fn accepts_attributes(predicate: &Predicate, attributes: Option<&Attributes>) -> bool {
    match attributes {
        Some(attributes) => predicate.accepts(attributes),
        None => predicate.accepts(&Attributes::new()),
    }
}

impl LiveIndex {
    /// The live rows for which a predicate holds.
    ///
    /// # Errors
    /// [`AnnError::Column`] for a column that does not exist or has another kind. [`AnnError::Predicate`] for a
    /// predicate that is too large.
    pub fn matching_rows(&self, predicate: &Predicate) -> Result<Bitmap, AnnError> {
        self.state.load_full().matching_rows(predicate)
    }

    /// The attributes of a live row, or `None` if there is no such row. This looks at every keyword of the index.
    ///
    /// # Errors
    /// [`AnnError::File`] if a mapped file was forged.
    pub fn attributes(&self, row: crate::space::RowId) -> Result<Option<Attributes>, AnnError> {
        let state = self.state.load_full();
        if let Some(entry) = state.segment.find_entry(row, state.sequence) {
            return Ok(Some(
                entry.attributes.map_or_else(Attributes::new, |a| Attributes::clone(a)),
            ));
        }
        let slot = state.find_live_slot(row);
        slot.map(|slot| state.generation.frozen.columns.read_row(slot)).transpose()
    }
}
