//! Turns an item of a file into a change that names only the fields for which the file has a column.

use std::collections::BTreeMap;

use bailiwick_import::ColumnRole::{self, *};
use bailiwick_import::{ItemFile, ItemRow, ItemValue, REGULAR_PRICE};
use bailiwick_proto::v1;
use bailiwick_proto::validate::mark_present;

/// `is_full_export` says that each item of the file is on offer, unless a column says otherwise.
pub(super) fn row_to_patch(
    row: ItemRow,
    file: &ItemFile,
    is_full_export: bool,
) -> v1::PatchItemRequest {
    // A blank cell of a table clears its field.
    let is_cleared = |role| file.is_table() && file.has_column(role);
    let text = |role, value: Option<String>| value.or(is_cleared(role).then(String::new));
    let list = |role, list| if is_cleared(role) { mark_present(list) } else { list };
    let number = |roles: &[ColumnRole], value: u32| {
        Some(value).filter(|value| *value > 0 || roles.iter().copied().any(is_cleared))
    };
    let to_attributes = |values: BTreeMap<String, Option<ItemValue>>| {
        // The end of a sale clears the regular price, also in a feed.
        let values = values
            .into_iter()
            .filter(|(name, value)| value.is_some() || file.is_table() || name == REGULAR_PRICE);
        values.map(|(name, value)| (name, value.map(value_to_proto).unwrap_or_default())).collect()
    };
    let skus =
        if file.is_partial() { Vec::new() } else { list(Sku, row.skus.keys().cloned().collect()) };
    let to_details = |(sku, own): (String, bailiwick_import::SkuRow)| {
        (
            sku,
            v1::SkuDetails { available: own.available, attributes: to_attributes(own.attributes) },
        )
    };
    v1::PatchItemRequest {
        item: row.item,
        create: !file.is_partial(),
        available: row.is_listed.or(is_full_export.then_some(true)),
        title: Some(row.title).filter(|title| !title.is_empty()),
        description: text(Description, row.description),
        category: list(Category, row.category),
        language: text(Language, row.language),
        creator: text(Creator, row.creator),
        origin: text(Origin, row.origin),
        published_at: text(PublishedAt, row.published_at),
        expires_at: text(ExpiresAt, row.expires_at),
        min_age: number(&[MinAge, Adult], row.min_age),
        barred_in: list(BarredIn, row.barred_in),
        sensitive: list(Sensitive, row.sensitive),
        vector: row.vector,
        editorial_rank: number(&[EditorialRank], row.editorial_rank.unwrap_or_default()),
        attributes: to_attributes(row.attributes),
        skus,
        sku_details: row.skus.into_iter().map(to_details).collect(),
    }
}

fn value_to_proto(value: ItemValue) -> v1::AttributeValue {
    match value {
        ItemValue::Text(text) => text.into(),
        ItemValue::Number(number) => number.into(),
        ItemValue::Texts(texts) => texts.into(),
    }
}
