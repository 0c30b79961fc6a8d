//! The items that pass a filter, as one bit for each item. The vector index searches among them without a translation.

use std::sync::Arc;

use bailiwick_ann::Bitmap;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::ranking::{CandidateFilter, ItemIndex, ItemMetadata};

/// The available items that pass a filter.
#[derive(Clone)]
pub struct PassingItems {
    indices: Arc<Bitmap>,
    count: usize,
}

impl PassingItems {
    /// Returns the number of items.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Returns whether an item passes.
    #[inline]
    pub fn contains(&self, index: ItemIndex) -> bool {
        self.indices.contains(index)
    }

    /// Returns the items' indices, ascending.
    pub fn iter(&self) -> impl Iterator<Item = ItemIndex> {
        self.indices.iter()
    }

    /// Returns the items' indices as a set.
    pub fn as_bitmap(&self) -> &Bitmap {
        &self.indices
    }

    pub(super) fn set_item(&mut self, index: ItemIndex, passes: bool) {
        if self.contains(index) != passes {
            Arc::make_mut(&mut self.indices).set(index, passes);
            self.count = if passes { self.count + 1 } else { self.count - 1 };
        }
    }
}

impl From<Bitmap> for PassingItems {
    fn from(indices: Bitmap) -> Self {
        Self { count: indices.len(), indices: Arc::new(indices) }
    }
}

impl FromIterator<ItemIndex> for PassingItems {
    fn from_iter<I: IntoIterator<Item = ItemIndex>>(indices: I) -> Self {
        Bitmap::from_iter(indices).into()
    }
}

impl CandidateFilter for PassingItems {
    fn name(&self) -> &'static str {
        "wanted"
    }

    fn is_allowed(&self, index: ItemIndex, _: &ItemMetadata) -> bool {
        self.contains(index)
    }

    fn is_open_item_allowed(&self, index: ItemIndex, _: UnixMillis) -> Option<bool> {
        Some(self.contains(index))
    }
}
