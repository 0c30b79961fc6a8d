//! The items of earlier pages. A request brings their hashes, so a page repeats nothing even after a new model.

use bailiwick_core::limits::PAGED_ITEMS_MAX;
use bailiwick_core::ranking::{
    CandidateFilter, ItemIndex, ItemLookup as _, ItemMetadata, RankingResult,
};

use super::RecommendationInput;
use super::groups::GroupRule;
use crate::catalog::CatalogView;

type ShortHash = [u8; 6];

fn shorten_hash(hash: u64) -> ShortHash {
    let [short @ .., _, _] = hash.to_be_bytes();
    short
}

/// The items of earlier pages and their groups, as sorted hashes. They are personal, so there is no `Debug`.
#[derive(Clone, Default)]
pub struct ShownItems {
    items: Vec<ShortHash>,
    groups: Vec<ShortHash>,
}

impl ShownItems {
    /// The items before a first page.
    pub const NONE: &'static Self = &Self { items: Vec::new(), groups: Vec::new() };

    pub(super) fn len(&self) -> usize {
        self.items.len()
    }

    pub(super) fn has_group(&self, group: u64) -> bool {
        self.groups.binary_search(&shorten_hash(group)).is_ok()
    }

    /// Reads the bytes of [`Self::to_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Self {
        let (hashes, rest) = bytes.as_chunks();
        let group_count = rest.try_into().map_or(0, u16::from_le_bytes);
        let (items, groups) = hashes.split_at(hashes.len().saturating_sub(group_count.into()));
        Self { items: items.to_vec(), groups: groups.to_vec() }
    }

    /// Returns the hashes for the next page, unless the list is as long as it can be. Groups follow the items, and two
    /// bytes then count them.
    pub fn to_bytes(&self) -> Option<Vec<u8>> {
        let mut bytes = [self.items.as_flattened(), self.groups.as_flattened()].concat();
        if !self.groups.is_empty() {
            bytes.extend(u16::try_from(self.groups.len()).ok()?.to_le_bytes());
        }
        (self.items.len() + self.groups.len() < PAGED_ITEMS_MAX).then_some(bytes)
    }

    /// Returns the items of a request's earlier pages, with those of its own.
    pub fn after_page(
        input: &RecommendationInput<'_>,
        catalog: &CatalogView<'_>,
        page: &RankingResult,
    ) -> Self {
        let rule = GroupRule::from_request(input, catalog);
        let mut shown = input.shown.clone();
        for item in page.items.iter().filter_map(|item| catalog.metadata(item.index)) {
            shown.items.push(shorten_hash(item.id.stable_hash()));
            shown
                .groups
                .extend(rule.as_ref().and_then(|rule| rule.find_group(item)).map(shorten_hash));
        }
        shown.items.sort_unstable();
        shown.groups.sort_unstable();
        shown
    }
}

impl CandidateFilter for ShownItems {
    fn name(&self) -> &'static str {
        "shown"
    }

    fn is_allowed(&self, _: ItemIndex, item: &ItemMetadata) -> bool {
        self.items.binary_search(&shorten_hash(item.id.stable_hash())).is_err()
    }
}
