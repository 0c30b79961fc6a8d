//! The answer of an import. Its size is bounded, however many rows are bad.

use crate::v1::{ImportEventsResponse, LeftOutRows};

const REASONS_MAX: usize = 100;
const LINES_MAX: usize = 100;

impl ImportEventsResponse {
    /// Counts rows as left out. `lines` are those of them whose numbers are known.
    pub fn leave_out(&mut self, reason: &str, count: u32, lines: impl IntoIterator<Item = u32>) {
        let is_listed = |reason: &str| self.left_out.iter().any(|rows| rows.reason == reason);
        let fits = self.left_out.len() < REASONS_MAX || is_listed(reason);
        let reason = if fits { reason } else { "further reasons" };
        if count > 0 && !is_listed(reason) {
            self.left_out.push(LeftOutRows { reason: reason.to_owned(), ..LeftOutRows::default() });
        }
        if let Some(rows) = self.left_out.iter_mut().find(|rows| rows.reason == reason) {
            rows.count += count;
            rows.lines.extend(lines);
            rows.lines.sort_unstable();
            rows.lines.truncate(LINES_MAX);
        }
    }

    /// Adds the answer for a part of the rows. `find_line` turns the part's line numbers into those of the whole.
    pub fn add_part(&mut self, part: Self, find_line: impl Fn(u32) -> u32) {
        self.linked += part.linked;
        self.counted += part.counted;
        self.duplicates += part.duplicates;
        self.undone += part.undone;
        self.not_undone += part.not_undone;
        self.choices += part.choices;
        self.conflicts += part.conflicts;
        self.linked_ids += part.linked_ids;
        for rows in part.left_out {
            self.leave_out(&rows.reason, rows.count, rows.lines.into_iter().map(&find_line));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_thousand_bad_rows_are_a_summary() {
        let mut report = ImportEventsResponse::default();
        for line in 1..=10_000 {
            report.leave_out(&format!("fault {line}"), 1, [line]);
        }
        let rest = report.left_out.last().unwrap();
        assert_eq!((report.left_out.len(), rest.count, rest.lines.len()), (101, 9900, 100));
    }
}
