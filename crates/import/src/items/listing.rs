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
}

#[derive(Default, Deserialize)]
struct ListedSku {
    available: Option<bool>,
    #[serde(default)]
    attributes: BTreeMap<String, Option<ItemValue>>,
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
        ..item
    })
}
