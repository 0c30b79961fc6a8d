//! The reader of pack files. It walks a TOML document and collects all errors with their positions, instead of
//! stopping at the first one.

use std::ops::Range;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::error::PackError;
use super::schema::{self, FieldTable};

/// The most errors that are reported for one file.
const ERRORS_MAX: usize = 100;

pub(super) type SpannedValue<'i> = Spanned<DeValue<'i>>;

/// A table of the document, with its path in the schema.
pub(super) struct PackSection<'a, 'i> {
    /// The path in the schema, such as `age_rules`.
    path: String,
    /// The path in error messages, such as `age_rules[2]`.
    display_path: String,
    table: &'a DeTable<'i>,
    byte_offset: usize,
}

impl<'a, 'i> PackSection<'a, 'i> {
    /// Returns the byte offset at which the table starts.
    pub(super) fn byte_offset(&self) -> usize {
        self.byte_offset
    }

    /// Returns the path of `key` for error messages.
    pub(super) fn display_path(&self, key: &str) -> String {
        join_path(&self.display_path, key)
    }

    /// Iterates over the names and values of the table.
    pub(super) fn entries(&self) -> impl Iterator<Item = (&'a str, &'a SpannedValue<'i>)> {
        self.table.iter().map(|(key, value)| (key.get_ref().as_ref(), value))
    }

    pub(super) fn get(&self, key: &str) -> Option<&'a SpannedValue<'i>> {
        self.table.get(key)
    }
}

fn join_path(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}

/// The document's text and the errors found so far.
pub(super) struct PackReader<'t> {
    text: &'t str,
    /// The byte offset of each line break.
    line_ends: Vec<usize>,
    /// The fields of the document's schema.
    pub(super) fields: FieldTable,
    errors: Vec<PackError>,
    /// Whether the text has invalid TOML. Then a missing field may only be unreadable, and is not reported.
    has_syntax_errors: bool,
}

impl<'t> PackReader<'t> {
    /// Parses as much of the text as possible.
    pub(super) fn open(text: &'t str) -> (Self, Spanned<DeTable<'t>>) {
        let (table, errors) = DeTable::parse_recoverable(text);
        let mut reader = Self {
            text,
            line_ends: text.match_indices('\n').map(|(at, _)| at).collect(),
            fields: schema::PACK_FIELDS,
            errors: Vec::new(),
            has_syntax_errors: !errors.is_empty(),
        };
        for error in errors {
            let at = error.span().map_or(0, |span| span.start);
            let remedy = if error.message().contains("recurs") {
                "; remove the nested brackets or keys"
            } else {
                ""
            };
            reader.report_error(at, "", "", format!("not TOML: {}{remedy}", error.message()));
        }
        (reader, table)
    }

    /// Returns the errors, in the order of the text.
    pub(super) fn into_errors(mut self) -> Vec<PackError> {
        self.errors.sort();
        self.errors.dedup();
        self.errors
    }

    pub(super) fn is_clean(&self) -> bool {
        self.errors.is_empty()
    }

    /// Returns the line of a byte offset, from 1.
    pub(super) fn line_number(&self, at: usize) -> usize {
        self.line_ends.partition_point(|end| *end < at) + 1
    }

    /// Returns the column of a byte offset, in characters from 1.
    pub(super) fn column_number(&self, at: usize) -> usize {
        let before = self.text.get(..at).unwrap_or(self.text);
        before.rsplit('\n').next().unwrap_or_default().chars().count() + 1
    }

    /// Records an error at a byte offset.
    pub(super) fn report_error(
        &mut self,
        at: usize,
        display_path: &str,
        path: &str,
        message: String,
    ) {
        if self.errors.len() >= ERRORS_MAX {
            return;
        }
        self.errors.push(PackError {
            line: self.line_number(at),
            column: self.column_number(at),
            field: display_path.to_owned(),
            meaning: schema::describe_field(self.fields, path),
            message,
        });
    }

    /// Records an error of `key` in `section`. Its position is that of the value, or of the section if there is none.
    pub(super) fn report_field_error(
        &mut self,
        section: &PackSection<'_, '_>,
        key: &str,
        message: String,
    ) {
        let at = section.get(key).map_or(section.byte_offset, |value| value.span().start);
        self.report_error(at, &section.display_path(key), &join_path(&section.path, key), message);
    }

    /// Opens a table as a section. Names that the schema doesn't have are errors.
    pub(super) fn open_section<'a, 'i>(
        &mut self,
        display_path: String,
        path: String,
        table: &'a DeTable<'i>,
        span: Range<usize>,
    ) -> PackSection<'a, 'i> {
        let section = PackSection { path, display_path, table, byte_offset: span.start };
        let allowed = schema::allowed_field_names(self.fields, &section.path);
        if !allowed.contains(&"*") {
            for (key, _) in section.table {
                let name: &str = key.get_ref();
                if !allowed.contains(&name) {
                    let message =
                        format!("no such field; the fields here are {}", allowed.join(", "));
                    self.report_error(key.span().start, &section.display_path(name), "", message);
                }
            }
        }
        section
    }

