//! The catalog's state in memory, and its updates from changed rows.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use bailiwick_ann::{IndexOptions, LiveIndex};
use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::learning::TextIndex;
use bailiwick_core::ranking::{ItemMetadata, RowId};
use bailiwick_proto::store::{GenerationManifest, ItemRow, SpaceRow};
use bytes::Bytes;
use prost::Message as _;

use super::RowBinding;
use super::rows::{self, CatalogRowKind};
use super::vector_mean::VectorSum;
use crate::models::{ServedLists, ServedModel};

#[derive(Default)]
pub(super) struct CatalogState {
    pub(super) row_by_item: HashMap<ItemId, RowId>,
    pub(super) entries: Vec<Option<CatalogEntry>>,
    pub(super) editorial_rows: BTreeMap<(u32, ItemId), RowId>,
    pub(super) newest_rows: BTreeSet<DatedRow>,
    pub(super) rows_by_category: HashMap<String, BTreeSet<DatedRow>>,
    pub(super) rows_by_creator: HashMap<String, BTreeSet<DatedRow>>,
    /// The number of rows by origin.
    pub(super) origin_counts: BTreeMap<String, usize>,
    pub(super) item_index: Option<Arc<LiveIndex>>,
    /// The vectors whose length is not the index's. They count again if the catalog returns to it.
    pub(super) idle_vectors: BTreeMap<RowId, Box<[f32]>>,
    /// The latest generation of the index that the group has published.
    pub(super) published_generation: Option<Arc<GenerationManifest>>,
    pub(super) vector_sum: VectorSum,
    pub(super) texts: TextIndex,
    pub(super) model: Option<RowBinding<ServedModel>>,
    pub(super) lists: Option<RowBinding<ServedLists>>,
    pub(super) applied_index: u64,
    pub(super) item_count: usize,
    /// The number of rows loaded at the start. The index must have room for them before its first merge.
    pub(super) initial_rows: usize,
}

/// A row in the order of publication, the latest first. A hash orders the rows of one date, and not their ids.
pub(super) type DatedRow = (Reverse<UnixMillis>, u64, RowId);

pub(super) fn date_row(metadata: &ItemMetadata, row: RowId) -> DatedRow {
    (Reverse(metadata.published.unwrap_or_default()), metadata.id.stable_hash(), row)
}

pub(super) struct CatalogEntry {
    pub(super) metadata: ItemMetadata,
    pub(super) vector: Option<Box<[f32]>>,
}

impl CatalogState {
    /// Returns the number of rows from a place or from a part of it.
    pub(super) fn count_from_origin(&self, place: &str) -> usize {
        let within = self.origin_counts.range(place.to_owned()..);
        let within = within.take_while(|(origin, _)| origin.starts_with(place));
        within.map(|(_, count)| count).sum()
    }

    pub(super) fn apply_row(&mut self, key: &[u8], value: Option<&Bytes>) {
        match (CatalogRowKind::from_key(key), value) {
            (Some(CatalogRowKind::Space), Some(value)) => {
                SpaceRow::decode(value.clone())
                    .into_iter()
                    .for_each(|row| self.open_vector_space(row));
            }
            (Some(CatalogRowKind::Generation), Some(value)) => {
                self.published_generation =
                    GenerationManifest::decode(value.clone()).ok().map(Arc::new);
            }
            (Some(CatalogRowKind::Generation), None) => self.published_generation = None,
            (Some(CatalogRowKind::Item), Some(value)) => match ItemRow::decode(value.clone()) {
                Ok(row) => self.put_item(row),
                Err(error) => tracing::error!(%error, "an item row can't be read"),
            },
            (Some(CatalogRowKind::Item), None) => {
                if let Some(item) = rows::key_to_item(key) {
                    self.remove_item(&item);
                }
            }
            _ => {}
        }
    }

    pub(super) fn open_vector_space(&mut self, row: SpaceRow) {
        let dimensions = usize::try_from(row.dimensions).unwrap_or_default();
        if self.item_index.as_ref().is_some_and(|index| index.space().dimensions == dimensions) {
            return;
        }
        let default = IndexOptions::default();
        let options = IndexOptions {
            unmerged_max: default.unmerged_max.max(self.initial_rows).max(self.item_count),
            ..default
        };
        let index = rows::row_to_space(row).and_then(|space| LiveIndex::new(space, options));
        match index {
            Ok(index) => self.replace_index(index),
            Err(error) => tracing::error!(%error, "the catalog's vector space can't be opened"),
        }
    }

