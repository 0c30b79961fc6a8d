//! OpenDocument sheets. calamine copies each repeated cell and fills the gaps between cells, which takes gigabytes for
//! one stray cell. This reader keeps a repeated cell once, and no empty one.

use std::collections::HashSet;
use std::io::{BufRead, BufReader, Read, Seek};
use std::ops::Range;

use calamine::{Sheet, SheetType, SheetVisible};
use html_escape::decode_html_entities;
use jiff::{Span, SpanRelativeTo};
use quick_xml::Reader;
use quick_xml::events::{BytesStart, Event};
use zip::ZipArchive;

use super::cells::{CellBlock, seconds_to_clock};
use super::{LoadedSheets, UNREADABLE};
use crate::ReadError;
use crate::formats::CellKind;
use crate::text::LINE_BYTES_MAX;
use crate::values::number::float_to_text;

const MEDIA_TYPE: [u8; 46] = *b"application/vnd.oasis.opendocument.spreadsheet";
/// The longest run of blanks that is kept. The file gives only their number.
const BLANKS_MAX: u32 = 64;

#[derive(Default)]
struct OdsParser {
    sheets: Vec<Sheet>,
    blocks: Vec<Vec<CellBlock<'static>>>,
    style: String,
    hidden_styles: HashSet<String>,
    rows: Range<u32>,
    columns: Range<u32>,
    text: String,
    kind: CellKind,
    /// Whether the paragraphs of the open cell are its value. Otherwise they are only its display.
    is_text_cell: bool,
    paragraph_count: usize,
    is_in_paragraph: bool,
}

/// Returns `None` if the archive is no ods file.
pub(super) fn load_sheets(
    archive: &mut ZipArchive<impl Read + Seek>,
) -> Result<Option<LoadedSheets>, ReadError> {
    let mut media_type = [0; MEDIA_TYPE.len()];
    let has_type =
        archive.by_name("mimetype").is_ok_and(|mut part| part.read_exact(&mut media_type).is_ok());
    if !has_type || media_type != MEDIA_TYPE {
        return Ok(None);
    }
    let content = archive.by_name("content.xml").map_err(|_| UNREADABLE)?;
    let mut parser = OdsParser::default();
    match parser.read_content(BufReader::new(content)) {
        Ok(true) => Ok(Some((parser.sheets, parser.blocks))),
        _ if parser.sheets.is_empty() => Err(UNREADABLE),
        Ok(false) => Err(ReadError::damaged(parser.rows.end.into(), "the sheet ends early")),
        Err(error) => Err(ReadError::damaged(parser.rows.end.into(), error)),
    }
}

impl OdsParser {
    /// Returns whether the content is complete.
    fn read_content(&mut self, content: impl BufRead) -> quick_xml::Result<bool> {
        let mut reader = Reader::from_reader(content);
        reader.config_mut().expand_empty_elements = true;
        let mut buffer = Vec::new();
        let mut skipped = Vec::new();
        loop {
            buffer.clear();
            match reader.read_event_into(&mut buffer)? {
                Event::Start(tag) if is_aside(tag.name().0) => {
                    skipped.clear();
                    reader.read_to_end_into(tag.name(), &mut skipped)?;
                }
                Event::Start(tag) => self.open_element(&tag),
                Event::End(tag) if tag.name().0 == "office:spreadsheet" => return Ok(true),
                Event::End(tag) => self.close_element(tag.name().0),
                Event::Text(text) => self.push_text(&text.xml10_content()),
                Event::CData(text) => self.push_text(&text.xml10_content()),
                Event::GeneralRef(name) => {
                    self.push_text(&decode_html_entities(&format!("&{};", &*name)))
                }
                Event::Eof => return Ok(false),
                _ => {}
            }
        }
    }

