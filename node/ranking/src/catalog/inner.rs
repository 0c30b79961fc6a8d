//! The catalog's state in memory, and its updates from changed records.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::ranking::{ItemIndex, ItemMetadata};
use bailiwick_learning::TextIndex;
use bailiwick_proto::store::{
    GenerationManifest, NamedRowRecord, PrivateAttributesRecord, SpaceRecord, StoredItem,
};
use bailiwick_proto::validate::{AttributeAccess, NamedRow, validate_row};
use bytes::Bytes;
use foldhash::{HashMap, HashSet};
use prost::Message as _;

use super::columns::ItemColumns;
use super::dated_items::{DatedItems, ItemsByName, SortTime, date_item};
use super::item_rows::join_item;
use super::item_table::{CatalogEntry, ItemTable};
use super::item_vectors::ItemVectors;
use super::key::CatalogKey;
use super::recency::UploadTimes;
use super::records;
use super::series::SeriesIndex;
use super::shared_names::SharedNames;
use super::vector_share::VectorShare;
use super::{AttributeMask, CatalogBinding, FormerIds};
use crate::models::{ServedLists, ServedModel};

pub(super) const NEVER_OPEN: UnixMillis = UnixMillis(i64::MAX);

#[derive(Default)]
pub(super) struct CatalogState {
    pub(super) items: ItemTable,
    pub(super) shared_names: SharedNames,
    /// The rows with SKUs of large items, until their item's row is applied.
    pub(super) sku_parts: HashMap<Vec<u8>, Bytes>,
    pub(super) index_by_sku: HashMap<ItemId, ItemIndex>,
    pub(super) former_ids: FormerIds,
    /// The ids and SKUs of sensitive items that were deleted.
    pub(super) sensitive_ids: HashSet<String>,
    /// [`ItemMetadata::open_since`] of each item, with [`NEVER_OPEN`] for none.
    pub(super) open_times: Vec<UnixMillis>,
    pub(super) columns: ItemColumns,
    pub(super) upload_times: UploadTimes,
    /// The rows of recommendations that the operator has defined.
    pub(super) named_rows: BTreeMap<String, NamedRow>,
    pub(super) private_attributes: Vec<String>,
    pub(super) editorial_items: BTreeMap<(u32, ItemId), ItemIndex>,
    pub(super) sort_time: SortTime,
    pub(super) newest_items: DatedItems,
    pub(super) items_by_category: ItemsByName,
    pub(super) items_by_creator: ItemsByName,
    pub(super) series: SeriesIndex,
    /// The number of items by origin.
    pub(super) origin_counts: BTreeMap<String, usize>,
    pub(super) vectors: ItemVectors,
    /// The latest generation of the index that the group has published.
    pub(super) published_generation: Option<Arc<GenerationManifest>>,
    pub(super) vector_share: VectorShare,
    /// Rises with each item or vector that is stored or removed, unless only the item's offer changes.
    pub(super) change_count: usize,
    pub(super) texts: TextIndex,
    pub(super) model: Option<CatalogBinding<ServedModel>>,
    pub(super) lists: Option<CatalogBinding<ServedLists>>,
    pub(super) applied_index: u64,
    /// Rises with each change of items, model or lists.
    pub(super) revision: u64,
    /// Rises in the same way, except with changes of only an item's offer: its stock, its price or a like attribute.
    pub(super) content_revision: u64,
}

impl CatalogState {
    /// Returns the number of items from a place or from a part of it.
    pub(super) fn count_from_origin(&self, place: &str) -> usize {
        let within = self.origin_counts.range(place.to_owned()..);
        let within = within.take_while(|(origin, _)| origin.starts_with(place));
        within.map(|(_, count)| count).sum()
    }

