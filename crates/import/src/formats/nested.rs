//! Flattens nested records into rows. A column is a path such as `properties.product_id`.

use std::collections::HashMap;
use std::ops::ControlFlow;

use csv::StringRecord;

use super::feed_fields::name_listed_parameters;
use super::{CellKind, ColumnNaming, LIST_SEPARATOR, RowCells, RowSource, RowVisitor, Table};
use crate::columns::{FileContent, is_like_limit, is_list_of_events};
use crate::{ReadError, ReadOptions};

/// The deepest level of a record that is read.
pub(super) const DEPTH_MAX: usize = 16;
/// The most columns. Some files use values as keys, and would have no end of columns.
const COLUMNS_MAX: usize = 2000;
/// The longest path that is read. Each column below a field repeats its name.
const PATH_BYTES_MAX: usize = 1024;

/// The most variants that get a row each, as in Shopify. Each row repeats its product's fields.
const VARIANTS_MAX: usize = 2048;

/// A value in JSON, XML or Parquet. A missing value is an empty text.
#[derive(Debug, Clone)]
pub(super) enum NestedValue {
    Text(String),
    /// A number with the digits that the file gives it.
    Number(String),
    List(Vec<Self>),
    /// The fields in their order. A field with an empty name stands for the object itself.
    Object(Vec<(String, Self)>),
}

impl NestedValue {
    /// Returns a text, or the digits of a number.
    pub(super) fn as_text(&self) -> Option<&str> {
        match self {
            Self::Text(text) | Self::Number(text) => Some(text),
            Self::List(_) | Self::Object(_) => None,
        }
    }
}

/// A row whose cells are still being filled.
#[derive(Clone)]
struct RowDraft {
    texts: Vec<String>,
    kinds: Vec<CellKind>,
}

impl RowDraft {
    fn new(width: usize) -> Self {
        Self { texts: vec![String::new(); width], kinds: vec![CellKind::Text; width] }
    }

    /// Adds a value to a cell. A second value makes the cell a list.
    #[expect(clippy::indexing_slicing, reason = "a row is as wide as the map of columns")]
    fn add_value(&mut self, column: usize, text: &str, kind: CellKind) {
        let cell = &mut self.texts[column];
        if !cell.contains(|letter: char| letter.is_ascii_digit()) {
            self.kinds[column] = kind;
        }
        if !cell.is_empty() {
            cell.push(LIST_SEPARATOR);
        }
        cell.push_str(text);
    }
}

/// A function that takes the line of a record, and the record or the reason why it can't be read.
pub(super) type RecordVisitor<'a> =
    &'a mut dyn FnMut(u64, Result<NestedValue, &str>) -> ControlFlow<()>;

/// A format of nested records.
pub(super) trait RecordSource: Send + 'static {
    fn describe_format(&self) -> String;

    /// Returns the first line that was read as Windows-1252.
    fn scan_records(&self, visit: RecordVisitor<'_>) -> Result<Option<u64>, ReadError>;
}

struct NestedRows<S> {
    records: S,
    content: FileContent,
    columns: HashMap<String, usize>,
}

/// Reads the whole file for its columns, because a field can appear first in the last record.
pub(super) fn open_nested(
    records: impl RecordSource,
    content: FileContent,
    options: &ReadOptions,
) -> Result<Table, ReadError> {
    let mut columns = HashMap::new();
    let mut names = StringRecord::new();
    let mut first_error = None;
    let mut count = 0;
    records.scan_records(&mut |line, record| {
        count += 1;
        options.progress.set_row_count(count);
        match record.map(|record| select_record(record, content)) {
            Ok(None) => {}
            Ok(Some(record)) => walk_value(&record, &mut String::new(), &mut |path, value| {
                if value.as_text().is_some()
                    && !columns.contains_key(path)
                    && has_room(names.len(), path)
                {
                    columns.insert(path.to_owned(), names.len());
                    names.push_field(path);
                }
                true
            }),
            Err(reason) => _ = first_error.get_or_insert_with(|| ReadError::damaged(line, reason)),
        }
        ControlFlow::Continue(())
    })?;
    if names.is_empty() {
        return Err(first_error.unwrap_or(ReadError::NoRows));
    }
    Ok(Table::new(
        records.describe_format(),
        names,
        ColumnNaming::Paths,
        NestedRows { records, content, columns },
    ))
}

/// Returns whether a further column is read. A feed's many parameters must not crowd out its fields or an age limit.
fn has_room(column_count: usize, path: &str) -> bool {
    column_count < COLUMNS_MAX
        && (column_count < COLUMNS_MAX / 4 || !path.starts_with("param.") || is_like_limit(path))
}

