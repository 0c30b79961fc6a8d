//! Checks of catalog items.

use std::collections::BTreeMap;

use bailiwick_core::ids::{ItemId, Jurisdiction, UnixMillis};
use bailiwick_core::limits;

use super::text::{normalize_text, validate_label, validate_optional_text, validate_text};
use super::time::parse_time;
use super::{ValidationResult, check_len, parse_id, validate_labels, validate_optional};
use crate::failure::Failure;
use crate::v1;

/// The highest minimum age, in years. A higher value is a mistake.
const MIN_AGE_MAX: u32 = 21;

/// A checked item.
#[derive(Debug, Clone, PartialEq)]
pub struct ItemRecord {
    /// The item's id.
    pub item: ItemId,
    /// The title, which may be empty.
    pub title: String,
    /// The categories, each once.
    pub category: Vec<String>,
    /// The language.
    pub language: Option<String>,
    /// The creator.
    pub creator: Option<String>,
    /// The country of origin.
    pub origin: Option<Jurisdiction>,
    /// The time of publication.
    pub published_at: Option<UnixMillis>,
    /// The time from which the item is no longer shown.
    pub expires_at: Option<UnixMillis>,
    /// The minimum age of the viewer, from 0 to 21 years.
    pub min_age: u8,
    /// The jurisdictions where the item may not be shown. Their parts are included.
    pub barred_in: Vec<Jurisdiction>,
    /// False if the item may not be shown anywhere.
    pub available: bool,
    /// The vector, with at most [`limits::VECTOR_DIMENSIONS_MAX`] finite components. It is empty if none was given.
    pub vector: Vec<f32>,
    /// Further attributes, as keys and values.
    pub attributes: BTreeMap<String, String>,
    /// The item's position in the editorial list, from 1.
    pub editorial_rank: Option<u32>,
    /// The sensitive attributes that an interest in the item reveals.
    pub sensitive: Vec<String>,
}

/// Checks an item.
///
/// # Errors
/// A [`Failure`] that names the invalid field.
pub fn validate_item(found: v1::Item) -> ValidationResult<ItemRecord> {
    Ok(ItemRecord {
        item: parse_id("item", &found.item)?,
        title: validate_optional_text("title", found.title, limits::TITLE_BYTES_MAX)?,
        category: validate_categories(found.category)?,
        language: validate_optional(found.language, |text| validate_label("language", text))?,
        creator: validate_optional(found.creator, |t| {
            validate_text("creator", normalize_text(t), limits::TITLE_BYTES_MAX)
        })?,
        origin: validate_optional(found.origin, |text| parse_id("origin", &text))?,
        published_at: parse_time("published_at", found.published_at.as_deref())?,
        expires_at: parse_time("expires_at", found.expires_at.as_deref())?,
        min_age: validate_min_age(found.min_age)?,
        barred_in: parse_barred_jurisdictions(&found.barred_in)?,
        available: found.available.unwrap_or(true),
        vector: validate_vector(found.vector)?,
        attributes: validate_attributes(found.attributes)?,
        editorial_rank: found.editorial_rank.map(validate_editorial_rank).transpose()?,
        sensitive: Vec::from_iter(validate_labels(
            "sensitive",
            &found.sensitive,
            limits::CATEGORIES_MAX,
        )?),
    })
}

fn validate_min_age(years: u32) -> ValidationResult<u8> {
    u8::try_from(years).ok().filter(|_| years <= MIN_AGE_MAX).ok_or_else(|| {
        let words = format!("min_age is {years}, it must be 0 to {MIN_AGE_MAX}");
        Failure::invalid_field("min_age", words)
    })
}

fn validate_editorial_rank(rank: u32) -> ValidationResult<u32> {
    if rank == 0 {
        return Err(Failure::invalid_field(
            "editorial_rank",
            "editorial_rank is 0, the first is 1",
        ));
    }
    Ok(rank)
}

/// Checks categories and keeps their order.
fn validate_categories(found: Vec<String>) -> ValidationResult<Vec<String>> {
    let mut unseen = validate_labels("category", &found, limits::CATEGORIES_MAX)?;
    Ok(found.into_iter().map(normalize_text).filter(|category| unseen.remove(category)).collect())
}

fn parse_barred_jurisdictions(list: &[String]) -> ValidationResult<Vec<Jurisdiction>> {
    // The limit has room for every jurisdiction of the world and its parts.
    check_len("barred_in", list.len(), limits::EXCLUDE_ITEMS_MAX)?;
    list.iter().enumerate().map(|(at, text)| parse_id(&format!("barred_in[{at}]"), text)).collect()
}

fn validate_vector(components: Vec<f32>) -> ValidationResult<Vec<f32>> {
    let (len, max) = (components.len(), limits::VECTOR_DIMENSIONS_MAX);
    if len > max {
        let words = format!("vector has {len} dimensions, at most {max} are allowed");
        return Err(Failure::invalid_field("vector", words));
    }
    if let Some((at, bad)) = components.iter().enumerate().find(|(_, c)| !c.is_finite()) {
        let words = format!("vector[{at}] is {bad}, it must be a finite number");
        return Err(Failure::invalid_field(format!("vector[{at}]"), words));
    }
    // Zeros have no direction. Programs write them for an item without a vector.
    Ok(if components.iter().all(|c| *c == 0.0) { Vec::new() } else { components })
}

fn validate_attributes(
    found: BTreeMap<String, String>,
) -> ValidationResult<BTreeMap<String, String>> {
    check_len("attributes", found.len(), limits::ATTRIBUTES_MAX)?;
    let one = |(key, value): (String, String)| {
        let key = validate_label("attributes", key)?;
        let path = format!("attributes.{key}");
        Ok((key, validate_optional_text(&path, value, limits::ATTRIBUTE_BYTES_MAX)?))
    };
    found.into_iter().map(one).collect()
}
