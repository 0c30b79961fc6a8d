//! The counts as they were before a moment, for a test on the later orders. No request reads them.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::DAY_MS;
use bailiwick_learning::ItemNumbering;

use super::CountRelease;
use crate::read::{CountedBasket, GroupCounts};
use crate::records::counters::fade_count;
use crate::training::UserHistory;

/// An order that the shop has stated, and that is stored without its customer.
pub struct UnlinkedOrder {
    /// The start of its day.
    pub at: UnixMillis,
    /// The numbers of its items, without the sensitive ones.
    pub items: Vec<u32>,
}

fn basket_to_time(basket: &CountedBasket) -> UnixMillis {
    UnixMillis(i64::from(basket.order_day) * DAY_MS)
}

impl GroupCounts {
    fn list_shop_baskets(&self) -> impl Iterator<Item = &CountedBasket> {
        self.baskets.iter().filter(|basket| !basket.is_unconfirmed)
    }

    /// Returns the time of each [`UnlinkedOrder`].
    pub fn list_order_times(&self) -> impl Iterator<Item = UnixMillis> {
        self.list_shop_baskets().map(basket_to_time)
    }

    /// Drops the orders from a moment on.
    pub fn drop_later_orders(&mut self, moment: UnixMillis) {
        self.baskets.retain(|basket| basket_to_time(basket) < moment);
    }
}

impl CountRelease {
    /// Returns the shop's orders in these groups.
    pub fn list_unlinked_orders(
        &self,
        groups: &[GroupCounts],
        numbering: &ItemNumbering,
    ) -> Vec<UnlinkedOrder> {
        let to_order = |basket: &CountedBasket| {
            let items = basket
                .lines
                .iter()
                .filter_map(|line| numbering.number_of(&line.item.parse().ok()?));
            let items = items.filter(|item| !self.sensitive.contains(item)).collect();
            UnlinkedOrder { at: basket_to_time(basket), items }
        };
        groups.iter().flat_map(GroupCounts::list_shop_baskets).map(to_order).collect()
    }

    /// Lowers the counters, which have no dates, to what the orders and histories before a moment explain. Returns the
    /// sales of each item, faded by their age.
    pub fn rewind_counters(
        &mut self,
        orders: &[UnlinkedOrder],
        users: &[UserHistory],
        moment: UnixMillis,
    ) -> Vec<f64> {
        let mut counts = crate::training::count_takers(self.items.len(), users);
        let mut sales = vec![0.0; self.items.len()];
        let mut add_sale = |item: u32, at: UnixMillis| {
            if let Some(sum) = sales.get_mut(item as usize) {
                *sum += fade_count((moment.0 - at.0) / DAY_MS);
            }
        };
        for line in users.iter().flat_map(|user| &user.purchases) {
            add_sale(line.item, line.at);
        }
        for order in orders {
            for &item in &order.items {
                add_sale(item, order.at);
                if let Some(count) = counts.get_mut(item as usize) {
                    *count += 1;
                }
            }
        }
        for (item, count) in self.items.iter_mut().zip(counts) {
            item.users = item.users.min(count);
            item.weight = count as f32;
        }
        self.by_item.item_users = self.items.iter().map(|item| item.users).collect();
        for pair in self.by_item.pairs.iter_mut().chain(&mut self.by_kind.pairs) {
            pair.joint_users = pair.joint_users.min(pair.orders);
        }
        self.daily.clear();
        self.newest_day = None;
        sales
    }
}