    fn open_element(&mut self, tag: &BytesStart<'_>) {
        match tag.name().0 {
            "style:style" => self.style = find_attribute(tag, "style:name").unwrap_or_default(),
            "style:table-properties"
                if find_attribute(tag, "table:display").as_deref() == Some("false") =>
            {
                self.hidden_styles.insert(std::mem::take(&mut self.style));
            }
            "table:table" => {
                let is_hidden = find_attribute(tag, "table:style-name")
                    .is_some_and(|style| self.hidden_styles.contains(&style));
                let visible = if is_hidden { SheetVisible::Hidden } else { SheetVisible::Visible };
                let name = find_attribute(tag, "table:name").unwrap_or_default();
                self.sheets.push(Sheet { name, typ: SheetType::WorkSheet, visible });
                self.blocks.push(Vec::new());
                self.rows = 0..0;
            }
            "table:table-row" => {
                self.rows = range_after(&self.rows, read_count(tag, "table:number-rows-repeated"));
                self.columns = 0..0;
            }
            "table:table-cell" | "table:covered-table-cell" => {
                let count = read_count(tag, "table:number-columns-repeated");
                self.columns = range_after(&self.columns, count);
                let value = read_value(tag);
                self.is_text_cell = value.is_none();
                self.paragraph_count = 0;
                (self.text, self.kind) = value.unwrap_or_default();
            }
            "text:p" => {
                self.is_in_paragraph = true;
                self.push_text(if self.paragraph_count > 0 { "\n" } else { "" });
                self.paragraph_count += 1;
            }
            "text:s" => {
                self.push_text(&" ".repeat(read_count(tag, "text:c").min(BLANKS_MAX) as usize))
            }
            "text:tab" => self.push_text("\t"),
            "text:line-break" => self.push_text("\n"),
            _ => {}
        }
    }

    fn close_element(&mut self, name: &str) {
        match name {
            "text:p" => self.is_in_paragraph = false,
            "table:table-cell" | "table:covered-table-cell" if !self.text.is_empty() => {
                let rows = self.rows.clone();
                let columns = self.columns.clone();
                let text = std::mem::take(&mut self.text).into();
                if let Some(blocks) = self.blocks.last_mut() {
                    blocks.push(CellBlock { rows, columns, text, kind: self.kind });
                }
            }
            _ => {}
        }
    }

    fn push_text(&mut self, text: &str) {
        if self.is_text_cell && self.is_in_paragraph && self.text.len() <= LINE_BYTES_MAX {
            self.text.push_str(text);
        }
    }
}

/// Returns whether an element is a comment, a drawing or a history. Their text is no value of a cell.
fn is_aside(name: &str) -> bool {
    name.starts_with("draw:")
        || matches!(name, "office:annotation" | "table:tracked-changes" | "table:dde-links")
}

fn find_attribute(tag: &BytesStart<'_>, name: &str) -> Option<String> {
    let attribute = tag.try_get_attribute(name).ok()??;
    Some(decode_html_entities(&attribute.value).into_owned())
}

/// Returns the number of repeats in an attribute, or 1 without one.
fn read_count(tag: &BytesStart<'_>, name: &str) -> u32 {
    let count = find_attribute(tag, name).and_then(|text| text.parse::<u64>().ok());
    count.map_or(1, |count| count.min(1 << 30) as u32)
}

fn range_after(last: &Range<u32>, count: u32) -> Range<u32> {
    last.end..last.end.saturating_add(count)
}

/// Returns the value that the attributes of a cell give. An error is empty.
fn read_value(tag: &BytesStart<'_>) -> Option<(String, CellKind)> {
    let mut value = None;
    let mut kind = CellKind::Text;
    for attribute in tag.attributes().with_checks(false).map_while(Result::ok) {
        let text = &*attribute.value;
        value = match attribute.key.0 {
            "office:value-type" | "calcext:value-type" if text == "error" => {
                return Some((String::new(), CellKind::Text));
            }
            "office:value" => text.parse().ok().map(float_to_text),
            "office:time-value" => parse_duration(text).map(seconds_to_clock),
            // Day 0 stands for no day.
            "office:date-value" => Some(text.trim_start_matches("1899-12-30T").to_owned()),
            "office:boolean-value" => Some(text.to_lowercase()),
            "office:string-value" => Some(decode_html_entities(text).into_owned()),
            _ => continue,
        };
        kind = if attribute.key.0 == "office:value" { CellKind::Number } else { CellKind::Text };
    }
    Some((value?, kind))
}

/// Returns the seconds of a text such as `PT14H30M00S`.
fn parse_duration(text: &str) -> Option<f64> {
    let span: Span = text.parse().ok()?;
    Some(span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.as_secs_f64())
}
