//! Finds the header among the first rows of a table. Titles can stand above it, or it can be missing.

use std::cmp::Reverse;

use csv::StringRecord;

use super::ColumnNaming;
use crate::ReadOptions;
use crate::columns::{FileContent, count_known_names};
use crate::values::number::parse_number;

/// The number of rows that are searched.
pub(super) const HEAD_ROWS: usize = 50;

/// One way to read the start of a table.
pub(super) struct HeaderGuess {
    pub(super) names: StringRecord,
    pub(super) naming: ColumnNaming,
    pub(super) first_data_line: u64,
    /// The number of known names, and then of rows of the same width. More is better.
    pub(super) score: (usize, usize),
}

pub(super) fn guess_header(
    rows: &[(u64, StringRecord)],
    content: FileContent,
    options: &ReadOptions,
) -> Option<HeaderGuess> {
    let by_names = rows
        .iter()
        .map(|row| (count_known(&row.1, content, options), row))
        .filter(|(known, _)| *known >= 2);
    let by_names = by_names.min_by_key(|(known, _)| Reverse(*known)).map(|(_, row)| row);
    let (line, cells) = by_names.or_else(|| find_usual_row(rows))?;
    let below: Vec<&StringRecord> =
        rows.iter().filter(|(other, _)| other > line).map(|(_, cells)| cells).collect();
    if by_names.is_some() || !(options.has_no_header || is_data_row(cells, &below)) {
        let names = cells.iter().map(str::trim).collect();
        let score = (count_known(cells, content, options), count_alike(rows, cells));
        return Some(HeaderGuess {
            names,
            naming: ColumnNaming::Header,
            first_data_line: line + 1,
            score,
        });
    }
    let names = (1..=cells.len()).map(|number| number.to_string()).collect();
    Some(HeaderGuess {
        names,
        naming: ColumnNaming::Numbers,
        first_data_line: rows.first()?.0,
        score: (0, count_alike(rows, cells)),
    })
}

fn count_known(cells: &StringRecord, content: FileContent, options: &ReadOptions) -> usize {
    if options.has_no_header { 0 } else { count_known_names(cells, content, &options.columns) }
}

/// Counts the rows that are as wide as `cells`. A single cell is like no other row.
fn count_alike(rows: &[(u64, StringRecord)], cells: &StringRecord) -> usize {
    rows.iter().filter(|(_, other)| other.len() == cells.len() && cells.len() > 1).count()
}

/// Returns the first row of the most common width. Rows with fewer than two values come last.
fn find_usual_row(rows: &[(u64, StringRecord)]) -> Option<&(u64, StringRecord)> {
    rows.iter().min_by_key(|(_, cells)| {
        let filled = cells.iter().filter(|cell| !cell.trim().is_empty()).count();
        (filled < 2, Reverse(count_alike(rows, cells)))
    })
}

/// Returns whether a row has a number, an address, or a value that is built like one below it.
fn is_data_row(cells: &StringRecord, below: &[&StringRecord]) -> bool {
    let shape = |text: &str| text.replace(|c: char| c.is_ascii_digit(), "0");
    // pandas writes `0,1,2` above columns without names.
    let is_numbering =
        cells.len() > 2 && cells.iter().enumerate().all(|(at, cell)| cell == at.to_string());
    !is_numbering
        && cells.iter().enumerate().filter(|(_, cell)| !cell.trim().is_empty()).any(|(at, cell)| {
            parse_number(cell).is_some()
                || cell.contains('@')
                || cell.matches(|c: char| c.is_ascii_digit()).count() > 4
                || below
                    .iter()
                    .filter_map(|row| row.get(at))
                    .any(|other| shape(other) == shape(cell))
        })
}
