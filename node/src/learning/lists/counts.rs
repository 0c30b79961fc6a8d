//! Adds up the counters that the users groups hand over. A user is in one group only, so their users add up too.

use std::collections::BTreeMap;

use bailiwick_core::learning::{DailyCount, OrderCounts, OrderPair};

use crate::learning::ItemNumbering;
use crate::users::read::{GroupCount, GroupCounts};

/// The counts of a whole domain.
pub(super) struct DomainCounts {
    pub(super) orders: OrderCounts,
    /// The items with aggregate events.
    pub(super) daily: Vec<DailyCount>,
}

impl DomainCounts {
    pub(super) fn from_groups(groups: &[GroupCounts], numbering: &ItemNumbering) -> Self {
        let mut item_users = vec![0_u32; numbering.len()];
        let (mut daily, mut pairs) = (BTreeMap::new(), BTreeMap::new());
        for (item, count) in groups.iter().flat_map(|group| &group.items) {
            let Some(item) = numbering.number_of(item) else { continue };
            item_users.get_mut(item as usize).into_iter().for_each(|users| *users += count.users);
            if count.recent > 0.0 {
                let none =
                    DailyCount { item, users: 0, day: count.recent_day, recent: 0.0, total: 0.0 };
                add_daily(daily.entry(item).or_insert(none), count);
            }
        }
        for ([one, other], count) in groups.iter().flat_map(|group| &group.pairs) {
            let Some(items) = numbering.number_of(one).zip(numbering.number_of(other)) else {
                continue;
            };
            let pair = pairs.entry(items).or_insert(OrderPair {
                items: items.into(),
                users: 0,
                orders: 0,
            });
            pair.users += count.users;
            pair.orders += count.weight.round().max(1.0) as u32;
        }
        // A best seller with one buyer today does not rise. An event of yesterday counts half.
        daily
            .values_mut()
            .for_each(|count| count.users = count.users.min((2.0 * count.recent) as u32));
        let orders = OrderCounts { pairs: pairs.into_values().collect(), item_users };
        Self { orders, daily: daily.into_values().collect() }
    }
}

fn add_daily(sum: &mut DailyCount, count: &GroupCount) {
    let day = sum.day.max(count.recent_day);
    let fade = |since: bailiwick_core::ids::UnixMillis| {
        (((since.0 - day.0) / bailiwick_core::time::DAY_MS) as f32).exp2()
    };
    sum.recent = sum.recent * fade(sum.day) + count.recent * fade(count.recent_day);
    (sum.day, sum.users, sum.total) =
        (day, sum.users + count.unlinked_users, sum.total + count.weight);
}
