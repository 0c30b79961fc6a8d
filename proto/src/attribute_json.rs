//! Attributes in JSON, where each is a plain text, number or list.
//!
//! gRPC released an item's attributes as a map of texts, so other values have a second map there. JSON joins the two.

use std::borrow::Cow;
use std::fmt;

use bailiwick_core::ranking::AttributeRef;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::v1::{AttributeValue, Item, TextList};

/// All whole numbers below this one are exact as floats.
const EXACT_WHOLE_MAX: f64 = (1_u64 << 53) as f64;

impl AttributeValue {
    /// Borrows the value. Returns `None` for `null`.
    #[must_use]
    pub fn borrowed(&self) -> Option<AttributeRef<'_>> {
        let list = self.list.as_ref().map(|list| AttributeRef::Texts(&list.texts));
        self.text
            .as_ref()
            .map(|text| AttributeRef::Text(text))
            .or(self.number.map(AttributeRef::Number))
            .or(list)
    }
}

impl From<AttributeRef<'_>> for AttributeValue {
    fn from(value: AttributeRef<'_>) -> Self {
        match value {
            AttributeRef::Text(text) => text.to_owned().into(),
            AttributeRef::Number(number) => number.into(),
            AttributeRef::Texts(texts) => texts.to_vec().into(),
        }
    }
}

impl From<String> for AttributeValue {
    fn from(text: String) -> Self {
        Self { text: Some(text), ..Self::default() }
    }
}

impl From<f64> for AttributeValue {
    fn from(number: f64) -> Self {
        Self { number: Some(number), ..Self::default() }
    }
}

impl From<Vec<String>> for AttributeValue {
    fn from(texts: Vec<String>) -> Self {
        Self { list: Some(TextList { texts }), ..Self::default() }
    }
}

impl Serialize for AttributeValue {
    fn serialize<S: Serializer>(&self, writer: S) -> Result<S::Ok, S::Error> {
        match self.borrowed() {
            None => writer.serialize_none(),
            Some(AttributeRef::Text(text)) => text.serialize(writer),
            Some(AttributeRef::Texts(texts)) => texts.serialize(writer),
            Some(AttributeRef::Number(number))
                if number.fract() == 0.0 && number.abs() <= EXACT_WHOLE_MAX =>
            {
                writer.serialize_i64(number as i64)
            }
            Some(AttributeRef::Number(number)) => writer.serialize_f64(number),
        }
    }
}

impl<'de> Deserialize<'de> for AttributeValue {
    fn deserialize<D: Deserializer<'de>>(reader: D) -> Result<Self, D::Error> {
        reader.deserialize_any(ValueVisitor)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = AttributeValue;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a text, a number or a list of texts")
    }

    fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
        Ok(AttributeValue::default())
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        Ok(text.to_owned().into())
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<Self::Value, E> {
        Ok(number.into())
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Self::Value, E> {
        if number.unsigned_abs() <= EXACT_WHOLE_MAX as u64 {
            self.visit_f64(number as f64)
        } else {
            Err(E::custom("the number would lose digits; send it as a text"))
        }
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Self::Value, E> {
        self.visit_i64(i64::try_from(number).unwrap_or(i64::MAX))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let texts = std::iter::from_fn(|| list.next_element::<String>().transpose());
        texts.collect::<Result<Vec<_>, _>>().map(Into::into)
    }
}

impl JsonSchema for AttributeValue {
    fn schema_name() -> Cow<'static, str> {
        "AttributeValue".into()
    }

    /// Names the types that a value can't have. For a union of the others, OpenAPI Generator writes an empty class
    /// in PHP, Kotlin and Swift, which drops the value. For this form it takes the language's type for any JSON.
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "A text, a number or a list of texts. In a change, `null` removes the attribute.",
            "not": { "type": ["boolean", "object"] },
            "items": { "type": "string" },
        })
    }
}

impl Serialize for Item {
    fn serialize<S: Serializer>(&self, writer: S) -> Result<S::Ok, S::Error> {
        let mut joined = Cow::Borrowed(self);
        for (name, text) in &self.attributes {
            joined.to_mut().typed_attributes.entry(name.clone()).or_insert(text.clone().into());
        }
        Self::serialize(&joined, writer)
    }
}

impl<'de> Deserialize<'de> for Item {
    fn deserialize<D: Deserializer<'de>>(reader: D) -> Result<Self, D::Error> {
        let mut item = Self::deserialize(reader)?;
        let texts = item.typed_attributes.extract_if(.., |_, value| value.text.is_some());
        item.attributes = texts.filter_map(|(name, value)| Some((name, value.text?))).collect();
        Ok(item)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::validate::read_json;

    #[test]
    fn attributes_come_back_as_they_were_sent_and_texts_stay_in_the_released_map() {
        let sent = json!({"price": 19.9, "stock": 3, "size": "042", "tags": ["eco"], "none": []});
        let item: Item = read_json(json!({"attributes": sent}).to_string().as_bytes()).unwrap();
        assert_eq!(item.attributes.values().collect::<Vec<_>>(), ["042"]);
        assert_eq!(serde_json::to_value(&item).unwrap()["attributes"], sent);
        let refusal = read_json::<Item>(br#"{"attributes": {"eco": true}}"#).unwrap_err();
        assert_eq!(refusal.field.as_deref(), Some("attributes.eco"));
    }
}
