//! Checks of catalog items.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::{ItemId, Jurisdiction, UnixMillis};
use bailiwick_core::limits;
use bailiwick_core::ranking::AttributeRef;

use super::text::{
    normalize_text, validate_label, validate_optional_text, validate_prose, validate_text,
};
use super::time::parse_time;
use super::{
    ValidationResult, check_len, parse_id, parse_item_ids, validate_labels, validate_optional,
};
use crate::failure::Failure;
use crate::v1;

/// The highest minimum age, in years. A higher value is a mistake.
const MIN_AGE_MAX: u32 = 21;

type AttributeMap = BTreeMap<String, v1::AttributeValue>;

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
    /// True if the item is never recommended, whatever its other fields say.
    pub is_hidden: bool,
    /// The vector, with at most [`limits::VECTOR_DIMENSIONS_MAX`] finite components. It is empty if none was given.
    pub vector: Vec<f32>,
    /// The attributes that are texts.
    pub attributes: BTreeMap<String, String>,
    /// The other attributes. One without a value counts only in a change.
    pub typed_attributes: AttributeMap,
    /// The description, which may be empty.
    pub description: String,
    /// The SKUs, each once and with its state.
    pub skus: Vec<(ItemId, v1::SkuDetails)>,
    /// The ids that the item had before, each once.
    pub former_ids: Vec<ItemId>,
    /// The item's position in the editorial list, from 1.
    pub editorial_rank: Option<u32>,
    /// The sensitive attributes that an interest in the item reveals.
    pub sensitive: Vec<String>,
    /// The series that the item is an episode of.
    pub series: Option<String>,
    /// The item's number in its series. It is finite, and not negative.
    pub episode: Option<f64>,
}

/// Checks an item.
///
/// # Errors
/// A [`Failure`] that names the invalid field.
pub fn validate_item(found: v1::Item) -> ValidationResult<ItemRecord> {
    let item = parse_id("item", &found.item)?;
    let texts = found.attributes.into_iter().map(|(name, text)| (name, text.into()));
    let mut typed_attributes =
        validate_attributes("attributes", texts.chain(found.typed_attributes).collect())?;
    let texts = typed_attributes.extract_if(.., |_, value| value.text.is_some());
    Ok(ItemRecord {
        skus: validate_skus(&item, &found.skus, found.sku_details)?,
        former_ids: validate_former_ids(&item, &found.former_ids)?,
        item,
        description: validate_prose(
            "description",
            found.description.unwrap_or_default(),
            limits::DESCRIPTION_BYTES_MAX,
        )?,
        title: validate_optional_text("title", found.title, limits::TITLE_BYTES_MAX)?,
        category: validate_categories(found.category)?,
        language: validate_optional(found.language, |text| validate_label("language", text))?,
        creator: validate_optional(found.creator, |t| {
            validate_text("creator", normalize_text(t), limits::TITLE_BYTES_MAX)
        })?,
        series: validate_optional(found.series, |text| {
            validate_text("series", normalize_text(text), limits::TITLE_BYTES_MAX)
        })?,
        episode: found.episode.map(validate_episode).transpose()?,
        origin: validate_optional(found.origin, |text| parse_id("origin", &text))?,
        published_at: parse_time("published_at", found.published_at.as_deref())?,
        expires_at: parse_time("expires_at", found.expires_at.as_deref())?,
        min_age: validate_min_age(found.min_age)?,
        barred_in: parse_barred_jurisdictions(&found.barred_in)?,
        available: found.available.unwrap_or(true),
        is_hidden: found.hidden == Some(true),
        vector: validate_vector(found.vector)?,
        attributes: texts.filter_map(|(name, value)| Some((name, value.text?))).collect(),
        typed_attributes,
        editorial_rank: found.editorial_rank.map(validate_editorial_rank).transpose()?,
        sensitive: validate_labels("sensitive", &found.sensitive, limits::CATEGORIES_MAX)?
            .into_iter()
            .collect(),
    })
}

fn validate_former_ids(item: &ItemId, listed: &[String]) -> ValidationResult<Vec<ItemId>> {
    let mut ids = parse_item_ids("former_ids", listed, limits::FORMER_IDS_MAX)?;
    if ids.contains(item) {
        let message = "former_ids has the item's own id; name only the ids that it had before";
        return Err(Failure::invalid_field("former_ids", message));
    }
    ids.sort_unstable();
    ids.dedup();
    Ok(ids)
}

fn validate_min_age(years: u32) -> ValidationResult<u8> {
    u8::try_from(years).ok().filter(|age| u32::from(*age) <= MIN_AGE_MAX).ok_or_else(|| {
        let message = format!("min_age is {years}, it must be 0 to {MIN_AGE_MAX}");
        Failure::invalid_field("min_age", message)
    })
}

