//! The catalog in memory: item metadata by index, vectors, and the vector index.
//!
//! It is derived from the group's records alone, so it can always be rebuilt.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use bailiwick_ann::{AnnError, IndexVectors, LiveIndex, VectorSpace};
use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::ranking::{AttributeFilter, ExpiryFilter, ItemIndex, ItemLookup, ItemMetadata};
use bailiwick_learning::TextIndex;
use bailiwick_proto::store::GenerationManifest;
use bailiwick_proto::v1;
use bailiwick_proto::validate::{AttributeAccess, NamedRow, validate_item};
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::StateReader;
use bailiwick_raft::store::priority::assert_foreground;
use bytes::Bytes;
use parking_lot::{RwLock, RwLockReadGuard, RwLockUpgradableReadGuard, RwLockWriteGuard};

use super::dated_items::{SortTime, date_item};
use super::inner::{CatalogState, NEVER_OPEN};
use super::key::CatalogKey;
use super::recency::date_for_recency;
use super::records;
use super::series::SeriesIndex;
use super::{AttributeCounts, AttributeMask, CatalogBinding, FormerIds, IndexFolder, PassingItems};
use crate::models::{ServedLists, ServedModel};

/// The number of records read at a time when the catalog is loaded.
const RECORDS_PER_PAGE: usize = 1000;
/// The number of changed records after which waiting requests get their turn.
const RECORDS_PER_LOCK: usize = 128;

/// The error for a vector index that could not be used.
#[derive(Debug, thiserror::Error)]
pub enum VectorIndexError {
    /// The index returned an error.
    #[error("the item index failed: {0}")]
    Ann(#[from] AnnError),
}

/// The catalog of one node. Readers share it. Only the group's state machine changes it.
#[derive(Default)]
pub struct ItemCatalog {
    pub(super) state: RwLock<CatalogState>,
    folder: Option<Arc<IndexFolder>>,
}

impl ItemCatalog {
    /// Creates an empty catalog, which is going to start from the indexes in a folder.
    pub fn from_folder(folder: Arc<IndexFolder>) -> Self {
        Self { state: RwLock::default(), folder: Some(folder) }
    }

    /// Returns a consistent view for one request. Writers wait while it exists, so no code may hold it across
    /// an await.
    pub fn view(&self) -> CatalogView<'_> {
        assert_foreground();
        CatalogView { state: self.state.read(), vectors: OnceLock::new(), hidden_from: None }
    }

    /// Runs work that goes through all items. A writer that waits for an ordinary view makes all later requests wait too.
    /// During a scan, only the writer waits.
    pub fn scan<T>(&self, read: impl FnOnce(&CatalogView<'_>) -> T) -> T {
        let _writers_wait = self.state.upgradable_read();
        read(&self.view())
    }

    /// Returns the view of a caller. For a visitor, no id names an item that is not published yet.
    pub fn view_for(&self, access: AttributeAccess, now: UnixMillis) -> CatalogView<'_> {
        let mut view = self.view();
        if access == AttributeAccess::Public {
            let published = (Reverse(ExpiryFilter { now }.published_until()), 0, 0);
            let next = view.state.newest_items.range(..published).next_back();
            view.hidden_from = next.map(|(Reverse(at), ..)| *at);
        }
        view
    }

    /// Returns the log index up to which the catalog is current.
    pub fn applied_index(&self) -> u64 {
        self.view().state.applied_index
    }

    /// Returns the vector index, once the catalog has a first vector.
    pub fn vector_index(&self) -> Option<Arc<LiveIndex>> {
        self.view().state.vectors.index().cloned()
    }

    /// Returns the latest generation of the index that the group has published.
    pub fn published_generation(&self) -> Option<Arc<GenerationManifest>> {
        self.view().state.published_generation.clone()
    }

    /// Returns the dimensions of the vector space, once it is fixed.
    pub fn dimensions(&self) -> Option<usize> {
        self.vector_index().map(|index| index.space().dimensions)
    }

    /// Serves a model from the next view on. `None` stops serving one.
    pub fn serve_model(&self, model: Option<Arc<ServedModel>>) {
        // Views go on while indices and numbers are matched.
        let state = self.state.upgradable_read();
        let bound = model.map(|model| CatalogBinding::new(model, &state));
        let _old = std::mem::replace(&mut begin_change(state).model, bound);
    }

