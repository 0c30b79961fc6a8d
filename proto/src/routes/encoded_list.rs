//! A node's list on its way through the router. Its items stay encoded.
//!
//! A list of 20 has some 300 texts. Decoding would allocate and copy each of them, only to write it again. Here gRPC gets
//! the node's bytes, and JSON is written straight from them. The reader expects the fields in the order of their numbers,
//! as nodes write them. Any other list is decoded as usual.

#[cfg(test)]
mod tests;

use bytes::Bytes;
use prost::{DecodeError, Message as _};

use super::AnyAnswer;
use super::sparse_json::write_without_nulls;
use crate::failure::Failure;
use crate::v1;

/// The numbers of the fields in `api.proto`.
mod field {
    pub(super) const ITEMS: u8 = 1;

    pub(super) const ITEM: u8 = 1;
    pub(super) const SCORE: u8 = 2;
    pub(super) const TITLE: u8 = 3;
    pub(super) const WHY: u8 = 4;
    pub(super) const ATTRIBUTES: u8 = 5;

    pub(super) const SIGNAL: u8 = 1;
    pub(super) const TEXT: u8 = 2;
    pub(super) const FROM: u8 = 3;
    pub(super) const KEY: u8 = 4;
    pub(super) const VALUES: u8 = 5;

    pub(super) const MAP_KEY: u8 = 1;
    pub(super) const MAP_VALUE: u8 = 2;
}

const WIRE_TYPE_DOUBLE: u8 = 1;
const WIRE_TYPE_BYTES: u8 = 2;
/// The start of a list's JSON.
const JSON_START: &[u8] = br#"{"items":["#;

/// The answer of [`Operation::Recommend`](super::Operation::Recommend).
pub struct EncodedList {
    items: Bytes,
    /// All fields after the items.
    pub rest: v1::RecommendResponse,
}

impl EncodedList {
    pub(super) fn from_protobuf(mut message: Bytes) -> Result<Self, DecodeError> {
        let mut fields = FieldReader(&message);
        while fields.take_bytes(field::ITEMS).is_some() {}
        let rest = v1::RecommendResponse::decode(fields.0)?;
        message.truncate(message.len() - fields.0.len());
        Ok(Self { items: message, rest })
    }

    /// Returns `None` if a field is unknown, damaged or out of order.
    fn transcode_to_json(&self) -> Option<Vec<u8>> {
        let mut json = JsonWriter(write_without_nulls(&self.rest).ok()?);
        if !self.rest.items.is_empty() || !json.0.starts_with(JSON_START) {
            return None;
        }
        let end = json.0.split_off(JSON_START.len());
        json.write_repeated(&mut FieldReader(&self.items), field::ITEMS, JsonWriter::write_item)?;
        json.0.extend_from_slice(&end);
        Some(json.0)
    }
}

impl AnyAnswer for EncodedList {
    fn to_protobuf(&self) -> Bytes {
        [&*self.items, &self.rest.encode_to_vec()].concat().into()
    }

    fn to_json(&self) -> Result<Vec<u8>, Failure> {
        match self.transcode_to_json() {
            Some(json) => Ok(json),
            None => v1::RecommendResponse::decode(self.to_protobuf())
                .map_err(Failure::broken)?
                .to_json(),
        }
    }
}

/// The unread fields of a message. Each method takes the next field only if it has the given number.
struct FieldReader<'a>(&'a [u8]);

impl<'a> FieldReader<'a> {
    fn skip_tag(&self, number: u8, wire_type: u8) -> Option<&'a [u8]> {
        let (tag, rest) = self.0.split_first()?;
        (*tag == (number << 3) | wire_type).then_some(rest)
    }

    fn take_bytes(&mut self, number: u8) -> Option<&'a [u8]> {
        let mut rest = self.skip_tag(number, WIRE_TYPE_BYTES)?;
        let length = prost::decode_length_delimiter(&mut rest).ok()?;
        let (value, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some(value)
    }

    fn take_double(&mut self, number: u8) -> Option<f64> {
        let (value, rest) = self.skip_tag(number, WIRE_TYPE_DOUBLE)?.split_first_chunk()?;
        self.0 = rest;
        Some(f64::from_le_bytes(*value))
    }

    fn expect_end(self) -> Option<()> {
        self.0.is_empty().then_some(())
    }
}

struct JsonWriter(Vec<u8>);

impl JsonWriter {
    fn write_literal(&mut self, json: &str) {
        self.0.extend_from_slice(json.as_bytes());
    }

    /// Writes `before`, and then a text in quotes. Protobuf leaves an empty text out.
    fn write_text(&mut self, before: &str, text: Option<&[u8]>) -> Option<()> {
        self.write_literal(before);
        serde_json::to_writer(&mut self.0, str::from_utf8(text.unwrap_or_default()).ok()?).ok()
    }

    fn write_repeated(
        &mut self,
        fields: &mut FieldReader<'_>,
        number: u8,
        write_one: fn(&mut Self, FieldReader<'_>) -> Option<()>,
    ) -> Option<()> {
        let start = self.0.len();
        while let Some(message) = fields.take_bytes(number) {
            if self.0.len() > start {
                self.0.push(b',');
            }
            write_one(self, FieldReader(message))?;
        }
        Some(())
    }

    fn write_item(&mut self, mut fields: FieldReader<'_>) -> Option<()> {
        self.write_text(r#"{"item":"#, fields.take_bytes(field::ITEM))?;
        let score = fields.take_double(field::SCORE).unwrap_or_default();
        self.write_literal(r#","score":"#);
        serde_json::to_writer(&mut self.0, &serde_json::Number::from_f64(score)?).ok()?;
        self.write_text(r#","title":"#, fields.take_bytes(field::TITLE))?;
        self.write_literal(r#","why":["#);
        self.write_repeated(&mut fields, field::WHY, Self::write_reason)?;
        self.write_literal(r#"],"attributes":"#);
        self.write_attributes(fields)?;
        self.write_literal("}");
        Some(())
    }

    /// Attributes are decoded, since their JSON has rules of its own.
    fn write_attributes(&mut self, mut fields: FieldReader<'_>) -> Option<()> {
        if fields.0.is_empty() {
            self.write_literal("{}");
            return Some(());
        }
        let attributes = v1::RankedItem::decode(fields.0).ok()?.attributes;
        self.0.extend_from_slice(&write_without_nulls(&attributes).ok()?);
        while fields.take_bytes(field::ATTRIBUTES).is_some() {}
        fields.expect_end()
    }

    fn write_reason(&mut self, mut fields: FieldReader<'_>) -> Option<()> {
        self.write_text(r#"{"signal":"#, fields.take_bytes(field::SIGNAL))?;
        self.write_text(r#","text":"#, fields.take_bytes(field::TEXT))?;
        if let Some(from) = fields.take_bytes(field::FROM) {
            self.write_text(r#","from":"#, Some(from))?;
        }
        self.write_text(r#","key":"#, fields.take_bytes(field::KEY))?;
        self.write_literal(r#","values":{"#);
        self.write_repeated(&mut fields, field::VALUES, Self::write_map_entry)?;
        self.write_literal("}}");
        fields.expect_end()
    }

    fn write_map_entry(&mut self, mut fields: FieldReader<'_>) -> Option<()> {
        self.write_text("", fields.take_bytes(field::MAP_KEY))?;
        self.write_text(":", fields.take_bytes(field::MAP_VALUE))?;
        fields.expect_end()
    }
}
