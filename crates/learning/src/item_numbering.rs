//! The numbering of items in a model or in lists. It is the same on all nodes.

use std::collections::HashMap;

use bailiwick_core::ids::ItemId;

/// Items with their numbers, in the order of their ids.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ItemNumbering {
    ids: Vec<ItemId>,
    /// The slot of each id. That of a present id is its item's number, and those of former ids follow.
    slots: HashMap<ItemId, u32>,
    /// The item's number for each slot of a former id.
    former_slots: Vec<u32>,
}

impl ItemNumbering {
    /// Sorts the items and numbers them. Each counts once.
    pub fn new(mut ids: Vec<ItemId>) -> Self {
        ids.sort_unstable();
        ids.dedup();
        let slots = ids.iter().cloned().zip(0..).collect();
        Self { ids, slots, former_slots: Vec::new() }
    }

    /// Lets `former` name the item `present`, unless it has a number already.
    pub fn add_former_id(&mut self, former: &ItemId, present: &ItemId) {
        if let Some(number) = self.number_of(present)
            && !self.slots.contains_key(former)
        {
            self.slots.insert(former.clone(), self.count_slots() as u32);
            self.former_slots.push(number);
        }
    }

    /// Returns a number that tells the ids of one item apart. The same people may stand behind two of them, so their
    /// counts must not be added.
    pub fn find_slot(&self, item: &ItemId) -> Option<u32> {
        self.slots.get(item).copied()
    }

    /// Returns the number of the item that a slot belongs to.
    pub fn slot_to_number(&self, slot: u32) -> u32 {
        let place = (slot as usize).checked_sub(self.len());
        place.and_then(|place| self.former_slots.get(place)).copied().unwrap_or(slot)
    }

    /// Returns the number of present and former ids.
    pub fn count_slots(&self) -> usize {
        self.slots.len()
    }

    /// The number of an item. `None` if the run does not include it.
    pub fn number_of(&self, item: &ItemId) -> Option<u32> {
        self.find_slot(item).map(|slot| self.slot_to_number(slot))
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