    /// Serves the lists of this domain from the next view on.
    pub fn serve_lists(&self, lists: Arc<ServedLists>) {
        let state = self.state.upgradable_read();
        let bound = CatalogBinding::new(lists, &state);
        let _old = begin_change(state).lists.replace(bound);
    }

    /// Creates a catalog of these items without a Raft group, for benchmarks. Invalid items are left out.
    pub fn standalone(space: Option<&VectorSpace>, items: Vec<v1::Item>) -> Self {
        let mut state = CatalogState::default();
        if let Some(space) = space {
            state.open_vector_space(records::space_to_record(space));
        }
        let records = items.into_iter().filter_map(|item| validate_item(item).ok());
        for record in records {
            state.put_item(records::item_to_stored(record));
        }
        state.resolve_former_ids();
        Self { state: RwLock::new(state), folder: None }
    }

    pub(super) fn apply_changes(&self, changed: &[(Bytes, Option<Bytes>)], applied: u64) {
        let mut state = self.state.write();
        // An item needs the vector space, and the rows with its SKUs.
        let (first, others): (Vec<_>, Vec<_>) = changed.iter().partition(|(key, _)| {
            matches!(CatalogKey::from_bytes(key), Some(CatalogKey::Space | CatalogKey::SkuPart(_)))
        });
        for (key, value) in first {
            state.apply_record(key, value.as_ref());
        }
        // Other records, such as the private attributes, must take effect together with the items of their batch.
        let can_pause = changed.iter().all(|(key, _)| {
            matches!(
                CatalogKey::from_bytes(key),
                Some(CatalogKey::Item(_) | CatalogKey::SkuPart(_) | CatalogKey::SkuOwner(_))
            )
        });
        for (count, (key, value)) in (1_usize..).zip(others) {
            state.apply_record(key, value.as_ref());
            if can_pause
                && count.is_multiple_of(RECORDS_PER_LOCK)
                && !state.former_ids.is_outdated()
            {
                RwLockWriteGuard::bump(&mut state);
            }
        }
        state.resolve_former_ids();
        state.applied_index = applied;
    }

    /// Reads the catalog again from the group's records. After an error, the catalog is as before.
    pub(super) fn reload(&self, reader: &StateReader, applied: u64) -> Result<(), StoreError> {
        let mut fresh = CatalogState { sort_time: SortTime::AfterLoading, ..Default::default() };
        for kind in [CatalogKey::Space, CatalogKey::Generation, CatalogKey::PrivateAttributes] {
            load_records(kind, reader, &mut fresh)?;
        }
        if let Some(folder) = &self.folder {
            folder.open_indexes(&mut fresh);
        }
        for kind in [
            CatalogKey::SkuPart(""),
            CatalogKey::Item(""),
            CatalogKey::SensitiveId(""),
            CatalogKey::NamedRow(""),
        ] {
            load_records(kind, reader, &mut fresh)?;
        }
        fresh.finish_loading();
        fresh.resolve_former_ids();
        fresh.applied_index = applied;
        let mut state = self.state.write();
        fresh.model = state.model.as_ref().map(|model| CatalogBinding::new(model.shared(), &fresh));
        fresh.lists = state.lists.as_ref().map(|lists| CatalogBinding::new(lists.shared(), &fresh));
        fresh.change_count += state.change_count + 1;
        fresh.revision = state.revision + 1;
        fresh.content_revision = state.content_revision + 1;
        let old = std::mem::replace(&mut *state, fresh);
        // Freeing a large catalog takes a while, so requests go on first.
        drop((state, old));
        Ok(())
    }
}

fn load_records(
    kind: CatalogKey<'_>,
    reader: &StateReader,
    state: &mut CatalogState,
) -> Result<(), StoreError> {
    let prefix = kind.to_bytes();
    let mut after: Option<Bytes> = None;
    loop {
        let page = reader.scan_prefix(&prefix, after.as_deref(), RECORDS_PER_PAGE)?;
        let Some(last) = page.last() else { return Ok(()) };
        after = Some(last.key.clone());
        for stored in &page {
            state.apply_record(&stored.key, Some(&stored.value));
        }
    }
}

pub(super) fn begin_change(
    state: RwLockUpgradableReadGuard<'_, CatalogState>,
) -> RwLockWriteGuard<'_, CatalogState> {
    let mut state = RwLockUpgradableReadGuard::upgrade(state);
    state.revision += 1;
    state.content_revision += 1;
    state
}

