//! The readers of the fields of public messages in JSON.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize as _, Serializer};

use crate::v1;

/// Reads a field, for which `null` means absent. Go and Java write it for an empty list.
pub(crate) fn read_nullable<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    reader: D,
) -> Result<T, D::Error> {
    Option::deserialize(reader).map(Option::unwrap_or_default)
}

pub(crate) fn read_message<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    reader: D,
) -> Result<Option<T>, D::Error> {
    Ok(Option::deserialize(reader)?.map(|JsonObject(message)| message))
}

pub(crate) fn read_messages<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    reader: D,
) -> Result<Vec<T>, D::Error> {
    let objects: Vec<JsonObject<T>> = read_nullable(reader)?;
    Ok(objects.into_iter().map(|JsonObject(message)| message).collect())
}

pub(crate) fn read_message_map<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    reader: D,
) -> Result<BTreeMap<String, T>, D::Error> {
    let objects: BTreeMap<String, JsonObject<T>> = read_nullable(reader)?;
    Ok(objects.into_iter().map(|(name, JsonObject(message))| (name, message)).collect())
}

/// Reads a list of values to compare. A size is as often `42` as `"42"`.
pub(crate) fn read_texts_or_numbers<'de, D: Deserializer<'de>>(
    reader: D,
) -> Result<Vec<String>, D::Error> {
    let to_text = |value: v1::AttributeValue| {
        let text = value.text.or(value.number.map(|number| number.to_string()));
        text.ok_or_else(|| serde::de::Error::custom("each value must be a text or a number"))
    };
    read_nullable::<_, Vec<_>>(reader)?.into_iter().map(to_text).collect()
}

/// Reads a list for which empty differs from absent. Protobuf can't tell them apart, so there an empty one has one
/// empty text.
pub(crate) fn read_present_list<'de, D: Deserializer<'de>>(
    reader: D,
) -> Result<Vec<String>, D::Error> {
    Ok(Option::deserialize(reader)?.map(crate::validate::mark_present).unwrap_or_default())
}

pub(crate) fn write_present_list<S: Serializer>(
    list: &[String],
    writer: S,
) -> Result<S::Ok, S::Error> {
    let texts: Vec<_> = list.iter().filter(|text| !text.is_empty()).collect();
    (!list.is_empty()).then_some(texts).serialize(writer)
}

/// A message that was written as an object. serde alone would also read a list, as the fields in their order.
struct JsonObject<T>(T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for JsonObject<T> {
    fn deserialize<D: Deserializer<'de>>(reader: D) -> Result<Self, D::Error> {
        reader.deserialize_map(ObjectVisitor(PhantomData)).map(Self)
    }
}

struct ObjectVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for ObjectVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<T, A::Error> {
        T::deserialize(MapAccessDeserializer::new(fields))
    }
}
