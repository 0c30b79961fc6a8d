//! The rows that a file lost because of errors, counted by reason.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::data::DataError;

/// The most line numbers that are named for one reason.
const LINES_NAMED_MAX: usize = 10;
/// The most reasons that are counted by themselves. Rows with any other reason are counted together.
const REASONS_MAX: usize = 8;

/// The rows of one file that were left out.
#[derive(Default)]
pub(crate) struct RejectedRows {
    accepted: u64,
    by_reason: BTreeMap<String, RejectedGroup>,
}

/// Rows with the same reason.
struct RejectedGroup {
    first: DataError,
    lines: Vec<u64>,
    count: u64,
}

impl RejectedRows {
    /// Counts a row.
    ///
    /// # Errors
    /// The error, if it concerns the whole file.
    pub(crate) fn add_result(&mut self, result: Result<(), DataError>) -> Result<(), DataError> {
        let Err(error) = result else {
            self.accepted += 1;
            return Ok(());
        };
        let Some((line, reason)) = error.row_and_reason() else { return Err(error) };
        let is_told_apart =
            self.by_reason.contains_key(&reason) || self.by_reason.len() < REASONS_MAX;
        let reason = if is_told_apart { reason } else { String::new() };
        let group = self.by_reason.entry(reason).or_insert_with(|| RejectedGroup {
            first: error,
            lines: Vec::new(),
            count: 0,
        });
        group.count += 1;
        if group.lines.len() < LINES_NAMED_MAX {
            group.lines.push(line);
        }
        Ok(())
    }

    /// Adds one note for each reason.
    ///
    /// # Errors
    /// The error of the first row, if no row is good.
    pub(crate) fn finish(self, file: &str, notes: &mut Vec<String>) -> Result<(), DataError> {
        let mut groups: Vec<RejectedGroup> = self.by_reason.into_values().collect();
        groups.sort_by_key(|group| group.lines.first().copied());
        if self.accepted == 0 {
            let first = groups.into_iter().next().map(|group| group.first);
            return Err(first.unwrap_or_else(|| DataError::NoRows { file: file.to_owned() }));
        }
        notes.extend(groups.iter().map(RejectedGroup::to_note));
        Ok(())
    }
}

impl RejectedGroup {
    fn to_note(&self) -> String {
        let Self { first, lines, count } = self;
        if *count == 1 {
            return format!("{first}; this row is left out");
        }
        let lines: Vec<String> = lines.iter().map(ToString::to_string).collect();
        let mut note =
            format!("{first}; {count} such rows are left out: lines {}", lines.join(", "));
        if *count > LINES_NAMED_MAX as u64 {
            let _ = write!(note, " and more");
        }
        note
    }
}