    /// Fills a new index with the vectors that have its length.
    fn replace_index(&mut self, index: LiveIndex) {
        (self.item_index, self.vector_sum) = (Some(Arc::new(index)), VectorSum::default());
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

    pub(super) fn put_item(&mut self, row: ItemRow) {
        let Some(metadata) = rows::row_to_metadata(&row) else { return };
        let at = self.get_or_assign_row(&metadata.id);
        self.unindex(at);
        self.index_item(at, &metadata);
        self.texts.set_item(at, Some(&metadata));
        let vector = self.put_vector(at, &row.vector);
        if let Some(place) = self.entries.get_mut(at as usize) {
            self.item_count += usize::from(place.is_none());
            *place = Some(CatalogEntry { metadata, vector });
        }
    }

    fn put_vector(&mut self, at: RowId, vector: &[f32]) -> Option<Box<[f32]>> {
        let index = self.item_index.as_ref()?;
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

    /// Returns the row of an item, or a new row if it has none. Rows are never reused.
    fn get_or_assign_row(&mut self, item: &ItemId) -> RowId {
        if let Some(&row) = self.row_by_item.get(item) {
            return row;
        }
        let row = RowId::try_from(self.entries.len()).unwrap_or(RowId::MAX);
        self.entries.push(None);
        self.row_by_item.insert(item.clone(), row);
        self.model.iter_mut().for_each(|model| model.add_row(item, row));
        self.lists.iter_mut().for_each(|lists| lists.add_row(item, row));
        row
    }

    fn index_item(&mut self, at: RowId, metadata: &ItemMetadata) {
        if let Some(rank) = metadata.editorial_rank {
            self.editorial_rows.insert((rank, metadata.id.clone()), at);
        }
        let dated = date_row(metadata, at);
        self.newest_rows.insert(dated);
        if let Some(creator) = &metadata.creator {
            self.rows_by_creator.entry(creator.clone()).or_default().insert(dated);
        }
        if let Some(origin) = &metadata.origin {
            *self.origin_counts.entry(origin.clone()).or_default() += 1;
        }
        for category in &metadata.category {
            self.rows_by_category.entry(category.clone()).or_default().insert(dated);
        }
    }

    fn unindex(&mut self, at: RowId) {
        self.idle_vectors.remove(&at);
        let Some(Some(old)) = self.entries.get(at as usize) else { return };
        if let Some(rank) = old.metadata.editorial_rank {
            self.editorial_rows.remove(&(rank, old.metadata.id.clone()));
        }
        let dated = date_row(&old.metadata, at);
        old.vector.iter().for_each(|vector| self.vector_sum.add(vector, -1.0));
        self.newest_rows.remove(&dated);
        if let Some(creator) = &old.metadata.creator
            && let Some(rows) = self.rows_by_creator.get_mut(creator)
        {
            rows.remove(&dated);
            if rows.is_empty() {
                self.rows_by_creator.remove(creator);
            }
        }
        if let Some(origin) = &old.metadata.origin
            && let Some(count) = self.origin_counts.get_mut(origin)
        {
            *count = count.saturating_sub(1);
        }
        for category in &old.metadata.category {
            if let Some(rows) = self.rows_by_category.get_mut(category) {
                rows.remove(&dated);
            }
        }
    }

    fn remove_item(&mut self, item: &ItemId) {
        let Some(at) = self.row_by_item.get(item).copied() else { return };
        self.unindex(at);
        self.texts.set_item(at, None);
        if let Some(place) = self.entries.get_mut(at as usize) {
            self.item_count -= usize::from(place.is_some());
            *place = None;
        }
        if let Some(index) = &self.item_index {
            index.remove(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::rows::{SPACE_KEY, space_to_row};
    use bailiwick_ann::{Metric, VectorSpace};

    /// Parts of a place count for that place. Items that moved or were deleted no longer count. The count is
    /// never too low.
    #[test]
    fn places_know_how_many_items_are_from_there() {
        let mut state = CatalogState::default();
        let item = |id: &str, origin: &str| ItemRow {
            item: id.into(),
            title: id.into(),
            origin: origin.into(),
            ..ItemRow::default()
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

    /// All rows that are loaded at a start are indexed, however many they are.
    #[test]
    fn a_large_catalogue_has_room_when_it_is_read() {
        let most = IndexOptions::default().unmerged_max;
        let mut state = CatalogState { initial_rows: most + 10, ..CatalogState::default() };
        let space = VectorSpace::new("default", 2, Metric::Cosine).unwrap();
        state.apply_row(SPACE_KEY, Some(&space_to_row(&space).encode_to_vec().into()));
        let index = state.item_index.unwrap();
        let last = RowId::try_from(most + 5).unwrap();
        (0..last).for_each(|row| index.upsert(row, &[1.0, 0.5]).unwrap());
        assert_eq!(index.len(), most + 5);
    }
}