/// Picks the items from a log of messages, as Metarank writes it. The `id` of such a record is that of its message.
fn select_record(mut record: NestedValue, content: FileContent) -> Option<NestedValue> {
    if let (NestedValue::Object(fields), FileContent::Items) = (&mut record, content)
        && fields.iter().any(|(name, _)| name == "fields")
        && let Some((_, NestedValue::Text(message))) =
            fields.iter().find(|(name, _)| name == "event")
    {
        match message.as_str() {
            "item" => fields.retain(|(name, _)| name != "id"),
            "user" | "interaction" | "ranking" => return None,
            _ => {}
        }
    }
    if let (NestedValue::Object(fields), FileContent::Items) = (&mut record, content) {
        name_listed_parameters(fields);
    }
    Some(record)
}

impl<S: RecordSource> RowSource for NestedRows<S> {
    fn scan_rows(&self, visit: RowVisitor<'_>) -> Result<Option<u64>, ReadError> {
        self.records.scan_records(&mut |line, record| match record
            .map(|record| select_record(record, self.content))
        {
            Ok(None) => ControlFlow::Continue(()),
            Ok(Some(record)) => {
                let cells = RowDraft::new(self.columns.len());
                self.flatten_value(&record, String::new(), cells, &mut |row| visit(line, Ok(row)))
            }
            Err(reason) => visit(line, Err(reason)),
        })
    }
}

impl<S> NestedRows<S> {
    /// Returns whether a list holds the products of an order, or the variants of a product.
    fn is_list_of_rows(&self, path: &str, list: &[NestedValue]) -> bool {
        match self.content {
            FileContent::Events => is_list_of_events(path),
            FileContent::Items => {
                matches!(path, "variants" | "product.variants")
                    && list.len() <= VARIANTS_MAX
                    && matches!(list.first(), Some(NestedValue::Object(_)))
            }
        }
    }

    /// Adds a value to `cells`. A list of rows gives one row for each element. Other lists share one cell.
    fn flatten_value(
        &self,
        value: &NestedValue,
        mut path: String,
        mut cells: RowDraft,
        visit: &mut dyn FnMut(&RowCells<'_>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let mut parts = Vec::new();
        walk_value(value, &mut path, &mut |path, value| match value {
            NestedValue::List(list) if self.is_list_of_rows(path, list) => {
                parts.extend(list.iter().map(|part| (path.to_owned(), part)));
                false
            }
            NestedValue::Text(text) | NestedValue::Number(text) if !text.is_empty() => {
                let is_number = matches!(value, NestedValue::Number(_));
                let kind = if is_number { CellKind::Number } else { CellKind::Text };
                if let Some(column) = self.columns.get(path) {
                    cells.add_value(*column, text, kind);
                }
                false
            }
            _ => true,
        });
        if parts.is_empty() {
            return visit(&RowCells::new(&cells.texts.into(), &cells.kinds));
        }
        parts
            .into_iter()
            .try_for_each(|(path, part)| self.flatten_value(part, path, cells.clone(), visit))
    }
}

/// Calls `visit` with each value and its path. `visit` returns whether to look inside the value.
fn walk_value<'a>(
    value: &'a NestedValue,
    path: &mut String,
    visit: &mut dyn FnMut(&str, &'a NestedValue) -> bool,
) {
    if !visit(path, value) {
        return;
    }
    let mut walk_field = |name: &str, field| {
        let length = path.len();
        if length + name.len() > PATH_BYTES_MAX {
            return;
        }
        path.extend((length > 0 && !name.is_empty()).then_some('.'));
        path.push_str(name);
        walk_value(field, path, visit);
        path.truncate(length);
    };
    match value {
        NestedValue::Text(_) | NestedValue::Number(_) => {}
        NestedValue::List(list) => {
            for part in list {
                walk_field("", part);
            }
        }
        NestedValue::Object(fields) => match fields.as_slice() {
            // Google Analytics writes `{"key": "item_id", "value": {"string_value": "a"}}`, and Metarank
            // the same with `name`.
            [(key, NestedValue::Text(name) | NestedValue::Number(name)), (value, field)]
                if (key == "key" || key == "name") && value == "value" =>
            {
                walk_field(name, field)
            }
            _ => {
                for (name, field) in fields {
                    walk_field(if is_type_tag(name) { "" } else { name }, field);
                }
            }
        },
    }
}

/// Returns whether a field's name only tells the type of its value, as in BigQuery and MongoDB.
fn is_type_tag(name: &str) -> bool {
    matches!(name, "string_value" | "int_value" | "float_value" | "double_value" | "$oid" | "$date")
        || name.starts_with("$number")
}
