//! The pairs in a domain's orders: the sum of aggregate counts and linked purchases, as far as it keeps the floor.

use bailiwick_core::policy::SupportFloor;

use super::partner_sums::PartnerSums;
use super::purchases::{
    Purchase, count_buyers, fade_purchase, find_newest_time, split_orders, weigh_order_size,
};

/// A longer linked order counts in parts of this length, since its pairs grow with the square.
const PART_LINES_MAX: usize = 100;
const HALF_LIFE_DAYS: f32 = 30.0;
/// The share of its weight that a linked order keeps at any age. A small shop needs the orders of a whole year.
const LASTING_SHARE: f32 = 0.1;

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
    /// The sum of the orders' weights by size and age. An item's pair with itself has that of all its orders.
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

/// The pairs that keep a floor. Lists learn about orders from nothing else.
#[derive(Debug, Clone, Default)]
pub(super) struct SupportedPairs {
    pub(super) pairs: Vec<OrderPair>,
    /// The weight of all orders with each item. It is 0 below the floor.
    pub(super) item_weights: Vec<f32>,
}

/// A linked order, or a part of a long one.
struct LinkedOrder {
    customer: usize,
    /// The items, ascending. A kind can stand twice.
    items: Vec<u32>,
    weight: f32,
}

/// The sums of one pair.
#[derive(Clone, Copy, Default)]
struct PairSum {
    pair: OrderPair,
    linked_users: u32,
    last_customer: Option<usize>,
}

impl OrderCounts {
    /// Adds the linked purchases of each customer, and keeps the pairs that reach the floor. The pairs are added up item
    /// by item, so those below the floor take no memory.
    #[expect(clippy::indexing_slicing, reason = "a supported item is below `count`")]
    pub(super) fn find_supported(
        &self,
        customers: &[Vec<Purchase>],
        floor: SupportFloor,
    ) -> SupportedPairs {
        let count = self.item_users.len();
        let item_users = self.count_item_users(customers);
        let is_supported = |item: u32| item_users.get(item as usize) >= Some(&floor.item_min);
        let orders = list_linked_orders(customers, is_supported);
        let mut linked_by_item = vec![Vec::new(); count];
        for order in &orders {
            for item in order.items.chunk_by(u32::eq).filter_map(<[u32]>::first) {
                linked_by_item[*item as usize].push(order);
            }
        }
        let mut counted_by_item = vec![Vec::new(); count];
        for pair in self.pairs.iter().filter(|pair| pair.items.into_iter().all(is_supported)) {
            let [lower, _] = pair.items;
            counted_by_item[lower as usize].push(pair);
        }
        let mut sums = PartnerSums::<PairSum>::new(count);
        let mut supported = SupportedPairs::default();
        for (item, (linked, counted)) in (0..).zip(linked_by_item.iter().zip(&counted_by_item)) {
            for pair in counted {
                sums.set_counted(pair);
            }
            for order in linked {
                sums.add_linked(item, order);
            }
            supported
                .pairs
                .extend(sums.take_pairs(item).filter(|pair| pair.users >= floor.pair_min));
            let own = counted.iter().filter(|pair| pair.items == [item; 2]).map(|pair| pair.weight);
            supported.item_weights.push(linked.iter().map(|order| order.weight).chain(own).sum());
        }
        supported
    }

    /// A pair's users took both of its items.
    fn count_item_users(&self, customers: &[Vec<Purchase>]) -> Vec<u32> {
        let mut users = count_buyers(self.item_users.len(), customers);
        let by_pairs = self.pairs.iter().flat_map(|pair| pair.items.map(|item| (item, pair.users)));
        for (item, proven) in (0..).zip(self.item_users.iter().copied()).chain(by_pairs) {
            if let Some(own) = users.get_mut(item as usize) {
                *own = proven.max(*own);
            }
        }
        users
    }
}

/// Returns the orders as if the items below the floor had never been bought.
fn list_linked_orders(
    customers: &[Vec<Purchase>],
    is_supported: impl Fn(u32) -> bool,
) -> Vec<LinkedOrder> {
    let mut customers = customers.to_vec();
    for own in &mut customers {
        own.retain(|line| is_supported(line.item));
    }
    let now = find_newest_time(&customers);
    let mut orders = Vec::new();
    for (customer, purchases) in customers.iter().enumerate() {
        for order in split_orders(purchases) {
            let faded =
                order.last().map_or(0.0, |last| fade_purchase(last.at, now, HALF_LIFE_DAYS));
            let by_age = LASTING_SHARE + (1.0 - LASTING_SHARE) * faded;
            let weight = by_age * weigh_order_size(order.len());
            for part in order.chunks(PART_LINES_MAX) {
                let mut items: Vec<_> = part.iter().map(|line| line.item).collect();
                items.sort_unstable();
                orders.push(LinkedOrder { customer, items, weight });
            }
        }
    }
    orders
}

/// The sums of one item's pairs with itself and with higher numbers.
impl PartnerSums<PairSum> {
    fn set_counted(&mut self, pair: &OrderPair) {
        let [_, partner] = pair.items;
        if let Some(sum) = self.open_sum(partner) {
            sum.pair = *pair;
        }
    }

    /// The orders of one customer must come one after the other.
    #[expect(clippy::indexing_slicing, reason = "the order has the item")]
    fn add_linked(&mut self, item: u32, order: &LinkedOrder) {
        let own_line = order.items.partition_point(|other| *other < item);
        let later = &order.items[own_line + 1..];
        for partner in later.chunk_by(u32::eq).filter_map(<[u32]>::first) {
            let Some(sum) = self.open_sum(*partner) else { continue };
            sum.linked_users += u32::from(sum.last_customer != Some(order.customer));
            sum.last_customer = Some(order.customer);
            sum.pair.orders += 1;
            sum.pair.weight += order.weight;
        }
    }

    /// Returns the pairs of `item`, and starts afresh.
    fn take_pairs(&mut self, item: u32) -> impl Iterator<Item = OrderPair> {
        self.take_sums().map(move |(partner, PairSum { pair, linked_users, .. })| {
            let users = count_proven_users(linked_users, pair.users, pair.joint_users);
            OrderPair { items: [item, partner], users, ..pair }
        })
    }
}
