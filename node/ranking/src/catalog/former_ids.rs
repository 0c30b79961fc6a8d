//! The former ids of all items, in memory. Stored data keep the ids that they were written with, and each read resolves them.

use std::collections::{BTreeMap, HashMap};

use bailiwick_core::ids::ItemId;
use bailiwick_core::limits::FORMER_IDS_MAX;

/// The ids that items had before, with chains such as A to B to C resolved.
#[derive(Default)]
pub struct FormerIds {
    /// The `former_ids` of each item that has some.
    named: BTreeMap<ItemId, Vec<ItemId>>,
    present_by_former: HashMap<ItemId, ItemId>,
    former_by_present: BTreeMap<ItemId, Vec<ItemId>>,
    is_outdated: bool,
}

impl FormerIds {
    /// Notes an item that was stored or deleted. [`Self::resolve_chains`] must follow.
    pub(super) fn set_item(&mut self, item: &ItemId, former_ids: Vec<ItemId>) {
        if self.named.get(item).map_or(&[][..], Vec::as_slice) == former_ids {
            return;
        }
        self.is_outdated = true;
        if former_ids.is_empty() {
            self.named.remove(item);
        } else {
            self.named.insert(item.clone(), former_ids);
        }
    }

    /// Returns whether [`Self::resolve_chains`] is due.
    pub(super) fn is_outdated(&self) -> bool {
        self.is_outdated
    }

    /// Finds the present id of each former one. Returns whether an item's former ids have changed.
    pub(super) fn resolve_chains(&mut self) -> bool {
        if !std::mem::take(&mut self.is_outdated) {
            return false;
        }
        let successors: BTreeMap<_, _> = self
            .named
            .iter()
            .flat_map(|(item, former_ids)| former_ids.iter().map(move |former| (former, item)))
            .collect();

        self.present_by_former.clear();
        self.former_by_present.clear();
        for (&former, &next) in &successors {
            let chain = std::iter::successors(Some(next), |id| successors.get(id).copied());
            let present = chain.take(FORMER_IDS_MAX).last().unwrap_or(next);
            self.present_by_former.insert(former.clone(), present.clone());
            self.former_by_present.entry(present.clone()).or_default().push(former.clone());
        }
        true
    }

    /// Returns whether no item has a former id.
    pub fn is_empty(&self) -> bool {
        self.present_by_former.is_empty()
    }

    /// Returns the present id, if `id` is a former one.
    pub fn find_present_id(&self, id: &ItemId) -> Option<&ItemId> {
        self.present_by_former.get(id)
    }

    /// Returns the ids that the item with this present id had before.
    pub fn list_for_item(&self, present: &ItemId) -> &[ItemId] {
        self.former_by_present.get(present).map_or(&[], Vec::as_slice)
    }

    /// Returns all ids of an item that has several, starting with `id`. It is empty for any other item.
    pub fn list_all_ids(&self, id: &ItemId) -> Vec<ItemId> {
        let present = self.find_present_id(id).unwrap_or(id);
        let former_ids = self.list_for_item(present);
        if former_ids.is_empty() {
            return Vec::new();
        }
        let others = [present].into_iter().chain(former_ids).filter(|other| *other != id);
        [id].into_iter().chain(others).cloned().collect()
    }

    /// Returns each former id with its present one.
    pub fn iter(&self) -> impl Iterator<Item = (&ItemId, &ItemId)> {
        self.former_by_present
            .iter()
            .flat_map(|(present, former_ids)| former_ids.iter().map(move |id| (id, present)))
    }
}
