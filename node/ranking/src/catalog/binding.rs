//! The mapping between the catalog's item indices, which differ between nodes, and the item numbers of a model or of lists.

use std::ops::Deref;
use std::sync::Arc;

use bailiwick_core::ids::ItemId;
use bailiwick_core::ranking::ItemIndex;

use super::inner::CatalogState;
use crate::models::NumberedItems;

/// A model or lists, with the catalog index of each of their items.
pub struct CatalogBinding<T> {
    value: Arc<T>,
    index_by_number: Vec<Option<ItemIndex>>,
    number_by_index: Vec<Option<u32>>,
}

impl<T: NumberedItems> CatalogBinding<T> {
    pub(super) fn new(value: Arc<T>, catalog: &CatalogState) -> Self {
        let items = &catalog.items;
        let index_by_number = vec![None; value.numbering().len()];
        let number_by_index = vec![None; items.len()];
        let mut binding = Self { value: Arc::clone(&value), index_by_number, number_by_index };
        for (number, item) in (0..).zip(value.numbering().item_ids()) {
            if let Some(index) = items.find_index(item)
                && catalog.former_ids.find_present_id(item).is_none()
            {
                binding.bind(number, index);
            }
        }

        // Until the next build or training run, a renamed item has what was learned under its former id.
        for (former, present) in catalog.former_ids.iter() {
            if let Some(index) = items.find_index(present)
                && binding.index_to_number(index).is_none()
            {
                binding.add_item(former, index);
            }
        }
        binding
    }

    /// Maps the index of an item that the catalog got later.
    pub(super) fn add_item(&mut self, item: &ItemId, index: ItemIndex) {
        if let Some(number) = self.value.numbering().number_of(item) {
            self.bind(number, index);
        }
    }

    /// Forgets the index of a deleted item, since another item may get it.
    pub(super) fn remove_item(&mut self, index: ItemIndex) {
        let number = self.number_by_index.get_mut(index as usize).and_then(Option::take);
        number.and_then(|number| self.index_by_number.get_mut(number as usize)?.take());
    }

    fn bind(&mut self, number: u32, index: ItemIndex) {
        if self.value.is_known(number) {
            self.number_by_index.resize(self.number_by_index.len().max(index as usize + 1), None);
            if let Some(own) = self.number_by_index.get_mut(index as usize) {
                *own = Some(number);
            }
            if let Some(own) = self.index_by_number.get_mut(number as usize) {
                *own = Some(index);
            }
        }
    }
}

impl<T> CatalogBinding<T> {
    /// Returns the model or the lists.
    pub fn shared(&self) -> Arc<T> {
        Arc::clone(&self.value)
    }

    /// Returns the number for a catalog index, if its item is known.
    pub fn index_to_number(&self, index: ItemIndex) -> Option<u32> {
        *self.number_by_index.get(index as usize)?
    }

    /// Returns the catalog index for a number, if the catalog has its item.
    pub fn number_to_index(&self, number: u32) -> Option<ItemIndex> {
        *self.index_by_number.get(number as usize)?
    }
}

impl<T> Deref for CatalogBinding<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}
