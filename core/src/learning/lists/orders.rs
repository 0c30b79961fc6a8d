//! The items that users buy in one order. These lists rest on counts without a link to any user.

use super::neighbors::{ItemNeighbors, Neighbor};
use crate::policy::SupportFloor;

const LENGTH_MAX: usize = 100;
/// A neighbor with `n` users counts `n^-ITEM_EXPONENT`. Otherwise best sellers would head every list.
const ITEM_EXPONENT: f32 = 0.3;

/// Two items that were bought in one order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OrderPair {
    /// The items, the lower number first.
    pub items: [u32; 2],
    /// The number of users who are proven to be different.
    pub users: u32,
    /// The number of orders. A user's orders of one day count once.
    pub orders: u32,
}

/// The counts of a domain's orders.
#[derive(Debug, Clone, Default)]
pub struct OrderCounts {
    /// The pairs, each once.
    pub pairs: Vec<OrderPair>,
    /// The number of users of each item who are proven to be different.
    pub item_users: Vec<u32>,
}

impl OrderCounts {
    pub(super) fn build_lists(&self, items: usize, floor: SupportFloor) -> ItemNeighbors {
        let users_of = |item: u32| self.item_users.get(item as usize).copied().unwrap_or_default();
        let is_supported = |pair: &&OrderPair| {
            pair.users >= floor.pair_min
                && pair.items.iter().all(|item| users_of(*item) >= floor.item_min)
        };
        let mut lists = vec![Vec::new(); items];
        for &OrderPair { items: [one, other], users, orders } in
            self.pairs.iter().filter(is_supported)
        {
            for (from, item) in [(one, other), (other, one)] {
                // Repeated orders count, but one buyer's can't outweigh many buyers.
                let weight = (orders as f32 * users as f32).sqrt()
                    / (users_of(item) as f32).powf(ITEM_EXPONENT);
                lists
                    .get_mut(from as usize)
                    .into_iter()
                    .for_each(|list| list.push(Neighbor { item, weight, users }));
            }
        }
        ItemNeighbors::from_lists(lists, LENGTH_MAX)
    }
}
