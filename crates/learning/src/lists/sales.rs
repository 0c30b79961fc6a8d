//! The recent sales of each item, and how often customers buy it again.
//!
//! INVARIANT: an item with fewer than `item_min` buyers looks like one without any. A rate of repeats rests on as many
//! customers, or else is that of the item's kind or of the shop.

use std::collections::BTreeMap;

use bailiwick_core::policy::SupportFloor;
use bailiwick_core::ranking::{RelevanceScale, RelevanceScales};

use super::fading::{DEFAULT_HALF_LIFE_DAYS, choose_half_life};
use super::purchases::{Purchase, count_buyers, fade_purchase, find_newest_time, split_orders};
use super::{OrderCounts, RoughCounts};

/// The most that one customer adds to an item's recent sales.
const CUSTOMER_SALES_MAX: f32 = 2.0;
/// An item without sales counts as this share of the best seller.
const UNSOLD_SHARE: f32 = 0.02;
/// An item's momentum is shrunk as if it had this many more buyers, with half of the shop's momentum.
const PRIOR_BUYERS: f32 = 5.0;
/// A rate of repeats is shrunk as if it had this many more customers, with the rate of the wider group.
const PRIOR_CUSTOMERS: f32 = 10.0;
/// An item has stopped selling if its buyers would give this many recent sales at the shop's momentum,
const EXPECTED_SALES_MIN: f32 = 5.0;
/// and it has less than this share of them.
const STOPPED_SHARE_MAX: f32 = 0.05;

/// The sales of one item.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct ItemSales {
    /// The number of buyers who are proven to be different.
    pub buyers: u32,
    /// The number of orders, faded by their age.
    pub recent: f32,
    /// The same, with the half-life that the domain has learned for linked orders. It ranks the best sellers.
    pub weight: f32,
    /// The share of its returning buyers who bought it again.
    pub repeat_rate: f32,
}

/// The sales of a domain.
#[derive(Debug, Clone, Default)]
pub struct DomainSales {
    items: Vec<ItemSales>,
    /// The items with sales, the best seller first.
    best_sellers: Vec<u32>,
    weight_max: f32,
    /// The recent sales for each buyer, over all items.
    shop_momentum: f32,
    scales: Vec<RelevanceScales>,
    unsold_scales: RelevanceScales,
}

/// The customers who ordered again after a purchase, and those of them who repeated it.
#[derive(Clone, Copy, Default)]
struct RepeatCount {
    returned: u32,
    repeated: u32,
    /// The number of these customers who are proven to be different.
    people: u32,
}

impl RepeatCount {
    fn add_item(&mut self, item: Self) {
        self.returned += item.returned;
        self.repeated += item.repeated;
        self.people = self.people.max(item.people);
    }

    fn estimate_rate(self, wider_rate: f32, floor: SupportFloor) -> f32 {
        if self.people < floor.item_min {
            return wider_rate;
        }
        (self.repeated as f32 + PRIOR_CUSTOMERS * wider_rate)
            / (self.returned as f32 + PRIOR_CUSTOMERS)
    }
}

impl DomainSales {
    /// Adds up aggregate and linked orders. `kinds` has the kind of each item.
    pub(super) fn build(
        counted: &OrderCounts,
        customers: &[Vec<Purchase>],
        kinds: &RoughCounts,
        floor: SupportFloor,
    ) -> Self {
        let buyers = count_buyers(counted.item_users.len(), customers).into_iter();
        let mut items: Vec<_> =
            buyers.map(|buyers| ItemSales { buyers, ..ItemSales::default() }).collect();
        for pair in &counted.pairs {
            let [item, other] = pair.items;
            if let Some(own) = items.get_mut(item as usize)
                && item == other
            {
                own.buyers = own.buyers.max(pair.users);
                own.recent = pair.weight.min(pair.orders as f32);
                own.weight = own.recent;
            }
        }
        for own in items.iter_mut().filter(|own| own.buyers < floor.item_min) {
            *own = ItemSales::default();
        }
        if items.iter().all(|own| own.buyers == 0) {
            return Self::default();
        }
        let mut customers = customers.to_vec();
        for purchases in &mut customers {
            purchases
                .retain(|line| items.get(line.item as usize).is_some_and(|own| own.buyers > 0));
        }
        add_linked_sales(&mut items, &customers);
        let repeats = count_repeats(items.len(), &customers);
        let mut of_shop = RepeatCount::default();
        let mut by_kind = BTreeMap::<_, RepeatCount>::new();
        for (item, own) in (0..).zip(&repeats) {
            of_shop.add_item(*own);
            by_kind.entry(kinds.kind_of(item)).or_default().add_item(*own);
        }
        let shop_rate = of_shop.estimate_rate(0.0, floor);
        for (item, (sales, own)) in (0..).zip(items.iter_mut().zip(repeats)) {
            let of_kind = by_kind.get(&kinds.kind_of(item)).copied().unwrap_or_default();
            sales.repeat_rate = own.estimate_rate(of_kind.estimate_rate(shop_rate, floor), floor);
        }
        Self::from_items(items)
    }

