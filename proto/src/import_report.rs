//! The rows of an import that restrict their user, and the import's answer. Its size is bounded, however many rows are bad.

use crate::v1::{
    FormerIdentity, ImportEventsResponse, ImportedEvent, LeftOutRows, PurposeSwitches,
};

const REASONS_MAX: usize = 100;
const LINES_MAX: usize = 100;

impl ImportedEvent {
    /// Returns whether the row has a refusal or a child's age.
    pub fn has_restriction(&self) -> bool {
        matches!(self.consent(), "refused" | "withdrawn")
            || self.toggle() == "off"
            || self.sensitive() == "no"
            || self.purposes.as_ref().is_some_and(is_any_off)
            || !matches!(self.age_band(), "" | "18+" | "unknown")
    }

    /// Returns the row without its event.
    #[must_use]
    pub fn to_choices(&self) -> Self {
        Self {
            person: self.person.clone(),
            home: self.home.clone(),
            age_band: self.age_band.clone(),
            age_assurance: self.age_assurance.clone(),
            gpc: self.gpc,
            consent: self.consent.clone(),
            sensitive: self.sensitive.clone(),
            toggle: self.toggle.clone(),
            purposes: self.purposes.clone(),
            answered_at: self.answered_at.clone(),
            at: self.at.clone(),
            former: self.former.as_ref().map(|former| FormerIdentity {
                person: former.person.clone(),
                ..FormerIdentity::default()
            }),
            ..Self::default()
        }
    }
}

fn is_any_off(switches: &PurposeSwitches) -> bool {
    switches.advertising() == "off" || switches.notification() == "off"
}

fn add_rows(
    groups: &mut Vec<LeftOutRows>,
    reason: &str,
    count: u32,
    lines: impl IntoIterator<Item = u32>,
) {
    let fits = groups.len() < REASONS_MAX || groups.iter().any(|rows| rows.reason == reason);
    let reason = if fits { reason } else { "further reasons" };
    if count > 0 && groups.iter().all(|rows| rows.reason != reason) {
        groups.push(LeftOutRows { reason: reason.to_owned(), ..LeftOutRows::default() });
    }
    if let Some(rows) = groups.iter_mut().find(|rows| rows.reason == reason) {
        rows.count += count;
        rows.lines.extend(lines);
        rows.lines.sort_unstable();
        rows.lines.truncate(LINES_MAX);
    }
}

impl ImportEventsResponse {
    /// Counts rows as left out. `lines` are those of them whose numbers are known.
    pub fn leave_out(&mut self, reason: &str, count: u32, lines: impl IntoIterator<Item = u32>) {
        add_rows(&mut self.left_out, reason, count, lines);
    }

    /// Reports rows whose refusal or child's age is not stored.
    pub fn add_unstored_refusals(&mut self, reason: &str, lines: &[u32]) {
        let count = u32::try_from(lines.len()).unwrap_or(u32::MAX);
        add_rows(&mut self.unstored_refusals, reason, count, lines.iter().copied());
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
        for rows in part.unstored_refusals {
            let lines = rows.lines.into_iter().map(&find_line);
            add_rows(&mut self.unstored_refusals, &rows.reason, rows.count, lines);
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
