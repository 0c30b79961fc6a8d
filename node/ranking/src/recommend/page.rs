//! The items of earlier pages. A request brings their hashes, so a page repeats nothing even after a new model.

use bailiwick_core::limits::PAGED_ITEMS_MAX;
use bailiwick_core::ranking::{CandidateFilter, ItemMetadata, RowId};

type ItemHash = [u8; 6];

fn hash_item(item: &ItemMetadata) -> ItemHash {
    let [hash @ .., _, _] = item.id.stable_hash().to_be_bytes();
    hash
}

/// The items of earlier pages, as sorted hashes. They are personal, so there is no `Debug`.
#[derive(Clone, Default)]
pub struct ShownItems(Vec<ItemHash>);

impl ShownItems {
    /// The items before a first page.
    pub const NONE: &'static Self = &Self(Vec::new());

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Reads the bytes of [`Self::as_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Self {
        Self(bytes.as_chunks().0.to_vec())
    }

    /// Returns the hashes for the next page, unless the list is as long as it can be.
    pub fn as_bytes(&self) -> Option<&[u8]> {
        (self.len() < PAGED_ITEMS_MAX).then_some(self.0.as_flattened())
    }

    /// Returns these items with those of one more page.
    #[must_use]
    pub fn with_items<'a>(mut self, items: impl Iterator<Item = &'a ItemMetadata>) -> Self {
        self.0.extend(items.map(hash_item));
        self.0.sort_unstable();
        self
    }
}

impl CandidateFilter for ShownItems {
    fn name(&self) -> &'static str {
        "shown"
    }

    fn is_allowed(&self, _: RowId, item: &ItemMetadata) -> bool {
        self.0.binary_search(&hash_item(item)).is_err()
    }
}
