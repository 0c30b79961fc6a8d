//! XML feeds: RSS, Atom, and any other list of like elements.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::{Read as _, Take};
use std::ops::ControlFlow;

use html_escape::decode_html_entities;
use quick_xml::NsReader;
use quick_xml::events::{BytesStart, Event};

use super::NO_ITEMS;
use super::feed_fields::{FeedCategories, name_element};
use super::input::InputFile;
use super::namespaces::ElementNames;
use super::nested::{DEPTH_MAX, NestedValue, RecordSource, RecordVisitor};
use crate::ReadError;
use crate::columns::{FileContent, fold_name, is_other_sort};
use crate::text::TextReader;
use crate::values::text::has_word;

/// The usual names of the element of one record.
const RECORD_NAMES: [&str; 13] = [
    "item", "entry", "product", "offer", "shopitem", "article", "artikel", "listing", "order",
    "event", "row", "record", "job",
];
/// The age limits of a channel. They hold for each record that lacks its own.
const CHANNEL_LIMITS: &str = "itunes:explicit googleplay:explicit media:rating media:adult";
/// The other fields of a channel that do so.
const CHANNEL_FIELDS: &str = "language dc:language author dc:creator itunes:author category itunes:category itunes:image \
    itunes:block googleplay:block podcast:block media:restriction";
const MEDIA_LIMITS: &str = "media:restriction media:rating media:adult";
/// The number of tokens that are searched for that element.
const HEAD_TOKENS: usize = 200_000;
/// The most bytes of one record. The limit keeps a tag that is never closed from filling the memory.
const RECORD_BYTES_MAX: u64 = 16 << 20;
/// The most elements and attributes of one record. Each takes some hundred bytes.
const RECORD_NODES_MAX: usize = 50_000;
/// Each entry repeats the fields of its channel, so longer ones are not read.
const CHANNEL_FIELD_BYTES_MAX: u64 = 4096;
/// The most restrictions of one sort that a channel passes on.
const CHANNEL_LIMITS_MAX: usize = 16;
/// Further channels of one file share their fields.
const CHANNELS_MAX: usize = 1000;
/// The most elements that are open at once, as in libxml2.
const NESTING_MAX: usize = 256;

pub(super) struct XmlRecords {
    input: InputFile,
    content: FileContent,
    element: String,
    /// The fields of each channel, if a first pass has read them. They can stand below the entries.
    channels: Vec<ChannelFields>,
}

type ChannelFields = BTreeMap<String, NestedValue>;

enum XmlToken {
    Start(OpenElement),
    Text(String),
    End,
}

struct OpenElement {
    line: u64,
    name: String,
    text: String,
    /// Whether the element only continues the text of its parent.
    is_inline: bool,
    children: BTreeMap<String, Vec<NestedValue>>,
}

struct XmlTokenizer {
    reader: NsReader<Take<TextReader>>,
    names: ElementNames,
    buffer: Vec<u8>,
    depth: usize,
    /// The elements and attributes since the limit was renewed.
    node_count: usize,
}

impl XmlRecords {
    pub(super) fn open(input: InputFile, content: FileContent) -> Result<Self, ReadError> {
        let element = Self::find_element(&input, content)?;
        let mut records = Self { input, content, element, channels: Vec::new() };
        if content == FileContent::Items && has_word("item entry", &records.element) {
            let mut channels = Vec::new();
            records.scan_channels(&mut channels, &mut |_, _| ControlFlow::Continue(()))?;
            records.channels = channels;
        }
        Ok(records)
    }

    /// Finds the element of the records: the first with a usual name, or else the outermost that repeats.
    fn find_element(input: &InputFile, content: FileContent) -> Result<String, ReadError> {
        let mut tokens = XmlTokenizer::new(input)?;
        // The depth of an open user or order. Neither it nor its parts are items.
        let mut skipped_depth = None;
        let mut has_other_sorts = false;
        let mut counts = BTreeMap::<(usize, String), usize>::new();
        let mut usual = None;
        for _ in 0..HEAD_TOKENS {
            tokens.renew_limit();
            let Some(token) = tokens.next_token()? else { break };
            let XmlToken::Start(OpenElement { name, children, .. }) = token else { continue };
            let lower = name.to_lowercase();
            if tokens.depth == 1 && ["html", "table", "workbook"].contains(&lower.as_str()) {
                return Err(ReadError::UnsupportedFormat(
                    "a web page or an XML spreadsheet: download the export again, or save it as CSV",
                ));
            }
            skipped_depth = skipped_depth.filter(|depth| *depth < tokens.depth);
            let is_inside = usual.as_ref().is_some_and(|(depth, _)| *depth < tokens.depth);
            if content == FileContent::Items && !is_inside && is_other_sort(&lower) {
                skipped_depth.get_or_insert(tokens.depth);
                has_other_sorts = true;
            }
            if skipped_depth.is_some() {
                continue;
            }
            // An element without children or attributes is a field, whatever its name.
            if let Some((_, element)) = usual.take().filter(|(depth, _)| *depth < tokens.depth) {
                return Ok(element);
            }
            if tokens.depth > 1 && RECORD_NAMES.contains(&lower.as_str()) {
                if !children.is_empty() {
                    return Ok(name);
                }
                usual = Some((tokens.depth, name.clone()));
            }
            *counts.entry((tokens.depth, name)).or_default() += 1;
        }
        let inner = counts.into_iter().filter(|((depth, _), _)| *depth > 1);
        let best = inner.min_by_key(|((depth, _), count)| (*count == 1, *depth, Reverse(*count)));
        let missing = if has_other_sorts {
            ReadError::UnsupportedFormat(NO_ITEMS)
        } else {
            ReadError::NoRows
        };
        best.map(|((_, element), _)| element).ok_or(missing)
    }