    /// Indexes what [`DomainSales::items`] has returned.
    pub fn from_items(items: Vec<ItemSales>) -> Self {
        let weight_of = |item: &u32| items.get(*item as usize).map_or(0.0, |own| own.weight);
        let mut best_sellers: Vec<_> =
            (0..items.len() as u32).filter(|item| weight_of(item) > 0.0).collect();
        best_sellers.sort_unstable_by(|a, b| weight_of(b).total_cmp(&weight_of(a)).then(a.cmp(b)));
        let Some(weight_max) = best_sellers.first().map(weight_of) else { return Self::default() };
        let shop_momentum = items.iter().map(|own| own.recent).sum::<f32>().max(f32::EPSILON)
            / items.iter().map(|own| own.buyers as f32).sum::<f32>().max(1.0);
        // A scale is 1 at half of the best seller's sales, and at twice the shop's momentum. Good fits keep their size.
        let to_scales = |own: &ItemSales| {
            let sales = 2.0 * (own.weight / weight_max + UNSOLD_SHARE);
            let momentum = (own.recent / shop_momentum + PRIOR_BUYERS / 2.0)
                / (own.buyers as f32 + PRIOR_BUYERS);
            RelevanceScales::default()
                .with(RelevanceScale::Sales, sales.ln())
                .with(RelevanceScale::Momentum, (momentum / 2.0).ln())
        };
        let scales = items.iter().map(to_scales).collect();
        let unsold_scales = to_scales(&ItemSales::default());
        Self { items, best_sellers, weight_max, shop_momentum, scales, unsold_scales }
    }

    /// Returns the sales of each item, or nothing if no item has enough buyers.
    pub fn items(&self) -> &[ItemSales] {
        &self.items
    }

    /// Returns the items with sales, the best seller first.
    pub fn best_sellers(&self) -> &[u32] {
        &self.best_sellers
    }

    /// Returns an item's recent sales as a share of the best seller's.
    pub fn share_of(&self, item: u32) -> f32 {
        self.items.get(item as usize).map_or(0.0, |own| own.weight / self.weight_max)
    }

    /// Returns whether an item once sold well, and now hardly at all.
    pub fn has_stopped(&self, item: u32) -> bool {
        self.items.get(item as usize).is_some_and(|own| {
            let expected = own.buyers as f32 * self.shop_momentum;
            expected >= EXPECTED_SALES_MIN && own.recent < STOPPED_SHARE_MAX * expected
        })
    }

    /// Returns the logarithms of an item's scales. `None` stands for an item that is newer than the lists.
    pub fn scales_of(&self, item: Option<u32>) -> RelevanceScales {
        *item.and_then(|item| self.scales.get(item as usize)).unwrap_or(&self.unsold_scales)
    }
}

#[expect(clippy::indexing_slicing, reason = "`build` drops the purchases of other items")]
fn add_linked_sales(items: &mut [ItemSales], customers: &[Vec<Purchase>]) {
    let now = find_newest_time(customers);
    let to_events = |own: &Vec<Purchase>| own.iter().map(|line| (line.item, line.at)).collect();
    let half_life_days =
        choose_half_life(items.len(), &customers.iter().map(to_events).collect::<Vec<_>>());
    for purchases in customers {
        let mut sums = BTreeMap::<u32, ItemSales>::new();
        for &Purchase { at, item } in purchases {
            let sum = sums.entry(item).or_default();
            sum.recent += fade_purchase(at, now, DEFAULT_HALF_LIFE_DAYS);
            sum.weight += fade_purchase(at, now, half_life_days);
        }
        for (item, sum) in sums {
            items[item as usize].recent += sum.recent.min(CUSTOMER_SALES_MAX);
            items[item as usize].weight += sum.weight.min(CUSTOMER_SALES_MAX);
        }
    }
}

#[expect(clippy::indexing_slicing, reason = "`build` drops the purchases of other items")]
fn count_repeats(item_count: usize, customers: &[Vec<Purchase>]) -> Vec<RepeatCount> {
    let mut counts = vec![RepeatCount::default(); item_count];
    for purchases in customers {
        // The first and the last order with each item.
        let mut spans = BTreeMap::new();
        let mut last_order = 0;
        for (number, order) in split_orders(purchases).enumerate() {
            for Purchase { item, .. } in order {
                spans.entry(*item).or_insert(number..number).end = number;
            }
            last_order = number;
        }
        for (item, span) in spans {
            if span.start < last_order {
                let own = &mut counts[item as usize];
                own.returned += 1;
                own.people += 1;
                own.repeated += u32::from(span.start < span.end);
            }
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_item_that_sold_well_can_stop_selling() {
        let sell = |buyers, recent| ItemSales { buyers, recent, weight: 1.0, repeat_rate: 0.0 };
        let items = vec![sell(200, 80.0), sell(200, 10.0), sell(200, 0.5), sell(10, 0.0)];
        let sales = DomainSales::from_items(items);
        assert_eq!([0, 1, 2, 3].map(|item| sales.has_stopped(item)), [false, false, true, false]);
    }
}
