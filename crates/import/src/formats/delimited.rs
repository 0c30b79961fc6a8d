//! CSV and its relatives.

use std::cmp::Reverse;

use csv::StringRecord;

use super::header::guess_header;
use super::input::{InputFile, is_remark};
use super::{ColumnNaming, RowCells, RowSource, RowVisitor, Table};
use crate::columns::FileContent;
use crate::text::{RowSplitter, Separator, TextLine};
use crate::{ReadError, ReadOptions};

/// The separators. Of two that fit equally, the first wins, because values contain it less often.
const SEPARATORS: [(Separator, &str); 6] = [
    (Separator::Quoted('\t'), "tabs"),
    (Separator::Plain("::"), "`::`"),
    (Separator::Quoted(';'), "semicolons"),
    (Separator::Quoted(','), "commas"),
    (Separator::Quoted('|'), "`|`"),
    (Separator::Blanks, "blanks"),
];

const OPEN_END: &str =
    "the last line has no line end, so its last value may be cut; if it is whole, end the line";
/// The fewest numbers of one form after which a shorter one counts as cut.
const LIKE_NUMBERS_MIN: u64 = 10;

/// The form of the numbers in the last column. After many like `120.50`, a final `12` was cut.
#[derive(Default)]
struct NumberEndings {
    count: u64,
    /// The fewest bytes after the leading digits.
    bytes_min: Option<usize>,
}

impl NumberEndings {
    fn measure_ending(cells: &StringRecord) -> Option<usize> {
        let cell = cells.iter().next_back()?;
        let ending = cell.trim_start_matches(|c: char| c.is_ascii_digit());
        (ending.len() < cell.len()).then_some(ending.len())
    }

    fn add_row(&mut self, cells: &StringRecord) {
        if let Some(bytes) = Self::measure_ending(cells) {
            self.count += 1;
            self.bytes_min = Some(self.bytes_min.unwrap_or(bytes).min(bytes));
        }
    }

    fn is_cut(&self, cells: &StringRecord) -> bool {
        self.count >= LIKE_NUMBERS_MIN
            && Self::measure_ending(cells).is_some_and(|bytes| Some(bytes) < self.bytes_min)
    }
}

struct DelimitedRows {
    input: InputFile,
    separator: Separator,
    names: StringRecord,
    first_line: u64,
}

pub(super) fn open_delimited(
    input: InputFile,
    head: &[TextLine],
    content: FileContent,
    options: &ReadOptions,
) -> Result<Table, ReadError> {
    let has_marks = head
        .iter()
        .filter(|line| line.text.contains(['\t', ';', ',', '|']) || line.text.contains("::"))
        .count()
        * 2
        >= head.len();
    let separators = SEPARATORS
        .into_iter()
        .filter(|(separator, _)| *separator != Separator::Blanks || !has_marks);
    let guesses = separators.filter_map(|(separator, separator_name)| {
        let split = |line: &TextLine| {
            let mut cells = StringRecord::new();
            separator.split_line(&line.text, &mut cells);
            (line.number, cells)
        };
        let rows: Vec<_> = head.iter().map(split).collect();
        Some((guess_header(&rows, content, options)?, separator, separator_name))
    });
    let best = guesses.min_by_key(|(header, ..)| Reverse((header.names.len() > 1, header.score)));
    let (header, separator, separator_name) = best.ok_or(ReadError::NoRows)?;
    let first_line = header.first_data_line;
    let format = match header.naming {
        ColumnNaming::Header => {
            format!("a table with {separator_name}, header in line {}", first_line - 1)
        }
        _ => format!("a table with {separator_name}, without a header"),
    };
    let rows = DelimitedRows { input, separator, names: header.names.clone(), first_line };
    Ok(Table::new(format, header.names, header.naming, rows))
}

impl RowSource for DelimitedRows {
    fn scan_rows(&self, visit: RowVisitor<'_>) -> Result<Option<u64>, ReadError> {
        let mut rows =
            RowSplitter::new(self.input.read_text(self.first_line)?, self.separator, &self.names);
        let mut endings = NumberEndings::default();
        while let Some((line, problem)) = rows.next_row()? {
            let flow = match problem {
                None if rows.has_open_end() && endings.is_cut(rows.cells()) => {
                    visit(line, Err(OPEN_END))
                }
                None => {
                    endings.add_row(rows.cells());
                    visit(line, Ok(&RowCells::from_texts(rows.cells())))
                }
                Some(_) if is_remark(rows.cells().as_slice()) => continue,
                Some(problem) => visit(line, Err(&format!("{problem}; {}", problem.advice()))),
            };
            if flow.is_break() {
                break;
            }
        }
        Ok(rows.text_reader().first_legacy_line())
    }
}
