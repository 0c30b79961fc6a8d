//! The builders of columns. They collect values row by row or column by column.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::columns::attributes::{Attributes, ColumnKind, ColumnSchema};
use crate::columns::{
    ColumnStore, ColumnValue, ENTRY_BYTES, HEAD_BYTES, column_kind_code, keywords, numbers,
};
use crate::error::AnnError;
use crate::generation::row_map::RowMap;
use crate::index::live::IndexSnapshot;

/// Columns that are being built.
pub(crate) struct ColumnBuilders {
    slots: usize,
    columns: BTreeMap<String, ColumnBuilder>,
}

/// One column that is being built.
enum ColumnBuilder {
    Keywords(BTreeMap<String, Vec<u32>>),
    Numbers(Vec<(i64, u32)>),
}

impl ColumnBuilder {
    fn new(kind: ColumnKind) -> Self {
        match kind {
            ColumnKind::Keywords => Self::Keywords(BTreeMap::new()),
            ColumnKind::Numbers => Self::Numbers(Vec::new()),
        }
    }

    /// Adds a value of a slot. A value of the other kind does not occur, because the write refused it.
    fn push_value(&mut self, slot: u32, value: ColumnValue<'_>) {
        match (self, value) {
            (Self::Keywords(keywords), ColumnValue::Keyword(keyword)) => {
                if let Some(slots) = keywords.get_mut(keyword) {
                    slots.push(slot);
                } else {
                    keywords.insert(keyword.to_owned(), vec![slot]);
                }
            }
            (Self::Numbers(numbers), ColumnValue::Number(number)) => numbers.push((number, slot)),
            (Self::Keywords(_), ColumnValue::Number(_))
            | (Self::Numbers(_), ColumnValue::Keyword(_)) => {}
        }
    }

    fn kind(&self) -> ColumnKind {
        match self {
            Self::Keywords(_) => ColumnKind::Keywords,
            Self::Numbers(_) => ColumnKind::Numbers,
        }
    }

    /// Returns the number of keywords or numbers in the column, and its bytes.
    fn encode(&mut self, slots: usize) -> std::io::Result<(usize, Vec<u8>)> {
        match self {
            Self::Keywords(all) => {
                for slots in all.values_mut() {
                    slots.sort_unstable();
                    slots.dedup();
                }
                let each = all.iter().map(|(keyword, slots)| (keyword.as_str(), slots.as_slice()));
                Ok((all.len(), keywords::encode(each)?))
            }
            Self::Numbers(all) => {
                all.sort_unstable();
                Ok((all.len(), numbers::encode(slots, all)))
            }
        }
    }
}

impl ColumnBuilders {
    /// Returns empty columns of this schema, over `slots` slots.
    pub(crate) fn new(slots: usize, schema: &ColumnSchema) -> Self {
        let columns = schema.iter().map(|(name, kind)| (name.to_owned(), ColumnBuilder::new(kind)));
        Self { slots, columns: columns.collect() }
    }

    /// Adds the attributes of a slot.
    pub(crate) fn push_row(&mut self, slot: u32, attributes: &Attributes) {
        for (column, keyword) in attributes.all_keywords() {
            self.push_value(column, slot, ColumnValue::Keyword(keyword));
        }
        for (column, number) in attributes.all_numbers() {
            self.push_value(column, slot, ColumnValue::Number(number));
        }
    }

    fn push_value(&mut self, column: &str, slot: u32, value: ColumnValue<'_>) {
        if let Some(column) = self.columns.get_mut(column) {
            column.push_value(slot, value);
        }
    }

    /// Adds all values of existing columns. `moved` gives the new number of a slot, if it has one.
    fn push_columns(
        &mut self,
        columns: &ColumnStore,
        moved: impl Fn(u32) -> Option<u32>,
    ) -> Result<(), AnnError> {
        for (name, column) in columns.iter() {
            let Some(builder) = self.columns.get_mut(name) else { continue };
            columns.for_each_value(column, &mut |slot, value| {
                if let Some(slot) = moved(slot) {
                    builder.push_value(slot, value);
                }
            })?;
        }
        Ok(())
    }

    /// Encodes the columns, as a file stores them.
    pub(crate) fn encode(mut self) -> std::io::Result<Vec<u8>> {
        if self.columns.is_empty() {
            return Ok(Vec::new());
        }
        let number = |length: usize| u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes();
        let count = self.columns.len();
        let mut head = Vec::with_capacity(HEAD_BYTES + count * ENTRY_BYTES);
        head.extend([number(self.slots), number(count)].concat());
        let mut names = Vec::new();
        let mut bodies = Vec::new();
        for (name, column) in &mut self.columns {
            let (entries, body) = column.encode(self.slots)?;
            head.extend(
                [column_kind_code(column.kind()).to_le_bytes(), number(name.len())].concat(),
            );
            head.extend([entries as u64, body.len() as u64].map(u64::to_le_bytes).concat());
            names.extend_from_slice(name.as_bytes());
            bodies.extend(body);
        }
        Ok([head, names, bodies].concat())
    }

    fn finish(self) -> Result<ColumnStore, AnnError> {
        let slots = self.slots;
        let io = |source| AnnError::Io { path: "memory".to_owned(), source };
        ColumnStore::from_bytes(&self.encode().map_err(io)?, slots)
    }
}

impl IndexSnapshot {
    /// Builds the columns of all live rows, for a generation with the slots of `row_map`.
    pub(crate) fn build_columns(&self, row_map: &RowMap) -> Result<ColumnStore, AnnError> {
        if self.schema.is_empty() {
            return ColumnStore::empty(row_map.len());
        }
        let mut builders = ColumnBuilders::new(row_map.len(), &self.schema);
        let frozen = &self.generation.frozen;
        let moved: Vec<Option<u32>> = (0u32..)
            .zip(frozen.row_map.rows())
            .map(|(slot, &row)| {
                let new_slot = row_map.slot_of_row(row)?;
                self.generation.is_live_at(slot, self.sequence).then_some(new_slot)
            })
            .collect();
        builders
            .push_columns(&frozen.columns, |slot| moved.get(slot as usize).copied().flatten())?;
        for entry in self.segment.live_entries(0, self.sequence) {
            if let (Some(slot), Some(attributes)) =
                (row_map.slot_of_row(entry.row), entry.attributes)
            {
                builders.push_row(slot, attributes);
            }
        }
        builders.finish()
    }

    /// The attributes of all live rows: first those of the generation, by slot, and then those of the segment.
    pub(crate) fn live_attributes(&self) -> Result<Vec<Option<Arc<Attributes>>>, AnnError> {
        let frozen = self.generation.frozen.columns.read_shared_rows()?;
        let alive = (0u32..)
            .zip(frozen)
            .filter(|(slot, _)| self.generation.is_live_at(*slot, self.sequence));
        let fresh =
            self.segment.live_entries(0, self.sequence).map(|entry| entry.attributes.cloned());
        Ok(alive.map(|(_, attributes)| attributes).chain(fresh).collect())
    }
}