    /// Applies a changed row. The parts of an item's SKUs must come before the item.
    pub(super) fn apply_record(&mut self, key_bytes: &[u8], value: Option<&Bytes>) {
        let key = CatalogKey::from_bytes(key_bytes);
        self.revision += 1;
        if !matches!(
            (key, value),
            (Some(CatalogKey::Item(_)), Some(_)) | (Some(CatalogKey::SkuPart(_)), _)
        ) {
            self.content_revision += 1;
        }
        match (key, value) {
            (Some(CatalogKey::Space), Some(value)) => {
                if let Ok(stored) = SpaceRecord::decode(value.clone()) {
                    self.open_vector_space(stored);
                }
            }
            (Some(CatalogKey::Generation), Some(value)) => {
                self.published_generation =
                    GenerationManifest::decode(value.clone()).ok().map(Arc::new);
            }
            (Some(CatalogKey::Generation), None) => self.published_generation = None,
            (Some(CatalogKey::SkuPart(_)), Some(value)) => {
                self.sku_parts.insert(key_bytes.to_vec(), value.clone());
            }
            (Some(CatalogKey::Item(_)), Some(value)) => match self.decode_item(value) {
                Some(stored) => self.put_item(stored),
                None => tracing::error!("an item's record can't be read"),
            },
            (Some(CatalogKey::Item(item)), None) => {
                if let Ok(item) = ItemId::new(item) {
                    self.remove_item(&item);
                }
            }
            (Some(CatalogKey::SensitiveId(id)), Some(_)) => {
                self.sensitive_ids.insert(id.to_owned());
            }
            (Some(CatalogKey::SensitiveId(id)), None) => {
                self.sensitive_ids.remove(id);
            }
            (Some(CatalogKey::NamedRow(name)), value) => {
                let stored = value.and_then(|value| NamedRowRecord::decode(value.clone()).ok());
                let check = |stored: NamedRowRecord| {
                    Some(validate_row(&stored.definition?).ok()?.with_change(stored.changed_index))
                };
                match stored.and_then(check) {
                    Some(stored) => self.named_rows.insert(name.to_owned(), stored),
                    None => self.named_rows.remove(name),
                };
            }
            (Some(CatalogKey::PrivateAttributes), Some(value)) => {
                match PrivateAttributesRecord::decode(value.clone()) {
                    Ok(stored) => self.set_private_attributes(stored.names),
                    Err(error) => tracing::error!(%error, "the private attributes can't be read"),
                }
            }
            _ => {}
        }
    }

    fn decode_item(&mut self, row: &[u8]) -> Option<StoredItem> {
        let head = StoredItem::decode(row).ok()?;
        let Ok(item) = join_item(head, |key| Ok::<_, Infallible>(self.sku_parts.remove(key)));
        item
    }

    /// Ends a series of changes. If former ids were among them, the model and the lists are bound to the catalog again.
    pub(super) fn resolve_former_ids(&mut self) {
        if self.former_ids.resolve_chains() {
            self.change_count += 1;
            self.content_revision += 1;
            self.model = self.model.as_ref().map(|model| CatalogBinding::new(model.shared(), self));
            self.lists = self.lists.as_ref().map(|lists| CatalogBinding::new(lists.shared(), self));
        }
    }

    fn set_private_attributes(&mut self, names: Vec<String>) {
        let old_names = std::mem::replace(&mut self.private_attributes, names);
        let old_mask = AttributeMask::new(&old_names, AttributeAccess::Public);
        let mask = AttributeMask::new(&self.private_attributes, AttributeAccess::Public);
        if TextIndex::ATTRIBUTES
            .iter()
            .all(|name| mask.is_visible(name) == old_mask.is_visible(name))
        {
            return;
        }
        self.change_count += self.items.len();
        for (at, item) in self.items.iter() {
            self.texts.set_item(at, Some(&mask.mask_texts(item)));
        }
    }

    pub(super) fn open_vector_space(&mut self, stored: SpaceRecord) {
        if self.vectors.open_space(stored) {
            self.change_count += self.items.len();
        }
    }

