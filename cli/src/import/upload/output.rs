//! Collects for the page what the command prints.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use bailiwick_import::{
    EventRow, FileContent, FilePreview, Interpretation, ItemRow, ItemValue, ReadOptions,
    ReadSummary,
};
use bailiwick_pages::console::upload::{ColumnSample, RoleChoice, UploadReport};

use crate::import::error::ImportError;
use crate::import::output::{
    EXAMPLE_ROWS, FileRow, ImportOutcome, ImportOutput, announce_links, format_counts,
    format_outcome, require_rows,
};

/// The most columns that the page offers for each role.
const COLUMNS_MAX: usize = 500;
/// The most homes that are counted. The world has fewer countries and states.
const HOMES_MAX: usize = 10_000;
const EVENT_HEADINGS: &[&str] =
    &["Line", "Person", "Home", "Kind", "Item", "Title", "Amount", "Time"];
const ITEM_HEADINGS: &[&str] =
    &["Line", "Item", "Title", "Categories", "Price", "Lowest age", "Available"];

pub(super) struct PageOutput<'a> {
    report: &'a mut UploadReport,
    preview: FilePreview,
    /// The number of events of each home.
    homes: BTreeMap<String, u64>,
}

impl<'a> PageOutput<'a> {
    /// Lists the columns and the roles at once, so that the page offers them after a refusal too.
    pub(super) fn new(
        report: &'a mut UploadReport,
        preview: FilePreview,
        options: &ReadOptions,
        content: FileContent,
    ) -> Self {
        for (index, (name, value)) in preview.list_columns().take(COLUMNS_MAX).enumerate() {
            let number = (index + 1).to_string();
            let is_chosen = options.attributes.iter().any(|choice| choice.column == number);
            report.columns.push(ColumnSample {
                name: name.to_owned(),
                first_value: value.to_owned(),
                is_attribute: (content == FileContent::Items).then_some(is_chosen),
            });
        }
        for role in preview.list_roles() {
            let choice = options.columns.iter().find(|choice| choice.role == role);
            report.roles.push(RoleChoice {
                name: role.as_str(),
                meaning: role.describe_meaning(),
                columns: None,
                choice: choice.map(|choice| choice.column.clone()),
            });
        }
        Self { report, preview, homes: BTreeMap::new() }
    }

    pub(super) fn into_homes(self) -> BTreeMap<String, u64> {
        self.homes
    }
}

impl ImportOutput for PageOutput<'_> {
    fn show_interpretation(
        &mut self,
        _file: &Path,
        interpretation: &Interpretation,
    ) -> io::Result<()> {
        self.report.format.clone_from(&interpretation.format);
        self.report.notes.clone_from(&interpretation.notes);
        for role in &mut self.report.roles {
            let found = interpretation.columns.iter().find(|(own, _)| own.as_str() == role.name);
            role.columns = found.map(|(_, names)| names.clone());
        }
        Ok(())
    }

    fn show_row(&mut self, row: FileRow<'_>) -> io::Result<()> {
        if self.report.first_rows.len() < EXAMPLE_ROWS as usize {
            let (headings, cells) = match row {
                FileRow::Event(event) => (EVENT_HEADINGS, event_to_cells(event)),
                FileRow::Item(item) => (ITEM_HEADINGS, item_to_cells(item)),
            };
            self.report.headings = headings;
            self.report.first_rows.push(cells);
        }
        Ok(())
    }

    fn count_home(&mut self, event: &EventRow) {
        let Some(home) = event.home.as_ref().filter(|_| event.undone_state.is_none()) else {
            return;
        };
        if let Some(count) = self.homes.get_mut(home) {
            *count += 1;
        } else if self.homes.len() < HOMES_MAX {
            self.homes.insert(home.clone(), 1);
        }
    }

    fn show_summary(
        &mut self,
        summary: &ReadSummary,
        outcome: ImportOutcome,
    ) -> Result<(), ImportError> {
        let report = &mut *self.report;
        report.notes.extend_from_slice(&summary.notes);
        report.rejections = summary.reported.to_sentences();
        if !report.rejections.is_empty() {
            let rows = self.preview.export_rows(&summary.reported);
            report.rejected_csv =
                Some(rows.map_err(ImportError::read_error(Path::new("The file")))?);
        }
        let fate = match outcome {
            ImportOutcome::DryRun { linked_ids } => {
                format!("{}Nothing is stored yet.", announce_links(linked_ids))
            }
            _ => format_outcome(outcome),
        };
        report.outcome.push(format_counts(summary));
        report.outcome.extend(fate.lines().map(str::to_owned));
        require_rows(summary, outcome, report.first_rows.len() as u64)
    }
}

/// Writes two decimals, or three where the price has them.
fn format_price(price: f64) -> String {
    let text = format!("{price:.3}");
    text.strip_suffix('0').unwrap_or(&text).to_owned()
}

fn event_to_cells(event: &EventRow) -> Vec<String> {
    let quantity = event.quantity.unwrap_or(1);
    let price = event.price.zip(event.currency);
    let amount =
        price.map(|(price, currency)| format!("{quantity} × {} {currency}", format_price(price)));
    vec![
        event.line.to_string(),
        event.person.clone(),
        event.home.clone().unwrap_or_default(),
        event.kind.to_owned(),
        event.item.clone(),
        event.title.clone().unwrap_or_default(),
        amount.or(event.value.map(|rating| rating.to_string())).unwrap_or_default(),
        event.at.clone().unwrap_or_default(),
    ]
}

fn item_to_cells(item: &ItemRow) -> Vec<String> {
    let price = match item.attributes.get("price") {
        Some(Some(ItemValue::Number(price))) => format_price(*price),
        _ => String::new(),
    };
    vec![
        item.line.to_string(),
        item.item.clone(),
        item.title.clone(),
        item.category.join(", "),
        price,
        item.min_age.to_string(),
        if item.available { "yes" } else { "no" }.to_owned(),
    ]
}
