//! The file of `bailiwick export events`. Its lines need no interpretation, and some have privacy choices but no event.

use std::ops::ControlFlow;
use std::path::Path;

use serde::Deserialize;

use super::distinct::DistinctCounter;
use super::{EventFile, EventOptions, EventRow};
use crate::columns::FileContent;
use crate::formats::{EXPORT_COLUMN, Table};
use crate::{Interpretation, ReadError, ReadOptions, ReadSummary};

const KINDS: &str =
    "impression view cart like dislike rate purchase play follow block unblock undo";
const OTHER_LINE: &str = "not a line as `bailiwick export events` writes it";

/// A file of events, from another program or from an export.
pub enum EventInput {
    Foreign(Box<EventFile>),
    Exported(ExportedEvents),
}

/// An export that was checked to its end.
pub struct ExportedEvents {
    table: Table,
    column: usize,
    row_count: u64,
}

/// The fields that route a line, or that a dry run shows.
#[derive(Deserialize)]
struct ExportedLine {
    person: String,
    home: String,
    #[serde(default)]
    id: String,
    #[serde(default)]
    item: String,
    #[serde(default)]
    kind: String,
    at: Option<String>,
}

impl EventInput {
    /// Opens a file as [`EventFile::open`] does.
    ///
    /// # Errors
    /// [`ReadError`] if the file is damaged, holds no events, or can be read in two ways.
    pub fn open(path: &Path, read: &ReadOptions, options: EventOptions) -> Result<Self, ReadError> {
        let table = Table::open(path, FileContent::Events, read)?;
        let Some(column) = table.names.iter().position(|name| name == EXPORT_COLUMN) else {
            return Ok(Self::Foreign(Box::new(EventFile::from_table(table, path, read, options)?)));
        };
        let mut row_count = 0;
        table.scan_rows(&mut |_, _| {
            row_count += 1;
            ControlFlow::Continue(())
        })?;
        Ok(Self::Exported(ExportedEvents { table, column, row_count }))
    }

    /// Returns the way in which the file is read.
    pub fn interpretation(&self) -> Interpretation {
        match self {
            Self::Foreign(file) => file.interpretation(),
            Self::Exported(_) => Interpretation {
                format: "an export of Bailiwick, with events and privacy choices".to_owned(),
                columns: Vec::new(),
                notes: Vec::new(),
            },
        }
    }

    /// Returns the number of rows, good and bad.
    pub fn row_count(&self) -> u64 {
        match self {
            Self::Foreign(file) => file.row_count(),
            Self::Exported(file) => file.row_count,
        }
    }

    /// Returns whether any row names a home.
    pub fn has_homes(&self) -> bool {
        match self {
            Self::Foreign(file) => file.has_homes(),
            Self::Exported(_) => true,
        }
    }

    /// Calls `visit` with each event, in the order of the file, until it breaks.
    ///
    /// # Errors
    /// [`ReadError`] if the file can no longer be read.
    pub fn read_events(
        &self,
        visit: impl FnMut(EventRow) -> ControlFlow<()>,
    ) -> Result<ReadSummary, ReadError> {
        match self {
            Self::Foreign(file) => file.read_events(visit),
            Self::Exported(file) => file.read_lines(visit),
        }
    }
}

impl ExportedEvents {
    fn read_lines(
        &self,
        mut visit: impl FnMut(EventRow) -> ControlFlow<()>,
    ) -> Result<ReadSummary, ReadError> {
        let mut summary = ReadSummary::default();
        let mut people: DistinctCounter = DistinctCounter::default();
        let mut items: DistinctCounter = DistinctCounter::default();
        self.table.scan_rows(&mut |line, cells| {
            let row = cells.and_then(|cells| {
                cells.get(self.column).and_then(|json| parse_line(line, json)).ok_or(OTHER_LINE)
            });
            match row {
                Ok(row) => {
                    people.add_text(&row.person);
                    if !row.item.is_empty() {
                        summary.events += 1;
                        items.add_text(&row.item);
                    }
                    visit(row)
                }
                Err(reason) => {
                    summary.reported.add_row(line, reason);
                    ControlFlow::Continue(())
                }
            }
        })?;
        if summary.reported.row_count() > 0 {
            summary.doubt =
                Some("the export is damaged, and those lines may have held a refusal".to_owned());
        }
        Ok(ReadSummary {
            people: people.estimate_count(),
            items: items.estimate_count(),
            ..summary
        })
    }
}

fn parse_line(line: u64, json: &str) -> Option<EventRow> {
    let ExportedLine { person, home, id, item, kind, at } = serde_json::from_str(json).ok()?;
    Some(EventRow {
        line,
        person,
        id,
        item,
        kind: KINDS.split(' ').find(|known| *known == kind).unwrap_or(EventRow::CHOICES),
        at,
        home: Some(home),
        exported: Some(json.to_owned()),
        ..EventRow::default()
    })
}
