//! The columns of a generation, laid out in memory as in a file. Opening a mapped file only parses where each column
//! starts and where its keywords end.
//!
//! Columns are over slots, not over row numbers. Slots follow the order of the graph's nodes. So the values of near
//! vectors lie close together.
//!
//! The layout is little-endian:
//! - the number of slots and the number of columns;
//! - for each column: kind, bytes of the name, number of keywords or numbers, bytes of the body;
//! - the names;
//! - the bodies ([`crate::columns::keywords`], [`crate::columns::numbers`]).
//!
//! An index without columns has no bytes here.

pub(crate) mod attributes;
pub(crate) mod keywords;
pub(crate) mod numbers;
pub(crate) mod predicate;

use std::sync::Arc;

use crate::columns::attributes::{Attributes, COLUMN_BYTES_MAX, COLUMNS_MAX, ColumnKind};
use crate::columns::keywords::KeywordColumn;
use crate::columns::numbers::NumberColumn;
use crate::error::AnnError;
use crate::memory::bytes::{HashingReader, file_error};
use crate::memory::huge_pages::HugePageBuf;
use crate::memory::slice::SharedBytes;
use crate::memory::table::AlignedTable;

/// The codes of the column kinds in a file.
const KEYWORDS: u32 = 0;
const NUMBERS: u32 = 1;
/// Bytes of the head: the number of slots and the number of columns.
pub(crate) const HEAD_BYTES: usize = 8;
/// Bytes of the header of one column.
pub(crate) const ENTRY_BYTES: usize = 24;

/// Named columns over the slots of a generation, or over the rows of the mutable segment.
#[derive(Debug)]
pub(crate) struct ColumnStore {
    slots: usize,
    bytes: SharedBytes,
    /// Sorted by name.
    all: Vec<(String, Column)>,
}

/// One column.
#[derive(Debug)]
pub(crate) enum Column {
    Keywords(KeywordColumn),
    Numbers(NumberColumn),
}

impl Column {
    pub(crate) fn kind(&self) -> ColumnKind {
        match self {
            Self::Keywords(_) => ColumnKind::Keywords,
            Self::Numbers(_) => ColumnKind::Numbers,
        }
    }

    fn check(&self) -> Result<(), AnnError> {
        match self {
            Self::Keywords(keywords) => keywords.check(),
            Self::Numbers(numbers) => numbers.check(),
        }
    }
}

/// The header of a column.
struct ColumnHeader {
    kind: u32,
    name_bytes: usize,
    count: usize,
    body_bytes: usize,
}

/// Returns the code of a column kind in a file.
pub(crate) fn column_kind_code(kind: ColumnKind) -> u32 {
    match kind {
        ColumnKind::Keywords => KEYWORDS,
        ColumnKind::Numbers => NUMBERS,
    }
}

impl ColumnStore {
    /// Returns a store without columns.
    pub(crate) fn empty(slots: usize) -> Result<Self, AnnError> {
        Self::from_table(HugePageBuf::from_slice(&[])?.into(), slots)
    }

    /// Parses the columns in `bytes`, over `slots` slots.
    pub(crate) fn from_bytes(bytes: &[u8], slots: usize) -> Result<Self, AnnError> {
        Self::from_table(HugePageBuf::from_slice(bytes)?.into(), slots)
    }

    /// Parses the columns in a table, over `slots` slots.
    ///
    /// # Errors
    /// [`AnnError::File`] if the columns contradict each other. Without reading all of them, this finds only some
    /// errors.
    pub(crate) fn from_table(table: AlignedTable<u8>, slots: usize) -> Result<Self, AnnError> {
        let bytes = SharedBytes::from_table(table);
        let all = if bytes.is_empty() { Vec::new() } else { parse_columns(&bytes, slots)? };
        Ok(Self { slots, bytes, all })
    }

    /// Returns the number of slots.
    pub(crate) fn slot_count(&self) -> usize {
        self.slots
    }