    fn is_in_record(&self, open: &[OpenElement]) -> bool {
        open.first().is_some_and(|outer| outer.name == self.element)
    }
}

impl RecordSource for XmlRecords {
    fn describe_format(&self) -> String {
        format!("XML, one row for each <{}>", self.element)
    }

    fn scan_records(&self, visit: RecordVisitor<'_>) -> Result<Option<u64>, ReadError> {
        self.scan_channels(&mut Vec::new(), visit)
    }
}

impl XmlRecords {
    /// Visits the records, and collects the fields of each channel.
    fn scan_channels(
        &self,
        channels: &mut Vec<ChannelFields>,
        visit: RecordVisitor<'_>,
    ) -> Result<Option<u64>, ReadError> {
        let mut tokens = XmlTokenizer::new(&self.input)?;
        let mut open: Vec<OpenElement> = Vec::new();
        let mut channel = ChannelFields::new();
        let mut field_depth = None;
        let mut categories = FeedCategories::default();
        while let Some(token) = tokens.next_token()? {
            // Records can also stand inside their category.
            if let XmlToken::Start(element) = &token
                && element.name == self.element
                && !self.is_in_record(&open)
            {
                open.clear();
            }
            let is_record = self.is_in_record(&open);
            let depth = open.len();
            match (token, open.last_mut()) {
                (XmlToken::Start(element), None)
                    if element.name == self.element
                        || element.name == "category"
                        || has_word(CHANNEL_LIMITS, &element.name)
                        || (field_depth == Some(tokens.depth)
                            && has_word(CHANNEL_FIELDS, &element.name)) =>
                {
                    open.push(element)
                }
                (XmlToken::Start(mut element), None) if has_word("channel feed", &element.name) => {
                    tokens.renew_limit();
                    if channels.len() < CHANNELS_MAX {
                        channels.push(std::mem::take(&mut channel));
                    }
                    let language = element.children.remove("xml:lang").and_then(|mut it| it.pop());
                    channel.extend(language.map(|tag| ("language".to_owned(), tag)));
                    field_depth = (self.content == FileContent::Items).then_some(tokens.depth + 1);
                }
                (XmlToken::Start(mut element), Some(parent)) => {
                    element.is_inline =
                        is_inline(&element.name, depth) || is_prose(&element.name, parent);
                    if element.is_inline {
                        element.text = std::mem::take(&mut parent.text);
                        element.text.extend((!is_inline(&element.name, depth)).then_some(' '));
                    }
                    open.push(element);
                }
                (XmlToken::Text(text), Some(element)) => element.text.push_str(&text),
                (XmlToken::End, Some(element)) => {
                    let name = if depth == 1 { element.name.clone() } else { String::new() };
                    if depth == 1 && is_record {
                        for (name, value) in self.channels.get(channels.len()).unwrap_or(&channel) {
                            element
                                .children
                                .entry(name.clone())
                                .or_insert_with(|| vec![value.clone()]);
                        }
                    }
                    let is_short = RECORD_BYTES_MAX - tokens.reader.get_ref().limit()
                        < CHANNEL_FIELD_BYTES_MAX;
                    let Some((line, mut record)) = close_element(&mut open, self.content) else {
                        continue;
                    };
                    tokens.renew_limit();
                    if !is_record {
                        categories.add_category(&record);
                        let is_field = field_depth == Some(tokens.depth + 1)
                            || has_word(CHANNEL_LIMITS, &name);
                        if is_field && is_short {
                            add_channel_field(&mut channel, name, record);
                        }
                        continue;
                    }
                    if self.content == FileContent::Items {
                        categories.complete_offer(&mut record);
                    }
                    if visit(line, Ok(record)).is_break() {
                        break;
                    }
                }
                _ => tokens.renew_limit(),
            }
        }
        channels.push(channel);
        Ok(tokens.reader.get_ref().get_ref().first_legacy_line())
    }
}

/// Of several fields with one name the first counts, but all restrictions do.
fn add_channel_field(channel: &mut ChannelFields, name: String, element: NestedValue) {
    let is_limit = has_word(MEDIA_LIMITS, &name);
    let (name, value) = name_element(name, element);
    let value = match channel.remove(&name) {
        Some(NestedValue::List(mut limits)) if is_limit => {
            limits.extend((limits.len() < CHANNEL_LIMITS_MAX).then_some(value));
            NestedValue::List(limits)
        }
        Some(first) => first,
        None if is_limit => NestedValue::List(vec![value]),
        None => value,
    };
    channel.insert(name, value);
}

