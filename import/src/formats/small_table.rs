//! Reads a small table whole, for callers with columns of their own.

use std::cmp::Reverse;
use std::ops::ControlFlow;
use std::path::Path;

use calamine::Reader as _;
use csv::StringRecord;

use super::header::HEAD_ROWS;
use super::input::{InputFile, is_remark};
use super::workbook::{open_workbook, scan_sheet};
use crate::ReadError;
use crate::text::{Container, RowProblem, RowSplitter, Separator, TextLine};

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
    /// [`ReadError`] if the file is empty, damaged, or no table.
    pub fn read(path: &Path, count_known_names: fn(&[String]) -> usize) -> Result<Self, ReadError> {
        match InputFile::open(path, None)? {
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
    let mut rows = Vec::new();
    while let Some((line, problem)) = splitter.next_row()? {
        match problem {
            Some(_) if splitter.cells().len() == 1 && is_remark(splitter.cells().as_slice()) => {}
            None | Some(RowProblem::WrongWidth(..)) => {
                rows.push((line, Ok(to_cells(splitter.cells()))))
            }
            Some(problem) => rows.push((line, Err(problem))),
        }
    }
    Ok(SmallTable { header: to_cells(&names), rows })
}

fn read_workbook(input: &InputFile, rate: fn(&[String]) -> usize) -> Result<SmallTable, ReadError> {
    let mut workbook = open_workbook(input)?;
    let (mut sheets, mut tables) = (workbook.sheets_metadata().to_vec(), Vec::new());
    sheets.retain(|sheet| sheet.typ == calamine::SheetType::WorkSheet);
    for sheet in sheets {
        let mut rows: Vec<(u64, Vec<String>)> = Vec::new();
        scan_sheet(&mut workbook, &sheet.name, |line, cells| {
            // A spreadsheet stores a day as its midnight.
            rows.push((
                line,
                cells
                    .iter()
                    .map(|cell| cell.trim_end_matches("T00:00:00.000").to_owned())
                    .collect(),
            ));
            ControlFlow::Continue(())
        })?;
        if let Some((top, header)) =
            rows.iter().take(HEAD_ROWS).min_by_key(|(_, cells)| Reverse(rate(cells))).cloned()
        {
            let rows = rows
                .into_iter()
                .filter(|(line, _)| *line > top)
                .map(|(line, cells)| (line, Ok(cells)))
                .collect();
            tables.push(SmallTable { header, rows });
        }
    }
    tables.into_iter().min_by_key(|table| Reverse(rate(&table.header))).ok_or(ReadError::NoRows)
}
