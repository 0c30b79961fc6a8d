//! The catalog's state in memory, and its updates from changed records.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::Arc;

use bailiwick_ann::{IndexOptions, LiveIndex};
use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::ranking::{ItemIndex, ItemMetadata};
use bailiwick_learning::TextIndex;
use bailiwick_proto::store::{
    GenerationManifest, NamedRowRecord, PrivateAttributesRecord, SpaceRecord, StoredItem,
};
use bailiwick_proto::validate::{AttributeAccess, NamedRow, validate_row};
use bytes::Bytes;
use prost::Message as _;

use super::columns::ItemColumns;
use super::key::CatalogKey;
use super::recency::UploadTimes;
use super::records;
use super::series::SeriesIndex;
use super::vector_mean::VectorSum;
use super::vector_share::VectorShare;
use super::{AttributeMask, CatalogBinding, FormerIds};
use crate::models::{ServedLists, ServedModel};

pub(super) const NEVER_OPEN: UnixMillis = UnixMillis(i64::MAX);

#[derive(Default)]
pub(super) struct CatalogState {
    pub(super) index_by_item: HashMap<ItemId, ItemIndex>,
    pub(super) index_by_sku: HashMap<ItemId, ItemIndex>,
    pub(super) former_ids: FormerIds,
    /// The ids and SKUs of sensitive items that were deleted.
    pub(super) sensitive_ids: HashSet<String>,
    pub(super) entries: Vec<Option<CatalogEntry>>,
    /// [`ItemMetadata::open_since`] of each item, with [`NEVER_OPEN`] for none.
    pub(super) open_times: Vec<UnixMillis>,
    /// The indices of deleted items. New items get them.
    pub(super) free_indices: Vec<ItemIndex>,
    pub(super) columns: ItemColumns,
    pub(super) upload_times: UploadTimes,
    /// The rows of recommendations that the operator has defined.
    pub(super) named_rows: BTreeMap<String, NamedRow>,
    pub(super) private_attributes: Vec<String>,
    pub(super) editorial_items: BTreeMap<(u32, ItemId), ItemIndex>,
    pub(super) newest_items: BTreeSet<DatedItem>,
    pub(super) items_by_category: HashMap<String, BTreeSet<DatedItem>>,
    pub(super) items_by_creator: HashMap<String, BTreeSet<DatedItem>>,
    pub(super) series: SeriesIndex,
    /// The number of items by origin.
    pub(super) origin_counts: BTreeMap<String, usize>,
    pub(super) vector_index: Option<Arc<LiveIndex>>,
    /// The vectors whose length is not the index's. They count again if the catalog returns to it.
    pub(super) idle_vectors: BTreeMap<ItemIndex, Box<[f32]>>,
    /// The latest generation of the index that the group has published.
    pub(super) published_generation: Option<Arc<GenerationManifest>>,
    pub(super) vector_sum: VectorSum,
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
    pub(super) item_count: usize,
}

/// An item in the order of publication, the latest first. A hash orders the items of one date, and not their ids.
pub(super) type DatedItem = (Reverse<UnixMillis>, u64, ItemIndex);

pub(super) fn date_item(metadata: &ItemMetadata, index: ItemIndex) -> DatedItem {
    (Reverse(metadata.published.unwrap_or_default()), metadata.id.stable_hash(), index)
}

pub(super) struct CatalogEntry {
    pub(super) metadata: ItemMetadata,
    pub(super) vector: Option<Box<[f32]>>,
    /// The hash of the vector as it was sent. An unchanged one stays where it is in the index.
    vector_hash: u64,
    skus: Box<[ItemId]>,
}

impl CatalogState {
    /// Returns the number of items from a place or from a part of it.
    pub(super) fn count_from_origin(&self, place: &str) -> usize {
        let within = self.origin_counts.range(place.to_owned()..);
        let within = within.take_while(|(origin, _)| origin.starts_with(place));
        within.map(|(_, count)| count).sum()
    }

