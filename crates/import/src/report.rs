//! The account of a file: what it gave, and which rows gave nothing.

use std::fmt;

use serde::Serialize;

/// The most line numbers that are kept for one reason.
const LINES_KEPT_MAX: usize = 100;
/// The most line numbers in a sentence.
const LINES_SHOWN_MAX: usize = 10;
/// The most reasons that are counted by themselves.
const REASONS_MAX: usize = 30;

/// The result of reading a file.
#[derive(Debug, Default)]
pub struct ReadSummary {
    /// The number of events.
    pub events: u64,
    /// The number of different items. In a file of events, it is an estimate above 1.5 million.
    pub items: u64,
    /// The number of different people. It is an estimate above 1.5 million.
    pub people: u64,
    /// The number of ids that are read in another spelling. The cluster links those that it has stored.
    pub respelled_ids: u64,
    /// The rows that gave nothing.
    pub reported: RowReport,
    /// Sentences about rows that were read in a special way.
    pub notes: Vec<String>,
    /// A reason for which rows were left out because their age, visibility or jurisdiction is in doubt.
    pub doubt: Option<String>,
}

/// Returns a warning if most prices are 0, as when a column of discounts was taken for them.
pub(crate) fn warn_of_zero_prices(zero_count: u64, price_count: u64) -> Option<String> {
    (2 * zero_count > price_count).then(|| {
        format!(
            "{zero_count} of {price_count} prices are 0; if another column has them, name it with --column price=NAME"
        )
    })
}

/// Rows, counted by reason. Its size is bounded.
#[derive(Debug, Default)]
pub struct RowReport {
    groups: Vec<RowGroup>,
}

/// Rows with the same reason.
#[derive(Debug, Serialize)]
pub struct RowGroup {
    pub reason: String,
    /// The number of rows.
    pub count: u64,
    /// Up to 100 of their lines, in order.
    pub lines: Vec<u64>,
}

impl RowReport {
    /// Counts one row.
    pub fn add_row(&mut self, line: u64, reason: &str) {
        self.add_rows(1, [line], reason);
    }

    /// Counts `count` rows, of which `lines` names some.
    pub fn add_rows(&mut self, count: u64, lines: impl IntoIterator<Item = u64>, reason: &str) {
        let is_new = |reason: &str| self.groups.iter().all(|group| group.reason != reason);
        let is_full = self.groups.len() >= REASONS_MAX;
        let reason = if is_full && is_new(reason) {
            "further reasons; mend the others to see them"
        } else {
            reason
        };
        if is_new(reason) {
            self.groups.push(RowGroup { reason: reason.to_owned(), count: 0, lines: Vec::new() });
        }
        let Some(group) = self.groups.iter_mut().find(|group| group.reason == reason) else {
            return;
        };
        group.count += count;
        for line in lines {
            if let Err(at) = group.lines.binary_search(&line) {
                group.lines.insert(at, line);
                group.lines.truncate(LINES_KEPT_MAX);
            }
        }
    }

    /// Adds the rows of another report.
    pub fn add_report(&mut self, other: Self) {
        for group in other.groups {
            self.add_rows(group.count, group.lines, &group.reason);
        }
    }

    /// Returns the groups, in the order in which their reasons came up.
    pub fn groups(&self) -> &[RowGroup] {
        &self.groups
    }

    /// Returns the number of all rows.
    pub fn row_count(&self) -> u64 {
        self.groups.iter().map(|group| group.count).sum()
    }

    /// Returns the lines that were kept, in order, each with its reason.
    pub fn list_lines(&self) -> Vec<(u64, &str)> {
        let mut lines = Vec::new();
        for group in &self.groups {
            lines.extend(group.lines.iter().map(|line| (*line, group.reason.as_str())));
        }
        lines.sort_unstable();
        lines
    }

    /// Returns one sentence for each reason.
    pub fn to_sentences(&self) -> Vec<String> {
        self.groups.iter().map(ToString::to_string).collect()
    }
}

impl fmt::Display for RowGroup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { reason, count, lines } = self;
        let more = if lines.len() > LINES_SHOWN_MAX { ", …" } else { "" };
        let lines: Vec<String> = lines.iter().take(LINES_SHOWN_MAX).map(u64::to_string).collect();
        match count {
            1 if lines.is_empty() => write!(f, "1 row: {reason}"),
            _ if lines.is_empty() => write!(f, "{count} rows: {reason}"),
            1 => write!(f, "line {}: {reason}", lines.concat()),
            _ => write!(f, "{count} rows (lines {}{more}): {reason}", lines.join(", ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_rows_and_reasons_stay_a_summary() {
        let mut report = RowReport::default();
        for line in 1..=10_000 {
            report.add_row(line, "no item");
            report.add_row(line, &format!("reason {line}"));
        }
        assert_eq!((report.row_count(), report.groups().len()), (20_000, REASONS_MAX + 1));
        assert!(report.list_lines().len() < 300);
        assert_eq!(
            report.to_sentences()[0],
            "10000 rows (lines 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, …): no item"
        );
    }
}
