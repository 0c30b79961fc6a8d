//! The items that users buy in one order. The lists rest on aggregate counts, and on linked purchases.

use std::collections::BTreeMap;

use super::neighbors::{ItemNeighbors, Neighbor};
use crate::ids::UnixMillis;
use crate::policy::SupportFloor;

const LENGTH_MAX: usize = 100;
/// A neighbor with `n` users counts `n^-ITEM_EXPONENT`. Otherwise best sellers would head every list.
const ITEM_EXPONENT: f32 = 0.3;
/// Linked purchases with a shorter pause between them are one order. No row keeps the order's id.
const ORDER_PAUSE_MS: i64 = 10 * 60 * 1000;
/// The most items of an order that make pairs. Their number grows with its square.
const ORDER_LINES_MAX: usize = 20;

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
    /// Adds linked purchases. Each user has an item once, oldest first. The same people may be in the aggregate counts,
    /// so only the larger number of users counts.
    #[must_use]
    pub fn with_purchases(&self, users: impl Iterator<Item = Vec<(UnixMillis, u32)>>) -> Self {
        let (mut buyers, mut pairs) = (vec![0; self.item_users.len()], BTreeMap::new());
        for purchases in users {
            for (_, item) in &purchases {
                buyers.get_mut(*item as usize).into_iter().for_each(|count| *count += 1);
            }
            for order in purchases.chunk_by(|a, b| b.0 <= a.0.plus_ms(ORDER_PAUSE_MS)) {
                for (line, &(_, one)) in order.iter().enumerate().take(ORDER_LINES_MAX) {
                    for &(_, other) in order.iter().take(line) {
                        pairs.entry([one.min(other), one.max(other)]).or_insert((0, 0)).0 += 1;
                    }
                }
            }
        }
        pairs.values_mut().for_each(|(users, orders)| *orders = *users);
        for pair in &self.pairs {
            let [one, other] = pair.items;
            let (users, orders) = pairs.entry([one.min(other), one.max(other)]).or_default();
            (*users, *orders) = (pair.users.max(*users), pair.orders + *orders);
        }
        let to_pair = |(items, (users, orders))| OrderPair { items, users, orders };
        Self {
            pairs: pairs.into_iter().map(to_pair).collect(),
            item_users: buyers.into_iter().zip(&self.item_users).map(|(a, b)| a.max(*b)).collect(),
        }
    }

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