    pub(super) fn apply_record(&mut self, key: &[u8], value: Option<&Bytes>) {
        let key = CatalogKey::from_bytes(key);
        self.revision += 1;
        if !matches!((key, value), (Some(CatalogKey::Item(_)), Some(_))) {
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
            (Some(CatalogKey::Item(_)), Some(value)) => match StoredItem::decode(value.clone()) {
                Ok(stored) => self.put_item(stored),
                Err(error) => tracing::error!(%error, "an item's record can't be read"),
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

    /// Ends a series of changes. If former ids were among them, the model and the lists are bound to the catalog again.
    pub(super) fn resolve_former_ids(&mut self) {
        if self.former_ids.resolve_chains() {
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
        for (at, entry) in (0..).zip(&self.entries) {
            let Some(entry) = entry else { continue };
            self.texts.set_item(at, Some(&mask.mask_texts(&entry.metadata)));
        }
    }

    pub(super) fn open_vector_space(&mut self, stored: SpaceRecord) {
        let dimensions = usize::try_from(stored.dimensions).unwrap_or_default();
        if self.vector_index.as_ref().is_some_and(|index| index.space().dimensions == dimensions) {
            return;
        }
        // A committed vector can't be refused, however far an upload is ahead of the merges.
        let options = IndexOptions { unmerged_max: usize::MAX, ..IndexOptions::default() };
        let index =
            records::record_to_space(stored).and_then(|space| LiveIndex::new(space, options));
        match index {
            Ok(index) => self.replace_index(index),
            Err(error) => tracing::error!(%error, "the catalog's vector space can't be opened"),
        }
    }

    /// Fills a new index with the vectors that have its length.
    fn replace_index(&mut self, index: LiveIndex) {
        self.vector_index = Some(Arc::new(index));
        self.vector_sum = VectorSum::default();
        self.change_count += self.item_count;
        let mut vectors = std::mem::take(&mut self.idle_vectors);
        let entries = (0..).zip(&mut self.entries);
        vectors
            .extend(entries.filter_map(|(at, entry)| Some((at, entry.as_mut()?.vector.take()?))));
        for (at, vector) in vectors {
            let vector = self.put_vector(at, &vector);
            if let Some(Some(entry)) = self.entries.get_mut(at as usize) {
                entry.vector = vector;
            }
        }
    }

    pub(super) fn put_item(&mut self, stored: StoredItem) {
        let Some(metadata) = records::stored_to_metadata(&stored) else { return };
        let at = self.get_or_assign_index(&metadata.id);
        let old = self.entries.get_mut(at as usize).and_then(Option::take);
        let skus: Box<[_]> = stored.skus.iter().filter_map(|own| own.sku.parse().ok()).collect();
        let vector_hash = hash_vector(&stored.vector);
        let has_same_content = old.as_ref().is_some_and(|old| {
            old.vector_hash == vector_hash
                && old.skus == skus
                && has_same_lookups(&old.metadata, &metadata)
                && old.metadata.is_sensitive == metadata.is_sensitive
        });
        if !has_same_content {
            self.content_revision += 1;
            self.change_count += 1;
        }

        self.item_count += usize::from(old.is_none());
        self.update_lookups(at, old.as_ref().map(|old| &old.metadata), Some(&metadata));
        self.update_skus(at, old.as_ref().map_or(&[], |old| &old.skus), &skus);
        let former_ids = stored.former_ids.iter().filter_map(|id| id.parse().ok()).collect();
        self.former_ids.set_item(&metadata.id, former_ids);
        let vector = match old {
            Some(old) if old.vector.is_some() && old.vector_hash == vector_hash => old.vector,
            old => {
                self.forget_vector(at, old);
                self.put_vector(at, &stored.vector)
            }
        };
        if let Some(place) = self.entries.get_mut(at as usize) {
            *place = Some(CatalogEntry { metadata, vector, vector_hash, skus });
        }
    }

    fn update_lookups(
        &mut self,
        at: ItemIndex,
        old: Option<&ItemMetadata>,
        new: Option<&ItemMetadata>,
    ) {
        self.columns.update_item(at, old, new);
        self.open_times.resize(self.entries.len(), NEVER_OPEN);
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

    fn forget_vector(&mut self, at: ItemIndex, old: Option<CatalogEntry>) {
        self.idle_vectors.remove(&at);
        if let Some(vector) = &old.and_then(|old| old.vector) {
            self.vector_sum.add(vector, -1.0);
        }
    }

    fn put_vector(&mut self, at: ItemIndex, vector: &[f32]) -> Option<Box<[f32]>> {
        let index = self.vector_index.as_ref()?;
        if vector.len() != index.space().dimensions {
            self.idle_vectors.extend((!vector.is_empty()).then(|| (at, vector.into())));
            index.remove(at);
            return None;
        }
        match index.upsert(at, vector) {
            Ok(()) => {
                let stored = index.vector(at)?;
                self.vector_sum.add(&stored, 1.0);
                Some(stored.into())
            }
            Err(error) => {
                // The item is committed and can't be refused any more. It is served without its vector.
                tracing::warn!(%error, "an item's vector is not indexed");
                index.remove(at);
                None
            }
        }
    }

    /// Returns the index of an item, or a free index if it has none.
    fn get_or_assign_index(&mut self, item: &ItemId) -> ItemIndex {
        if let Some(&index) = self.index_by_item.get(item) {
            return index;
        }
        let index = self.free_indices.pop().unwrap_or_else(|| {
            self.entries.push(None);
            ItemIndex::try_from(self.entries.len() - 1).unwrap_or(ItemIndex::MAX)
        });
        self.index_by_item.insert(item.clone(), index);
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
        self.newest_items.insert(dated);
        self.upload_times.add_item(at, metadata);
        self.series.add_item(at, metadata);
        if let Some(creator) = &metadata.creator {
            self.items_by_creator.entry(creator.clone()).or_default().insert(dated);
        }
        if let Some(origin) = &metadata.origin {
            *self.origin_counts.entry(origin.clone()).or_default() += 1;
        }
        for category in metadata.list_categories() {
            self.items_by_category.entry(category.clone()).or_default().insert(dated);
        }
    }

    fn unindex_item(&mut self, at: ItemIndex, old: &ItemMetadata) {
        if let Some(rank) = old.editorial_rank {
            self.editorial_items.remove(&(rank, old.id.clone()));
        }
        let dated = date_item(old, at);
        self.newest_items.remove(&dated);
        self.upload_times.remove_item(at, old);
        self.series.remove_item(old);
        if let Some(count) =
            old.origin.as_ref().and_then(|origin| self.origin_counts.get_mut(origin))
        {
            *count = count.saturating_sub(1);
        }
        for (sets, names) in [
            (&mut self.items_by_creator, old.creator.as_slice()),
            (&mut self.items_by_category, old.list_categories()),
        ] {
            for name in names {
                if sets.get_mut(name).is_some_and(|items| items.remove(&dated) && items.is_empty())
                {
                    sets.remove(name);
                }
            }
        }
    }

    fn remove_item(&mut self, item: &ItemId) {
        let Some(at) = self.index_by_item.remove(item) else { return };
        let Some(old) = self.entries.get_mut(at as usize).and_then(Option::take) else { return };
        self.item_count -= 1;
        self.change_count += 1;
        self.update_lookups(at, Some(&old.metadata), None);
        self.update_skus(at, &old.skus, &[]);
        self.former_ids.set_item(item, Vec::new());
        self.forget_vector(at, Some(old));
        if let Some(index) = &self.vector_index {
            let _ = index.remove(at);
        }
        if let Some(model) = &mut self.model {
            model.remove_item(at);
        }
        if let Some(lists) = &mut self.lists {
            lists.remove_item(at);
        }
        self.free_indices.push(at);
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

fn hash_vector(vector: &[f32]) -> u64 {
    let mut hasher = DefaultHasher::new();
    for value in vector {
        hasher.write_u32(value.to_bits());
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::records::space_to_record;
    use bailiwick_ann::{Metric, VectorSpace};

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
        let index = state.vector_index.unwrap();
        let last = ItemIndex::try_from(most + 5).unwrap();
        for row in 0..last {
            index.upsert(row, &[1.0, 0.5]).unwrap();
        }
        assert_eq!(index.len(), most + 5);
    }
}
