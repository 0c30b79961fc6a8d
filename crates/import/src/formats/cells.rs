//! The cells of a row: their texts, and how the file stores each.

use std::ops::Deref;

use csv::StringRecord;

/// The way in which a file stores a cell.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum CellKind {
    /// A text. People write `1.125` for 1125, too.
    #[default]
    Text,
    /// A number of JSON, Parquet or a spreadsheet. The point in `1.125` is a decimal sign.
    Number,
}

/// The cells of a row. Most readers need only the texts, to which this dereferences.
pub(crate) struct RowCells<'a> {
    texts: &'a StringRecord,
    /// The kind of each cell. It is empty in a format that has only texts.
    kinds: &'a [CellKind],
}

impl<'a> RowCells<'a> {
    pub(super) fn new(texts: &'a StringRecord, kinds: &'a [CellKind]) -> Self {
        Self { texts, kinds }
    }

    pub(super) fn from_texts(texts: &'a StringRecord) -> Self {
        Self::new(texts, &[])
    }

    /// Returns the kind of a cell. In a list, such as `["EUR", 1.125]`, the first value with a digit decides.
    pub(crate) fn kind_of(&self, column: usize) -> CellKind {
        self.kinds.get(column).copied().unwrap_or(CellKind::Text)
    }
}

impl Deref for RowCells<'_> {
    type Target = StringRecord;

    fn deref(&self) -> &StringRecord {
        self.texts
    }
}