    /// Returns whether there are no columns.
    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// The bytes of the columns, as in a file.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &Column)> {
        self.all.iter().map(|(name, column)| (name.as_str(), column))
    }

    pub(crate) fn column_kinds(&self) -> impl Iterator<Item = (&str, ColumnKind)> {
        self.iter().map(|(name, column)| (name, column.kind()))
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Column> {
        let at = self.all.binary_search_by(|(found, _)| found.as_str().cmp(name)).ok()?;
        self.all.get(at).map(|(_, column)| column)
    }

    /// Checks the whole content of all columns.
    pub(crate) fn check(&self) -> Result<(), AnnError> {
        self.all.iter().try_for_each(|(_, column)| column.check())
    }

    /// The attributes of each slot.
    pub(crate) fn read_all_rows(&self) -> Result<Vec<Attributes>, AnnError> {
        let mut rows = vec![Attributes::new(); self.slots];
        for (name, column) in self.iter() {
            self.for_each_value(column, &mut |slot, value| {
                if let Some(row) = rows.get_mut(slot as usize) {
                    value.add_to(name, row);
                }
            })?;
        }
        Ok(rows)
    }

    /// The attributes of each slot, or `None` for a slot without attributes.
    pub(crate) fn read_shared_rows(&self) -> Result<Vec<Option<Arc<Attributes>>>, AnnError> {
        if self.is_empty() {
            return Ok(vec![None; self.slots]);
        }
        let some = |row: Attributes| (!row.is_empty()).then(|| Arc::new(row));
        Ok(self.read_all_rows()?.into_iter().map(some).collect())
    }

    /// The attributes of one slot. This looks at every keyword.
    pub(crate) fn read_row(&self, slot: u32) -> Result<Attributes, AnnError> {
        let mut row = Attributes::new();
        for (name, column) in self.iter() {
            match column {
                Column::Keywords(keywords) => {
                    for at in 0..keywords.len() {
                        if keywords.cached_slots_at(at)?.contains(slot) {
                            ColumnValue::Keyword(keyword_text(keywords, at)?)
                                .add_to(name, &mut row);
                        }
                    }
                }
                Column::Numbers(numbers) => {
                    let number = numbers.get(slot).map(ColumnValue::Number);
                    if let Some(number) = number {
                        number.add_to(name, &mut row);
                    }
                }
            }
        }
        Ok(row)
    }

    /// Calls `visit` for each value in a column, with its slot.
    pub(crate) fn for_each_value<'a>(
        &self,
        column: &'a Column,
        visit: &mut dyn FnMut(u32, ColumnValue<'a>),
    ) -> Result<(), AnnError> {
        match column {
            Column::Keywords(keywords) => (0..keywords.len()).try_for_each(|at| {
                let text = keyword_text(keywords, at)?;
                for slot in &keywords.decode_slots_at(at)? {
                    visit(slot, ColumnValue::Keyword(text));
                }
                Ok(())
            }),
            Column::Numbers(numbers) => {
                let slots = (0u32..).take(self.slots);
                let there = slots.filter_map(|slot| Some((slot, numbers.get(slot)?)));
                for (slot, number) in there {
                    visit(slot, ColumnValue::Number(number));
                }
                Ok(())
            }
        }
    }
}

/// A value that a row has in a column.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ColumnValue<'a> {
    Keyword(&'a str),
    Number(i64),
}

impl ColumnValue<'_> {
    fn add_to(self, column: &str, row: &mut Attributes) {
        let before = std::mem::take(row);
        *row = match self {
            Self::Keyword(keyword) => before.with_keyword(column, keyword),
            Self::Number(number) => before.with_number(column, number),
        };
    }
}

fn keyword_text(keywords: &KeywordColumn, at: usize) -> Result<&str, AnnError> {
    std::str::from_utf8(keywords.keyword_at(at)).map_err(|_| file_error("a keyword is not text"))
}

fn parse_columns(bytes: &SharedBytes, slots: usize) -> Result<Vec<(String, Column)>, AnnError> {
    let unfit = || file_error("its columns contradict each other");
    let (head, rest) = bytes.split_prefix(HEAD_BYTES).ok_or_else(unfit)?;
    let mut head = HashingReader::new(&*head, HEAD_BYTES as u64);
    let of_slots = head.read_u32()? as usize;
    let count = head.read_u32()? as usize;
    if of_slots != slots || count > COLUMNS_MAX {
        return Err(unfit());
    }
    let (entries, mut rest) = rest.split_prefix(count * ENTRY_BYTES).ok_or_else(unfit)?;
    let mut entries = HashingReader::new(&*entries, entries.len() as u64);
    let headers: Vec<ColumnHeader> =
        (0..count).map(|_| entries.read_column_header()).collect::<Result<_, _>>()?;
    let mut names = Vec::with_capacity(count);
    for header in &headers {
        let (name, after) = rest.split_prefix(header.name_bytes).ok_or_else(unfit)?;
        names.push(String::from_utf8(name.to_vec()).map_err(|_| unfit())?);
        rest = after;
    }
    let rising = names.windows(2).all(|pair| matches!(pair, [a, b] if a < b));
    let mut all = Vec::with_capacity(count);
    for (name, header) in names.into_iter().zip(&headers) {
        let (body, after) = rest.split_prefix(header.body_bytes).ok_or_else(unfit)?;
        all.push((name, header.parse_column(&body, slots).ok_or_else(unfit)?));
        rest = after;
    }
    (rising && rest.is_empty()).then_some(all).ok_or_else(unfit)
}

impl ColumnHeader {
    fn parse_column(&self, body: &SharedBytes, slots: usize) -> Option<Column> {
        if !(1..=COLUMN_BYTES_MAX).contains(&self.name_bytes) {
            return None;
        }
        match self.kind {
            KEYWORDS => KeywordColumn::from_bytes(body, self.count, slots).map(Column::Keywords),
            NUMBERS => NumberColumn::from_bytes(body, self.count, slots).map(Column::Numbers),
            _ => None,
        }
    }
}

impl HashingReader<&[u8]> {
    fn read_column_header(&mut self) -> Result<ColumnHeader, AnnError> {
        let kind = self.read_u32()?;
        let name_bytes = self.read_u32()? as usize;
        let [count, body_bytes] =
            [self.read_u64()?, self.read_u64()?].map(|n| usize::try_from(n).unwrap_or(usize::MAX));
        Ok(ColumnHeader { kind, name_bytes, count, body_bytes })
    }
}
