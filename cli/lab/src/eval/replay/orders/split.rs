//! The orders to learn from, the held-back ones, and the cases that these give.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::limits::CART_ITEMS_MAX;
use bailiwick_core::rng::SplitMix64;
use bailiwick_core::time::DAY_MS;

use crate::eval::EvalError;
use crate::eval::replay::history::{NO_CUSTOMER, ReplayEvent, SPAN_MAX_MS};

/// The last quarter of a file's time is held back, up to this length.
const HELD_BACK_MS_MAX: i64 = 28 * DAY_MS;

/// One order, with each of its items once.
pub(super) struct ShopOrder {
    customer: u32,
    pub(super) at: i64,
    pub(super) items: Vec<u32>,
}

/// The part of a held-back order that a list should find.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OrderTask {
    /// The other items, given one.
    RestOfOrder,
    /// One item, given the others.
    MissingItem,
    /// All items of a returning customer's first held-back order.
    NextOrder,
    /// The same without the items that the customer had bought.
    NewItems,
}

/// One request, with its right answer.
pub(super) struct OrderCase {
    pub(super) customer: u32,
    /// The items that the request names.
    pub(super) given: Vec<u32>,
    /// The items that can't be wanted. No baseline wastes a place on them.
    pub(super) barred: Vec<u32>,
    pub(super) wanted: Vec<u32>,
}

/// The orders before and after a cut in time, oldest first.
pub(super) struct OrderSplit {
    pub(super) known: Vec<ShopOrder>,
    pub(super) held_back: Vec<ShopOrder>,
    pub(super) held_back_ms: i64,
    /// For each customer, the number of known orders with each item.
    purchases: BTreeMap<u32, BTreeMap<u32, u32>>,
}

impl OrderSplit {
    /// Groups purchases into orders, and moves these so that the cut is at `cut_ms`.
    pub(super) fn new(events: &[ReplayEvent], cut_ms: i64) -> Result<Self, EvalError> {
        let mut orders = BTreeMap::new();
        let mut lines = BTreeSet::new();
        for event in events.iter().filter(|event| lines.insert((event.order, event.item))) {
            let empty = ShopOrder { customer: event.user, at: event.at, items: Vec::new() };
            orders.entry(event.order).or_insert(empty).items.push(event.item);
        }
        let mut known: Vec<_> = orders.into_values().collect();
        known.sort_by_key(|order| order.at);
        let (first, last) = known.first().zip(known.last()).ok_or(EvalError::NoPurchases)?;
        if first.at == last.at {
            return Err(EvalError::NoTimes);
        }
        let held_back_ms = HELD_BACK_MS_MAX.min((last.at - first.at) / 4);
        let shift_ms = cut_ms + held_back_ms - last.at;
        for order in &mut known {
            order.at += shift_ms;
        }
        // Compressing time, as a replay does, would change how soon customers buy again.
        known.retain(|order| order.at >= cut_ms - SPAN_MAX_MS);
        let held_back = known.split_off(known.partition_point(|order| order.at <= cut_ms));
        let mut purchases = BTreeMap::<u32, BTreeMap<u32, u32>>::new();
        for order in known.iter().filter(|order| order.customer != NO_CUSTOMER) {
            let counts = purchases.entry(order.customer).or_default();
            for item in &order.items {
                *counts.entry(*item).or_default() += 1;
            }
        }
        Ok(Self { known, held_back, held_back_ms, purchases })
    }

    pub(super) fn list_known_events(&self) -> impl Iterator<Item = ReplayEvent> {
        self.known.iter().zip(0_u32..).flat_map(|(order, number)| {
            order.items.iter().map(move |item| ReplayEvent {
                kind: "purchase",
                order: Some(number),
                ..ReplayEvent::view(order.customer, *item, order.at)
            })
        })
    }

    /// Returns the items of a customer's known orders, each with the number of these orders.
    pub(super) fn list_purchases(&self, customer: u32) -> impl Iterator<Item = (u32, u32)> {
        self.purchases.get(&customer).into_iter().flatten().map(|(item, count)| (*item, *count))
    }

    /// Returns at most one case for each held-back order, shuffled.
    pub(super) fn draw_cases(&self, task: OrderTask, seed: u64) -> Vec<OrderCase> {
        let mut rng = SplitMix64::new(seed);
        let mut customers = BTreeSet::new();
        let draw_case = |order: &ShopOrder| match task {
            OrderTask::RestOfOrder | OrderTask::MissingItem => split_order(order, task, &mut rng),
            _ if customers.insert(order.customer) => self.build_next_case(order, task),
            _ => None,
        };
        let mut cases: Vec<_> = self.held_back.iter().filter_map(draw_case).collect();
        cases.retain(|case| !case.wanted.is_empty());
        cases.sort_by_cached_key(|_| rng.next_u64());
        cases
    }

    fn build_next_case(&self, order: &ShopOrder, task: OrderTask) -> Option<OrderCase> {
        let bought = self.purchases.get(&order.customer)?;
        let mut wanted = order.items.clone();
        let mut barred = Vec::new();
        if task == OrderTask::NewItems {
            wanted.retain(|item| !bought.contains_key(item));
            barred.extend(bought.keys().copied());
        }
        Some(OrderCase { customer: order.customer, given: Vec::new(), barred, wanted })
    }
}

fn split_order(order: &ShopOrder, task: OrderTask, rng: &mut SplitMix64) -> Option<OrderCase> {
    let mut given = order.items.clone();
    let mut wanted = vec![given.remove(rng.next_index(order.items.len()))];
    if task == OrderTask::RestOfOrder {
        std::mem::swap(&mut given, &mut wanted);
    }
    let can_be_sent = (1..=CART_ITEMS_MAX).contains(&given.len());
    can_be_sent.then(|| OrderCase {
        customer: order.customer,
        barred: given.clone(),
        given,
        wanted,
    })
}
