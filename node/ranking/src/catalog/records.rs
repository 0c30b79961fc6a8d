//! The records of the catalog, and their conversion to public messages and to ranking's metadata.

use bailiwick_ann::{AnnError, Metric, VectorSpace};
use bailiwick_core::ids::{ItemId, Jurisdiction, UnixMillis};
use bailiwick_core::ranking::{
    AttributeValue, CATEGORY_PATHS, Episode, ItemMetadata, expand_categories,
};
use bailiwick_proto::store::{ItemPatch, SpaceRecord, StoredItem, StoredSku};
use bailiwick_proto::v1;
use bailiwick_proto::validate::{ItemRecord, PatchRecord, normalize_text};

use super::hiding::{HIDING_DATE, date_to_field};
use super::skus::{combine_attributes, is_available, is_in_stock, list_sku_attributes};

/// The version of the catalog's commands and records.
pub const FORMAT: u32 = 1;

/// The metric of the vector space. Scores are cosines.
const METRIC: &str = "cosine";

/// Returns the record of a vector space.
pub fn space_to_record(space: &VectorSpace) -> SpaceRecord {
    let dimensions = u32::try_from(space.dimensions).unwrap_or(u32::MAX);
    SpaceRecord { format: FORMAT, model: space.model.clone(), dimensions, metric: METRIC.into() }
}

/// Returns the vector space that a record describes.
///
/// # Errors
/// [`AnnError::Dimensions`] if there is no such space.
pub(super) fn record_to_space(stored: SpaceRecord) -> Result<VectorSpace, AnnError> {
    let dimensions = usize::try_from(stored.dimensions).unwrap_or(usize::MAX);
    VectorSpace::new(stored.model, dimensions, Metric::Cosine)
}

/// A record has 0 for a time that is absent. So it holds the first moment of 1970 as the next millisecond.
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

/// Returns the record of a checked item.
pub fn item_to_stored(item: ItemRecord) -> StoredItem {
    let mut stored = record_to_values(item);
    drop_null_attributes(&mut stored);
    stored
}

pub(super) fn drop_null_attributes(stored: &mut StoredItem) {
    for attributes in
        stored.skus.iter_mut().map(|sku| &mut sku.attributes).chain([&mut stored.typed_attributes])
    {
        attributes.retain(|_, value| value.borrowed().is_some());
    }
}

/// Returns a checked change as a command holds it.
pub fn patch_to_command(patch: PatchRecord) -> ItemPatch {
    let fields = patch.fields.into_iter().map(str::to_owned).collect();
    ItemPatch { values: Some(record_to_values(patch.values)), fields, create: patch.create }
}

fn record_to_values(item: ItemRecord) -> StoredItem {
    let to_sku = |(sku, v1::SkuDetails { available, attributes }): (ItemId, _)| StoredSku {
        sku: sku.to_string(),
        available,
        attributes,
    };
    let barred_in = item.barred_in.iter().map(|place| place.to_string()).collect();
    StoredItem {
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
        is_withheld: item.is_hidden,
        sku_checksum: None,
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

/// Returns the public form of a record.
pub(super) fn stored_to_item(stored: StoredItem) -> v1::Item {
    let stored = date_to_field(stored);
    let to_details = |sku: StoredSku| {
        (
            sku.sku,
            v1::SkuDetails { available: sku.available.or(Some(true)), attributes: sku.attributes },
        )
    };
    let has_details = |sku: &StoredSku| !is_in_stock(sku) || !sku.attributes.is_empty();
    v1::Item {
        available: Some(is_available(&stored)),
        hidden: stored.is_withheld.then_some(true),
        public_attributes: Vec::new(),
        skus: stored.skus.iter().map(|sku| sku.sku.clone()).collect(),
        sku_details: stored.skus.into_iter().filter(has_details).map(to_details).collect(),
        description: non_empty(stored.description),
        typed_attributes: stored.typed_attributes,
        published_at: ms_to_rfc3339(stored.published_ms),
        expires_at: ms_to_rfc3339(stored.expires_ms),
        item: stored.item,
        title: stored.title,
        category: stored.category,
        language: non_empty(stored.language),
        creator: non_empty(stored.creator),
        origin: non_empty(stored.origin),
        min_age: stored.min_age,
        barred_in: stored.barred_in,
        vector: stored.vector,
        attributes: stored.attributes,
        sensitive: stored.sensitive,
        former_ids: stored.former_ids,
        editorial_rank: (stored.editorial_rank > 0).then_some(stored.editorial_rank),
        is_unconfirmed: None,
        series: non_empty(stored.series),
        episode: stored.episode,
    }
}

/// Returns the item's metadata for ranking. Returns `None` if the record is not well-formed. A leader never
/// proposes such a record.
pub fn stored_to_metadata(stored: &StoredItem) -> Option<ItemMetadata> {
    let read_place = |code| Jurisdiction::new(code).map(|place| place.to_canonical());
    let barred: Result<Vec<_>, _> = stored.barred_in.iter().map(read_place).collect();
    let category: Vec<_> = stored.category.iter().cloned().map(normalize_text).collect();
    let attributes = combine_attributes(stored);
    let imported_paths = match attributes.iter().find(|(name, _)| **name == *CATEGORY_PATHS) {
        Some((_, AttributeValue::Texts(paths))) => paths.as_slice(),
        _ => &[],
    };
    Some(ItemMetadata {
        id: ItemId::new(stored.item.as_str()).ok()?,
        title: normalize_text(stored.title.clone()).into(),
        expanded_categories: expand_categories(&category, imported_paths).into(),
        category: category.into(),
        language: non_empty(normalize_text(stored.language.clone())).map(Into::into),
        creator: non_empty(normalize_text(stored.creator.clone())).map(Into::into),
        origin: (!stored.origin.is_empty())
            .then(|| read_place(&stored.origin).ok())
            .flatten()
            .map(|place| place.as_str().into()),
        published: (stored.published_ms != 0).then_some(UnixMillis(stored.published_ms)),
        added: (stored.added_ms != 0).then_some(UnixMillis(stored.added_ms)),
        expires: if stored.is_withheld {
            Some(HIDING_DATE)
        } else {
            (stored.expires_ms != 0).then_some(UnixMillis(stored.expires_ms))
        },
        min_age: u8::try_from(stored.min_age).ok()?,
        barred_in: barred.ok()?,
        available: is_available(stored),
        description: normalize_text(stored.description.clone()).into(),
        attributes,
        sku_attributes: list_sku_attributes(stored),
        episode: non_empty(stored.series.clone())
            .map(|series| Box::new(Episode { series, number: stored.episode })),
        is_sensitive: !stored.sensitive.is_empty(),
        editorial_rank: (stored.editorial_rank > 0).then_some(stored.editorial_rank),
    })
}
