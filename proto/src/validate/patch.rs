//! Checks of partial changes of items.

use super::item::{ItemRecord, validate_item};
use super::{ValidationResult, read_present};
use crate::failure::Failure;
use crate::v1;

/// A checked change of an item.
#[derive(Debug, Clone, PartialEq)]
pub struct PatchRecord {
    /// The id and the new values. An attribute without a value is removed.
    pub values: ItemRecord,
    /// The fields that are replaced. Attributes and the states of SKUs are merged, and are not among them.
    pub fields: Vec<&'static str>,
    /// Whether an unknown item is added.
    pub create: bool,
}

impl PatchRecord {
    /// Returns whether the change only hides or shows an item. Earlier releases can do that too.
    #[must_use]
    pub fn is_availability_only(&self) -> bool {
        self.fields == ["available"] && !self.create && !self.has_merged_values()
    }

    fn has_merged_values(&self) -> bool {
        let ItemRecord { attributes, typed_attributes, skus, .. } = &self.values;
        !(attributes.is_empty() && typed_attributes.is_empty() && skus.is_empty())
    }
}

/// Checks a change of an item.
///
/// # Errors
/// A [`Failure`] that names the invalid field, or says that there is nothing to change.
pub fn validate_patch(found: v1::PatchItemRequest) -> ValidationResult<PatchRecord> {
    let fields = [
        ("available", found.available.is_some()),
        ("hidden", found.hidden.is_some()),
        ("title", found.title.is_some()),
        ("description", found.description.is_some()),
        ("category", !found.category.is_empty()),
        ("language", found.language.is_some()),
        ("creator", found.creator.is_some()),
        ("origin", found.origin.is_some()),
        ("published_at", found.published_at.is_some()),
        ("expires_at", found.expires_at.is_some()),
        ("min_age", found.min_age.is_some()),
        ("barred_in", !found.barred_in.is_empty()),
        ("sensitive", !found.sensitive.is_empty()),
        ("vector", !found.vector.is_empty()),
        ("editorial_rank", found.editorial_rank.is_some()),
        ("series", found.series.is_some()),
        ("episode", found.episode.is_some()),
        ("skus", !found.skus.is_empty()),
        ("former_ids", !found.former_ids.is_empty()),
    ];
    let fields = fields.into_iter().filter_map(|(name, is_set)| is_set.then_some(name)).collect();
    let create = found.create;
    let patch = PatchRecord { values: validate_item(found.into())?, fields, create };
    if patch.fields.is_empty() && !patch.has_merged_values() && !create {
        let message = "a field to change is needed, such as available or attributes";
        return Err(Failure::invalid_field("available", message));
    }
    Ok(patch)
}

impl From<v1::PatchItemRequest> for v1::Item {
    /// Returns the item that has the values of a change, and nothing else.
    fn from(patch: v1::PatchItemRequest) -> Self {
        let list = |list| read_present(list).unwrap_or_default();
        Self {
            item: patch.item,
            title: patch.title.unwrap_or_default(),
            description: patch.description,
            category: list(patch.category),
            language: patch.language,
            creator: patch.creator,
            origin: patch.origin,
            published_at: patch.published_at,
            expires_at: patch.expires_at,
            min_age: patch.min_age.unwrap_or_default(),
            barred_in: list(patch.barred_in),
            sensitive: list(patch.sensitive),
            available: patch.available,
            hidden: patch.hidden,
            public_attributes: Vec::new(),
            vector: patch.vector,
            attributes: Default::default(),
            typed_attributes: patch.attributes,
            editorial_rank: patch.editorial_rank.filter(|rank| *rank > 0),
            skus: list(patch.skus),
            sku_details: patch.sku_details,
            former_ids: list(patch.former_ids),
            is_unconfirmed: None,
            series: patch.series,
            episode: patch.episode,
        }
    }
}