/// The catalog at one moment.
pub struct CatalogView<'a> {
    state: RwLockReadGuard<'a, CatalogState>,
    vectors: OnceLock<Option<IndexVectors>>,
    /// The first time of publication that the caller must not know of.
    hidden_from: Option<UnixMillis>,
}

impl CatalogView<'_> {
    /// Returns the index of the item that an id, a former id or a SKU names, if it exists for the caller.
    pub fn find_index(&self, item: &ItemId) -> Option<ItemIndex> {
        self.find_stored_index(item).filter(|index| self.is_published(*index))
    }

    fn is_published(&self, index: ItemIndex) -> bool {
        self.hidden_from.is_none()
            || self.metadata(index).is_some_and(|item| item.published < self.hidden_from)
    }

    /// Does the same for results that all callers share.
    pub(crate) fn find_stored_index(&self, item: &ItemId) -> Option<ItemIndex> {
        let item = self.state.former_ids.find_present_id(item).unwrap_or(item);
        self.find_own_index(item)
            .or_else(|| self.find_own_index(self.find_present_sku_owner(item)?))
    }

    /// Returns the index of the item with exactly this id, although that may be another item's former id.
    pub(super) fn find_own_index(&self, item: &ItemId) -> Option<ItemIndex> {
        self.state.items.find_index(item)
    }

    fn find_present_sku_owner(&self, sku: &ItemId) -> Option<&ItemId> {
        let owner = &self.metadata(*self.state.index_by_sku.get(sku)?)?.id;
        Some(self.state.former_ids.find_present_id(owner).unwrap_or(owner))
    }

    /// Returns the ids that items had before.
    pub fn former_ids(&self) -> &FormerIds {
        &self.state.former_ids
    }

    /// Returns whether an item has been replaced by one with another id.
    pub fn is_replaced(&self, item: &ItemId) -> bool {
        self.state.former_ids.find_present_id(item).is_some()
    }

    /// Returns the time from which items are hidden. Indices that were found under one time hold for no other.
    pub(crate) fn hidden_from(&self) -> Option<UnixMillis> {
        self.hidden_from
    }

    /// Returns the id of the item that a SKU belongs to, if that item exists for the caller.
    pub fn find_sku_owner(&self, sku: &ItemId) -> Option<&ItemId> {
        let index = self.state.index_by_sku.get(sku).filter(|index| self.is_published(**index))?;
        self.metadata(*index).map(|item| &item.id)
    }

    /// Returns the items of the editorial list, in its order.
    pub fn editorial_items(&self) -> impl Iterator<Item = ItemIndex> + '_ {
        self.state.editorial_items.values().copied()
    }

    /// Returns all items but the drafts, the latest publication first.
    pub fn newest_items(&self) -> impl Iterator<Item = ItemIndex> + '_ {
        let after_drafts = (Reverse(ItemMetadata::DRAFT_DATE.plus_ms(-1)), 0, 0);
        self.state.newest_items.range(after_drafts..).map(|(.., index)| *index)
    }

    /// Returns the items of a creator, the latest publication first.
    pub fn items_of_creator(&self, creator: &str) -> impl Iterator<Item = ItemIndex> + '_ {
        self.state.items_by_creator.get(creator).into_iter().flatten().map(|(.., index)| *index)
    }

    pub(crate) fn series(&self) -> &SeriesIndex {
        &self.state.series
    }

    /// Returns whether an interest in the item reveals a sensitive attribute.
    pub fn is_sensitive(&self, index: ItemIndex) -> bool {
        self.metadata(index).is_some_and(|item| item.is_sensitive)
    }

    /// Does the same for any id or SKU, also of an item that was deleted.
    pub fn is_sensitive_id(&self, item: &ItemId) -> bool {
        match self.find_stored_index(item) {
            Some(index) => self.is_sensitive(index),
            None => self.state.sensitive_ids.contains(item.as_str()),
        }
    }

    /// Sorts items as [`CatalogView::newest_items`] lists them.
    pub fn sort_newest_first(&self, indices: &mut [ItemIndex]) {
        indices
            .sort_by_cached_key(|index| self.metadata(*index).map(|item| date_item(item, *index)));
    }

    /// Returns the items of a category, the latest publication first.
    pub fn items_in_category(&self, category: &str) -> impl Iterator<Item = ItemIndex> + '_ {
        self.state.items_by_category.get(category).into_iter().flatten().map(|(.., index)| *index)
    }

    /// Returns all items but the drafts, the latest first. An item without a date counts from its first upload.
    pub fn latest_items(&self) -> impl Iterator<Item = ItemIndex> + '_ {
        let is_draft = |index: &ItemIndex| {
            self.metadata(*index).is_some_and(|it| it.published >= Some(ItemMetadata::DRAFT_DATE))
        };
        self.state.upload_times.merge_with(&self.state.newest_items).skip_while(is_draft)
    }

    /// Sorts items as [`CatalogView::latest_items`] lists them.
    pub fn sort_latest_first(&self, indices: &mut [ItemIndex]) {
        let filled_at = self.filled_at();
        indices.sort_by_cached_key(|index| {
            self.metadata(*index).map(|item| date_for_recency(item, *index, filled_at))
        });
    }

    /// Returns the end of the uploads that first filled the catalog. Their items are of any age.
    pub fn filled_at(&self) -> UnixMillis {
        self.state.upload_times.filled_at()
    }

    /// Returns the available items that pass a filter.
    pub fn find_passing(&self, filter: AttributeFilter) -> PassingItems {
        self.state.columns.find_passing(filter, self)
    }

    /// Returns the hash of the kind under which orders count an item. A sensitive item has none.
    pub fn name_kind(&self, index: ItemIndex) -> Option<u64> {
        let kind = self.texts().name_kind(index)?;
        (!self.is_sensitive(index)).then_some(kind)
    }

    /// Returns the mask through which a caller reads attributes.
    pub fn attribute_mask(&self, access: AttributeAccess) -> AttributeMask<'_> {
        AttributeMask::new(&self.state.private_attributes, access)
    }

    /// Returns the names of the attributes that visitors don't see.
    pub fn private_attributes(&self) -> &[String] {
        &self.state.private_attributes
    }

    /// Returns how many items have an attribute, as a caller sees them.
    pub fn count_values(&self, attribute: &str, access: AttributeAccess) -> AttributeCounts {
        if self.attribute_mask(access).is_visible(attribute) {
            self.state.columns.count_values(attribute)
        } else {
            AttributeCounts::default()
        }
    }

    pub(super) fn has_attribute(&self, name: &str) -> bool {
        self.state.columns.count_values(name).items > 0
    }

    pub(super) fn count_attributes(&self) -> usize {
        self.state.columns.count_names()
    }

    /// Returns whether the items have more than one language tag.
    pub fn has_languages(&self) -> bool {
        self.state.columns.count_texts("language") > 1
    }

    /// Returns the names that a caller's filter can use.
    pub fn attribute_names(&self, access: AttributeAccess) -> impl Iterator<Item = &str> {
        let mask = self.attribute_mask(access);
        self.state.columns.list_names().filter(move |name| mask.is_visible(name))
    }

    /// Returns the rows of recommendations that the operator has defined.
    pub fn named_rows(&self) -> &BTreeMap<String, NamedRow> {
        &self.state.named_rows
    }

    /// Returns all items with their indices.
    pub fn iter_items(&self) -> impl Iterator<Item = (ItemIndex, &ItemMetadata)> + '_ {
        self.state.items.iter()
    }

    /// Returns the number of items.
    pub fn len(&self) -> usize {
        self.state.items.len()
    }

    /// Returns whether there is no item.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the vector index, once the catalog has a first vector.
    pub fn vector_index(&self) -> Option<&LiveIndex> {
        self.state.vectors.index().map(Arc::as_ref)
    }

    /// Returns the served model. It includes items below the floor; [`CatalogView::model_number`] masks those.
    pub fn served_model(&self) -> Option<&CatalogBinding<ServedModel>> {
        self.state.model.as_ref()
    }

    /// Returns the model's number of an item, if at least `users_min` users took it. A model that kept a lower
    /// floor, or none, is masked by the counts of this domain.
    pub fn model_number(&self, index: ItemIndex, users_min: u32) -> Option<u32> {
        let model = self.served_model()?;
        let count_users = || {
            let lists = self.served_lists()?;
            Some(lists.lists.count_users(lists.index_to_number(index)?))
        };
        let is_supported =
            model.item_support_min() >= users_min || count_users() >= Some(users_min);
        if is_supported { model.index_to_number(index) } else { None }
    }

    /// Returns the lists of this domain.
    pub fn served_lists(&self) -> Option<&CatalogBinding<ServedLists>> {
        self.state.lists.as_ref()
    }

    /// Maps lists to the current indices without serving them.
    pub fn bind_lists(&self, lists: Arc<ServedLists>) -> CatalogBinding<ServedLists> {
        CatalogBinding::new(lists, &self.state)
    }

    /// Returns the full-text index of the items.
    pub fn texts(&self) -> &TextIndex {
        &self.state.texts
    }

    /// Returns the mean of the items' own vectors.
    pub fn mean_vector(&self) -> Vec<f32> {
        self.state.vectors.mean()
    }

    /// Returns the share that uploaded vectors have earned in `similar`, beside the items' texts.
    pub fn vector_share(&self) -> f32 {
        self.state.vector_share.get(self, self.state.change_count)
    }

    /// Tests the vectors again, if enough items have changed since [`Self::vector_share`] was measured. That takes
    /// milliseconds, so no request does it.
    pub fn refresh_vector_share(&self) {
        self.state.vector_share.refresh(self, self.state.change_count);
    }

    /// Returns whether [`Self::refresh_vector_share`] has work to do.
    pub fn is_vector_share_outdated(&self) -> bool {
        self.state.vector_share.is_outdated(self, self.state.change_count)
    }

    /// Returns a number that rises with each change of items, model or lists.
    pub fn revision(&self) -> u64 {
        self.state.revision
    }

    /// Returns a number that rises likewise, but not if only an item's stock, price or a like attribute changes. Indices
    /// that were found under one number hold for no other.
    pub fn content_revision(&self) -> u64 {
        self.state.content_revision
    }

    /// Returns a number that rises with each item that changes, unless only its stock, price or a like attribute does.
    pub fn change_count(&self) -> usize {
        self.state.change_count
    }

    /// Returns the number of items that are available.
    pub(crate) fn count_available(&self) -> usize {
        self.state.columns.count_available()
    }

    /// Returns the log index up to which the view is current.
    pub fn applied_index(&self) -> u64 {
        self.state.applied_index
    }
}

