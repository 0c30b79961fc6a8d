//! Adds up the counters that the users groups hand over. A user is in one group only, so their users add up too.

use std::collections::BTreeMap;

use bailiwick_learning::{DailyCount, ItemNumbering, OrderCounts, count_proven_users};
use bailiwick_node_users::read::{GroupCount, GroupCounts, sum_item_pairs, sum_kind_orders};

/// The counts of a whole domain.
pub(super) struct DomainCounts {
    pub(super) orders: OrderCounts,
    /// The weight of each item's events.
    pub(super) item_weights: Vec<f32>,
    /// The aggregate orders by kind.
    pub(super) kind_orders: OrderCounts,
    /// The items with aggregate events.
    pub(super) daily: Vec<DailyCount>,
}

/// The sum of one counter over all groups.
#[derive(Clone, Copy, Default)]
struct CounterSum {
    users: u32,
    linked_users: u32,
    unlinked_users: u32,
    former_users: u32,
    joint_users: u32,
    weight: f32,
}

impl CounterSum {
    fn add_count(&mut self, count: &GroupCount) {
        self.users += count.users;
        self.linked_users += count.linked_users;
        self.unlinked_users += count.unlinked_users;
        self.former_users += count.former_users;
        self.joint_users += count.joint_users;
        self.weight += count.weight;
    }

    fn count_users(&self) -> u32 {
        let unlinked_users = self.unlinked_users.max(self.former_users);
        self.users.max(count_proven_users(self.linked_users, unlinked_users, self.joint_users))
    }
}

impl DomainCounts {
    /// `kinds` has the number of each kind, by its hash.
    pub(super) fn from_groups(
        groups: &[GroupCounts],
        numbering: &ItemNumbering,
        kinds: &BTreeMap<u64, u32>,
    ) -> Self {
        let mut by_item = vec![CounterSum::default(); numbering.len()];
        let mut daily = BTreeMap::new();
        for (item, count) in groups.iter().flat_map(|group| &group.items) {
            let Some(item) = numbering.number_of(item) else { continue };
            if let Some(sum) = by_item.get_mut(item as usize) {
                sum.add_count(count);
            }
            if count.recent > 0.0 {
                let none =
                    DailyCount { item, users: 0, day: count.recent_day, recent: 0.0, total: 0.0 };
                add_daily(daily.entry(item).or_insert(none), count);
            }
        }
        for count in daily.values_mut() {
            let former = by_item.get(count.item as usize).map_or(0, |sum| sum.former_users);
            // A best seller with one buyer today does not rise. An event of yesterday counts half.
            count.users = count.users.max(former).min((2.0 * count.recent) as u32);
        }
        Self {
            orders: OrderCounts {
                pairs: sum_item_pairs(groups, numbering),
                item_users: by_item.iter().map(CounterSum::count_users).collect(),
            },
            item_weights: by_item.iter().map(|sum| sum.weight).collect(),
            kind_orders: sum_kind_orders(groups, kinds),
            daily: daily.into_values().collect(),
        }
    }
}

fn add_daily(sum: &mut DailyCount, count: &GroupCount) {
    let day = sum.day.max(count.recent_day);
    let fade = |since: bailiwick_core::ids::UnixMillis| {
        (((since.0 - day.0) / bailiwick_core::time::DAY_MS) as f32).exp2()
    };
    sum.recent = sum.recent * fade(sum.day) + count.recent * fade(count.recent_day);
    sum.day = day;
    sum.users += count.unlinked_users;
    sum.total += count.weight;
}
