//! A catalog for the sweeps, with generated values for the attributes that a public split lacks.
//!
//! A split has only users and items. Every fourth item counts as local. Trained vectors replace categories and
//! creators: items with the same signs in the first 3 values share a category, and in the first 8 values a creator.
//! The number of an item replaces its age.

use std::collections::BTreeMap;

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::ranking::{CategoryDistribution, ItemIndex, ItemLookup, ItemMetadata};
use bailiwick_learning::EmbeddingModel;

use crate::eval::report::metrics::mean;

/// Every n-th item counts as local.
pub(super) const LOCAL_ITEM_STRIDE: usize = 4;
pub(super) const LOCAL_ORIGIN: &str = "ZZ";
/// The number of vector values whose signs form a category, and a creator.
const CATEGORY_SIGNS: usize = 3;
const CREATOR_SIGNS: usize = 8;

/// The note that reports print beside results that rest on generated attributes.
pub(super) const SYNTHETIC_NOTE: &str = "categories and creators are made up from the signs of 3 and 8 vector \
                               values, ages from item numbers";

/// The items of a model, with generated attributes.
pub(super) struct SyntheticCatalog<'a> {
    item_metadata: Vec<Option<ItemMetadata>>,
    rows_by_creator: BTreeMap<String, usize>,
    model: &'a EmbeddingModel,
}

impl ItemLookup for SyntheticCatalog<'_> {
    fn metadata(&self, row: ItemIndex) -> Option<&ItemMetadata> {
        self.item_metadata.get(row as usize)?.as_ref()
    }

    fn count_creator_items(&self, creator: &str) -> usize {
        self.rows_by_creator.get(creator).copied().unwrap_or_default()
    }

    fn vector(&self, row: ItemIndex) -> Option<&[f32]> {
        self.model.embedding(row)
    }
}

impl<'a> SyntheticCatalog<'a> {
    pub(super) fn from_model(model: &'a EmbeddingModel, items: usize) -> Self {
        let item_metadata: Vec<_> =
            (0..items).map(|item| build_item_metadata(model, item)).collect();
        let mut rows_by_creator = BTreeMap::new();
        for creator in item_metadata.iter().flatten().filter_map(|item| item.creator.clone()) {
            *rows_by_creator.entry(creator.to_string()).or_default() += 1;
        }
        Self { item_metadata, rows_by_creator, model }
    }

    /// Returns the mean number of items that a slate's creators have in the catalog.
    pub(super) fn mean_creator_size(&self, rows: &[ItemIndex]) -> f64 {
        let creators = rows.iter().filter_map(|row| self.metadata(*row)?.creator.as_deref());
        mean(creators.map(|creator| self.count_creator_items(creator) as f64))
    }

    pub(super) fn local_share(&self, rows: &[ItemIndex]) -> f64 {
        mean(rows.iter().map(|row| f64::from(u8::from(is_local(*row as usize)))))
    }

    /// Returns the category distribution of a history.
    pub(super) fn category_distribution(&self, taken: &[u32]) -> CategoryDistribution {
        CategoryDistribution::from_items(self, taken.iter().map(|row| (*row, 1.0)))
    }

    /// Returns the time from which ages count. The last item is new at this time, and the first one is the oldest.
    pub(super) fn reference_time(&self) -> UnixMillis {
        UnixMillis(i64::try_from(self.item_metadata.len()).unwrap_or(i64::MAX))
    }

    /// Returns the share of a slate's items by its most frequent creator.
    pub(super) fn creator_share(&self, rows: &[ItemIndex]) -> f64 {
        let creator =
            |row: &ItemIndex| self.metadata(*row).and_then(|metadata| metadata.creator.as_deref());
        let items =
            |row: &ItemIndex| rows.iter().filter(|other| creator(other) == creator(row)).count();
        let most = rows.iter().filter(|row| creator(row).is_some()).map(items).max();
        most.unwrap_or_default() as f64 / rows.len().max(1) as f64
    }

    /// Returns the mean age of a slate's items, relative to the oldest item.
    pub(super) fn mean_item_age(&self, rows: &[ItemIndex]) -> f64 {
        let items = self.item_metadata.len().max(1) as f64;
        mean(rows.iter().map(|row| 1.0 - f64::from(*row) / items))
    }
}

fn build_item_metadata(model: &EmbeddingModel, number: usize) -> Option<ItemMetadata> {
    let id = ItemId::new(number.to_string()).ok()?;
    let origin = is_local(number).then(|| LOCAL_ORIGIN.to_owned());
    let signs = |values: usize| {
        let vector = model.target_vectors().row(number).unwrap_or_default().iter().take(values);
        // An item that the model knows nothing about gets no category and no creator.
        let is_trained = vector.clone().any(|value| *value != 0.0);
        is_trained
            .then(|| vector.map(|value| if *value < 0.0 { '-' } else { '+' }).collect::<String>())
    };
    Some(ItemMetadata {
        origin: origin.map(Into::into),
        category: signs(CATEGORY_SIGNS).into_iter().collect(),
        creator: signs(CREATOR_SIGNS).map(Into::into),
        published: i64::try_from(number).ok().map(UnixMillis),
        ..ItemMetadata::new(id)
    })
}

pub(super) fn is_local(item: usize) -> bool {
    item.is_multiple_of(LOCAL_ITEM_STRIDE)
}