    /// Returns the value of `key`, if it is present and valid.
    pub(super) fn parse_optional<T>(
        &mut self,
        section: &PackSection<'_, '_>,
        key: &str,
        read: impl FnOnce(&DeValue<'_>) -> Result<T, String>,
    ) -> Option<T> {
        let value = section.get(key)?;
        match read(value.get_ref()) {
            Ok(read) => Some(read),
            Err(message) => {
                self.report_field_error(section, key, message);
                None
            }
        }
    }

    /// Returns the value of `key`. It is an error if the field is missing.
    pub(super) fn parse_required<T>(
        &mut self,
        section: &PackSection<'_, '_>,
        key: &str,
        read: impl FnOnce(&DeValue<'_>) -> Result<T, String>,
    ) -> Option<T> {
        if section.get(key).is_none() && !self.has_syntax_errors {
            self.report_field_error(section, key, "is missing".to_owned());
        }
        self.parse_optional(section, key, read)
    }

    /// Returns the valid elements of the list `key`. Each invalid element is an error of its own.
    pub(super) fn parse_list<T>(
        &mut self,
        section: &PackSection<'_, '_>,
        key: &str,
        mut read: impl FnMut(&DeValue<'_>) -> Result<T, String>,
    ) -> Option<Vec<T>> {
        let value = section.get(key)?;
        let DeValue::Array(elements) = value.get_ref() else {
            self.report_field_error(
                section,
                key,
                describe_type_mismatch("a list", value.get_ref()),
            );
            return None;
        };
        let mut found = Vec::new();
        for element in elements {
            match read(element.get_ref()) {
                Ok(read) => found.push(read),
                Err(message) => {
                    let path = join_path(&section.path, key);
                    self.report_error(
                        element.span().start,
                        &section.display_path(key),
                        &path,
                        message,
                    );
                }
            }
        }
        Some(found)
    }

    /// Opens the table `key`.
    pub(super) fn open_table<'a, 'i>(
        &mut self,
        section: &PackSection<'a, 'i>,
        key: &str,
    ) -> Option<PackSection<'a, 'i>> {
        let path = join_path(&section.path, key);
        self.open_table_as(section, key, path)
    }

    /// Opens the table `key`, with another path in the schema.
    pub(super) fn open_table_as<'a, 'i>(
        &mut self,
        section: &PackSection<'a, 'i>,
        key: &str,
        path: String,
    ) -> Option<PackSection<'a, 'i>> {
        let value = section.get(key)?;
        match value.get_ref() {
            DeValue::Table(table) => {
                Some(self.open_section(section.display_path(key), path, table, value.span()))
            }
            other => {
                self.report_field_error(section, key, describe_type_mismatch("a table", other));
                None
            }
        }
    }

    /// Opens the tables of the list `[[key]]`.
    pub(super) fn open_tables<'a, 'i>(
        &mut self,
        section: &PackSection<'a, 'i>,
        key: &str,
    ) -> Vec<PackSection<'a, 'i>> {
        let Some(value) = section.get(key) else { return Vec::new() };
        let DeValue::Array(elements) = value.get_ref() else {
            self.report_field_error(
                section,
                key,
                describe_type_mismatch("a list of tables", value.get_ref()),
            );
            return Vec::new();
        };
        let mut found = Vec::new();
        for (i, element) in elements.iter().enumerate() {
            let display_path = format!("{}[{}]", section.display_path(key), i + 1);
            let path = join_path(&section.path, key);
            match element.get_ref() {
                DeValue::Table(table) => {
                    found.push(self.open_section(display_path, path, table, element.span()))
                }
                other => self.report_error(
                    element.span().start,
                    &display_path,
                    &path,
                    describe_type_mismatch("a table", other),
                ),
            }
        }
        found
    }
}

/// Returns the error message for a value of the wrong type.
pub(super) fn describe_type_mismatch(what: &str, found: &DeValue<'_>) -> String {
    let found = match found {
        DeValue::String(text) => {
            format!("the text `{}`", text.chars().take(40).collect::<String>())
        }
        DeValue::Integer(number) => format!("the number {number}"),
        DeValue::Float(number) => format!("the number {number}"),
        DeValue::Boolean(value) => format!("{value}"),
        DeValue::Datetime(date) => format!("the date {date}"),
        DeValue::Array(_) => "a list".to_owned(),
        DeValue::Table(_) => "a table".to_owned(),
    };
    format!("expected {what}, found {found}")
}