    pub(super) fn put_item(&mut self, stored: StoredItem) {
        let Some(mut metadata) = records::stored_to_metadata(&stored) else { return };
        self.shared_names.intern_item(&mut metadata);
        let at = self.get_or_assign_index(&metadata.id);
        let old = self.items.replace_entry(at, None);
        let skus: Box<[_]> = stored.skus.iter().filter_map(|own| own.sku.parse().ok()).collect();
        let has_new_vector = self.vectors.set_vector(at, &stored.vector);
        let has_same_fields = old.as_ref().is_some_and(|old| {
            old.skus == skus
                && has_same_lookups(&old.metadata, &metadata)
                && old.metadata.is_sensitive == metadata.is_sensitive
                && old.metadata.language == metadata.language
        });
        if has_new_vector || !has_same_fields {
            self.content_revision += 1;
            self.change_count += 1;
        }

        self.update_lookups(at, old.as_ref().map(|old| &old.metadata), Some(&metadata));
        self.update_skus(at, old.as_ref().map_or(&[], |old| &old.skus), &skus);
        let former_ids = stored.former_ids.iter().filter_map(|id| id.parse().ok()).collect();
        self.former_ids.set_item(&metadata.id, former_ids);
        self.items.replace_entry(at, Some(CatalogEntry { metadata, skus }));
    }

    /// Sorts the loaded items, and takes those out of saved indexes that the catalog no longer has.
    pub(super) fn finish_loading(&mut self) {
        self.sort_time = SortTime::Now;
        self.newest_items.finish_loading();
        self.upload_times.finish_loading();
        self.items_by_category.finish_loading();
        self.items_by_creator.finish_loading();

        for at in self.items.release_reserved() {
            self.texts.set_item(at, None);
            self.vectors.set_vector(at, &[]);
        }
    }

    fn update_lookups(
        &mut self,
        at: ItemIndex,
        old: Option<&ItemMetadata>,
        new: Option<&ItemMetadata>,
    ) {
        self.columns.update_item(at, old, new);
        self.open_times.resize(self.items.index_count() as usize, NEVER_OPEN);
        if let Some(time) = self.open_times.get_mut(at as usize) {
            *time = new.and_then(ItemMetadata::open_since).unwrap_or(NEVER_OPEN);
        }
        if old.zip(new).is_some_and(|(old, new)| has_same_lookups(old, new)) {
            return;
        }
        if let Some(old) = old {
            self.unindex_item(at, old);
        }
        if let Some(new) = new {
            self.index_item(at, new);
        }
        let mask = AttributeMask::new(&self.private_attributes, AttributeAccess::Public);
        self.texts.set_item(at, new.map(|item| mask.mask_texts(item)).as_deref());
    }

    fn update_skus(&mut self, at: ItemIndex, old: &[ItemId], new: &[ItemId]) {
        if old == new {
            return;
        }
        // The item that took over a SKU may have been applied first.
        for sku in old {
            if self.index_by_sku.get(sku) == Some(&at) {
                self.index_by_sku.remove(sku);
            }
        }
        self.index_by_sku.extend(new.iter().map(|sku| (sku.clone(), at)));
    }

    /// Returns the index of an item, or a free index if it has none.
    fn get_or_assign_index(&mut self, item: &ItemId) -> ItemIndex {
        if let Some(index) = self.items.find_index(item) {
            return index;
        }
        let index = self.items.assign_index(item);
        if self.former_ids.find_present_id(item).is_some() {
            return index;
        }
        if let Some(model) = &mut self.model {
            model.add_item(item, index);
        }
        if let Some(lists) = &mut self.lists {
            lists.add_item(item, index);
        }
        index
    }

    fn index_item(&mut self, at: ItemIndex, metadata: &ItemMetadata) {
        if let Some(rank) = metadata.editorial_rank {
            self.editorial_items.insert((rank, metadata.id.clone()), at);
        }
        let dated = date_item(metadata, at);
        self.newest_items.add_item(dated, self.sort_time);
        self.upload_times.add_item(at, metadata, self.sort_time);
        self.series.add_item(at, metadata);
        if let Some(creator) = &metadata.creator {
            self.items_by_creator.add_item(creator, dated, self.sort_time);
        }
        if let Some(origin) = &metadata.origin {
            *self.origin_counts.entry(origin.to_string()).or_default() += 1;
        }
        for category in metadata.list_categories() {
            self.items_by_category.add_item(category, dated, self.sort_time);
        }
    }

