//! An item as `GET /v1/items` writes it. Its texts, categories, attributes and SKUs are taken as they are.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{ItemRow, ItemValue, SkuRow};

/// The fields that the rules for other programs' files would change.
#[derive(Deserialize)]
struct ListedItem {
    title: String,
    description: Option<String>,
    creator: Option<String>,
    language: Option<String>,
    series: Option<String>,
    category: Vec<String>,
    #[serde(default)]
    attributes: BTreeMap<String, Option<ItemValue>>,
    skus: Vec<String>,
    sku_details: BTreeMap<String, ListedSku>,
    #[serde(default)]
    former_ids: Vec<String>,
    published_at: Option<String>,
    hidden: Option<bool>,
    /// Only an export has this list.
    public_attributes: Option<Vec<String>>,
}

#[derive(Default, Deserialize)]
struct ListedSku {
    available: Option<bool>,
    #[serde(default)]
    attributes: BTreeMap<String, Option<ItemValue>>,
}

/// Returns the attributes of an exported record, each with whether visitors saw it.
pub(super) fn read_marks(record: &str) -> Vec<(String, bool)> {
    let Ok(ListedItem { attributes, sku_details, public_attributes: Some(public), .. }) =
        serde_json::from_str(record)
    else {
        return Vec::new();
    };
    let of_skus = sku_details.into_values().flat_map(|sku| sku.attributes);
    let names = attributes.into_iter().chain(of_skus).map(|(name, _)| name);
    names.map(|name| (name.clone(), public.contains(&name))).collect()
}

/// Gives an item the fields of its record, which is in JSON.
pub(super) fn restore_fields(item: ItemRow, record: &str) -> Result<ItemRow, String> {
    let ListedItem {
        title,
        description,
        creator,
        language,
        series,
        category,
        attributes,
        skus,
        mut sku_details,
        former_ids,
        published_at,
        hidden,
        public_attributes: _,
    } = serde_json::from_str(record)
        .map_err(|_| "not an item as GET /v1/items writes it; check its attributes and SKUs")?;
    let skus = skus.into_iter().map(|sku| {
        let ListedSku { available, attributes } = sku_details.remove(&sku).unwrap_or_default();
        (sku, SkuRow { available, attributes })
    });
    Ok(ItemRow {
        title,
        description,
        creator,
        language,
        series,
        category,
        category_paths: Vec::new(),
        attributes,
        skus: skus.collect(),
        former_ids,
        is_hidden: hidden == Some(true),
        // A draft has a time of publication that never comes.
        is_published: Some(true),
        published_at: item.published_at.clone().or(published_at),
        ..item
    })
}
