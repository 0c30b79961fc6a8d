//! The mapping between the catalog's rows, which differ between nodes, and the item numbers of a model or of lists.

use std::ops::Deref;
use std::sync::Arc;

use bailiwick_core::ids::ItemId;
use bailiwick_core::ranking::RowId;

use super::inner::CatalogState;
use crate::models::NumberedItems;

/// A model or lists, with the row of each of their items.
pub struct RowBinding<T> {
    value: Arc<T>,
    row_by_number: Vec<Option<RowId>>,
    number_by_row: Vec<Option<u32>>,
}

impl<T: NumberedItems> RowBinding<T> {
    pub(super) fn new(value: Arc<T>, catalog: &CatalogState) -> Self {
        let rows = &catalog.row_by_item;
        let row_by_number = vec![None; value.numbering().len()];
        let number_by_row = vec![None; rows.len()];
        let mut binding = Self { value: Arc::clone(&value), row_by_number, number_by_row };
        for (number, item) in (0..).zip(value.numbering().item_ids()) {
            if let Some(row) = rows.get(item)
                && catalog.former_ids.find_present_id(item).is_none()
            {
                binding.bind(number, *row);
            }
        }

        // Until the next build or training run, a renamed item has what was learned under its former id.
        for (former, present) in catalog.former_ids.iter() {
            if let Some(&row) = rows.get(present)
                && binding.row_to_number(row).is_none()
            {
                binding.add_row(former, row);
            }
        }
        binding
    }

    /// Maps the row of an item that the catalog got later.
    pub(super) fn add_row(&mut self, item: &ItemId, row: RowId) {
        if let Some(number) = self.value.numbering().number_of(item) {
            self.bind(number, row);
        }
    }

    /// Forgets the row of a deleted item, since another item may get it.
    pub(super) fn remove_row(&mut self, row: RowId) {
        let number = self.number_by_row.get_mut(row as usize).and_then(Option::take);
        number.and_then(|number| self.row_by_number.get_mut(number as usize)?.take());
    }

    fn bind(&mut self, number: u32, row: RowId) {
        if self.value.is_known(number) {
            self.number_by_row.resize(self.number_by_row.len().max(row as usize + 1), None);
            if let Some(own) = self.number_by_row.get_mut(row as usize) {
                *own = Some(number);
            }
            if let Some(own) = self.row_by_number.get_mut(number as usize) {
                *own = Some(row);
            }
        }
    }
}

impl<T> RowBinding<T> {
    /// Returns the model or the lists.
    pub fn shared(&self) -> Arc<T> {
        Arc::clone(&self.value)
    }

    /// Returns the number of a row, if its item is known.
    pub fn row_to_number(&self, row: RowId) -> Option<u32> {
        *self.number_by_row.get(row as usize)?
    }

    /// Returns the row of a number, if the catalog has its item.
    pub fn number_to_row(&self, number: u32) -> Option<RowId> {
        *self.row_by_number.get(number as usize)?
    }
}

impl<T> Deref for RowBinding<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}
