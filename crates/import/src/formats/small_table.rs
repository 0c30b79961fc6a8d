//! Reads a small table whole, for callers with columns of their own.

use std::cmp::Reverse;
use std::path::Path;

use csv::StringRecord;

use super::continue_if;
use super::input::{InputFile, is_remark};
use super::workbook::{COLUMNS_MAX, Workbook, weigh_row};
use crate::text::{Container, RowProblem, RowSplitter, Separator, TextLine};
use crate::{ReadError, ReadOptions};

/// The most memory of the rows, about.
const TABLE_BYTES_MAX: usize = 64 << 20;
/// The memory of a row beside its cells.
const ROW_BYTES: usize = 64;

/// A table from a text file or a spreadsheet, without its empty rows.
pub struct SmallTable {
    /// The names of the columns.
    pub header: Vec<String>,
    /// The line and the cells of each row below the header. A row may have any width.
    pub rows: Vec<(u64, Result<Vec<String>, RowProblem>)>,
}

impl SmallTable {
    /// Reads a file. The separator, the sheet and the header are those that `count_known_names` rates highest.
    ///
    /// # Errors
    /// [`ReadError`] if the file is empty, damaged, too large, or no table.
    pub fn read(path: &Path, count_known_names: fn(&[String]) -> usize) -> Result<Self, ReadError> {
        match InputFile::open(path, &ReadOptions::default())? {
            (input, Container::Text) => read_text(&input, count_known_names),
            (input, Container::Workbook) => read_workbook(&input, count_known_names),
            (_, Container::Parquet) => Err(ReadError::UnsupportedFormat("Parquet: export CSV")),
        }
    }
}

fn read_text(input: &InputFile, rate: fn(&[String]) -> usize) -> Result<SmallTable, ReadError> {
    let to_cells = |record: &StringRecord| record.iter().map(str::to_owned).collect::<Vec<_>>();
    let split = |line: &TextLine| {
        [',', ';', '\t', '|'].map(Separator::Quoted).map(|separator| {
            let mut names = StringRecord::new();
            separator.split_line(&line.text, &mut names);
            (line.number, separator, names)
        })
    };
    let best = input
        .read_head()?
        .iter()
        .flat_map(split)
        .min_by_key(|(.., names)| Reverse(rate(&to_cells(names))));
    let (line, separator, names) = best.ok_or(ReadError::NoRows)?;
    let mut splitter = RowSplitter::new(input.read_text(line + 1)?, separator, &names);
    let mut rows = RowCollector::default();
    while rows.has_room()
        && let Some((line, problem)) = splitter.next_row()?
    {
        match problem {
            Some(_) if splitter.cells().len() == 1 && is_remark(splitter.cells().as_slice()) => {}
            None | Some(RowProblem::WrongWidth(..)) => {
                rows.add_row(line, Ok(splitter.cells()), to_cells)
            }
            Some(problem) => rows.add_row(line, Err(problem), to_cells),
        }
    }
    rows.into_table(to_cells(&names))
}

fn read_workbook(input: &InputFile, rate: fn(&[String]) -> usize) -> Result<SmallTable, ReadError> {
    // A spreadsheet stores a day as its midnight.
    let to_cells = |record: &StringRecord| -> Vec<String> {
        record.iter().map(|cell| cell.trim_end_matches("T00:00:00.000").to_owned()).collect()
    };
    let mut workbook = Workbook::open(input)?;
    let (sheet, (top, header)) = workbook.choose_sheet(None, |head| {
        let rows = head.iter().map(|(line, cells)| (*line, to_cells(cells)));
        rows.map(|row| (rate(&row.1), row)).min_by_key(|(score, _)| Reverse(*score))
    })?;
    let mut rows = RowCollector::default();
    workbook.scan_sheet(sheet, COLUMNS_MAX, &mut |line, row| {
        if line > top {
            rows.add_row(line, row.map(|cells| &**cells), to_cells);
        }
        continue_if(rows.has_room())
    })?;
    rows.into_table(header)
}

#[derive(Default)]
struct RowCollector {
    rows: Vec<(u64, Result<Vec<String>, RowProblem>)>,
    bytes: usize,
}

impl RowCollector {
    fn has_room(&self) -> bool {
        self.bytes <= TABLE_BYTES_MAX
    }

    fn add_row(
        &mut self,
        line: u64,
        row: Result<&StringRecord, RowProblem>,
        to_cells: fn(&StringRecord) -> Vec<String>,
    ) {
        self.bytes += ROW_BYTES + row.map_or(0, weigh_row);
        self.rows.push((line, row.map(to_cells)));
    }

    fn into_table(self, header: Vec<String>) -> Result<SmallTable, ReadError> {
        match self.rows.last() {
            Some((line, _)) if !self.has_room() => Err(ReadError::TooLarge {
                place: format!("the table up to line {line}"),
                problem: "takes more than 64 MiB: divide it into several files",
            }),
            _ => Ok(SmallTable { header, rows: self.rows }),
        }
    }
}
