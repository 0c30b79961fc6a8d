//! Parquet. The number of a row, from 1, stands for its line.

use std::sync::Arc;

use jiff::Timestamp;
use jiff::tz::Offset;
use parquet::basic::{ConvertedType, LogicalType};
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::record::reader::RowIter;
use parquet::record::{Field, Row};
use parquet::schema::types::Type;

use super::input::InputFile;
use super::nested::{NestedValue, RecordSource, RecordVisitor};
use crate::ReadError;
use crate::values::number::float_to_text;

pub(super) struct ParquetRecords(pub(super) InputFile);

impl RecordSource for ParquetRecords {
    fn describe_format(&self) -> String {
        "Parquet".to_owned()
    }

    fn scan_records(&self, visit: RecordVisitor<'_>) -> Result<Option<u64>, ReadError> {
        let reader = SerializedFileReader::new(self.0.rewind_file()?)
            .map_err(|error| ReadError::damaged(1, error))?;
        let schema =
            select_readable(reader.metadata().file_metadata().schema()).ok_or(ReadError::NoRows)?;
        let rows = RowIter::from_file(Some(schema.clone()), &reader)
            .map_err(|error| ReadError::damaged(1, error))?;
        for (line, row) in (1..).zip(rows) {
            let row = row.map_err(|error| ReadError::damaged(line, error))?;
            if visit(line, Ok(row_to_value(&row, &schema))).is_break() {
                break;
            }
        }
        Ok(None)
    }
}

/// Returns a type without its intervals, on which the crate's reader of rows panics. No role could use one.
fn select_readable(schema: &Type) -> Option<Type> {
    let Type::GroupType { basic_info, fields } = schema else {
        let is_interval = schema.get_basic_info().converted_type() == ConvertedType::INTERVAL;
        return (!is_interval).then(|| schema.clone());
    };
    let fields: Vec<_> = fields.iter().filter_map(|it| select_readable(it)).map(Arc::new).collect();
    (!fields.is_empty()).then(|| Type::GroupType { basic_info: basic_info.clone(), fields })
}

/// Lists a type, its last field, the last field of that, and so on. Lists and maps wrap their values in such groups.
fn unwrap_type(schema: &Type) -> impl Iterator<Item = &Type> {
    std::iter::successors(Some(schema), |outer| {
        outer.is_group().then(|| outer.get_fields().last())?.map(|inner| &**inner)
    })
}

fn row_to_value(row: &Row, schema: &Type) -> NestedValue {
    let names = || row.get_column_iter().map(|(name, _)| name.as_str());
    let types = unwrap_type(schema)
        .filter(|group| group.is_group())
        .map(Type::get_fields)
        .find(|types| types.iter().map(|field| field.name()).eq(names()))
        .unwrap_or_default();
    let fields = row.get_column_iter().enumerate().map(|(at, (name, field))| {
        (name.clone(), field_to_value(field, types.get(at).map_or(schema, |inner| inner)))
    });
    NestedValue::Object(fields.collect())
}

fn field_to_value(field: &Field, schema: &Type) -> NestedValue {
    match field {
        Field::Group(row) => row_to_value(row, schema),
        Field::ListInternal(list) => NestedValue::List(
            list.elements().iter().map(|part| field_to_value(part, schema)).collect(),
        ),
        Field::MapInternal(map) => NestedValue::Object(
            map.entries()
                .iter()
                .map(|(key, value)| (field_to_text(key, None), field_to_value(value, schema)))
                .collect(),
        ),
        Field::Float(_) | Field::Double(_) | Field::Decimal(_) => {
            NestedValue::Number(field_to_text(field, None))
        }
        other => {
            let leaf = unwrap_type(schema).last().unwrap_or(schema);
            NestedValue::Text(field_to_text(other, leaf.get_basic_info().logical_type_ref()))
        }
    }
}

/// Writes a day and a local time without a zone, so that the caller's zone holds. Only the schema marks a time as local.
fn field_to_text(field: &Field, logical_type: Option<&LogicalType>) -> String {
    let is_local =
        matches!(logical_type, Some(LogicalType::Timestamp(time)) if !time.is_adjusted_to_u_t_c);
    let time_to_text = |time: Result<Timestamp, _>| match time {
        Ok(time) if matches!(field, Field::Date(_)) => {
            Offset::UTC.to_datetime(time).date().to_string()
        }
        Ok(time) if is_local => Offset::UTC.to_datetime(time).to_string(),
        Ok(time) => time.to_string(),
        Err(_) => "out of range".to_owned(),
    };
    match field {
        // The crate gives nanoseconds as plain numbers.
        Field::Long(time) if is_local => time_to_text(Timestamp::from_nanosecond((*time).into())),
        Field::Null => String::new(),
        Field::Str(text) => text.clone(),
        Field::Bytes(bytes) => bytes_to_text(bytes.data()),
        Field::Float(number) => number.to_string(),
        Field::Double(number) => float_to_text(*number),
        Field::Decimal(_) => field.to_string().trim_end_matches('.').to_owned(),
        Field::Date(days) => time_to_text(Timestamp::from_second(i64::from(*days) * 86_400)),
        Field::TimestampMillis(time) => time_to_text(Timestamp::from_millisecond(*time)),
        Field::TimestampMicros(time) => time_to_text(Timestamp::from_microsecond(*time)),
        other => other.to_string(),
    }
}

/// Returns text as it is, 16 other bytes as a UUID, and the rest in hexadecimal digits.
fn bytes_to_text(bytes: &[u8]) -> String {
    if let Some(text) = str::from_utf8(bytes).ok().filter(|text| !text.contains(char::is_control)) {
        return text.to_owned();
    }
    let dash = |at| if bytes.len() == 16 && [4, 6, 8, 10].contains(&at) { "-" } else { "" };
    bytes.iter().enumerate().map(|(at, byte)| format!("{}{byte:02x}", dash(at))).collect()
}
