//! The items that users buy in one order. The lists rest on aggregate counts, and on linked purchases.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::limits::ORDER_LINES_MAX;
use bailiwick_core::policy::SupportFloor;

use crate::neighbors::{ItemNeighbors, Neighbor};

const LENGTH_MAX: usize = 100;
/// A neighbor with `n` users counts `n^-ITEM_EXPONENT`. Otherwise best sellers would head every list.
const ITEM_EXPONENT: f32 = 0.3;
/// Linked purchases with a shorter pause between them are one order. No row keeps the order's id.
const ORDER_PAUSE_MS: i64 = 10 * 60 * 1000;

/// Two items that were bought in one order.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct OrderPair {
    /// The items, the lower number first.
    pub items: [u32; 2],
    /// The number of users who are proven to be different.
    pub users: u32,
    /// The number of orders. A user's orders of one day count once.
    pub orders: u32,
    /// The most different buyers in one import, with the linked ones.
    pub joint_users: u32,
    /// The sum over the orders of `(2 / lines)^0.75`, halved every 30 days. `[item, item]` has an item's own sum.
    pub weight: f32,
}

/// Returns the number of people who are proven to be different. Linked and counted users may be the same people, so they
/// add up only as far as one import has seen them together. An erased user leaves that sum.
pub fn count_proven_users(linked: u32, counted: u32, joint: u32) -> u32 {
    linked.max(counted).max(joint.min(linked.saturating_add(counted)))
}

/// The counts of a domain's orders, by item or by kind.
#[derive(Debug, Clone, Default)]
pub struct OrderCounts {
    /// The pairs, each once.
    pub pairs: Vec<OrderPair>,
    /// The number of users of each item who are proven to be different.
    pub item_users: Vec<u32>,
}

impl OrderCounts {
    /// Adds the linked purchases of each user, oldest first. A user counts once for an item and for a pair.
    #[must_use]
    pub fn with_purchases(&self, users: impl Iterator<Item = Vec<(UnixMillis, u32)>>) -> Self {
        let mut buyers = vec![0; self.item_users.len()];
        let mut linked = BTreeMap::new();
        for purchases in users {
            for item in BTreeSet::from_iter(purchases.iter().map(|(_, item)| *item)) {
                if let Some(count) = buyers.get_mut(item as usize) {
                    *count += 1;
                }
            }
            list_pairs(&purchases)
                .into_iter()
                .for_each(|pair| *linked.entry(pair).or_insert(0) += 1);
        }
        let mut pairs = Vec::new();
        for counted in &self.pairs {
            let [one, other] = counted.items;
            let items = [one.min(other), one.max(other)];
            let linked = linked.remove(&items).unwrap_or_default();
            let users = count_proven_users(linked, counted.users, counted.joint_users);
            pairs.push(OrderPair { items, users, orders: counted.orders + linked, ..*counted });
        }
        let to_pair =
            |(items, users)| OrderPair { items, users, orders: users, ..OrderPair::default() };
        pairs.extend(linked.into_iter().map(to_pair));
        let item_users = buyers.into_iter().zip(&self.item_users).map(|(a, b)| a.max(*b)).collect();
        Self { pairs, item_users }
    }

    /// Returns the pairs that keep the floor. A pair's users took both of its parts.
    pub(super) fn list_supported(&self, floor: SupportFloor) -> impl Iterator<Item = &OrderPair> {
        self.pairs.iter().filter(move |pair| {
            let has_users = |item: &u32| self.users_of(*item).max(pair.users) >= floor.item_min;
            pair.users >= floor.pair_min && pair.items.iter().all(has_users)
        })
    }

    fn users_of(&self, item: u32) -> u32 {
        self.item_users.get(item as usize).copied().unwrap_or_default()
    }

    pub(super) fn build_lists(&self, items: usize, floor: SupportFloor) -> ItemNeighbors {
        let mut lists = vec![Vec::new(); items];
        for &OrderPair { items: [one, other], users, orders, .. } in self.list_supported(floor) {
            if one == other {
                continue;
            }
            for (from, item) in [(one, other), (other, one)] {
                // Repeated orders count, but one buyer's can't outweigh many buyers.
                let weight = (orders as f32 * users as f32).sqrt()
                    / (self.users_of(item).max(users) as f32).powf(ITEM_EXPONENT);
                if let Some(list) = lists.get_mut(from as usize) {
                    list.push(Neighbor { item, weight, users });
                }
            }
        }
        ItemNeighbors::from_lists(lists, LENGTH_MAX)
    }
}

/// Returns the pairs in the orders of one user.
fn list_pairs(purchases: &[(UnixMillis, u32)]) -> BTreeSet<[u32; 2]> {
    let mut pairs = BTreeSet::new();
    for order in purchases.chunk_by(|a, b| b.0 <= a.0.plus_ms(ORDER_PAUSE_MS)) {
        for (line, &(_, one)) in order.iter().enumerate().take(ORDER_LINES_MAX) {
            pairs.extend(
                order.iter().take(line).map(|&(_, other)| [one.min(other), one.max(other)]),
            );
        }
    }
    pairs
}
