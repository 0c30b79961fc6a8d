//! Turns an item of a file into a change that names only the fields for which the file has a column.

use std::collections::BTreeMap;

use bailiwick_core::ranking::CATEGORY_PATHS;
use bailiwick_import::ColumnRole::{self, *};
use bailiwick_import::{ItemFile, ItemRow, ItemValue, REGULAR_PRICE};
use bailiwick_proto::v1;
use bailiwick_proto::validate::mark_present;

use super::args::ItemArgs;
use super::full_export::SOURCE_ATTRIBUTE;

/// Turns the cells of one file into the fields of a change. A blank cell of a table clears its field.
struct PatchFields<'a>(&'a ItemFile);

impl PatchFields<'_> {
    fn is_cleared(&self, role: ColumnRole) -> bool {
        self.0.is_table() && self.0.has_column(role)
    }

    fn convert_text(&self, role: ColumnRole, value: Option<String>) -> Option<String> {
        value.or(self.is_cleared(role).then(String::new))
    }

    fn convert_list(&self, role: ColumnRole, list: Vec<String>) -> Vec<String> {
        if self.is_cleared(role) { mark_present(list) } else { list }
    }

    fn convert_number(&self, roles: &[ColumnRole], value: u32) -> Option<u32> {
        (value > 0 || roles.iter().any(|role| self.is_cleared(*role))).then_some(value)
    }

    fn convert_attributes(
        &self,
        values: BTreeMap<String, Option<ItemValue>>,
    ) -> BTreeMap<String, v1::AttributeValue> {
        let mut attributes = BTreeMap::new();
        for (name, value) in values {
            // The end of a sale clears the regular price, also in a feed.
            if value.is_some() || self.0.is_table() || name == REGULAR_PRICE {
                attributes.insert(name, value.map(value_to_proto).unwrap_or_default());
            }
        }
        attributes
    }
}

/// With `--hide-missing`, each item of the file is on offer, unless a column says otherwise.
pub(super) fn row_to_patch(
    row: ItemRow,
    file: &ItemFile,
    flags: &ItemArgs,
) -> v1::PatchItemRequest {
    let fields = PatchFields(file);
    let mut attributes = fields.convert_attributes(row.attributes);
    if !row.category_paths.is_empty() {
        attributes.insert(CATEGORY_PATHS.to_owned(), row.category_paths.into());
    } else if !row.category.is_empty() {
        attributes.entry(CATEGORY_PATHS.to_owned()).or_default();
    }
    attributes.extend(flags.source.clone().map(|name| (SOURCE_ATTRIBUTE.to_owned(), name.into())));
    let skus = if file.is_partial() {
        Vec::new()
    } else {
        fields.convert_list(Sku, row.skus.keys().cloned().collect())
    };
    let mut sku_details = BTreeMap::new();
    for (sku, own) in row.skus {
        let attributes = fields.convert_attributes(own.attributes);
        sku_details.insert(sku, v1::SkuDetails { available: own.available, attributes });
    }
    v1::PatchItemRequest {
        item: row.item,
        create: !file.is_partial(),
        available: row.is_listed.or(flags.hide_missing.then_some(true)),
        hidden: row.is_hidden.then_some(true),
        title: Some(row.title).filter(|title| !title.is_empty()),
        description: fields.convert_text(Description, row.description),
        category: fields.convert_list(Category, row.category),
        language: fields.convert_text(Language, row.language),
        creator: fields.convert_text(Creator, row.creator),
        origin: fields.convert_text(Origin, row.origin),
        published_at: fields.convert_text(PublishedAt, row.published_at),
        expires_at: fields.convert_text(ExpiresAt, row.expires_at),
        min_age: fields.convert_number(&[MinAge, Adult], row.min_age),
        barred_in: fields.convert_list(BarredIn, row.barred_in),
        sensitive: if row.denies_sensitive { mark_present(row.sensitive) } else { row.sensitive },
        series: fields.convert_text(Series, row.series),
        episode: row.episode,
        vector: row.vector,
        editorial_rank: fields
            .convert_number(&[EditorialRank], row.editorial_rank.unwrap_or_default()),
        attributes,
        skus,
        sku_details,
        former_ids: row.former_ids,
    }
}

fn value_to_proto(value: ItemValue) -> v1::AttributeValue {
    match value {
        ItemValue::Text(text) => text.into(),
        ItemValue::Number(number) => number.into(),
        ItemValue::Texts(texts) => texts.into(),
    }
}
