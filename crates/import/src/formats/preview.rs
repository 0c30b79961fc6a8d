//! The cells of a file as they are written, for a person who corrects the roles or mends the rejected rows.

use std::collections::BTreeMap;
use std::path::Path;

use csv::StringRecord;

use super::{LIST_SEPARATOR, Table, continue_if};
use crate::columns::{FileContent, list_roles};
use crate::{ColumnRole, ReadError, ReadOptions, RowReport};

/// The most bytes of cells in a list of rejected rows. Further rows have only their line and their reason.
const REJECTED_BYTES_MAX: usize = 8 << 20;

/// A table whose columns need no meaning, so it also opens where an import asks for one.
pub struct FilePreview {
    table: Table,
    content: FileContent,
}

impl FilePreview {
    /// Opens a file.
    ///
    /// # Errors
    /// [`ReadError`] if the file is no table, or is damaged at its start.
    pub fn open(
        path: &Path,
        content: FileContent,
        options: &ReadOptions,
    ) -> Result<Self, ReadError> {
        Ok(Self { table: Table::open(path, content, options)?, content })
    }

    /// Returns the roles that a column of this file can have.
    pub fn list_roles(&self) -> Vec<ColumnRole> {
        list_roles(self.content)
    }

    /// Returns each column's name, and its first value.
    pub fn list_columns(&self) -> impl Iterator<Item = (&str, &str)> {
        let names = self.table.names.iter().enumerate();
        names.map(|(at, name)| (name, self.table.sample_values(at).next().unwrap_or_default()))
    }

    /// Returns the rows that `report` names as CSV, each after its line and its reason.
    ///
    /// # Errors
    /// [`ReadError`] if the file can no longer be read.
    pub fn export_rows(&self, report: &RowReport) -> Result<String, ReadError> {
        let lines = report.list_lines();
        let last_line = lines.last().map_or(0, |(line, _)| *line);
        let mut rows = BTreeMap::<u64, StringRecord>::new();
        let mut bytes = 0;
        self.table.scan_rows(&mut |line, cells| {
            if lines.binary_search_by_key(&line, |(own, _)| *own).is_ok() {
                let cells =
                    cells.map(|cells| cells.iter().collect::<StringRecord>()).unwrap_or_default();
                bytes += cells.as_slice().len() + cells.len() * size_of::<usize>();
                // JSON can have several records in one line. Then the line does not identify the rejected one.
                rows.entry(line).and_modify(StringRecord::clear).or_insert(cells);
            }
            continue_if(line <= last_line && bytes < REJECTED_BYTES_MAX)
        })?;
        let mut text = format_row("line", "reason", Some(&self.table.names));
        for (line, reason) in lines {
            text += &format_row(&line.to_string(), reason, rows.get(&line));
        }
        Ok(text)
    }
}

fn format_row(line: &str, reason: &str, cells: Option<&StringRecord>) -> String {
    let cells = [line, reason].into_iter().chain(cells.into_iter().flatten());
    cells.map(quote_cell).collect::<Vec<_>>().join(",") + "\n"
}

/// Quotes a cell, and puts `'` before each formula. A spreadsheet in another language also begins a cell after `;`.
fn quote_cell(cell: &str) -> String {
    let mut text = String::new();
    for part in cell.replace(LIST_SEPARATOR, "|").split_inclusive([';', '\t', '\n', '\r']) {
        let start = part.trim_start_matches(|c: char| c.is_whitespace() || c == '"');
        let is_number = start.replace(',', ".").parse::<f64>().is_ok();
        if start.starts_with(['=', '+', '-', '@']) && !is_number {
            text.push('\'');
        }
        text += part;
    }
    format!("\"{}\"", text.replace('"', "\"\""))
}