impl ItemLookup for CatalogView<'_> {
    fn metadata(&self, index: ItemIndex) -> Option<&ItemMetadata> {
        self.state.items.get(index).map(|entry| &entry.metadata)
    }

    fn open_since(&self, index: ItemIndex) -> Option<UnixMillis> {
        self.state.open_times.get(index as usize).copied().filter(|time| *time != NEVER_OPEN)
    }

    fn count_creator_items(&self, creator: &str) -> usize {
        self.state.items_by_creator.get(creator).map_or(0, |indices| indices.len())
    }

    fn origin_items_max(&self, place: &str) -> usize {
        self.state.count_from_origin(place)
    }

    fn vector(&self, index: ItemIndex) -> Option<&[f32]> {
        let vectors = self.vectors.get_or_init(|| self.vector_index().map(LiveIndex::read_vectors));
        vectors.as_ref()?.get(index)
    }

    /// Returns the served model's vector of an item, or the item's own vector if no model is served. Vectors of
    /// two spaces can't be compared. So an item that the served model does not know has none.
    fn embedding(&self, index: ItemIndex) -> Option<&[f32]> {
        match self.served_model() {
            Some(model) => {
                let floor = self.served_lists().map(|lists| lists.lists.floor).unwrap_or_default();
                model.embeddings().embedding(self.model_number(index, floor.item_min)?)
            }
            None => self.vector(index),
        }
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_core::ids::GroupId;
    use bailiwick_testkit::replica::BareReplica;

    use super::super::testing::test_item;
    use super::*;

    #[test]
    fn a_writer_that_waits_for_a_scan_holds_up_no_request() {
        let catalog = ItemCatalog::default();
        catalog.scan(|_| {
            std::thread::scope(|scope| {
                let wait = std::time::Duration::from_millis(50);
                let state = &catalog.state;
                let writer = scope.spawn(move || state.try_write_for(wait).is_some());
                while !writer.is_finished() {
                    assert!(catalog.state.try_read().is_some());
                }
                assert!(!writer.join().unwrap());
            });
        });
    }

    #[test]
    fn a_catalog_stays_whole_when_its_rows_can_t_be_read() {
        let catalog = ItemCatalog::standalone(None, vec![test_item("a", &[])]);
        let reader = BareReplica::new(&GroupId::Catalog(0)).into_broken_reader();
        assert!(catalog.reload(&reader, 2).is_err());
        assert_eq!(catalog.view().len(), 1);
        assert!(
            crate::catalog::read::read_item(
                &reader,
                &"a".parse().unwrap(),
                AttributeAccess::Full,
                UnixMillis(0)
            )
            .is_err()
        );
    }
}
