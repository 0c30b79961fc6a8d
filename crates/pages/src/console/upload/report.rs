//! The result of checking or storing a file. It goes only to the browser that has the file.

use std::collections::BTreeMap;

use maud::{Markup, html};

use super::options::render_advice;
use crate::console::parts::render_table;
use crate::console::text::reveal_controls;

/// The most characters of a cell that are shown.
const CELL_CHARS_MAX: usize = 60;
/// The roles that are in view even without a column.
const MAIN_ROLES: [&str; 3] = ["person", "item", "title"];

/// The account of one file. It has no `Debug`, because its rows are personal.
#[derive(Default)]
pub struct UploadReport {
    /// The format in words.
    pub format: String,
    pub columns: Vec<ColumnSample>,
    pub roles: Vec<RoleChoice>,
    /// The headings of `first_rows`.
    pub headings: &'static [&'static str],
    pub first_rows: Vec<Vec<String>>,
    pub notes: Vec<String>,
    /// One sentence for each reason of rejected rows.
    pub rejections: Vec<String>,
    pub rejected_csv: Option<String>,
    pub foreign_rows: Vec<ForeignRows>,
    /// The sentences with the counts.
    pub outcome: Vec<String>,
    /// The reason why the import did not start, or did not end.
    pub problem: Option<String>,
}

/// A column of the file.
pub struct ColumnSample {
    pub name: String,
    pub first_value: String,
    /// Whether the person keeps the column as an attribute. `None` in a file of orders.
    pub is_attribute: Option<bool>,
}

/// A role that a column can have.
pub struct RoleChoice {
    pub name: &'static str,
    pub meaning: &'static str,
    /// The names of the columns that have the role.
    pub columns: Option<String>,
    /// The person's own choice: a column's number, or empty for none.
    pub choice: Option<String>,
}

/// The rows of people who live in another domain.
pub struct ForeignRows {
    pub domain: String,
    pub count: u64,
}

/// Renders a report. `consoles` has the cluster's domains, each with the address of its console if that is known.
pub fn render_upload_report(
    report: &UploadReport,
    consoles: &BTreeMap<String, Option<String>>,
) -> String {
    let rows = html! {
        @for row in &report.first_rows { tr { @for cell in row { td dir="auto" { (shorten_cell(cell)) } } } }
    };
    let content = html! {
        @if !report.roles.is_empty() { (render_roles(report)) }
        @if !report.first_rows.is_empty() {
            h3.label { "First rows" }
            (render_table("First rows", report.headings, rows))
        }
        (render_sentences("Notes", &report.notes))
        (render_sentences("Rejected rows", &report.rejections))
        @if let Some(csv) = &report.rejected_csv {
            .buttons { button.button type="button" data-rejected=(csv) { "Download the rejected rows" } }
            small { "The download has up to 100 rows for each reason." }
        }
        @for rows in &report.foreign_rows {
            p.alert.foreign {
                "Rows of people in the domain " b { (rows.domain) } ": " (rows.count) ". They are dropped here. "
                @match consoles.get(&rows.domain) {
                    Some(Some(origin)) => {
                        "Upload them at its console, " a href={ (origin) "/console/upload" } { (origin) } "."
                    }
                    Some(None) => { "Upload them at the console of " (rows.domain) ". Its staff have the address." }
                    None => { "This cluster has no server there, and so no console for them." }
                }
            }
        }
        @if let Some(problem) = &report.problem {
            p.alert.problem role="alert" { (render_advice(problem)) }
        } @else {
            .alert.calm.outcome role="status" { @for sentence in &report.outcome { p { (sentence) } } }
        }
    };
    content.into_string()
}

fn shorten_cell(cell: &str) -> String {
    let start: String = cell.chars().take(CELL_CHARS_MAX).collect();
    format!("{}{}", reveal_controls(&start), if start.len() < cell.len() { "…" } else { "" })
}

fn render_sentences(heading: &str, sentences: &[String]) -> Markup {
    html! { @if !sentences.is_empty() {
        h3.label { (heading) }
        ul { @for sentence in sentences { li { (render_advice(sentence)) } } }
    } }
}

fn render_roles(report: &UploadReport) -> Markup {
    let (used, unused): (Vec<&RoleChoice>, Vec<&RoleChoice>) =
        report.roles.iter().partition(|role| {
            role.columns.is_some() || role.choice.is_some() || MAIN_ROLES.contains(&role.name)
        });
    html! {
        h3.label { "Columns" }
        small { (render_advice(&report.format)) }
        .choices { @for role in used { (render_role(role, &report.columns)) } }
        details {
            summary { "More roles" }
            .choices { @for role in unused { (render_role(role, &report.columns)) } }
        }
        (render_attributes(&report.columns))
    }
}

fn render_attributes(columns: &[ColumnSample]) -> Markup {
    html! { @if columns.iter().any(|column| column.is_attribute.is_some()) {
        details open[columns.iter().any(|column| column.is_attribute == Some(true))] {
            summary { "Attributes" }
            small { "Your rows can filter by these columns. Visitors see a new one only if you also list it under Public attributes." }
            .choices { @for (index, column) in columns.iter().enumerate() { label {
                input type="checkbox" name="attribute" value=(index + 1) data-role={ "attribute-" (index + 1) }
                    checked[column.is_attribute == Some(true)];
                (shorten_cell(&column.name))
            } } }
        }
    } }
}

fn render_role(role: &RoleChoice, columns: &[ColumnSample]) -> Markup {
    let choice = role.choice.as_deref();
    let found = role.columns.as_deref().filter(|_| choice.is_none());
    html! { label {
        (role.name)
        select name="column" data-role=(role.name) {
            option value="" { (found.unwrap_or("(automatic)")) }
            option value={ (role.name) "=" } selected[choice == Some("")] { "(no column)" }
            @for (index, column) in columns.iter().enumerate() {
                @let number = (index + 1).to_string();
                option value={ (role.name) "=" (number) } selected[choice == Some(number.as_str())] {
                    (shorten_cell(&format!("{}: {}", column.name, column.first_value)))
                }
            }
        }
        small { (role.meaning) }
    } }
}
