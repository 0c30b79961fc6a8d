//! The rows of the catalog, and their conversion to public messages and to ranking's metadata.

use bailiwick_ann::{AnnError, Metric, VectorSpace};
use bailiwick_core::ids::{ItemId, Jurisdiction, UnixMillis};
use bailiwick_core::ranking::{
    AttributeValue, CATEGORY_PATHS, Episode, ItemMetadata, expand_categories,
};
use bailiwick_proto::store::{ItemPatch, ItemRow, SpaceRow, StoredSku};
use bailiwick_proto::v1;
use bailiwick_proto::validate::{ItemRecord, PatchRecord, normalize_text};

use super::skus::{combine_attributes, is_available, is_in_stock, list_sku_attributes};

/// The version of the catalog's commands and rows.
pub const FORMAT: u32 = 1;

/// The metric of the vector space. Scores are cosines.
const METRIC: &str = "cosine";

/// Returns the row of a vector space.
pub fn space_to_row(space: &VectorSpace) -> SpaceRow {
    let dimensions = u32::try_from(space.dimensions).unwrap_or(u32::MAX);
    SpaceRow { format: FORMAT, model: space.model.clone(), dimensions, metric: METRIC.into() }
}

/// Returns the vector space that a row describes.
///
/// # Errors
/// [`AnnError::Dimensions`] if there is no such space.
pub(super) fn row_to_space(row: SpaceRow) -> Result<VectorSpace, AnnError> {
    let dimensions = usize::try_from(row.dimensions).unwrap_or(usize::MAX);
    VectorSpace::new(row.model, dimensions, Metric::Cosine)
}

/// A row has 0 for a time that is absent. So it holds the first moment of 1970 as the next millisecond.
const EPOCH_MS: i64 = 1;

fn time_to_ms(time: Option<UnixMillis>) -> i64 {
    time.map_or(0, |time| if time.0 == 0 { EPOCH_MS } else { time.0 })
}

fn ms_to_rfc3339(ms: i64) -> Option<String> {
    if ms == 0 {
        return None;
    }
    let time = jiff::Timestamp::from_millisecond(if ms == EPOCH_MS { 0 } else { ms });
    time.ok().map(|time| time.to_string())
}

/// Returns the row of a checked item.
pub fn record_to_row(item: ItemRecord) -> ItemRow {
    let mut row = record_to_values(item);
    drop_null_attributes(&mut row);
    row
}

pub(super) fn drop_null_attributes(row: &mut ItemRow) {
    for attributes in
        row.skus.iter_mut().map(|sku| &mut sku.attributes).chain([&mut row.typed_attributes])
    {
        attributes.retain(|_, value| value.borrowed().is_some());
    }
}

/// Returns a checked change as a command holds it.
pub fn patch_to_command(patch: PatchRecord) -> ItemPatch {
    let fields = patch.fields.into_iter().map(str::to_owned).collect();
    ItemPatch { values: Some(record_to_values(patch.values)), fields, create: patch.create }
}

fn record_to_values(item: ItemRecord) -> ItemRow {
    let to_sku = |(sku, v1::SkuDetails { available, attributes }): (ItemId, _)| StoredSku {
        sku: sku.to_string(),
        available,
        attributes,
    };
    let barred_in = item.barred_in.iter().map(|place| place.to_string()).collect();
    ItemRow {
        format: FORMAT,
        published_ms: time_to_ms(item.published_at),
        expires_ms: time_to_ms(item.expires_at),
        added_ms: 0,
        item: item.item.to_string(),
        title: item.title,
        category: item.category,
        language: item.language.unwrap_or_default(),
        creator: item.creator.unwrap_or_default(),
        origin: item.origin.map(|place| place.to_string()).unwrap_or_default(),
        min_age: item.min_age.into(),
        barred_in,
        hidden: !item.available,
        vector: item.vector,
        attributes: item.attributes,
        typed_attributes: item.typed_attributes,
        description: item.description,
        skus: item.skus.into_iter().map(to_sku).collect(),
        former_ids: item.former_ids.iter().map(ItemId::to_string).collect(),
        sensitive: item.sensitive,
        series: item.series.unwrap_or_default(),
        episode: item.episode,
        editorial_rank: item.editorial_rank.unwrap_or_default(),
    }
}

fn non_empty(text: String) -> Option<String> {
    Some(text).filter(|t| !t.is_empty())
}

/// Returns the public form of a row.
pub(super) fn row_to_item(row: ItemRow) -> v1::Item {
    let to_details = |sku: StoredSku| {
        (
            sku.sku,
            v1::SkuDetails { available: sku.available.or(Some(true)), attributes: sku.attributes },
        )
    };
    let has_details = |sku: &StoredSku| !is_in_stock(sku) || !sku.attributes.is_empty();
    v1::Item {
        available: Some(is_available(&row)),
        skus: row.skus.iter().map(|sku| sku.sku.clone()).collect(),
        sku_details: row.skus.into_iter().filter(has_details).map(to_details).collect(),
        description: non_empty(row.description),
        typed_attributes: row.typed_attributes,
        published_at: ms_to_rfc3339(row.published_ms),
        expires_at: ms_to_rfc3339(row.expires_ms),
        item: row.item,
        title: row.title,
        category: row.category,
        language: non_empty(row.language),
        creator: non_empty(row.creator),
        origin: non_empty(row.origin),
        min_age: row.min_age,
        barred_in: row.barred_in,
        vector: row.vector,
        attributes: row.attributes,
        sensitive: row.sensitive,
        former_ids: row.former_ids,
        editorial_rank: (row.editorial_rank > 0).then_some(row.editorial_rank),
        is_unconfirmed: None,
        series: non_empty(row.series),
        episode: row.episode,
    }
}

/// Returns the item's metadata for ranking. Returns `None` if the row is not well-formed. A leader never
/// proposes such a row.
pub fn row_to_metadata(row: &ItemRow) -> Option<ItemMetadata> {
    let read_place = |code| Jurisdiction::new(code).map(|place| place.to_canonical());
    let barred: Result<Vec<_>, _> = row.barred_in.iter().map(read_place).collect();
    let category: Vec<_> = row.category.iter().cloned().map(normalize_text).collect();
    let attributes = combine_attributes(row);
    let imported_paths = match attributes.iter().find(|(name, _)| name == CATEGORY_PATHS) {
        Some((_, AttributeValue::Texts(paths))) => paths.as_slice(),
        _ => &[],
    };
    Some(ItemMetadata {
        id: ItemId::new(row.item.as_str()).ok()?,
        title: normalize_text(row.title.clone()),
        expanded_categories: expand_categories(&category, imported_paths),
        category,
        language: non_empty(normalize_text(row.language.clone())),
        creator: non_empty(normalize_text(row.creator.clone())),
        origin: read_place(&row.origin).ok().map(|place| place.to_string()),
        published: (row.published_ms != 0).then_some(UnixMillis(row.published_ms)),
        added: (row.added_ms != 0).then_some(UnixMillis(row.added_ms)),
        expires: (row.expires_ms != 0).then_some(UnixMillis(row.expires_ms)),
        min_age: u8::try_from(row.min_age).ok()?,
        barred_in: barred.ok()?,
        available: is_available(row),
        description: normalize_text(row.description.clone()),
        attributes,
        sku_attributes: list_sku_attributes(row),
        episode: non_empty(row.series.clone())
            .map(|series| Box::new(Episode { series, number: row.episode })),
        is_sensitive: !row.sensitive.is_empty(),
        editorial_rank: (row.editorial_rank > 0).then_some(row.editorial_rank),
    })
}
