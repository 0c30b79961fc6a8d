//! The numbering of items in a model or in lists. It is the same on all nodes.

use std::collections::HashMap;

use bailiwick_core::ids::ItemId;

/// Items with their numbers, in the order of their ids.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ItemNumbering {
    ids: Vec<ItemId>,
    numbers: HashMap<ItemId, u32>,
}

impl ItemNumbering {
    /// Sorts the items and numbers them. Each counts once.
    pub fn new(mut ids: Vec<ItemId>) -> Self {
        ids.sort_unstable();
        ids.dedup();
        let numbers = ids.iter().cloned().zip(0..).collect();
        Self { ids, numbers }
    }

    /// The number of an item. `None` if the run does not include it.
    pub fn number_of(&self, item: &ItemId) -> Option<u32> {
        self.numbers.get(item).copied()
    }

    /// The items, by number.
    pub fn item_ids(&self) -> &[ItemId] {
        &self.ids
    }

    /// Number of items.
    pub fn len(&self) -> usize {
        self.ids.len()
    }

    /// Returns whether there are no items.
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }
}
