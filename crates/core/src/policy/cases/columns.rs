//! Reads the header and the rows of a table of cases.

use std::fmt::Display;
use std::str::FromStr;

use jiff::civil::Date;

use super::proof::DayChoice;
use super::{ANSWER_COLUMNS, CasePattern, ExpectedAnswer, FactGrid, PolicyCase};
use crate::ids::Jurisdiction;

const REQUIRED_COLUMNS: [&str; 11] = [
    "case_id",
    "as_of",
    "home",
    "location",
    "service",
    "age_band",
    "consent",
    "toggle",
    "gpc",
    "sensitive_consent",
    "home_reachable",
];
/// The columns that may be absent or empty, with their values then.
const OPTIONAL_COLUMNS: [(&str, &str); 3] =
    [("purpose", "feed"), ("local_hour", "unknown"), ("age_assurance", "declared")];

/// The header of a table of cases. Unknown columns are ignored.
#[derive(Debug, Clone)]
pub struct CaseColumns {
    names: Vec<String>,
}

/// Makes `Case ID`, `caseId` and `case_id` equal.
fn fold_name(name: &str) -> impl Iterator<Item = char> {
    name.chars().filter(|letter| letter.is_alphanumeric()).map(|letter| letter.to_ascii_lowercase())
}

impl CaseColumns {
    /// Counts the cells that name a required column. The row with the most is the header.
    pub fn count_known_names(cells: &[impl AsRef<str>]) -> usize {
        REQUIRED_COLUMNS
            .iter()
            .filter(|name| cells.iter().any(|cell| fold_name(cell.as_ref()).eq(fold_name(name))))
            .count()
    }

    /// Reads a header.
    ///
    /// # Errors
    /// A message that names the columns that are missing or stand twice.
    pub fn from_header(header: &[impl AsRef<str>]) -> Result<Self, String> {
        let inputs = REQUIRED_COLUMNS
            .into_iter()
            .chain(OPTIONAL_COLUMNS.map(|(name, _)| name))
            .map(str::to_owned);
        let known: Vec<_> =
            inputs.chain(ANSWER_COLUMNS.map(|name| format!("expected_{name}"))).collect();
        let respell = |cell: &str| {
            known
                .iter()
                .find(|name| fold_name(name).eq(fold_name(cell)))
                .map_or(cell, String::as_str)
                .to_owned()
        };
        let names: Vec<_> = header.iter().map(|cell| respell(cell.as_ref())).collect();
        let count = |column: &str| names.iter().filter(|name| *name == column).count();
        let missing: Vec<_> =
            REQUIRED_COLUMNS.into_iter().filter(|name| count(name) == 0).collect();
        if !missing.is_empty() {
            return Err(format!(
                "missing columns: {} (needed: {})",
                missing.join(", "),
                REQUIRED_COLUMNS.join(", ")
            ));
        }
        let twice: Vec<_> =
            known.iter().map(String::as_str).filter(|name| count(name) > 1).collect();
        if !twice.is_empty() {
            return Err(format!("columns named twice: {}", twice.join(", ")));
        }
        Ok(Self { names })
    }

    /// Returns a column that begins with `expected` but names no part of an answer. A test would skip it.
    pub fn find_misspelled_expectation(&self) -> Option<&str> {
        let is_known = |name: &str| {
            name.strip_prefix("expected_").is_some_and(|rest| ANSWER_COLUMNS.contains(&rest))
        };
        self.names
            .iter()
            .map(String::as_str)
            .find(|name| fold_name(name).take(8).eq("expected".chars()) && !is_known(name))
    }

    /// Reads a row with one value for each input.
    ///
    /// # Errors
    /// A message with everything that is wrong with the row.
    pub fn parse_case(&self, row: &[impl AsRef<str>]) -> Result<PolicyCase, String> {
        self.parse_row(row, false)?.into_first_case().ok_or_else(|| "has no case".to_owned())
    }

    /// Reads a row whose inputs may be `*` or lists such as `12|13`. `2027-01-01..` is every day from that one on.
    ///
    /// # Errors
    /// A message with everything that is wrong with the row.
    pub fn parse_pattern(&self, row: &[impl AsRef<str>]) -> Result<CasePattern, String> {
        self.parse_row(row, true)
    }

