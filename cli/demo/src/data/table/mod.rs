//! Reads the table of a published data set, whose columns are known, one row at a time.

mod lines;
mod rejected_rows;

pub(super) use bailiwick_import::text::Separator;
pub use lines::LineReader;

use std::str::FromStr;

use bailiwick_import::text::RowSplitter;
use bailiwick_proto::v1;
use bailiwick_proto::validate::validate_item;
use csv::StringRecord;

use self::rejected_rows::RejectedRows;
use super::DataError;
use super::dataset::RATINGS;

/// Detects the separator of a header line. Tabs come first, because titles rarely contain them.
fn detect_separator(header: &str) -> char {
    let count = |separator: char| header.matches(separator).count();
    match header.contains('\t') {
        true => '\t',
        false if count(';') > count(',') => ';',
        false => ',',
    }
}

/// A table that is read row by row.
pub struct TableReader {
    file: String,
    header: StringRecord,
    rows: RowSplitter,
}

/// The name and the position of a column.
#[derive(Debug, Clone, Copy)]
pub struct ColumnRef {
    name: &'static str,
    index: usize,
}

/// One row. It is valid until the next row is read.
pub struct TableRow<'a> {
    file: &'a str,
    line: u64,
    record: &'a StringRecord,
}

impl TableReader {
    /// Opens a table whose first line names the columns. That line also shows the separator.
    pub fn open(mut lines: LineReader) -> Result<Self, DataError> {
        let mut header = lines.read_text_line()?;
        // Spreadsheets understand a first line such as `sep=;`, so some programs write one.
        if header.trim_start_matches('"').starts_with("sep=") {
            header = lines.read_text_line()?;
        }
        let separator = Separator::Quoted(detect_separator(&header));
        let mut names = StringRecord::new();
        separator.split_line(&header, &mut names);
        Ok(Self::without_header(lines, separator, &names.iter().collect::<Vec<_>>()))
    }

    /// Opens a table that has no header line.
    pub(super) fn without_header(
        lines: LineReader,
        separator: Separator,
        columns: &[&str],
    ) -> Self {
        let header = columns.into();
        Self { file: lines.file, rows: RowSplitter::new(lines.text, separator, &header), header }
    }

    /// Returns a column that the table must have.
    pub fn require_column(&self, name: &'static str) -> Result<ColumnRef, DataError> {
        self.require_one_of(&[name])
    }

    /// Returns the first of `names` that the table has. They are the names of one column in several data sets.
    pub fn require_one_of(&self, names: &[&'static str]) -> Result<ColumnRef, DataError> {
        names.iter().find_map(|name| self.find_column(name)).ok_or_else(|| {
            DataError::MissingColumn {
                file: self.file.clone(),
                column: names.join("` or `"),
                found: self
                    .column_names()
                    .collect::<Vec<_>>()
                    .join(", ")
                    .chars()
                    .take(120)
                    .collect(),
            }
        })
    }

    /// Returns a column, or `None` if the table lacks it. `user_id` also finds `User-ID` and `userId`.
    pub fn find_column(&self, name: &'static str) -> Option<ColumnRef> {
        let index = self.column_names().position(|found| is_same_name(found, name))?;
        Some(ColumnRef { name, index })
    }

    pub(super) fn column_names(&self) -> impl Iterator<Item = &str> {
        self.header.iter().map(str::trim)
    }

    /// Returns the next row, or `None` at the end. After the error of one row, the next call returns the row after it.
    pub fn next_row(&mut self) -> Result<Option<TableRow<'_>>, DataError> {
        let file = &self.file;
        match self.rows.next_row() {
            Ok(None) => Ok(None),
            Ok(Some((line, None))) => Ok(Some(TableRow { file, line, record: self.rows.cells() })),
            Ok(Some((line, Some(problem)))) => Err(DataError::InvalidRow {
                file: file.clone(),
                line,
                problem: problem.to_string(),
                remedy: problem.advice(),
            }),
            Err(source) => Err(DataError::Unreadable { file: file.clone(), source }),
        }
    }

    /// Calls `read_row` for each row. Rows with an error are left out, and `notes` tells of them.
    ///
    /// # Errors
    /// The first error if no row is good, or an error that concerns the whole file.
    pub(super) fn read_rows(
        mut self,
        notes: &mut Vec<String>,
        mut read_row: impl FnMut(&TableRow<'_>) -> Result<(), DataError>,
    ) -> Result<(), DataError> {
        let mut rejected = RejectedRows::default();
        loop {
            let result = match self.next_row() {
                Ok(None) => break,
                Ok(Some(row)) => read_row(&row),
                Err(error) => Err(error),
            };
            rejected.add_result(result)?;
        }
        let file = &self.file;
        notes.extend(self.rows.text_reader().first_legacy_line().map(|line| {
            format!("{file}, line {line}: this is not UTF-8; such text was read as Windows-1252")
        }));
        rejected.finish(file, notes)
    }
}

/// Compares the letters and digits of two column names, without their case.
pub(super) fn is_same_name(a: &str, b: &str) -> bool {
    let letters = |name: &str| -> String {
        name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
    };
    letters(a) == letters(b)
}

impl TableRow<'_> {
    /// Returns the text of a column without the spaces around it.
    pub fn text(&self, column: ColumnRef) -> &str {
        self.record.get(column.index).unwrap_or_default().trim()
    }

    /// Returns the text of a column, or `None` if it is empty.
    pub fn non_empty_text(&self, column: ColumnRef) -> Option<&str> {
        Some(self.text(column)).filter(|text| !text.is_empty())
    }

    /// The number of the line in which the row begins.
    pub fn line(&self) -> u64 {
        self.line
    }

    /// Parses the value of a column. A missing or malformed value is an error. Some programs write whole numbers as
    /// `18.0`.
    pub fn parse_value<T: FromStr>(&self, column: ColumnRef, remedy: &str) -> Result<T, DataError> {
        let text = self.text(column);
        let value = text.parse().or_else(|_| text.strip_suffix(".0").unwrap_or(text).parse());
        value.map_err(|_| self.value_error(column, remedy))
    }

    /// Returns the error for a wrong value, with the advice `remedy`.
    pub fn value_error(&self, column: ColumnRef, remedy: impl Into<String>) -> DataError {
        DataError::InvalidValue {
            file: self.file.to_owned(),
            line: self.line,
            column: column.name,
            value: self.text(column).chars().take(60).collect(),
            remedy: remedy.into(),
        }
    }

    /// Parses a rating from 0.5 to 5. The decimal sign may be a comma.
    pub(super) fn parse_rating(&self, column: ColumnRef) -> Result<f64, DataError> {
        let value: Option<f64> = self.text(column).replace(',', ".").parse().ok();
        value
            .filter(|value| RATINGS.contains(value))
            .ok_or_else(|| self.value_error(column, "write a number from 0.5 to 5"))
    }

    /// Returns the item, if the catalog would accept it.
    pub(super) fn check_item(&self, item: v1::Item) -> Result<v1::Item, DataError> {
        match validate_item(item.clone()) {
            Ok(_) => Ok(item),
            Err(failure) => Err(DataError::InvalidRow {
                file: self.file.to_owned(),
                line: self.line,
                problem: failure.message,
                remedy: "correct or shorten it",
            }),
        }
    }
}