    fn unindex_item(&mut self, at: ItemIndex, old: &ItemMetadata) {
        if let Some(rank) = old.editorial_rank {
            self.editorial_items.remove(&(rank, old.id.clone()));
        }
        let dated = date_item(old, at);
        self.newest_items.remove_item(dated);
        self.upload_times.remove_item(at, old);
        self.series.remove_item(old);
        if let Some(count) =
            old.origin.as_deref().and_then(|origin| self.origin_counts.get_mut(origin))
        {
            *count = count.saturating_sub(1);
        }
        if let Some(creator) = &old.creator {
            self.items_by_creator.remove_item(creator, dated);
        }
        for category in old.list_categories() {
            self.items_by_category.remove_item(category, dated);
        }
    }

    fn remove_item(&mut self, item: &ItemId) {
        let Some((at, old)) = self.items.remove_item(item) else { return };
        self.change_count += 1;
        self.update_lookups(at, Some(&old.metadata), None);
        self.update_skus(at, &old.skus, &[]);
        self.former_ids.set_item(item, Vec::new());
        self.vectors.set_vector(at, &[]);
        if let Some(model) = &mut self.model {
            model.remove_item(at);
        }
        if let Some(lists) = &mut self.lists {
            lists.remove_item(at);
        }
    }
}

/// Returns whether a change leaves orders and texts alone, as one of price or stock does.
fn has_same_lookups(old: &ItemMetadata, new: &ItemMetadata) -> bool {
    (&old.title, &old.description, &old.category, &old.creator, &old.origin)
        == (&new.title, &new.description, &new.category, &new.creator, &new.origin)
        && (old.published, old.added, old.editorial_rank)
            == (new.published, new.added, new.editorial_rank)
        && old.episode == new.episode
        && old.expanded_categories == new.expanded_categories
        && TextIndex::ATTRIBUTES
            .iter()
            .all(|name| old.find_attribute(name) == new.find_attribute(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::records::space_to_record;
    use bailiwick_ann::{IndexOptions, Metric, VectorSpace};

    /// Parts of a place count for that place. Items that moved or were deleted no longer count. The count is
    /// never too low.
    #[test]
    fn places_know_how_many_items_are_from_there() {
        let mut state = CatalogState::default();
        let item = |id: &str, origin: &str| StoredItem {
            item: id.into(),
            title: id.into(),
            origin: origin.into(),
            ..StoredItem::default()
        };
        for (id, origin) in [("a", "EU-DE"), ("b", "EU"), ("c", "US"), ("d", "EU-DE-BY")] {
            state.put_item(item(id, origin));
        }
        let counts = |state: &CatalogState| {
            ["EU", "EU-DE", "US", "IN"].map(|place| state.count_from_origin(place))
        };
        assert_eq!(counts(&state), [3, 2, 1, 0]);
        state.put_item(item("a", "US"));
        state.remove_item(&"b".parse().unwrap());
        assert_eq!(counts(&state), [1, 1, 2, 0]);
    }

    #[test]
    fn an_upload_that_outruns_the_merges_loses_no_vector() {
        let most = IndexOptions::default().unmerged_max;
        let mut state = CatalogState::default();
        let space = VectorSpace::new("default", 2, Metric::Cosine).unwrap();
        state.apply_record(
            &CatalogKey::Space.to_bytes(),
            Some(&space_to_record(&space).encode_to_vec().into()),
        );
        let index = state.vectors.index().unwrap();
        let last = ItemIndex::try_from(most + 5).unwrap();
        for row in 0..last {
            index.upsert(row, &[1.0, 0.5]).unwrap();
        }
        assert_eq!(index.len(), most + 5);
    }
}
