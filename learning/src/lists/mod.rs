//! The lists of a domain: what its users take together and next, what rises now, and which items share their texts.
//!
//! Lists need counting alone, so they follow events within minutes. They never leave their domain.
//!
//! INVARIANT: a list holds an item only if `item_min` users took it, and a pair only if `pair_min` users took both.
//! Events about rarer items count only for their kind.

pub(crate) mod history;
pub(crate) mod home_neighbors;
mod orders;
mod rough;
mod sequence;
#[cfg(test)]
mod tests;
pub(crate) mod together;
pub(crate) mod trends;

pub use orders::{OrderCounts, OrderPair, count_proven_users};
pub use rough::{CountedItem, RoughCounts};

use bailiwick_core::policy::{LimitKind, SupportFloor};

use self::history::{TimedHistory, count_users};
use crate::{HomeNeighbors, InteractionMatrix, ItemNeighbors, LearningError};

/// The lists that a domain learns from its users.
#[derive(Debug, Clone, Default)]
pub struct DomainLists {
    /// The floor that the lists keep.
    pub floor: SupportFloor,
    /// The number of users of each item. It is 0 below the floor.
    pub user_counts: Vec<u32>,
    /// The items that the same users take, at any time.
    pub taste: HomeNeighbors,
    /// The items that users take soon after each item. These lists are made to be added up over several items.
    pub next: ItemNeighbors,
    /// The items that users take right before or after each item.
    pub adjacent: ItemNeighbors,
    /// The items that users buy in one order.
    pub orders: ItemNeighbors,
    /// The counts below `k_min`. A request reads them through [`DomainLists::find_rough`].
    pub rough: RoughCounts,
}

impl DomainLists {
    /// Builds the lists of a catalog of `items`. The time grows with the sum of the squared lengths of the histories.
    ///
    /// # Errors
    /// [`LearningError::ItemOutOfRange`] if a history names an item outside the catalog.
    pub fn build(
        items: usize,
        histories: &[TimedHistory<'_>],
        orders: &OrderCounts,
        floor: SupportFloor,
    ) -> Result<Self, LearningError> {
        let mut users = InteractionMatrix::new(items).with_support_floor(floor);
        histories.iter().try_for_each(|history| users.push(history.items, usize::MAX))?;
        let user_counts = count_users(items, histories, floor.item_min);
        let [next, adjacent] = sequence::build_lists(histories, &user_counts, floor.pair_min);
        let taste = HomeNeighbors::build(&users);
        let orders = orders.build_lists(items, floor);
        Ok(Self {
            floor,
            user_counts,
            taste,
            next,
            adjacent,
            orders,
            rough: RoughCounts::default(),
        })
    }

    /// Returns the fewest users behind an entry that a request with this floor may use. A pair's users took both
    /// items, so their number also proves the support of each.
    pub fn pair_users_min(&self, wanted: SupportFloor) -> u32 {
        if wanted.item_min > self.floor.item_min {
            wanted.pair_min.max(wanted.item_min)
        } else {
            wanted.pair_min
        }
    }

    /// Returns the rough counts, unless a request's pack raises `k_min` or wants coarser ones.
    pub fn find_rough(&self, wanted: SupportFloor, k_min: u32) -> Option<&RoughCounts> {
        let is_allowed = k_min <= LimitKind::KMin.built_in()
            && wanted.item_min <= self.floor.item_min
            && wanted.pair_min <= self.floor.pair_min;
        is_allowed.then_some(&self.rough)
    }

    /// Returns the number of users of an item, or 0 below the floor.
    pub fn count_users(&self, item: u32) -> u32 {
        self.user_counts.get(item as usize).copied().unwrap_or_default()
    }
}
