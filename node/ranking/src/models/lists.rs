//! The lists of a domain in memory, with its trends and the weights that it ranks by.

use std::sync::Arc;

use bailiwick_core::ranking::Blends;
use bailiwick_learning::{DomainLists, ItemNumbering, ItemTrends};
use bailiwick_proto::peer::ListsStamp;

use crate::models::NumberedItems;

/// Everything that a domain learns by counting. One node builds it, and the others fetch it.
#[derive(Default)]
pub struct ServedLists {
    /// The items of the catalog when the lists were built.
    pub numbering: Arc<ItemNumbering>,
    pub lists: DomainLists,
    /// The rising and the new items.
    pub trends: ItemTrends,
    /// The weights.
    pub blends: Blends,
    /// The state that all this was built from.
    pub stamp: ListsStamp,
    /// The domain's own lists, if `lists` has those of other domains mixed in. They have the same numbering.
    pub unmixed: Option<Arc<Self>>,
}

impl ServedLists {
    /// Returns the lists without anything that other domains have sent.
    pub fn into_own(self: Arc<Self>) -> Arc<Self> {
        self.unmixed.clone().unwrap_or(self)
    }
}

impl NumberedItems for ServedLists {
    fn numbering(&self) -> &ItemNumbering {
        &self.numbering
    }
}
