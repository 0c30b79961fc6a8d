//! Sets of items in the order of their dates.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Deref;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::ranking::{ItemIndex, ItemMetadata};
use foldhash::HashMap;

/// An item in the order of publication, the latest first. A hash orders the items of one date, and not their ids.
pub(super) type DatedItem = (Reverse<UnixMillis>, u64, ItemIndex);

pub(super) fn date_item(metadata: &ItemMetadata, index: ItemIndex) -> DatedItem {
    (Reverse(metadata.published.unwrap_or_default()), metadata.id.stable_hash(), index)
}

/// The moment at which a set sorts a new item in.
#[derive(Clone, Copy, Default)]
pub(super) enum SortTime {
    #[default]
    Now,
    /// Sorting a whole catalog at once takes a fifth of the time, and leaves no spare room in the tree.
    AfterLoading,
}

/// A sorted set of items.
#[derive(Default)]
pub(super) struct DatedItems {
    sorted: BTreeSet<DatedItem>,
    loaded: Vec<DatedItem>,
}

impl DatedItems {
    pub(super) fn add_item(&mut self, item: DatedItem, time: SortTime) {
        match time {
            SortTime::Now => _ = self.sorted.insert(item),
            SortTime::AfterLoading => self.loaded.push(item),
        }
    }

    pub(super) fn remove_item(&mut self, item: DatedItem) {
        self.sorted.remove(&item);
    }

    pub(super) fn finish_loading(&mut self) {
        self.sorted.append(&mut BTreeSet::from_iter(std::mem::take(&mut self.loaded)));
    }
}

impl Deref for DatedItems {
    type Target = BTreeSet<DatedItem>;

    fn deref(&self) -> &Self::Target {
        &self.sorted
    }
}

/// The items of each category, or of each creator.
#[derive(Default)]
pub(super) struct ItemsByName(HashMap<String, DatedItems>);

impl ItemsByName {
    pub(super) fn get(&self, name: &str) -> Option<&BTreeSet<DatedItem>> {
        self.0.get(name).map(|items| &items.sorted)
    }

    pub(super) fn add_item(&mut self, name: &str, item: DatedItem, time: SortTime) {
        match self.0.get_mut(name) {
            Some(items) => items.add_item(item, time),
            None => self.0.entry(name.to_owned()).or_default().add_item(item, time),
        }
    }

    pub(super) fn remove_item(&mut self, name: &str, item: DatedItem) {
        let Some(items) = self.0.get_mut(name) else { return };
        items.remove_item(item);
        if items.is_empty() {
            self.0.remove(name);
        }
    }

    pub(super) fn finish_loading(&mut self) {
        for items in self.0.values_mut() {
            items.finish_loading();
        }
    }
}