/// Returns whether an element only continues the text of its parent. It borrows that text, so that no level copies it.
fn is_inline(name: &str, depth: usize) -> bool {
    depth > DEPTH_MAX || matches!(name, "b" | "i" | "em" | "strong" | "span" | "sup" | "sub")
}

/// Returns whether an element is HTML inside a description.
fn is_prose(name: &str, parent: &OpenElement) -> bool {
    has_word("p div br ul ol li a h1 h2 h3 h4", name)
        && (parent.is_inline || has_word("description summary content", &fold_name(&parent.name)))
}

/// Closes the innermost element. Returns the record and its line if that was the outermost too.
fn close_element(open: &mut Vec<OpenElement>, content: FileContent) -> Option<(u64, NestedValue)> {
    let OpenElement { line, name, text, is_inline, children } = open.pop()?;
    if is_inline && let Some(parent) = open.last_mut() {
        parent.text = text;
        return None;
    }
    let join =
        |values: Vec<_>| <[_; 1]>::try_from(values).map_or_else(NestedValue::List, |[one]| one);
    let mut fields: Vec<_> =
        children.into_iter().map(|(name, values)| (name, join(values))).collect();
    if fields.is_empty() || !text.trim().is_empty() {
        fields.push((String::new(), NestedValue::Text(text.trim().to_owned())));
    }
    let element = NestedValue::Object(fields);
    // A limit on one file of a video, as in `media:content`, limits the whole record.
    let is_limit = content == FileContent::Items && has_word(MEDIA_LIMITS, &name);
    let parent = if is_limit { open.first_mut() } else { open.last_mut() };
    let Some(parent) = parent else { return Some((line, element)) };
    let (name, value) = match content {
        FileContent::Items => name_element(name, element),
        FileContent::Events => (name, element),
    };
    parent.children.entry(name).or_default().push(value);
    None
}

impl XmlTokenizer {
    fn new(input: &InputFile) -> Result<Self, ReadError> {
        let mut reader = NsReader::from_reader(input.read_text(1)?.take(RECORD_BYTES_MAX));
        reader.config_mut().expand_empty_elements = true;
        reader.config_mut().allow_dangling_amp = true;
        Ok(Self {
            reader,
            names: ElementNames::default(),
            buffer: Vec::new(),
            depth: 0,
            node_count: 0,
        })
    }

    fn renew_limit(&mut self) {
        self.reader.get_mut().set_limit(RECORD_BYTES_MAX);
        self.node_count = 0;
    }

    fn next_token(&mut self) -> Result<Option<XmlToken>, ReadError> {
        self.buffer.clear();
        let line = self.reader.get_ref().get_ref().line();
        let too_large =
            |problem| ReadError::TooLarge { place: format!("the XML at line {line}"), problem };
        let event = self.reader.read_event_into(&mut self.buffer);
        if self.reader.get_ref().limit() == 0 || self.node_count > RECORD_NODES_MAX {
            return Err(too_large(
                "has a record of more than 16 MiB or 50,000 elements: close its tags, or shorten it",
            ));
        }
        Ok(Some(match event.map_err(|error| ReadError::damaged(line, error))? {
            Event::Start(_) if self.depth == NESTING_MAX => {
                return Err(too_large("is more than 256 levels deep: close its tags"));
            }
            Event::Start(start) => {
                let name = self.names.name_element(self.reader.resolver(), start.name());
                let element = open_element(line, name, &start);
                self.depth += 1;
                self.node_count += 1 + element.children.len();
                XmlToken::Start(element)
            }
            Event::End(_) => {
                self.depth = self.depth.saturating_sub(1);
                XmlToken::End
            }
            Event::Text(text) => XmlToken::Text(text.to_string()),
            Event::CData(text) => XmlToken::Text(text.to_string()),
            Event::GeneralRef(name) => {
                XmlToken::Text(decode_html_entities(&format!("&{};", &*name)).into_owned())
            }
            Event::Eof if self.depth > 0 => {
                return Err(ReadError::damaged(line, "an XML element is not closed"));
            }
            Event::Eof => return Ok(None),
            _ => XmlToken::Text(String::new()),
        }))
    }
}

fn open_element(line: u64, name: String, start: &BytesStart<'_>) -> OpenElement {
    // The search for repeated names is quadratic if there are many.
    let mut attributes = start.attributes();
    let children =
        attributes.with_checks(false).take(RECORD_NODES_MAX).flatten().map(|attribute| {
            let text = decode_html_entities(&attribute.value).into_owned();
            (attribute.key.0.to_owned(), vec![NestedValue::Text(text)])
        });
    OpenElement { line, name, text: String::new(), is_inline: false, children: children.collect() }
}
