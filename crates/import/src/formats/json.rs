//! JSON: one object a line, a list of objects, or a document with such a list inside.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use serde_json::value::RawValue;

use super::input::{InputFile, is_remark};
use super::json_splitter::split_json;
use super::nested::{DEPTH_MAX, NestedValue, RecordSource, RecordVisitor};
use super::{EXPORT_COLUMN, LISTING_COLUMN, NO_ITEMS, continue_if, list_names};
use crate::ReadError;
use crate::columns::{FileContent, is_other_sort};
use crate::text::{LINE_BYTES_MAX, TextLine, TextReader};
use crate::values::text::{fold_text, has_word};

/// Keys of lists that are parts of one record.
const PART_LISTS: [&str; 6] =
    ["variants", "images", "options", "line_items", "event_params", "user_properties"];
/// Fields that `bailiwick export events` writes into every line, and that no other program has together.
const EXPORT_FIELDS: [&str; 5] = ["person", "home", "age_band", "age_assurance", "consent"];
/// Fields that `GET /v1/items` writes for every item, and that no other program has together.
const LISTING_FIELDS: [&str; 6] = ["item", "title", "category", "barred_in", "skus", "sku_details"];
/// The most lists of a document that are compared.
const LISTS_MAX: usize = 100;

type JsonFields = Vec<(String, NestedValue)>;

pub(super) struct JsonRecords {
    input: InputFile,
    first_line: u64,
    layout: JsonLayout,
}

enum JsonLayout {
    Lines,
    /// Objects, or lists of objects, one after the other.
    Sequence,
    /// One object. The list `key` holds the records, and `shared` holds for all of them.
    Envelope {
        key: String,
        shared: JsonFields,
        other_keys: Vec<String>,
    },
}

pub(super) fn is_json(head: &[TextLine]) -> bool {
    let mut marks = head.iter().flat_map(|line| line.text.chars()).filter(|c| !c.is_whitespace());
    let start = (marks.next(), marks.next());
    matches!(start, (Some('{'), Some('"' | '\'' | '}')) | (Some('['), Some('{' | '[' | ']')))
        || has_object_lines(head)
}

fn has_object_lines(head: &[TextLine]) -> bool {
    let lines = || head.iter().map(|line| line.text.trim());
    let opens_document =
        lines().next().is_some_and(|line| line.starts_with('[') || line.ends_with(['[', '{']));
    let objects =
        lines().filter(|line| line.starts_with('{') && !line.ends_with([',', '{', '['])).count();
    !opens_document && head.len() > 1 && objects * 2 >= head.len()
}

impl JsonRecords {
    pub(super) fn open(
        input: InputFile,
        head: &[TextLine],
        content: FileContent,
    ) -> Result<Self, ReadError> {
        let first_line = head.first().map_or(1, |line| line.number);
        let layout = if has_object_lines(head) {
            JsonLayout::Lines
        } else {
            find_layout(&mut input.read_text(first_line)?, content)?
        };
        Ok(Self { input, first_line, layout })
    }
}

fn find_layout(text: &mut TextReader, content: FileContent) -> Result<JsonLayout, ReadError> {
    let is_events = content == FileContent::Events;
    let is_record_list =
        |key: &str| !(PART_LISTS.contains(&key) || (is_events && key == "products"));
    let mut sizes = BTreeMap::<String, usize>::new();
    let mut documents = Vec::new();
    split_json(text, &is_record_list, &mut |piece| {
        match piece.list {
            Some(key) if sizes.len() < LISTS_MAX => {
                *sizes.entry(key.to_owned()).or_default() += piece.bytes.len()
            }
            Some(_) => {}
            None => documents.push(parse_fields(piece.bytes).unwrap_or_default()),
        }
        continue_if(documents.len() < 2 && piece.list != Some(""))
    })?;
    let Ok([mut shared]) = <[JsonFields; 1]>::try_from(documents) else {
        return Ok(JsonLayout::Sequence);
    };
    if !is_events && is_single_item(&shared, &sizes) {
        return Ok(JsonLayout::Sequence);
    }
    let usual_key = if is_events { "events" } else { "items" };
    if shared.iter().any(|(name, _)| name == "blocked") {
        sizes.entry(usual_key.to_owned()).or_default();
    }
    let best = sizes.iter().max_by_key(|(key, size)| {
        (*key == usual_key, is_events || !is_other_sort(&fold_text(key)), **size)
    });
    let Some(key) = best.map(|(key, _)| key.clone()) else { return Ok(JsonLayout::Sequence) };
    if !is_events && is_other_sort(&fold_text(&key)) {
        return Err(ReadError::UnsupportedFormat(NO_ITEMS));
    }
    let other_keys = sizes.into_keys().filter(|other| *other != key).collect();
    // The title or the status of a whole answer says nothing about its records.
    shared.retain(|(name, _)| {
        is_events && !["id", "type", "kind", "status", "name", "title"].contains(&name.as_str())
    });
    Ok(JsonLayout::Envelope { key, shared, other_keys })
}

/// One item with a list of parts, such as its categories, is no envelope.
fn is_single_item(fields: &JsonFields, list_sizes: &BTreeMap<String, usize>) -> bool {
    let has_any = |names: &[&str]| names.iter().any(|name| find_field(fields, name).is_some());
    let has_records = ["items", "products"].iter().any(|key| list_sizes.contains_key(*key));
    let has_only_parts =
        list_sizes.keys().all(|key| has_word("categories genres tags attributes authors", key));
    let is_item = has_any(&["price", "sku"]) || (has_only_parts && has_any(&["id"]));
    !has_records && is_item && has_any(&["title", "name"])
}

