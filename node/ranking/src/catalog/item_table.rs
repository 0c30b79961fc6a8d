//! The items by index and by id. The table grows in small steps, because requests wait while it changes.

use std::hash::BuildHasher as _;

use bailiwick_core::ids::ItemId;
use bailiwick_core::ranking::{ItemIndex, ItemMetadata};
use foldhash::HashMap;
use foldhash::fast::RandomState;
use hashbrown::HashTable;

const CHUNK_ITEMS: usize = 1024;

pub(super) struct CatalogEntry {
    pub(super) metadata: ItemMetadata,
    pub(super) skus: Box<[ItemId]>,
}

/// The index of an id. With the id's hash beside it, the table grows without reading any item.
struct IdSlot {
    hash: u32,
    index: ItemIndex,
}

/// The table takes its buckets from the lowest bits of a hash, and its tags from the highest.
fn widen_hash(hash: u32) -> u64 {
    u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

#[derive(Default)]
pub(super) struct ItemTable {
    chunks: Vec<Vec<Option<CatalogEntry>>>,
    /// The number of indices that were ever given out.
    index_count: ItemIndex,
    ids: HashTable<IdSlot>,
    hasher: RandomState,
    /// The indices of deleted items. New items get them.
    free_indices: Vec<ItemIndex>,
    /// While the catalog loads, the indices under which saved indexes have the items that are still to come.
    reserved: HashMap<String, ItemIndex>,
}

impl ItemTable {
    /// Returns the number of items.
    pub(super) fn len(&self) -> usize {
        self.ids.len()
    }

    /// Returns a number that is above all indices.
    pub(super) fn index_count(&self) -> ItemIndex {
        self.index_count
    }

    #[inline]
    pub(super) fn get(&self, index: ItemIndex) -> Option<&CatalogEntry> {
        let index = index as usize;
        self.chunks.get(index / CHUNK_ITEMS)?.get(index % CHUNK_ITEMS)?.as_ref()
    }

    fn get_place(&mut self, index: ItemIndex) -> Option<&mut Option<CatalogEntry>> {
        let index = index as usize;
        self.chunks.get_mut(index / CHUNK_ITEMS)?.get_mut(index % CHUNK_ITEMS)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (ItemIndex, &ItemMetadata)> {
        let entries = (0..).zip(self.chunks.iter().flatten());
        entries.filter_map(|(index, entry)| Some((index, &entry.as_ref()?.metadata)))
    }

    fn hash_id(&self, id: &ItemId) -> u32 {
        self.hasher.hash_one(id.as_str()) as u32
    }

    pub(super) fn find_index(&self, id: &ItemId) -> Option<ItemIndex> {
        let hash = self.hash_id(id);
        let is_match = |slot: &IdSlot| {
            slot.hash == hash && self.get(slot.index).is_some_and(|own| own.metadata.id == *id)
        };
        self.ids.find(widen_hash(hash), is_match).map(|slot| slot.index)
    }

    /// Gives an index to an id that has none. [`Self::replace_entry`] must follow.
    pub(super) fn assign_index(&mut self, id: &ItemId) -> ItemIndex {
        let known = self.reserved.remove(id.as_str()).or_else(|| self.free_indices.pop());
        let index = known.unwrap_or_else(|| self.append_index());
        let hash = self.hash_id(id);
        self.ids.insert_unique(widen_hash(hash), IdSlot { hash, index }, |it| widen_hash(it.hash));
        index
    }

    fn append_index(&mut self) -> ItemIndex {
        match self.chunks.last_mut() {
            Some(chunk) if chunk.len() < CHUNK_ITEMS => chunk.push(None),
            _ => self.chunks.push(vec![None]),
        }
        self.index_count += 1;
        self.index_count - 1
    }

    pub(super) fn replace_entry(
        &mut self,
        index: ItemIndex,
        entry: Option<CatalogEntry>,
    ) -> Option<CatalogEntry> {
        std::mem::replace(self.get_place(index)?, entry)
    }

    pub(super) fn remove_item(&mut self, id: &ItemId) -> Option<(ItemIndex, CatalogEntry)> {
        let index = self.find_index(id)?;
        let hash = widen_hash(self.hash_id(id));
        self.ids.find_entry(hash, |slot| slot.index == index).ok()?.remove();
        self.free_indices.push(index);
        Some((index, self.replace_entry(index, None)?))
    }

    /// Gives the first indices of an empty table to these ids. An empty id stands for an index without an item.
    pub(super) fn reserve_first_indices(&mut self, ids: Vec<String>) {
        self.reserved.reserve(ids.len());
        for id in ids {
            let index = self.append_index();
            self.reserved.insert(id, index);
        }
    }

    /// Returns the index that an id is going to get.
    pub(super) fn reserve_index(&mut self, id: String) -> ItemIndex {
        if let Some(index) = self.reserved.get(&id) {
            return *index;
        }
        let index = self.append_index();
        self.reserved.insert(id, index);
        index
    }

    /// Ends the loading. Returns the indices that no item has taken, which are free from now on.
    pub(super) fn release_reserved(&mut self) -> Vec<ItemIndex> {
        self.reserved = HashMap::default();
        self.free_indices = (0..self.index_count).filter(|at| self.get(*at).is_none()).collect();
        self.free_indices.clone()
    }
}
