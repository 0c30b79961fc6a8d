//! The answer to a case, as cells of a table.

use crate::policy::Decision;

/// The columns of an answer. With `expected_` in front, they are the columns of an expected one.
pub const ANSWER_COLUMNS: [&str; 5] =
    ["variant", "profile_read", "event_store", "third_party_data", "reason_codes"];

/// Returns the cells of [`ANSWER_COLUMNS`].
pub fn decision_to_cells(decision: &Decision) -> [String; 5] {
    [
        decision.variant.to_string(),
        decision.profile_read.to_string(),
        decision.event_placement.to_string(),
        if decision.can_use_third_party_data() { "yes" } else { "no" }.to_owned(),
        decision.reasons.join(";"),
    ]
}

/// The allowed values of each of [`ANSWER_COLUMNS`]. An empty list allows any.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpectedAnswer([Vec<String>; 5]);

impl ExpectedAnswer {
    /// Reads cells such as `contextual|silent`. The order of reason codes does not count.
    pub(super) fn from_cells(cells: [&str; 5]) -> Self {
        let sort_codes = |value: &str| {
            let mut codes: Vec<_> = value.split(';').map(str::trim).collect();
            codes.sort_unstable();
            codes.join(";")
        };
        Self(cells.map(|cell| match cell {
            "" | "*" => Vec::new(),
            _ => cell.split('|').map(sort_codes).collect(),
        }))
    }

    /// Returns whether every answer would do.
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(Vec::is_empty)
    }

    /// Describes each column in which the decision is not as expected.
    pub fn list_differences(&self, decision: &Decision) -> Vec<String> {
        let columns = ANSWER_COLUMNS.iter().zip(&self.0).zip(decision_to_cells(decision));
        let wrong =
            columns.filter(|((_, allowed), found)| !allowed.is_empty() && !allowed.contains(found));
        wrong
            .map(|((name, allowed), found)| {
                format!("{name} is {found}, expected {}", allowed.join(" or "))
            })
            .collect()
    }
}
