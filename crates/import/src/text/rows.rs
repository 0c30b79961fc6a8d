//! Splits the lines of a table into rows. A broken row costs only itself.

use csv::StringRecord;

use super::quoted_row::{QuoteState, split_row};
use super::{LINE_BYTES_MAX, TextLine, TextReader};
use crate::ReadError;

/// The most lines of one row. Descriptions of products can have hundreds.
const ROW_LINES_MAX: usize = 2000;
/// The most rows that may try to join one line. It keeps the time linear, whatever the quotes.
const JOIN_ATTEMPTS_MAX: u8 = 3;
/// The characters in front of a quote that belongs to a value.
const ESCAPES: [char; 2] = ['"', '\\'];

/// The text between the columns of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Separator {
    /// A text that no value contains. Quotes have no special meaning.
    Plain(&'static str),
    /// A character. A value that contains it stands in quotes.
    Quoted(char),
    /// Any number of blanks.
    Blanks,
}

impl Separator {
    /// Splits one line into `cells`.
    pub fn split_line(self, line: &str, cells: &mut StringRecord) {
        cells.clear();
        match self {
            Self::Plain(separator) => cells.extend(line.split(separator)),
            Self::Blanks => cells.extend(line.split_whitespace()),
            Self::Quoted(separator) => _ = split_row(line, separator, '"', cells),
        }
    }
}

/// The reason why a row can't be split.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RowProblem {
    /// The row exceeds the limit.
    #[error("longer than 1 MiB")]
    TooLong,
    /// A value has no closing quote.
    #[error("a quote is not closed")]
    OpenQuote,
    /// The row has the first number of columns, the header has the second.
    #[error("{0} columns instead of {1}")]
    WrongWidth(usize, usize),
}

impl RowProblem {
    /// Returns the way to mend the row.
    pub fn advice(self) -> &'static str {
        match self {
            Self::TooLong => "check its quotes",
            Self::OpenQuote => "close or remove it",
            Self::WrongWidth(..) => "give every line as many columns as the header",
        }
    }
}

/// A reader of the rows below a header.
pub struct RowSplitter {
    text: TextReader,
    separator: Separator,
    /// The number of columns up to the last one with a name.
    width_min: usize,
    width_max: usize,
    cells: StringRecord,
    /// Lines to read again, the next one last. Each has the number of rows that tried to join it.
    returned: Vec<(TextLine, u8)>,
}

impl RowSplitter {
    /// Creates a splitter for the rest of `text`.
    pub fn new(text: TextReader, separator: Separator, header: &StringRecord) -> Self {
        let unnamed = header.iter().rev().take_while(|name| name.trim().is_empty()).count();
        let width_min = header.len() - unnamed;
        let width_max = header.len();
        Self {
            text,
            separator,
            width_min,
            width_max,
            cells: StringRecord::new(),
            returned: Vec::new(),
        }
    }

    /// Returns the reader below.
    pub fn text_reader(&self) -> &TextReader {
        &self.text
    }

    /// Returns whether the text ends inside the last cell of the current row.
    pub(crate) fn has_open_end(&self) -> bool {
        self.returned.is_empty() && self.text.has_open_end()
    }

    /// Returns the cells of the current row.
    pub fn cells(&self) -> &StringRecord {
        &self.cells
    }

    /// Moves to the next row that is not empty. Returns its first line and its problem, or `None` at the end.
    pub fn next_row(&mut self) -> Result<Option<(u64, Option<RowProblem>)>, ReadError> {
        while let Some((line, _)) = self.next_line()? {
            let problem = self.parse_row(&line)?;
            let is_split = matches!(problem, None | Some(RowProblem::WrongWidth(..)));
            // Spreadsheets append rows that have separators only.
            if !is_split || self.cells.iter().any(|cell| !cell.trim().is_empty()) {
                return Ok(Some((line.number, problem)));
            }
        }
        Ok(None)
    }

    fn next_line(&mut self) -> Result<Option<(TextLine, u8)>, ReadError> {
        match self.returned.pop() {
            None => Ok(self.text.next_line()?.map(|line| (line, 0))),
            line => Ok(line),
        }
    }

    fn parse_row(&mut self, line: &TextLine) -> Result<Option<RowProblem>, ReadError> {
        if line.is_cut {
            return Ok(Some(RowProblem::TooLong));
        }
        let Separator::Quoted(separator) = self.separator else {
            self.separator.split_line(&line.text, &mut self.cells);
            return Ok(self.check_width());
        };
        if self.split_whole_row(&line.text, separator) || self.join_lines(line, separator)? {
            return Ok(None);
        }
        if separator == '\t' {
            // In many tables with tabs, quotes belong to the text.
            Separator::Plain("\t").split_line(&line.text, &mut self.cells);
        } else if let QuoteState::Open | QuoteState::OpenAfterText =
            split_row(&line.text, separator, '"', &mut self.cells)
        {
            return Ok(Some(RowProblem::OpenQuote));
        }
        Ok(self.check_width())
    }

    /// Splits a row, with either way of escaping quotes. Returns whether its quotes are closed and its columns complete.
    fn split_whole_row(&mut self, text: &str, separator: char) -> bool {
        ESCAPES.into_iter().any(|escape| {
            split_row(text, separator, escape, &mut self.cells) == QuoteState::Closed
                && self.check_width().is_none()
        })
    }

    /// Reads on until the quotes of a row are closed. If they never are, the next lines stay rows of their own.
    fn join_lines(&mut self, first: &TextLine, separator: char) -> Result<bool, ReadError> {
        let width = self.width_max;
        let is_tab_row = |text: &str| separator == '\t' && text.split('\t').count() == width;
        let starts_as_tab_row = is_tab_row(&first.text);
        // Each way of escaping that leaves a value open, with the number of columns before that value.
        let mut readings: Vec<(char, usize)> = Vec::new();
        for escape in ESCAPES {
            if split_row(&first.text, separator, escape, &mut self.cells) == QuoteState::Open {
                readings.push((escape, self.cells.len()));
            }
        }
        let mut text = first.text.clone();
        let mut taken = Vec::new();
        while !readings.is_empty()
            && taken.len() < ROW_LINES_MAX
            && let Some((line, attempts)) = self.next_line()?
        {
            if attempts == JOIN_ATTEMPTS_MAX
                || text.len() + line.text.len() >= LINE_BYTES_MAX
                || starts_as_tab_row && is_tab_row(&line.text)
            {
                self.returned.push((line, attempts));
                break;
            }
            text.extend(["\n", &line.text]);
            // The line starts inside a value. With a quote in front, it can be split without the lines before it.
            let continuation = format!("\"{}", line.text);
            let mut is_closed = false;
            readings.retain_mut(|(escape, columns)| {
                let state = split_row(&continuation, separator, *escape, &mut self.cells);
                is_closed |= state == QuoteState::Closed;
                *columns += self.cells.len();
                state == QuoteState::Open && *columns < width
            });
            if is_closed && self.split_whole_row(&text, separator) {
                return Ok(true);
            }
            taken.push((line, attempts + 1));
        }
        self.returned.extend(taken.into_iter().rev());
        Ok(false)
    }

    /// Further columns may follow those of the header if they are empty.
    fn check_width(&self) -> Option<RowProblem> {
        let has_surplus =
            self.cells.iter().skip(self.width_max).any(|cell| !cell.trim().is_empty());
        let width = self.cells.len();
        (width < self.width_min || has_surplus)
            .then_some(RowProblem::WrongWidth(width, self.width_min))
    }
}
