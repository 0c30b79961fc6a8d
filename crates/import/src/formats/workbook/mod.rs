//! Spreadsheets. A sheet of xlsx or xlsb is read cell by cell. Of xls and ods, the filled cells are loaded.

mod archive;
mod cells;
mod ods;
mod rows;
mod xls;

use std::cell::RefCell;
use std::cmp::Reverse;
use std::io::{BufReader, Seek as _, SeekFrom};
use std::iter::from_fn;
use std::ops::ControlFlow;

use calamine::{Reader as _, Sheet, SheetType, SheetVisible, Xlsb, Xlsx};
use csv::StringRecord;
use zip::ZipArchive;

use self::cells::CellBlock;
pub(super) use self::rows::{COLUMNS_MAX, weigh_row};
use self::rows::{RowAssembler, SheetVisitor};
use super::header::{HEAD_ROWS, guess_header};
use super::input::{InputFile, SeekableBytes};
use super::{RowSource, RowVisitor, Table, continue_if, list_names};
use crate::columns::FileContent;
use crate::text::LINE_BYTES_MAX;
use crate::{ReadError, ReadOptions};

const UNREADABLE: ReadError = ReadError::UnsupportedFormat(
    "a zip archive, or a spreadsheet that is damaged or has a password: unpack it, or save it again",
);

