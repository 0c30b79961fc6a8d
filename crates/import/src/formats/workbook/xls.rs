//! Excel's old format. calamine fills the gaps between cells, and copies a shared text for each cell. So this module
//! first closes the gaps and counts the copies. [MS-XLS] describes the records.

use std::collections::{BTreeSet, HashMap};
use std::io::{BufRead, Cursor, Read as _, Seek as _, Write as _};

use calamine::{Reader as _, Xls, XlsError, XlsOptions};
use cfb::CompoundFile;

use super::cells::CellBlock;
use super::{LoadedSheets, UNREADABLE};
use crate::ReadError;

const BOF: usize = 0x0809;
const EOF: usize = 0x000a;
const BOUND_SHEET: usize = 0x0085;
const SST: usize = 0x00fc;
const CONTINUE: usize = 0x003c;
const LABEL_SST: usize = 0x00fd;
const MUL_RK: usize = 0x00bd;
/// The records that start with the row and the column of a value.
const CELLS: [usize; 8] = [0x0006, MUL_RK, 0x00d6, LABEL_SST, 0x0203, 0x0204, 0x0205, 0x027e];

struct BiffRecord<'a> {
    kind: usize,
    /// The position of `data` in the stream.
    start: usize,
    data: &'a [u8],
}

/// The rows and the columns of a sheet that have a value, in order.
type SheetAxes = [Vec<usize>; 2];

/// Returns `None` if the file is no compound document.
pub(super) fn load_sheets(mut file: impl BufRead) -> Result<Option<LoadedSheets>, ReadError> {
    if !file.fill_buf()?.starts_with(b"\xd0\xcf\x11\xe0") {
        return Ok(None);
    }
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    let mut options = XlsOptions::default();
    options.max_cells = 1_000_000 + bytes.len();
    let axes = compact_document(&mut bytes)?;
    let mut xls =
        Xls::new_with_options(Cursor::new(bytes), options).map_err(|error| match error {
            XlsError::CellLimitExceeded { requested, .. } => ReadError::TooLarge {
                place: format!("its area of {requested} cells"),
                problem: "is nearly empty: save the file as xlsx or CSV",
            },
            _ => UNREADABLE,
        })?;
    let sheets = xls.sheets_metadata().to_vec();
    let mut ranges: HashMap<_, _> = xls.worksheets().into_iter().collect();
    drop(xls);
    let blocks = sheets.iter().zip(axes).map(|(sheet, [rows, columns])| {
        let range = ranges.remove(&sheet.name).unwrap_or_default();
        let (top, left) = range.start().unwrap_or_default();
        let cells = range.used_cells().filter_map(|(row, column, value)| {
            let row = rows.get(top as usize + row)?;
            let column = columns.get(left as usize + column)?;
            Some(CellBlock::from_value(*row as u32, *column as u32, value))
        });
        cells.collect()
    });
    let blocks = blocks.collect();
    Ok(Some((sheets, blocks)))
}

fn compact_document(bytes: &mut Vec<u8>) -> Result<Vec<SheetAxes>, ReadError> {
    let mut document = CompoundFile::open(Cursor::new(bytes)).map_err(|_| UNREADABLE)?;
    let name = if document.is_stream("Workbook") { "Workbook" } else { "Book" };
    let mut stream = document.open_stream(name).map_err(|_| UNREADABLE)?;
    let mut records = Vec::new();
    stream.read_to_end(&mut records).map_err(|_| UNREADABLE)?;
    let axes = compact_sheets(&mut records)?;
    let written = stream.rewind().and_then(|()| stream.write_all(&records));
    written.and_then(|()| stream.flush()).map_err(|_| UNREADABLE)?;
    Ok(axes)
}

fn compact_sheets(stream: &mut [u8]) -> Result<Vec<SheetAxes>, ReadError> {
    let original = stream.to_vec();
    let globals = list_records(&original, 0);
    let lengths = measure_shared_texts(&globals);
    let mut bytes_left = original.len();
    let mut text_left = (16 << 20) + 20 * original.len();
    let mut axes = Vec::new();
    for (number, sheet) in (1..).zip(globals.iter().filter(|record| record.kind == BOUND_SHEET)) {
        let mut cells = list_records(&original, read_number(sheet.data, 0, 4));
        // Only sheets that overlap are larger than their stream.
        let bytes = cells.iter().map(|record| 4 + record.data.len()).sum();
        bytes_left = bytes_left.checked_sub(bytes).ok_or(UNREADABLE)?;
        cells.retain(|record| CELLS.contains(&record.kind));
        for cell in cells.iter().filter(|cell| cell.kind == LABEL_SST) {
            let length = lengths.get(read_number(cell.data, 6, 4)).unwrap_or(&0);
            text_left = text_left.checked_sub(*length).ok_or_else(|| ReadError::TooLarge {
                place: format!("sheet {number}, up to row {},", read_number(cell.data, 0, 2) + 1),
                problem: "repeats far more text than the file holds: save the sheet as CSV",
            })?;
        }
        axes.push(close_gaps(&cells, stream));
    }
    Ok(axes)
}

