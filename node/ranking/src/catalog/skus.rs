//! The effect of an item's SKUs on the item: whether it is available, and the attributes that filters read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bailiwick_core::ranking::{AttributeRef, AttributeValue, ItemMetadata};
use bailiwick_proto::store::{StoredItem, StoredSku};
use bailiwick_proto::validate::normalize_text;

pub(super) fn is_in_stock(sku: &StoredSku) -> bool {
    sku.available != Some(false)
}

/// Returns whether an item may be shown. One with SKUs needs one of them in stock.
pub(super) fn is_available(row: &StoredItem) -> bool {
    !row.hidden && (row.skus.is_empty() || row.skus.iter().any(is_in_stock))
}

/// Returns the attributes that hold for an item, sorted by name. Where SKUs in stock have their own values, the item
/// has all of these, or the lowest price. So a filter on sizes skips a size that is sold out.
pub(super) fn combine_attributes(row: &StoredItem) -> Box<[(Arc<str>, AttributeValue)]> {
    let own = list_own_values(row);
    let in_stock = || row.skus.iter().filter(|sku| is_in_stock(sku));
    let mut names: Vec<_> =
        own.keys().copied().chain(in_stock().flat_map(|sku| sku.attributes.keys())).collect();
    names.sort_unstable();
    names.dedup();
    let combine = |name: &String| {
        let fallback = own.get(name).copied();
        let values = in_stock()
            .filter_map(|sku| sku.attributes.get(name).map_or(fallback, |own| own.borrowed()));
        let mut values: Vec<_> = values.collect();
        values.dedup();
        let value = match values.as_slice() {
            [] => normalize_value(fallback?),
            [only] => normalize_value(*only),
            several => combine_values(name, several),
        };
        Some((name.as_str().into(), value))
    };
    names.into_iter().filter_map(combine).collect()
}

/// Returns the attributes in which the SKUs in stock differ, each with the value of every such SKU.
pub(super) fn list_sku_attributes(
    row: &StoredItem,
) -> Box<[(String, Vec<Option<AttributeValue>>)]> {
    if row.skus.is_empty() {
        return Box::default();
    }
    let own = list_own_values(row);
    let in_stock = || row.skus.iter().filter(|sku| is_in_stock(sku));
    let list_values = |name: &String| {
        let fallback = own.get(name).copied();
        let values =
            in_stock().map(|sku| sku.attributes.get(name).map_or(fallback, |own| own.borrowed()));
        let values: Vec<_> = values.collect();
        let varies = values.iter().any(|value| Some(value) != values.first())
            && !ItemMetadata::FIELD_NAMES.contains(&name.as_str());
        varies
            .then(|| (name.clone(), values.into_iter().map(|it| it.map(normalize_value)).collect()))
    };
    let names: BTreeSet<_> = in_stock().flat_map(|sku| sku.attributes.keys()).collect();
    names.into_iter().filter_map(list_values).collect()
}

fn list_own_values(row: &StoredItem) -> BTreeMap<&String, AttributeRef<'_>> {
    let texts = row.attributes.iter().map(|(name, text)| (name, AttributeRef::Text(text)));
    let typed =
        row.typed_attributes.iter().filter_map(|(name, value)| Some((name, value.borrowed()?)));
    texts.chain(typed).collect()
}

fn normalize_value(value: AttributeRef<'_>) -> AttributeValue {
    match value {
        AttributeRef::Text(text) => AttributeValue::Text(normalize_text(text.to_owned())),
        AttributeRef::Number(number) => AttributeValue::Number(number),
        AttributeRef::Texts(texts) => {
            AttributeValue::Texts(texts.iter().cloned().map(normalize_text).collect())
        }
    }
}

fn combine_values(name: &str, values: &[AttributeRef<'_>]) -> AttributeValue {
    let lowest = values.iter().filter_map(|value| value.to_number()).min_by(f64::total_cmp);
    if name == "price"
        && let Some(price) = lowest
    {
        return AttributeValue::Number(price);
    }
    let mut seen = BTreeSet::new();
    let texts =
        values.iter().flat_map(|value| value.texts()).filter(|text| seen.insert(text.clone()));
    AttributeValue::Texts(texts.map(|text| normalize_text(text.into_owned())).collect())
}
