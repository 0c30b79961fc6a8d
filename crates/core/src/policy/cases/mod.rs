//! Tables of cases: requests with their expected answers. The caller splits a file into rows of text.

mod answer;
mod columns;
mod grid;
mod guarantee;
mod guarantee_table;
mod proof;

pub use answer::{ANSWER_COLUMNS, ExpectedAnswer, decision_to_cells};
pub use columns::CaseColumns;
pub(crate) use grid::FactGrid;
pub use guarantee::{PolicyGuarantee, list_ended_guarantees};
pub use guarantee_table::list_guarantees;
pub use proof::{CasePattern, CounterExample};

use super::DecisionInput;

/// One request of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PolicyCase {
    /// The name of the case.
    pub id: String,
    /// The request.
    pub input: DecisionInput,
    /// The answer that the table expects.
    pub expected: ExpectedAnswer,
}

/// Returns the worked cases of the default packs.
pub fn shipped_cases() -> Vec<PolicyCase> {
    // Only the remarks after these columns have quotes.
    const PLAIN_COLUMNS: usize = 19;
    let lines = include_str!("../../../../../deploy/policies/cases.csv").lines();
    let mut rows = lines.map(|line| line.split(',').take(PLAIN_COLUMNS).collect::<Vec<_>>());
    let Some(Ok(columns)) = rows.next().map(|header| CaseColumns::from_header(&header)) else {
        return Vec::new();
    };
    rows.filter_map(|row| columns.parse_case(&row).ok()).collect()
}
