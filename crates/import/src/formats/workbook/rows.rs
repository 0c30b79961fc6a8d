//! Joins cells to rows. Shared and repeated cells let a tiny file stand for terabytes, so each pass has a budget.

use std::ops::{ControlFlow, Range};

use csv::StringRecord;

use super::cells::CellBlock;
use crate::ReadError;
use crate::formats::{CellKind, RowCells};
use crate::text::{LINE_BYTES_MAX, RowProblem};

/// The most columns of a sheet in Excel.
pub(in crate::formats) const COLUMNS_MAX: usize = 1 << 14;
/// The cost of a cell and of a row beside their text, in bytes.
const CELL_WEIGHT: usize = 32;
const ROW_WEIGHT: usize = 1000;

/// A function that takes the line of a row, and its cells or the reason why it has none.
pub(super) type SheetVisitor<'a> =
    &'a mut dyn FnMut(u64, Result<&RowCells<'_>, RowProblem>) -> ControlFlow<()>;

/// Returns the weight of rows that a file of this size may hold.
pub(super) fn compute_budget(file_bytes: u64) -> u64 {
    (16 << 20) + 2000 * file_bytes
}

/// Returns about the bytes that a row takes as a list of texts.
pub(in crate::formats) fn weigh_row(cells: &StringRecord) -> usize {
    cells.as_slice().len() + cells.len() * CELL_WEIGHT
}

pub(super) struct RowAssembler<'a> {
    sheet: &'a str,
    width: usize,
    budget: &'a mut u64,
    /// The rows that have the cells of `record`.
    rows: Range<u32>,
    record: StringRecord,
    /// The kind of each cell of `record`.
    kinds: Vec<CellKind>,
    /// The text of the row so far, blank cells included.
    row_bytes: usize,
}

impl<'a> RowAssembler<'a> {
    pub(super) fn new(sheet: &'a str, width: usize, budget: &'a mut u64) -> Self {
        Self {
            sheet,
            width,
            budget,
            rows: 0..0,
            record: StringRecord::new(),
            kinds: Vec::new(),
            row_bytes: 0,
        }
    }

    pub(super) fn visit_rows<'b>(
        mut self,
        blocks: impl Iterator<Item = Result<CellBlock<'b>, calamine::Error>>,
        visit: SheetVisitor<'_>,
    ) -> Result<(), ReadError> {
        for block in blocks {
            let block = block.map_err(|error| ReadError::damaged(self.line(), error))?;
            if block.rows != self.rows && self.finish_row(visit)?.is_break() {
                return Ok(());
            }
            self.add_block(block);
        }
        self.finish_row(visit).map(drop)
    }

    fn line(&self) -> u64 {
        u64::from(self.rows.start) + 1
    }

    fn add_block(&mut self, CellBlock { rows, columns, text, kind }: CellBlock<'_>) {
        self.rows = rows;
        let start = self.record.len().max(columns.start as usize);
        let count = columns.len().min(self.width.saturating_sub(start));
        self.row_bytes = self.row_bytes.saturating_add(count.saturating_mul(text.len()));
        if count > 0 && self.row_bytes <= LINE_BYTES_MAX && !text.trim().is_empty() {
            self.record.extend((self.record.len()..start).map(|_| ""));
            self.record.extend(std::iter::repeat_n(&*text, count));
            self.kinds.resize(start, CellKind::Text);
            self.kinds.resize(start + count, kind);
        }
    }

    fn finish_row(&mut self, visit: SheetVisitor<'_>) -> Result<ControlFlow<()>, ReadError> {
        let bytes = std::mem::take(&mut self.row_bytes);
        if bytes == 0 {
            return Ok(ControlFlow::Continue(()));
        }
        let cells = RowCells::new(&self.record, &self.kinds);
        let row = if bytes > LINE_BYTES_MAX { Err(RowProblem::TooLong) } else { Ok(&cells) };
        let is_blank = row.is_ok_and(|cells| cells.is_empty());
        let count = if is_blank { 1 } else { self.rows.len() as u64 };
        let weight = ROW_WEIGHT + bytes.min(LINE_BYTES_MAX) + self.record.len() * CELL_WEIGHT;
        let budget = self.budget.checked_sub(weight as u64 * count);
        *self.budget = budget.ok_or_else(|| ReadError::TooLarge {
            place: format!("sheet `{}`, up to row {},", self.sheet, self.rows.end),
            problem: "repeats far more cells than the file holds: delete the repeats, or save the sheet as CSV",
        })?;
        let mut lines = (self.line()..=self.rows.end.into()).take_while(|_| !is_blank);
        let flow = lines.try_for_each(|line| visit(line, row));
        self.record.clear();
        self.kinds.clear();
        Ok(flow)
    }
}