/// The sheets of a workbook, and the cells of each.
type LoadedSheets = (Vec<Sheet>, Vec<Vec<CellBlock<'static>>>);
/// The first rows of a sheet, each with its line.
pub(super) type SheetHead = Vec<(u64, StringRecord)>;

/// An open spreadsheet of any format.
pub(super) struct Workbook {
    sheets: Vec<Sheet>,
    cells: CellSource,
    file_bytes: u64,
    /// The weight of rows that this pass may still read.
    budget: u64,
}

enum CellSource {
    Xlsx(Box<Xlsx<BufReader<Box<dyn SeekableBytes>>>>),
    Xlsb(Box<Xlsb<BufReader<Box<dyn SeekableBytes>>>>),
    Loaded(Vec<Vec<CellBlock<'static>>>),
}

struct SheetRows {
    workbook: RefCell<Workbook>,
    sheet: usize,
    first_line: u64,
    width: usize,
}

/// Opens the sheet that the caller chose, or else the visible one with the most known columns.
pub(super) fn open_sheet(
    input: &InputFile,
    content: FileContent,
    options: &ReadOptions,
) -> Result<Table, ReadError> {
    let mut workbook = Workbook::open(input)?;
    let (sheet, header) = workbook.choose_sheet(options.sheet.as_deref(), |head| {
        guess_header(&head, content, options).map(|header| (header.score.0, header))
    })?;
    let name = workbook.sheet_name(sheet);
    let first_line = header.first_data_line;
    let mut format = format!("sheet `{name}` of a workbook, data from row {first_line}");
    let others = workbook.list_sheets().map(|(_, other)| other.name.as_str());
    let others = list_names(others.filter(|other| *other != name), 30);
    if !others.is_empty() {
        format += &format!("; --sheet reads another: {others}");
    }
    let rows =
        SheetRows { workbook: workbook.into(), sheet, first_line, width: header.names.len() };
    Ok(Table::new(format, header.names, header.naming, rows))
}

impl RowSource for SheetRows {
    fn scan_rows(&self, visit: RowVisitor<'_>) -> Result<Option<u64>, ReadError> {
        self.workbook.borrow_mut().scan_sheet(
            self.sheet,
            self.width,
            &mut |line, row| match row {
                _ if line < self.first_line => ControlFlow::Continue(()),
                Ok(cells) => visit(line, Ok(cells)),
                Err(problem) => visit(line, Err(&format!("{problem}; shorten its cells"))),
            },
        )?;
        Ok(None)
    }
}

impl Workbook {
    pub(super) fn open(input: &InputFile) -> Result<Self, ReadError> {
        let file_bytes = input.open_bytes()?.seek(SeekFrom::End(0))?;
        let reopen = || input.open_bytes().map(BufReader::new);
        let loaded = |(sheets, cells): LoadedSheets| (sheets, CellSource::Loaded(cells));
        let (sheets, cells) = if let Some(sheets) = xls::load_sheets(reopen()?)? {
            loaded(sheets)
        } else {
            let mut archive = ZipArchive::new(reopen()?).map_err(|_| UNREADABLE)?;
            input.check_unpacked_size(archive::check_sizes(&mut archive, file_bytes)?)?;
            if let Some(sheets) = ods::load_sheets(&mut archive)? {
                loaded(sheets)
            } else if let Ok(xlsx) = Xlsx::new(reopen()?)
                && !xlsx.sheets_metadata().is_empty()
            {
                (xlsx.sheets_metadata().to_vec(), CellSource::Xlsx(xlsx.into()))
            } else {
                let xlsb = Xlsb::new(reopen()?).map_err(|_| UNREADABLE)?;
                (xlsb.sheets_metadata().to_vec(), CellSource::Xlsb(xlsb.into()))
            }
        };
        if sheets.is_empty() {
            return Err(UNREADABLE);
        }
        Ok(Self { sheets, cells, file_bytes, budget: rows::compute_budget(file_bytes) })
    }

    /// Returns the sheet whose head `rate` scores highest. A hidden sheet counts only if no visible one has rows.
    pub(super) fn choose_sheet<T>(
        &mut self,
        name: Option<&str>,
        rate: impl Fn(SheetHead) -> Option<(usize, T)>,
    ) -> Result<(usize, T), ReadError> {
        let mut candidates: Vec<_> = self
            .list_sheets()
            .filter(|(_, sheet)| name.is_none_or(|name| name.eq_ignore_ascii_case(&sheet.name)))
            .map(|(at, sheet)| (sheet.visible != SheetVisible::Visible, at))
            .collect();
        if candidates.is_empty() {
            let names = self.list_sheets().map(|(_, sheet)| sheet.name.as_str());
            return Err(ReadError::UnknownSheet { found: list_names(names, 30) });
        }
        candidates.sort_unstable();
        for group in candidates.chunk_by(|one, other| one.0 == other.0) {
            let mut ratings = Vec::new();
            for &(_, sheet) in group {
                ratings.extend(rate(self.read_head(sheet)?).map(|rating| (sheet, rating)));
            }
            let best = ratings.into_iter().min_by_key(|(_, (score, _))| Reverse(*score));
            if let Some((sheet, (_, header))) = best {
                return Ok((sheet, header));
            }
        }
        Err(ReadError::NoRows)
    }

    /// Passes over the rows that have a value in the first `width` columns.
    pub(super) fn scan_sheet(
        &mut self,
        sheet: usize,
        width: usize,
        visit: SheetVisitor<'_>,
    ) -> Result<(), ReadError> {
        self.budget = rows::compute_budget(self.file_bytes);
        self.assemble_rows(sheet, width, visit)
    }

    fn list_sheets(&self) -> impl Iterator<Item = (usize, &Sheet)> {
        self.sheets.iter().enumerate().filter(|(_, sheet)| sheet.typ == SheetType::WorkSheet)
    }

    fn sheet_name(&self, sheet: usize) -> &str {
        self.sheets.get(sheet).map_or("", |sheet| &sheet.name)
    }

    /// The heads of all sheets share one budget, since a file can have thousands.
    fn read_head(&mut self, sheet: usize) -> Result<SheetHead, ReadError> {
        let mut head = Vec::new();
        let mut weight = 0;
        let mut long_line = None;
        self.assemble_rows(sheet, COLUMNS_MAX, &mut |line, row| {
            match row {
                Ok(cells) => head.push((line, StringRecord::clone(cells))),
                Err(_) => _ = long_line.get_or_insert(line),
            }
            weight += row.map_or(0, |cells| weigh_row(cells));
            continue_if(head.len() < HEAD_ROWS && weight < 2 * LINE_BYTES_MAX)
        })?;
        match long_line {
            Some(line) if head.is_empty() => Err(ReadError::TooLarge {
                place: format!("row {line} of sheet `{}`", self.sheet_name(sheet)),
                problem: "is longer than 1 MiB: shorten its cells",
            }),
            _ => Ok(head),
        }
    }

    fn assemble_rows(
        &mut self,
        sheet: usize,
        width: usize,
        visit: SheetVisitor<'_>,
    ) -> Result<(), ReadError> {
        let name = self.sheet_name(sheet).to_owned();
        let rows = RowAssembler::new(&name, width, &mut self.budget);
        match &mut self.cells {
            CellSource::Xlsx(xlsx) => {
                let reader = xlsx.worksheet_cells_reader(&name);
                let mut reader = reader.map_err(|error| ReadError::damaged(1, error))?;
                let cells = from_fn(|| reader.next_cell().transpose());
                rows.visit_rows(cells.map(|cell| Ok(CellBlock::from_cell(&cell?))), visit)
            }
            CellSource::Xlsb(xlsb) => {
                let reader = xlsb.worksheet_cells_reader(&name);
                let mut reader = reader.map_err(|error| ReadError::damaged(1, error))?;
                let cells = from_fn(|| reader.next_cell().transpose());
                rows.visit_rows(cells.map(|cell| Ok(CellBlock::from_cell(&cell?))), visit)
            }
            CellSource::Loaded(sheets) => {
                let blocks = sheets.get(sheet).into_iter().flatten();
                rows.visit_rows(blocks.map(|block| Ok(block.to_borrowed())), visit)
            }
        }
    }
}