/// Renumbers the rows and the columns of `cells` in `stream` from 0. Returns the former numbers.
fn close_gaps(cells: &[BiffRecord<'_>], stream: &mut [u8]) -> SheetAxes {
    // A MulRk record has six bytes for each value, and ends with its last column.
    let width = |cell: &BiffRecord<'_>| match cell.kind {
        MUL_RK => cell.data.len().saturating_sub(6) / 6,
        _ => 1,
    };
    let mut rows = BTreeSet::new();
    let mut columns = BTreeSet::new();
    for cell in cells {
        rows.insert(read_number(cell.data, 0, 2));
        columns.extend((read_number(cell.data, 2, 2)..).take(width(cell)));
    }
    let rows: Vec<_> = rows.into_iter().collect();
    let columns: Vec<_> = columns.into_iter().collect();
    for cell in cells.iter().filter(|cell| cell.data.len() >= 6) {
        let last = (cell.kind == MUL_RK).then_some((cell.data.len() - 2, &columns));
        for (at, axis) in [(0, &rows), (2, &columns)].into_iter().chain(last) {
            if let Ok(rank) = axis.binary_search(&read_number(cell.data, at, 2))
                && let Some(field) = stream.get_mut(cell.start + at..cell.start + at + 2)
            {
                field.copy_from_slice(&(rank as u16).to_le_bytes());
            }
        }
    }
    [rows, columns]
}

/// Lists the records from `at` to the end of their sheet, with those of the charts in it.
fn list_records(stream: &[u8], mut at: usize) -> Vec<BiffRecord<'_>> {
    let mut records = Vec::new();
    let mut depth = 0;
    while let Some(data) = stream.get(at + 4..at + 4 + read_number(stream, at + 2, 2)) {
        let kind = read_number(stream, at, 2);
        records.push(BiffRecord { kind, start: at + 4, data });
        at += 4 + data.len();
        match kind {
            BOF => depth += 1,
            EOF if depth <= 1 => break,
            EOF => depth -= 1,
            _ => {}
        }
    }
    records
}

/// Returns the characters of each shared text. A text that goes on in the next record repeats its flags there.
fn measure_shared_texts(globals: &[BiffRecord<'_>]) -> Vec<usize> {
    let first = globals.iter().rposition(|record| record.kind == SST).unwrap_or(globals.len());
    let mut data = Vec::new();
    let mut seams = BTreeSet::new();
    for record in globals.iter().skip(first).take_while(|it| matches!(it.kind, SST | CONTINUE)) {
        data.extend_from_slice(record.data);
        seams.insert(data.len());
    }
    let mut lengths = Vec::new();
    let mut at = 8;
    while at < data.len() {
        let mut left = read_number(&data, at, 2);
        let mut flags = read_number(&data, at + 2, 1);
        lengths.push(left);
        // The flags announce formats of 4 bytes each, and phonetic data. Both follow the text.
        let formats = flags >> 2 & 2;
        let phonetic = flags & 4;
        let tail = 4 * read_number(&data, at + 3, formats)
            + read_number(&data, at + 3 + formats, phonetic);
        at += 3 + formats + phonetic;
        while let Some(&seam) = seams.range(at..).next()
            && at + (left << (flags & 1)) > seam
        {
            left -= (seam - at) >> (flags & 1);
            flags = read_number(&data, seam, 1);
            at = seam + 1;
        }
        at += (left << (flags & 1)) + tail;
    }
    lengths
}

/// Reads a little-endian number of `width` bytes. It is 0 beyond the end.
fn read_number(bytes: &[u8], at: usize, width: usize) -> usize {
    let digits = bytes.get(at..at + width).unwrap_or_default();
    digits.iter().rev().fold(0, |number, digit| number << 8 | usize::from(*digit))
}
