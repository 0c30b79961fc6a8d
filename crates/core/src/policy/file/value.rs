//! Parses single values of a pack file.

use std::collections::BTreeSet;
use std::str::FromStr;

use jiff::civil::Date;
use toml::de::{DeTable, DeValue};

use super::STRICT_ID;
use super::reader::describe_type_mismatch;
use crate::ids::{DomainId, Jurisdiction};
use crate::policy::closed_enum::ClosedEnum;
use crate::policy::domains::DomainSet;
use crate::policy::lattice::{PrivacyEpsilon, Ratio};
use crate::policy::limits::LimitKind;

/// The most characters of a title.
const TEXT_MAX: usize = 400;
/// The most characters of a citation or a duty in schema 2.
pub(super) const PROSE_MAX: usize = 4000;

pub(super) fn text(value: &DeValue<'_>) -> Result<String, String> {
    bounded_text(value, TEXT_MAX)
}

pub(super) fn prose(value: &DeValue<'_>) -> Result<String, String> {
    bounded_text(value, PROSE_MAX)
}

fn bounded_text(value: &DeValue<'_>, chars_max: usize) -> Result<String, String> {
    match value.as_str() {
        Some(text) if text.trim().is_empty() => Err("is empty".to_owned()),
        Some(text) if text.chars().count() > chars_max => {
            Err(format!("has more than {chars_max} characters"))
        }
        Some(text) => Ok(text.to_owned()),
        None => Err(describe_type_mismatch("a text", value)),
    }
}

/// Parses a name: lower-case letters, digits, `_` and `-`.
pub(super) fn name(value: &DeValue<'_>) -> Result<Box<str>, String> {
    let text = text(value)?;
    let ok = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_' || c == '-';
    if text.chars().all(ok) {
        Ok(text.into_boxed_str())
    } else {
        Err(format!("`{text}` is not a name (lower-case letters, digits, `_`, `-`)"))
    }
}

/// Parses a validated id.
pub(super) fn id<T: FromStr<Err: ToString>>(value: &DeValue<'_>) -> Result<T, String> {
    let text = value.as_str().ok_or_else(|| describe_type_mismatch("a text", value))?;
    text.parse::<T>().map_err(|error| error.to_string())
}

pub(super) fn enum_value<T: ClosedEnum>(value: &DeValue<'_>) -> Result<T, String> {
    let text = value.as_str().ok_or_else(|| describe_type_mismatch("a text", value))?;
    T::parse(text).map_err(|error| format!("`{}` is not allowed: {}", error.value, error.allowed))
}

/// Returns a parser for integers from `min` to `max`.
pub(super) fn integer(min: u32, max: u32) -> impl Fn(&DeValue<'_>) -> Result<u32, String> {
    move |value| {
        let number =
            value.as_integer().ok_or_else(|| describe_type_mismatch("a whole number", value))?;
        match i64::from_str_radix(number.as_str(), number.radix()).map(u32::try_from) {
            Ok(Ok(number)) if (min..=max).contains(&number) => Ok(number),
            _ => Err(format!("is {number}, allowed: {min} to {max}")),
        }
    }
}

/// Parses an age in years.
pub(super) fn age(value: &DeValue<'_>) -> Result<u8, String> {
    integer(0, 18)(value).map(|age| u8::try_from(age).unwrap_or(18))
}

pub(super) fn date(value: &DeValue<'_>) -> Result<Date, String> {
    let found = value
        .as_datetime()
        .ok_or_else(|| describe_type_mismatch("a date like 2026-11-22", value))?;
    let (Some(date), None) = (found.date, found.time) else {
        return Err(format!("expected a date alone, like 2026-11-22, found {found}"));
    };
    let parts = (i16::try_from(date.year), i8::try_from(date.month), i8::try_from(date.day));
    let (Ok(year), Ok(month), Ok(day)) = parts else {
        return Err(format!("{found} is not a date"));
    };
    Date::new(year, month, day).map_err(|error| format!("{found} is not a date: {error}"))
}

fn parse_float(value: &DeValue<'_>) -> Result<f64, String> {
    let text = match value {
        DeValue::Float(number) => number.as_str(),
        DeValue::Integer(number) if number.radix() == 10 => number.as_str(),
        other => return Err(describe_type_mismatch("a number", other)),
    };
    text.parse().map_err(|_| describe_type_mismatch("a number", value))
}

pub(super) fn ratio(value: &DeValue<'_>) -> Result<Ratio, String> {
    let number = parse_float(value)?;
    Ratio::new(number).ok_or_else(|| format!("is {number}, allowed: 0 to 1"))
}

pub(super) fn positive_ratio(value: &DeValue<'_>) -> Result<Ratio, String> {
    match ratio(value)? {
        none if none == Ratio::default() => Err("is 0, allowed: above 0 and up to 1".to_owned()),
        share => Ok(share),
    }
}

pub(super) fn epsilon(value: &DeValue<'_>) -> Result<PrivacyEpsilon, String> {
    let number = parse_float(value)?;
    PrivacyEpsilon::new(number)
        .ok_or_else(|| format!("is {number}, allowed: above 0 and up to 1000"))
}

/// Parses a list of domains, `"all"`, or `{ all_except = [...] }`.
pub(super) fn domains(value: &DeValue<'_>) -> Result<DomainSet, String> {
    match value {
        DeValue::String(text) if text == "all" => Ok(DomainSet::all()),
        DeValue::Array(_) => domain_list(value).map(DomainSet::Only),
        DeValue::Table(table) => all_except(table),
        other => Err(describe_type_mismatch(
            "a list of domains, \"all\" or { all_except = [..] }",
            other,
        )),
    }
}

fn all_except(table: &DeTable<'_>) -> Result<DomainSet, String> {
    match (table.len(), table.get("all_except")) {
        (1, Some(list)) => domain_list(list.get_ref()).map(DomainSet::AllExcept),
        _ => Err("expected { all_except = [..] } and nothing else".to_owned()),
    }
}

fn domain_list(value: &DeValue<'_>) -> Result<BTreeSet<DomainId>, String> {
    let list =
        value.as_array().ok_or_else(|| describe_type_mismatch("a list of domains", value))?;
    list.iter().map(|element| id(element.get_ref())).collect()
}

pub(super) fn pack_id(value: &DeValue<'_>) -> Result<Jurisdiction, String> {
    let pack: Jurisdiction = id(value)?;
    match pack.as_str() {
        STRICT_ID => Err(format!("`{STRICT_ID}` is built in")),
        id if id.split('-').any(str::is_empty) => Err(format!("`{id}` has an empty part")),
        _ => Ok(pack),
    }
}

/// Parses the code of a place as schema 2 writes it.
pub(super) fn place_code(value: &DeValue<'_>) -> Result<Jurisdiction, String> {
    let is_plain = |c: &char| c.is_ascii_uppercase() || c.is_ascii_digit() || *c == '-';
    match value.as_str().and_then(|text| text.chars().find(|c| !is_plain(c))) {
        Some(found) => Err(format!(
            "has {found:?} (U+{:04X}): type the code with the Latin capitals A-Z, digits and `-`",
            u32::from(found)
        )),
        None => pack_id(value),
    }
}

pub(super) fn limit(kind: LimitKind) -> impl Fn(&DeValue<'_>) -> Result<u32, String> {
    let (min, max) = kind.bounds();
    integer(min, max)
}