impl RecordSource for JsonRecords {
    fn describe_format(&self) -> String {
        match &self.layout {
            JsonLayout::Lines => "JSON, one object a line".to_owned(),
            JsonLayout::Sequence => "JSON".to_owned(),
            JsonLayout::Envelope { key, other_keys, .. } if other_keys.is_empty() => {
                format!("JSON, the list `{key}`")
            }
            JsonLayout::Envelope { key, other_keys, .. } => {
                format!(
                    "JSON, the list `{key}`; lists that are not read: {}",
                    list_names(other_keys.iter().map(String::as_str), 5)
                )
            }
        }
    }

    fn scan_records(&self, visit: RecordVisitor<'_>) -> Result<Option<u64>, ReadError> {
        let mut text = self.input.read_text(self.first_line)?;
        let parse = |bytes: &[u8]| parse_fields(bytes).map(NestedValue::Object);
        match &self.layout {
            JsonLayout::Lines => {
                while let Some(line) = text.next_text_line()? {
                    if !is_remark(&line.text)
                        && visit(line.number, parse(line.text.as_bytes())).is_break()
                    {
                        break;
                    }
                }
            }
            JsonLayout::Sequence => {
                split_json(&mut text, &str::is_empty, &mut |piece| match piece.bytes {
                    b"[]" => ControlFlow::Continue(()),
                    bytes => visit(piece.line, parse(bytes)),
                })?
            }
            JsonLayout::Envelope { key, shared, .. } => {
                scan_envelope(&mut text, key, shared, visit)?
            }
        }
        Ok(text.first_legacy_line())
    }
}

/// Visits the records of a document. The list `blocked` of `GET /v1/me/export` gives the blocks that no event tells.
fn scan_envelope(
    text: &mut TextReader,
    key: &str,
    shared: &JsonFields,
    visit: RecordVisitor<'_>,
) -> Result<(), ReadError> {
    let mut blocked: BTreeSet<&str> = match find_field(shared, "blocked") {
        Some(NestedValue::List(items)) => items.iter().filter_map(NestedValue::as_text).collect(),
        _ => BTreeSet::new(),
    };
    let complete = |mut fields: JsonFields| {
        for (name, value) in shared {
            if !matches!(value, NestedValue::List(_)) && find_field(&fields, name).is_none() {
                fields.push((name.clone(), value.clone()));
            }
        }
        NestedValue::Object(fields)
    };
    split_json(text, &|list| list == key, &mut |piece| {
        if piece.list.is_none() {
            return blocked.iter().try_for_each(|item| {
                let fields = [("item", *item), ("kind", "block")]
                    .map(|(name, text)| (name.to_owned(), NestedValue::Text(text.to_owned())));
                visit(piece.line, Ok(complete(fields.into())))
            });
        }
        let fields = parse_fields(piece.bytes);
        let text_of = |name| find_field(fields.as_ref().ok()?, name)?.as_text();
        if let (Some("block"), Some(item)) = (text_of("kind"), text_of("item")) {
            blocked.remove(item);
        }
        visit(piece.line, fields.map(complete))
    })
}

fn find_field<'a>(fields: &'a JsonFields, name: &str) -> Option<&'a NestedValue> {
    fields.iter().find(|(found, _)| found == name).map(|(_, value)| value)
}

fn parse_fields(bytes: &[u8]) -> Result<JsonFields, &'static str> {
    if bytes.len() > LINE_BYTES_MAX {
        return Err("longer than 1 MiB; write one record a line");
    }
    let text = String::from_utf8_lossy(bytes);
    let text = text.trim().trim_end_matches(',');
    match parse_value(text, 0) {
        Ok(NestedValue::Object(mut fields)) => {
            if LISTING_FIELDS.iter().all(|name| find_field(&fields, name).is_some()) {
                // These are read from the whole record. Each SKU would be several columns.
                let whole = "attributes public_attributes skus sku_details former_ids hidden";
                fields.retain(|(name, _)| !has_word(whole, name));
                fields.push((LISTING_COLUMN.to_owned(), NestedValue::Text(text.to_owned())));
            } else if EXPORT_FIELDS.iter().all(|name| find_field(&fields, name).is_some()) {
                fields.push((EXPORT_COLUMN.to_owned(), NestedValue::Text(text.to_owned())));
            }
            Ok(fields)
        }
        _ => Err("no valid JSON object; check its quotes, commas and brackets"),
    }
}

/// Parses level by level, so that numbers keep their digits. A long id would lose some as a float.
fn parse_value(json: &str, depth: usize) -> serde_json::Result<NestedValue> {
    let parse_part = |part: &RawValue| parse_value(part.get(), depth + 1);
    Ok(match json.bytes().next() {
        _ if depth > DEPTH_MAX || json == "null" => NestedValue::Text(String::new()),
        Some(b'{') => {
            let fields: BTreeMap<String, &RawValue> = serde_json::from_str(json)?;
            let fields = fields.into_iter().map(|(name, part)| Ok((name, parse_part(part)?)));
            NestedValue::Object(fields.collect::<serde_json::Result<_>>()?)
        }
        Some(b'[') => {
            let parts: Vec<&RawValue> = serde_json::from_str(json)?;
            NestedValue::List(parts.into_iter().map(parse_part).collect::<Result<_, _>>()?)
        }
        Some(b'"') => NestedValue::Text(serde_json::from_str(json)?),
        _ => NestedValue::Number(json.to_owned()),
    })
}
