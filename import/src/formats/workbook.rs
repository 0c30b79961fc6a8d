//! Spreadsheets. An xlsx sheet is read cell by cell. The other formats are loaded whole.

use std::cmp::Reverse;
use std::fs::File;
use std::io::BufReader;
use std::ops::ControlFlow;

use calamine::{Data, Ods, Reader as _, Sheets, Xls, Xlsb, Xlsx};
use csv::StringRecord;

use super::header::{HEAD_ROWS, guess_header};
use super::input::InputFile;
use super::{RowSource, RowVisitor, Table, continue_if, list_names};
use crate::columns::FileContent;
use crate::values::number::float_to_text;
use crate::{ReadError, ReadOptions};

/// The most columns of a sheet in Excel.
const COLUMNS_MAX: usize = 1 << 14;

type Workbook = Sheets<BufReader<File>>;
/// The row and the column of a cell, both from 0, and its text.
type SheetCell = (u64, usize, String);

struct SheetRows {
    input: InputFile,
    sheet: String,
    first_line: u64,
}

/// Opens the sheet that the caller chose, or else the one with the most known columns.
pub(super) fn open_sheet(
    input: InputFile,
    content: FileContent,
    options: &ReadOptions,
) -> Result<Table, ReadError> {
    let mut workbook = open_workbook(&input)?;
    let has_cells = |sheet: &&calamine::Sheet| sheet.typ == calamine::SheetType::WorkSheet;
    let sheets: Vec<String> = workbook
        .sheets_metadata()
        .iter()
        .filter(has_cells)
        .map(|sheet| sheet.name.clone())
        .collect();
    let names = || sheets.iter().map(String::as_str);
    let is_chosen =
        |name: &&str| options.sheet.as_ref().is_none_or(|chosen| chosen.eq_ignore_ascii_case(name));
    if !names().any(|name| is_chosen(&name)) {
        return Err(ReadError::UnknownSheet { found: list_names(names(), 30) });
    }
    let mut guesses = Vec::new();
    for sheet in names().filter(is_chosen) {
        let mut head = Vec::new();
        scan_sheet(&mut workbook, sheet, |line, cells| {
            head.push((line, cells.clone()));
            continue_if(head.len() < HEAD_ROWS)
        })?;
        guesses.extend(guess_header(&head, content, options).map(|header| (header, sheet)));
    }
    let (header, sheet) = guesses
        .into_iter()
        .min_by_key(|(header, _)| Reverse(header.score.0))
        .ok_or(ReadError::NoRows)?;
    let first_line = header.first_data_line;
    let mut format = format!("sheet `{sheet}` of a workbook, data from row {first_line}");
    if sheets.len() > 1 {
        format += &format!(
            "; --sheet reads another: {}",
            list_names(names().filter(|name| *name != sheet), 30)
        );
    }
    Ok(Table::new(
        format,
        header.names,
        header.naming,
        SheetRows { input, sheet: sheet.to_owned(), first_line },
    ))
}

impl RowSource for SheetRows {
    fn scan_rows(&self, visit: RowVisitor<'_>) -> Result<Option<u64>, ReadError> {
        scan_sheet(&mut open_workbook(&self.input)?, &self.sheet, |line, cells| {
            if line < self.first_line { ControlFlow::Continue(()) } else { visit(line, Ok(cells)) }
        })?;
        Ok(None)
    }
}

pub(super) fn open_workbook(input: &InputFile) -> Result<Workbook, ReadError> {
    let formats: [fn(BufReader<File>) -> Option<Workbook>; 4] = [
        |file| Xlsx::new(file).ok().map(Sheets::Xlsx),
        |file| Xls::new(file).ok().map(Sheets::Xls),
        |file| Xlsb::new(file).ok().map(Sheets::Xlsb),
        |file| Ods::new(file).ok().map(Sheets::Ods),
    ];
    for open in formats {
        let workbook = open(BufReader::new(input.rewind_file()?));
        if let Some(workbook) = workbook.filter(|workbook| !workbook.sheet_names().is_empty()) {
            return Ok(workbook);
        }
    }
    Err(ReadError::UnsupportedFormat(
        "a zip archive, or a spreadsheet that is damaged or has a password: unpack it, or save it again",
    ))
}

pub(super) fn scan_sheet(
    workbook: &mut Workbook,
    sheet: &str,
    visit: impl FnMut(u64, &StringRecord) -> ControlFlow<()>,
) -> Result<(), ReadError> {
    if let Sheets::Xlsx(workbook) = workbook {
        let mut reader =
            workbook.worksheet_cells_reader(sheet).map_err(|error| ReadError::damaged(1, error))?;
        let cells = std::iter::from_fn(|| reader.next_cell().transpose()).map(|cell| {
            let cell = cell?;
            let (row, column) = cell.get_position();
            Ok((row.into(), column as usize, cell_to_text(&cell.get_value().clone().into())))
        });
        return group_cells(cells, visit);
    }
    let range = workbook.worksheet_range(sheet).map_err(|error| ReadError::damaged(1, error))?;
    let (top, left) = range.start().unwrap_or_default();
    let cells = range.used_cells().map(|(row, column, value)| {
        Ok((u64::from(top) + row as u64, left as usize + column, cell_to_text(value)))
    });
    group_cells(cells, visit)
}

fn group_cells(
    cells: impl Iterator<Item = Result<SheetCell, calamine::Error>>,
    mut visit: impl FnMut(u64, &StringRecord) -> ControlFlow<()>,
) -> Result<(), ReadError> {
    let (mut line, mut record) = (1, StringRecord::new());
    for cell in cells {
        let (row, column, text) = cell.map_err(|error| ReadError::damaged(line, error))?;
        if row + 1 != line && !record.is_empty() {
            if visit(line, &record).is_break() {
                return Ok(());
            }
            record.clear();
        }
        line = row + 1;
        if !text.trim().is_empty() && column < COLUMNS_MAX {
            record.extend((record.len()..column).map(|_| ""));
            record.push_field(&text);
        }
    }
    if !record.is_empty() {
        let _ = visit(line, &record);
    }
    Ok(())
}

fn cell_to_text(cell: &Data) -> String {
    match cell {
        Data::Float(number) => float_to_text(*number),
        Data::DateTime(time) => {
            let (year, month, day, hour, minute, second, milli) = time.to_ymd_hms_milli();
            let clock = format!("{hour:02}:{minute:02}:{second:02}.{milli:03}");
            if time.as_f64() < 1.0 {
                clock
            } else {
                format!("{year:04}-{month:02}-{day:02}T{clock}")
            }
        }
        other => other.to_string(),
    }
}