    fn parse_row(
        &self,
        row: &[impl AsRef<str>],
        has_patterns: bool,
    ) -> Result<CasePattern, String> {
        let cells: Vec<_> = row.iter().map(|cell| cell.as_ref().trim()).collect();
        if cells.iter().skip(self.names.len()).any(|cell| !cell.is_empty()) {
            return Err(format!("has {} fields, the header has {}", cells.len(), self.names.len()));
        }
        let mut row = RowReader { names: &self.names, cells, has_patterns, errors: Vec::new() };
        let all = FactGrid::all();
        let pattern = CasePattern {
            id: row.find_cell("case_id").unwrap_or_default().to_owned(),
            days: row
                .read_values("as_of", |text| parse_days(text, has_patterns))
                .unwrap_or(vec![DayChoice::Since(Date::ZERO)]),
            homes: row.read_places("home"),
            locations: row.read_places("location"),
            facts: FactGrid {
                service: row.parse_column("service", all.service),
                purpose: row.parse_column("purpose", all.purpose),
                local_hour: row.parse_column("local_hour", all.local_hour),
                age_band: row.parse_column("age_band", all.age_band),
                age_assurance: row.parse_column("age_assurance", all.age_assurance),
                consent: row.parse_column("consent", all.consent),
                toggle: row.parse_column("toggle", all.toggle),
                gpc: row.read_flags("gpc", all.gpc),
                sensitive_consent: row.parse_column("sensitive_consent", all.sensitive_consent),
                home_status: row.read_flags("home_reachable", all.home_status),
            },
            expected: ExpectedAnswer::from_cells(
                ANSWER_COLUMNS
                    .map(|name| row.find_cell(&format!("expected_{name}")).unwrap_or_default()),
            ),
        };
        if row.errors.is_empty() { Ok(pattern) } else { Err(row.errors.join("; ")) }
    }
}

/// The cells of one row, and the errors found so far.
struct RowReader<'a> {
    names: &'a [String],
    cells: Vec<&'a str>,
    has_patterns: bool,
    errors: Vec<String>,
}

impl<'a> RowReader<'a> {
    fn find_cell(&self, column: &str) -> Option<&'a str> {
        let cell = self
            .names
            .iter()
            .zip(&self.cells)
            .find(|(name, _)| *name == column)
            .map(|(_, cell)| *cell);
        let default =
            OPTIONAL_COLUMNS.iter().find(|(name, _)| *name == column).map(|(_, value)| *value);
        cell.filter(|cell| !cell.is_empty()).or(default).or(cell)
    }

    /// Returns the values of a cell, or `None` for `*`.
    fn read_values<T>(
        &mut self,
        column: &str,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Option<Vec<T>> {
        let mut seen = std::collections::BTreeSet::new();
        let values = match self.find_cell(column) {
            Some("*") if self.has_patterns => return None,
            Some(cell) if self.has_patterns => cell
                .split('|')
                .map(str::trim)
                .filter(|text| seen.insert(*text))
                .map(parse)
                .collect(),
            Some(cell) => parse(cell).map(|value| vec![value]),
            None => Err(format!("{column} is missing")),
        };
        Some(values.map_err(|error| self.errors.push(error)).unwrap_or_default())
    }

    fn parse_column<T: FromStr<Err: Display>>(&mut self, column: &str, all: Vec<T>) -> Vec<T> {
        self.read_values(column, |text| text.parse().map_err(|error: T::Err| error.to_string()))
            .unwrap_or(all)
    }

    /// Reads `0` as the first of two values, and `1` as the second.
    fn read_flags<T: Copy>(&mut self, column: &str, both: Vec<T>) -> Vec<T> {
        let parse = |text: &str| {
            ["0", "1"]
                .iter()
                .zip(&both)
                .find(|(digit, _)| **digit == text)
                .map(|(_, value)| *value)
                .ok_or_else(|| refuse(column, text, "0, 1"))
        };
        self.read_values(column, parse).unwrap_or(both)
    }

    fn read_places(&mut self, column: &str) -> Option<Vec<Jurisdiction>> {
        self.read_values(column, |text| {
            text.parse().map_err(|error| {
                refuse(column, text, &format!("an id like EU-DE, or unknown ({error})"))
            })
        })
    }
}

fn parse_days(text: &str, has_patterns: bool) -> Result<DayChoice, String> {
    let first = if has_patterns { text.strip_suffix("..") } else { None };
    let written = first.unwrap_or(text);
    let day = written
        .parse::<Date>()
        .ok()
        .filter(|day| written.len() == 10 && day.to_string() == written);
    day.map(if first.is_some() { DayChoice::Since } else { DayChoice::Single })
        .ok_or_else(|| refuse("as_of", text, "a date like 2026-11-22"))
}

fn refuse(column: &str, text: &str, allowed: &str) -> String {
    format!("{column} is `{text:.40}`, allowed: {allowed}")
}