fn validate_episode(number: f64) -> ValidationResult<f64> {
    if number.is_finite() && number >= 0.0 {
        // Minus zero would sort last.
        return Ok(number.abs());
    }
    Err(Failure::invalid_field("episode", format!("episode is {number}, it must be 0 or more")))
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

impl v1::ListItemsRequest {
    /// Returns whether the request asks for the vectors.
    ///
    /// # Errors
    /// A failure that names `include`, if it has another value.
    pub fn includes_vectors(&self) -> ValidationResult<bool> {
        match self.include() {
            "" => Ok(false),
            "vector" => Ok(true),
            _ => Err(Failure::invalid_field("include", "include must be `vector`, or absent")),
        }
    }
}

fn validate_vector(components: Vec<f32>) -> ValidationResult<Vec<f32>> {
    let len = components.len();
    let max = limits::VECTOR_DIMENSIONS_MAX;
    if len > max {
        let message = format!("vector has {len} dimensions, at most {max} are allowed");
        return Err(Failure::invalid_field("vector", message));
    }
    if let Some((at, bad)) = components.iter().enumerate().find(|(_, c)| !c.is_finite()) {
        let message = format!("vector[{at}] is {bad}, it must be a finite number");
        return Err(Failure::invalid_field(format!("vector[{at}]"), message));
    }
    // Zeros have no direction. Programs write them for an item without a vector.
    Ok(if components.iter().all(|c| *c == 0.0) { Vec::new() } else { components })
}

fn validate_attributes(path: &str, found: AttributeMap) -> ValidationResult<AttributeMap> {
    check_len(path, found.len(), limits::ATTRIBUTES_MAX)?;
    let one = |(name, value): (String, v1::AttributeValue)| {
        let name = validate_label(path, name)?;
        value.borrowed().map(|value| check_value(&format!("{path}.{name}"), value)).transpose()?;
        Ok((name, value.borrowed().map(Into::into).unwrap_or_default()))
    };
    found.into_iter().map(one).collect()
}

fn check_value(path: &str, value: AttributeRef<'_>) -> ValidationResult<()> {
    let check_text = |text: &str| {
        validate_optional_text(path, text.to_owned(), limits::ATTRIBUTE_BYTES_MAX).map(drop)
    };
    match value {
        AttributeRef::Text(text) => check_text(text),
        AttributeRef::Texts(texts) => {
            check_len(path, texts.len(), limits::ATTRIBUTE_TEXTS_MAX)?;
            texts.iter().map(String::as_str).try_for_each(check_text)
        }
        AttributeRef::Number(number) if number.is_finite() => Ok(()),
        AttributeRef::Number(number) => Err(Failure::invalid_field(
            path,
            format!("{path} is {number}, it must be a finite number"),
        )),
    }
}

/// Joins both fields that name SKUs. A shop may give a product with one variant the same id twice.
fn validate_skus(
    item: &ItemId,
    listed: &[String],
    mut details: BTreeMap<String, v1::SkuDetails>,
) -> ValidationResult<Vec<(ItemId, v1::SkuDetails)>> {
    let mut ids = parse_item_ids("skus", listed, limits::SKUS_MAX)?;
    ids.extend(
        details.keys().map(|id| parse_id("sku_details", id)).collect::<Result<Vec<_>, _>>()?,
    );
    let mut seen = BTreeSet::new();
    ids.retain(|id| seen.insert(id.clone()));
    check_len("skus", ids.len(), limits::SKUS_MAX)?;
    if ids == [item.clone()] && details.is_empty() {
        return Ok(Vec::new());
    }
    let one = |id: ItemId| {
        let v1::SkuDetails { available, attributes } =
            details.remove(id.as_str()).unwrap_or_default();
        let attributes = validate_attributes(&format!("sku_details.{id}.attributes"), attributes)?;
        Ok((id, v1::SkuDetails { available, attributes }))
    };
    ids.into_iter().map(one).collect()
}

impl ItemRecord {
    /// Returns a sentence on each value that is stored, but may not do what was meant.
    pub fn list_warnings(&self) -> impl Iterator<Item = String> {
        let price = self.attributes.get("price").map(|text| AttributeRef::Text(text));
        let price = price.filter(|price| price.to_number().is_none()).map(|_| {
            "attributes.price is no number, so no range finds the item; write it like 1299.00"
                .into()
        });
        let has_script = |text: &str| text.trim_start().to_lowercase().starts_with("javascript:");
        let scripts = self.attributes.iter().filter(move |(_, text)| has_script(text));
        let scripts = scripts.map(|(name, _)| {
            format!(
                "attributes.{name} begins with `javascript:`; a page must not use it as an address"
            )
        });
        price.into_iter().chain(scripts)
    }
}
