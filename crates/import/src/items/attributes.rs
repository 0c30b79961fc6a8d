//! The columns that the caller makes attributes of.

use std::str::FromStr;

use bailiwick_core::limits::ATTRIBUTES_MAX;
use csv::StringRecord;

use super::ItemValue;
use crate::ReadError;
use crate::columns::find_column;
use crate::formats::{LIST_SEPARATOR, Table, list_names};
use crate::values::text::present_value;

/// The import sets up to this many attributes itself, such as `price` and `image`.
const OWN_ATTRIBUTES_MAX: usize = 16;
/// A longer number would lose digits.
const NUMBER_BYTES_MAX: usize = 15;

/// The caller's choice of an attribute, written as `city`, `place=City` or `3`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttributeChoice {
    /// The attribute's name. The default is the column's.
    pub name: Option<String>,
    /// The column's name, or its number from 1.
    pub column: String,
}

impl FromStr for AttributeChoice {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, column) = match text.split_once('=') {
            Some((name, column)) => (Some(name.trim()), column.trim()),
            None => (None, text.trim()),
        };
        if column.is_empty() || name == Some("") {
            return Err("write COLUMN or NAME=COLUMN, as in city or place=City");
        }
        Ok(Self { name: name.map(str::to_owned), column: column.to_owned() })
    }
}

/// A column that becomes an attribute.
pub(super) struct AttributeColumn {
    pub(super) name: String,
    pub(super) column: usize,
    has_numbers: bool,
}

/// Parses a number that has only one reading. `007` is a code, and `1.125` may be a thousand.
fn parse_plain_number(text: &str) -> Option<f64> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = digits.split_once(['.', ',']).unwrap_or((digits, "0"));
    let is_plain = [whole, fraction]
        .iter()
        .all(|part| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit()))
        && (whole == "0" || !whole.starts_with('0') && fraction.len() != 3)
        && whole.len() <= NUMBER_BYTES_MAX;
    text.replace(',', ".").parse().ok().filter(|_| is_plain)
}

pub(super) fn find_attribute_columns(
    table: &Table,
    choices: &[AttributeChoice],
    notes: &mut Vec<String>,
) -> Result<Vec<AttributeColumn>, ReadError> {
    let count_max = ATTRIBUTES_MAX - OWN_ATTRIBUTES_MAX;
    if choices.len() > count_max {
        return Err(ReadError::TooManyAttributes { count: choices.len(), count_max });
    }
    let mut found: Vec<AttributeColumn> = Vec::new();
    for choice in choices {
        let column = find_column(table, &choice.column)?;
        let name = choice.name.clone().unwrap_or_else(|| table.column_name(column).to_owned());
        if found.iter().any(|other| other.name == name && other.column != column) {
            return Err(ReadError::RepeatedAttribute(name));
        }
        let mut values = table.sample_values(column).peekable();
        let has_numbers =
            values.peek().is_some() && values.all(|text| parse_plain_number(text).is_some());
        found.push(AttributeColumn { name, column, has_numbers });
    }
    for (has_numbers, sort) in [(false, "texts"), (true, "numbers")] {
        let names = found.iter().filter(|it| it.has_numbers == has_numbers);
        let names = list_names(names.map(|it| it.name.as_str()), count_max);
        if !names.is_empty() {
            notes.push(format!("These attributes hold {sort}: {names}"));
        }
    }
    Ok(found)
}

impl AttributeColumn {
    pub(super) fn read_value(&self, cells: &StringRecord) -> Option<ItemValue> {
        let cell = present_value(cells.get(self.column)?)?;
        Some(match parse_plain_number(cell).filter(|_| self.has_numbers) {
            Some(number) => ItemValue::Number(number),
            None => cell_to_value(cell),
        })
    }
}

pub(super) fn cell_to_value(cell: &str) -> ItemValue {
    if cell.contains(LIST_SEPARATOR) {
        ItemValue::Texts(cell.split(LIST_SEPARATOR).map(str::to_owned).collect())
    } else {
        ItemValue::Text(cell.to_owned())
    }
}
